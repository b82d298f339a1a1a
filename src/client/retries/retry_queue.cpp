// The numbers in the comments are those of the sentences in docs/guides/failures.md.
#include "client/retries/retry_queue.hpp"

namespace sluice::client::detail {
namespace {

/// A consumer that was busy or paused may have had no credit out. This lets the broker answer
/// before a group gives up on a returned message.
constexpr clock_time look_min{1'000};

/// Keeps sums of times from overflowing.
retry_rules with_finite_times(retry_rules rules) noexcept
{
    for (auto* const time : {&rules.retry_for, &rules.pause.max, &rules.probe_interval})
        *time = std::min<clock_time>(*time, std::chrono::years{100});
    return rules;
}

}  // namespace

// The memory is larger than the limit, so that it recognises all held messages after a reconnect.
retry_queue::retry_queue(retry_rules const& rules)
    : rules_{with_finite_times(rules)},
      memory_{2 * credit_ledger::retried_max},
      pace_{rules_},
      order_{rules_.retry_for},
      look_ahead_{rules_}
{
}

// ---- the next step

retry_queue::step retry_queue::next(clock_time now)
{
    if (is_halted_)  // (10)
        return {};
    order_.review_search(held_.in(stage::ready).rows().size(), now);
    if (held_.count() == 0)
        return {has_free_worker() && now >= pace_.next_first_try() ? action::take : action::wait};
    // At a limit it cannot look, and only a first try could make room.
    if (is_full() && running_ == pace_.running_retries())
        on_no_message(now);
    if (auto const due = next_held(now))
        return *due;
    if (!has_free_worker() || now < next_first_try())  // (3, 5)
        return {};
    if (auto const& ready = held_.in(stage::ready); !ready.empty() && !order_.is_searching())
        return start_first_try(ready.first(), now);
    auto const has_room =
        held_.behind_healthy() == 0 || look_ahead_.room(held_.behind_healthy()) > 0;
    return {has_room && !is_full() ? action::take : action::wait};  // (8)
}

std::optional<retry_queue::step> retry_queue::next_held(clock_time now)
{
    if (auto const& spent = held_.in(stage::spent); !spent.empty()) {  // (1)
        auto const message = spent.first();
        remove(message, now);
        return step{action::reject, message};
    }
    if (next_release() <= now)  // (9)
        return step{action::release, held_.waiting().first()};
    if (next_retry() > now)  // (2, 4, 5)
        return std::nullopt;
    auto const message = held_.in(stage::pausing).first();
    pace_.on_retry(now);
    ++running_;
    auto& known = held_[message];
    known.started = now;
    held_.move_to(message, stage::retrying);
    if (known.past.failures == 0)
        known.past.first_try = now;
    return step{action::run, message};
}

clock_time retry_queue::next_retry() const noexcept
{
    return has_free_worker() ? std::max(held_.in(stage::pausing).first_time(), pace_.next_retry())
                             : never_due;
}

clock_time retry_queue::next_release() const noexcept
{
    auto const& waiting = held_.waiting();
    return rules_.hold_max == never_due || waiting.empty() || !held_[waiting.first()].can_return
               ? never_due
               : waiting.first_time() + rules_.hold_max;
}

/// A returned message comes again behind the prefetch, so the limit leaves room to reach it.
bool retry_queue::is_at_limit() const noexcept
{
    auto const behind_max =
        std::max(rules_.behind_failed_max(), held_.in(stage::awaited).empty() ? 0 : reach_);
    return held_.count() >= rules_.held_max || held_.behind_failed() >= behind_max
           || (held_.count() > 1 && held_.bytes() >= rules_.held_bytes_max);
}

clock_time retry_queue::deadline(clock_time now) const
{
    auto first = never_due;
    auto const has_looked = looking_since_ == never_due ? never_due : looking_since_ + look_min;
    auto const stops_awaiting = std::max(held_.in(stage::awaited).first_time(), has_looked);
    for (auto const due :
         {next_retry(), next_release(), next_first_try(), stops_awaiting, order_.end_of_search()})
        if (due > now && !is_halted_)
            first = std::min(first, due);
    return first;
}

retry_queue::step retry_queue::start_first_try(slot message, clock_time now)
{
    held_.move_to(message, stage::trying);
    held_[message].started = held_[message].past.first_try = now;
    ++running_;
    pace_.on_first_try(now);
    look_ahead_.on_first_try();
    return {action::run, message};
}

// ---- arrivals

retry_queue::step retry_queue::on_arrival(arrival const& message, clock_time now)
{
    auto const made = held_.add(message.size, message.arrived);
    held_[made].can_return = message.can_return;
    if (message.identity)
        held_[made].identity = *message.identity;
    looking_since_ = never_due;
    if (message.group || held_.places() > 0)
        join_group(made, message, now);
    if (held_.stage_of(made) != stage::none || (message.identity && try_hold(made, now)))
        return {action::wait, made};
    if (!order_.is_searching())
        return start_first_try(made, now);
    held_.move_to(made, stage::ready);
    return {action::wait, made};
}

/// A message that comes again takes its old place (7). Any other arrival shows that the broker had
/// not delivered the awaited messages by that time.
void retry_queue::join_group(slot message, arrival const& facts, clock_time now)
{
    auto const may_have_place =
        facts.group && facts.identity && facts.identity->redelivered.value_or(true);
    auto const place = may_have_place ? held_.place_of(facts.identity->fingerprint) : std::nullopt;
    if (!place)
        stop_awaiting(facts.arrived, now);
    if (!facts.group)
        return;
    auto const running = facts.repeats_running ? held_.first_of_group(*facts.group) : std::nullopt;
    if (running && !place)
        held_[*running].has_come_again = true;
    held_.join_group(message, *facts.group, place ? place : running);
    if (!held_.is_first_of_group(message))
        held_.move_to(message, stage::behind);
    if (place)
        remove(*place, now);
}

/// For a message that no other of its group precedes. @returns false if its next try is its first
bool retry_queue::try_hold(slot message, clock_time now)
{
    auto& known = held_[message];
    auto const past = memory_.recall(known.identity, now);  // (7)
    // As a retry, a redelivery would pass a message that is rolled back or ready. (6)
    if (!past && (rules_.keeps_order() || !(pace_.is_in_run() && known.identity.came_before)))
        return false;
    if (past)
        order_.on_found();
    held_.move_to(message, stage::none);
    known.past = past.value_or(failure_history{.first_failure = now, .due = now});
    if (is_spent(known.past))  // Its last try was rolled back, so it could not be rejected then.
        held_.move_to(message, stage::spent);
    else
        keep(message, false, now);
    return true;
}

retry_queue::slot retry_queue::adopt(arrival const& message, failure_history const& past,
                                     clock_time now)
{
    auto const made = held_.add(message.size, message.arrived);
    held_[made] = {.arrived = message.arrived,
                   .started = now,
                   .identity = message.identity.value_or(message_identity{}),
                   .past = past,
                   .can_return = message.can_return};
    if (past.failures == 0)
        held_[made].past.first_try = now;
    ++running_;
    auto const is_retry =
        past.failures > 0 || (pace_.is_in_run() && held_[made].identity.came_before);  // (6)
    if (is_retry)
        pace_.on_unplanned_retry();
    held_.move_to(made, is_retry ? stage::retrying : stage::trying);
    return made;
}

bool retry_queue::on_no_message(clock_time now)
{
    if (held_.in(stage::awaited).empty())
        return false;
    looking_since_ = std::min(looking_since_, now);
    return now - looking_since_ >= look_min && stop_awaiting(now, now);
}

/// @param seen_until no awaited message had arrived by this time
bool retry_queue::stop_awaiting(clock_time seen_until, clock_time now)
{
    auto const& awaited = held_.in(stage::awaited);
    auto const is_any_due = awaited.first_time() <= seen_until;
    while (awaited.first_time() <= seen_until) remove(awaited.first(), now);
    return is_any_due;
}

// ---- results

void retry_queue::end_try(slot message) noexcept
{
    --running_;
    if (held_.stage_of(message) == stage::retrying)
        pace_.on_retry_ended();
}

void retry_queue::on_success(slot message, clock_time now)
{
    end_try(message);
    order_.on_gone(message, now);
    order_.on_success();
    pace_.on_success();
    if (history(message).returns > 0)
        memory_.forget(held_[message].identity.fingerprint);
    remove(message, now);
}

void retry_queue::on_declined(slot message, clock_time now)
{
    end_try(message);
    remove(message, now);
}

void retry_queue::on_postponed(slot message)
{
    end_try(message);
    held_.move_to(message, stage::pausing, history(message).due);
}

failure_verdict retry_queue::on_failure(slot message, message_identity identity, custody where,
                                        clock_time now, std::optional<clock_time> started)
{
    auto& known = held_[message];
    end_try(message);
    auto const was_kept = held_.stage_of(message) == stage::retrying;
    if (was_kept)
        pace_.on_retry_failed(now - started.value_or(known.started), now);  // (4)
    // Programs release messages to skip them.
    if (known.past.failures == 0 && where != custody::released)
        pace_.on_first_failure(was_kept);  // (5, 6)
    held_.move_to(message, stage::none);
    known.identity = identity;
    count_failure(known.past, identity, where, now);
    return place_failed(message, where, was_kept, now);
}

void retry_queue::on_late_rollback(message_identity const& identity, failure_history past,
                                   clock_time now)
{
    count_failure(past, identity, custody::modified, now);
    memory_.remember(identity, past, now);
}

void retry_queue::count_failure(failure_history& past, message_identity const& identity,
                                custody where, clock_time now) const
{
    auto const is_on_purpose = where == custody::released || where == custody::modified;
    if (!is_on_purpose)
        past.attempts = std::max<std::uint64_t>(past.attempts, identity.delivery_count) + 1;
    if (past.failures++ == 0)
        past.first_failure = now;
    past.is_in_log = where == custody::in_log;
    past.due = now + rules_.pause.after(past.failures);  // (2)
    if (where != custody::rolled_back && !is_on_purpose)
        return;
    // The long pause saves deliveries, so a release that uses none keeps to the usual limit. (7)
    auto const pause =
        retry_rules::return_pause.delay(std::max(past.returns++, identity.delivery_count));
    auto const is_free =
        is_on_purpose && !identity.return_was_counted && identity.delivery_count == 0;
    past.due = now + (is_free ? std::min(pause, rules_.pause.max) : pause);
}

failure_verdict retry_queue::place_failed(slot message, custody where, bool was_kept,
                                          clock_time now)
{
    auto& known = held_[message];
    if (where == custody::lost) {
        on_lost(message, now);
        return failure_verdict::gone;
    }
    // Another worker can have taken the next message already, or this one again.
    if (where == custody::rolled_back && rules_.keeps_order())
        order_.begin_search(held_.in(stage::ready).rows().size());
    if (where == custody::rolled_back || where == custody::released || where == custody::modified
        || where == custody::withdrawn) {
        send_away(message, now);
        return failure_verdict::gone;
    }
    if (where == custody::consumed || is_spent(known.past)) {  // (1)
        remove(message, now);
        return where == custody::consumed ? failure_verdict::gone : failure_verdict::reject;
    }
    auto const would_lose_count = rules_.attempts_max != 0 && !known.identity.has_id;
    if (!rules_.keep_failed && where == custody::here && !would_lose_count && !is_halted_
        && now - known.past.first_failure >= rules_.retry_for) {  // (9)
        known.past.due = now + rules_.pause.max;
        send_away(message, now);
        return failure_verdict::give_back;
    }
    keep(message, was_kept, now);
    return failure_verdict::keep;
}

/// Plans its retry (2), and decides whether others may pass it (3).
void retry_queue::keep(slot message, bool was_kept, clock_time now)
{
    auto const& past = history(message);
    // Waiting keeps no order once another failed message has been passed, or this one has been.
    // A source can look like a stream until the broker has said that it is a queue.
    auto const is_in_order = !was_kept && past.returns == 0 && held_.in(stage::pausing).empty();
    if (past.is_in_log || rules_.prefetches_one)
        order_.wait_indefinitely(message);
    else if ((order_.allow_passing(message) || is_in_order) && rules_.workers == 1)
        order_.wait_briefly(message, past.first_failure, now);
    held_.move_to(message, stage::pausing, past.due);
}

// ---- messages that leave

void retry_queue::on_lost(slot message, clock_time now)
{
    if (is_running(message))
        end_try(message);
    if (history(message).failures > 0)
        memory_.remember(held_[message].identity, history(message), now);
    remove(message, now);
}

void retry_queue::on_taken_back(slot message, message_identity const& identity, clock_time now)
{
    if (is_running(message))
        end_try(message);
    held_[message].identity = identity;
    send_away(message, now);
}

/// It keeps its count, and its place in its group. (7)
void retry_queue::send_away(slot message, clock_time now)
{
    auto const& known = held_[message];
    if (known.past.failures > 0)
        memory_.remember(known.identity, known.past, now);
    if (!held_.has_group(message) || known.has_come_again || held_.places() >= rules_.held_max)
        return remove(message, now);
    order_.on_gone(message, now);
    held_.move_to(message, held_.is_first_of_group(message) ? stage::awaited : stage::away,
                  now + rules_.away_max);
    reach_ = held_.behind_failed() + 2 * prefetched_ + retry_rules::look_ahead_per_worker;
}

void retry_queue::remove(slot message, clock_time now)
{
    order_.on_gone(message, now);
    auto const successor = held_.remove(message);
    if (!successor)
        return;
    if (held_.stage_of(*successor) == stage::away)
        held_.move_to(*successor, stage::awaited, held_.due(*successor));
    else if (!try_hold(*successor, now))
        held_.move_to(*successor, stage::ready);
}

}  // namespace sluice::client::detail
