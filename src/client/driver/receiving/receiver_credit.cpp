// Grants, drains and withdrawals.
#include "client/driver/receiving/receiver_credit.hpp"

#include "client/driver/receiver_core.hpp"

namespace sluice::client::detail {

receiver_credit::receiver_credit(receiver_core& link, receiver_options const& options)
    : link_{link},
      options_{options},
      draining_{link.core().deadlines(), retraction::impossible,
                std::bind_front(&receiver_credit::give_up_drain, this)},
      prefetch_review_{[this] { link_.on_traffic(); }}
{
    if (!options_.adaptive_prefetch)
        return;
    adaptive_ = std::make_unique<adaptive_credit>(engine::prefetch_limits{
        .messages_max = options_.prefetch_max, .bytes_max = options_.prefetch_bytes_max});
    ledger_.steer_within(options_.prefetch_total);
}

engine::receiver* receiver_credit::engine() const noexcept { return link_.engine(); }
connection_core& receiver_credit::core() const noexcept { return link_.core(); }

/// The engine reports a streamed delivery at its first frame.
credit_ledger::link_counts receiver_credit::counts() const noexcept
{
    if (!engine() || link_.away())
        return {};
    return {.credit = engine()->credit(),
            .partial = !options_.streamed && engine()->is_mid_delivery() ? 1U : 0U};
}

bool receiver_credit::starts_small_on(peer_profile const& peer) const noexcept
{
    return starts_small(peer, link_.is_presettled(), options_.source.dynamic);
}

void receiver_credit::on_attached(std::uint32_t resumed, std::size_t unread)
{
    if (starts_small_on(core().profile()))
        ledger_.start_small();
    is_ramping_.store(ledger_.is_ramping(), std::memory_order_relaxed);
    grant(ledger_.on_attached(resumed, unread));
    if (adaptive_)
        adaptive_->on_attached(
            prefetch_facts(options_.release_surplus, link_.source().profile(),
                           core().is_server() ? peer_profile{} : core().profile()));
    if (draining_.empty())
        return;
    if (ledger_.is_draining() && ledger_.is_drained())
        steer_for_fetch();
    write_drain();
}

void receiver_credit::publish() noexcept
{
    if (engine())
        published_.store(engine()->credit(), std::memory_order_relaxed);
}

// ---- manual credit and a fixed prefetch

std::shared_ptr<void> receiver_credit::keep_in_order()
{
    in_order_.fetch_add(1, std::memory_order_acq_rel);
    return {this, [this, kept = link_.shared_from_this()](void*) {
                in_order_.fetch_sub(1, std::memory_order_acq_rel);
            }};
}

void receiver_credit::request(std::uint64_t what)
{
    if (link_.ended() || core().ended())
        return;
    if (in_order_.load(std::memory_order_acquire) > 0)
        core().post([this, what, kept = keep_in_order()](connection_core&) { apply(what); });
    else if (merge(what))
        core().push_flow(*this);
}

void receiver_credit::apply(std::uint64_t what)
{
    if (link_.ended() || link_.abandoned())
        return;
    link_.mark_active();
    auto const order = order_of(what);
    auto const attached = engine() && !link_.away();
    auto const withdraws = order == credit_order{credit_order::kind::set, 0} && !draining_.empty();
    if (withdraws && attached)
        engine()->stop_drain();
    if (adaptive_ && order.what != credit_order::kind::none)
        adaptive_->turn_off();
    auto const now = ledger_.on_request(order);
    if (withdraws)
        complete_drains(
            make_failure(error::operation_aborted,
                         link_.refers_to() + ": drain cancelled by setting credit to 0"));
    grant(now);
    if (attached && (what & (flow | echo)) != 0)
        engine()->request_flow((what & echo) != 0);
}

[[gnu::noinline]] void receiver_credit::grant(credit_order order)
{
    if (order.what == credit_order::kind::none)
        return;
    auto const size = order.what == credit_order::kind::window ? order.value : 0;
    window_.store(size, std::memory_order_relaxed);
    handlers_per_write_.store(renewal_for(core().profile()).handlers_per_write(size),
                              std::memory_order_relaxed);
    // No later attach or send overtakes a link's first credit.
    auto const first = engine()->remote_attach().initial_delivery_count.value_or(sequence_number{});
    if (engine()->delivery_count() == first && !engine()->may_receive())
        core().order().on_leading_frame_queued();
    write(order);
}

void receiver_credit::write(credit_order order)
{
    switch (order.what) {
    case credit_order::kind::none: return;
    case credit_order::kind::add: return engine()->add_credit(order.value);
    case credit_order::kind::set: return engine()->set_credit(order.value);
    case credit_order::kind::window: return engine()->set_credit_window(order.value);
    }
}

[[gnu::noinline]] void receiver_credit::request_growth()
{
    core().post([this, kept = link_.shared_from_this()](connection_core&) {
        if (link_.ended() || link_.abandoned())
            return;
        link_.mark_active();
        grant(ledger_.on_handed_out());
        is_ramping_.store(ledger_.is_ramping(), std::memory_order_relaxed);
    });
}

[[gnu::noinline]] void receiver_credit::on_discarded(std::size_t count)
{
    if (check_)
        check_->has_discarded = true;
    if (count > 0 && !link_.ended())
        write(
            ledger_.on_discarded(static_cast<std::uint32_t>(count), engine() && engine()->over()));
}

[[gnu::noinline]] void receiver_credit::exempt(delivery_core& d, exemption reason)
{
    if (ledger_.exempt(d.exempt, reason) && reason != exemption::none && d.incoming)
        d.incoming->link().exclude_from_window(*d.incoming);
}

void receiver_credit::renew_early()
{
    if (batched_outcomes_ == 0)
        return;
    auto const window = ledger_.window();
    if (renewal_for(core().profile()).is_early_due(std::exchange(batched_outcomes_, 0), window)
        && ledger_.is_flowing() && link_.phase() == detail::phase::open && engine()
        && engine()->attached() && std::uint64_t{engine()->held()} + engine()->credit() < window)
        engine()->request_flow();
}

// ---- adaptive prefetch

void receiver_credit::steer(std::uint64_t wanted)
{
    auto const order = ledger_.steer(wanted, engine()->credit());
    if (order.what != credit_order::kind::none && !adaptive_->demand()) {
        auto const& sizes = adaptive_->policy().controller();
        auto const stock = order.value + link_.queued() + engine()->waiting_frames();
        engine()->reserve(std::max(sizes.window(), static_cast<std::uint32_t>(stock)),
                          sizes.message_size());
    }
    write(order);
}

/// A drain without credit would succeed without asking the peer.
void receiver_credit::steer_for_fetch()
{
    if (!adaptive_ || !adaptive_->is_on() || engine()->credit() != 0
        || link_.unsettled().failed().is_at_limit())
        return;
    std::size_t const size = std::max(adaptive_->policy().controller().window(), 1U);
    steer(size - std::min(size, link_.queued()));
}

bool receiver_credit::adapt(adaptive_credit::supply ready, bool has_reader)
{
    auto const flowing = ledger_.is_flowing() && link_.phase() == detail::phase::open && engine()
                         && !engine()->over() && has_reader
                         && !link_.unsettled().failed().is_at_limit();
    std::optional<adaptive_credit::link_view> link;
    if (flowing)
        link = {.credit = engine()->credit(),
                .held = engine()->held(),
                .waiting_frames = engine()->waiting_frames(),
                .unread_bytes = engine()->unread_bytes(),
                .is_mid_delivery = engine()->is_mid_delivery()};
    auto const due = adaptive_->update(link, ready);
    if (due.credit)
        steer(*due.credit);
    if (due.drain && draining_.add({}, link_.timeout(), core().now())
        && ledger_.on_drain(drain_purpose::withdraw, counts()))
        write_drain();
    if (flowing && !prefetch_review_.armed())
        if (auto const time = adaptive_->time_to_review())
            core().arm(prefetch_review_, *time);
    return due.release;
}

std::uint32_t receiver_credit::unsettled_max() const noexcept
{
    return adaptive_ && adaptive_->is_on() ? adaptive_->unsettled_max() : ledger_.window();
}

// ---- drains

void receiver_credit::start_drain(drain_purpose purpose, reply_ptr<> r)
{
    core().submit(
        drain_call{core().make_call(std::move(r)), keep_in_order(), purpose},
        [this](connection_core&, drain_call c) { begin_drain(std::move(c)); },
        [this](drain_call c) {
            link_.complete(std::move(c.reply), link_.why_disconnected()->code,
                           link_.why_disconnected());
        });
}

void receiver_credit::begin_drain(drain_call c)
{
    if (link_.ended() || (!engine() && !link_.away()))
        return link_.complete(std::move(c.reply),
                              code_of(link_.failure(), error::link_not_attached), link_.failure());
    if (link_.source().profile().refuses_drain && (link_.away() || engine()->may_receive()))
        return link_.complete(
            std::move(c.reply), make_error_code(error::invalid_state),
            make_failure(
                error::invalid_state,
                link_.refers_to()
                    + ": this version of RabbitMQ ends the session for the "
                      "drain of a classic queue; receive with a timeout, or upgrade the broker"));
    // A drain offers withdrawn credit again, and the stop would not wait for what that brings.
    if (link_.end().stop().is_confirmed())
        return link_.complete(std::move(c.reply), std::error_code{}, nullptr);
    if (c.purpose == drain_purpose::fetch)
        abandon_own_drain();
    if (adaptive_ && adaptive_->unsettled_max() != 0)  // The caller wants all that the peer has.
        apply(window | adaptive_->unsettled_max());
    if (c.purpose == drain_purpose::fetch && !link_.source().profile().refuses_drain) {
        grant(ledger_.before_fetch());
        if (ledger_.is_flowing() && !link_.away())
            steer_for_fetch();
    }
    if (adaptive_)
        adaptive_->on_drain();
    c.credit = link_.away() ? std::numeric_limits<std::uint32_t>::max() : engine()->credit();
    auto const purpose = c.purpose;
    if (draining_.add(std::move(c), link_.timeout(), core().now())
        && ledger_.on_drain(purpose, counts()) && !link_.away())
        write_drain();
}

/// Ends a check, or a drain of the adaptive prefetch. The peer may have answered it already, so
/// that answer cannot end a later drain. The credit is set anew, which keeps the answer from taking
/// it.
void receiver_credit::abandon_own_drain()
{
    auto const is_own = [](drain_call const& c) { return !c.reply; };
    if (!ledger_.is_draining() || !draining_.pop_first(is_own) || !draining_.empty())
        return;
    engine()->stop_drain();
    engine()->set_credit(adaptive_ && adaptive_->is_on() ? engine()->credit() : 0);
    core().disarm(drain_silence_);
    if (std::exchange(check_, std::nullopt))
        link_.emptiness().restart();
    end_drain(false);
}

/// ActiveMQ Classic would take a repeat for a renewal, and keep that credit after its answer.
void receiver_credit::write_drain()
{
    engine()->drain();
    if (!core().profile().miscounts_small_renewals)
        core().arm(drain_silence_, drain_silence_max);
}

/// Artemis ignores a drain that closely follows its answer to the previous one.
void receiver_credit::on_drain_silence()
{
    if (!ledger_.is_draining() || !engine())
        return;
    engine()->repeat_drain();
    core().arm(drain_silence_, drain_silence_max);
}

/// As for a send, the default timeout counts time without progress. The credit limits the total.
/// A drain that is repeated while messages come has no such end: a producer keeps it going.
void receiver_credit::give_up_drain(drain_call c, std::error_code why)
{
    if (why == error::timed_out && options_.timeout.count() == 0
        && link_.session()->has_default_timeout() && engine() && !link_.away()
        && !engine()->options().repeats_drain
        && std::exchange(c.credit, engine()->credit()) > engine()->credit()) {
        draining_.add(std::move(c), link_.timeout(), core().now());
        return;
    }
    auto const stall = link_.session()->why_window_is_closed();
    link_.complete(std::move(c.reply), why,
                   make_failure(why, link_.refers_to() + ": no answer to the drain"
                                         + (stall.empty() ? "" : ": " + stall)
                                         + core().why_late(why)));
    if (!draining_.empty())
        return;
    core().disarm(drain_silence_);
    if (ledger_.is_draining())
        engine()->stop_drain();
    end_drain(false);
}

void receiver_credit::end_drain(bool answered)
{
    auto const check = std::exchange(check_, std::nullopt);
    if (!link_.ended())
        grant(ledger_.on_drain_end(counts(), answered));
    link_.on_traffic();
    if (!check)
        return;
    // A large message delays the answer for as long as its frames come.
    auto const is_busy = is_held_up() && (answered || frames_received() != check->frames);
    auto const has_traffic = link_.counters().messages != check->received || check->has_discarded;
    // A drain without credit ends with the message that is arriving, whatever else the peer has.
    auto const is_blind = answered && (!check->has_credit || may_be_crowded_out(*check));
    link_.emptiness().on_answer(answered, !has_traffic && !is_busy && !is_blind);
}

/// Whether other links can have used up the session window, at which this peer ends a drain. The
/// engine repeats such a drain only if it can widen the window.
bool receiver_credit::may_be_crowded_out(running_check const& check) const
{
    auto const* const session = link_.session()->engine();
    return session && engine() && engine()->options().drain_needs_window
           && session->options().line_window_bytes == 0
           && frames_received() - check.frames + check.waiting
                  >= std::max(session->options().incoming_window, 1U);
}

std::uint64_t receiver_credit::frames_received() const noexcept
{
    auto const* const session = link_.session()->engine();
    return session ? session->counters().transfers_received : 0;
}

[[gnu::noinline]] void receiver_credit::complete_drains(failure_ptr const& why)
{
    core().disarm(drain_silence_);
    while (auto c = draining_.pop())
        link_.complete(std::move(c->reply), why ? why->code : std::error_code{}, why);
    if (why && check_)  // This is no silence of the peer.
        check_->has_discarded = true;
    end_drain(why == nullptr);
}

void receiver_credit::on_drained()
{
    publish();
    if (ledger_.is_draining() && engine()->credit() != 0)
        return;  // That drain was given up, and the next one has begun in the same turn.
    if (adaptive_)
        adaptive_->on_drained();
    complete_drains(nullptr);
}

// ---- checks for an empty source

void receiver_credit::supply_call()
{
    if (!ledger_.is_flowing() || link_.away() || !engine() || (adaptive_ && adaptive_->is_on()))
        return;
    grant(ledger_.resume());
    // The message that has used the last credit may still be among the engine's events.
    if (ledger_.window() == 0 && engine()->credit() == 0 && !core().engine().has_events()
        && !is_held_up() && !link_.unsettled().failed().is_at_limit())
        grant(ledger_.lend());
}

bool receiver_credit::can_check() const
{
    return ledger_.is_flowing() && link_.phase() == detail::phase::open && engine()
           && engine()->attached() && (engine()->credit() > 0 || engine()->is_mid_delivery());
}

bool receiver_credit::is_held_up() const
{
    return !engine() || engine()->is_mid_delivery() || engine()->waiting_frames() > 0
           || !link_.session()->why_window_is_closed().empty();
}

void receiver_credit::begin_check()
{
    check_ = running_check{.received = link_.counters().messages,
                           .frames = frames_received(),
                           .waiting = link_.session()->engine()->waiting_frames(),
                           .has_credit = engine()->credit() > 0};
    if (adaptive_ && adaptive_->is_on())
        adaptive_->on_check();
    drain_call c;
    c.purpose = drain_purpose::check;
    c.credit = engine()->credit();
    draining_.add(std::move(c), link_.timeout(), core().now());
    ledger_.on_drain(drain_purpose::check, counts());
    link_.mark_active();
    write_drain();
}

// ---- loss and end

/// A check ends with its link, so the next attach grants the credit that was in force before it.
void receiver_credit::on_lost()
{
    credit_order left{credit_order::kind::set, engine() ? engine()->credit() : 0};
    if (std::exchange(check_, std::nullopt)) {
        draining_.pop_first([](drain_call const& c) { return c.purpose == drain_purpose::check; });
        if (draining_.empty()) {
            core().disarm(drain_silence_);
            left = left.then(ledger_.on_drain_end({.credit = left.value}, false));
        }
    }
    ledger_.on_lost(left.value);
    link_.emptiness().on_lost();
}

/// It leaves the credit with which the peer resumes the deliveries from before a loss. Their
/// outcomes cannot be written until then, and a stop waits for those. [2.6.13]
void receiver_credit::withdraw()
{
    stop();
    std::uint32_t to_resume = 0;
    link_.unsettled().for_each([&](delivery_ref const& d) { to_resume += d->away ? 1U : 0U; });
    engine()->set_credit(to_resume);
}

void receiver_credit::withdraw_with_answer(bool drains)
{
    stop();
    if (drains)
        return engine()->drain();
    engine()->stop_drain();  // The engine reports no echo during a drain.
    engine()->set_credit(0);
    engine()->request_flow(true);
}

void receiver_credit::on_link_gone() noexcept
{
    core().disarm(prefetch_review_);
    link_.emptiness().on_link_gone();
}

}  // namespace sluice::client::detail
