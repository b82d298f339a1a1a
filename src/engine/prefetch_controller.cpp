// Measures the round trip and the rate, and turns their product into a window.
#include <sluice/engine/prefetch_controller.hpp>

#include <algorithm>
#include <cmath>
#include <utility>

namespace sluice::engine {
namespace {

// The need is the number of messages that the application takes in one round trip. The window
// stays as it is while the need is between these shares of it.
constexpr double share_to_grow = 0.6;
constexpr double share_aimed_at = 0.45;
constexpr double share_to_shrink = 0.25;
constexpr double share_to_shrink_if_starved = 0.1;
/// Credit is renewed in the largest steps that leave the need covered, because a flow can be
/// expensive: Broker-J syncs its store at each one.
constexpr double share_to_renew = 0.375;
static_assert(share_to_renew + share_to_grow <= 1);
/// The window grows to at most this multiple of the measured need.
constexpr double growth_max = 8;
/// A smaller window grows only at the end of a period, because so few jobs say little.
constexpr std::uint32_t early_growth_from = 4;
/// Below this need, waiting for each message costs less than leaving one with a busy worker.
constexpr double need_for_prefetch = 0.05;

constexpr std::chrono::microseconds period_min{1'000};
constexpr double sample_weight = 0.25;
/// Unless messages queue up, a sample that exceeds the estimate by more is not trusted.
constexpr double sample_excess_max = 1.5;

constexpr double trial_growth = 4;
/// A trial takes messages from competing receivers, which matters more if jobs are longer.
constexpr std::chrono::microseconds quick_job_max{20'000};
constexpr std::uint64_t trial_messages_min = 32;
constexpr double trial_trips_min = 4;
/// Light traffic fails every trial, and a later backlog runs at the small window until the next.
/// With this limit, that is at most 256 messages away.
constexpr unsigned trial_patience_max = 8;

double as_number(std::chrono::microseconds time) noexcept
{
    return static_cast<double>(time.count());
}

/// Whether the application waited for a noticeable part of a period.
bool is_starved(auto const& period) noexcept { return period.idle * 10 > period.length; }

}  // namespace

prefetch_controller::prefetch_controller(prefetch_limits limits) noexcept
    : limits_{limits}, window_{std::min(limits.messages_min, limits.messages_max)}
{
}

void prefetch_controller::restart(std::optional<duration> round_trip) noexcept
{
    if (round_trip) {
        raw_trip_ = trip_ = std::max(1.0, as_number(*round_trip));
        last_trip_ = 0;
    }
    if (trial_)
        window_ = trial_->window_before;
    last_.reset();
    probe_.reset();
    period_.reset();
    low_.reset();
    trial_.reset();
    evidence_ = {};
    trial_patience_ = 1;
}

void prefetch_controller::shrink_to(double need) noexcept
{
    auto const patience = std::min(trial_patience_ * (trial_ ? 2 : 1), trial_patience_max);
    restart();
    trial_patience_ = patience;
    resize(std::max(1.0, std::min<double>(window_, need / share_aimed_at)));
}

prefetch_controller::duration prefetch_controller::credit_cycle() const noexcept
{
    return duration{static_cast<duration::rep>(std::max(trip_, std::min(raw_trip_, last_trip_)))};
}

std::optional<std::uint32_t> prefetch_controller::update(prefetch_observation const& o) noexcept
{
    workers_ = std::max(workers_, o.waiters);
    if (last_)
        account(o);
    last_ = o;
    return credit_due(o);
}

void prefetch_controller::account(prefetch_observation const& o) noexcept
{
    auto const passed = std::max(o.now - last_->now, duration{});
    auto const arrived = o.arrived - last_->arrived;
    auto const taken =
        arrived + last_->queued - std::min<std::uint64_t>(o.queued, arrived + last_->queued);
    if (arrived > 0) {
        constexpr double messages_averaged = 16;
        auto const count = static_cast<double>(arrived);
        auto const mean = static_cast<double>(o.arrived_bytes - last_->arrived_bytes) / count;
        size_ += (mean - size_) * (size_ == 0 ? 1 : std::min(1.0, count / messages_averaged));
    }
    if (probe_ && last_->waiting) {
        credit_wait_ += std::clamp(probe_->granted + round_trip() - last_->now, duration{}, passed);
        probe_->waited = true;
    }
    if (probe_ && o.arrived > probe_->limit_before) {
        on_sample(std::max(1.0, as_number(o.now - probe_->granted)),
                  !probe_->waited && o.queued > window_ / 4 + 1);
        probe_.reset();
    }
    if (!period_) {
        if (taken > 0)
            period_ = period{};
        return;
    }
    period_->length += passed;
    if (last_->waiting)
        period_->idle += passed * std::max(1u, last_->waiters) / workers_;
    period_->taken += taken;
    // Free workers all take a message at once. Only their next ones show how long a job takes.
    auto const is_rate = period_->taken >= 3 * std::uint64_t{workers_} - 2;
    if (taken > 0 && is_rate && period_->length >= std::max(period_min, credit_cycle())) {
        on_period(*period_);
        period_ = period{};
        return;
    }
    // Workers that have finished most of a window within one round trip have shown their need. The
    // period would end only with the next message, a round trip later.
    auto const done = static_cast<double>(period_->taken);
    auto const trip = std::min(trip_, last_trip_);
    if (o.waiting && std::max(1u, o.waiters) == workers_ && is_rate && !trial_
        && window_ >= early_growth_from && done > window_ * share_to_grow
        && as_number(period_->length) < trip) {
        auto const busy = std::max(1.0, as_number(period_->length - period_->idle));
        resize(done * std::min(trip / busy / share_aimed_at, growth_max));
    }
}

void prefetch_controller::on_sample(double trip, bool sender_was_ahead) noexcept
{
    // An attach can take far longer than a round trip. Later, one short time may be a message that
    // was sent on credit that had been taken back.
    auto const confirmed = std::max(trip, std::exchange(last_trip_, trip));
    if (trip_ == 0)
        raw_trip_ = trip_ = trip;
    raw_trip_ += (trip - raw_trip_) * sample_weight;
    if (confirmed < trip_ / 4)
        trip_ = 2 * confirmed;
    else if (sender_was_ahead)  // One pause of the sender must not count for much.
        trip_ += (std::min(trip, 3 * trip_) - trip_) * sample_weight;
    else if (trip <= trip_ * sample_excess_max)
        trip_ += (trip - trip_) * sample_weight;
}

void prefetch_controller::on_period(period const& p) noexcept
{
    starved_ = is_starved(p);
    if (std::exchange(settling_, false) || trip_ == 0)
        return;
    if (trial_)
        return judge_trial(p);
    auto const window = std::max(1.0, static_cast<double>(window_));
    auto const taken = static_cast<double>(p.taken);
    auto const need = taken * trip_ / as_number(p.length);
    auto const was_low = std::exchange(low_, std::nullopt);
    if (need > window * share_to_grow || (window_ == 0 && need > 2 * need_for_prefetch)) {
        auto const busy = std::max(1.0, as_number(p.length - p.idle));
        auto const if_never_idle = taken * trip_ / busy / share_aimed_at;
        auto const most = growth_max * need;
        resize(std::max(need / share_aimed_at, std::min(if_never_idle, most)));
    } else if (need < window * (starved_ ? share_to_shrink_if_starved : share_to_shrink)) {
        low_ = need;
        if (auto const most = std::max(need, was_low.value_or(0)); was_low)
            resize(most < need_for_prefetch ? 0
                                            : most / (starved_ ? share_to_shrink : share_aimed_at));
    }
    consider_trial(p);
}

/// @returns whether there is enough of it
bool prefetch_controller::extend_evidence(period const& p) noexcept
{
    evidence_.length += p.length;
    evidence_.idle += p.idle;
    evidence_.taken += p.taken;
    auto const patience = trial_ ? 1 : trial_patience_;
    return evidence_.taken >= trial_messages_min * patience
           && as_number(evidence_.length)
                  >= trial_trips_min * patience * (trial_ ? trial_->trip : raw_trip_);
}

/// If the application waits and the window does not grow, either the network or the sender has
/// become slower, or the queue is nearly empty.
void prefetch_controller::consider_trial(period const& p) noexcept
{
    auto const is_enough = extend_evidence(p);
    auto const is_quick = (p.length - p.idle) * workers_ < quick_job_max * p.taken;
    // Quick jobs that arrive together leave single periods busy.
    if (!is_starved(is_quick ? evidence_ : p)) {
        evidence_ = {};
        return;
    }
    if (!is_enough || !starved_)
        return;
    auto const before = std::exchange(evidence_, {});
    if (settling_)
        return;
    trial_ = trial{.window_before = window_, .trip = raw_trip_, .before = before};
    // The trial has to beat the rate of the evidence, during which the window may have been larger
    // than it is now. A window of 4 still needs a flow for every other message.
    auto const in_use = std::floor(static_cast<double>(before.taken) * as_number(credit_cycle())
                                   / as_number(before.length));
    resize(std::max({is_quick ? 2.0 : 1.0, static_cast<double>(window_), in_use}) * trial_growth);
}

void prefetch_controller::judge_trial(period const& p) noexcept
{
    if (!extend_evidence(p))
        return;
    auto const rate = [](period const& of) {
        return static_cast<double>(of.taken) / as_number(of.length);
    };
    // A rate that was measured over few messages is uncertain.
    auto const count = static_cast<double>(std::min(evidence_.taken, trial_->before.taken));
    auto const gain_min = 1 + std::max(0.05, 4 / std::sqrt(count));
    auto const helped = !is_starved(evidence_) || rate(evidence_) > rate(trial_->before) * gain_min;
    // With an empty queue, a larger window takes correspondingly longer to use up.
    auto const growth = std::max(trial_growth, 1.0 * window_ / std::max(1u, trial_->window_before));
    auto const same_trip = raw_trip_ < trial_->trip * growth / 2;
    if (helped && (same_trip || count >= 8 * trial_messages_min)) {
        trip_ = std::max(trip_, std::min(trial_->trip, raw_trip_));
        trial_patience_ = 1;
    } else {
        resize(trial_->window_before);
        trial_patience_ = std::min(2 * trial_patience_, trial_patience_max);
    }
    trial_.reset();
    evidence_ = {};
}

void prefetch_controller::resize(double wanted) noexcept
{
    auto const fitting = static_cast<double>(limits_.bytes_max) / std::max(size_, 1.0);
    auto const bounded = std::min(std::ceil(wanted), std::max(std::floor(fitting), 1.0));
    auto const next = static_cast<std::uint32_t>(
        std::min<double>(std::max<double>(bounded, limits_.messages_min), limits_.messages_max));
    settling_ = next > window_;
    window_ = next;
}

std::optional<std::uint32_t> prefetch_controller::credit_due(prefetch_observation const& o) noexcept
{
    auto const bytes_max = static_cast<double>(limits_.bytes_max);
    auto const queued_bytes = static_cast<double>(o.queued_bytes);
    auto const fitting = std::max(0.0, bytes_max - queued_bytes) / std::max(size_, 1.0);
    auto const room = window_ - std::min(window_, o.queued);
    auto const startable =  // The first message shows how many fit.
        std::min<double>(std::min(o.waiters, limits_.messages_max), size_ == 0 ? 1 : fitting);
    auto const least = o.waiting ? std::max(1u, static_cast<std::uint32_t>(startable))
                                 : (o.queued == 0 && window_ > 0 ? 1u : 0u);
    auto const guaranteed = limits_.messages_min - std::min(limits_.messages_min, o.queued);
    auto const wanted = std::max({least, std::min(room, guaranteed),
                                  static_cast<std::uint32_t>(std::min<double>(room, fitting))});
    if (o.credit > wanted && queued_bytes + o.credit * size_ > 2 * bytes_max) {
        probe_.reset();
        return wanted;
    }
    auto const step = std::round(std::min(window_, wanted + o.queued) * share_to_renew);
    if (wanted <= o.credit || (wanted - o.credit < step && o.credit + o.queued > 0))
        return std::nullopt;
    if (!probe_)
        probe_ =
            probe{.granted = o.now, .limit_before = o.arrived + o.credit + (o.partial ? 1 : 0)};
    return wanted;
}

}  // namespace sluice::engine
