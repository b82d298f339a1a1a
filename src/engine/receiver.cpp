// The receiving end of a link.
#include "codec/flatten.hpp"

#include <sluice/engine/connection.hpp>
#include <sluice/engine/receiver.hpp>

#include <algorithm>
#include <utility>

namespace sluice::engine {

receiver::receiver(engine::session& s, link_options options)
    : link{s, role::receiver, std::move(options)}
{
    set_window(options_.credit_window);
    credit_ = window_;
}

receiver::~receiver() = default;

void receiver::set_window(std::uint32_t window) noexcept
{
    window_ = window;
    top_up_at_ = window - std::min(window, std::max(1u, window / 2));
}

void receiver::set_credit(std::uint32_t credit)
{
    set_window(0);
    credit_ = credit;
    request_flow();
}

void receiver::add_credit(std::uint32_t more)
{
    auto const sum = static_cast<std::uint64_t>(credit_) + more;
    set_credit(static_cast<std::uint32_t>(std::min<std::uint64_t>(sum, 0xffff'ffff)));
}

void receiver::set_credit_window(std::uint32_t window)
{
    set_window(window);
    credit_ = window > held_ ? window - held_ : 0;
    request_flow();
}

void receiver::exclude_from_window(incoming_delivery& d)
{
    if (!std::exchange(d.excluded_, true) && held_ > 0)
        --held_;
    top_up();
}

void receiver::reserve(std::uint32_t messages, std::size_t message_size) noexcept
{
    constexpr std::uint64_t window_max = 0x7fff'ffff;
    auto& inbox = session_->inbox_;
    inbox.capacity_ -= reserved_frames_;
    inbox.buffered_max_ -= reserved_bytes_;
    auto const size = std::min<std::uint64_t>(message_size, window_max);
    // A peer may use smaller frames than we allow; twice as many also cover their headers.
    auto const frames = 1 + 2 * size / session_->connection_.options_.max_frame_size;
    reserved_frames_ =
        static_cast<std::uint32_t>(std::min(messages * frames, window_max - inbox.capacity_));
    reserved_bytes_ = static_cast<std::size_t>(
        std::min<std::uint64_t>(messages * size, SIZE_MAX - inbox.buffered_max_));
    inbox.capacity_ += reserved_frames_;
    inbox.buffered_max_ += reserved_bytes_;
}

void receiver::drain()
{
    set_window(0);
    drain_ = true;
    drain_edge_.reset();
    drain_was_crowded_out_ = false;
    drain_from_ = delivery_count_;
    // What an earlier drain has ended stays in granted_ only as a tolerance.
    auto const peer_may_send = granted_ > surplus_ && !gave_back_;
    // Such a peer does not answer once the credit is used, so it never confirms a lower limit.
    if (options_.repeats_drain && peer_may_send)
        credit_ = std::max(credit_, granted_ - surplus_);
    if (credit_ == 0 && !peer_may_send)
        check_drained();  // nothing to ask for: only what is half here is awaited
    else
        request_flow();
}

void receiver::stop_drain()
{
    if (!drain_)
        return;
    drain_ = false;
    drain_paused_ = false;
    repeats_drain_ = false;
    request_flow();
}

void receiver::repeat_drain()
{
    if (!drain_ || granted_ <= surplus_ || is_mid_delivery())
        return;
    if (options_.repeats_drain || (credit_ == 0 && !precedes(delivery_count_, written_limit_)))
        request_flow();
}

/// The credit is gone and all that it paid for is here.
void receiver::check_drained()
{
    if (drain_paused_ && !is_mid_delivery()) {
        drain_paused_ = false;
        if (granted_ > surplus_)
            request_flow();
    }
    if (!drain_ || (granted_ > surplus_ && !gave_back_))
        return;
    if (credit_ > 0 && !repeats_drain_)
        return;  // The flow with this credit is not written yet.
    if (waiting_frames_ != 0)
        session_->inbox_.admit_drained(*this);
    if (!drain_ || partial_ || waiting_frames_ != 0)
        return;
    if (repeats_drain_)
        return request_flow();
    drain_ = false;
    credit_ = 0;
    session_->emit({.kind = event_kind::drained, .session = session_, .link = this});
}

void receiver::request_flow(bool echo) { session_->queue_.request_flow(this, echo); }

/// Called when the peer's attach is here: its count is where ours starts. [2.6.7]
void receiver::on_attached()
{
    auto const counted_from = delivery_count_;
    delivery_count_ = remote_.initial_delivery_count.value_or(sequence_number{0});
    knows_count_ = true;
    // A flow written before had no delivery-count: it counted from the sender's first one.
    written_limit_ = delivery_count_ + (written_limit_.value() - counted_from.value());
    hidden_limit_ = delivery_count_ + (hidden_limit_.value() - counted_from.value());
    if (credit_ > 0 && granted_ == 0)
        request_flow();
}

/// The sender goes by our latest limit: what was granted beyond it before is void. That is, unless
/// the same limit was written before a higher one as well, which may still be on its way then.
void receiver::on_limit_known(flow const& peer) noexcept
{
    if (hides_limit_ && distance(written_limit_, hidden_limit_) >= 0) {
        gave_back_ = gave_back_ || (drain_ && peer.drain && *peer.link_credit == 0);
        return;
    }
    // Its count is ours, unless it is behind what it has sent; its credit may have all of 32 bits.
    auto const behind = std::max(0, distance(*peer.delivery_count, delivery_count_));
    granted_ = *peer.link_credit - std::min(*peer.link_credit, static_cast<std::uint32_t>(behind));
    hides_limit_ = false;
}

/// The peer's view of the link: its count may run ahead of ours when it gave credit back. [2.6.7]
void receiver::on_flow(flow const& peer)
{
    if (!peer.delivery_count && session_->options_.policy == flow_policy::strict)
        return session_->fail_link(*this, error::missing_mandatory_field, condition::invalid_field,
                                   "flow from the sender of '" + name()
                                       + "' without delivery-count [2.7.4]");
    if (peer.available)
        available_ = *peer.available;
    if (!peer.properties.empty())
        on_flow_properties(peer.properties);
    // A late answer to a drain is no echo: the peer may still use credit that was granted since.
    // It has lost its drain flag if the peer wrote it after that grant.
    auto const has_credit = peer.link_credit > 0u && peer.link_credit <= granted_;
    if (options_.reports_echoes && credit_ == 0 && !drain_ && !has_credit
        && !(peer.drain && granted_ > 0))
        session_->emit({.kind = event_kind::link_state, .session = session_, .link = this});
    auto const wanted = credit_;
    auto const progressed = delivery_count_ != drain_from_;
    if (peer.delivery_count) {
        auto const lost = peer.delivery_count->value() - delivery_count_.value();
        // As serial numbers go it is ahead, or it has given more than half of the circle back.
        auto const ahead = distance(delivery_count_, *peer.delivery_count) > 0;
        if (ahead || (lost != 0 && lost <= granted_)) {
            delivery_count_ = *peer.delivery_count;
            credit_ -= std::min(credit_, lost - std::exchange(surplus_, 0));
            granted_ -= std::min(granted_, lost);
        }
        if (peer.link_credit && *peer.delivery_count + *peer.link_credit == written_limit_)
            on_limit_known(peer);
    }
    if (options_.repeats_drain && peer.drain && peer.link_credit == 0u)
        on_early_drain_answer(wanted, progressed);
    // The peer may have given the credit back only because it had used the window up. A round
    // without an edge was to be the last; see delivery_inbox::window_for_flow().
    // A window that cannot grow would be used up by the other links again.
    if (drain_ && credit_ == 0 && wanted != 0 && (progressed || session_->inbox_.line_)
        && (drain_edge_ ? !precedes(session_->inbox_.counted(), *drain_edge_)
                        : drain_was_crowded_out_ && progressed)) {
        credit_ = wanted;
        drain_edge_.reset();
        drain_from_ = delivery_count_;
        drain_was_crowded_out_ = !progressed;
        repeats_drain_ = true;
    }
    check_drained();
    // An answer beyond our limit: the peer used credit that was taken back, and may have more.
    if (peer.drain && peer.link_credit == 0u && precedes(written_limit_, delivery_count_))
        repeat_drain();
    if (peer.echo)
        request_flow();
    top_up();
}

void receiver::on_flow_properties(raw_value properties)
{
    if (same_bytes(flow_properties_, properties.encoded))
        return;
    flow_properties_.assign(properties.encoded.begin(), properties.encoded.end());
    if (options_.reports_sender_state)
        session_->emit({.kind = event_kind::link_state, .session = session_, .link = this});
}

/// Qpid Proton-J gives all credit back at once, and then has none for the deliveries that it has
/// queued. It spends credit at the last frame of a delivery, so one that is half here costs again.
/// @param wanted the credit before the answer
/// @param progressed deliveries have begun since the drain was last asked for
void receiver::on_early_drain_answer(std::uint32_t wanted, bool progressed)
{
    auto const interrupted = is_mid_delivery();
    auto const repeats = drain_ && (interrupted || (progressed && wanted > 0));
    if (!interrupted && !repeats)
        return;
    if (interrupted)
        surplus_ = 1;
    if (repeats) {
        credit_ = wanted;
        drain_from_ = delivery_count_;
        drain_paused_ = interrupted;
        gave_back_ = false;
    }
    granted_ = std::max(granted_, credit_with_surplus());
    request_flow();
}

/// A delivery has begun although the owner wants none.
[[gnu::noinline]] void receiver::on_unwanted_delivery()
{
    if (expects_overruns_ && precedes(written_limit_, delivery_count_ + surplus_))
        request_flow();
}

/// Grants a delivery that has no credit its own, if the peer is known for that.
bool receiver::admit_overrun() noexcept
{
    if (!expects_overruns_ || session_->options_.policy == flow_policy::strict
        || overruns_ == overruns_max)
        return false;
    ++overruns_;
    granted_ = 1;
    return true;
}

std::uint32_t receiver::credit_with_surplus() const noexcept
{
    return credit_ + std::min(surplus_, 0xffff'ffff - credit_);
}

/// The sender has given a state and has not settled. [2.6.12]
void receiver::on_sender_state(incoming_delivery& d)
{
    auto const reported = d.complete_ || streamed_begun_ == &d;
    if (!options_.reports_sender_state || !reported || d.dropped_
        || d.state_ == incoming_state::answered || !d.withdrawn())
        return;
    d.noted_ = true;
    session_->emit({.kind = event_kind::delivery_withdrawn,
                    .session = session_,
                    .link = this,
                    .incoming = &d});
}

/// Automatic credit: grants anew when half of the window is free, so that one flow serves many
/// deliveries. With no credit left any room is granted, because the owner may be waiting for more
/// deliveries before it settles those that it holds.
void receiver::top_up()
{
    if (credit_ != 0 && held_ + credit_ > top_up_at_) [[likely]]
        return;
    if (held_ >= window_ || drain_ || !attached())
        return;
    credit_ = window_ - held_;
    request_flow();
}

std::uint32_t receiver::credit_to_write() noexcept
{
    if (window_ != 0 && !drain_)
        credit_ = window_ > held_ ? window_ - held_ : 0;
    // Credit that was taken back may have been used all the same. Qpid Proton says so only to a
    // drain that brings some.
    auto const written = drain_ && credit_ == 0 && !gave_back_ ? granted_ : credit_with_surplus();
    auto const limit = delivery_count_ + written;
    if (distance(written_limit_, limit) > 0) {
        auto const highest = delivery_count_ + granted_;
        if (!hides_limit_ || distance(hidden_limit_, highest) > 0)
            hidden_limit_ = highest;
        hides_limit_ = true;
    }
    if (credit_ > 0)
        overruns_ = 0;
    granted_ = std::max(granted_, written);
    written_limit_ = limit;
    gave_back_ = gave_back_ && written == 0;
    return written;
}

void receiver::fill_flow(flow& f) noexcept
{
    repeats_drain_ = false;
    f.link_credit = credit_to_write();
    if (knows_count_)
        f.delivery_count = delivery_count_;
    f.drain = drain_ && !drain_paused_;
}

/// The owner holds it no longer: its place in the credit window is free.
void receiver::let_go(incoming_delivery& d)
{
    if (d.noted_) [[unlikely]]
        session_->connection_.purge(d);
    discard_body(d);  // as part_with(), whose call each message would pay for
    if (held_ > 0 && !d.excluded_)
        --held_;
    here_.remove(d);
    session_->release(d);
    top_up();
}

/// As let_go(), but for the final event, which tells of it and gives it back.
void receiver::part_with(incoming_delivery& d)
{
    discard_body(d);
    if (held_ > 0 && !d.excluded_)
        --held_;
    here_.remove(d);
    top_up();
}

namespace {

bool says_outcome(raw_value state) noexcept
{
    return !state.empty() && kind_of(state) != outcome_kind::received;
}

[[gnu::noinline]] void join_parts(bytes& body, std::list<bytes>& later)
{
    for (; !later.empty(); later.pop_front())
        body.insert(body.end(), later.front().begin(), later.front().end());
}

}  // namespace

/// A disposition is one frame.
bool receiver::fits(raw_value state) const noexcept
{
    return state.encoded.size() + 64 <= session_->connection_.outgoing_frame_max_;
}

[[gnu::noinline]] std::error_code receiver::update(incoming_delivery& d, raw_value state)
{
    if (d.remotely_settled_ || d.state_ == incoming_state::settled
        || d.state_ == incoming_state::aborted)
        return make_error_code(error::already_settled);
    if (!fits(state))
        return make_error_code(error::too_large);
    session_->control_.push_disposition(role::receiver, d.id_, false, state);
    if (!says_outcome(state))
        return {};  // `received` leaves everything to be said
    if (auto const next = incoming_table.next(d.state_, incoming_event::answer))
        d.state_ = *next;
    return {};
}

bool receiver::outlasts_settle(incoming_delivery const& d, raw_value state) noexcept
{
    auto const open = d.state_ != incoming_state::settled && d.state_ != incoming_state::aborted;
    return d.mode_ == receiver_settle_mode::second && open && d.complete_ && !d.remotely_settled_
           && says_outcome(state);
}

SLUICE_FLATTEN std::error_code receiver::settle(incoming_delivery& d, raw_value state)
{
    if (d.remotely_settled_
        && d.state_ == incoming_state::complete) {  // the sender settled it: nothing to say
        let_go(d);
        return {};
    }
    auto const gone = d.state_ == incoming_state::settled || d.state_ == incoming_state::aborted;
    auto const second = !gone && !d.remotely_settled_ && d.mode_ == receiver_settle_mode::second
                        && says_outcome(state);
    if (second && outlasts_settle(d, state)) {
        if (d.state_ == incoming_state::answered)
            return make_error_code(error::already_settled);
        return update(d, state);  // held and in the index until the sender settles [2.6.12]
    }
    if (!fits(state))
        return make_error_code(error::too_large);
    if (!gone && !d.remotely_settled_)
        session_->control_.push_disposition(role::receiver, d.id_, !second, state);
    if (!gone && !d.complete_) {
        if (d.noted_)
            session_->connection_.purge(d);
        d.dropped_ = true;  // the rest is still to come and is thrown away as it does
        if (!second)
            d.remotely_settled_ = true;  // else the sender has the last word [2.6.12]
        discard_body(d);                 // last: what waited comes in now, and may be the end of it
        return {};
    }
    if (d.indexed_)
        session_->incoming_.remove(d.id_);
    let_go(d);
    return gone ? make_error_code(error::already_settled) : std::error_code{};
}

bytes receiver::take_body(incoming_delivery& d)
{
    if (!d.complete_) [[unlikely]]
        session_->connection_.unstage(d);
    if (!d.later_parts_.empty()) [[unlikely]]
        join_parts(d.body_, d.later_parts_);
    auto const size = d.body_.size() - d.consumed_;
    if (d.consumed_ > 0)
        d.body_.erase(d.body_.begin(), d.body_.begin() + static_cast<std::ptrdiff_t>(d.consumed_));
    d.consumed_ = 0;
    bytes out = std::move(d.body_);
    d.body_.clear();
    unread_ -= size;
    session_->inbox_.buffered_ -= size;
    if (size > 0)
        session_->inbox_.on_room(*this);
    return out;
}

void receiver::recycle_body(incoming_delivery& d, bytes spent) noexcept
{
    if (spent.capacity() > detail::small_body_max) [[unlikely]]
        return session_->connection_.recycle(std::move(spent));
    spent.clear();
    if (d.body_.capacity() == 0)
        d.body_ = std::move(spent);
}

/// Moves the read position, from one part to the next. @returns by how much
[[gnu::noinline]] std::size_t receiver::consume_parts(incoming_delivery& d,
                                                      std::size_t count) noexcept
{
    std::size_t passed = 0;
    for (; !d.later_parts_.empty() && count - passed >= d.body().size(); d.consumed_ = 0) {
        passed += d.body().size();
        session_->connection_.recycle(std::exchange(d.body_, std::move(d.later_parts_.front())));
        d.later_parts_.pop_front();
    }
    auto const rest = std::min(count - passed, d.body().size());
    d.consumed_ += rest;
    return passed + rest;
}

void receiver::consume(incoming_delivery& d, std::size_t count)
{
    count = consume_parts(d, count);
    d.announced_ = false;
    unread_ -= count;
    session_->inbox_.buffered_ -= count;
    // Moves the rest to the front only when that is cheaper than what was consumed: linear in all.
    if (d.consumed_ == d.body_.size()) {
        d.body_.clear();
        d.consumed_ = 0;
    } else if (!options_.streams_in_parts && d.consumed_ > d.body_.size() / 2) {
        d.body_.erase(d.body_.begin(), d.body_.begin() + static_cast<std::ptrdiff_t>(d.consumed_));
        d.consumed_ = 0;
    }
    if (count > 0)
        session_->inbox_.on_room(*this);
}

}  // namespace sluice::engine
