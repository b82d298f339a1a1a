// What a command has learnt about the messages in its source.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

namespace sluice::tools {

/// What a browser saw in the source.
struct source_listing {
    std::vector<std::uint64_t> fingerprints{};  ///< in the queue's order
    bool is_whole = false;                      ///< it seems to have reached the end of the queue
    bool may_be_cut = false;                    ///< but the broker may have ended it early
    std::uint64_t allowance = 0;                ///< for messages that will overtake the listed ones
    bool is_outrun = false;                     ///< they come faster than they move
    /// It has a message that was there at the first listing, but not in the previous one. This is
    /// found out only from the third listing on, and only if the previous one may have been a page.
    bool has_old = false;
};

/// What the broker says about the source.
struct source_report {
    bool answered = true;                            ///< if not, a later request may succeed
    std::optional<std::uint64_t> ready{};            ///< unset: this broker does not tell
    std::optional<std::uint64_t> other_consumers{};  ///< a lost link of ours is one
    bool is_estimate = false;                        ///< browsed with the filter; may be too low
    std::optional<source_listing> listing{};         ///< of a count by browsing
    bool orders_by_priority = false;  ///< so new messages can take the place of counted ones
};

}  // namespace sluice::tools
