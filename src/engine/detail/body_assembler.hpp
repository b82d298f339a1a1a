// Puts large bodies together with one copy, from several frames and from frames that arrive in
// pieces. [2.6.14]
#pragma once

#include "spare_buffers.hpp"

#include <sluice/engine/delivery.hpp>
#include <sluice/engine/options.hpp>

namespace sluice::engine::detail {

/// The payload of a transfer that arrives in pieces is *staged*: copied to where it will belong,
/// but invisible to the owner and without any effect until the frame is complete.
///
/// Part of a connection, which creates it for the first large body.
class body_assembler {
public:
    explicit body_assembler(std::size_t spare_bytes_max) noexcept : spare_{spare_bytes_max} {}

    /// Begins to stage a payload of `size` bytes with its first `piece`.
    /// @param continued the delivery to whose body the payload can be added directly, or null
    /// @param begins_more whether it is the first of several frames of a delivery that is not
    ///     streamed
    void begin_frame(bytes_view piece, std::size_t size, incoming_delivery* continued,
                     bool begins_more);
    /// @returns how much of `in` belongs to the staged frame
    std::size_t continue_frame(bytes_view in);
    bool is_staging() const noexcept { return missing_ != 0; }
    /// What has been staged so far.
    bytes_view staged() const noexcept { return bytes_view{target()}.last(staged_); }
    /// Drops the staged payload, unless append() has taken it.
    void end_frame() noexcept;

    /// Adds the payload of a frame to a body. @param more whether further frames follow
    void append(incoming_delivery& d, bytes_view payload, bool more);
    /// As append(), for link_options::streams_in_parts. No byte that is in the body moves.
    /// @param holder null, or a buffer with just the payload, which may be taken
    void append_part(incoming_delivery& d, bytes_view payload, bytes* holder);
    /// A buffer with the payload and a capacity of at most `capacity_max`: the one in which it was
    /// staged, or a copy.
    bytes keep(bytes_view payload, std::size_t capacity_max);
    /// Makes the buffer of an incomplete delivery hold its body() only.
    void separate(incoming_delivery& d);
    /// Takes the buffer of a delivery whose body is not needed any more.
    void discard(incoming_delivery& d) noexcept;
    void recycle(bytes spent) noexcept { spare_.give(std::move(spent)); }

    /// Frees what has not been used for a while. @returns when to call again
    time_point tick(connection& owner, time_point now);
    void free_spare() noexcept { spare_.free_all(); }
    std::size_t spare_bytes() const noexcept { return spare_.size(); }

private:
    bytes& target() noexcept { return continued_ ? continued_->body_ : own_; }
    bytes const& target() const noexcept { return continued_ ? continued_->body_ : own_; }
    bool is_own(bytes_view payload) const noexcept
    {
        return !own_.empty() && payload.data() == own_.data() && payload.size() == own_.size();
    }
    bytes copy(bytes_view payload, std::size_t capacity_max);
    std::size_t guess_size(bytes_view start) const noexcept;
    void borrow(bytes& body, std::size_t size);
    void extend(bytes& body, bytes_view piece, std::size_t expected);
    void move_to(bytes& body, std::size_t capacity);
    void end_loan(bytes& body);

    spare_buffers spare_;
    /// When tick() next frees unused buffers; the maximum while there are none to free.
    time_point next_freeing_ = time_point::max();
    /// The size in bytes of the latest body that append() has completed, or added to if it is
    /// streamed. It is the guess for the next body.
    std::size_t last_size_ = 0;
    /// The largest last_size_, which no guess exceeds. tick() resets both to 0 once no buffer is
    /// spare or lent.
    std::size_t largest_size_ = 0;

    /// The delivery at the end of whose body the current frame is staged; null if own_ holds it.
    incoming_delivery* continued_ = nullptr;
    /// Holds the staged payload if no delivery does. end_frame() gives it back to spare_.
    bytes own_;
    /// The payload bytes of the current frame that have arrived; 0 after end_frame().
    std::size_t staged_ = 0;
    /// The payload bytes of the current frame that are still to come.
    std::size_t missing_ = 0;
};

}  // namespace sluice::engine::detail
