// Decides how long a close waits for the application code behind a gate.
#pragma once

#include "client/threads/gate.hpp"
#include "client/threads/logger.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <string_view>

namespace sluice::client::detail {

/// The caller polls. That costs nothing if no handler runs, and keeps handlers free of wake-ups.
///
/// A handler that is blocked in a Sluice call may be waiting for this very close, so the wait ends
/// early when only such handlers are left. A coroutine counts as blocked too while the waiting
/// thread keeps the application's loop from resuming it.
///
/// At the timeout, it interrupts the handlers, and gives those that can notice that `grace` to
/// return. It then abandons the coroutines that are left.
class handler_wait {
public:
    using duration = std::chrono::microseconds;

    /// The limits on waiting for a blocked handler: in one call, and in all its calls together.
    static constexpr std::chrono::milliseconds one_call_max{500};
    static constexpr std::chrono::milliseconds all_calls_max{3'000};
    static constexpr std::chrono::milliseconds grace{1'000};

    struct settings {
        std::chrono::milliseconds timeout{};  ///< for all rounds together
        std::thread::id except{};             ///< the caller's, if it blocks
        gate::code up_to = gate::code::handler;
        bool counts_queued = true;
        /// The first round also waits for a responder's replies, within all_calls_max, because a
        /// request is accepted only once its reply has an outcome.
        bool counts_replies = false;
        /// See container_core::application_loop().
        std::optional<boost::asio::any_io_executor> loop{};
    };

    handler_wait(std::shared_ptr<gate> of, settings how) : of_{std::move(of)}, how_{how} {}

    /// @returns the time to sleep before the next poll, or nothing if this round is over
    std::optional<duration> poll();
    /// A whole round on this thread.
    void wait_here();
    std::chrono::milliseconds time_left() const noexcept
    {
        return how_.timeout - std::chrono::floor<std::chrono::milliseconds>(spent_);
    }
    /// Later rounds wait at most this long together.
    void limit_to(std::chrono::milliseconds left) noexcept
    {
        how_.timeout -= std::max(time_left() - left, {});
    }
    /// Whether a handler other than the caller has been interrupted, or is still running after the
    /// last round has timed out.
    bool is_outlasted(std::thread::id caller) const noexcept;
    /// Logs it if the last round ended with a handler that had not returned.
    void report(logger& log, std::string_view what) const;
    /// The part of report() that says whether it has interrupted a handler.
    void report_interruption(logger& log, std::string_view what) const;

private:
    using clock = std::chrono::steady_clock;
    enum class result : std::uint8_t { returned, blocked, timed_out };
    struct round {
        clock::time_point began;
        duration pause{50};
        duration in_one_call{0};
        duration in_all_calls{0};
        std::uint64_t calls = 0;
    };

    gate::activity inspect(std::thread::id except) const noexcept;
    bool is_loop_stalled();
    std::nullopt_t end_round(result how);

    std::shared_ptr<gate> of_;
    settings how_;
    bool by_coroutine_ = gate::is_in_coroutine();
    std::optional<round> round_;
    std::weak_ptr<void> probe_;  // exists until the loop has run the function that holds it
    clock::duration spent_{};    // in earlier rounds
    result last_ = result::returned;
    bool has_interrupted_ = false;
};

}  // namespace sluice::client::detail
