// A TCP relay on 127.0.0.1 with a hook for each chunk that it forwards.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>

namespace sluice::test {

/// Forwards connections from port() to a server, on a thread of its own. Hooks run on that thread.
class relay {
public:
    enum class origin { client, server };
    enum class fault { none, half_close, cut, reset };

    /// What to do with the start of a chunk, in this order. The hook is called again for the rest.
    struct step {
        std::chrono::microseconds pause{0};
        std::size_t forward_bytes = 0;
        fault then = fault::none;
    };

    /// The hooks of one connection. Each is optional.
    struct hooks {
        std::function<step(origin, std::span<std::byte const>)> on_chunk{};
        std::function<void()> on_reset{};  ///< by reset_all()
        std::function<void(bool orderly)> on_end{};
    };

    struct options {
        std::string host = "127.0.0.1";
        std::uint16_t port = 0;
        /// Added to the path, without limiting its bandwidth.
        std::chrono::microseconds round_trip{0};
        std::size_t chunk_max_bytes = std::size_t{256} << 10;
        std::function<hooks()> on_connection{};
    };

    explicit relay(options settings);
    ~relay();

    std::uint16_t port() const noexcept;
    /// While this is set, new connections are accepted and closed at once.
    void set_shut(bool shut) noexcept;
    /// Resets the client's side of every connection now, and the server's side after the delay.
    void reset_all(std::chrono::milliseconds server_delay = {});
    /// Joins the thread, and calls on_end for the connections that are still open.
    void stop();

private:
    class core;
    std::unique_ptr<core> core_;
};

}  // namespace sluice::test
