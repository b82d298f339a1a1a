// The evidence that a source is empty, as a state machine without I/O.
#pragma once

#include <sluice/export.hpp>

#include <chrono>
#include <cstdint>
#include <optional>

namespace sluice::client::detail {

/// Decides when to drain a source, and what the drain has shown. Exported for `sluice move`.
///
/// Promises, tested on generated cases in tests/client/empty_check_test.cpp:
///  1. is_empty() means that the last drain was answered, and that nothing has arrived and no link
///     was lost since it began. If the broker cannot drain, a period of silence takes its place.
///  2. From a broker that answers early, after a loss, and after a drain without an answer, such
///     drains span more than a second.
///  3. A source that answers every drain without a message is found empty.
class SLUICE_EXPORT empty_check {
public:
    using time_point = std::chrono::steady_clock::time_point;

    struct rules {
        bool drains_early = false;  ///< the broker can answer a drain while it has messages
        bool cannot_drain = false;
        bool reconnects = false;
        std::chrono::milliseconds silence{0};  ///< before a drain, or in place of it
    };

    empty_check(rules r, time_point now) : rules_{r}, quiet_since_{now} {}

    /// @pre the source has credit @returns whether to start a drain, which needs on_drained()
    bool begin(time_point now);
    /// @pre every message that arrived before the drain's end has been reported
    void on_drained(bool answered, time_point now);
    /// A message, or part of one, has arrived.
    void on_traffic(time_point now);
    void on_lost();
    /// Until now the source had no chance to deliver.
    void restart_silence(time_point now) noexcept { quiet_since_ = now; }
    /// Requires one more drain.
    void repeat() noexcept;
    /// Discards what the finished drains have shown.
    void forget() noexcept;

    bool is_idle() const noexcept { return state_ == state::idle; }
    bool is_empty() const noexcept { return state_ == state::empty; }
    bool is_draining() const noexcept { return !is_idle() && !is_empty(); }
    bool was_lost() const noexcept { return was_lost_; }
    /// The broker does not answer drains, so further ones are useless.
    bool is_unanswered() const noexcept;
    time_point quiet_since() const noexcept { return quiet_since_; }

private:
    enum class state : std::uint8_t {
        idle,
        quiet,         ///< a drain is running, and nothing has happened
        inconclusive,  ///< a drain is running, and something arrived or the link was lost
        empty,
    };

    void disturb() noexcept;

    rules rules_;
    state state_ = state::idle;
    time_point quiet_since_;
    std::optional<time_point> empty_since_;  // the first of consecutive empty drains
    unsigned unanswered_ = 0;
    bool was_lost_ = false;
};

}  // namespace sluice::client::detail
