// How many frames may be in flight to a session that receives streamed deliveries. [2.5.6]
#pragma once

#include <sluice/engine/options.hpp>

#include <array>
#include <optional>

namespace sluice::engine::detail {

/// Frames in flight beyond what fills the line only queue in socket buffers, ahead of the session's
/// other messages. The window is therefore a minimum in bytes plus three round trips of traffic.
///
/// The round trip is the time from extending the window to the first frame that needs the
/// extension. That includes the queue, so now and then a *probe* lets the window run almost empty.
///
/// Pure state machine.
class stream_window {
public:
    /// @param next the id of the next frame to arrive, here and below
    stream_window(std::size_t bytes_min, transfer_id next, time_point now) noexcept;

    /// A frame of a streamed delivery, before on_frame().
    void on_streamed(std::size_t size, time_point now) noexcept;
    void on_frame(transfer_id next, time_point now) noexcept;
    /// The window that ended at `edge` has been extended.
    void on_extended(transfer_id edge, time_point now) noexcept;

    /// Whether nothing has been streamed for a second.
    bool is_idle(time_point now) const noexcept;
    /// The window to advertise when `left` frames remain of the previous one.
    std::uint32_t frames(std::int32_t left, std::uint32_t capacity) const noexcept;
    /// A flow is due when no more than this remains.
    std::int32_t renewed_at(std::uint32_t capacity) const noexcept;

    bool operator==(stream_window const&) const = default;

private:
    struct extension {
        transfer_id edge;
        time_point at;

        bool operator==(extension const&) const = default;
    };

    std::uint32_t frames_min() const noexcept;
    std::uint32_t size(std::uint32_t capacity) const noexcept;
    bool probes() const noexcept;
    void measure_rates(transfer_id next, time_point now) noexcept;

    /// The least size of the window, in bytes. Nothing is narrowed until as much was streamed.
    std::size_t bytes_min_;
    /// The payload bytes of all streamed frames so far.
    std::uint64_t streamed_bytes_ = 0;
    /// The largest streamed payload so far, in bytes. It converts bytes_min_ to frames.
    std::size_t frame_size_ = 1;
    /// When the latest streamed frame arrived, or else when this object was made.
    time_point last_streamed_;

    /// The extension of the window that is being timed. The first frame beyond its old edge yields
    /// a sample of the round trip, and ends it.
    std::optional<extension> timed_;
    /// The samples since the latest probe began. It wraps at 32, and at 0 the next is a probe.
    unsigned samples_ = 0;
    /// The shortest times since the latest probe, and between it and the one before.
    std::array<time_point, 2> round_trips_{(time_point::max)(), (time_point::max)()};

    /// The id of the first frame that the next measurement of the rates counts. Each sample of the
    /// round trip ends one measurement and begins the next.
    transfer_id measured_from_;
    /// When that measurement began.
    time_point measured_since_;
    /// How many of its frames belong to streamed deliveries.
    std::uint32_t streamed_frames_ = 0;
    /// All frames per millisecond. It rises at once, and falls by at most a quarter per sample.
    double rate_ = 0;
    /// As rate_, for the frames that are not streamed.
    double other_rate_ = 0;
};

}  // namespace sluice::engine::detail
