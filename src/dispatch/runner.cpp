// The dispatcher's thread, and the calls that wait for it.
#include "client/driver/transaction_core.hpp"
#include "dispatch/link_register.hpp"
#include "dispatch/redelivery_policy.hpp"

#include <sluice/codec/printable.hpp>
#include <sluice/net/detail/thread.hpp>
#include <sluice/net/never.hpp>

#include <algorithm>
#include <optional>

namespace sluice::dispatch::detail {
namespace {

core::options core_options(dispatcher_options const& o, client::session const& session)
{
    return {.automatic = o.mode == acknowledge::automatic,
            .transacted = o.mode == acknowledge::transacted,
            .delivered_max = o.delivered_max,
            .reconnects = client::detail::session_core::of(session).connection()->recovers(),
            .rollback_on_exception = o.rollback_on_exception,
            .drain_timeout = o.drain_timeout};
}

/// With times that can be added to the clock's.
dispatcher_options countable(dispatcher_options o)
{
    o.drain_timeout = net::at_most_never(o.drain_timeout);
    if (o.failure_backoff_max < milliseconds{0})
        net::throw_error(make_error_code(error::invalid_argument),
                         "dispatcher_options::failure_backoff_max is negative");
    o.failure_backoff_max = net::at_most_never(o.failure_backoff_max);
    return o;
}

/// Ends the sentence "the listener threw". @pre an exception is being handled
std::string describe_exception()
{
    constexpr std::size_t text_max = 1'000;
    try {
        throw;
    } catch (std::exception const& e) {
        return ": " + printable(e.what(), text_max);
    } catch (...) {
        return " an exception of an unknown type";
    }
}

std::string describe_late_receive(client::receiver const& from, milliseconds timeout)
{
    auto& link = client::detail::receiver_core::of(from);
    std::string const outage = link.core().away() ? "the connection is lost and is reconnecting"
                               : link.away()      ? "the link is lost and is attaching again"
                                                  : "";
    return link.refers_to() + ": no message arrived"
           + (outage.empty() ? "" : ": " + outage + ", so the queue may still have messages")
           + link.core().why_late(error::timed_out, timeout);
}

runner::clock::time_point deadline_after(milliseconds timeout)
{
    return timeout >= net::never ? runner::clock::time_point::max()
                                 : runner::clock::now() + timeout;
}

/// @returns the id of the consumer's last registration, if it had this owner and this link
std::optional<consumer_id> previous_id(place& p, std::weak_ptr<runner> const& owner,
                                       client::receiver const& link)
{
    std::lock_guard const lock{p.mutex};
    if (p.owner.owner_before(owner) || owner.owner_before(p.owner) || (link && link != p.receiver))
        return std::nullopt;
    return p.id;
}

/// Makes listeners count as handlers of their receivers, so that a close waits for them. It stays
/// in one gate for a run of messages.
class listener_entry {
public:
    /// @returns false if no handler may start
    bool enter(std::shared_ptr<client::detail::gate> const& of)
    {
        if (of != gate_ || !entry_) {
            leave();
            gate_ = of;
            entry_.emplace(*gate_);
        }
        return !gate_->is_closed();
    }
    void leave() noexcept { entry_.reset(); }

private:
    std::shared_ptr<client::detail::gate> gate_;
    std::optional<client::detail::gate::entry> entry_;
};

constexpr unsigned together_max = 64;  // messages whose answers go out together
/// Between two looks at what nobody tells: the end of the session, a peer that cannot drain.
constexpr milliseconds usual_look{250};
constexpr milliseconds shortest_look{10};

client::detail::connection_core const& connection_of(client::session const& session)
{
    return *client::detail::session_core::of(session).connection();
}

/// All three cases have the code error::timed_out, so the text tells them apart.
std::string describe_late_commit(bool is_withdrawn, std::error_code result)
{
    std::string const late = "the dispatcher missed the request's deadline: ";
    if (is_withdrawn)
        return late + "this commit did not start and had no effect, so it can be repeated";
    if (result == error::transaction_rolled_back)
        return late + "the transaction could not commit and is rolled back; the session has ended";
    return late
           + "this commit was sent and may have taken effect; the session has ended, so check "
             "on the peer before you repeat its work";
}

}  // namespace

runner::runner(client::session session, dispatcher_options options, client::transaction first)
    : session_{std::move(session)},
      options_{countable(std::move(options))},
      lane_{std::make_shared<client::detail::handler_lane>(
          connection_of(session_).container().make_library_completions())},
      core_{*this, core_options(options_, session_)},
      backoff_{options_.failure_backoff_max},
      transaction_{std::move(first)}
{
}

void runner::fail(std::error_code why) const
{
    auto const last = why == error::closed_locally ? std::string{"the dispatcher is closed"}
                      : why == error::timed_out
                          ? std::string{"the dispatcher missed the request's deadline"}
                      : why == error::out_of_resources
                          ? std::string{"the dispatcher ran out of memory and ended its session"}
                          : text_;
    net::throw_error(why, last + connection_of(session_).why_late(why));
}

void runner::check_open() const
{
    if (core_.closed())
        fail(core_.reason());
}

void runner::on_out_of_memory() noexcept
{
    core_.abandon(make_error_code(error::out_of_resources));
    wake();
    changed_.notify_all();
    try {
        end_session();
        dismiss_all();
    } catch (std::bad_alloc const&) {  // the held messages are released, and no credit follows
    }
    session_.log(client::log_level::error, "dispatcher memory",
                 "a dispatcher ran out of memory and has closed");
}

// ---- commands

void runner::start_thread()
{
    auto const& container = client::detail::session_core::of(session_).connection()->container();
    try {
        thread_ = net::detail::start_thread([self = shared_from_this()] { self->thread_main(); },
                                            container.signals());
    } catch (std::exception const& e) {
        net::throw_error(make_error_code(error::out_of_resources),
                         std::string{"cannot start the dispatcher's thread ("} + e.what() + ")");
    }
    thread_id_ = thread_.get_id();
}

void runner::change(lifecycle_event e)
{
    auto const l = hold();
    check_open();
    if (e != lifecycle_event::stop && thread_id_ == std::thread::id{})
        start_thread();
    core_.change(e);
    wake();
    changed_.notify_all();  // consumers that wait in receive()
}

void runner::stop_and_wait(milliseconds timeout)
{
    auto const until = deadline_after(timeout);
    auto const waiting = client::detail::mark_waiting();
    auto l = hold();
    auto const was_closed = core_.closed();
    if (!was_closed)
        core_.change(lifecycle_event::stop);
    wake();
    changed_.notify_all();
    wait_for_listener(l, until);
    if (was_closed)
        fail(core_.reason());
}

void runner::wait_for_listener(lock& l, clock::time_point until)
{
    auto const turn = listener_turns_;
    if (turn % 2 == 0 || on_own_thread())
        return;
    ++callers_;
    while (listener_turns_ == turn && wait(l, changed_, until)) {}
    --callers_;
    if (listener_turns_ == turn)
        net::throw_error(make_error_code(error::timed_out),
                         "the dispatcher has stopped, but its listener is still running");
}

lifecycle runner::state()
{
    auto const l = hold();
    return core_.state();
}

std::shared_ptr<place> runner::add(std::shared_ptr<place> p, client::receiver from)
{
    if (!p)
        net::throw_error(make_error_code(error::invalid_argument),
                         "the consumer is empty: register one that unregister_consumer() or "
                         "clear_consumers() returned, or a receiver");
    auto const l = hold();
    check_open();
    auto const previous = previous_id(*p, weak_from_this(), from);
    auto const came = link_register::of_all().admit(p, std::move(from), shared_from_this(), ++ids_);
    if (came.fault)
        net::throw_error(make_error_code(error::invalid_state), came.fault);
    p->handlers = client::detail::receiver_core::handlers_of(p->receiver);
    guarded([&] {
        auto const waits = came.waits || !removed_from(p->receiver).empty();
        if (waits && !came.drains)
            p->receiver.set_credit(0);
        // What had come before is no news to its credit.
        auto here = take_unread(*p);
        if (!waits)
            while (auto d = p->receiver.try_receive()) here.push_back(std::move(d));
        places_[p->id] = p;
        core_.add(p->id, {.prefetch = prefetch_for(p->receiver, p->options.prefetch),
                          .held = static_cast<std::uint32_t>(here.size()),
                          .listens = static_cast<bool>(p->on_message),
                          .browser = p->options.browser,
                          .modified_offered = p->options.modified_offered,
                          .waits = waits,
                          .local = p->options.redeliver == redelivery::local,
                          .sends_after_drain = needs_repeated_drains(p->receiver),
                          .renewal = renewal_for(p->receiver)});
        for (auto& d : here) {
            client::detail::delivery_core::of(d).set_unseen(true);
            take_in(p->id, std::move(d));
        }
        if (!waits)
            watch(p->id);
        else if (!came.waits)
            on_ready(p->id);
        if (previous)
            core_.adopt(p->id, *previous);
    });
    check_open();
    wake();
    return p;
}

void runner::listen(consumer_id id)
{
    auto handler = [self = weak_from_this(), id](client::delivery d) {
        if (auto const r = self.lock())
            r->dispatch(id, std::move(d));
        else
            give_back(d);
    };
    lane_->queue->reserve_thread();
    client::detail::receiver_core::of(link_of(id)).set_handler(std::move(handler), lane_);
}

/// `now`: its receiver is its user's again, and not only when it is quiet.
void runner::dismiss(place& p, bool now)
{
    if (now)
        p.receiver.on_message({});
    std::lock_guard const registered{p.mutex};
    p.registered = false;
}

/// The core has ended.
void runner::dismiss_all()
{
    while (!failing_.empty()) end_stall(*failing_.begin());
    for (auto& [id, p] : std::exchange(places_, {})) {
        dismiss(*p, true);
        gone_.push_back(std::move(p));
    }
    while (!removed_.empty()) {
        auto const id = removed_.begin()->first;
        hand_back(id);
        forget(id);
    }
    stand_ins_.clear();
}

void runner::check_removable(consumer_id id) const
{
    if (core_.must_acknowledge_first(id))
        net::throw_error(make_error_code(error::invalid_state),
                         client::detail::receiver_core::of(link_of(id)).refers_to()
                             + ": this broker cannot take the consumer's prefetch back while it "
                               "has unacknowledged messages; call acknowledge() or recover() "
                               "before you unregister it");
}

/// The consumer gets no credit again, on any link or dispatcher, until hand_back().
void runner::take_leave(consumer_id id)
{
    auto const p = places_.at(id);
    removed_.emplace(id, removed_consumer{p, link_register::of_all().leave(*p)});
    backoff_.forget(id);
    end_stall(id);
    dismiss(*p, false);
    places_.erase(id);
}

void runner::remove(std::shared_ptr<place> const& p)
{
    auto const l = hold();
    auto const at = places_.find(p->id);
    if (at == places_.end() || at->second != p)
        net::throw_error(make_error_code(error::not_found),
                         "the consumer is not registered with this dispatcher");
    auto const id = at->first;
    check_removable(id);
    if (!guarded([&] {
            take_leave(id);
            core_.remove(id);
        }))
        fail(core_.reason());
    wake();
    changed_.notify_all();
}

std::vector<std::shared_ptr<place>> runner::clear()
{
    auto const l = hold();
    check_open();
    for (auto const& [id, p] : places_) check_removable(id);
    std::vector<std::shared_ptr<place>> out;
    guarded([&] {
        for (auto const& [id, p] :
             std::map<consumer_id, std::shared_ptr<place>>(places_.begin(), places_.end())) {
            out.push_back(p);
            take_leave(id);
        }
        core_.clear();
    });
    check_open();
    wake();
    changed_.notify_all();
    return out;
}

void runner::acknowledge()
{
    auto const l = hold();
    check_open();
    core_.acknowledge();
}

// ---- waiting

void runner::wake() noexcept
{
    auto sleeps = thread_state::sleeps;
    if (thread_is_.compare_exchange_strong(sleeps, thread_state::works))
        work_.notify_one();
}

/// Until something may have changed. @returns false once the time is over
bool runner::wait(lock& l, std::condition_variable& on, clock::time_point until)
{
    if (take_in_all())
        return clock::now() < until;
    auto const look = core_.at() == service::draining
                          ? std::clamp(options_.drain_timeout, shortest_look, usual_look)
                          : usual_look;
    auto const next = clock::now() + look;
    on.wait_until(l, std::min(next, until));
    look_around();
    return clock::now() < until;
}

void runner::look_around()
{
    if (!core_.closed())
        if (auto const why = session_.error()) {
            text_ = why->text;
            core_.session_lost(why->code ? why->code : make_error_code(error::session_not_open));
            dismiss_all();
            changed_.notify_all();
            wake();
        }
    guarded([&] {
        observe_connection();
        review_sends();
        if (auto const time = clock::now(); time >= next_tick_) {
            next_tick_ = time + shortest_look;
            core_.tick();
        }
        review_stalls();
    });
}

/// An outage between two calls still shows in the transaction's link and in each delivery.
void runner::observe_connection()
{
    // Either of them can be the first to report that it is back.
    auto const& of = client::detail::session_core::of(session_);
    auto const connected = !of.away() || !of.connection()->away();
    if (connected != core_.connected()) {
        connected ? core_.connection_restored() : core_.connection_lost();
        changed_.notify_all();
    }
    if (transaction_ && core_.transaction().is_open()
        && client::detail::transaction_core::of(transaction_).link().error())
        core_.transaction_lost();
}

void runner::close_in_outage()
{
    if (!core_.awaits_reconnect())
        return;
    if (core_.fail_requests_for_close())
        changed_.notify_all();
    if ((!core_.in_hand() || on_own_thread()) && !peer_keeps_links())
        core_.close_disconnected();
}

void runner::run(request_kind kind, milliseconds timeout)
{
    client::detail::require_blocking_allowed();
    auto const until = deadline_after(timeout);
    auto const waiting = client::detail::mark_waiting();
    auto l = hold();
    if (kind == request_kind::barrier && on_own_thread())
        net::throw_error(make_error_code(error::invalid_state),
                         "a listener cannot wait for itself: call barrier() from another thread");
    request r{kind};
    auto is_withdrawn = false;
    ++callers_;
    close_requested_ = close_requested_ || kind == request_kind::close;
    guarded([&] {
        before_request(kind);
        // A request with nothing to wait for would otherwise succeed on a session that has ended.
        if (kind != request_kind::close)
            look_around();
        else
            observe_connection();
        core_.ask(r);
        if (close_requested_)  // A waiting close may have to fail it.
            changed_.notify_all();
        while (true) {
            if (on_own_thread() || thread_id_ == std::thread::id{})
                core_.serve_now(r);
            if (kind == request_kind::close && r.at != request::phase::done)
                close_in_outage();
            wake();
            if (r.at == request::phase::done)
                break;
            if (!wait(l, changed_, until) && r.at != request::phase::done) {
                is_withdrawn = r.at == request::phase::queued;
                core_.late(r);
            }
        }
    });
    if (r.at != request::phase::done)
        core_.ask(r);  // there was no memory to queue it; the closed core now completes it
    --callers_;
    if (core_.closed())
        dismiss_all();
    auto const why = r.result;
    if (kind == request_kind::commit && why && on_own_thread())
        listener_rolled_back_ = true;
    core_.leave(r);
    wake();
    changed_.notify_all();
    // A core that has ended completes the request at once, although a listener may be running.
    if (kind == request_kind::close && core_.closed())
        wait_for_listener(l, until);
    if (kind == request_kind::commit && why == error::timed_out)
        net::throw_error(why, describe_late_commit(is_withdrawn, core_.transaction().result())
                                  + connection_of(session_).why_late(why));
    if (why)
        fail(why);
}

client::delivery runner::receive(place const& p, consumer_id id, milliseconds timeout, bool waits)
{
    if (waits)
        client::detail::require_blocking_allowed();
    auto const until = deadline_after(timeout);
    auto const waiting = client::detail::mark_waiting();
    auto l = hold();
    while (true) {
        check_open();
        if (p.on_message || !core_.knows(id))
            net::throw_error(make_error_code(error::invalid_state),
                             p.on_message
                                 ? "receive() cannot be used on a consumer that has a listener"
                                 : "the consumer is not registered");
        if (!guarded([&] {
                if (last_received_)
                    note_rejection(*last_received_);
                core_.skip_obsolete(id);
            }))
            fail(core_.reason());
        if (auto* const it = core_.peek(id)) {
            last_received_ = static_cast<message*>(it);
            last_received_->is_seen = true;
            auto out = last_received_->what;
            client::detail::delivery_core::of(out).set_unseen(false);
            guarded([&] { core_.take(id); });  // it may be accepted already, so it is returned
            return out;
        }
        if (!waits)
            return {};
        if (auto const why = p.receiver.error(); why && core_.waiting(id) == 0)
            net::throw_error(why->code ? why->code : make_error_code(error::link_not_attached),
                             why->text);
        ++callers_;
        auto const in_time = wait(l, changed_, until);
        --callers_;
        if (!in_time && !core_.peek(id))
            net::throw_error(make_error_code(error::timed_out),
                             describe_late_receive(p.receiver, timeout));
    }
}

// ---- the thread

void runner::thread_main()
{
    auto l = hold();
    thread_is_ = thread_state::works;
    guarded([&] { deliver_until_closed(l); });
    thread_is_ = thread_state::none;
    take_in_all();
}

void runner::deliver_until_closed(lock& l)
{
    listener_entry running;
    std::optional<client::answers_together> together;
    for (unsigned handled = 0; !core_.closed();) {
        if (backoff_.any_paused())
            while (auto const id = backoff_.take_due(clock::now())) core_.set_paused(*id, false);
        if (core_.serve()) {
            changed_.notify_all();
        } else if (auto* const it = core_.next()) {
            if (++handled % together_max == 0)
                together.reset();
            if (!together)
                together.emplace(session_);
            if (auto& m = static_cast<message&>(*it); running.enter(m.from->handlers)) {
                call_listener(m, l);
            } else {
                core_.withhold();
                changed_.notify_all();
            }
        } else if (!take_in_all()) {
            together.reset();
            running.leave();
            thread_is_ = thread_state::sleeps;
            wait(l, work_, backoff_.next_due());
            thread_is_ = thread_state::works;
        }
    }
}

void runner::call_listener(message& m, lock& l)
{
    std::optional<std::string> thrown;
    ++listener_turns_;
    m.is_seen = true;
    client::detail::delivery_core::of(m.what).set_unseen(false);
    auto const& on_message = m.from->on_message;
    auto const started = has_failed_ ? clock::now() : clock::time_point{};
    l.unlock();
    try {
        on_message(m.what);
    } catch (...) {
        try {
            thrown.emplace();
            *thrown = describe_exception();
        } catch (std::bad_alloc const&) {  // The log line lacks the text.
        }
        try {
            if (options_.on_exception)
                options_.on_exception(std::current_exception());
        } catch (...) {  // it has been told
        }
    }
    l.lock();
    ++listener_turns_;
    if (has_failed_)
        m.took = clock::now() - started;
    take_in_all();
    after_listener(m, thrown);
    if (callers_ > 0)
        changed_.notify_all();
}

/// Closes; a listener that does not return in time costs the session, and is waited for.
void runner::shut() noexcept
{
    try {
        run(request_kind::close, options_.timeout);
    } catch (...) {
        auto const l = hold();
        if (!core_.closed())
            guarded([&] {
                end_session();
                core_.session_lost(make_error_code(error::timed_out));
                dismiss_all();
            });
        wake();
        changed_.notify_all();
    }
    if (!thread_.joinable())
        return;
    if (on_own_thread())
        thread_.detach();
    else
        thread_.join();
}

// ---- getters

std::size_t runner::held()
{
    auto const l = hold();
    core_.sweep();
    return core_.held();
}
std::size_t runner::waiting(consumer_id id)
{
    auto const l = hold();
    return core_.waiting(id);
}
std::uint32_t runner::credit(consumer_id id)
{
    auto const l = hold();
    return core_.credit(id);
}
bool runner::closed()
{
    auto const l = hold();
    return core_.closed();
}

/// The lane can destroy what a listener holds. That code cannot wait, because the declare completes
/// there.
client::transaction runner::transaction(bool must_be_open)
{
    auto l = hold();
    guarded([&] {
        observe_connection();
        if (!core_.awaits_transaction() || lane_->queue->get_executor().running_in_this_thread())
            return;
        client::detail::require_blocking_allowed();
        auto const until = deadline_after(options_.timeout);
        auto const waiting = client::detail::mark_waiting();
        while (core_.awaits_transaction() && wait(l, changed_, until)) {}
    });
    // The session reports a loss before the control link does.
    auto const is_lost = !core_.connected() || session_.error()
                         || client::detail::transaction_core::of(transaction_).link().error();
    if (core_.use_transaction(on_own_thread()))
        return transaction_;
    if (!must_be_open)
        return is_lost ? transaction_ : client::transaction{};
    if (is_lost)
        net::throw_error(make_error_code(error::transaction_rolled_back),
                         "the transaction was lost with its connection, session or link");
    net::throw_error(make_error_code(error::invalid_state),
                     "no transaction is open: its declare has failed or is not complete, or the "
                     "dispatcher is closed");
}

}  // namespace sluice::dispatch::detail
