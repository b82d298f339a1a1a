// Decides which message a consumer tries next, and what becomes of one that fails.
#pragma once

#include "client/state/failure_memory.hpp"
#include "io/backoff.hpp"

#include <list>
#include <string>
#include <string_view>
#include <vector>

namespace sluice::client::detail {

/// The first five are those of consumer_options.
struct consumer_rules {
    std::size_t concurrency = 1;
    clock_time retry_for{30'000};
    clock_time backoff_max{5'000};
    std::uint32_t attempts_max = 0;
    bool ordered_groups = false;
    std::size_t held_bytes_max = std::size_t{64} << 20;
    std::size_t held_max = 1'024;
    std::size_t remembered_max = 4'096;
};

/// A state machine without threads, clock or link. A message is *held* once it has failed or has
/// had to wait for another. Promises, tested in proptests/client/consumer.cpp:
///  1. Only a message that fails while others succeed is returned, so an outage uses no deliveries.
///     A failed message that the source would not redeliver is never passed.
///  2. New messages pass failed ones, after one `retry_for` at most, until the limits are reached.
///  3. With `ordered_groups`, a group's messages run one at a time, in the order of arrival.
///  4. No message is taken while the held ones are at a limit.
///  5. One worker keeps the order until a message is set aside. After a rollback that needs a
///     prompt redelivery from the head of the queue.
///
/// A *strike* is a failed try that directly follows the success of a try which began after the
/// message's previous strike or first failure. One outage causes no strike, and the start of each
/// further outage causes at most one among all messages. Two strikes mark a message as poison.
class consumer_policy {
public:
    /// A small index that names a message. It is reused when the message has left.
    using slot = std::size_t;

    struct arrival {
        std::size_t size = 0;
        std::optional<std::string_view> group{};     ///< required if needs_group()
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
        only_here,    ///< its source does not redeliver
        consumed,     ///< the handler has accepted or rejected it
        rolled_back,  ///< the handler has returned it, so each try costs a delivery
        lost,         ///< the broker has taken it back
    };
    enum class verdict : std::uint8_t {
        retry,
        set_aside,
        stall,  ///< `retry_for` is over, and its source or group still has to wait for it
        return_later,
        // After these, the caller no longer holds the message.
        reject,
        gone,
    };
    struct ruling {
        verdict what = verdict::retry;
        std::uint64_t attempts = 0;
        bool is_repeat = false;  ///< the previous try of this delivery had the same verdict
    };
    struct census {
        std::size_t retrying = 0;
        std::size_t set_aside = 0;
        std::size_t waiting = 0;
        std::optional<slot> oldest_failed{};
    };

    explicit consumer_policy(consumer_rules rules);

    step next(clock_time now);
    /// @pre next() has just returned `take`. @returns `run`, `reject`, or `wait` if it is held
    step on_arrival(arrival const& message, clock_time now);

    // The results of `run`.
    void on_success(slot message, clock_time now);
    /// It was rejected or returned on purpose, which says nothing about an outage.
    void on_declined(slot message, clock_time now);
    /// @param prefetched how many messages may arrive before one that was rolled back
    ruling on_failure(slot message, message_identity const& identity, custody where, clock_time now,
                      std::size_t prefetched = 0);
    /// @returns true to return it now; false if it has come back before, and is held for a backoff
    bool on_expired(slot message, message_identity const& identity, clock_time now);
    /// The broker has taken it back. Also for a held message that is not running.
    void on_lost(slot message, clock_time now);
    /// For a broker that redelivers rejected messages. When this one comes again it is set aside,
    /// and then rejected again if `attempts` have reached the limit, or else tried again.
    void expect_rejected(message_identity const& identity, std::uint64_t attempts);

    void set_paused(bool paused) noexcept;

    /// When next() has more to do without an event. @pre next(now) returned `wait` or `take`
    std::optional<clock_time> deadline(clock_time now) const;
    bool needs_group() const noexcept;
    bool needs_identity() const noexcept
    {
        return memory_.size() > 0 || rolls_back_ || !awaited_.empty() || gap_;
    }
    /// Whether two messages of one group were in progress at once.
    bool groups_overlapped() const noexcept { return groups_overlapped_; }
    bool is_paused() const noexcept { return paused_; }
    bool is_full() const noexcept { return exceeds_share(1); }
    /// Whether a limit or a failed message keeps it from taking messages.
    bool is_stalled() const noexcept { return blockers_ > 0 || is_full(); }
    /// Whether it takes only one message for each backoff.
    bool is_probing() const noexcept { return new_failures_ > 1; }
    std::size_t running() const noexcept { return running_; }
    std::size_t held_bytes() const noexcept { return held_bytes_; }
    /// In the order of arrival.
    std::map<std::uint64_t, slot> const& held() const noexcept { return held_; }
    bool is_running(slot message) const { return entries_[message].running; }
    bool has_failed(slot message) const { return entries_[message].past.failures > 0; }
    /// Such a message keeps its place in a fixed prefetch.
    bool blocks_others(slot message) const
    {
        return entries_[message].blocks || entries_[message].at == stage::in_line;
    }
    /// Whether it takes messages only to reach one that was rolled back, which needs credit.
    bool seeks_redelivery() const noexcept { return gap_.has_value(); }
    /// The messages that it took meanwhile, in the order of arrival.
    std::map<std::uint64_t, slot> const& line() const noexcept { return line_; }
    census count() const noexcept;

private:
    enum class stage : std::uint8_t {
        fresh,
        in_line,  ///< it arrived ahead of an older message that was rolled back
        behind_group,
        ready,  ///< it has become the first of its group
        retrying,
        set_aside,
        returning,
        awaited,  ///< rolled back; it keeps its place in its group until it comes again
    };
    using timetable = std::set<std::pair<clock_time, slot>>;
    using group_map = std::map<std::string, std::list<slot>, std::less<>>;
    struct entry {
        stage at = stage::fresh;
        bool running = false;
        bool blocks = false;
        bool follows_success = false;  ///< a failure of this try is a strike
        bool begins_round = false;
        std::optional<verdict> last_verdict{};
        std::uint32_t rounds = 0;  ///< failed tries with any success between them
        std::uint64_t round_since = 0;
        std::optional<std::uint64_t> alternations{};  ///< the count at its first failure
        std::uint64_t arrived = 0;                    ///< event numbers
        std::uint64_t started = 0;
        clock_time started_at{};
        clock_time due{};  ///< its key in a timetable
        std::size_t size = 0;
        std::optional<group_map::iterator> group{};
        message_identity identity{};
        failure_history past{};
    };
    /// The place in the order of a single worker that a rollback has left open.
    struct gap {
        std::uint64_t fingerprint = 0;
        std::size_t arrivals_left = 0;
        clock_time retry_until{};
        std::optional<clock_time> sought_since{};

        clock_time end() const noexcept;
    };

    slot admit(arrival const& message);
    step begin(slot message, clock_time now);
    void review_gap(clock_time now);
    void recognise(entry& e, message_identity const& identity, clock_time now);
    std::optional<slot> next_return(clock_time now);
    std::optional<slot> next_retry(clock_time now);
    void review_awaited(clock_time now);
    step start(slot message, clock_time now);
    void end_try(entry& e) noexcept;
    void count_failure(entry& e, clock_time now);
    void on_rollback(slot message, clock_time now, std::size_t prefetched);
    verdict keep_failed(slot message, clock_time now);
    void schedule(slot message, clock_time earliest);
    void move_to(slot message, stage to, clock_time due = {});
    void unlist(slot message);
    void remove(slot message, clock_time successor_due);
    void leave_group(slot message, clock_time successor_due);
    timetable* timetable_of(stage at) noexcept;

    bool exceeds_share(std::size_t divisor) const noexcept;
    bool is_ordered(entry const& e) const noexcept { return rules_.ordered_groups && e.group; }
    bool is_spent(entry const& e) const noexcept;
    bool may_retry(entry const& e, clock_time due) const noexcept;
    bool may_return(entry const& e) const noexcept;
    bool may_start() const noexcept { return !paused_ && running_ < rules_.concurrency; }
    bool may_start_set_aside() const noexcept;
    clock_time return_delay() const noexcept;

    consumer_rules rules_;
    backoff backoff_;
    failure_memory memory_;
    std::vector<entry> entries_;
    std::vector<slot> free_slots_;
    group_map groups_;
    std::map<std::uint64_t, slot> held_;
    std::map<std::uint64_t, slot> line_;
    std::optional<gap> gap_;
    bool missed_gap_ = false;  // until the line is empty
    timetable retries_;        // `ready` and `retrying`
    timetable set_aside_;
    timetable returns_;
    timetable awaited_;
    std::set<std::pair<std::uint64_t, slot>> suspects_;  // set aside, by `suspect_since`
    std::size_t held_bytes_ = 0;
    std::size_t running_ = 0;
    std::size_t running_set_aside_ = 0;
    std::size_t blockers_ = 0;
    bool paused_ = false;
    bool groups_overlapped_ = false;

    std::uint64_t events_ = 0;
    std::uint64_t alternations_ = 0;    // how often a new message has failed after a success
    std::uint64_t latest_success_ = 0;  // the event number of its start
    std::uint64_t unused_success_ = 0;  // the same, until a failure or a retry follows it
    std::optional<clock_time> idle_since_;
    clock_time last_arrival_{};
    std::size_t returns_allowed_ = 0;
    clock_time rest_until_{};  // Failing set-aside messages get at most half of the time.

    // A success resets these.
    std::size_t new_failures_ = 0;  // of messages that had not failed before
    std::size_t probes_ = 0;
    bool outlasted_retry_ = false;  // Everything has failed for `retry_for`.
    bool has_struck_ = false;
    bool rolls_back_ = false;
    clock_time next_take_{};
    clock_time next_set_aside_{};
};

}  // namespace sluice::client::detail
