// A connection on its strand: routes the engine's events, and opens, recovers and closes.
#pragma once

#include "client/driver/command_loop.hpp"
#include "client/driver/connection/close_hooks.hpp"
#include "client/driver/connection/connection_reports.hpp"
#include "client/driver/connection/dialer.hpp"
#include "client/driver/connection/login.hpp"
#include "client/driver/connection/long_sends.hpp"
#include "client/driver/connection/peer_frames.hpp"
#include "client/driver/connection/reconnect_steps.hpp"
#include "client/driver/connection/server_role.hpp"
#include "client/driver/connection/source_watchers.hpp"
#include "client/driver/connection/traffic_watch.hpp"
#include "client/driver/open_transactions.hpp"
#include "client/driver/order/connection_order.hpp"
#include "client/state/active_links.hpp"
#include "client/state/close_sequence.hpp"
#include "client/state/member_list.hpp"
#include "client/state/peer_profile.hpp"
#include "client/state/send_recovery.hpp"
#include "client/threads/endpoint.hpp"
#include "client/threads/library_reply.hpp"
#include "io/pump.hpp"

#include <sluice/client/connection.hpp>

namespace sluice::client::detail {

/// Owns the sessions, which own their links. A client's has a dialer, a server's a server_role.
class connection_core final : public command_loop,
                              public endpoint,
                              public pump::owner,
                              public net::input_reader,
                              public contained_connection,
                              private connection_handle {
public:
    connection_core(std::shared_ptr<container_core> const& container, std::vector<net::url> urls,
                    connection_options options);
    /// One that a listener has accepted, on the listener's thread.
    connection_core(std::shared_ptr<container_core> container, std::shared_ptr<io_thread> const& io,
                    completion_queue const& listener, connection_options options,
                    std::function<std::unique_ptr<server_role>(connection_core&)> const& make_role);
    ~connection_core() override;

    // ---- any thread

    connection_options const& options() const noexcept { return options_; }
    bool is_server() const noexcept { return server_ != nullptr; }
    bool recovers() const noexcept { return options_.reconnect.has_value(); }
    /// Null unless recovers().
    reconnect_options const* reconnect() const noexcept
    {
        return recovers() ? &*options_.reconnect : nullptr;
    }
    std::string where() const override { return server_ ? peer() : text(where_); }
    std::string peer() const { return text(peer_); }
    remote_open remote() const { return read_open(shared(remote_open_)); }
    connection_reports& reports() noexcept { return reports_; }
    observer_feed* observed() const noexcept { return reports_.observed(); }
    login& credentials() noexcept { return login_; }
    reconnect_steps& steps() noexcept { return steps_; }
    source_watchers& watchers() noexcept { return watchers_; }
    static source_watchers& watchers_of(client::connection const& c) { return c.core_->watchers_; }
    void add_close_hook(std::weak_ptr<close_hook const> h) const { close_hooks_.add(std::move(h)); }
    /// Called for each new consumer, which keeps the result until it ends. It is set before the
    /// application has the connection.
    std::function<std::shared_ptr<void>(client::connection const&, client::receiver const&)>
        consumer_hook;
    /// Ends the text of a call that was given up with `why`. If that is a timeout beside large
    /// messages, it says so and names the remedy.
    /// @param timeout of a call that may wait in vain, so that older traffic is not blamed
    std::string why_late(std::error_code why, milliseconds timeout = no_timeout) const;
    /// @pre is_server()
    server_role& server() const noexcept { return *server_; }
    /// The session that links without a session of their own use.
    std::shared_ptr<session_core> default_session(std::shared_ptr<connection_core> const& user);

    static connection_core& of(client::connection const& c) noexcept { return *c.core_; }
    /// Wraps `core` in a public class whose constructor is private.
    template <class Handle, class Core>
    static Handle make_handle(std::shared_ptr<Core> core)
    {
        return Handle{std::move(core)};
    }

    template <class... R>
    call<R...> make_call(reply_ptr<R...> r)
    {
        take_input_from_callers();
        return make_call_of_loop(std::move(r));
    }
    /// For a receive or a read, which keep a caller's loan.
    template <class... R>
    call<R...> make_call_of_loop(reply_ptr<R...> r)
    {
        cancellation cancel{r.get(), *this};
        return {std::move(r), std::move(cancel)};
    }
    /// A call that completes with `handle`, also when it fails: the handle has the cause.
    template <class Handle>
    call<> make_opening_call(Handle handle, std::shared_ptr<completion_queue> queue,
                             reply_ptr<Handle> r)
    {
        take_input_from_callers();
        cancellation cancel{r.get(), *this};
        auto complete = [self = shared_from_this(), handle = std::move(handle),
                         queue = std::move(queue),
                         r = std::move(r)](std::error_code code, failure_ptr why) mutable {
            self->answer(*queue, std::move(r), code, std::move(why), std::move(handle));
        };
        return {continue_with<>(std::move(complete)), std::move(cancel)};
    }

    void start(reply_ptr<client::connection> r);
    /// Fails a connection that was never started.
    void fail_start(std::error_code code, std::string text, reply_ptr<client::connection> r);
    void start_close(amqp_error why, reply_ptr<> r);
    void start_sleep(milliseconds delay, reply_ptr<> r);
    /// The last handle is gone.
    void abandon(std::shared_ptr<connection_core> const&)
    {
        handlers().close_alone();
        start_close({}, nullptr);
    }
    void start_abort(milliseconds grace = {}) noexcept override;
    void end_with_context() override;
    void fail_if_connecting() override;

    // ---- strand

    engine::connection& engine() noexcept
    {
        assert(in_turn() || io().direct() || io().runs_here());
        return pump_->engine();
    }
    /// Of the peer's latest open. Other threads use `profile_of(remote())`.
    peer_profile const& profile() const noexcept { return profile_; }
    /// The application says that the peer is Azure.
    void expect_azure()
    {
        is_azure_ = true;
        profile_ = profile_of_azure(remote());
    }
    /// Null between attempts.
    pump* transport() noexcept { return pump_ ? &*pump_ : nullptr; }
    /// Null if the connection is not audited.
    audit_watch* auditor() noexcept { return audit_.get(); }
    bool has_transport() const noexcept { return pump_ && pump_->stream(); }
    bool followed_timeout() const noexcept { return dialer_ && dialer_->followed_timeout(); }
    member_list<session_core> const& sessions() const noexcept { return sessions_; }
    void add(std::shared_ptr<session_core> s);
    void mark_active(session_core& s) noexcept;
    void remove(session_core& s);
    void on_link_removed() { advance_close(close_event::link_removed); }
    bool aborting() const noexcept { return close_.is_aborting(); }
    /// A delivery was settled, so closing abruptly could cause a redelivery.
    void note_settlement() noexcept { has_settled_ = true; }
    /// Its credit follows from writing its attach. Both then share one write.
    void on_receiver_accepted() noexcept { has_accepted_receiver_ = true; }

    engine::connection_options engine_options() const;
    /// @returns false if the connection has ended, because the transport does not suit the options
    bool start_pump(std::unique_ptr<net::byte_stream> stream, engine::connection_options options);
    void note_remote_open();

    /// Gives the cause of the end that the engine is about to report. The first one counts.
    /// @param code none: the engine's
    void explain(std::string text, std::error_code code = {});
    void lose(std::error_code code, std::string text) override;
    /// Closes a server's connection at once, from a turn or outside of one.
    void close_for(amqp_error why);
    /// Whether the end that the engine reports with `code` is followed by another attempt.
    bool is_curable(std::error_code code);
    /// Reconnects to the next host, because this one keeps refusing a link or session with `why`.
    /// @returns false if the connection stays
    bool try_other_host(failure_ptr const& why);
    bool is_moving() const noexcept { return dialer_ && dialer_->is_moving(); }
    bool has_attached_link() const;
    trial_permit& trials() noexcept { return trials_; }
    connection_order& order() noexcept { return order_; }
    /// Any thread.
    open_transactions& transactions() noexcept { return transactions_; }
    /// Writes what the socket takes at once, so that the next frame cannot overtake it. A failed
    /// write ends or suspends everything before this returns.
    void write_queued();
    /// Writes what only connection_options::unsent_max has kept from the socket. A close calls this
    /// before it fails the sends that have not started, so that the limit loses none.
    void write_held_back();
    traffic_watch& traffic() noexcept { return traffic_; }
    long_sends& watched_sends() noexcept { return long_sends_; }
    /// A call has failed for making the peer close, end or detach.
    /// @returns false if the peer has taken no message since the last such call, so that the
    /// backoff has to keep growing
    bool note_blamed_call() noexcept;
    /// Why the connection ends; the same from the first call on.
    failure_ptr why_closed(std::error_code code);
    /// The cause, if it is closing for a reason other than the application's wish.
    failure_ptr why_closing() const;
    /// Advice for error::too_large of a begin or attach; empty for other codes.
    std::string why_too_large(std::error_code code, bool is_attach = false);

private:
    /// What is known about the end of the current attempt.
    struct ending {
        std::error_code code{};
        std::string text{};
        failure_ptr decided{};
        std::optional<std::error_code> lost{};  ///< the engine's code, if another attempt follows
    };

    std::shared_ptr<connection_handle> hold() override
    {
        return {shared_from_this(), static_cast<connection_handle*>(this)};
    }
    void run_in_turn(std::function<void()> f) override
    {
        post([f = std::move(f)](connection_core&) { f(); });
    }
    void run_as_handler(std::function<void()> f) override
    {
        completions()->post_report(std::move(f));
    }
    gate& handlers() override { return *completions()->handlers(); }

    // the steps of a turn
    void run(task& work) override { work.run(*this); }
    void recover_if_lost() override
    {
        if (ending_.lost) [[unlikely]]
            start_recovery();
    }
    bool has_work() const noexcept override
    {
        return needs_flush() || ending_.lost || (pump_ && pump_->has_work());
    }
    bool poll_events() override;
    bool move_bytes() override;
    clock_time wait_for_transport() override;
    void on_timer() override;
    bool is_free_for_guest() const noexcept override;
    bool has_put_back_event() const noexcept override { return pump_ && pump_->has_put_back(); }
    void continue_guest_turn() override
    {
        if (has_put_back_event()) [[unlikely]]
            poll_events();
    }
    bool write_as_guest() override;
    void lend_input(bool lends) override
    {
        if (pump_)
            pump_->lend_input(lends);
    }
    net::input_reader::read_result try_read() noexcept override;
    void on_exception(std::exception const& e) override;

    void on_ready(net::readiness which, error_code ec) override;
    void on_stream_error(error_code ec, net::readiness during) override;
    void on_bytes(bool incoming, bytes_view data) override;
    void act_on_audit();
    bool publish() noexcept;

    void handle(engine::event const& e);
    void handle_unowned(engine::event const& e);
    bool asks_too_much();
    void dial();
    void on_dialed(net::connect_result r);
    void on_opened();
    /// Attaches the links that need not wait for a step. After the last step, it is established.
    void release_links();
    void on_closed(std::error_code code);
    void start_recovery();
    void decide_recovery(failure_ptr const& why);

    failure_ptr describe_end(std::error_code code) const;
    void complete(call<> c, failure_ptr const& why);
    void give_up_connect(call<> c, std::error_code why);
    void give_up_close(call<> c, std::error_code why);
    void begin_close(amqp_error why, bool overtake);
    bool is_connected() const noexcept { return pump_ && !away() && !ending_.lost; }
    /// Tells `close_`, and carries out its answer. @param why for the close frame
    void advance_close(close_event event, amqp_error why = {}, milliseconds grace = {});
    void drop_transport();
    void end_stream() noexcept;
    void finish(failure_ptr const& why);

    connection_options options_;
    std::unique_ptr<server_role> server_;
    connection_reports reports_{*this, this, options_, container(), completions(), is_server()};
    login login_{*this, options_, container()};
    reconnect_steps steps_{*this, container(), deadlines(), options_.timeout,
                           [this] { release_links(); }};
    source_watchers watchers_;

    // any thread
    std::shared_ptr<bytes const> remote_open_;  // these three: guarded by endpoint
    std::string peer_;
    std::string where_;
    mutable close_hooks close_hooks_;
    std::mutex default_session_mutex_;
    std::shared_ptr<session_core> default_session_;

    // strand
    std::optional<dialer> dialer_;
    std::optional<pump> pump_;  // a new one for each attempt
    std::unique_ptr<audit_watch> audit_;
    member_list<session_core> sessions_;
    active_links<session_core> active_;
    std::size_t endpoints_ = 0;       // sessions and links, when all were last published
    bool has_several_links_ = false;  // at that time
    long_sends long_sends_;
    traffic_watch traffic_;
    peer_profile profile_;
    ending ending_;
    trial_permit trials_;
    connection_order order_{*this, [this] { dial(); }};
    open_transactions transactions_;
    std::optional<std::uint64_t> accepted_at_blame_;
    close_sequence close_;
    bool has_settled_ = false;
    bool has_accepted_receiver_ = false;  // since the last write
    bool is_azure_ = false;
    bool finish_was_interrupted_ = false;
    std::uint32_t asked_while_blocked_ = 0;
    call_list<> connecting_{deadlines(), retraction::possible,
                            std::bind_front(&connection_core::give_up_connect, this)};
    call_list<> closing_{deadlines(), retraction::impossible,
                         std::bind_front(&connection_core::give_up_close, this)};
    call_list<> sleeping_{deadlines(), retraction::possible, [this](call<> c, std::error_code why) {
                              answer(*completions(), std::move(c.reply),
                                     why == error::timed_out ? std::error_code{} : why, nullptr);
                          }};
    bool sweep_is_due_ = false;
    timer sweep_{[this] { sweep_is_due_ = true; }};
    timer backoff_{[this] { dial(); }};
    timer close_timer_{[this] { advance_close(close_event::timer); }};
};

}  // namespace sluice::client::detail
