// Guesses from other messages whether a failing one is poison. `keep_failed` does not use it.
#pragma once

#include "client/state/failure_memory.hpp"
#include "client/state/outage_detector.hpp"

#include <optional>
#include <set>
#include <utility>

namespace sluice::client::detail {

/// What is known against one delivery. Its strikes are in the failure_history, which outlasts it.
struct poison_evidence {
    bool follows_success = false;  ///< a failure of this try is a strike
    bool begins_round = false;
    std::uint32_t rounds = 0;
    std::uint64_t round_since = 0;                ///< an event number
    std::optional<std::uint64_t> alternations{};  ///< the count at its first failure
};

/// Promise: two total outages make no message look like poison. A partial outage does.
///
/// A message is poison after any of these:
///  - Two *strikes*: failed tries that directly follow the success of a try which began after the
///    previous strike or the first failure. Each outage but the first causes at most one strike.
///  - Eight *rounds*: failed tries with any success between them. Where most messages are poison,
///    there are too few successes for strikes.
///  - In a full consumer, which gets no more successes: 32 *alternations* of success and new
///    failure since its first failure.
class poison_guess {
public:
    void on_success(std::uint64_t started) noexcept;
    void on_retry(poison_evidence& against, failure_history const& past,
                  outage_detector const& outage) noexcept;
    /// @pre `past` and `outage` have counted the failure
    void on_failure(poison_evidence& against, failure_history& past, outage_detector const& outage,
                    bool is_full) noexcept;

    /// A success ends a suspect's backoff: either the outage is over, or its next try is a strike.
    void add_suspect(message_slot message, failure_history const& past);
    void remove_suspect(message_slot message, failure_history const& past);
    std::optional<message_slot> suspect_to_try() const noexcept;

    static bool has_all_strikes(failure_history const& past) noexcept;
    /// False for every message while an outage seems to last.
    static bool is_poison(poison_evidence const& against, failure_history const& past,
                          outage_detector const& outage, bool is_full) noexcept;

private:
    /// The set-aside messages that still lack a strike, sorted by `suspect_since`.
    std::set<std::pair<std::uint64_t, message_slot>> suspects_;
    /// How often a message's first failure was the first such failure since the latest success. It
    /// only grows.
    std::uint64_t alternations_ = 0;
    /// The event number of the latest success, while a retry can still use it for a strike. That
    /// retry, or any failure, sets it to 0.
    std::uint64_t unused_success_ = 0;
    /// Whether a strike was given since the latest success, which allows only one.
    bool has_struck_ = false;
};

}  // namespace sluice::client::detail
