// Decides which message is tried next, and what becomes of one that fails.
#pragma once

#include "client/retries/held_messages.hpp"
#include "client/retries/look_ahead.hpp"
#include "client/retries/order_wait.hpp"
#include "client/retries/retry_pace.hpp"

namespace sluice::client::detail {

/// Where a message is after a failed try.
enum class custody : std::uint8_t {
    here,
    in_log,       ///< here, and its source is a stream or is browsed
    presettled,   ///< here, and it cannot go back
    consumed,     ///< the handler has accepted or rejected it
    rolled_back,  ///< it has gone back, which can cost a delivery
    released,     ///< the same on purpose, which uses no attempt
    modified,     ///< the same, and the program calls it a failure
    withdrawn,    ///< the broker has taken back this one delivery
    lost,         ///< with all others, so the broker's order decides again
};

/// What becomes of a message after a failed try. After all but `keep`, its slot is free.
enum class failure_verdict : std::uint8_t { keep, reject, give_back, gone };

/// The state machine of docs/guides/failures.md, without threads, clock or link. Its promises are
/// the ten sentences of that page, and proptests/client/retry_sentences.cpp tests each.
class retry_queue {
public:
    using slot = message_slot;

    struct arrival {
        std::size_t size = 0;
        clock_time arrived{};  ///< in the prefetch
        std::optional<std::string_view> group{};
        std::optional<message_identity> identity{};  ///< required if needs_identity()
        bool can_return = true;                      ///< the broker would deliver it again
        /// It is the message that runs in its group, which has gone back during that try.
        bool repeats_running = false;
    };
    enum class action : std::uint8_t {
        wait,     ///< for an event or deadline()
        take,     ///< call on_arrival() or on_no_message()
        run,      ///< try the message, and report the result
        release,  ///< call on_taken_back(), and release it
        reject,   ///< its slot is free
    };
    struct step {
        action what = action::wait;
        slot message = 0;
    };

    explicit retry_queue(retry_rules const& rules);

    step next(clock_time now);
    /// When next() may have more to do without an event; later than `now`, or `never_due`.
    clock_time deadline(clock_time now) const;
    /// @returns `run`, or `wait` if the message is held
    step on_arrival(arrival const& message, clock_time now);
    /// @returns whether next() has more to do
    bool on_no_message(clock_time now);
    /// While it is true, next() only waits.
    void set_halted(bool is_halted) noexcept
    {
        is_halted_ = is_halted;
        if (!is_halted)
            return;
        looking_since_ = never_due;
        order_.on_halt();
    }

    /// How many messages may arrive before one that goes back now.
    void set_prefetched(std::size_t count) noexcept { prefetched_ = count; }

    // ---- the results of `run`

    void on_success(slot message, clock_time now);
    /// It was rejected or refused, which is neither a success nor a failure.
    void on_declined(slot message, clock_time now);
    /// @param started when the try began, if that was later than the step `run`
    failure_verdict on_failure(slot message, message_identity identity, custody where,
                               clock_time now, std::optional<clock_time> started = {});
    /// A transaction has rolled back after on_success(). @param past history() before that
    void on_late_rollback(message_identity const& identity, failure_history past, clock_time now);

    // ---- a held or running message goes back without a try

    /// Its group does not wait for it, because it has expired or the link has ended.
    void on_lost(slot message, clock_time now);
    /// Its group waits for it.
    void on_taken_back(slot message, message_identity const& identity, clock_time now);

    // ---- with retry_rules::unknown_workers, first tries start without a step

    /// Adds a message that the program has, as if its step had been `run`.
    slot adopt(arrival const& message, failure_history const& past, clock_time now);
    /// In answer to `take`: the program may have one more new message.
    void on_room_made(clock_time now) noexcept { pace_.on_first_try(now); }
    /// Undoes the step `run` of a retry that has not begun.
    void on_postponed(slot message);
    /// Of a message that has no slot.
    void on_other_success() noexcept { pace_.on_success(); }

    // ---- state

    retry_rules const& rules() const noexcept { return rules_; }
    failure_memory& memory() noexcept { return memory_; }
    held_messages const& held() const noexcept { return held_; }
    /// It stays readable until the next arrival.
    failure_history const& history(slot message) const { return held_[message].past; }
    std::size_t running() const noexcept { return running_; }
    bool is_running(slot message) const
    {
        auto const at = held_.stage_of(message);
        return at == held_messages::stage::trying || at == held_messages::stage::retrying;
    }
    bool is_in_run() const noexcept { return pace_.is_in_run(); }
    bool needs_identity() const noexcept
    {
        return !memory_.empty() || held_.places() > 0 || pace_.is_in_run();
    }
    /// Whether it is at a limit, other than the look-ahead behind healthy messages.
    bool is_full() const noexcept { return held_.count() > 0 && is_at_limit(); }
    /// Whether a limit or a failed message keeps it from taking messages.
    bool is_blocked(clock_time now) const noexcept { return now < order_.until() || is_full(); }
    /// For how many messages it should ask at once.
    std::size_t wanted(clock_time now) const noexcept
    {
        if (is_halted_ || pace_.is_braking() || is_blocked(now))
            return 1;
        auto const free = rules_.workers - running_;
        return rules_.ramps ? std::min(free, look_ahead_.room(held_.behind_healthy())) : free;
    }
    /// See look_ahead::prefetch_max().
    std::size_t prefetch_max(clock_time round_trip, clock_time now) noexcept
    {
        return held_.behind_failed() + held_.behind_healthy() == 0
                   ? SIZE_MAX
                   : look_ahead_.prefetch_max(held_.behind_failed() > 0, round_trip, now);
    }

private:
    using stage = held_messages::stage;

    std::optional<step> next_held(clock_time now);
    clock_time next_retry() const noexcept;
    clock_time next_release() const noexcept;
    bool is_at_limit() const noexcept;
    bool has_free_worker() const noexcept
    {
        return running_ < rules_.workers || rules_.workers == retry_rules::unknown_workers;
    }
    bool is_spent(failure_history const& past) const noexcept
    {
        return rules_.attempts_max != 0 && past.attempts >= rules_.attempts_max;
    }
    clock_time next_first_try() const noexcept
    {
        return std::max(pace_.next_first_try(), order_.until());
    }

    void join_group(slot message, arrival const& facts, clock_time now);
    bool try_hold(slot message, clock_time now);
    step start_first_try(slot message, clock_time now);
    void end_try(slot message) noexcept;
    void count_failure(failure_history& past, message_identity const& identity, custody where,
                       clock_time now) const;
    failure_verdict place_failed(slot message, custody where, bool was_kept, clock_time now);
    void keep(slot message, bool was_kept, clock_time now);
    void send_away(slot message, clock_time now);
    bool stop_awaiting(clock_time seen_until, clock_time now);
    void remove(slot message, clock_time now);

    retry_rules rules_;
    failure_memory memory_;
    held_messages held_;
    retry_pace pace_;
    order_wait order_;
    look_ahead look_ahead_;
    /// How many tries are between the step `run` and their result.
    std::size_t running_ = 0;
    /// Since when it has looked in vain for a message that a group awaits. An arrival ends that.
    clock_time looking_since_ = never_due;
    std::size_t prefetched_ = 0;
    /// How many messages may wait behind failed ones while a group awaits the latest returned one.
    std::size_t reach_ = 0;
    bool is_halted_ = false;
};

}  // namespace sluice::client::detail
