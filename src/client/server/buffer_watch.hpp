// Limits the incomplete and unread messages of one of a listener's connections.
#pragma once

#include "client/state/io_names.hpp"
#include "io/deadline_queue.hpp"

#include <atomic>
#include <cstdint>

namespace sluice::client::detail {

class connection_core;
class listener_core;

/// Above its own limit the connection stops reading, so that TCP slows the sender down. It closes
/// if the application then takes nothing, or if it adds to an excess of the whole listener.
/// Strand only, unless stated otherwise.
class buffer_watch {
public:
    buffer_watch(connection_core& owner, listener_core& listener) noexcept
        : owner_{owner}, listener_{listener}
    {
    }

    /// Bytes in the inboxes of detached receivers, which no session lists any more. Any thread.
    std::atomic<std::size_t>& detached_bytes() noexcept { return detached_bytes_; }
    /// At the end of each turn.
    void check();
    void on_closed();

private:
    void pause(bool has_shrunk);
    void resume();
    void close(std::size_t held, std::size_t limit, char const* where);

    connection_core& owner_;
    listener_core& listener_;
    std::atomic<std::size_t> detached_bytes_{0};
    std::size_t held_ = 0;          // as the listener knows it
    std::uint64_t checked_at_ = 0;  // bytes received
    bool paused_ = false;
    clock_time shrunk_at_{0};
    timer next_check_{[] {}};  // causes a turn, because taking a message does not
};

}  // namespace sluice::client::detail
