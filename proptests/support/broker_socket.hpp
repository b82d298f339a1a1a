// Moves the bytes of one connection of the simulated broker between its stream and its engine.
#pragma once

#include "broker_manners.hpp"

#include <sluice/engine/connection.hpp>
#include <sluice/net/byte_stream.hpp>

#include <deque>
#include <functional>
#include <map>
#include <memory>

namespace sluice::prop {

class broker_socket {
public:
    broker_socket(std::unique_ptr<net::byte_stream> stream, broker_manners const& manners);

    /// A detach, or without a handle an end, that the engine is about to read.
    struct ending {
        std::size_t channel = 0;
        std::optional<handle> link{};
    };

    /// Calls `on_frame` after each frame. @returns false if the transport has ended
    bool read(engine::connection& to, engine::time_point now, std::function<void()> const& on_frame,
              std::function<void(ending)> const& before_ending);
    void write(engine::connection& from, engine::time_point now);
    /// Takes all that the engine has, also if the socket is full.
    void queue_all(engine::connection& from, engine::time_point now)
    {
        while (pull(from, now)) {}
    }

    /// Lets the engine write one frame beyond the client's window, by giving it a flow that the
    /// client has not written. @returns false while the engine has read a part of a frame
    bool widen_window(engine::connection& of, engine::session const& session,
                      engine::time_point now) const;

    bool is_flushed() const noexcept { return output_.empty(); }
    /// Whether the broker may start another message.
    bool has_room() const noexcept { return queues_ahead_ || is_flushed(); }
    /// The most frames that one incoming delivery has had.
    std::size_t delivery_frames_max() const noexcept { return delivery_frames_max_; }

private:
    /// Takes bytes up to the end of the current frame, and clears its echo flag if the broker
    /// ignores that. @returns how many
    std::size_t scan(std::span<std::byte> in);
    void count_frame();
    bool pull(engine::connection& from, engine::time_point now);
    void flush();

    std::unique_ptr<net::byte_stream> stream_;
    bool queues_ahead_;
    bool asks_for_window_;
    bool answers_echo_;
    bool is_broken_ = false;
    bytes input_;
    bytes scratch_;
    std::deque<bytes> output_;
    std::size_t written_ = 0;  // of the first buffer

    bytes frame_start_;        // of the incoming frame: enough for a transfer's fields
    std::size_t scanned_ = 0;  // bytes of that frame
    std::map<std::pair<std::size_t, std::uint32_t>, std::size_t> frames_;  // by channel and handle
    std::size_t delivery_frames_max_ = 0;
    std::optional<ending> ending_;  // if scan() has just completed one
};

}  // namespace sluice::prop
