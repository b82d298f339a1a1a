// Frames that wait in the inbox for room in their link's reassembly buffer or body stream.
#include "detail/body_assembler.hpp"

#include <sluice/engine/connection.hpp>
#include <sluice/engine/delivery_inbox.hpp>

#include <algorithm>

namespace sluice::engine {

void delivery_inbox::wait(receiver& link, transfer const& t, bytes_view payload, bool first)
{
    if (!count_overrun(link, payload.size()))
        return;
    waiting_frame f{.link = &link,
                    .first = first,
                    .more = t.more,
                    .aborted = t.aborted,
                    .settled = t.settled.value_or(false),
                    .resume = t.resume,
                    .mode = t.rcv_settle_mode.value_or(link.rcv_settle_mode_),
                    .message_format = t.message_format.value_or(0)};
    if (first) {
        f.id = *t.delivery_id;
        f.tag.assign(*t.delivery_tag);
        link.half_id_ = f.id;
    }
    f.state.assign(t.state.encoded.begin(), t.state.encoded.end());
    if (auto& c = session_.connection_; payload.size() > detail::small_body_max)
        f.payload = c.bodies().keep(payload, c.options_.max_frame_size);
    else
        f.payload.assign(payload.begin(), payload.end());
    waiting_.push_back(std::move(f));
    if (link.waiting_frames_++ == 0)
        ++links_waiting_;
    link.half_waits_ = t.more && !t.aborted;
    // An overrun goes on without the window, so only its last frame pays for the search.
    if (waiting_.size() >= session_.window_.capacity() && partial_ > 0
        && (overrun_bytes_ == 0 || !link.half_waits_))
        admit_oldest();
    if (link.credit_.is_draining())
        link.check_drained();
}

std::size_t delivery_inbox::held_bytes() const noexcept
{
    auto held = buffered_;
    for (auto i = waiting_.size(); i != 0;) held += waiting_[--i].payload.size();
    return held;
}

/// Whether a frame that waits would have to wait now.
bool delivery_inbox::over(waiting_frame const& f) const noexcept
{
    if (f.first)
        return buffered_ + f.payload.size() > buffered_max_ && f.link->unread_ > 0;
    auto const* const half = f.link->partial_;
    return f.link->options_.streamed && f.link->unread_ >= f.link->options_.stream_buffer_max
           && !(half && half->dropped_);
}

/// The window is shut and begun deliveries need it: the oldest that is not held by its own reader
/// goes in, with what continues it.
void delivery_inbox::admit_oldest()
{
    std::size_t i = 0;
    for (++pass_; i < waiting_.size(); ++i) {
        auto const& f = waiting_[i];
        if (f.first && f.link->blocked_in_pass_ != pass_)
            break;
        f.link->blocked_in_pass_ = pass_;  // its reader holds an older delivery: that goes first
    }
    if (i == waiting_.size())
        return;
    auto const* const link = waiting_[i].link;
    admit_waiting(i);
    while (i < waiting_.size()) {
        auto const& f = waiting_[i];
        if (f.link != link) {
            ++i;
            continue;
        }
        if (f.first || over(f))
            return;
        admit_waiting(
            i);  // if it ends its link, whose frames are gone then, the search just finds nothing
    }
}

/// Nothing more will come for its credit, and whoever waits to hear that may be the one who would
/// make room: what is whole goes in past the limit. It takes no more memory there.
void delivery_inbox::admit_drained(receiver& link)
{
    if (moving_ || link.half_waits_)
        return;
    if (link.options_.streamed) {  // A large body stays subject to the pace of its reader.
        std::size_t size = 0;
        std::size_t deliveries = 1;
        for (std::size_t i = 0; i < waiting_.size(); ++i) {
            if (waiting_[i].link == &link) {
                size += waiting_[i].payload.size();
                deliveries += waiting_[i].first ? 1 : 0;
            }
        }
        if (!link.options_.drain_needs_window
            || size / deliveries > link.options_.stream_buffer_max)
            return;
    }
    admit_all(link);
    request_window_if_due();
}

void delivery_inbox::admit_last(receiver& link)
{
    // RabbitMQ 4 numbers a delivery before it has the window.
    may_skip_ids_ = session_.window_.follows_credit();
    if (link.waiting_frames_ == 0)
        return;
    admit_all(link);
    if (session_.state_ == session_state::mapped && !session_.reported_)
        request_window_if_due();
}

void delivery_inbox::admit_all(receiver& link)
{
    moving_ = true;  // each delivery that is whole then asks for this again
    for (std::size_t i = 0; i < waiting_.size();)
        if (waiting_[i].link == &link)
            admit_waiting(i);
        else
            ++i;
    moving_ = false;
}

void delivery_inbox::admit_waiting(std::size_t at)
{
    waiting_frame f = std::move(waiting_[at]);
    for (auto i = at; i > 0; --i) waiting_[i] = std::move(waiting_[i - 1]);
    waiting_.pop_front();
    auto& link = *f.link;
    if (--link.waiting_frames_ == 0)
        --links_waiting_;
    transfer t{.handle = link.remote_handle_,
               .settled = f.settled,
               .more = f.more,
               .state = {f.state},
               .resume = f.resume,
               .aborted = f.aborted};
    t.rcv_settle_mode = f.mode;
    t.message_format = f.message_format;
    if (f.first) {
        t.delivery_id = f.id;
        t.delivery_tag = f.tag.view();
    }
    if (link.waiting_frames_ == 0)
        link.half_waits_ = false;
    admit(link, t, f.payload, f.first, &f.payload);
    session_.connection_.recycle(std::move(f.payload));
    if (f.settled_since) [[unlikely]]
        session_.settle_incoming({.role = role::sender, .first = f.id, .settled = true});
}

[[gnu::noinline]] void delivery_inbox::on_room_while_waiting(receiver& link)
{
    if (moving_)
        return;
    moving_ = true;  // admit() can end a link, which frees room again
    move_waiting();
    moving_ = false;
    if (link.session_->state_ == session_state::mapped)
        request_window_if_due();
}

/// Oldest first; frames of a link that must still wait are passed over, so that no link waits
/// behind another.
void delivery_inbox::move_waiting()
{
    ++pass_;
    std::size_t blocked = 0;
    for (std::size_t i = 0; i < waiting_.size() && blocked < links_waiting_;) {
        auto const& f = waiting_[i];
        auto& link = *f.link;
        if (link.blocked_in_pass_ == pass_) {
            ++i;
            continue;
        }
        if (over(f)) {
            link.blocked_in_pass_ = pass_;
            ++blocked;
            ++i;
            continue;
        }
        auto const expected = waiting_.size() - 1;
        auto const buffered_before = buffered_;
        admit_waiting(i);
        // It has ended its link, whose frames are gone, or was an abort that has freed room.
        if (waiting_.size() != expected || buffered_ < buffered_before) {
            i = blocked = 0;
            ++pass_;
        }
    }
}

/// The sender states or settles deliveries whose first frames wait here: they come in that way.
void delivery_inbox::settle_waiting(disposition const& what)
{
    auto const count = distance(what.first, what.last.value_or(what.first));
    for (std::size_t i = 0; i < waiting_.size(); ++i) {
        auto& f = waiting_[i];
        auto const at = distance(what.first, f.id);
        if (!f.first || at < 0 || at > count)
            continue;
        f.settled_since = f.settled_since || what.settled;
        if (!what.state.empty())
            f.state.assign(what.state.encoded.begin(), what.state.encoded.end());
    }
}

void delivery_inbox::drop(receiver& link) noexcept
{
    for (std::size_t i = 0; i < waiting_.size();) {
        if (waiting_[i].link != &link) {
            ++i;
            continue;
        }
        for (auto k = i; k > 0; --k) waiting_[k] = std::move(waiting_[k - 1]);
        waiting_.pop_front();
    }
    link.half_waits_ = false;
    if (link.waiting_frames_ == 0)
        return;
    --links_waiting_;
    link.waiting_frames_ = 0;
}

}  // namespace sluice::engine
