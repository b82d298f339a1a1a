// What both ends of a link have in common on the strand: attach, detach, and the reason that comes
// late.
#pragma once

#include "client/driver/session_core.hpp"
#include "client/driver/termini.hpp"
#include "client/state/link_detach.hpp"
#include "client/state/link_end.hpp"
#include "client/state/link_recovery.hpp"
#include "client/state/send_recovery.hpp"

namespace sluice::client::detail {

/// What has gone from under a link.
enum class loss : std::uint8_t { link, session, connection };

/// The messages of a link that the peer may be objecting to.
enum class in_flight : std::uint8_t { nothing, messages, suspects };

/// What a receiver has that the application has not taken.
struct unread_messages {
    std::size_t inbox_bytes = 0;
    bool occupy_window = false;  ///< more of them wait in the session
    bool is_starved = false;     ///< it has none, and a call or a handler is ready for one
};

/// What other links and the connection need of a sender. Strand only.
class recovering_sender {
public:
    virtual in_flight messages_in_flight() = 0;
    /// @returns true if a send has failed with `why`
    virtual bool on_objection(objection const& what, failure_ptr const& why) = 0;
    /// A receiver for which its sends have waited is attached, or has ended.
    virtual void on_dependency_changed() = 0;

protected:
    ~recovering_sender() = default;
};

/// What link_core tells its subclass, besides the causes of its end.
enum class link_step : std::uint8_t {
    opening,         ///< the strand has the open
    attached,        ///< the peer's attach is usable, and no detach has been read behind it
    unattached,      ///< the engine's link is lost, or could not be made
    end_visible,     ///< the application can see the end, but has not been notified
};

/// On which session a reattach goes out. A first attach uses the shared one.
enum class attach_place : std::uint8_t { none, shared_session, private_session };

struct attach_answer {
    std::string address{};
    std::string lacks{};  ///< what the link is no good without, as a sentence; empty: nothing
};

/// A link's life calls the virtual functions in this order, on the strand:
///  - Attach: on_step(opening), prepare_attach() and attach(). The peer's answer brings
///    read_answer() and on_step(attached). A link that a peer attaches begins with to_engine().
///  - Traffic: on_event() for each event, on_events_done() after schedule_flush(), and publish() at
///    the end of a turn.
///  - Loss: on_end(loss) and on_step(unattached), unless the link is closing or stopping, which
///    ends it. link_recovery decides what follows.
///  - Reattach: as the attach, from prepare_attach() on, whenever attach_if_waiting() allows it.
///  - End: on_end() for each cause that the link meets. `close` comes again after a receiver's
///    stop. Every end, orderly or not, reaches fail(), which can run inside such a call. It calls
///    on_end(cut_off) unless the peer's end was orderly, on_step(end_visible) and on_end(over).
///    on_ended() adds on_end(released).
/// The end can begin at any point. One call can run on any thread: on_end(orphaned), if the
/// connection ends before the strand learns of an open or a drop.
class link_core : public endpoint, public std::enable_shared_from_this<link_core> {
public:
    virtual ~link_core();

    // ---- any thread

    std::shared_ptr<session_core> const& session() const noexcept { return session_; }
    std::shared_ptr<connection_core> const& connection() const noexcept
    {
        return session_->connection();
    }
    std::shared_ptr<completion_queue> const& completions() const noexcept
    {
        return session_->completions();
    }
    connection_core& core() const noexcept { return *session_->connection(); }
    /// Completes a call on the session's executor.
    template <class... R>
    void complete(reply_ptr<R...> r, std::error_code code, failure_ptr why, R... results) const
    {
        core().answer(*completions(), std::move(r), code, std::move(why), std::move(results)...);
    }
    /// Completes a call with the code of `why`; null is success.
    void complete(call<> c, failure_ptr const& why) const
    {
        complete(std::move(c.reply), why ? why->code : std::error_code{}, why);
    }
    virtual std::string refers_to() const = 0;  // "sender to 'q'"
    bool abandoned() const noexcept { return abandoned_.load(std::memory_order_relaxed); }
    milliseconds timeout() const noexcept { return timeout_; }
    std::string const& name() const noexcept { return name_; }
    std::string address() const { return text(address_); }
    void copy_address(std::string& into) const { copy_text(address_, into); }
    remote_attach remote() const { return read_attach(shared(remote_attach_)); }
    bool is_receiver() const noexcept { return side_ == role::receiver; }
    std::shared_ptr<notice_channel<detach_notice>> detaches();
    /// Why the link has ended, or else the session or connection that is about to end it.
    failure_ptr visible_end() const;
    /// For a call that finds the connection ended.
    failure_ptr why_disconnected() const;
    /// Logs refers_to(), followed by `text`.
    void warn(std::string_view topic, std::string const& text) const;
    /// What the observer is told of it.
    link_facts facts() const;

