// Decides which message a consumer tries next, and what becomes of one that fails.
#pragma once

#include "client/state/held_messages.hpp"
#include "client/state/outage_detector.hpp"
#include "client/state/recent_count.hpp"
#include "client/state/retry_budget.hpp"
#include "client/state/rollback_order.hpp"

namespace sluice::client::detail {

/// A state machine without threads, clock or link. A message is *held* once it has failed or has
/// had to wait for another. Promises, tested in proptests/client/consumer.cpp:
///  1. With `keep_failed`, no message is returned as a failed delivery before `hold_max`.
///     Without it, one that has failed for `retry_for` is.
///     A failed message of a log is never passed.
///  2. New messages pass failed ones, after one `retry_for` at most, until the limits are reached.
///     With `prefetches_one`, none passes a held message that its handler had returned.
///  3. With `ordered_groups`, a group's messages run one at a time, in the order of arrival.
///  4. No message is taken while the held ones, or those that wait for their group, are at a limit.
///     The latter may exceed it by a few prefetches to reach a message that has gone back.
///  5. One worker keeps the order until a message is set aside or five in a row are given up,
///     and again when no failed message is
///     left. After a rollback that needs a prompt redelivery from the head of the queue.
///  6. A message is released only if it is releasable and nothing has succeeded since it failed.
///  7. A rejected message gets no other try, and an outage gives up few messages.
class consumer_policy {
public:
    using slot = message_slot;
    using verdict = failure_verdict;

    struct arrival {
        std::size_t size = 0;
        std::optional<std::string_view> group{};     ///< required with `ordered_groups`
        std::optional<message_identity> identity{};  ///< required if needs_identity()
    };
    enum class action : std::uint8_t {
        wait,       ///< for an event or deadline()
        take,       ///< call on_arrival() if there is a message
        run,        ///< try the message, and report the result
        hold,       ///< it has left the line, and waits for its group or its retry
        give_back,  ///< return it as a failed delivery; it has left
        reject,     ///< it has left
    };
    struct step {
        action what = action::wait;
        slot message = 0;
        std::uint64_t attempts = 0;  ///< that have failed
    };
    /// Where a message is after a failed try.
    enum class custody : std::uint8_t {
        here,
        only_here,    ///< its source is a log or is browsed
        presettled,   ///< it cannot go back, but others may pass it
        consumed,     ///< the handler has accepted or rejected it
        rolled_back,  ///< it has gone back, so each try costs a delivery
        returned,     ///< the same on purpose: it uses no attempt
        lost,         ///< the broker has taken it back
    };
    struct ruling {
        verdict what = verdict::retry;
        std::uint64_t attempts = 0;
        bool is_repeat = false;      ///< the previous try of this delivery had the same verdict
        std::uint32_t failures = 1;  ///< in this consumer, this one included
    };
    struct census {
        std::size_t retrying = 0;
        std::size_t set_aside = 0;
        std::size_t waiting = 0;
        std::optional<slot> oldest_failed{};
    };

    /// More than the delivery limit that the manual advises for such a broker.
    static constexpr std::uint32_t prompt_repeats_max = 128;

    explicit consumer_policy(consumer_rules rules);

    step next(clock_time now);
    /// @pre next() has just returned `take`. @returns `wait` if it is held, but never `hold`
    step on_arrival(arrival const& message, clock_time now);

    // The results of `run`.
    void on_success(slot message, clock_time now);
    /// It was rejected or refused on purpose. At its first try, that says nothing about an outage.
    void on_declined(slot message, clock_time now);
    /// It has gone back to the broker without this try.
    void on_expired(slot message, clock_time now);
    /// @param prefetched how many messages may arrive before one that was rolled back
    ruling on_failure(slot message, message_identity const& identity, custody where, clock_time now,
                      std::size_t prefetched = 0);
    /// A transaction has rolled back after on_success(). @param past history() before that
    void on_late_rollback(message_identity const& identity, failure_history past, clock_time now);
    /// The broker has taken it back. Also for a held message that is not running.
    void on_lost(slot message, clock_time now);
    /// For a broker that redelivers rejected messages. This one goes back without a try: at once
    /// for the first `prompt_repeats_max` times, and then after each `return_delay()`.
    void expect_rejected(message_identity const& identity);

    void set_paused(bool paused) noexcept;
    /// The link of the held messages is down, so the broker may have given them to others. It has
    /// the effect of a pause.
    void set_cut_off(bool is_cut_off) noexcept;

