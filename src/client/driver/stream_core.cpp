// Streamed bodies: writers on one side, the engine on the other.
#include "client/driver/stream_core.hpp"

#include <algorithm>
#include <cstring>
#include <limits>

namespace sluice::client::detail {
namespace {

/// The constructor of a data section of that many octets. [3.2.6] @pre the size has 32 bits
std::size_t section_header(std::size_t size, std::array<std::byte, 8>& out) noexcept
{
    auto const octet = [](std::size_t v) { return static_cast<std::byte>(v & 0xff); };
    out[0] = octet(0x00);
    out[1] = octet(0x53);
    out[2] = octet(0x75);
    if (size < 256) {
        out[3] = octet(0xa0);
        out[4] = octet(size);
        return 5;
    }
    out[3] = octet(0xb0);
    for (std::size_t i = 0; i < 4; ++i) out[4 + i] = octet(size >> 8 * (3 - i));
    return 8;
}

}  // namespace

stream_core::stream_core(std::shared_ptr<sender_core> link, std::size_t buffer_max,
                         durability wanted)
    : link_{std::move(link)},
      capacity_{std::clamp<std::size_t>(buffer_max, 1024, std::size_t{1} << 30)},
      durability_{wanted}
{
}

// ---- any thread

/// @pre locked @returns octets that fitted
std::size_t stream_core::put(bytes_view data) noexcept
{
    if (data.empty())  // Its pointer may be null.
        return 0;
    auto const n = std::min(data.size(), capacity_ - size_);
    auto const tail = (head_ + size_) % capacity_;
    auto const first = std::min(n, capacity_ - tail);
    std::memcpy(buffer_.get() + tail, data.data(), first);
    std::memcpy(buffer_.get(), data.data() + first, n - first);
    size_ += n;
    return n;
}

void stream_core::start_write(bytes_view data, bool as_section, reply_ptr<std::size_t> r)
{
    if (as_section && data.size() > std::numeric_limits<std::uint32_t>::max()) {
        auto const why =
            make_failure(make_error_code(sluice::error::invalid_argument),
                         "a data section has at most 4294967295 bytes [3.2.6], and this one "
                             + std::to_string(data.size()) + "; write it as several");
        return link_->connection()->answer(*link_->completions(), std::move(r), why->code, why,
                                           std::size_t{0});
    }
    std::array<std::byte, 8> header{};
    auto const header_size = as_section ? section_header(data.size(), header) : 0;
    auto starved = false;
    std::error_code code;
    failure_ptr why;
    {
        std::unique_lock lock{mutex_};
        if (!buffer_)
            buffer_.reset(new (std::nothrow) std::byte[capacity_]);
        if (done_ || finished_ || aborted_) {
            code = code_ ? code_ : make_error_code(sluice::error::invalid_state);
            why = unseen_ ? std::exchange(unseen_, nullptr) : why_;
        } else if (!buffer_) {
            code = make_error_code(sluice::error::out_of_resources);
        } else if (writers_ > 0 || header_size + data.size() > capacity_ - size_) {
            ++writers_;
            lock.unlock();
            auto const self = shared_from_this();
            link_->core().submit(
                write_call{link_->core().make_call(std::move(r)), header, header_size, 0, data},
                [self](connection_core& on, write_call w) {
                    self->writing_.add(std::move(w), no_timeout, on.now());
                    self->serve_writers();
                    self->feed_engine();
                },
                [self](write_call w) {
                    auto const cause = self->link_->why_disconnected();
                    self->complete_write(std::move(w), cause->code, cause);
                });
            return;
        } else {
            put(bytes_view{header}.first(header_size));
            put(data);
            starved = size_ >= framing_.wanted() && std::exchange(starved_, false);
        }
    }
    if (starved)
        tell_strand();
    link_->connection()->answer(*link_->completions(), std::move(r), code, std::move(why),
                                std::size_t{code ? 0 : data.size()});
}

void stream_core::start_finish(reply_ptr<outcome> r)
{
    {
        std::lock_guard const lock{mutex_};
        finished_ = true;
        starved_ = false;
    }
    auto const self = shared_from_this();
    link_->core().submit(
        link_->core().make_call(std::move(r)),
        [self](connection_core&, call<outcome> c) { self->begin_finish(std::move(c)); },
        [self](call<outcome> c) {
            if (auto const why = self->link_->why_disconnected(); !self->complete_if_done(c))
                self->link_->complete(std::move(c.reply), why->code, why, outcome{});
        });
}

bool stream_core::complete_if_done(call<outcome>& c)
{
    if (std::lock_guard const lock{mutex_}; !done_)
        return false;
    link_->complete(std::move(c.reply), code_, take_cause(), outcome_);  // These no longer change.
    return true;
}

failure_ptr stream_core::take_cause()
{
    std::lock_guard const lock{mutex_};
    return unseen_ ? std::exchange(unseen_, nullptr) : why_;
}

bool stream_core::was_aborted()
{
    std::lock_guard const lock{mutex_};
    return aborted_;
}

bool stream_core::is_finished()
{
    std::lock_guard const lock{mutex_};
    return finished_;
}

void stream_core::complete_write(write_call w, std::error_code code, failure_ptr why)
{
    {
        std::lock_guard const lock{mutex_};
        --writers_;
    }
    link_->complete(std::move(w.reply), code, std::move(why), w.done);
}

void stream_core::abort() noexcept
{
    {
        std::lock_guard const lock{mutex_};
        if (done_ || std::exchange(aborted_, true))
            return;
    }
    tell_strand();
}

void stream_core::abandon(std::shared_ptr<stream_core>) noexcept
{
    auto finished = false;
    {
        std::lock_guard const lock{mutex_};
        finished = finished_;
    }
    if (!finished)
        abort();
}

void stream_core::tell_strand() noexcept
{
    link_->core().post([self = shared_from_this()](connection_core&) {
        std::unique_lock lock{self->mutex_};
        auto const aborted = self->aborted_;
        lock.unlock();
        if (!aborted)
            self->feed_engine();
        else if (self->send_)
            self->link_->cancel(*self->send_, make_error_code(error::operation_aborted));
    });
}

// ---- strand

void stream_core::add_missing_header() noexcept { needs_leading_section_ = true; }

/// @pre locked, and nothing has been pulled
/// @returns false if it needs more of the message's first section
bool stream_core::choose_header(bool is_complete) noexcept
{
    constexpr std::size_t header_size_max = 64;
    std::span const start{buffer_.get(), size_};
    leading_header header;
    auto const is_read = make_durable(start, durability_, header) == message_start::read;
    auto const may_be_cut =
        start.empty() || (!is_read && start.front() == std::byte{0} && size_ < header_size_max);
    if (may_be_cut && !is_complete)
        return false;
    if (header.adds == leading_header::kind::none && needs_leading_section_
        && lacks_leading_section(start))
        header.adds = leading_header::kind::empty;
    head_ = header.skipped;
    size_ -= header.skipped;
    pulled_ = header.skipped;
    added_header_ = header.added();
    return true;
}

std::size_t stream_core::pull_header(std::span<std::byte> into) noexcept
{
    auto const n = std::min(into.size(), added_header_->size());
    std::copy_n(added_header_->begin(), n, into.begin());
    added_header_ = added_header_->subspan(n);
    return n;
}

engine::pull_result stream_core::pull(std::span<std::byte> into) noexcept
{
    // Credit that other threads grant while this frame is being written is asked for now, and
    // written right after it.
    link_->connection()->apply_flows();
    serve_writers_if_low(into.size());
    std::lock_guard const lock{mutex_};
    if (aborted_)
        return {.status = engine::pull_status::failed};
    auto const is_complete = finished_ && writers_ == 0;
    if (!added_header_ && !choose_header(is_complete)) {
        starved_ = true;
        return {.status = engine::pull_status::not_ready};
    }
    if (auto const added = pull_header(into); added > 0)
        return {.status = engine::pull_status::bytes, .size = added};
    auto const n = framing_.take({.size = size_, .capacity = capacity_, .is_complete = is_complete},
                                 into.size(), link_->core().profile());
    if (n == 0) {  // A later write or finish tells the engine.
        if (is_complete)
            return {.status = engine::pull_status::end};
        starved_ = true;
        return {.status = engine::pull_status::not_ready};
    }
    auto const first = std::min(n, capacity_ - head_);
    std::memcpy(into.data(), buffer_.get() + head_, first);
    std::memcpy(into.data() + first, buffer_.get(), n - first);
    head_ = (head_ + n) % capacity_;
    size_ -= n;
    pulled_ += n;
    auto const last = is_complete && size_ == 0;
    return {.status = last ? engine::pull_status::end : engine::pull_status::bytes, .size = n};
}

/// A writer that was woken after each frame would write in small steps. So it waits until the
/// buffer runs low, or else until the turn ends: the engine may pull nothing more for long.
void stream_core::serve_writers_if_low(std::size_t frame_size)
{
    constexpr std::size_t frames_min = 3;
    if (writing_.empty())
        return;
    link_->serve_writers_after_turn(*send_);
    if (std::lock_guard const lock{mutex_}; size_ >= frames_min * frame_size)
        return;
    serve_writers();
}

void stream_core::feed_engine()
{
    if (send_)
        link_->on_body_ready(*send_);
}

/// Copies what fits. @returns true if all of it is in. @pre locked
bool stream_core::advance(write_call& w) noexcept
{
    w.header_done += put(bytes_view{w.header}.first(w.header_size).subspan(w.header_done));
    if (w.header_done == w.header_size && !w.data.empty())
        w.done += put(w.data.subspan(w.done));
    return w.header_done == w.header_size && w.done == w.data.size();
}

void stream_core::serve_writers()
{
    while (!writing_.empty()) {
        if (std::lock_guard const lock{mutex_}; !done_ && !advance(writing_.front()))
            return;
        complete_write(*writing_.pop(), code_, code_ ? take_cause() : nullptr);
    }
}

void stream_core::give_up_write(write_call w, std::error_code why)
{
    if (w.header_done > 0)  // The section's size is written, so what came next would be misread.
        abort();
    complete_write(std::move(w), why, make_failure(why, "write to a streamed message cancelled"));
}

void stream_core::begin_finish(call<outcome> c)
{
    if (complete_if_done(c))
        return;
    if (!finishing_.empty())
        return link_->complete(std::move(c.reply), make_error_code(error::invalid_state), nullptr,
                               outcome{});
    link_->on_body_finished(*send_);
    if (finishing_.add(std::move(c), no_timeout, link_->core().now()))
        feed_engine();
}

void stream_core::give_up_finish(call<outcome> c, std::error_code why)
{
    link_->core().retire(shared_from_this());  // The send may be its last owner.
    link_->cancel(*send_, why);
    complete_if_done(c);
}

void stream_core::on_done(std::error_code code, failure_ptr why, outcome o, failure_ptr unseen)
{
    {
        std::lock_guard const lock{mutex_};
        done_ = true;
        code_ = code;
        why_ = std::move(why);
        unseen_ = std::move(unseen);
        outcome_ = std::move(o);
    }
    serve_writers();
    if (auto c = finishing_.pop())
        complete_if_done(*c);
}

}  // namespace sluice::client::detail
