// Sizes a receiver's prefetch from the round trip and the application's rate.
#pragma once

#include <sluice/export.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

namespace sluice::engine {

/// The bounds of a prefetch_controller's window.
struct prefetch_limits {
    std::uint32_t messages_min = 0;
    std::uint32_t messages_max = 65'536;
    /// At the size of recent messages. One message may always come, whatever its size.
    std::size_t bytes_max = std::size_t{64} << 20;
};

/// A receiver at one moment.
struct prefetch_observation {
    std::chrono::microseconds now{};
    std::uint64_t arrived = 0;  ///< messages, in total
    std::uint64_t arrived_bytes = 0;
    std::uint32_t credit = 0;  ///< receiver::credit()
    std::uint32_t queued =
        0;  ///< messages that have arrived and that the application has not taken
    std::size_t queued_bytes = 0;
    bool waiting = false;       ///< the application wants a message, and none is queued
    bool partial = false;       ///< receiver::is_mid_delivery(); that message has not arrived
    std::uint32_t waiters = 1;  ///< how many messages the application could start on at once
};

/// Keeps just enough messages coming for the application not to wait: about twice what it takes in
/// one round trip. The window counts credit and queued messages, not those that the application
/// holds. At a window of 0, one message is requested for each worker that waits.
///
/// The round trip is the time from granting credit to the first message that needs it, so no echo
/// is required. An empty queue also makes that time long. A longer time therefore counts only while
/// messages queue up here, or after a trial has shown that a larger window raises the rate.
///
/// Pure state machine. Distinct objects: safe to use concurrently. Shared object: unsafe.
class SLUICE_EXPORT prefetch_controller {
public:
    using duration = std::chrono::microseconds;

    explicit prefetch_controller(prefetch_limits limits = {}) noexcept;

    /// Call it after messages have arrived or were taken, and when the application begins to wait.
    /// @returns the value for receiver::set_credit(), if credit is due. It is below the current
    ///     credit only if messages have become so large that bytes_max would be exceeded twice
    ///     over.
    std::optional<std::uint32_t> update(prefetch_observation const& o) noexcept;
    /// Discards the measurement in progress, after a pause or a reconnect.
    /// @param round_trip of the attach, if it was measured
    void restart(std::optional<duration> round_trip = std::nullopt) noexcept;
    /// The credit is being drained. The measurement of the rate continues.
    void on_drain() noexcept { probe_.reset(); }
    /// Lowers the window, but not below 1. The caller withdraws the credit beyond it.
    /// @param need the messages that the application takes in one round trip
    void shrink_to(double need) noexcept;

    std::uint32_t window() const noexcept { return window_; }
    /// The estimate; 0 before the first measurement.
    duration round_trip() const noexcept { return duration{static_cast<duration::rep>(trip_)}; }
    /// How long recent credit took to bring a message. An empty queue makes it exceed round_trip().
    duration credit_cycle() const noexcept;
    /// The most waiters that were seen.
    std::uint32_t workers() const noexcept { return workers_; }
    /// How long the application has waited while credit was on its way, in total.
    duration credit_wait() const noexcept { return credit_wait_; }
    /// The mean size of recent messages, in bytes.
    std::size_t message_size() const noexcept { return static_cast<std::size_t>(size_); }

private:
    /// The messages that the application took over some time.
    struct period {
        duration length{};
        duration idle{};  ///< the mean of all workers
        std::uint64_t taken = 0;
    };
    /// A grant whose first message has not arrived.
    struct probe {
        duration granted;
        std::uint64_t limit_before;
        bool waited = false;  ///< the application has waited since
    };
    /// Tests whether the window is what keeps the application waiting.
    struct trial {
        std::uint32_t window_before;
        double trip;
        period before;
    };

    void account(prefetch_observation const& o) noexcept;
    void on_sample(double trip, bool sender_was_ahead) noexcept;
    void on_period(period const& p) noexcept;
    void consider_trial(period const& p) noexcept;
    void judge_trial(period const& p) noexcept;
    bool extend_evidence(period const& p) noexcept;
    void resize(double wanted) noexcept;
    std::optional<std::uint32_t> credit_due(prefetch_observation const& o) noexcept;

    prefetch_limits limits_;
    /// How many messages may be on credit or queued, together. resize() changes it, mostly at the
    /// end of a period; restart() undoes a trial.
    std::uint32_t window_;
    /// The largest number of waiters in any observation so far.
    std::uint32_t workers_ = 1;
    /// The moving mean of the size of about the last 16 messages, in bytes; 0 before the first.
    double size_ = 0;
    /// The estimate of the round trip, in microseconds; 0 before the first measurement. Samples
    /// that on_sample() trusts move it, as does a trial that has helped. restart() can set it.
    double trip_ = 0;
    /// The moving mean of all samples, trusted or not, in microseconds.
    double raw_trip_ = 0;
    /// The latest sample, in microseconds; 0 if there is none since restart() was given a time.
    double last_trip_ = 0;
    /// The total time for which the application has waited within one round trip after a timed
    /// grant. It only grows.
    duration credit_wait_{};
    /// The previous observation, against which update() measures; absent after restart().
    std::optional<prefetch_observation> last_;
    /// The grant that is being timed. The first message that needs its credit yields a sample of
    /// the round trip and ends it; a drain or lowered credit ends it without one.
    std::optional<probe> probe_;
    /// The measurement of the rate that is in progress. It runs from one take to another, for at
    /// least a credit_cycle(), and is absent until the application first takes a message.
    std::optional<period> period_;
    /// Whether the application waited for more than a tenth of the latest period.
    bool starved_ = true;
    /// Set when the window grows. The next period is then not judged, because new credit needs a
    /// round trip to show its effect.
    bool settling_ = false;
    /// The latest period's need, in messages per round trip, if it was far below the window.
    /// on_period() acts on that only after two such periods in a row.
    std::optional<double> low_;
    /// Present while the window is enlarged on trial, until judge_trial() keeps or undoes that.
    std::optional<trial> trial_;
    /// The sum of the periods that speak for a trial, or that have passed during one. It is emptied
    /// when a trial begins or ends, and, outside a trial, when the application is not starved.
    period evidence_;
    /// The factor by which the next trial needs more evidence than the first. It doubles with each
    /// trial that fails, and returns to 1 after one that helps, or at restart().
    unsigned trial_patience_ = 1;
};

}  // namespace sluice::engine
