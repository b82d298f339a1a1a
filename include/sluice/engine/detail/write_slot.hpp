// The interface between the write queue and the code that encodes frames.
#pragma once

#include <sluice/codec/performatives.hpp>
#include <sluice/engine/detail/intrusive.hpp>
#include <sluice/export.hpp>

#include <cstdint>
#include <span>

namespace sluice::engine {

/// The result of an attempt to write a frame.
enum class write_status : std::uint8_t { wrote, idle, no_room };

struct write_result {
    write_status status = write_status::idle;
    std::size_t size = 0;
};

namespace detail {

/// The write queue's state for one link. Only the queue changes it, except for `holds_turn`.
struct write_slot {
    /// A flow is requested and not yet written. Further requests merge into it.
    bool flow_pending = false;
    /// That flow is to ask for an echo. It is cleared when the flow is written.
    bool echo_pending = false;
    /// The link has a frame to send, and so has a place in the write order.
    bool scheduled = false;
    /// Set while a frame is written: no other link may send before this link's next frame. It is
    /// not part of transfer_result, where it would cost every message a few instructions.
    bool holds_turn = false;
    list_hook<write_slot> turn_hook;
};
using turn_list = intrusive_list<write_slot, &write_slot::turn_hook>;

/// What the write queue needs to know about its session.
struct session_status {
    write_slot* unfinished = nullptr;  ///< the control frame detaches this link in mid-delivery
    bool control_due = false;  ///< a begin, attach, disposition, detach or end can be written
    bool allows_flows = true;
    bool allows_transfers = true;
};

struct transfer_result {
    write_status status = write_status::idle;  ///< idle: the body had nothing to send
    bool first_frame = false;                  ///< the frame used the delivery-id
    bool has_more = false;                     ///< the link can send another frame
    std::size_t size = 0;
};

/// Encodes the frames that a write_queue selects. Each call writes at most one frame.
class SLUICE_EXPORT frame_sink {
public:
    virtual session_status status() const noexcept = 0;
    virtual write_result write_control(std::span<std::byte> out) = 0;
    /// `slot` is null for a session flow.
    virtual write_result write_flow(write_slot* slot, transfer_id next_outgoing_id, bool echo,
                                    std::span<std::byte> out) = 0;
    /// May request flows. `id` is for the delivery, if this is its first frame.
    virtual transfer_result write_transfer(write_slot& slot, delivery_number id,
                                           std::span<std::byte> out) = 0;
    virtual transfer_result write_abort(write_slot& slot, std::span<std::byte> out) = 0;

protected:
    ~frame_sink() = default;
};

}  // namespace detail
}  // namespace sluice::engine