    /// Closes the link so that the peer deletes its subscription, and fails unless that is confirmed.
    void start_unsubscribe(reply_ptr<> r);

    /// Before it is opened: why what it was to be opened with cannot go out. Null: it can.
    void set_unfit(failure_ptr why) noexcept { unfit_ = std::move(why); }

    // ---- strand

    engine::link* engine_link() const noexcept { return engine_link_; }
    void handle(engine::event const& e);
    /// The events that senders and receivers handle differently, such as those of a delivery.
    virtual void on_event(engine::event const& e) = 0;
    /// The link is over, with everything that waits on it.
    void on_ended(failure_ptr why);
    /// Over for its users; the engine's link may still wait for the peer.
    void fail(failure_ptr why);
    /// The engine's link goes, with its connection or alone; this one stays and waits for another.
    void lose(loss what);
    /// The peer has ended the session, which will be restored.
    /// @param suspect this link may have caused that
    void on_session_lost(failure_ptr const& why, bool suspect);
    /// The peer has ended the link's session because of this link, which counts as its detach.
    void on_blamed(std::error_code code);
    bool is_on_private_session() const noexcept
    {
        return engine_link_ && recovery_.has_private_session();
    }
    /// The position of its unanswered attach among those of its session.
    std::optional<std::uint64_t> unanswered_attach() const noexcept;
    /// Null for a receiver.
    virtual recovering_sender* sender_recovery() noexcept { return nullptr; }
    in_flight messages_in_flight()
    {
        return sender_recovery() ? sender_recovery()->messages_in_flight() : in_flight::nothing;
    }
    /// @param code with which its session has ended
    link_evidence evidence(std::error_code code);
    /// These two serve blame_a_call(). @returns true if the open has failed with `why`
    bool blame_open(objection const& what, failure_ptr const& why);
    bool blame_long_attach(failure_ptr const& why);
    /// RabbitMQ refuses a management request by ending the session. The request is presettled, so
    /// only the end of its links can report that.
    bool is_for_management() const noexcept { return for_management_; }
    /// Its session is back, or the reconnect steps are done.
    void attach_if_waiting();
    /// Ends without unsubscribing, because another receiver is opened for its subscription.
    void yield_subscription();
    /// @returns false if the session ended with its connection, which the link learns separately
    bool on_private_session_ended(std::error_code code);
    /// `sender` waits while this link is away.
    void set_dependent(std::weak_ptr<recovering_sender> sender) { dependent_ = std::move(sender); }
    /// Carries out what plan_end() says for `cause`.
    /// @param why for the calls that fail; null: closed by this side
    /// @param error for the detach
    void end_for(end_cause cause, failure_ptr why = nullptr, amqp_error error = {});
    /// See end_plan::awaits_stop.
    bool is_stopping() const noexcept { return is_stopping_; }
    /// Whether the application has asked to delete the link's subscription.
    bool unsubscribes() const noexcept { return unsubscribes_; }
    /// @param refusal empty if the peer has attached the browser
    void on_browser_end(browser_kind kind, amqp_error const& refusal);
    /// Whether the peer has refused to treat the link's plain address as a queue.
    bool has_found_topic() const noexcept { return has_found_topic_; }
    /// See end_plan::detach_awaits_attach.
    bool has_late_detach() const noexcept { return late_detach_ != end_plan::frame::none; }
    /// True on a reattach, which may carry the unsettled map.
    bool comes_back() const noexcept { return recovery_.attaches() > 0; }
    /// Whether it has been attached more than once.
    bool reattached() const noexcept { return recovery_.attaches() > 1; }
    /// A link that the peer attached is this one's from here on.
    void adopt(engine::link& l);
    /// Its connection has ended before the strand saw it. Any thread.
    void end_unattached() noexcept;
    virtual void publish() noexcept = 0;
    /// Makes sure that publish() follows at the end of this turn.
    void mark_active() noexcept
    {
        if (is_idle) [[unlikely]]
            session_->mark_active(*this);
    }
    bool is_idle = false;  ///< see active_links
    std::size_t marked_at = 0;
    list_place<link_core> place;
    virtual unread_messages unread() const { return {}; }
    tally& counted() noexcept { return tally_; }
    /// After the events at hand: see command_loop::schedule_flush().
    virtual void on_events_done() = 0;

