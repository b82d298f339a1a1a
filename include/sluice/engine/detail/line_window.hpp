// How many frames a session lets a peer queue ahead of its answers. [2.5.6]
#pragma once

#include <sluice/engine/options.hpp>

#include <algorithm>
#include <utility>

namespace sluice::engine::detail {

/// The window is one frame for each message of credit, plus a minimum in bytes, plus twice what
/// has arrived in the last second. Promises, tested in proptests/client/slow_lines.cpp:
///  1. Messages of one frame never wait for it.
///  2. Only the credit and the line's speed decide how long an answer waits behind large messages.
///
/// Pure state machine. `credit` is that of all the session's receivers, `capacity` the full window,
/// and `left` what remains of the stated one.
class line_window {
public:
    /// Which flow extends the window for a receiver's credit.
    enum class extension : std::uint8_t { none, this_flow, session_flow };

    line_window(std::size_t bytes_min, std::uint32_t frame_size_max) noexcept
        : bytes_min_{bytes_min}, frame_size_max_{frame_size_max}
    {
    }

    /// @param more its delivery continues, so the peer makes no larger frame
    /// @returns whether a session flow has to restart the links; see on_link_flow()
    bool on_frame(std::size_t size, bool more, time_point now) noexcept
    {
        if (now - since_ >= period) [[unlikely]] {
            bytes_before_ = now - since_ < 2 * period ? bytes_ : 0;
            bytes_ = 0;
            since_ = now;
        }
        bytes_ += size;
        if (more)
            part_size_ = (std::max)(part_size_, size);
        if (std::exchange(is_mid_delivery_, more))
            return std::exchange(owes_restart_, false);
        credit_ -= credit_ != 0 ? 1 : 0;
        return false;
    }
    void on_session_flow(std::uint64_t credit) noexcept
    {
        credit_ = credit;
        owes_restart_ = false;
    }
    /// A second flow would cost Broker-J another sync, so the link's own extends the window unless
    /// other links may have stopped. If the window covered the credit, only a message of several
    /// frames can have stopped them, and its arrival asks for the session flow.
    /// @param has_neighbours other links have credit, and this flow would not restart them
    extension on_link_flow(std::uint64_t credit, bool has_neighbours, std::int32_t left,
                           std::uint32_t capacity) noexcept
    {
        auto const was_covered = std::cmp_greater_equal(left, std::exchange(credit_, credit));
        if (!has_neighbours || was_covered) {
            owes_restart_ = owes_restart_ || has_neighbours;
            return extension::this_flow;
        }
        auto const lacks_room = frames(capacity) < capacity && std::cmp_less(left, credit);
        return lacks_room ? extension::session_flow : extension::none;
    }

    std::uint32_t frames(std::uint32_t capacity) const noexcept
    {
        return static_cast<std::uint32_t>(std::min<std::uint64_t>(credit_ + spare(), capacity));
    }
    /// Each round that other links crowd out doubles the next one's room, up to the full window.
    void on_drain_round(bool was_crowded_out) noexcept
    {
        drain_spares_ = was_crowded_out ? (std::min)(2 * drain_spares_, drain_spares_max) : 2;
    }
    /// The peer can use up the usual window before it reads the drain, and needs room after that.
    std::uint32_t frames_for_drain(std::uint32_t capacity) const noexcept
    {
        return static_cast<std::uint32_t>(
            std::min<std::uint64_t>(credit_ + drain_spares_ * spare(), capacity));
    }

    bool operator==(line_window const&) const = default;

private:
    static constexpr time_point period{1000};
    static constexpr std::uint64_t drain_spares_max = 1U << 31U;

    std::uint64_t spare() const noexcept
    {
        auto const bytes = bytes_min_ + 2 * (std::max)(bytes_, bytes_before_);
        return 1 + bytes / (part_size_ != 0 ? part_size_ : frame_size_max_);
    }

    /// The least room beyond the credit, in bytes: session_options::line_window_bytes.
    std::size_t bytes_min_;
    /// Our max-frame-size, in bytes. It converts bytes to frames while part_size_ is 0.
    std::size_t frame_size_max_;
    /// The largest payload, in bytes, of any frame whose delivery continued. That is how large the
    /// peer makes its frames. It is 0 before the first such frame.
    std::size_t part_size_ = 0;
    /// When the current period began. The first frame after a second or more begins the next.
    time_point since_{};
    /// The payload bytes that have arrived in the current period.
    std::uint64_t bytes_ = 0;
    /// The payload bytes of the previous period; 0 if the current one began two seconds or more
    /// after it.
    std::uint64_t bytes_before_ = 0;
    /// The credit of all receivers, in messages. Each flow of the session or of a receiver sets it,
    /// and the first frame of each delivery takes one off.
    std::uint64_t credit_ = 0;
    /// How many times spare() a round of a drain gets beyond the credit; see on_drain_round().
    std::uint64_t drain_spares_ = 2;
    /// Whether the latest frame said `more`, so that the next one begins no delivery.
    bool is_mid_delivery_ = false;
    /// Set when a link's flow has extended the window while other links have credit, because that
    /// flow does not restart them. A session flow clears it; the next frame that continues a
    /// delivery asks for one.
    bool owes_restart_ = false;
};

}  // namespace sluice::engine::detail
