// The evidence that a source is empty, as a state machine without I/O.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>

namespace sluice::client::detail {

/// Decides when to drain a source, and what the drain has shown.
///
/// Promises, tested on generated cases in tests/client/empty_check_test.cpp:
///  1. is_empty() means that the last drain was answered, and that nothing has arrived and no link
///     was lost since it began.
///  2. From a broker that answers early, after a loss, and after a drain without an answer, such
///     drains span more than a second.
///  3. A source that answers every drain without a message is found empty.
class empty_check {
public:
    using time_point = std::chrono::steady_clock::time_point;

    struct rules {
        bool drains_early = false;  ///< the broker can answer a drain while it has messages
        bool reconnects = false;
    };

    explicit empty_check(rules r) : rules_{r} {}

    /// @pre the source has credit @returns whether to start a drain, which needs on_drained()
    bool begin();
    /// @pre every message that arrived before the drain's end has been reported
    void on_drained(bool answered, time_point now);
    /// A message, or part of one, has arrived.
    void on_traffic();
    void on_lost();

    bool is_empty() const noexcept { return state_ == state::empty; }
    bool was_lost() const noexcept { return was_lost_; }
    /// The broker does not answer drains, so further ones are useless.
    bool is_unanswered() const noexcept;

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
    std::optional<time_point> empty_since_;  // the first of consecutive empty drains
    unsigned unanswered_ = 0;
    bool was_lost_ = false;
};

}  // namespace sluice::client::detail
