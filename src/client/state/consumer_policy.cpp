// The rules that combine a consumer's held messages, pace and retry budget.
#include "client/state/consumer_policy.hpp"

namespace sluice::client::detail {
namespace {

/// Keeps sums of times from overflowing.
consumer_rules with_finite_times(consumer_rules rules) noexcept
{
    constexpr clock_time time_max = std::chrono::years{100};
    rules.retry_for = std::min(rules.retry_for, time_max);
    rules.backoff_max = std::min(rules.backoff_max, time_max);
    rules.probe_interval = std::min(rules.probe_interval, time_max);
    return rules;
}

}  // namespace

consumer_policy::consumer_policy(consumer_rules rules)
    : rules_{with_finite_times(rules)},
      memory_{rules.remembered_max},
      outage_{rules_.pause(), rules_.probe_interval, rules_.retry_for},
      budget_{rules_}
{
}

void consumer_policy::set_paused(bool paused) noexcept
{
    paused_ = paused;
    if (paused)
        order_.on_pause();
}

void consumer_policy::set_cut_off(bool is_cut_off) noexcept
{
    is_cut_off_ = is_cut_off;
    if (is_cut_off)
        order_.on_pause();
}

// ---- choosing the next step

consumer_policy::step consumer_policy::next(clock_time now)
{
    auto const holds_any = !held().empty();
    if (auto const leaving = holds_any ? next_return(now) : std::nullopt)
        return *leaving;
    order_.review(now, is_full(), !line().empty());
    auto const may_begin =
        may_start() && held_.count(stage::blocking) == 0 && now >= outage_.next_take();
    if (may_begin && !order_.has_gap() && !line().empty()) {
        auto const first = begin(line().begin()->second, now);
        return first.what == action::run ? first : step{action::hold, first.message};
    }
    auto const may_take = [&] {
        return may_begin && !(holds_any && (is_full() || look_ahead_room() == 0));
    };
    if (!may_take())
        idle_since_.reset();
    if (holds_any && may_start()) {
        review_awaited(now);
        if (auto const message = next_retry(now))
            return start(*message, now);
    }
    if (!may_take())
        return {};
    idle_since_ = idle_since_.value_or(now);
    order_.on_seeking(now);
    return {action::take};
}

std::optional<consumer_policy::step> consumer_policy::next_return(clock_time now)
{
    while (!is_halted() && held_.next_due(stage::returning) <= now) {
        auto const message = held_.first_due(stage::returning);
        auto& e = held_[message];
        if (is_quiet(now) || is_full())
            returns_allowed_ = std::max(returns_allowed_, held_.count(stage::returning));
        if (returns_allowed_ == 0) {
            held_.move_to(message, stage::returning, now + consumer_rules::redelivery_wait_min);
            continue;
        }
        --returns_allowed_;
        if (is_spent(e)) {
            remove(message, now);
            return step{action::reject, message, e.past.attempts};
        }
        memory_.remember(e.identity, e.past);
        if (is_ordered(message)) {
            await_redelivery(message, now);
            if (rules_.returns_to_head)
                e.expected_by = seek_until_;
        } else {
            remove(message, now);
        }
        return step{action::give_back, message};
    }
    return std::nullopt;
}

/// For a stage of failed messages. The first few that block the others keep their own backoff.
clock_time consumer_policy::next_due(stage at) const
{
    auto const due = held_.next_due(at);
    if (at == stage::blocking && !outage_.is_giving_up())
        return due;
    return due != clock_time::max() && is_last_try(held_[held_.first_due(at)])
               ? std::max(due, outage_.next_last_try())
               : due;
}

std::optional<consumer_policy::slot> consumer_policy::next_retry(clock_time now)
{
    if (next_due(stage::blocking) <= now)
        return held_.first_due(stage::blocking);
    // A group's next message has had no try, so it keeps the pace of new messages.
    if (std::max(held_.next_due(stage::ready), outage_.next_take()) <= now)
        return held_.first_due(stage::ready);
    if (!budget_.has_worker() || now < budget_.next_retry())
        return std::nullopt;
    auto const retry_is_due = next_due(stage::retrying) <= now;
    if ((!retry_is_due || budget_.prefers_set_aside())
        && now >= std::max(next_due(stage::set_aside), budget_.next_set_aside())) {
        budget_.space_out(held_.count(stage::set_aside), now);
        return held_.first_due(stage::set_aside);
    }
    return retry_is_due ? std::optional{held_.first_due(stage::retrying)} : std::nullopt;
}

void consumer_policy::await_redelivery(slot message, clock_time now)
{
    held_[message].expected_by.reset();
    held_[message].was_sought_again = false;
    seek_until_ = arrivals_ + seek_length_;
    held_.move_to(message, stage::awaited, now + consumer_rules::redelivery_wait_min);
}

/// A message that has gone back may have been dead-lettered, or given to another consumer.
void consumer_policy::review_awaited(clock_time now)
{
    while (held_.next_due(stage::awaited) <= now) {
        auto const message = held_.first_due(stage::awaited);
        auto& e = held_[message];
        auto const has_waited = now - e.started_at >= rules_.return_delay();
        if (has_waited && is_full() && !std::exchange(e.was_sought_again, true))
            seek_until_ = arrivals_ + seek_length_;  // The broker may have delayed the redelivery.
        auto const is_out_of_reach =
            has_waited && (is_stuck() || arrivals_ >= e.expected_by.value_or(UINT64_MAX));
        auto const is_overdue = now - e.started_at >= consumer_rules::rollback_backoff.max
                                && (outage_.first_failures() == 0 || is_full());
        if (is_drained(now) || is_out_of_reach || is_overdue)
            remove(message, now);
        else
            held_.move_to(message, stage::awaited, now + consumer_rules::redelivery_wait_min);
    }
}

std::optional<clock_time> consumer_policy::deadline(clock_time now) const
{
    auto first = clock_time::max();
    auto const consider = [&](clock_time due, clock_time earliest = {}) {
        first = std::min(first, std::max(due, earliest));
    };
    if (!is_halted())
        consider(held_.next_due(stage::returning));
    if (may_start()) {
        consider(next_due(stage::blocking));
        consider(held_.next_due(stage::awaited));
        consider(held_.next_due(stage::ready), outage_.next_take());
        if (budget_.has_worker()) {
            consider(next_due(stage::retrying), budget_.next_retry());
            consider(next_due(stage::set_aside), budget_.next_set_aside());
        }
        if (outage_.next_take() > now)
            first = std::min(first, outage_.next_take());
        first = std::min(first, order_.deadline());
    }
    return first == clock_time::max() ? std::nullopt : std::optional{first};
}

consumer_policy::step consumer_policy::start(slot message, clock_time now)
{
    held_.start(message);
    auto& e = held_[message];
    e.started = outage_.next_event();
    e.started_at = now;
    if (is_budgeted(message))
        budget_.on_start(held_.stage_of(message) == stage::set_aside);
    if (is_last_try(e))
        outage_.on_last_try(now);
    if (e.past.failures == 0) {
        ++first_tries_;
        outage_.on_first_try(now);
    }
    return {action::run, message, e.past.attempts};
}

// ---- arrivals

consumer_policy::step consumer_policy::on_arrival(arrival const& message, clock_time now)
{
    if (now - idle_since_.value_or(now) > rules_.retry_for)
        outage_.on_long_idle();
    idle_since_.reset();
    ++arrivals_;
    auto const made = admit(message);
    auto& e = held_[made];
    e.arrived_at = last_arrival_ = now;
    if (message.identity) {
        recognise(e, *message.identity, now);
        order_.on_arrival(message.identity->fingerprint);
    }
    if (e.past.failures == 0)
        returns_allowed_ = std::min(returns_allowed_ + 1, rules_.held_max);
    if (e.past.rejected)
        return repeat_rejection(made, now);
    if (is_spent(e)) {  // Its last try was rolled back, so it could not be rejected then.
        remove(made, now);
        return {action::reject, made, e.past.attempts};
    }
    if (!order_.has_gap())
        return begin(made, now);
    order_.on_lined_up();
    held_.move_to(made, stage::in_line);
    return {action::wait, made};
}

/// Each return brings it closer to the delivery limit, which is its only way out of the queue.
consumer_policy::step consumer_policy::repeat_rejection(slot message, clock_time now)
{
    auto& e = held_[message];
    if (e.past.repeats < prompt_repeats_max) {
        ++e.past.repeats;
        memory_.remember(e.identity, e.past);
        remove(message, now);
        return {action::give_back, message};
    }
    if (auto const successor = held_.leave_group(message))
        schedule(*successor, now);
    held_.move_to(message, stage::returning, now + rules_.return_delay());
    return {action::wait, message};
}

consumer_policy::slot consumer_policy::admit(arrival const& message)
{
    auto const group = rules_.ordered_groups ? message.group : std::nullopt;
    if (auto const first = group ? held_.first_of_group(*group) : std::nullopt) {
        if (held_.stage_of(*first) == stage::awaited && message.identity
            && held_[*first].identity.fingerprint == message.identity->fingerprint) {
            held_.move_to(*first, stage::ready);
            return *first;
        }
    }
    return held_.add(message.size, group);
}

void consumer_policy::recognise(record& e, message_identity const& identity, clock_time now)
{
    e.identity = identity;
    e.past = memory_.recall(e.identity).value_or(failure_history{});
    // A message that is rolled back passes between competing consumers, and must back off in all.
    auto const try_is_costly = e.past.rollbacks > 0 || (outage_.rolls_back() && is_probing());
    if (!try_is_costly || identity.delivery_count <= std::max(e.past.attempts, e.past.deliveries))
        return;
    if (e.past.failures == 0)
        e.past = {.failures = 1,
                  .suspect_since = outage_.latest_event(),
                  .retry_until = now + rules_.retry_for,
                  .presumed = true};
    auto const due = now + consumer_rules::rollback_backoff.delay(identity.delivery_count - 1);
    e.past.due = e.past.returned ? std::max(e.past.due, due) : due;
}

consumer_policy::step consumer_policy::begin(slot message, clock_time now)
{
    if (held_.follows_in_group(message))
        held_.move_to(message, stage::behind_group);
    else if (has_failed(message))
        schedule(message, now);
    else if (held_[message].identity.came_before && defers_inherited())
        held_.move_to(message, stage::retrying, now);
    else
        return start(message, now);
    return {action::wait, message};
}

// ---- results

void consumer_policy::end_try(slot message) noexcept
{
    held_.end_try(message);
    if (is_budgeted(message))
        budget_.on_end();
}

void consumer_policy::on_success(slot message, clock_time now)
{
    auto const& e = held_[message];
    end_try(message);
    outage_.on_success(e.started);
    budget_.on_success(held_.stage_of(message) == stage::set_aside, now);
    if (e.past.rollbacks > 0)
        memory_.forget(e.identity.fingerprint);
    remove(message, now);
}

void consumer_policy::on_declined(slot message, clock_time now)
{
    if (auto const& e = held_[message]; has_failed(message) && !others_succeeded(e))
        outage_.on_give_up(e.past.failures, now);
    end_without_result(message);
    remove(message, now);
}

void consumer_policy::on_expired(slot message, clock_time now)
{
    if (has_failed(message))  // A peer that ignores the TTL delivers it again.
        memory_.remember(held_[message].identity, history(message));
    skip_try(message);
    remove(message, now);
}

/// It has started, but its handler is not called.
void consumer_policy::skip_try(slot message)
{
    if (is_last_try(held_[message]))
        outage_.on_last_try_skipped();
    end_without_result(message);
}

void consumer_policy::end_without_result(slot message)
{
    end_try(message);
    if (!has_failed(message))
        outage_.on_no_result();
}

void consumer_policy::on_lost(slot message, clock_time now)
{
    if (is_running(message))
        skip_try(message);
    if (has_failed(message))
        memory_.remember(held_[message].identity, history(message));
    // The rest of its group is lost too, which the caller may learn a moment later.
    remove(message, now + consumer_rules::first_retry_delay);
}

void consumer_policy::expect_rejected(message_identity const& identity)
{
    memory_.remember(identity, {.failures = 1, .rejected = true});
}

consumer_policy::ruling consumer_policy::on_failure(slot message, message_identity const& identity,
                                                    custody where, clock_time now,
                                                    std::size_t prefetched)
{
    auto& e = held_[message];
    end_try(message);
    if (is_budgeted(message))
        budget_.on_failure(e.started_at, now);
    e.identity = identity;
    seek_length_ = 2 * prefetched + rules_.look_ahead_per_worker;
    count_failure(e, where, now);
    // A handler that settles a message at its first try has judged that message.
    if (((where == custody::consumed && e.past.failures > 1) || is_spent(e))
        && !others_succeeded(e))
        outage_.on_give_up(e.past.failures - 1, now);
    ruling out{.what = verdict::gone, .attempts = e.past.attempts, .failures = e.past.failures};
    if (where == custody::lost) {
        on_lost(message, now);
    } else if (where == custody::rolled_back || where == custody::returned) {
        on_rollback(message, now, prefetched);
    } else if (where == custody::consumed || is_spent(e)) {
        out.what = where == custody::consumed ? verdict::gone : verdict::reject;
        remove(message, now);
    } else {
        out.what = place_failed(message, where, now);
        out.is_repeat = std::exchange(e.last_verdict, out.what) == out.what;
    }
    return out;
}

void consumer_policy::on_late_rollback(message_identity const& identity, failure_history past,
                                       clock_time now)
{
    record e{.identity = identity, .past = past};
    count_failure(e, custody::returned, now);
    remember_rollback(e, now);
}

void consumer_policy::count_failure(record& e, custody where, clock_time now)
{
    auto& past = e.past;
    past.redeliverable = where != custody::only_here;
    past.presumed = false;
    past.returned = where == custody::returned;
    if (!past.returned)
        past.attempts = std::max<std::uint64_t>(past.attempts, e.identity.delivery_count) + 1;
    outage_.on_failure(
        {.is_first = past.failures == 0,
         .came_before = e.identity.came_before,
         .is_rollback = where == custody::rolled_back || past.returned,
         .is_final = where == custody::consumed || where == custody::presettled || is_spent(e),
         .is_return = past.returned},
        now);
    if (past.failures++ == 0) {
        past.suspect_since = outage_.latest_event();
        past.retry_until = now + rules_.retry_for;
    }
    past.due = now < past.retry_until
                   ? std::min(now + rules_.pause().after(past.failures), past.retry_until)
                   : now + rules_.backoff_max;
}

void consumer_policy::remember_rollback(record& e, clock_time now)
{
    auto const deliveries = std::max(e.past.rollbacks++, e.identity.delivery_count);
    e.past.deliveries = std::uint64_t{e.identity.delivery_count} + 1;
    auto const delay = consumer_rules::rollback_backoff.delay(deliveries);
    // The long backoff saves deliveries, so a release that uses none keeps to `backoff_max`.
    auto const is_free =
        e.past.returned && !e.identity.return_was_counted && e.identity.delivery_count == 0;
    e.past.due =
        std::max(e.past.due, now + (is_free ? std::min(delay, rules_.backoff_max) : delay));
    memory_.remember(e.identity, e.past);
}

void consumer_policy::on_rollback(slot message, clock_time now, std::size_t prefetched)
{
    auto& e = held_[message];
    remember_rollback(e, now);
    auto const at = held_.stage_of(message);
    if (e.past.due > e.past.retry_until && (at == stage::retrying || at == stage::blocking))
        outage_.on_retries_over();
    if (rules_.concurrency == 1 && !e.past.returned && may_retry(message, e.past.due))
        order_.on_rollback(e.identity.fingerprint, e.past.retry_until, prefetched);
    if (is_ordered(message) && !adopt_early_redelivery(message, now))
        await_redelivery(message, now);
    else
        remove(message, now);
}

/// The redelivery can arrive before the handler returns, and has then joined the end of its group.
bool consumer_policy::adopt_early_redelivery(slot message, clock_time now)
{
    auto const& e = held_[message];
    for (auto at = held_.group_of(message).rbegin(); *at != message; ++at) {
        auto const later = *at;
        if (held_[later].arrived_at < e.started_at)
            break;
        auto const seen = held_[later].identity;
        auto const may_be_same =
            seen.has_id || e.past.returned || seen.delivery_count > e.identity.delivery_count;
        if (seen.fingerprint != e.identity.fingerprint || !may_be_same
            || !seen.redelivered.value_or(true))
            continue;
        recognise(held_[later], seen, now);
        held_.make_second_in_group(later);
        if (is_spent(held_[later]))
            held_.move_to(later, stage::returning, now);
        return true;
    }
    return false;
}

failure_verdict consumer_policy::place_failed(slot message, custody where, clock_time now)
{
    auto const at = held_.stage_of(message);
    auto const is_late = now >= history(message).retry_until;
    if (is_late && (at == stage::retrying || at == stage::blocking))
        outage_.on_retries_over();
    auto const is_overdue =
        now - held_[message].arrived_at >= rules_.hold_max && may_leave_unasked(message);
    if (is_late && where == custody::here && (!rules_.keep_failed || is_overdue)
        && may_leave(message)) {
        held_.move_to(message, stage::returning, now);
        return verdict::return_later;
    }
    // Nothing could succeed while a message blocked the others.
    if (at != stage::blocking && try_release(message, now))
        return verdict::release;
    schedule(message, now);
    if (is_late && (where == custody::only_here || is_ordered(message)))
        return verdict::stall;
    return held_.stage_of(message) == stage::set_aside ? verdict::set_aside : verdict::retry;
}

/// The fault may be in this instance, so another one should get the message.
bool consumer_policy::try_release(slot message, clock_time now)
{
    auto const& e = held_[message];
    auto const nothing_succeeds =
        e.past.failures > 1 && !others_succeeded(e) && now - e.arrived_at >= rules_.return_delay();
    if (!nothing_succeeds || !e.identity.is_releasable || !may_leave_unasked(message)
        || is_halted())
        return false;
    if (!is_quiet(now)) {
        if (returns_allowed_ == 0 || is_full())
            return false;
        --returns_allowed_;
    }
    memory_.remember(e.identity, e.past);
    remove(message, now);
    return true;
}

// ---- stages

/// Plans the next try of a message that is not behind another of its group.
void consumer_policy::schedule(slot message, clock_time earliest)
{
    auto const& past = history(message);
    auto const due = std::max(past.due, earliest);
    if (past.failures == 0)
        return held_.move_to(message, stage::ready, due);
    if (past.returned && rules_.prefetches_one)
        return held_.move_to(message, stage::blocking, due);
    if (past.redeliverable && !may_retry(message, due))
        return held_.move_to(message, stage::set_aside, due);
    // Once a failed message has been passed, waiting for another one would keep no order.
    auto const passed = held_.count(stage::set_aside) + held_.count(stage::retrying)
                        - (held_.stage_of(message) == stage::retrying ? 1 : 0);
    // Nor would waiting for a delayed last try, which follows several rejections. Only the success
    // of a later message can end that delay.
    auto const keeps_order =
        passed == 0 && !(is_last_try(held_[message]) && outage_.is_giving_up());
    auto const blocks =
        !past.redeliverable || (rules_.concurrency == 1 && !past.returned && keeps_order);
    held_.move_to(message, blocks ? stage::blocking : stage::retrying, due);
}

void consumer_policy::remove(slot message, clock_time successor_due)
{
    auto const successor = held_.leave_group(message);
    held_.remove(message);
    if (successor)
        schedule(*successor, successor_due);
}

// ---- conditions

bool consumer_policy::needs_identity(bool has_group) const noexcept
{
    return memory_.size() > 0 || outage_.rolls_back() || is_probing()
           || held_.count(stage::awaited) > 0 || order_.has_gap() || defers_inherited()
           || (rules_.ordered_groups && has_group && running() > 0);
}

bool consumer_policy::is_full() const noexcept
{
    if (held().empty())
        return false;
    auto const seeks =
        order_.has_gap() || (held_.count(stage::awaited) > 0 && arrivals_ < seek_until_);
    return held_.are_at_limit(rules_)
           || (held_.followers_of_failed() >= rules_.behind_failed_max() && !seeks);
}

/// The search for a rolled-back message has its own limit.
std::size_t consumer_policy::look_ahead_room() const noexcept
{
    std::uint64_t most = rules_.look_ahead_max();
    if (rules_.ramps)
        most = std::min(most, first_tries_ + 1);
    std::uint64_t const used = order_.has_gap() ? 0 : held_.followers_of_others();
    return static_cast<std::size_t>(most - std::min(most, used));
}

std::size_t consumer_policy::wanted() const noexcept
{
    if (paused_ || is_blocked() || is_probing())
        return 1;
    auto const free = rules_.concurrency - running();
    return rules_.ramps ? std::min(free, look_ahead_room()) : free;
}

/// An adaptive prefetch aims at the work of two round trips, so this leaves it room.
std::size_t consumer_policy::prefetch_max(clock_time round_trip, clock_time now) noexcept
{
    constexpr clock_time period_min{100};
    auto const tries =
        recent_tries_.update(first_tries_, std::max(4 * round_trip, period_min), now);
    if (held_.followers_of_failed() + held_.followers_of_others() == 0)
        return SIZE_MAX;
    auto const least =
        held_.followers_of_failed() > 0 ? rules_.look_ahead_max() : rules_.look_ahead_max() / 8;
    return std::max(
        {static_cast<std::size_t>(tries), least, consumer_rules::look_ahead_per_worker});
}

/// Whether it is full, and only a message that it cannot take would make room.
bool consumer_policy::is_stuck() const noexcept
{
    return is_full() && running() == 0
           && held_.count(stage::awaited) + held_.count(stage::behind_group) == held().size();
}

bool consumer_policy::is_stalled(clock_time now) const noexcept
{
    auto const holds_failed = count().oldest_failed.has_value();
    auto const state = outage_.state(held_.count(stage::blocking) > 0, now);
    auto const is_idle = idle_since_ && !holds_failed;
    auto const stalls_group = [&](auto const& each) {
        auto const message = each.second;
        return has_failed(message) && now >= history(message).retry_until && is_ordered(message)
               && !held_.follows_in_group(message) && held_.group_of(message).size() > 1;
    };
    return (is_full() && holds_failed) || (state == outage_detector::health::outage && !is_idle)
           || is_starved(now) || std::ranges::any_of(held(), stalls_group);
}

bool consumer_policy::is_starved(clock_time now) const noexcept
{
    return rules_.broker_limits_unsettled_bytes
           && held_bytes() >= consumer_rules::near_broker_limit_bytes && is_drained(now)
           && count().oldest_failed.has_value();
}

bool consumer_policy::others_succeeded(record const& e) const noexcept
{
    return outage_.latest_success() > e.past.suspect_since;
}

bool consumer_policy::blocks_others(slot message) const
{
    auto const at = held_.stage_of(message);
    return at == stage::blocking || at == stage::in_line;
}

/// While a predecessor's messages fail, the rest of them are retries, and leave workers to new
/// ones.
bool consumer_policy::defers_inherited() const noexcept
{
    return rules_.concurrency > 1 && outage_.is_in_handover();
}

bool consumer_policy::is_budgeted(slot message) const
{
    auto const at = held_.stage_of(message);
    return at == stage::retrying || at == stage::set_aside;
}

bool consumer_policy::is_spent(record const& e) const noexcept
{
    return rules_.attempts_max != 0 && e.past.attempts >= rules_.attempts_max;
}

/// A message that fails while others succeed is bad, so its last try is not delayed.
bool consumer_policy::is_last_try(record const& e) const noexcept
{
    if (e.past.failures == 0)
        return outage_.is_last_try(0);
    auto const meets_limit = rules_.attempts_max != 0 && e.past.attempts + 1 >= rules_.attempts_max;
    return (meets_limit || outage_.is_last_try(e.past.failures)) && !others_succeeded(e);
}

bool consumer_policy::is_quiet(clock_time now) const noexcept
{
    return now - last_arrival_ >= consumer_rules::redelivery_wait_min;
}

bool consumer_policy::is_drained(clock_time now) const noexcept
{
    return idle_since_
           && now - *idle_since_
                  >= std::max(rules_.return_delay(), consumer_rules::redelivery_wait_min);
}

bool consumer_policy::may_retry(slot message, clock_time due) const
{
    return due <= history(message).retry_until && held_.stage_of(message) != stage::set_aside
           && !outage_.retries_are_futile();
}

bool consumer_policy::may_leave(slot message) const
{
    auto const& e = held_[message];
    auto const would_lose_count = rules_.attempts_max != 0 && !e.identity.has_id;
    return e.past.redeliverable && !would_lose_count;
}

bool consumer_policy::may_leave_unasked(slot message) const
{
    auto const& identity = held_[message].identity;
    return may_leave(message) && !is_ordered(message) && (identity.has_id || !identity.is_counted);
}

consumer_policy::census consumer_policy::count() const noexcept
{
    census out{.retrying = held_.count(stage::blocking) + held_.count(stage::retrying)
                           + held_.count(stage::awaited),
               .set_aside = held_.count(stage::set_aside) + held_.count(stage::returning),
               .waiting = held_.waiting()};
    auto const oldest = std::ranges::find_if(held(), [this](auto const& each) {
        return has_failed(each.second) && !history(each.second).rejected;
    });
    if (oldest != held().end())
        out.oldest_failed = oldest->second;
    return out;
}

}  // namespace sluice::client::detail