    // ---- strand, for the parts of a sender or receiver

    /// Sends the plan's detach, and then ends the link or lets it wait, as the plan says.
    void detach_as_planned(end_plan const& plan, failure_ptr const& why, amqp_error error);
    /// Nobody holds the link and nothing waits on it.
    void close_abandoned();
    void set_stopping(bool is_stopping) noexcept { is_stopping_ = is_stopping; }
    /// Gives later calls their error before the link has ended.
    void refuse_calls() { set_failure(closed_locally()); }
    failure_ptr closed_locally() const;
    /// Why there can be nothing new on this link: this side is closing it, or what it is in.
    bool closes() const noexcept { return closing() || session_->closing() || core().closing(); }
    /// With what this side has not settled; a peer that cannot resume is asked without.
    bool tells_unsettled() const noexcept { return recovery_.sends_unsettled_map(); }
    /// Detaches without closing and attaches again, to exchange unsettled maps anew. [2.6.13]
    void suspend();
    /// Detaches and attaches again at once without its deliveries, with or without `reconnect`.
    void renew(bool is_closing);
    /// Asks the peer to remember the link while it is away.
    terminus kept(terminus t) const;
    /// The peer's profile for the rules about addresses. A listener's peer is no broker.
    peer_profile const& broker() const noexcept;

protected:
    /// @tparam Options sender_options or receiver_options
    template <class Options>
    link_core(std::shared_ptr<session_core> session, std::shared_ptr<session_core> user,
              std::shared_ptr<connection_core> connection_user, Options const& options,
              sluice::role side);

    /// @param c from connection_core::make_opening_call()
    void start_attach(call<> c);
    void start_close(amqp_error why, reply_ptr<> r);
    /// Runs `start` on the strand, unless the link has ended.
    void submit_close(reply_ptr<> r, bool unsubscribes, std::function<void(call<>)> start);
    /// Ends the link before its attach if `lacks` is not empty; see attach_answer::lacks.
    /// @returns whether it has
    bool refuses_attach(std::string const& lacks);
    /// Call just before the attach, so that the peer creates a new `node` as a queue.
    void ask_for_queue(terminus const& node);
    /// The same for a sender that the peer must not attach to a queue.
    /// @returns whether the attach has to wait for the answer
    bool asks_for_topic(terminus const& target);
    bool has_found_queue() const noexcept { return has_found_queue_; }
    /// Ends the link as the loss of its last handle does, and completes `c` when that is done.
    void begin_stop(call<> c, milliseconds timeout);
    void abandon(std::shared_ptr<link_core> self);
    bool is_unfit() const noexcept { return unfit_ != nullptr; }
    /// Still to be told why it ended.
    bool reason_is_late() const noexcept { return late_.armed(); }
    bool has_sent_attach() const noexcept { return attach_number_ > 0; }
    /// What the attaches of senders and receivers have in common.
    template <class Options>
    engine::link_options engine_options(Options const& from, terminus const& source, terminus const& target) const
    {
        engine::link_options o;
        o.name = name_;
        o.source = encode_source(kept(source));
        o.target =
            from.encoded_target.empty() ? encode_target(kept(target)) : from.encoded_target;
        o.snd_settle_mode = from.snd_settle_mode;
        o.rcv_settle_mode = from.rcv_settle_mode;
        o.max_message_size = from.max_message_size;
        o.offered_capabilities = from.offered_capabilities;
        o.desired_capabilities = from.desired_capabilities;
        o.properties = from.properties;
        return o;
    }
    /// Octets that an attach's unsettled map may have.
    std::size_t unsettled_room() const;
    bool may_come_back() const noexcept { return may_come_back_; }

    // What the two ends do differently.
    /// @returns attach_place::none if the link has ended, or waits and then calls again
    virtual attach_place prepare_attach() = 0;
    /// A result of attach(), which is called again after the detach of a browser.
    static constexpr engine::link* awaits_browser = nullptr;
    virtual result<engine::link*> attach(engine::session& on) = 0;
    virtual engine::link_options to_engine() = 0;
    virtual attach_answer read_answer(engine::link const& l) const = 0;
    virtual void on_step(link_step step) = 0;
    /// The peer has answered the closing detach of an unsubscribe. Calls conclude_unsubscribe().
    virtual void check_unsubscribe() {}
    /// Ends the link. @param obstacle why the subscription may remain, or null
    void conclude_unsubscribe(char const* obstacle);
    /// Completes `facts`, and carries out what plan_end() says. See end_for().
    virtual void on_end(end_cause cause, end_facts facts, failure_ptr const& why,
                        amqp_error error) = 0;

