// Decides whether a connection can really have repeated a series of frames.
#pragma once

#include "tools/audit/log/clock.hpp"
#include "tools/audit/log/format.hpp"

#include <cstdint>
#include <map>
#include <tuple>

namespace sluice::tools::frame_log {

/// One connection's part of a block of lines that occurs twice in a row. No I/O.
///
/// A healthy connection can repeat heartbeats, a flow, parts of a large message, and the whole life
/// of a link or session. A repeated handshake can be another connection's, unless exact times
/// agree.
class repeated_frames {
public:
    void add(frame_line const& line);

    bool has_handshake() const noexcept { return has_handshake_; }
    /// @param follows_doubled_line decides where the lines could be either
    bool is_copy(bool follows_doubled_line) const;

private:
    log_clock clock_;
    /// Starts minus ends, by direction, channel, and handle or -1 for the session.
    std::map<std::tuple<bool, std::uint16_t, std::int64_t>, int> endpoints_;
    int flows_ = 0;
    bool has_handshake_ = false;
    bool has_message_part_ = false;
    bool has_unique_frame_ = false;  // within the life of its session
};

}  // namespace sluice::tools::frame_log
