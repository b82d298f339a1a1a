// Decides the steps that close a connection or end a session.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>

namespace sluice::client::detail {

/// A sequence only moves forward.
enum class close_state : std::uint8_t {
    open,
    ending_links,
    awaiting_detaches,
    awaiting_answer,
    lingering,  ///< over for the application, while the peer reads the last frames
    over,
};

enum class close_event : std::uint8_t {
    close,
    close_with_error,
    container_destroyed,
    links_ended,  ///< the owner has carried out close_action::links in order
    link_removed,
    given_up,  ///< this side waits no longer
    timer,
    ended,  ///< by the peer's answer, by a loss, or by close_action::finishes
    output_written,
};

struct close_facts {
    bool is_connected = false;        ///< false while it waits for a connect or a reconnect
    bool has_transport = false;       ///< never for a session
    bool awaits_detach = false;       ///< the peer would drop the frames of a link that is closing
    bool answer_is_optional = false;  ///< the peer may drop it, and its detaches have confirmed all
    bool frame_is_written = false;
    /// For container_destroyed: how long the peer may take to confirm the frames before the close.
    std::chrono::milliseconds grace{0};
};

/// The owner carries out the members in their order.
struct close_action {
    enum class manner : std::uint8_t { none, in_order, overtaking };

    std::optional<std::chrono::milliseconds> timer{};  ///< replaces an earlier one
    manner links = manner::none;
    manner frame = manner::none;  ///< the close or end
    bool drops_transport = false;
    bool finishes = false;  ///< ends the object for the application
};

/// A state machine without I/O or a clock. Every event is allowed in every state. Promises:
///  1. The frame is sent in order at most once: after the links, and when no detach is awaited.
///  2. Unless this side gives up, a close waits for the peer's answer, or for one second after
///     its frame if the answer is optional.
///  3. While it lingers, and once the container is destroyed, timers alone lead to `over`.
class close_sequence {
public:
    close_state state() const noexcept { return state_; }
    /// Whether the container has been destroyed.
    bool is_aborting() const noexcept { return is_aborting_; }
    /// Whether the next event can depend on close_facts::awaits_detach, which takes a search.
    bool waits_for_links() const noexcept
    {
        return state_ == close_state::ending_links || state_ == close_state::awaiting_detaches;
    }
    [[nodiscard]] close_action on(close_event event, close_facts const& facts) noexcept;

private:
    close_action begin(close_action::manner how, close_facts const& facts) noexcept;
    close_action send_frame(close_action::manner how, close_facts const& facts) noexcept;
    close_action abort(close_facts const& facts) noexcept;
    close_action give_up() noexcept;
    close_action on_timer(close_facts const& facts) noexcept;
    close_action linger_for(std::chrono::milliseconds time, close_facts const& facts) noexcept;

    close_state state_ = close_state::open;
    /// Set for good when the container is destroyed. The next timer then gives up.
    bool is_aborting_ = false;
};

}  // namespace sluice::client::detail
