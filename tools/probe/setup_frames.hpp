// The open, begin and attach frames of a connection. A trace needs them long after they were sent.
#pragma once

#include "tools/audit/report/history.hpp"

#include <deque>
#include <functional>

namespace sluice::tools::probe {

/// A row for a frame that is shown without those that followed it.
sequence_row lone_row(traced_frame const& frame);
/// Inserts `row` in order of time, unless `rows` has its frame.
void show_row(sequence_diagram& rows, sequence_row const& row);

class setup_frames {
public:
    /// Beyond this, the oldest are forgotten.
    static constexpr std::size_t frames_max = 16'384;

    void add(traced_frame const& frame);

    /// Adds to `rows` the frames whose fields the finding's rule uses.
    sequence_diagram with_grounds(sequence_diagram rows, audit::finding const& finding) const;
    /// Adds to `rows` the latest attach frames with rcv-settle-mode second.
    sequence_diagram with_settle_modes(sequence_diagram rows) const;
    /// Of the sender that a receiver's flow refers to.
    std::uint32_t initial_delivery_count(audit::finding const& finding) const;

private:
    struct entry {
        sequence_row row{};
        std::string_view name{};
        std::uint16_t channel = 0;
        std::optional<std::uint16_t> remote_channel{};
        std::optional<std::uint32_t> handle{};
        std::size_t link = 0;  // a hash that both ends of a link share
        std::uint32_t initial_delivery_count = 0;
        bool settles_second = false;
    };

    entry const* latest(audit::direction from, std::function<bool(entry const&)> const& is) const;
    /// The frame of the side at fault, and that of the other side. Either may be null.
    std::array<entry const*, 2> grounds_of(audit::finding const& finding) const;

    std::deque<entry> entries_;  // the latest first
};

}  // namespace sluice::tools::probe
