#include "body_assembler.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/engine/connection.hpp>

#include <algorithm>
#include <cassert>
#include <new>

namespace sluice::engine::detail {
namespace {

constexpr time_point freeing_period{1000};

/// What is reserved for a frame on the word of its header alone.
constexpr std::size_t trusted_size_max = std::size_t{64} * 1024;

/// The size of a message up to the end of the first long binary or string section that begins in
/// `start`, as that section claims. 0 if there is none. [3.2]
std::uint64_t claimed_size(bytes_view start) noexcept
{
    namespace wire = sluice::detail;
    constexpr std::size_t section_head = 8;  // descriptor, format code, size
    for (auto rest = start; rest.size() >= section_head;) {
        if (wire::load<std::uint16_t>(rest.data()) != wire::code::smallulong)
            break;
        auto const c = wire::octet(rest.data() + 3);
        if (c == wire::code::vbin32 || c == wire::code::str32)
            return start.size() - rest.size() + section_head
                   + std::uint64_t{wire::load<std::uint32_t>(rest.data() + 4)};
        if (skip_value(rest))
            break;
    }
    return 0;
}

}  // namespace

/// The likely size of a message of several frames. The latest size covers what a claim leaves out:
/// a footer, or further data sections.
std::size_t body_assembler::guess_size(bytes_view start) const noexcept
{
    auto const claimed = claimed_size(start.first(std::min(start.size(), small_body_max)));
    if (claimed <= start.size() || (claimed <= last_size_ && last_size_ <= 2 * claimed))
        return last_size_;
    return static_cast<std::size_t>(std::min<std::uint64_t>(claimed, largest_size_));
}

/// @pre `body` is empty
void body_assembler::borrow(bytes& body, std::size_t size)
{
    if (size <= std::max(body.capacity(), small_body_max))
        return;
    if (auto lent = spare_.lend(size); lent.capacity() != 0)
        spare_.give(std::exchange(body, std::move(lent)));
}

/// Moves the content to a buffer of this capacity, or to a somewhat larger spare one.
void body_assembler::move_to(bytes& body, std::size_t capacity)
{
    auto moved = spare_.take(capacity, capacity + capacity / (body.empty() ? 1 : 4));
    auto const reused = moved.capacity() != 0;
    moved.reserve(capacity);
    moved.assign(body.data(), body.data() + body.size());
    body.swap(moved);
    // The steps by which a body grows into fresh memory are not kept: they would double its cost.
    if (spare_.end_loan(moved) || reused || capacity < moved.capacity())
        spare_.give(std::move(moved));
}

/// @param expected the bytes that the frame is still to add, `piece` included
void body_assembler::extend(bytes& body, bytes_view piece, std::size_t expected)
{
    auto const size = body.size();
    if (body.capacity() - size < piece.size()) {
        auto const trusted = std::min(expected, std::max(piece.size(), trusted_size_max));
        auto const doubled = &body == &own_ ? std::min(size, expected) : size;
        move_to(body, size + std::max(trusted, doubled));
    }
    body.insert(body.end(), piece.data(), piece.data() + piece.size());
}

/// A guess that was far too high would pin memory that no limit counts.
void body_assembler::end_loan(bytes& body)
{
    if (!spare_.end_loan(body) || body.capacity() / 2 <= body.size())
        return;
    // Only a large buffer makes a released delivery report to discard().
    auto const least = continued_ && &body == &continued_->body_ ? small_body_max + 1 : 0;
    move_to(body, std::max(body.size(), least));
}

void body_assembler::begin_frame(bytes_view piece, std::size_t size, incoming_delivery* continued,
                                 bool begins_more)
{
    assert(staged_ == 0 && own_.capacity() == 0 && piece.size() < size);
    continued_ = continued;
    missing_ = size;
    if (!continued) {
        auto const likely = std::min(size, std::max(largest_size_, trusted_size_max));
        borrow(own_, std::max(likely, begins_more ? guess_size(piece) : 0));
    }
    continue_frame(piece);
}

std::size_t body_assembler::continue_frame(bytes_view in)
{
    auto const piece = in.first(std::min(in.size(), missing_));
    extend(target(), piece, missing_);
    missing_ -= piece.size();
    staged_ += piece.size();
    if (continued_)
        continued_->staged_ = staged_;
    return piece.size();
}

void body_assembler::end_frame() noexcept
{
    if (auto* const d = std::exchange(continued_, nullptr))
        d->body_.resize(d->body_.size() - std::exchange(d->staged_, 0));
    staged_ = 0;
    spare_.give(std::exchange(own_, {}));
}

void body_assembler::append(incoming_delivery& d, bytes_view payload, bool more)
{
    auto const streamed = d.link().options().streamed;
    if (&d == continued_) {  // it is in place
        assert(payload.data() == staged().data());
        continued_ = nullptr;
        d.staged_ = 0;
    } else if (d.body_.empty() && is_own(payload)) {
        d.body_.swap(own_);
    } else {
        if (d.body_.empty() && more && !streamed)
            borrow(d.body_, std::max(payload.size(), guess_size(payload)));
        extend(d.body_, payload, payload.size());
    }
    if (more && !streamed)
        return;
    last_size_ = d.body_.size();
    largest_size_ = std::max(largest_size_, last_size_);
    end_loan(d.body_);
}

void body_assembler::append_part(incoming_delivery& d, bytes_view payload, bytes* holder)
{
    auto const small = payload.size() <= small_body_max;
    auto& last = d.later_parts_.empty() ? d.body_ : d.later_parts_.back();
    // The capacity of a large part depends on earlier input, so no frame joins one.
    if (last.size() + payload.size() <= std::min(last.capacity(), small_body_max)) {
        last.insert(last.end(), payload.begin(), payload.end());
        return;
    }
    bytes part;
    if (small) {  // Small frames share a part, so that their overhead stays bounded.
        part.reserve(small_body_max);
        part.assign(payload.begin(), payload.end());
    } else {
        part = holder ? std::move(*holder) : keep(payload, SIZE_MAX);
    }
    if (d.body_.empty())
        spare_.give(std::exchange(d.body_, std::move(part)));
    else
        d.later_parts_.push_back(std::move(part));
}

bytes body_assembler::keep(bytes_view payload, std::size_t capacity_max)
{
    if (!is_own(payload) || own_.capacity() > std::min(2 * payload.size(), capacity_max))
        return copy(payload, capacity_max);
    spare_.end_loan(own_);
    return std::exchange(own_, {});
}

bytes body_assembler::copy(bytes_view payload, std::size_t capacity_max)
{
    auto made = spare_.take(payload.size(), std::min(2 * payload.size(), capacity_max));
    made.assign(payload.data(), payload.data() + payload.size());
    return made;
}

void body_assembler::separate(incoming_delivery& d)
{
    if (&d == continued_) {
        own_ = copy(staged(), 2 * staged_);
        continued_ = nullptr;
        d.body_.resize(d.body_.size() - std::exchange(d.staged_, 0));
    }
    end_loan(d.body_);
}

void body_assembler::discard(incoming_delivery& d) noexcept
{
    if (&d != continued_)
        return spare_.give(std::exchange(d.body_, {}));
    // The frame still has to be completed and counted. A complete one is being read right now.
    continued_ = nullptr;
    d.staged_ = 0;
    own_ = std::exchange(d.body_, {});
    try {
        if (is_staging())
            spare_.give(std::exchange(own_, copy(staged(), 2 * staged_)));
    } catch (std::bad_alloc const&) {
        return;  // the whole buffer stays until the frame ends
    }
}

time_point body_assembler::tick(connection& owner, time_point now)
{
    if (now >= next_freeing_) {
        next_freeing_ = time_point::max();
        spare_.free_unused();
        auto const reclaim = [this](bytes& body) {
            if (spare_.is_overdue(body))
                end_loan(body);
        };
        reclaim(own_);
        owner.for_each_session([&](session& s) {
            s.for_each_link([&](link& l) {
                if (l.role() == role::receiver)
                    static_cast<receiver&>(l).for_each_delivery(
                        [&](incoming_delivery& d) { reclaim(d.body_); });
            });
        });
        if (spare_.size() == 0)
            last_size_ = largest_size_ = 0;
    }
    if (next_freeing_ == time_point::max() && spare_.awaits_freeing())
        next_freeing_ = now + freeing_period;
    return next_freeing_;
}

}  // namespace sluice::engine::detail
