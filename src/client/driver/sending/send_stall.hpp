// Warns when a peer has held a sender's messages back for long.
#pragma once

#include "io/deadline_queue.hpp"

#include <sluice/engine/sender.hpp>

#include <cstdint>

namespace sluice::client::detail {

class link_core;

/// Logs one warning for each stall. A backlog that advances is no stall. Strand only.
class send_stall {
public:
    explicit send_stall(link_core& link) : link_{link} {}

    /// Called after the writes of a turn.
    void review(engine::sender const& of) noexcept
    {
        if (of.queued() > 0 || seen_.waits_for != obstacle::none) [[unlikely]]
            follow(of);
    }
    /// The engine's link goes.
    void stop() noexcept;

private:
    enum class obstacle : std::uint8_t { none, credit, session_window };
    struct position {
        obstacle waits_for = obstacle::none;
        std::uint32_t count = 0;  // changes whenever the peer lets something pass

        bool operator==(position const&) const = default;
    };

    static position position_of(engine::sender const& of) noexcept;
    void follow(engine::sender const& of) noexcept;
    void warn() const;

    link_core& link_;
    position seen_;
    io::timer timer_{[this] { warn(); }};
};

}  // namespace sluice::client::detail
