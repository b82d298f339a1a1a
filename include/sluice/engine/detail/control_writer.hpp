// Queues and encodes a session's frames other than transfers. [rule W4]
#pragma once

#include <sluice/engine/detail/ring.hpp>
#include <sluice/engine/detail/write_slot.hpp>
#include <sluice/engine/link.hpp>

namespace sluice::engine::detail {

/// Writes only when the session's write_queue calls it.
class control_writer {
public:
    explicit control_writer(session& owner) noexcept : session_{owner} {}

    void push_begin() noexcept { begin_queued_ = true; }
    void push_attach(link& l);
    void push_disposition(role of, delivery_number id, bool settled, raw_value state);
    void push_detach(link& l) noexcept;
    void push_end(bool overtake) noexcept;
    void forget(link& l) noexcept;
    /// The connection is gone, so neither begin nor end will be written.
    void abandon() noexcept { begin_queued_ = end_queued_ = false; }

    bool begin_queued() const noexcept { return begin_queued_; }
    bool end_queued() const noexcept { return end_queued_; }
    /// The number of queued attaches and dispositions.
    std::size_t size() const noexcept { return control_.size(); }
    bool empty() const noexcept
    {
        return (std::size_t{begin_queued_} | std::size_t{end_queued_} | control_.size()
                | detaching_.size())
               == 0;
    }
    session_status status() const noexcept;

    /// Writes the next begin, attach, disposition, detach or end. @pre status().control_due
    write_result write(std::span<std::byte> out);
    write_result write_flow(link* l, transfer_id next_outgoing_id, bool echo,
                            std::span<std::byte> out);

    bytes begin_frame();
    bytes attach_frame(link const& l) const;

private:
    struct control {
        link* attach = nullptr;  // an attach; else a disposition
        sluice::role of = role::receiver;
        bool settled = false;
        bool is_accepted = false;
        bool has_state = false;
        delivery_number first{};
        delivery_number last{};
        bytes state{};  // of outcomes other than accepted
    };

    void queue_disposition(role of, delivery_number id, bool settled, raw_value state);
    bool end_is_due() const noexcept;
    bool front_is_due() const noexcept;
    link* finished_detach() const noexcept;
    link* leaving_namesake(link const& l) const noexcept;

    /// @param l null for the session's flow
    /// @param names_link false if the link is leaving, so that the flow has none of its fields
    std::uint32_t window_for_flow(link* l, bool names_link);
    std::uint32_t window_for_receiver(receiver& link);
    std::uint64_t credit_beside(receiver const* link) const noexcept;

    write_result write_begin(std::span<std::byte> out);
    write_result write_front(std::span<std::byte> out);
    write_result write_attach(link& l, std::span<std::byte> out);
    write_result write_disposition(control& c, std::span<std::byte> out);
    write_result write_detach(link& l, std::span<std::byte> out);
    write_result write_end(std::span<std::byte> out);
    write_result put_whole(bytes const& frame, std::span<std::byte> out);
    template <class Performative>
    write_result put(Performative const& p, std::span<std::byte> out);

    session& session_;
    /// The attaches and dispositions that wait to be written, oldest first. A disposition that
    /// continues the range of the last entry is merged into it.
    ring<control> control_;
    /// The links whose detach is queued. A link leaves when its detach is written, which can wait
    /// for its attach or for the end of a delivery that it has begun.
    intrusive_list<link, &link::detach_hook_> detaching_;
    /// Set by push_begin(), until the begin is written or abandoned.
    bool begin_queued_ = false;
    /// Set by push_end(), until the end is written or abandoned.
    bool end_queued_ = false;
    /// Set for good once an end was asked to overtake: it then waits neither for detaches nor for
    /// deliveries that have begun.
    bool end_overtakes_ = false;
};

}  // namespace sluice::engine::detail
