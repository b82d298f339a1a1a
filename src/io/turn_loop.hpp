// Schedules the turns of one connection on its I/O thread.
#pragma once

#include "io/cache_gap.hpp"
#include "io/deadline_queue.hpp"
#include "io/io_thread.hpp"
#include "io/wake_timer.hpp"

namespace sluice::io {

/// Compares the texts, so that the library also builds with -fno-rtti.
inline bool is_bad_alloc(std::exception const& e) noexcept
{
    return std::string_view{e.what()} == std::bad_alloc{}.what();
}

/// A turn repeats run_round() until nothing is left to do, and then sets one timer for all
/// deadlines. It never blocks. The owner derives from this class and supplies the protocol.
///
/// Promise: when any thread leaves a turn, has_work() is false or another turn is scheduled.
class turn_loop {
public:
    struct settings {
        int rounds_max = 64;  ///< in one turn, before the thread's other connections have theirs
        bool shared = false;  ///< other threads may take a turn, so each turn holds a lock
    };

    // ---- any thread

    io_thread& io() const noexcept { return *io_; }
    std::shared_ptr<io_thread> const& shared_io() const noexcept { return io_; }
    /// Schedules a turn, unless one is scheduled or running.
    void wake() noexcept
    {
        if (!scheduled_.load(std::memory_order_seq_cst)
            && !scheduled_.exchange(true, std::memory_order_seq_cst))
            post_turn();
    }
    bool in_turn() const noexcept;
    static bool in_any_turn() noexcept;
    /// An allocation has failed in code that cannot throw. Ends the connection whose turn it is on
    /// this thread. @returns false if there is none
    static bool fail_current_turn() noexcept;

    // ---- strand

    /// Keeps other threads out, for a look at the connection from outside a turn.
    std::unique_lock<std::mutex> lock_for_io_thread();
    clock_time now() const noexcept { return now_; }
    deadline_queue& deadlines() noexcept { return deadlines_; }
    void arm(timed& t, clock_time after) { deadlines_.arm(t, after, now_); }
    void disarm(timed& t) noexcept { deadlines_.disarm(t); }
    /// Runs `step` and then a turn. An exception ends this connection and no other.
    template <class Step>
    void enter(Step step)
    {
        if (in_turn())
            return step();
        begin_turn([&] {
            step();
            turn();
        });
    }
    /// Keeps an ended object until the turn is over, so that no caller outlives it.
    void retire(std::shared_ptr<void> ended)
    {
        net::detail::retry_allocation([&] { retired_.push_back(std::move(ended)); });
    }

protected:
    /// Marks that this thread is in the turn.
    class turn_guard {
    public:
        turn_guard(turn_loop& whose, std::unique_lock<std::mutex> lock) noexcept;
        turn_guard(turn_guard const&) = delete;
        turn_guard& operator=(turn_guard const&) = delete;
        ~turn_guard();

    private:
        turn_loop& whose_;
        turn_loop* const before_;
        std::unique_lock<std::mutex> lock_;
    };

    turn_loop(std::shared_ptr<io_thread> io, settings const& s);
    ~turn_loop() = default;

    /// Keeps the owner alive while a turn is scheduled.
    virtual std::shared_ptr<turn_loop> keep_alive() = 0;
    /// Comes before any other step of the I/O thread.
    virtual void continue_guest_turn() {}
    /// @returns true if it made progress
    virtual bool run_round() = 0;
    /// Whether a round would have something to do without further input, commands or time.
    virtual bool has_work() const noexcept = 0;
    /// Whether another thread has queued work, which it follows with wake().
    virtual bool has_queued_work() const noexcept { return false; }
    /// @returns when the next turn is due, apart from the deadlines
    virtual clock_time end_turn() = 0;
    /// The timer has expired and the deadlines have run. A turn follows.
    virtual void on_timer() = 0;
    /// Ends the connection. A turn follows.
    virtual void on_exception(std::exception const& e) = 0;
    /// Arranges a later on_exception(). @returns false if the owner cannot
    virtual bool report_out_of_memory() noexcept { return false; }

    /// Runs `step` as the first part of a turn. The caller must follow it with enter().
    template <class Step>
    void begin_turn(Step step)
    {
        scheduled_.store(true, std::memory_order_seq_cst);  // The turn takes what is queued now.
        turn_guard const guard{*this, lock_for_io_thread()};
        try {
            continue_guest_turn();
            step();
        } catch (std::exception const& e) {
            end_after(e);
        }
    }
    /// From any thread: the lock for a turn_guard, if no turn is scheduled or running.
    std::unique_lock<std::mutex> try_lock_if_idle() noexcept;
    /// From any thread that is in no turn: the same, even if a turn is scheduled.
    std::unique_lock<std::mutex> try_lock() noexcept { return {turn_mutex_, std::try_to_lock}; }
    /// Whether a deadline was armed that the timer does not cover yet.
    bool needs_timer() const noexcept { return deadlines_.next() < next_turn_; }
    /// The last step of a turn on another thread.
    void hand_over_work() noexcept
    {
        if (claim_remaining_work())
            post_turn();
    }
    /// Work has come from another thread during the turn. Its timeouts must not start before it
    /// did.
    void update_time() noexcept { now_ = read_clock(); }
    void cancel_timer() { timer_.cancel(); }

private:
    bool claim_remaining_work() noexcept;
    void post_turn() noexcept;
    void turn();
    void end_after(std::exception const& e);
    void set_timer(clock_time due);

    std::shared_ptr<io_thread> const io_;
    settings const settings_;

    // strand
    [[maybe_unused]] cache_gap after_constants_{};
    clock_time now_ = read_clock();
    deadline_queue deadlines_;
    wake_timer timer_;
    clock_time next_turn_ = clock_time::max();  // the timer's, as of the last turn
    std::vector<std::shared_ptr<void>> retired_;

    // any thread
    [[maybe_unused]] cache_gap after_strand_{};
    std::mutex turn_mutex_;
    std::atomic<bool> scheduled_{false};
};

}  // namespace sluice::io
