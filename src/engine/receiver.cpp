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
    credit_.set_window(options_.credit_window);
}

receiver::~receiver() = default;

void receiver::set_credit(std::uint32_t credit)
{
    credit_.set(credit);
    request_flow();
}

void receiver::add_credit(std::uint32_t more)
{
    credit_.add(more);
    request_flow();
}

void receiver::set_credit_window(std::uint32_t window)
{
    credit_.set_window(window);
    request_flow();
}

void receiver::exclude_from_window(incoming_delivery& d)
{
    if (!std::exchange(d.excluded_, true))
        credit_.release();
    top_up();
}

void receiver::reserve(std::uint32_t messages, std::size_t message_size) noexcept
{
    auto const added = session_->inbox_.reserve(
        {.frames = reserved_frames_, .bytes = reserved_bytes_}, messages, message_size);
    reserved_frames_ = added.frames;
    reserved_bytes_ = added.bytes;
}

detail::link_credit::situation receiver::situation() const noexcept
{
    // A window that cannot grow would be used up by the other links again. A round without an edge
    // was to be the last; see control_writer::window_for_flow().
    auto const progressed = credit_.has_progressed();
    return {.answers_early = options_.repeats_drain,
            .mid_delivery = is_mid_delivery(),
            .cut_short = (progressed || session_->window_.follows_credit())
                         && (drain_edge_ ? !precedes(session_->window_.counted(), *drain_edge_)
                                         : drain_was_crowded_out_ && progressed)};
}

void receiver::drain()
{
    drain_edge_.reset();
    drain_was_crowded_out_ = false;
    if (credit_.drain(situation()))
        request_flow();
    else
        check_drained();  // nothing to ask for: only what is half here is awaited
}

void receiver::stop_drain()
{
    if (credit_.stop_drain())
        request_flow();
}

void receiver::repeat_drain()
{
    // ActiveMQ Classic would take the repeat for a renewal, and keep that credit after its answer.
    if (!session_->connection_.workarounds_.awaits_drain_answer
        && credit_.repeat_drain(situation()))
        request_flow();
}

/// The credit is gone and all that it paid for is here.
void receiver::check_drained()
{
    if (!is_mid_delivery() && credit_.on_between_deliveries())
        request_flow();
    if (!credit_.is_round_over())
        return;
    if (waiting_frames_ != 0)
        session_->inbox_.admit_drained(*this);
    if (!credit_.is_draining() || partial_ || waiting_frames_ != 0)
        return;
    if (!credit_.end_round())
        return request_flow();
    session_->emit({.kind = event_kind::drained, .session = session_, .link = this});
}

void receiver::request_flow(bool echo) { session_->queue_.request_flow(this, echo); }

/// Called when the peer's attach is here: its count is where ours starts. [2.6.7]
void receiver::on_attached()
{
    if (credit_.on_attached(remote_.initial_delivery_count.value_or(sequence_number{0})))
        request_flow();
}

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
    detail::link_credit::flow_state const state{peer.delivery_count, peer.link_credit, peer.drain};
    if (options_.reports_echoes && credit_.confirms_stop(state))
        session_->emit({.kind = event_kind::link_state, .session = session_, .link = this});
    auto const progressed = credit_.has_progressed();
    auto const next = credit_.on_flow(state, situation());
    if (next.flow)
        request_flow();
    if (next.repeats_cut_drain) {
        drain_edge_.reset();
        drain_was_crowded_out_ = !progressed;
    }
    check_drained();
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

/// A delivery has begun although the owner wants none.
[[gnu::noinline]] void receiver::on_unwanted_delivery()
{
    if (expects_overruns_ && credit_.is_beyond_limit())
        request_flow();
}

/// Grants a delivery that has no credit its own, if the peer is known for that.
bool receiver::admit_overrun() noexcept
{
    return expects_overruns_ && session_->options_.policy != flow_policy::strict
           && credit_.admit_overrun(overruns_max);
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

void receiver::top_up()
{
    if (!credit_.is_renewal_due() || !attached()) [[likely]]
        return;
    credit_.renew();
    request_flow();
}

void receiver::fill_flow(flow& f) noexcept
{
    auto const state = credit_.write();
    f.delivery_count = state.count;
    f.link_credit = state.credit;
    f.drain = state.drain;
}

/// The owner holds it no longer: its place in the credit window is free.
void receiver::let_go(incoming_delivery& d)
{
    if (d.noted_) [[unlikely]]
        session_->connection_.purge(d);
    discard_body(d);  // as part_with(), whose call each message would pay for
    if (!d.excluded_)
        credit_.release();
    here_.remove(d);
    session_->release(d);
    top_up();
}

/// As let_go(), but for the final event, which tells of it and gives it back.
void receiver::part_with(incoming_delivery& d)
{
    discard_body(d);
    if (!d.excluded_)
        credit_.release();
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
    d.announced_ = false;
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