    engine::link* engine_link_ = nullptr;
    /// Set when an outcome counts as the peer's detach. With `reconnect`, renew() follows.
    failure_ptr refusal_;
    tally tally_;
    cache_gap after_tally_;  // what follows is read by all who send or answer

private:
    void begin_attach(call<> c);
    void give_up(std::error_code why, std::string what);
    void give_up_attach(call<> c, std::error_code why);
    void give_up_close(call<> c, std::error_code why);
    /// Any thread, once the link or its connection has ended. @returns null if it has unsubscribed
    failure_ptr why_still_subscribed() const;
    /// This may run off the strand, so the plan gets no facts.
    void end_orphaned() { on_end(end_cause::orphaned, {}, visible_end(), {}); }
    detach_plan plan_for_detach(std::error_code code, amqp_error const& error, bool has_waited);
    void on_detach(std::error_code code);
    void on_no_late_reason();
    bool is_message_refused(std::error_code code);
    bool recover_as_planned(detach_plan const& plan, std::error_code code);
    failed_attempt attempt_that_failed(failure_ptr why) const;
    /// A waiting link cannot attach yet, which counts as a failed attempt.
    void back_off(failure_ptr const& why);
    void carry_out(recovery_action const& action, failure_ptr const& why);
    milliseconds use(engine::link& l, link_recovery::attach_facts facts);
    bool is_ahead_of_steps() const noexcept { return core().steps().running() && !attach_first_; }
    bool waits_for_steps() const noexcept;
    engine::session* session_for_reattach(attach_place wanted);
    void release_engine_link(engine::link& gone);
    void on_timer();
    void tell_dependent();
    void settle_calls(failure_ptr const& why);
    void tell_attached();
    void tell_detached(detach_notice what);

    std::shared_ptr<session_core> session_;
    std::shared_ptr<session_core> session_user_;
    std::shared_ptr<connection_core> connection_user_;
    std::string name_;
    std::string address_;                         // guarded by endpoint
    std::shared_ptr<bytes const> remote_attach_;  // guarded by endpoint
    link_facts facts_;                            // guarded by endpoint; null where nobody observes
    milliseconds timeout_;
    call_list<> attaching_{core().deadlines(), retraction::possible,
                           std::bind_front(&link_core::give_up_attach, this)};
    call_list<> closing_{core().deadlines(), retraction::impossible,
                         std::bind_front(&link_core::give_up_close, this)};
    call_list<> stops_{core().deadlines(), retraction::impossible,
                       std::bind_front(&link_core::give_up_close, this)};
    call_list<> unsubscribing_{core().deadlines(), retraction::impossible,
                               std::bind_front(&link_core::give_up_close, this)};
    failure_ptr held_back_;
    failure_ptr unfit_;
    failure_ptr taken_over_;
    /// A detach without an error may be the first half of an end or close with one: Broker-J 10.1
    /// sends both.
    timer late_{[this] { on_no_late_reason(); }};
    std::atomic<bool> abandoned_{false};
    sluice::role const side_;
    bool const may_come_back_;  // false for a transaction coordinator's link
    bool const attach_first_;
    bool const for_management_;
    bool unsubscribes_ = false;
    /// Set if the link's last detach keeps what the peer has stored for it.
    bool has_kept_source_ = false;
    /// Set if the peer has confirmed an unsubscribe.
    std::atomic<bool> has_unsubscribed_{false};
    /// Set instead if that confirmation has proved to be worthless.
    std::atomic<char const*> unsubscribe_obstacle_{nullptr};
    /// Set from the attach of a browser until the link's own, which may wait for a handle.
    bool has_browsed_ = false;
    bool has_found_topic_ = false;
    bool has_found_queue_ = false;
    bool is_stopping_ = false;
    end_plan::frame late_detach_ = end_plan::frame::none;
    std::uint64_t attach_number_ = 0;
    std::weak_ptr<recovering_sender> dependent_;
    link_recovery recovery_{core().reconnect(), core().profile(), timeout_};
    timer again_{[this] { on_timer(); }};
    notice_board<detach_notice> detaches_;
};

/// Whether a session error is only the consequence of a link's earlier detach.
inline bool is_about_a_detached_link(amqp_error const& e)
{
    return e.condition == condition::errant_link || e.condition == condition::unattached_handle;
}

}  // namespace sluice::client::detail
