// Who floods is not read from for a moment after each turn: the thread's other connections have
// theirs between them.
#pragma once

#include "io/deadline_queue.hpp"

#include <sluice/engine/event.hpp>

#include <algorithm>
#include <cstdint>

namespace sluice::io {

/// Of one connection; on its strand. A turn is one read and what it causes.
class flood_brake {
public:
    /// @returns how many octets to read, `size` at most
    std::size_t begin(std::size_t size) noexcept
    {
        events_ = 0;
        asked_for_ = 0;
        return asks_much_ ? std::min(size, short_turn) : size;
    }
    void count(engine::event_kind kind) noexcept
    {
        ++events_;
        asked_for_ += kind == engine::event_kind::link_requested
                      || kind == engine::event_kind::session_requested;
    }
    /// @param frames that came in this turn
    void end(std::uint64_t frames, clock_time now) noexcept
    {
        asks_much_ = asked_for_ > (asks_much_ ? endpoints_a_short_turn : endpoints_a_turn);
        if (asks_much_ || (frames > idle_frames && events_ < frames / 4))
            rests_until_ = now + rest;
    }
    /// Not to be read from before.
    clock_time rests_until() const noexcept { return rests_until_; }

private:
    static constexpr clock_time rest{2};  // less what is over of the clock's millisecond
    static constexpr std::uint64_t idle_frames = 256;  // of more, a quarter has to bring something
    // A link costs far more than the octets that ask for it: after many in a turn, turns are short.
    static constexpr unsigned endpoints_a_turn = 32;
    static constexpr unsigned endpoints_a_short_turn = 2;
    static constexpr std::size_t short_turn = 4'096;  // octets

    /// How many events the engine has reported since begin().
    std::uint64_t events_ = 0;
    /// How many of them were the peer's requests for a session or a link.
    unsigned asked_for_ = 0;
    /// Whether the previous read brought too many such requests. The next read is then short.
    bool asks_much_ = false;
    /// The connection is not read before this time. end() moves it when the peer floods.
    clock_time rests_until_{0};
};

}  // namespace sluice::io
