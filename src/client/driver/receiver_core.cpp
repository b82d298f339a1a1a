// Receivers: attaching, credit, and the way of a delivery to a call or a handler.
#include "client/driver/receiver_core.hpp"

#include "client/driver/management_link.hpp"
#include "client/driver/receiving/failure_log.hpp"
#include "client/driver/receiving/stream_probe.hpp"
#include "client/state/returned_messages.hpp"
#include "client/state/subscription_rules.hpp"
#include "client/threads/library_reply.hpp"
#include "codec/flatten.hpp"
#include "io/memory_limit.hpp"

#include <thread>

namespace sluice::client::detail {
namespace {

/// The sender will deliver it again. It need not wait for our settlement to decide that.
bool is_taken_back(engine::incoming_delivery const& d) noexcept
{
    if (d.state() != engine::incoming_state::settled) [[likely]]
        return d.withdrawn();
    auto const kind = engine::kind_of(d.remote_state());
    return kind == outcome_kind::released || kind == outcome_kind::modified;
}

receiver_options within_memory_limit(receiver_options options)
{
    auto const limit = process_memory_limit();
    if (options.max_message_size == 0 && !options.streamed)
        options.max_message_size = std::min(std::size_t{1} << 30, limit / 4);
    options.prefetch_bytes_max = std::min(options.prefetch_bytes_max, limit / 8);
    return options;
}

}  // namespace

receiver_core::receiver_core(std::shared_ptr<session_core> session,
                             std::shared_ptr<session_core> user,
                             std::shared_ptr<connection_core> connection_user,
                             receiver_options options)
    : link_core{std::move(session), std::move(user), std::move(connection_user), options,
                role::receiver},
      options_{within_memory_limit(std::move(options))}
{
}

receiver_core::~receiver_core()
{
    if (!core().io().stopped())
        let_go_at(core().container().own_executor(), std::move(options_.before_reattach));
}

receiver_counters receiver_core::counters() const noexcept
{
    receiver_counters out{tally_.received(), unsettled_.count(), ended() ? 0 : credit_.published()};
    if (adaptive())
        adaptive()->read(out);
    auto const stalls_at = stalls_at_.load(std::memory_order_relaxed);
    out.stalled = !ended() && stalls_at != never_due && read_clock() >= stalls_at;
    return out;
}

unread_messages receiver_core::unread() const
{
    auto const ready = inbox_.filled();
    auto const occupy_window = engine() && engine()->waiting_frames() > 0;
    return {.inbox_bytes = ready.bytes,
            .occupy_window = occupy_window,
            .is_starved = ready.count == 0 && !occupy_window
                          && (!receiving_.empty() || inbox_.has_handler())};
}

// ---- attaching

void receiver_core::start_open(std::shared_ptr<receiver_core> user, reply_ptr<client::receiver> r)
{
    client::receiver handle{std::move(user)};
    if (is_unfit() || !source_.needs_probe())
        return start_attach(
            core().make_opening_call(std::move(handle), completions(), std::move(r)));
    // The probe waits for a reconnect, whose restoration has to know of this receiver.
    core().post([link = self()](connection_core& on) {
        on.watchers().on_receiver_opening(link->asked_source());
    });
    auto cancelling = step_canceller::of(r.get(), true);
    auto opened = continue_with<client::receiver>(
        [link = self(), r = std::move(r)](std::error_code code, failure_ptr why,
                                          client::receiver made) mutable {
            link->complete(std::move(r), code, std::move(why), std::move(made));
        },
        cancelling);
    auto probed = [link = self(), handle = std::move(handle), opened = std::move(opened)](
                      std::error_code code, failure_ptr const&, bool is_stream) mutable {
        link->source_.on_probed(code, is_stream);
        link->start_attach(link->core().make_opening_call(std::move(handle), link->completions(),
                                                          std::move(opened)));
    };
    probe_for_stream(*session(), options_.source.address, timeout(), std::move(cancelling),
                     continue_with<bool>(std::move(probed)));
}

attach_place receiver_core::prepare_attach()
{
    if (refuses_attach(source_.why_unmet(nullptr)) || !ending_.place().ask_to_attach())
        return attach_place::none;
    if (auto const failed = comes_back() ? source_.prepare_reattach() : nullptr) {
        on_ended(failed);
        return attach_place::none;
    }
    auto const stalls = can_stall_session(options_.source, core().profile())
                        && options_.source.address != management_address;
    return stalls ? attach_place::private_session : attach_place::shared_session;
}

engine::link_options receiver_core::to_engine()
{
    auto const& peer = core().profile();
    auto const source = source_for(broker(), source_.current());
    auto o = engine_options(options_, source, options_.target);
    if (has_sent_attach() && may_double_queue(source, !options_.name.empty(), peer)
        && (source.dynamic || is_topic(comes_back() ? remote().source : source)))
        o.name = core().container().unique_name("receiver");  // A new name steals nothing.
    o.streamed = options_.streamed;
    o.streams_in_parts = options_.streamed;
    o.stream_buffer_max = options_.stream_buffer_max;
    set_receiver_switches(o, options_, peer);
    o.reports_sender_state = true;
    o.reports_echoes = true;
    if (tells_unsettled())
        o.unsettled = unsettled_.unsettled_map(unsettled_room());
    return o;
}

result<engine::link*> receiver_core::attach(engine::session& on)
{
    if (adaptive())
        adaptive()->on_attach_sent();
    emptiness_.on_attach_sent();
    auto const may_subscribe = is_durable_subscription(options_, {}, broker());
    if (!may_subscribe || !has_fixed_names(options_, source_.subscriber())) {
        ask_for_queue(source_.current());
        // On a topic, this attach would leave a subscription that no later run finds. Only the
        // browser's detach tells.
        if (may_subscribe && !has_sent_attach() && may_become_topic(source_.current(), broker())
            && session()->browsers().any())
            return awaits_browser;
    }
    auto made = on.attach_receiver(to_engine());
    if (!made)
        return unexpected{made.error()};
    if (core().profile().overruns_credit)
        (*made)->expect_overruns();
    if (core().profile().needs_session_flow_to_resume)
        on.separate_session_flows();
    return *made;
}

attach_answer receiver_core::read_answer(engine::link const& l) const
{
    return {.address = source_of(l.remote_attach()).address, .lacks = source_.left_out(l)};
}

void receiver_core::check_unsubscribe()
{
    switch (proof_of_unsubscribe(options_, remote().source, broker())) {
    case unsubscribe_proof::none:
        return conclude_unsubscribe(
            "it was not opened as a durable subscription; open it with the options with which it "
            "was created, such as subscribe({.name = NAME, .durable = true}), and unsubscribe");
    case unsubscribe_proof::detach: return conclude_unsubscribe(nullptr);
    case unsubscribe_proof::lookup:
        auto* const on = session()->engine();
        if (!on
            || !session()->browsers().attach(*on, browser_kind::subscription, options_.source,
                                             *this))
            on_ended(closed_locally());
    }
}

void receiver_core::on_step(link_step step)
{
    switch (step) {
    case link_step::opening: return core().watchers().on_receiver_opening(asked_source());
    case link_step::attached: return on_attached();
    case link_step::unattached: return ending_.leave();
    case link_step::end_visible:
        if (!core().ended())
            core().watchers().on_receiver_ended(*this, core().sessions());
        return;
    }
}

/// Credit waits for the attach, because a flow that crosses a refusal ends the whole session on
/// Broker-J 10.1.
void receiver_core::on_attached()
{
    source_.update_profile();
    emptiness_.on_attached();
    ending_.on_attached();
    if (ending_.resume_after_attach())
        return;
    auto const& a = engine()->remote_attach();
    auto const resumed =
        comes_back() ? unsettled_.reconcile(unsettled_reader{a.unsettled, a.incomplete_unsettled})
                     : 0;
    tell_watcher(link_news::attached);
    if (closes())
        credit_.stop();
    credit_.on_attached(resumed, inbox_.filled().count);
    core().schedule_flush(shared_from_this());
}

// ---- what the application's pace means for the credit

void receiver_core::exempt(client::delivery const& d, exemption reason, std::size_t unseen_max)
{
    if (adaptive())
        return;
    core().post([held = delivery_ref{&delivery_core::of(d)}, reason, unseen_max](connection_core&) {
        held->link->credit_.allow_unseen(unseen_max);
        if (held->link->unsettled_.find(held->key))
            held->link->credit_.exempt(*held, reason);
    });
}

void receiver_core::keep_prefetch(bool keeps)
{
    if (adaptive() && adaptive()->keep_messages(keeps))
        request_refill();
}

void receiver_core::set_free_workers(std::uint32_t count)
{
    if (adaptive() && adaptive()->set_free_workers(count))
        request_refill();
}

[[gnu::noinline]] void receiver_core::adapt_credit()
{
    auto const ready = inbox_.filled();
    adaptive_credit::supply const supply{.messages = ready.count + backlog_.size(),
                                         .bytes = ready.bytes,
                                         .calls = messages_awaited(),
                                         .has_handler = inbox_.has_handler()};
    if (credit_.adapt(supply, !gate_->is_closed() || !receiving_.empty()))
        release_surplus();
}

/// The application may take the oldest messages meanwhile.
void receiver_core::release_surplus()
{
    fill_inbox(true);
    std::vector<delivery_ref> queued;
    inbox_.extract_if([&](delivery_core& d) {
        queued.emplace_back(&d);
        return false;
    });
    std::vector<bool> releasable;
    auto const source = source_.profile();
    for (auto const& d : queued) {
        auto const facts = read_returned(d->body, !d->incoming || d->incoming->settled());
        releasable.push_back(plan_return(source_.surplus_cause(), source, facts)
                             == way_back::release);
    }
    std::vector<std::uint64_t> keys;
    for (auto const i : adaptive()->policy().surplus(releasable)) keys.push_back(queued[i]->key);
    std::ranges::sort(keys);
    auto surplus = inbox_.extract_if(
        [&](delivery_core const& d) { return std::ranges::binary_search(keys, d.key); });
    while (!surplus.empty()) {
        unsettled_.give_back(surplus.pop(), way_back::release);
        credit_.on_surplus_released();
    }
    request_refill();
}

/// Any thread: the application is ready for a message, and the inbox is empty.
void receiver_core::on_miss()
{
    if (adaptive() && adaptive()->on_miss()) [[unlikely]]
        refill();
}

// ---- from the engine to the inbox

void receiver_core::on_event(engine::event const& e)
{
    if (e.kind == engine::event_kind::delivery)
        on_delivery(*e.incoming);
    else
        on_rare_event(e);
}

[[gnu::noinline]] void receiver_core::on_rare_event(engine::event const& e)
{
    using kind = engine::event_kind;
    switch (e.kind) {
    case kind::delivery_aborted: return on_aborted(*e.incoming, e.final);
    case kind::delivery_part:
        if (auto const d = unsettled_.find(*e.incoming))
            unsettled_.on_part(d);
        else if (std::ranges::count(backlog_, e.incoming, &arrival::delivery) == 0)
            engine()->consume(*e.incoming, SIZE_MAX);  // It is left to the detach.
        return;
    case kind::delivery_settled:
        on_traffic();
        if (auto const d = unsettled_.find(*e.incoming); d && e.final)
            unsettled_.on_settled_by_peer(d, e.incoming->remote_state());
        else if (d && !d->answered && is_taken_back(*e.incoming))
            on_withdrawn(*e.incoming);
        return;
    case kind::delivery_withdrawn: return on_withdrawn(*e.incoming);
    case kind::link_detached: return unsettled_.transacted().on_detached(e.code);
    case kind::link_state:
        ending_.on(stop_event::echo);
        if (watcher_ && engine()->credit() == 0) {
            fill_inbox(true);
            tell_watcher(link_news::flow);
        }
        return link_state_.set(engine()->flow_properties());
    case kind::drained:
        ending_.on(stop_event::echo);  // The engine reports no echo during a drain.
        fill_inbox(true);              // The caller of drain() finds what came before it.
        return credit_.on_drained();
    default: return;
    }
}

void receiver_core::on_delivery(engine::incoming_delivery& d)
{
    if (adaptive()) [[unlikely]] {
        on_traffic();
        if (!d.resumed())
            adaptive()->on_arrival(d.body().size());
    }
    if (d.resumed() && !ended())
        return unsettled_.on_resumed(d);
    std::uint8_t const own_credit = credit_.on_arrival() ? 0 : 1;
    if (ending_.stop().state() != stop_state::running) [[unlikely]]
        ending_.on(stop_event::arrival);
    if (abandoned() || ended() || (ending_.stop().is_stopping() && !d.settled()))
        return ending_.turn_away(d);
    if (backlog_.empty())
        flush_after_events();
    backlog_.push_back({&d, core().now(), own_credit});
}

/// @param unreported the engine never reported the delivery, and has dropped it
[[gnu::noinline]] void receiver_core::on_aborted(engine::incoming_delivery& d, bool unreported)
{
    tally_.add(tally::got_aborted);
    ending_.on(stop_event::arrival);
    if (unreported && d.resumed())
        return unsettled_.forget_away(d.tag());
    if (unreported)
        return credit_.on_discarded(credit_.on_arrival() ? 0 : 1);
    auto const waiting = std::ranges::find(backlog_, &d, &arrival::delivery);
    if (auto const known = unsettled_.find(d))
        unsettled_.on_aborted(known);
    else
        credit_.on_discarded(waiting == backlog_.end() ? 1 : waiting->own_credit);
    std::erase_if(backlog_, [&](arrival const& a) { return a.delivery == &d; });
    std::ignore = engine()->settle(d, {});
}

/// RabbitMQ 4.3 takes deliveries back after a consumer timeout, and sends no more until they are
/// settled and a flow has followed. One that is not in the inbox yet is left to admit().
void receiver_core::on_withdrawn(engine::incoming_delivery& d)
{
    if (auto const known = unsettled_.find(d)) {
        unsettled_.on_withdrawn(known);
        engine()->request_flow();
        ++withdrawn_;
    }
    core().schedule_flush(shared_from_this());
}

[[gnu::noinline]] void receiver_core::discard_withdrawn()
{
    auto in_use = std::exchange(withdrawn_, 0);
    auto unread = inbox_.extract_if([](delivery_core const& d) { return d.stale.load(); });
    for (; !unread.empty(); in_use -= std::min<std::size_t>(in_use, 1))
        credit_.on_discarded(unread.pop()->own_credit);
    warn("withdrawn deliveries", ": the peer took back unsettled deliveries, "
                                     + std::to_string(in_use)
                                     + " of them in use and now stale; check its consumer timeout");
}

[[gnu::noinline]] void receiver_core::flush_after_events()
{
    core().schedule_flush(shared_from_this());
}

void receiver_core::on_events_done()
{
    mark_active();
    if (withdrawn_ > 0) [[unlikely]]
        discard_withdrawn();
    if (engine())
        fill_inbox();
    if (adaptive()) [[unlikely]]
        adapt_credit();
    emptiness_.on_events_done();
    credit_.renew_early();
    if (abandoned()) [[unlikely]] {
        ending_.close_if_done();
        ending_.place().publish_stage();
    }
}

/// @returns nothing for a message that the peer has taken back, or that comes again after its
/// outcome
delivery_ref receiver_core::admit(std::shared_ptr<receiver_core> const& link, arrival const& next)
{
    auto& d = *next.delivery;
    std::optional<std::int64_t> position;
    if (auto const withdrawn = is_taken_back(d); withdrawn || !source_.admit(d, position)) {
        credit_.on_discarded(next.own_credit);
        std::ignore = engine()->settle(d, {withdrawn ? encoded_released : encoded_accepted});
        if (withdrawn)
            engine()->request_flow();
        return nullptr;
    }
    delivery_ref made{new delivery_core{link, d}};
    made->arrived = next.at;
    made->own_credit = next.own_credit;
    if (position)
        made->position = *position;
    unsettled_.add(made);
    if (!unsettled_.failed().screen(made)) [[unlikely]] {
        credit_.on_discarded(next.own_credit);
        return nullptr;
    }
    if (auto* const observer = core().observed())
        observer->tell(observed_delivery{facts(), made->visible_body().size()});
    return made;
}

/// Fills the inbox to its limits, or beyond them until it has `wanted` deliveries.
/// @returns whether it has that many
[[gnu::noinline]] SLUICE_FLATTEN bool receiver_core::move_to_inbox(std::size_t wanted)
{
    auto const link = self();
    auto const before = inbox_.filled();
    inbox::level added;
    std::size_t presettled = 0;
    handover_list<delivery_ref> moved;
    while (!backlog_.empty()) {
        auto const next = backlog_.front();
        auto const held = before.bytes + added.bytes;
        if (before.count + added.count >= wanted
            && (before.count + added.count >= options_.inbox_max
                || (held > 0 && held + next.delivery->body().size() > options_.inbox_bytes_max)))
            break;
        backlog_.pop_front();
        if (auto d = admit(link, next)) {
            ++added.count;
            presettled += d->settled ? 1 : 0;
            added.bytes += d->body.size();
            moved.push(std::move(d));
        }
    }
    tally_.add(tally::got_messages, added.count);
    tally_.add(tally::got_octets, added.bytes);
    tally_.add(tally::got_presettled, presettled);
    // Taking a body lets the engine admit waiting frames, and their events are still to come.
    auto const has_backlog = !backlog_.empty()
                             || (engine() && !streamed() && engine()->unread_bytes() > 0
                                 && core().engine().has_events());
    auto const more_waits = !backlog_.empty() || credit_.ledger().is_backlogged();
    auto const unread =
        inbox_.add(moved, added, has_backlog, more_waits,
                   adaptive() && adaptive()->is_on() ? adaptive()->update_after() : 0);
    if (!ended())
        credit_.on_taken(unread);
    if (unread == 0 && !backlog_.empty())  // It was emptied meanwhile, so nobody asks for more.
        core().schedule_flush(link);
    if (added.bytes >= connection_loan::large_message && core().in_turn() && inbox_.has_handler())
        core().lend_if_large(added.bytes);
    return unread >= wanted;
}

void receiver_core::fill_inbox(bool beyond_limits)
{
    auto const awaited = receiving_.empty() ? 0 : receiving_.front().count_max;
    move_to_inbox(beyond_limits ? SIZE_MAX : awaited);
    serve();
}

/// Also reaches the messages whose frames wait in the session. It reads nothing from the socket.
void receiver_core::fetch_arrived(std::size_t wanted)
{
    while (engine() && !ended() && !move_to_inbox(wanted) && core().handle_events()) {}
}

/// Any thread. @returns false if a turn is running
bool receiver_core::try_fetch_here(std::size_t wanted)
{
    return !io::turn_loop::in_any_turn() && core().try_between_turns([&] {
        core().schedule_flush(shared_from_this());  // for a call or handler that waits
        fetch_arrived(wanted);
    });
}

// ---- from the inbox to the application

/// A presettled delivery frees its credit now, or once it has been read if it is streamed.
client::delivery receiver_core::hand_out(inbox::taken taken)
{
    auto& d = taken.delivery;
    if (d && d->settled && !streamed() && !d->answered.exchange(true, std::memory_order_acq_rel))
        core().push_outcome(d);
    if (d) {
        credit_.on_handed_out();
        if (d->local_failures.load(std::memory_order_relaxed) > 0) [[unlikely]]
            d->retried_at = read_clock();
    }
    if (taken.needs_refill)
        adaptive() ? refill() : request_refill();
    return delivery_core::make_handle(std::move(d));
}

void receiver_core::hand_out_again(delivery_ref const& d)
{
    d->undo_drop();
    inbox_.put_back(d);
    on_traffic();
    serve();
}

/// The caller does it, because it may take the next retry before the strand has seen the failure.
[[gnu::noinline]] void receiver_core::postpone_retries() noexcept
try {
    auto retries = inbox_.extract_if([](delivery_core& d) { return d.try_postpone(); });
    while (!retries.empty()) core().push_outcome(retries.pop());
    request_refill();
} catch (std::bad_alloc const&) {
    net::detail::terminate_without_memory("postponing retries");
}

void receiver_core::flush_log_later()
{
    core().post([link = self()](connection_core& on) {
        on.start_sleep(retry_log::summary_delay,
                       continue_with<>([link](std::error_code, failure_ptr const&) { link->log_.flush(); }));
    });
}

[[gnu::noinline]] void receiver_core::request_refill()
{
    core().post([link = self()](connection_core&) { link->on_events_done(); });
}

/// As request_refill(), but without a wake-up if this thread can have the turn. That can complete a
/// pending receive here.
[[gnu::noinline]] void receiver_core::refill()
{
    auto const flush = [this] {
        core().schedule_flush(shared_from_this());
        return true;
    };
    if (core().in_turn())
        flush();
    else if (!core().try_here(flush))
        request_refill();
}

client::delivery receiver_core::try_receive(bool fills_batch)
{
    inbox::refusal ignored{};
    auto taken = fills_batch ? inbox_.take_more() : inbox_.take(ignored);
    if (!taken.delivery && !(fills_batch && demand()))
        on_miss();
    return hand_out(std::move(taken));
}

/// A turn never blocks, except in a callback of the application. That may want a lock of the
/// caller, so the wait for it is limited. A poll never waits for the application's executor, which
/// may need this thread.
client::delivery receiver_core::poll()
{
    constexpr std::chrono::microseconds pause{50};
    constexpr std::chrono::seconds wait_max{1};
    inbox::refusal why{};
    auto taken = inbox_.take(why);
    auto is_unsure = why == inbox::refusal::backlog || why == inbox::refusal::in_line;
    std::chrono::nanoseconds waited{0};
    while (is_unsure && waited < wait_max && !io::turn_loop::in_any_turn()) {
        auto const start = std::chrono::steady_clock::now();
        auto const is_busy = !try_fetch_here(1);
        if (is_busy && core().waits_for_executor())
            break;
        // In direct mode, this may be the only thread that could serve the calls in line.
        auto const awaits_turn =
            is_busy || (why == inbox::refusal::in_line && !core().io().direct());
        if (awaits_turn)
            std::this_thread::sleep_for(pause);
        taken = inbox_.take(why);
        is_unsure =
            why == inbox::refusal::backlog || (awaits_turn && why == inbox::refusal::in_line);
        waited += std::max<decltype(waited)>(pause, std::chrono::steady_clock::now() - start);
    }
    if (!taken.delivery)
        on_miss();
    return hand_out(std::move(taken));
}

void receiver_core::fail_receive(reply_ptr<client::delivery> r, failure_ptr const& why)
{
    complete(std::move(r), code_of(why, error::link_not_attached), why, client::delivery{});
}

void receiver_core::start_receive(milliseconds timeout, reply_ptr<client::delivery> r,
                                  std::size_t batch, if_empty then)
{
    inbox::refusal why{};
    auto const blocks = r->blocks();
    if (blocks)
        core().note_blocking_receive(adaptive() ? 0 : credit_.engine_window());
    if (batch > 1 && inbox_.lacks(batch)) [[unlikely]]
        try_fetch_here(batch);
    auto const opens_window =
        demand() && demand()->opens_window(adaptive()->shared_status(), batch);
    if (!opens_window || inbox_.has_handler())
        if (auto d = hand_out(inbox_.take_first(why, batch)))
            return complete(std::move(r), {}, nullptr, std::move(d));
    if (why == inbox::refusal::closed)
        return fail_receive(std::move(r), failure());
    if (why == inbox::refusal::has_handler)
        return fail_receive(
            std::move(r),
            make_failure(error::invalid_state,
                         refers_to() + " has a handler (on_message), which gets every delivery"));
    std::shared_ptr<void> in_line;
    if (why == inbox::refusal::in_line)
        in_line = {this, [link = self()](void*) { link->inbox_.leave_line(); }};
    receive_call waiting{core().make_call_of_loop(std::move(r)), timeout, batch, batch, then};
    auto const begin_here = [&] {
        begin_receive(std::move(waiting));
        return true;
    };
    if (blocks)
        core().expect_reply();
    if (!in_line && core().try_here(begin_here))
        return;
    auto const link = self();
    core().submit(
        std::move(waiting),
        [link, in_line = std::move(in_line)](connection_core&, receive_call c) {
            if (link->inbox_.lacks(c.count_max))
                link->fetch_arrived(c.count_max);
            link->begin_receive(std::move(c));
        },
        [link](receive_call c) {
            if (auto last = link->try_receive())  // It came with the end.
                return link->complete(std::move(c.reply), {}, nullptr, std::move(last));
            link->fail_receive(std::move(c.reply), link->why_disconnected());
        });
}

void receiver_core::begin_receive(receive_call c)
{
    demand_policy::wait plan{.time = c.timeout};
    if (demand())
        plan = demand()->plan_wait(adaptive()->status(), c.batch, c.timeout, receiving_.empty());
    if (plan.opens_window)
        adaptive()->open_window();
    c.batch = plan.gathers;
    auto const ends_if_empty = receive_call::ends_if_empty(c);
    wait_for_message(std::move(c), plan.time);
    if (ends_if_empty && awaits_empty())
        emptiness_.on_call(plan.time);
}

bool receiver_core::can_receive_again() const
{
    return core().in_turn() && !adaptive() && phase() == detail::phase::open && !closes()
           && !failure();
}

void receiver_core::receive_again(reply_ptr<client::delivery> r)
{
    receiving_.add({{std::move(r)}, no_timeout}, no_timeout, core().now());
    inbox_.set_calls_wait(true);
}

bool receiver_core::awaits_empty() const { return receiving_.contains(receive_call::ends_if_empty); }

void receiver_core::complete_empty(failure_ptr const& why)
{
    while (auto c = receiving_.pop_first(receive_call::ends_if_empty)) {
        inbox_.set_calls_wait(!receiving_.empty());
        complete(std::move(c->reply), why ? why->code : std::error_code{}, why, client::delivery{});
    }
}

std::size_t receiver_core::messages_awaited() noexcept
{
    if (receiving_.empty())
        return 0;
    return demand_policy::messages_awaited({receiving_.size(), receiving_.front().batch});
}

void receiver_core::wait_for_message(receive_call c, milliseconds timeout)
{
    if (!receiving_.add(std::move(c), timeout, core().now()))
        return;
    inbox_.set_calls_wait(true);
    serve();
    if (adaptive())
        adapt_credit();
    if (auto const why = failure(); why && !receiving_.empty()) {
        hand_out_presettled_batch();
        close_inbox(why);
    }
}

void receiver_core::give_up_receive(receive_call c, std::error_code why)
{
    if (std::exchange(c.batch, 1) > 1 && why == error::timed_out) {
        auto const rest = demand()->time_after_gathering(c.timeout);
        return wait_for_message(std::move(c), rest);
    }
    inbox_.set_calls_wait(!receiving_.empty());
    if (demand()) {
        adaptive()->set_open_request(demand_policy::leaves_request_open(c.timeout));
        on_traffic();
    }
    auto const stall = why_nothing_comes();
    std::string const missing = receive_call::ends_if_empty(c)
                                    ? ": no delivery, and no confirmation that the queue is empty,"
                                    : ": no delivery";
    auto const what = why == error::timed_out
                          ? missing + " within " + std::to_string(c.timeout.count()) + " ms"
                                + (stall.empty() ? "" : ": " + stall)
                          : ": receive cancelled";
    fail_receive(std::move(c.reply),
                 make_failure(why, refers_to() + what + core().why_late(why, c.timeout)));
}

/// Empty if the peer is free to send.
std::string receiver_core::why_nothing_comes() const
{
    if (core().away())
        return "the connection is lost and is reconnecting, so the queue may still have messages";
    if (away())
        return "the link is lost and is attaching again, so the queue may still have messages";
    auto const held_max = credit_.unsettled_max();
    if (auto const held = unsettled_.count();
        held_max > 0 && held >= held_max + credit_.ledger().exempted())
        return "the prefetch (credit_window) is full with " + std::to_string(held)
               + " unsettled deliveries, so waiting cannot help; settle some, or raise it";
    if (credit_.is_held_up() || held_max > 0 || engine()->credit() > 0)
        return session()->why_window_is_closed();
    if (adaptive() && adaptive()->is_on())
        return options_.prefetch_total == 0 ? "" : "it has no credit left of its prefetch_total";
    return "the receiver has no credit, as after a drain(), so waiting cannot help; call "
           "add_credit() or set_credit_window(), or use receive_unless_empty()";
}

/// Calls that wait come first, then the handler.
[[gnu::noinline]] void receiver_core::serve()
{
    while (!receiving_.empty()) {
        if (auto const batch = receiving_.front().batch;
            batch > 1
            && demand_policy::keeps_gathering({receiving_.size(), batch}, inbox_.filled().count))
            [[unlikely]]
            return;
        auto d = hand_out(inbox_.take_for_call());
        if (!d)
            return;
        auto c = receiving_.pop();
        if (receiving_.empty())
            inbox_.set_calls_wait(false);
        complete(std::move(c->reply), {}, nullptr, std::move(d));
    }
    auto const ready = inbox_.claim_dispatch();
    if (ready > 1 && core().in_turn())
        core().lend();
    if (ready > 0)
        queue_handler();
}

/// Any thread. @pre the inbox has just given the caller the dispatching
void receiver_core::queue_handler()
{
    auto const lane = inbox_.lane();
    core().answer_in_group(lane ? *lane->queue : *completions(),
                           handler_entry_.for_queue(self(), lane), handler_entry_.followed);
}

void receiver_core::set_handler(unique_handler<void(client::delivery)> handler,
                                std::shared_ptr<handler_lane> lane)
{
    auto next =
        handler ? std::make_shared<inbox::handler::element_type>(std::move(handler)) : nullptr;
    if (inbox_.swap_handler(next, std::move(lane)))
        queue_handler();
    else if (adaptive() && (adaptive()->on_miss() || inbox_.has_handler()))
        request_refill();
}

/// A window of less than two slices would travel as one block, with one side always idle. So its
/// first half is settled at once, and the peer refills it during the second. Beside other busy
/// connections the handlers' thread has work anyway, and would only write more often.
/// @returns after how many commands a slice ends, or 0 for the usual number
unsigned receiver_core::short_slice() const noexcept
{
    auto const half = credit_.handlers_per_write();
    auto const is_short = half < command_batch::slice
                          && core().container().loans().load(std::memory_order_relaxed) <= 1;
    return is_short ? half : 0;
}

SLUICE_FLATTEN std::optional<delivery_number> receiver_core::dispatch(
    handler_slice& slice, std::optional<delivery_number> until)
{
    gate::entry const running{*gate_};
    auto const slice_commands = short_slice();
    inbox::handler handler;
    failure_log failures{*this};
    for (auto may_take = true; !gate_->is_closed();) {
        inbox::handler replaced;
        auto got = inbox_.take_for_handler(handler, replaced, may_take, handler_entry_.lane());
        replaced.reset();  // before the new one runs
        if (!got) {
            on_miss();
            return std::nullopt;
        }
        if (got->changes_lane) [[unlikely]] {
            queue_handler();
            return std::nullopt;
        }
        auto const next = got->next;
        may_take = got->has_next;
        if (std::exchange(got->needs_refill, false)) [[unlikely]]
            refill();
        if (auto const& d = got->delivery) {
            d->on_drop = delivery_core::backoff::always;
            if (!taken_back_.load(std::memory_order_relaxed) || d->settled) [[likely]]
                failures.run([&] { (*handler)(hand_out(std::move(*got))); });
            slice.count();
            if (slice_commands != 0 && may_take && command_batch::end_slice_at(slice_commands))
                slice.end();
        }
        if (may_take && (slice.is_over() || (until && precedes(*until, next)))
            && !gate_->is_closed())
            return next;
    }
    inbox_.stop_dispatch();
    return std::nullopt;
}

// ---- the end; receiver_end has its steps

void receiver_core::start_close(amqp_error why, reply_ptr<> r)
{
    ending_.place().announce_end();
    link_core::start_close(std::move(why), std::move(r));
}

void receiver_core::start_stop(milliseconds timeout, reply_ptr<> r)
{
    ending_.place().announce_end();
    submit_close(std::move(r), false, [this, timeout](call<> c) {
        ending_.expect_end_within(timeout);
        begin_stop(std::move(c), timeout);
    });
}

void receiver_core::abandon(std::shared_ptr<link_core> self)
{
    gate_->close();
    ending_.place().announce_end();
    link_core::abandon(std::move(self));
}

void receiver_core::hand_out_presettled_batch()
{
    if (demand() && !receiving_.empty() && demand()->hands_out_at_end(inbox_.filled().count)
        && std::exchange(receiving_.front().batch, 1) > 1)
        serve();
}

void receiver_core::watch(std::function<void(link_news)> watcher)
{
    core().post(
        [link = self(), next = std::move(watcher)](connection_core&) { link->watcher_ = next; });
}

[[gnu::noinline]] void receiver_core::tell_watcher(link_news what)
{
    if (watcher_)
        watcher_(what);
}

/// The peer redelivers what is unsettled, so a handler would do that work twice.
void receiver_core::drop_stale_for_handler()
{
    inbox_.extract_if([](delivery_core& d) {
        if (d.incoming && d.incoming->settled() && d.incoming->complete())
            d.settled = true;
        return false;
    });
    taken_back_ = true;
}

/// A handler is destroyed where handlers run, because its captures are the application's.
void receiver_core::close_inbox(failure_ptr const& why)
{
    completions()->let_go(inbox_.close());
    while (auto c = receiving_.pop()) fail_receive(std::move(c->reply), why);
}

}  // namespace sluice::client::detail
