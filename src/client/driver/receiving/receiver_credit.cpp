// Grants, drains and withdrawals.
#include "client/driver/receiving/receiver_credit.hpp"

#include "client/driver/receiver_core.hpp"
#include "io/memory_limit.hpp"

namespace sluice::client::detail {

receiver_credit::receiver_credit(receiver_core& link, receiver_options const& options)
    : link_{link},
      options_{options},
      draining_{link.core().deadlines(), retraction::impossible,
                std::bind_front(&receiver_credit::give_up_drain, this)},
      prefetch_review_{[this] { link_.on_traffic(); }}
{
    if (options_.adaptive_prefetch)
        adaptive_ = std::make_unique<adaptive_credit>(
            engine::prefetch_limits{
                .messages_max = options_.prefetch_max,
                .bytes_max = std::min(options_.prefetch_bytes_max, process_memory_limit() / 8)},
            options_.prefetch_total);
}

engine::receiver* receiver_credit::engine() const noexcept { return link_.engine(); }
connection_core& receiver_credit::core() const noexcept { return link_.core(); }

bool receiver_credit::starts_small_on(peer_profile const& peer) const noexcept
{
    return starts_small(peer, link_.is_presettled(), options_.source.dynamic);
}

void receiver_credit::on_attached(std::uint32_t resumed, std::size_t unread)
{
    if (starts_small_on(core().profile()))
        plan_.start_small();
    is_ramping_.store(plan_.is_ramping(), std::memory_order_relaxed);
    grant(plan_.on_attached(resumed, unread));
    if (adaptive_)
        start_adapting();
    if (!draining_.empty())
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
    auto const now = plan_.on_request(order);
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
    window_.store(order.what == credit_order::kind::window ? order.value : 0,
                  std::memory_order_relaxed);
    // No later attach or send overtakes a link's first credit.
    auto const first = engine()->remote_attach().initial_delivery_count.value_or(sequence_number{});
    if (engine()->delivery_count() == first && !engine()->may_receive())
        core().order().on_leading_frame_queued();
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
        grant(plan_.on_handed_out());
        is_ramping_.store(plan_.is_ramping(), std::memory_order_relaxed);
    });
}

[[gnu::noinline]] void receiver_credit::refund()
{
    if (check_)
        check_->has_discarded = true;
    if (!link_.ended() && (engine()->over() ? plan_.restores() : plan_.refunds()))
        engine()->add_credit(1);
}

/// The engine renews a window when half of it is free, so a fast consumer and its peer would take
/// turns. A write that settles an eighth of it carries the flow at once.
void receiver_credit::renew_early()
{
    if (batched_outcomes_ == 0)
        return;
    auto const window = plan_.window();
    auto const& peer = core().profile();
    if (std::exchange(batched_outcomes_, 0) < std::max(early_credit_min, window / 8)
        || peer.ignores_delivery_count || peer.overruns_credit)
        return;
    if (plan_.state() == credit_state::flowing && link_.phase() == detail::phase::open && engine()
        && engine()->attached() && std::uint64_t{engine()->held()} + engine()->credit() < window)
        engine()->request_flow();
}

// ---- adaptive prefetch

void receiver_credit::start_adapting()
{
    auto const peer = core().is_server() ? peer_profile{} : core().profile();
    adaptive_->on_attached(
        prefetch_facts(options_.release_surplus, link_.source().profile(), peer));
}

bool receiver_credit::adapt(adaptive_credit::supply ready, bool has_reader)
{
    auto const flowing = plan_.state() == credit_state::flowing
                         && link_.phase() == detail::phase::open && engine() && !engine()->over()
                         && has_reader && !link_.unsettled().kept().is_at_limit();
    auto const due = adaptive_->update(flowing ? engine() : nullptr, ready);
    if (due.drain && draining_.add({}, link_.timeout(), core().now())
        && plan_.on_drain(drain_purpose::withdraw))
        write_drain();
    if (flowing && !prefetch_review_.armed())
        if (auto const time = adaptive_->time_to_review())
            core().arm(prefetch_review_, *time);
    return due.release;
}

