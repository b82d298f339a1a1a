// A session on its connection's strand, and what its users hold.
#pragma once

#include "client/driver/connection_core.hpp"
#include "client/driver/queue_browsers.hpp"
#include "client/driver/session_handlers.hpp"
#include "client/driver/transaction_hooks.hpp"
#include "client/state/active_links.hpp"
#include "client/state/session_recovery.hpp"

namespace sluice::client::detail {

class link_core;

/// Whether `session` has ended with `code` because its connection did, without an end of its own.
bool ended_with_connection(engine::session const& session, std::error_code code);

class session_core final : public endpoint,
                           private flow_request,
                           public std::enable_shared_from_this<session_core> {
public:
    /// @param user a handle on the connection; `holds` it open as long as the session is, unless it
    /// is the connection's own session
    session_core(std::shared_ptr<connection_core> connection,
                 std::shared_ptr<connection_core> const& user, bool holds, session_options options);
    ~session_core();

    // ---- any thread

    std::shared_ptr<connection_core> const& connection() const noexcept { return connection_; }
    std::shared_ptr<completion_queue> const& completions() const noexcept { return completions_; }
    session_handlers& message_handlers() noexcept { return message_handlers_; }
    milliseconds timeout() const noexcept { return timeout_; }
    /// Whether neither its options nor the connection's change the timeout.
    bool has_default_timeout() const noexcept
    {
        return options_.timeout.count() == 0 && timeout_ == default_timeout;
    }
    static session_core& of(client::session const& s) noexcept { return *s.core_; }
    /// What links hold, so that the connection stays open.
    std::shared_ptr<connection_core> user_connection() const { return weak_user_.lock(); }
    session_counters counters() const noexcept;
    void request_flow(bool echo);
    std::shared_ptr<notice_channel<failure_ptr>> ends();
    void abandon(std::shared_ptr<session_core> self);
    void start_begin(std::shared_ptr<session_core> user, reply_ptr<client::session> r);
    void start_end(amqp_error why, reply_ptr<> r);
    /// Before it is begun: why what it was to be begun with cannot go out. Null: it can.
    void set_unfit(failure_ptr why) noexcept { unfit_ = std::move(why); }

    transaction_hooks& transactions() const noexcept { return *transactions_; }

    // ---- strand

    engine::session* engine() const noexcept { return engine_; }
    void add(std::shared_ptr<link_core> l);
    void mark_active(link_core& l) noexcept;
    void remove(link_core& l);
    /// The peer detached a link with this error, and may end the session over frames that crossed
    /// the detach.
    void note_link_failure(failure_ptr why) noexcept { link_failure_ = std::move(why); }
    failure_ptr const& link_failure() const noexcept { return link_failure_; }
    /// Bytes of received messages that the application has not taken.
    std::size_t untaken_bytes() const;
    /// Names the receivers whose unread messages fill the incoming window; empty if it is open.
    std::string why_window_is_closed() const;
    void handle(engine::event const& e);
    queue_browsers& browsers() noexcept { return browsers_; }
    /// An event of a link that has no owner. @returns true if a browser has ended
    bool on_browser_event(engine::event const& e);
    /// The connection is lost and will come back: the engine's session goes, this one stays.
    void lose();
    /// The connection is back.
    void begin_again();
    void attach_waiting_links();
    /// Whether the link waits for a browser's answer, for the handle of a browser or of a receiver
    /// that is ending, or for the name of a closed sender. It is then told to attach again.
    bool awaits_detach(link_core const& link, result<engine::link*> const& attached);
    /// Whether it waits to be begun again.
    bool is_backing_off() const noexcept { return away() && !engine_; }
    bool awaits_begin() const noexcept { return recovery_.state() == session_stage::beginning; }
    /// Numbers the attaches of its links.
    std::uint64_t count_attach() noexcept { return ++attaches_; }
    /// This side is about to end the session or close its connection.
    /// @param orderly queued frames are still written
    void end_links(bool orderly);
    /// Whether an orderly end of the session, or close of its connection, has to wait for a link's
    /// detach or for a discharge that must be written first.
    bool delays_end() const;
    /// Whether the peer would count a receiver's messages as failed after an abrupt close.
    bool has_prefetch_at_risk() const noexcept;
    /// Lets an end or close continue that has waited for a link.
    void resume_close();
    engine::session_options to_engine() const;
    /// The engine's session is gone, or never was.
    void on_ended(failure_ptr why);
    member_list<link_core> const& links() const noexcept { return links_; }
    /// The peer asks for more than its inbox holds: it alone is ended.
    void overflow(amqp_error why);
    std::uint32_t events_max() const noexcept { return options_.events_max; }
    /// A session that the peer began is this one's from here on.
    void adopt(engine::session& s);
    /// Its connection has ended before the strand saw it. Any thread.
    void end_unbegun() noexcept { announce_end(connection_->failure()); }
    /// The handle that a server's user has of one that was adopted; set before it is pushed.
    std::weak_ptr<session_core> user_pointer;
    void publish(bool with_idle_links = true) noexcept;
    bool is_idle = false;  ///< see active_links
    std::size_t marked_at = 0;
    list_place<session_core> place;
    tally& counted() noexcept { return tally_; }

private:
    bool awaits_detach() const noexcept;
    void on_handle_freed();
    void apply(std::uint64_t what) override;
    bool window_is_closed() const noexcept;
    void report_stall();
    failure_ptr why_ended(std::error_code code) const;
    void begin(call<> c);
    /// Tells `close_`, and carries out its answer.
    /// @param why for the end frame
    /// @param cause for the application; null: ended by this side
    void advance_close(close_event event, amqp_error why = {}, failure_ptr cause = nullptr);
    void give_up_end(call<> c, std::error_code why);
    void give_up(std::error_code why, char const* what);
    void fail(failure_ptr const& why);
    void complete(call<> c, failure_ptr const& why);
    bool restore_after_end(std::error_code code);
    void use(engine::session& s);
    bool serves_management_only() const;
    engine::session* release_engine();
    void on_timer();
    /// The addresses of its links, for the log.
    std::string describe_links() const;
    /// Over, and the observer is told.
    void end_as(failure_ptr why);
    void announce_end(failure_ptr const& why);
    void settle_calls(failure_ptr const& why);

    std::shared_ptr<connection_core> connection_;
    std::weak_ptr<connection_core> const weak_user_;
    std::shared_ptr<connection_core> user_;  // strand
    std::shared_ptr<completion_queue> completions_;
    session_options options_;
    milliseconds timeout_;
    engine::session* engine_ = nullptr;
    failure_ptr unfit_;
    failure_ptr link_failure_;
    std::shared_ptr<transaction_hooks> const transactions_;
    call_list<> beginning_{connection_->deadlines(), retraction::possible,
                           [this](call<> c, std::error_code why) {
                               give_up(why, "begin");
                               complete(std::move(c), failure());
                           }};
    call_list<> ending_{connection_->deadlines(), retraction::impossible,
                        std::bind_front(&session_core::give_up_end, this)};
    member_list<link_core> links_;
    active_links<link_core> active_;
    queue_browsers browsers_;
    notice_board<failure_ptr> ends_;
    tally tally_;
    static constexpr auto counter_count = session_counter_count;
    session_values published_{};
    std::uint64_t counted_before_[counter_count]{};  // by engines that are gone
    timer again_{[this] { on_timer(); }};      // the backoff, then the wait for the peer's begin
    timer stall_{[this] { report_stall(); }};  // runs while the incoming window is closed
    timer close_timer_{[this] { advance_close(close_event::timer); }};
    close_sequence close_;
    session_recovery recovery_;
    failure_ptr last_end_;  // that was retried
    std::uint64_t attaches_ = 0;
    bool link_awaits_handle_ = false;
    [[maybe_unused]] cache_gap before_handlers_;
    session_handlers message_handlers_;
};

}  // namespace sluice::client::detail
