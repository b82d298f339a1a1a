#include "transfer_writer.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/engine/detail/put.hpp>

#include <algorithm>
#include <array>
#include <bit>

namespace sluice::engine::detail {
namespace {

/// Above 2 KiB memcpy uses `rep movsb`. Some AMD processors run that 15 times more slowly if the
/// target's offset in its page is 1 to 31 above the source's, which a frame's header often causes.
/// Such a copy is done in pieces that memcpy moves with vector instructions.
void copy_large(bytes_view from, std::byte* to) noexcept
{
    constexpr std::size_t page = 4'096;
    constexpr std::size_t slow_offset_max = 31;
    constexpr std::size_t piece = 2'048;
    auto const offset =
        std::bit_cast<std::uintptr_t>(to) - std::bit_cast<std::uintptr_t>(from.data());
    auto const step = (offset - 1) % page < slow_offset_max ? piece : from.size();
    // The compiler would expand a memcpy of bounded size to `rep movs` itself.
    for (std::size_t done = 0; done < from.size(); done += step)
        std::memmove(to + done, from.data() + done, std::min(step, from.size() - done));
}

}  // namespace

[[gnu::noinline]] void gather_payload(payload const& p, std::size_t from, std::size_t count,
                                      std::byte* to, payload_gaps* gaps,
                                      std::byte const* origin) noexcept
{
    for (bytes_view part : {p.head, p.tail}) {
        auto const skipped = std::min(from, part.size());
        from -= skipped;
        part = part.subspan(skipped, std::min(count, part.size() - skipped));
        if (part.size() >= payload_gaps::size_min && gaps && gaps->count < gaps->all.size())
            gaps->all[gaps->count++] = {static_cast<std::size_t>(to - origin), part};
        else
            copy_large(part, to);
        to += part.size();
        count -= part.size();
    }
}

/// The fields of the next transfer, except `more`.
transfer transfer_writer::fields(delivery_number id) const noexcept
{
    auto const& d = delivery_;
    transfer t{.handle = sender_.local_handle()};
    if (d.state_ != outgoing_state::queued) {
        if (!d.local_state_.empty() && kind_of({d.local_state_}) == outcome_kind::transactional)
            t.state = {d.local_state_};  // each frame names the transaction [4.4.1]
        return t;
    }
    t.delivery_id = id;
    t.delivery_tag = d.tag_.view();
    t.message_format = d.message_format_;
    if (d.settled_)
        t.settled = true;
    t.state = {d.local_state_};
    t.resume = d.resume_;
    return t;
}

std::byte* transfer_writer::put_transfer(delivery_number id, bool more,
                                         std::byte* out) const noexcept
{
    auto t = fields(id);
    t.more = more;
    return encode(t, out);
}

/// Fills `room` from the body source. After a failure, the delivery holds the reason.
pull_result transfer_writer::pull_body(std::span<std::byte> room)
{
    auto& d = delivery_;
    pull_result pulled{.status = pull_status::bytes};
    session_.pulling_ = &d;
    while (pulled.size < room.size() && pulled.status == pull_status::bytes) {
        auto const piece = d.source_->pull(room.subspan(pulled.size));
        assert(piece.size <= room.size() - pulled.size);
        // Zero bytes count as not ready, or this loop would never end.
        auto const empty = piece.status == pull_status::bytes && piece.size == 0;
        pulled.status = empty ? pull_status::not_ready : piece.status;
        if (piece.status != pull_status::failed)
            pulled.size += piece.size;
    }
    session_.pulling_ = nullptr;
    auto const limit = sender_.remote_attach().max_message_size.value_or(0);
    if (limit != 0 && d.sent_ + pulled.size > limit) {
        pulled.status = pull_status::failed;
        d.failure_ = error::message_size_exceeded;
    } else if (pulled.status == pull_status::failed) {
        d.failure_ = error::body_source_failed;
    }
    return pulled;
}

transfer_result transfer_writer::write_streamed(delivery_number id, std::span<std::byte> out)
{
    auto& d = delivery_;
    auto const first = d.state_ == outgoing_state::queued;
    auto const frame_max = std::size_t{session_.connection().outgoing_frame_max()};
    if (out.size() < frame_max)
        return {.status = write_status::no_room};
    auto* const head = out.data() + frame_header_size;
    auto* body = put_transfer(id, true, head);
    auto const room = frame_max - transfer_overhead(first, d, d.local_state_.size());

    auto const [pulled, count] = pull_body({body, room});
    if (pulled == pull_status::not_ready)
        d.source_ready_ = false;
    if (pulled == pull_status::failed)
        sender_.on_body_failed(d);
    // Without a frame, no id and no credit is used. [rule W3]
    if (pulled == pull_status::failed || (pulled == pull_status::not_ready && count == 0))
        return {.has_more = sender_.after_turn()};
    auto const last = pulled == pull_status::end;
    if (last) {  // `more` was encoded before the source reported the end
        // The encoder can write beyond the end of its result, which would be into the body.
        std::array<std::byte, frame_size_min_max> scratch;
        auto* const shorter =
            std::copy(scratch.data(), put_transfer(id, false, scratch.data()), head);
        std::memmove(shorter, body, count);
        body = shorter;
    }
    auto const size = static_cast<std::size_t>(body - out.data()) + count;
    return finish_frame(out.first(size), count, id, first, last);
}

transfer_result transfer_writer::write_abort(std::span<std::byte> out)
{
    sender_.holds_turn = false;
    if (sender_.options().aborts_by_detach) {
        sender_.needs_detach_ = true;
        session_.request_flow();  // wants_write() has promised a frame
        sender_.on_abort_frame(delivery_);
        return {.has_more = sender_.after_turn()};
    }
    // It names no transaction, which may have ended: a peer detaches the link for an unknown id.
    transfer const t{.handle = sender_.local_handle(), .aborted = true};
    auto const size = put_frame(frame_type::amqp, session_.local_channel(), t, out);
    if (size == 0)
        return {.status = write_status::no_room};
    count_frame();
    sender_.on_abort_frame(delivery_);
    return {.status = write_status::wrote, .has_more = sender_.after_turn(), .size = size};
}

}  // namespace sluice::engine::detail