std::uint32_t receiver_credit::unsettled_max() const noexcept
{
    return adaptive_ && adaptive_->is_on() ? adaptive_->unsettled_max() : plan_.window();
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
    if (adaptive_ && adaptive_->unsettled_max() != 0)  // The caller wants all that the peer has.
        apply(window | adaptive_->unsettled_max());
    if (c.purpose == drain_purpose::fetch && !link_.source().profile().refuses_drain) {
        grant(plan_.before_fetch());
        if (adaptive_ && plan_.state() == credit_state::flowing && !link_.away()
            && !link_.unsettled().kept().is_at_limit())
            adaptive_->before_fetch(*engine(), link_.queued());
    }
    if (adaptive_)
        adaptive_->on_drain();
    if (check_)  // The application's drain takes the credit for good.
        check_->manual_credit = 0;
    c.credit = link_.away() ? std::numeric_limits<std::uint32_t>::max() : engine()->credit();
    auto const purpose = c.purpose;
    if (draining_.add(std::move(c), link_.timeout(), core().now()) && plan_.on_drain(purpose)
        && !link_.away())
        write_drain();
}

void receiver_credit::write_drain()
{
    engine()->drain();
    core().arm(drain_silence_, drain_silence_max);
}

/// Artemis ignores a drain that closely follows its answer to the previous one.
void receiver_credit::on_drain_silence()
{
    if (plan_.state() != credit_state::draining || !engine())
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
    if (plan_.state() == credit_state::draining)
        engine()->stop_drain();
    end_drain(false);
}

void receiver_credit::end_drain(bool answered)
{
    auto const check = std::exchange(check_, std::nullopt);
    auto const arrived = check ? link_.counters().messages - check->received : 0;
    std::uint64_t unused = 0;
    if (check && engine())
        unused = check->manual_credit
                 - std::min<std::uint64_t>(check->manual_credit, arrived + engine()->credit());
    if (!link_.ended())
        grant(plan_.on_drain_end(static_cast<std::uint32_t>(unused)));
    link_.on_traffic();
    if (!check)
        return;
    // A large message delays the answer for as long as its frames come.
    auto const is_busy = is_held_up() && (answered || frames_received() != check->frames);
    link_.emptiness().on_answer(answered, arrived == 0 && !check->has_discarded && !is_busy);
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
    if (plan_.state() == credit_state::draining && engine()->credit() != 0)
        return;  // That drain was given up, and the next one has begun in the same turn.
    if (adaptive_)
        adaptive_->on_drained();
    complete_drains(nullptr);
}

// ---- checks for an empty source

void receiver_credit::supply_call()
{
    if (plan_.state() != credit_state::flowing || link_.away() || !engine()
        || (adaptive_ && adaptive_->is_on()))
        return;
    grant(plan_.resume());
    if (plan_.window() != 0 || engine()->credit() != 0 || is_held_up()
        || link_.unsettled().kept().is_at_limit())
        return;
    supplied_at_ = engine()->delivery_count();
    grant({credit_order::kind::add, 1});
}

bool receiver_credit::can_check() const
{
    return plan_.state() == credit_state::flowing && link_.phase() == detail::phase::open
           && engine() && engine()->attached()
           && (engine()->credit() > 0 || engine()->is_mid_delivery());
}

bool receiver_credit::is_held_up() const
{
    return !engine() || engine()->is_mid_delivery() || engine()->waiting_frames() > 0
           || !link_.session()->why_window_is_closed().empty();
}

void receiver_credit::begin_check()
{
    auto const is_adaptive = adaptive_ && adaptive_->is_on();
    auto const supplied = supplied_at_ == engine()->delivery_count() ? 1U : 0U;
    check_ = running_check{
        .manual_credit = is_adaptive || plan_.window() > 0 ? 0 : engine()->credit() - supplied,
        .received = link_.counters().messages,
        .frames = frames_received()};
    if (is_adaptive)
        adaptive_->on_check();
    drain_call c;
    c.purpose = drain_purpose::check;
    c.credit = engine()->credit();
    draining_.add(std::move(c), link_.timeout(), core().now());
    plan_.on_drain(drain_purpose::check);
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
            left = left.then(plan_.on_drain_end());
        }
    }
    plan_.on_lost(left.value, 0);
    link_.emptiness().on_lost();
}

void receiver_credit::on_returned(std::size_t count)
{
    plan_.on_lost(0, static_cast<std::uint32_t>(count));
    if (adaptive_)
        adaptive_->on_lost(count);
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
