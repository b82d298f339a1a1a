// A consumer's scheduling, and the evidence that tells poison from an outage.
#include "client/state/consumer_policy.hpp"

#include <cassert>

namespace sluice::client::detail {
namespace {

constexpr clock_time first_retry_delay{50};
/// Keeps sums of times from overflowing.
constexpr clock_time consumer_time_max = std::chrono::years{100};
constexpr std::uint32_t strikes_of_poison = 2;
/// Where most messages are poison, there are too few successes for strikes. So many rounds then
/// justify one return.
constexpr std::uint32_t rounds_for_return = 8;
/// A full consumer cannot take a message to test for an outage. It assumes one after so many new
/// failures in a row.
constexpr std::size_t failures_of_outage = 16;
/// Nor can it collect strikes. It takes a message for poison if that still fails after success and
/// new failures have alternated so often.
constexpr std::uint64_t alternations_of_poison = 32;
/// While nothing succeeds, all set-aside messages share so many tries in one `backoff_max`.
constexpr int set_aside_tries_per_backoff = 10;
/// Ten deliveries last 24 minutes.
constexpr backoff rollback_backoff{
    .first = first_retry_delay, .max = std::chrono::minutes{10}, .factor = 4};
constexpr clock_time redelivery_wait_min{1'000};
/// A broker may send so many messages beyond the prefetch before a rollback takes effect.
constexpr std::size_t arrivals_during_rollback = 8;

consumer_rules with_finite_times(consumer_rules rules) noexcept
{
    rules.retry_for = std::min(rules.retry_for, consumer_time_max);
    rules.backoff_max = std::min(rules.backoff_max, consumer_time_max);
    return rules;
}

}  // namespace

consumer_policy::consumer_policy(consumer_rules rules)
    : rules_{with_finite_times(rules)},
      backoff_{.first = first_retry_delay, .max = rules_.backoff_max},
      memory_{rules.remembered_max}
{
}

void consumer_policy::set_paused(bool paused) noexcept
{
    paused_ = paused;
    if (paused && gap_)
        gap_->sought_since.reset();
}

// ---- choosing the next step

consumer_policy::step consumer_policy::next(clock_time now)
{
    while (auto const message = next_return(now)) {
        auto& e = entries_[*message];
        if (!std::exchange(e.past.rejected, false)) {
            memory_.remember(e.identity, e.past);
            remove(*message, now);
            return {action::give_back, *message};
        }
        if (is_spent(e)) {
            remove(*message, now);
            return {action::reject, *message, e.past.attempts};
        }
        move_to(*message, stage::set_aside, now);
    }
    review_gap(now);
    if (!gap_ && !line_.empty() && may_start() && blockers_ == 0 && now >= next_take_) {
        auto const first = begin(line_.begin()->second, now);
        return first.what == action::run ? first : step{action::hold, first.message};
    }
    auto const may_take = may_start() && !is_stalled() && now >= next_take_;
    if (!may_take)
        idle_since_.reset();
    if (!may_start())
        return {};
    review_awaited(now);
    if (auto const message = next_retry(now))
        return start(*message, now);
    if (!may_take)
        return {};
    idle_since_ = idle_since_.value_or(now);
    if (gap_)
        gap_->sought_since = gap_->sought_since.value_or(now);
    return {action::take};
}

clock_time consumer_policy::gap::end() const noexcept
{
    return sought_since ? std::min(retry_until, *sought_since + redelivery_wait_min) : retry_until;
}

/// A message that does not come back may have gone to another consumer, or to the end of the queue.
/// Seeking the next one would then only lengthen the line, which no other consumer can help with.
void consumer_policy::review_gap(clock_time now)
{
    if (gap_ && (gap_->arrivals_left == 0 || now >= gap_->end() || is_full())) {
        gap_.reset();
        missed_gap_ = true;
    }
    missed_gap_ = missed_gap_ && !line_.empty();
}

/// Returned messages come back first, and could use up a small prefetch. Each return therefore
/// needs the arrival of a new message, unless there is none to be had.
std::optional<consumer_policy::slot> consumer_policy::next_return(clock_time now)
{
    while (!paused_ && !returns_.empty() && returns_.begin()->first <= now) {
        auto const message = returns_.begin()->second;
        if (now - last_arrival_ >= redelivery_wait_min || is_full())
            returns_allowed_ = std::max(returns_allowed_, returns_.size());
        auto const& e = entries_[message];
        if (!e.past.expired && !e.past.rejected && !may_return(e)) {
            move_to(message, stage::set_aside, now);
        } else if (returns_allowed_ == 0) {
            move_to(message, stage::returning, now + redelivery_wait_min);
        } else {
            --returns_allowed_;
            return message;
        }
    }
    return std::nullopt;
}

std::optional<consumer_policy::slot> consumer_policy::next_retry(clock_time now)
{
    if (!retries_.empty() && retries_.begin()->first <= now)
        return retries_.begin()->second;
    if (!may_start_set_aside())
        return std::nullopt;
    // A success ends a suspect's backoff: either the outage is over, or this try is a strike.
    if (!suspects_.empty() && suspects_.begin()->first < unused_success_)
        return suspects_.begin()->second;
    if (now < std::max({set_aside_.begin()->first, next_set_aside_, rest_until_}))
        return std::nullopt;
    next_set_aside_ = now + rules_.backoff_max / set_aside_tries_per_backoff;
    return set_aside_.begin()->second;
}

/// A message that was rolled back may have been dead-lettered, or given to another consumer.
void consumer_policy::review_awaited(clock_time now)
{
    while (!awaited_.empty() && awaited_.begin()->first <= now) {
        auto const message = awaited_.begin()->second;
        auto const patience = std::max(return_delay(), redelivery_wait_min);
        auto const is_drained = idle_since_ && now - *idle_since_ >= patience;
        auto const is_overdue = now - entries_[message].started_at >= rollback_backoff.max
                                && (new_failures_ == 0 || is_full());
        if (is_drained || is_overdue)
            remove(message, now);
        else
            move_to(message, stage::awaited, now + redelivery_wait_min);
    }
}

std::optional<clock_time> consumer_policy::deadline(clock_time now) const
{
    auto first = clock_time::max();
    auto const consider = [&](timetable const& of, clock_time earliest = {}) {
        if (!of.empty())
            first = std::min(first, std::max(of.begin()->first, earliest));
    };
    if (!paused_)
        consider(returns_);
    if (may_start()) {
        consider(retries_);
        consider(awaited_);
        if (may_start_set_aside())
            consider(set_aside_, std::max(next_set_aside_, rest_until_));
        if (next_take_ > now)
            first = std::min(first, next_take_);
        if (gap_)
            first = std::min(first, gap_->end());
    }
    return first == clock_time::max() ? std::nullopt : std::optional{first};
}

consumer_policy::step consumer_policy::start(slot message, clock_time now)
{
    unlist(message);
    auto& e = entries_[message];
    e.running = true;
    e.started = ++events_;
    e.started_at = now;
    ++running_;
    running_set_aside_ += e.at == stage::set_aside ? 1 : 0;
    if (e.past.failures > 0) {
        e.begins_round = latest_success_ > e.round_since;
        e.follows_success =
            e.past.strikes < strikes_of_poison && unused_success_ > e.past.suspect_since;
        if (e.follows_success)
            unused_success_ = 0;
    } else if (is_probing()) {
        next_take_ = now + backoff_.delay(++probes_);
    }
    return {action::run, message, e.past.attempts};
}

// ---- arrivals

consumer_policy::step consumer_policy::on_arrival(arrival const& message, clock_time now)
{
    if (now - idle_since_.value_or(now) > rules_.retry_for)  // The failures are out of date.
        outlasted_retry_ = false;
    idle_since_.reset();
    auto const made = admit(message);
    auto& e = entries_[made];
    if (message.identity)
        recognise(e, *message.identity, now);
    if (gap_ && message.identity && message.identity->fingerprint == gap_->fingerprint)
        gap_.reset();
    last_arrival_ = now;
    if (e.past.failures == 0 && !e.past.expired)
        returns_allowed_ = std::min(returns_allowed_ + 1, rules_.held_max);
    if (e.past.rejected) {
        leave_group(made, now);
        move_to(made, stage::returning, now + return_delay());
        return {action::wait, made};
    }
    if (is_spent(e)) {  // Its last try was rolled back, so it could not be rejected then.
        step const rejection{action::reject, made, e.past.attempts};
        remove(made, now);
        return rejection;
    }
    if (!gap_)
        return begin(made, now);
    --gap_->arrivals_left;
    move_to(made, stage::in_line);
    return {action::wait, made};
}

consumer_policy::step consumer_policy::begin(slot message, clock_time now)
{
    auto const& e = entries_[message];
    if (is_ordered(e) && (*e.group)->second.front() != message)
        move_to(message, stage::behind_group);
    else if (e.past.failures > 0)
        schedule(message, now);
    else
        return start(message, now);
    return {action::wait, message};
}

void consumer_policy::recognise(entry& e, message_identity const& identity, clock_time now)
{
    e.identity = identity;
    e.past = memory_.recall(e.identity).value_or(failure_history{});
    e.round_since = events_;
    // A message that is rolled back passes between competing consumers, and must back off in all.
    auto const try_is_costly = e.past.rollbacks > 0 || (rolls_back_ && is_probing());
    if (!try_is_costly || identity.delivery_count <= e.past.attempts)
        return;
    if (e.past.failures == 0)
        e.past = {.failures = 1, .suspect_since = events_, .retry_until = now + rules_.retry_for};
    e.past.due = now + rollback_backoff.delay(identity.delivery_count - 1);
}

consumer_policy::slot consumer_policy::admit(arrival const& message)
{
    std::optional<group_map::iterator> group;
    if (message.group && needs_group())
        group = groups_.try_emplace(std::string{*message.group}).first;
    if (group && !(*group)->second.empty()) {
        auto const& members = (*group)->second;
        auto const& first = entries_[members.front()];
        if (first.at == stage::awaited && message.identity
            && first.identity.fingerprint == message.identity->fingerprint) {
            move_to(members.front(), stage::ready);
            return members.front();
        }
        groups_overlapped_ = !rules_.ordered_groups;
    }
    if (free_slots_.empty()) {
        entries_.emplace_back();
        free_slots_.push_back(entries_.size() - 1);
    }
    auto const made = free_slots_.back();
    free_slots_.pop_back();
    entries_[made] = {.arrived = ++events_, .size = message.size, .group = group};
    if (group)
        (*group)->second.push_back(made);
    return made;
}

// ---- results

void consumer_policy::end_try(entry& e) noexcept
{
    assert(e.running);
    e.running = false;
    --running_;
    running_set_aside_ -= e.at == stage::set_aside ? 1 : 0;
}

void consumer_policy::on_success(slot message, clock_time now)
{
    auto& e = entries_[message];
    end_try(e);
    latest_success_ = std::max(latest_success_, e.started);
    unused_success_ = std::max(unused_success_, e.started);
    new_failures_ = probes_ = 0;
    outlasted_retry_ = rolls_back_ = has_struck_ = false;
    next_take_ = next_set_aside_ = {};
    if (e.past.rollbacks > 0)
        memory_.forget(e.identity.fingerprint);
    remove(message, now);
}

void consumer_policy::on_declined(slot message, clock_time now)
{
    end_try(entries_[message]);
    if (!has_failed(message))  // It was no use as a probe.
        next_take_ = {};
    remove(message, now);
}

bool consumer_policy::on_expired(slot message, message_identity const& identity, clock_time now)
{
    auto& e = entries_[message];
    e.identity = identity;
    if (std::exchange(e.past.expired, true)) {
        end_try(e);
        move_to(message, stage::returning, now + return_delay());
        return false;
    }
    memory_.remember(identity, {.expired = true});
    on_declined(message, now);
    return true;
}

void consumer_policy::on_lost(slot message, clock_time now)
{
    auto& e = entries_[message];
    if (e.running)
        end_try(e);
    if (has_failed(message))
        memory_.remember(e.identity, e.past);
    // The rest of its group is lost too, which the caller may learn a moment later.
    remove(message, now + first_retry_delay);
}

void consumer_policy::expect_rejected(message_identity const& identity, std::uint64_t attempts)
{
    memory_.remember(
        identity,
        {.attempts = attempts, .failures = 1, .suspect_since = events_, .rejected = true});
}

consumer_policy::ruling consumer_policy::on_failure(slot message, message_identity const& identity,
                                                    custody where, clock_time now,
                                                    std::size_t prefetched)
{
    auto& e = entries_[message];
    end_try(e);
    e.identity = identity;
    e.past.redeliverable = where != custody::only_here;
    count_failure(e, now);
    ruling out{verdict::gone, e.past.attempts};
    if (where == custody::lost) {
        on_lost(message, now);
    } else if (where == custody::rolled_back) {
        on_rollback(message, now, prefetched);
    } else if (where == custody::consumed || is_spent(e)) {
        out.what = where == custody::consumed ? verdict::gone : verdict::reject;
        remove(message, std::max(now, next_take_));
    } else {
        out.what = keep_failed(message, now);
        out.is_repeat = std::exchange(e.last_verdict, out.what) == out.what;
    }
    return out;
}

void consumer_policy::count_failure(entry& e, clock_time now)
{
    auto& past = e.past;
    ++events_;
    unused_success_ = 0;
    past.attempts = std::max<std::uint64_t>(past.attempts, e.identity.delivery_count) + 1;
    if (past.failures++ == 0) {
        past.suspect_since = e.round_since = events_;
        past.retry_until = now + rules_.retry_for;
        alternations_ += new_failures_++ == 0 ? 1 : 0;
        if (is_probing())
            next_take_ = now + backoff_.delay(probes_);
    }
    if (std::exchange(e.follows_success, false) && !std::exchange(has_struck_, true)) {
        ++past.strikes;
        past.suspect_since = events_;
    }
    if (std::exchange(e.begins_round, false)) {
        ++e.rounds;
        e.round_since = events_;
    }
    e.alternations = e.alternations.value_or(alternations_);
    if (is_full() && new_failures_ < failures_of_outage
        && alternations_ - *e.alternations >= alternations_of_poison)
        past.strikes = strikes_of_poison;
    if (e.at == stage::set_aside)
        rest_until_ = std::max(rest_until_, now + (now - e.started_at));
    past.due = now < past.retry_until
                   ? std::min(now + backoff_.delay(past.failures - 1), past.retry_until)
                   : now + rules_.backoff_max;
}

void consumer_policy::on_rollback(slot message, clock_time now, std::size_t prefetched)
{
    auto& e = entries_[message];
    rolls_back_ = true;
    auto const deliveries = std::max(e.past.rollbacks++, e.identity.delivery_count);
    auto const delay = rollback_backoff.delay(deliveries);
    auto const is_poison = e.past.strikes >= strikes_of_poison && new_failures_ == 0;
    e.past.due = std::max(e.past.due, now + (is_poison ? return_delay() : delay));
    next_take_ = std::max(next_take_, now + backoff_.delay(probes_));
    memory_.remember(e.identity, e.past);
    if (e.past.due > e.past.retry_until && e.at == stage::retrying && new_failures_ > 0)
        outlasted_retry_ = true;
    if (rules_.concurrency == 1 && may_retry(e, e.past.due) && !gap_ && !missed_gap_)
        gap_ = gap{.fingerprint = e.identity.fingerprint,
                   .arrivals_left = prefetched + arrivals_during_rollback,
                   .retry_until = e.past.retry_until};
    if (is_ordered(e))
        move_to(message, stage::awaited, now + redelivery_wait_min);
    else
        remove(message, now);
}

consumer_policy::verdict consumer_policy::keep_failed(slot message, clock_time now)
{
    auto const& e = entries_[message];
    auto const is_late = now >= e.past.retry_until;
    if (is_late && e.at == stage::retrying && new_failures_ > 0)
        outlasted_retry_ = true;
    if (is_late && may_return(e)) {
        move_to(message, stage::returning, now + return_delay());
        return verdict::return_later;
    }
    schedule(message, now);
    if (is_late && (!e.past.redeliverable || is_ordered(e)))
        return verdict::stall;
    return e.at == stage::retrying ? verdict::retry : verdict::set_aside;
}

// ---- bookkeeping

/// Plans the next try of a message that is not behind another of its group.
void consumer_policy::schedule(slot message, clock_time earliest)
{
    auto const& e = entries_[message];
    auto const due = std::max(e.past.due, earliest);
    auto const retries = may_retry(e, due);
    move_to(message,
            e.past.failures == 0               ? stage::ready
            : retries || !e.past.redeliverable ? stage::retrying
                                               : stage::set_aside,
            due);
}

void consumer_policy::move_to(slot message, stage to, clock_time due)
{
    unlist(message);
    auto& e = entries_[message];
    if (held_.emplace(e.arrived, message).second)
        held_bytes_ += e.size;
    e.at = to;
    e.due = due;
    if (auto* const table = timetable_of(to))
        table->emplace(due, message);
    if (to == stage::in_line)
        line_.emplace(e.arrived, message);
    // A try without a backoff must not use up an attempt.
    if (to == stage::set_aside && e.past.strikes < strikes_of_poison && rules_.attempts_max == 0)
        suspects_.emplace(e.past.suspect_since, message);
    blockers_ -= e.blocks ? 1 : 0;
    e.blocks = to == stage::retrying && (rules_.concurrency == 1 || !e.past.redeliverable);
    blockers_ += e.blocks ? 1 : 0;
}

void consumer_policy::unlist(slot message)
{
    auto const& e = entries_[message];
    if (auto* const table = timetable_of(e.at)) {
        table->erase({e.due, message});
        suspects_.erase({e.past.suspect_since, message});
    } else if (e.at == stage::in_line) {
        line_.erase(e.arrived);
    }
}

void consumer_policy::remove(slot message, clock_time successor_due)
{
    auto const& e = entries_[message];
    if (e.at != stage::fresh) {
        unlist(message);
        held_.erase(e.arrived);
        held_bytes_ -= e.size;
        blockers_ -= e.blocks ? 1 : 0;
    }
    free_slots_.push_back(message);
    leave_group(message, successor_due);
}

void consumer_policy::leave_group(slot message, clock_time successor_due)
{
    auto const group = std::exchange(entries_[message].group, std::nullopt);
    if (!group)
        return;
    auto& members = (*group)->second;
    members.erase(std::ranges::find(members, message));
    if (members.empty())
        groups_.erase(*group);
    else if (entries_[members.front()].at == stage::behind_group)
        schedule(members.front(), successor_due);
}

consumer_policy::timetable* consumer_policy::timetable_of(stage at) noexcept
{
    switch (at) {
    case stage::ready:
    case stage::retrying: return &retries_;
    case stage::set_aside: return &set_aside_;
    case stage::returning: return &returns_;
    case stage::awaited: return &awaited_;
    default: return nullptr;
    }
}

// ---- conditions

bool consumer_policy::needs_group() const noexcept
{
    return rules_.ordered_groups || (rules_.concurrency > 1 && !groups_overlapped_);
}

/// One message may have any size.
bool consumer_policy::exceeds_share(std::size_t divisor) const noexcept
{
    return held_.size() >= rules_.held_max / divisor
           || (held_.size() > 1 && held_bytes_ >= rules_.held_bytes_max / divisor);
}

bool consumer_policy::is_spent(entry const& e) const noexcept
{
    return rules_.attempts_max != 0 && e.past.attempts >= rules_.attempts_max;
}

bool consumer_policy::may_retry(entry const& e, clock_time due) const noexcept
{
    // Only set-aside messages collect strikes quickly, which must happen before it is full.
    auto const is_crowded = rules_.concurrency > 1 && exceeds_share(2);
    return due <= e.past.retry_until && e.at != stage::set_aside && !outlasted_retry_
           && !is_crowded;
}

bool consumer_policy::may_return(entry const& e) const noexcept
{
    auto const is_poison = e.past.strikes >= strikes_of_poison || e.rounds >= rounds_for_return;
    auto const is_outage = is_full() ? new_failures_ >= failures_of_outage : is_probing();
    auto const would_lose_count = rules_.attempts_max != 0 && !e.identity.has_id;
    return is_poison && !is_outage && e.past.redeliverable && !is_ordered(e) && !would_lose_count;
}

bool consumer_policy::may_start_set_aside() const noexcept
{
    return !set_aside_.empty() && 2 * running_set_aside_ < rules_.concurrency;
}

/// Most brokers put a returned message at the head of the queue, so it comes straight back.
clock_time consumer_policy::return_delay() const noexcept
{
    return std::max(rules_.retry_for, rules_.backoff_max);
}

consumer_policy::census consumer_policy::count() const noexcept
{
    census out;
    for (auto const& [arrived, message] : held_) {
        auto const& e = entries_[message];
        if (e.at == stage::set_aside || e.at == stage::returning)
            ++out.set_aside;
        else if (e.at == stage::retrying || e.at == stage::awaited)
            ++out.retrying;
        else if (!e.running)
            ++out.waiting;
        if (!out.oldest_failed && has_failed(message))
            out.oldest_failed = message;
    }
    return out;
}

}  // namespace sluice::client::detail
