// Finds the places where lines were left out of a log without a mark.
#pragma once

#include "tools/audit/report/frame.hpp"

#include <cstdint>
#include <deque>
#include <map>
#include <optional>

namespace sluice::tools::frame_log {

/// Counts the transfers of one connection ahead of the checker. No I/O.
///
/// A jump in the delivery-ids shows that lines are missing since the previous delivery. So does a
/// flow or disposition that counts more transfers than were logged, unless the next delivery-id
/// follows the last one: then nothing is missing, and the checker may report that frame.
///
/// Frames have increasing positions. Each is passed to add(), and some time later to judge().
class continuity {
public:
    static constexpr std::size_t channels_max = 2048;  ///< of both directions; others are ignored

    struct verdict {
        bool gap_before = false;  ///< counting must start anew with this frame
        bool doubtful = false;    ///< lines may be missing before it, so it proves no violation
    };

    void add(traced_frame const& frame, bool sent, std::uint64_t position);
    /// Lines are known to be missing.
    void forget() noexcept { counters_.clear(); }
    verdict judge(std::uint64_t position);
    /// Whether a delivery-id has repeated or gone back, which missing lines do not explain.
    bool went_back() const noexcept { return went_back_; }

    /// Whether a received frame replies to a begin or transfer that has not been added yet.
    bool is_early_reply(traced_frame const& frame) const;

private:
    using key = std::pair<bool, std::uint16_t>;  // sent, channel

    /// One direction of a session.
    struct counter {
        std::optional<std::uint16_t> peer_channel;
        std::optional<std::uint32_t> initial_id;  // until the first transfer
        std::optional<std::uint32_t> next_transfer;
        std::optional<std::uint32_t> next_delivery;
        std::uint32_t transfers_claimed = 0;  // beyond those that were logged
        std::uint32_t deliveries_claimed = 0;
        std::uint64_t last_position = 0;  // of a delivery's start, or else of the first frame
        bool multi_frame = false;         // delivery-ids do not show that continuations are missing
    };
    /// Lines are missing somewhere between two positions.
    struct doubt {
        std::uint64_t after = 0;
        std::uint64_t before = 0;
        std::optional<key> refutable_by;
    };

    void on_transfer(key k, transfer const& f, std::uint64_t position);
    void claim_transfers(key k, std::uint32_t next, std::uint64_t position);
    void claim_deliveries(key k, std::uint32_t last, std::uint64_t position);
    static std::uint32_t deliveries_beyond(counter const& c, std::uint32_t last) noexcept;

    std::map<key, counter> counters_;
    std::deque<doubt> doubts_;
    bool went_back_ = false;
};

}  // namespace sluice::tools::frame_log