    /// When next() has more to do without an event. @pre next(now) returned `wait` or `take`
    std::optional<clock_time> deadline(clock_time now) const;
    bool needs_identity(bool has_group) const noexcept;
    bool is_paused() const noexcept { return paused_; }
    bool is_cut_off() const noexcept { return is_cut_off_; }
    /// Whether it is at a limit, other than the look-ahead behind groups that have not failed.
    bool is_full() const noexcept;
    /// For how many messages it should ask at once.
    std::size_t wanted() const noexcept;
    /// Messages join a group as fast as they arrive. An adaptive prefetch would take that for the
    /// handlers' rate, and grow far beyond the look-ahead. So meanwhile it follows the tries.
    std::size_t prefetch_max(clock_time round_trip, clock_time now) noexcept;
    /// Whether a limit or a failed message keeps it from taking messages.
    bool is_blocked() const noexcept { return held_.count(stage::blocking) > 0 || is_full(); }
    /// See receiver_counters::stalled.
    bool is_stalled(clock_time now) const noexcept;
    /// Whether it holds enough bytes after failures to stop the broker, and has long waited for a
    /// new message. The queue may also be empty; the protocol does not tell.
    bool is_starved(clock_time now) const noexcept;
    /// Whether it takes only one message for each `probe_interval`.
    bool is_probing() const noexcept { return outage_.is_probing(); }
    std::size_t running() const noexcept { return held_.running(); }
    std::size_t held_bytes() const noexcept { return held_.bytes(); }
    held_messages::by_arrival const& held() const noexcept { return held_.all(); }
    bool is_running(slot message) const { return held_.is_running(message); }
    failure_history const& history(slot message) const { return held_[message].past; }
    bool has_failed(slot message) const { return history(message).failures > 0; }
    /// Only such a message is marked for the next consumer when this one stops.
    bool has_failed_here(slot message) const
    {
        return has_failed(message) && !history(message).presumed;
    }
    /// Such a message keeps its place in a fixed prefetch.
    bool blocks_others(slot message) const;
    bool waits_for_group(slot message) const
    {
        return held_.stage_of(message) == stage::behind_group;
    }
    /// Whether it takes messages only to reach one that was rolled back, which needs credit.
    bool seeks_redelivery() const noexcept { return order_.has_gap(); }
    /// The messages that it took meanwhile.
    held_messages::by_arrival const& line() const noexcept { return held_.line(); }
    census count() const noexcept;

private:
    using stage = held_messages::stage;
    using record = held_messages::record;

    std::optional<step> next_return(clock_time now);
    std::optional<slot> next_retry(clock_time now);
    clock_time next_due(stage at) const;
    void await_redelivery(slot message, clock_time now);
    void review_awaited(clock_time now);
    step repeat_rejection(slot message, clock_time now);
    step start(slot message, clock_time now);
    slot admit(arrival const& message);
    void recognise(record& e, message_identity const& identity, clock_time now);
    step begin(slot message, clock_time now);
    void end_try(slot message) noexcept;
    void skip_try(slot message);
    void end_without_result(slot message);
    void count_failure(record& e, custody where, clock_time now);
    void remember_rollback(record& e, clock_time now);
    void on_rollback(slot message, clock_time now, std::size_t prefetched);
    bool adopt_early_redelivery(slot message, clock_time now);
    verdict place_failed(slot message, custody where, clock_time now);
    bool try_release(slot message, clock_time now);
    void schedule(slot message, clock_time earliest);
    void remove(slot message, clock_time successor_due);

    bool is_ordered(slot message) const { return held_.has_group(message); }
    bool defers_inherited() const noexcept;
    bool is_budgeted(slot message) const;
    bool is_spent(record const& e) const noexcept;
    bool is_last_try(record const& e) const noexcept;
    bool is_halted() const noexcept { return paused_ || is_cut_off_; }
    std::size_t look_ahead_room() const noexcept;
    bool is_stuck() const noexcept;
    bool is_quiet(clock_time now) const noexcept;
    bool is_drained(clock_time now) const noexcept;
    /// Whether another has succeeded since it first failed.
    bool others_succeeded(record const& e) const noexcept;
    bool may_retry(slot message, clock_time due) const;
    bool may_leave(slot message) const;
    bool may_leave_unasked(slot message) const;
    bool may_start() const noexcept { return !is_halted() && running() < rules_.concurrency; }

    consumer_rules rules_;
    failure_memory memory_;
    held_messages held_;
    outage_detector outage_;
    retry_budget budget_;
    rollback_order order_;
    /// Since when next() has asked for a new message in vain. It is absent after an arrival, and
    /// while the consumer may not take one.
    std::optional<clock_time> idle_since_;
    /// When the latest message arrived.
    clock_time last_arrival_{};
    /// How many failed messages may go back to the broker now. Returned messages come back first,
    /// and could use up a small prefetch. Each return therefore takes one off, and each new message
    /// adds one, up to `held_max`. If no new message is to be had, all that wait may go.
    std::size_t returns_allowed_ = 0;
    /// How many messages have arrived, and how many have had a first try.
    std::uint64_t arrivals_ = 0;
    std::uint64_t first_tries_ = 0;
    recent_count recent_tries_;
    /// How many messages may arrive before one that goes back now, as of the latest failure.
    std::size_t seek_length_ = 0;
    /// Up to this count of arrivals, it passes the limit behind failed groups in search of an
    /// `awaited` message.
    std::uint64_t seek_until_ = 0;
    /// While either is set, no try starts and no held message goes back.
    bool paused_ = false;
    bool is_cut_off_ = false;
};

}  // namespace sluice::client::detail
