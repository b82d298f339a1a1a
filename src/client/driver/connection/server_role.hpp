// What a connection that a listener has accepted needs from the server side.
#pragma once

#include <sluice/engine/event.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>

namespace sluice::client::detail {

/// Strand only, unless stated otherwise.
class server_role {
public:
    virtual ~server_role() = default;

    /// Receives the events that concern no single delivery, before the endpoints do.
    /// @returns true if it was a request of the peer, which needs no further handling
    virtual bool on_event(engine::event const& e) = 0;
    virtual void on_turn_end() = 0;
    /// @returns false if the I/O thread has to follow with on_turn_end()
    virtual bool on_guest_turn_end() = 0;
    virtual void on_closed() = 0;

    /// The widest default session window, in frames, that fits the connection's buffer.
    virtual std::uint32_t window_max() const noexcept = 0;
    /// Bytes in the inboxes of detached receivers, which no session lists any more. Any thread.
    virtual std::atomic<std::size_t>& detached_bytes() noexcept = 0;
};

}  // namespace sluice::client::detail
