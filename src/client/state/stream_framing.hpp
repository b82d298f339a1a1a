// Decides how many of a streamed body's buffered bytes go into the next frame.
#pragma once

#include "client/state/peer_profile.hpp"

#include <algorithm>
#include <cstddef>

namespace sluice::client::detail {

/// A state machine without I/O or a clock. Promises, tested in proptests/client/slow_lines.cpp:
///  1. Each write is sent at once, unless the peer limits a delivery's frames.
///  2. Such a peer gets only full frames, or full buffers, after the first `prompt_frames`.
///  3. A full buffer and a finished body never wait.
class stream_framing {
public:
    static constexpr unsigned prompt_frames = 1'000;

    struct buffer {
        std::size_t size = 0;
        std::size_t capacity = 0;  ///< at least 2
        bool is_complete = false;  ///< no more bytes will come
    };

    /// @param room what the current frame can still take
    /// @returns the bytes to add to it; 0 ends the frame, and the next waits for wanted()
    std::size_t take(buffer const& from, std::size_t room, peer_profile const& peer) noexcept
    {
        std::size_t const kept = peer.refuses_empty_transfer ? 1 : 0;
        auto const fills = peer.limits_delivery_frames && frames_ == prompt_frames;
        wanted_ = std::min((fills ? room : 1) + kept, from.capacity);
        auto const is_ready = from.is_complete || from.size >= wanted_;
        auto const taken = is_ready ? std::min(room, from.size - (from.is_complete ? 0 : kept)) : 0;
        if (taken == room || (taken == 0 && is_in_frame_))
            frames_ = std::min(frames_ + 1, prompt_frames);
        is_in_frame_ = taken > 0 && taken < room;
        return taken;
    }
    /// How many buffered bytes are worth another take().
    std::size_t wanted() const noexcept { return wanted_; }

private:
    /// How many frames of this body have ended. It stops counting at prompt_frames.
    unsigned frames_ = 0;
    /// Whether the latest take() added bytes to a frame and left room in it.
    bool is_in_frame_ = false;
    /// How many buffered bytes the latest take() needed in order to send any.
    std::size_t wanted_ = 0;
};

}  // namespace sluice::client::detail
