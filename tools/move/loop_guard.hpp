// Limits a move to the backlog that it found, on a broker that reports no queue length.
#pragma once

#include "tools/common/source_report.hpp"

#include <cstddef>
#include <cstdint>
#include <unordered_map>

namespace sluice::tools {

/// The move alternates between listing the source and taking what was listed. It does no I/O.
///
/// Promises, tested through move_plan and in tests/tools/queue_in_use_test.cpp:
///  1. `finished` means that a listing was whole, and that its messages have been taken.
///  2. If the first listing is whole and the queue keeps its order, no message is taken twice.
///  3. A loop ends, unless no listing is whole and its messages have duplicates.
///  4. Beside a producer it ends if the listings are whole, whatever the priorities.
///  5. If the broker shows only a page of a fixed size, `finished` means that the whole backlog was
///     taken, unless its messages have duplicates, new ones overtake them, or they exceed
///     remembered_max.
///  6. Beside a producer it takes no page after the second that has only new messages.
class loop_guard {
public:
    static constexpr std::size_t remembered_max = 1 << 18;

    struct ruling {
        enum class kind : std::uint8_t { take, finished, unsure, overtaken };
        kind what = kind::take;
        std::uint64_t count = 0;
    };

    struct rules {
        bool loop_is_likely = false;  ///< ends a move of identical messages too
        bool has_count = false;       ///< which limits the move, so new messages are wanted too
        bool drains_early = false;    ///< so one whole listing is not enough
    };

    explicit loop_guard(rules r) : rules_{r} {}

    /// @pre as many messages were taken as the previous ruling said
    ruling on_listing(source_listing const& listing);
    void on_taken(std::uint64_t fingerprint);
    /// After a reconnect, whose redeliveries would look like a loop.
    void forget_taken();
    bool has_untaken() const;
    bool is_active() const noexcept { return !listed_.empty(); }

private:
    struct record {
        std::uint64_t listing = 0;  // the latest that had it
        bool is_taken = false;
        bool has_twin = false;  // so seeing it again proves nothing
    };

    ruling after_whole(source_listing const& listing);
    ruling pursue_backlog(source_listing const& listing);
    void set_backlog(source_listing const& listing);
    ruling before_whole(source_listing const& listing) const;
    void remember(source_listing const& listing);

    rules rules_;
    bool has_taken_whole_ = false;
    bool has_looked_again_ = false;  // so a message that no listing had is new
    bool was_empty_ = false;
    std::uint64_t nearest_end_ = 0;  // the lowest position of the backlog's last message
    unsigned pursuits_ = 0;          // since then, or since one of its messages was taken
    std::unordered_map<std::uint64_t, std::uint64_t> backlog_;  // how many are yet to be taken
    bool may_be_cut_ = false;
    std::uint64_t listings_ = 0;
    std::unordered_map<std::uint64_t, record> listed_;
};

}  // namespace sluice::tools
