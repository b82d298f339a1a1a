// Each frame reads its fields in the step that appends its bytes.
#include <sluice/codec/codec.hpp>
#include <sluice/engine/connection.hpp>
#include <sluice/engine/detail/control_writer.hpp>
#include <sluice/engine/detail/put.hpp>

#include <algorithm>
#include <cassert>

namespace sluice::engine::detail {

namespace {

/// Enough for put_frame() to write a flow that has every field except its properties.
constexpr std::size_t flow_room_max = 80;

/// Capabilities of an options struct as the codec takes them; lives as long as the frame is being
/// encoded.
class symbol_array {
public:
    explicit symbol_array(std::vector<std::string> const& texts)
    {
        items_.reserve(texts.size());
        for (auto const& t : texts) items_.emplace_back(std::string_view{t});
    }
    symbols view() const noexcept { return {std::span<symbol const>{items_}}; }

private:
    std::vector<symbol> items_;
};

}  // namespace

void control_writer::push_attach(link& l)
{
    l.attach_queued_ = true;
    control_.push_back({.attach = &l});
    session_.wake();
}

/// Most dispositions accept the delivery after the previous one.
void control_writer::push_disposition(role of, delivery_number id, bool settled, raw_value state)
{
    if (!control_.empty() && is_accepted(state)) {
        auto& last = control_.back();
        if (last.is_accepted && last.of == of && last.settled == settled && last.last + 1 == id) {
            last.last = id;
            return;
        }
    }
    queue_disposition(of, id, settled, state);
}

[[gnu::noinline]] void control_writer::queue_disposition(role of, delivery_number id, bool settled,
                                                         raw_value state)
{
    constexpr std::size_t least = 64;  // of a disposition without its state
    // A sender only repeats what its peer said: what that cannot take itself is left out. [2.7.1]
    if (of == role::sender
        && state.encoded.size() + least > session_.connection_.outgoing_frame_max_)
        state = {};
    auto const accepts = is_accepted(state);
    if (!control_.empty()) {
        auto& last = control_.back();
        auto const same_state = last.is_accepted == accepts && last.has_state == !state.empty()
                                && (accepts || same_bytes(last.state, state.encoded));
        if (!last.attach && last.of == of && last.settled == settled && same_state
            && last.last + 1 == id) {
            last.last = id;
            return;
        }
    }
    control c{.of = of,
              .settled = settled,
              .is_accepted = accepts,
              .has_state = !state.empty(),
              .first = id,
              .last = id};
    if (!accepts)
        c.state.assign(state.encoded.begin(), state.encoded.end());
    control_.push_back(std::move(c));
    session_.wake();
}

void control_writer::push_detach(link& l) noexcept
{
    l.detach_queued_ = true;
    detaching_.push_back(l);
    session_.wake();
}

void control_writer::push_end(bool overtake) noexcept
{
    end_queued_ = true;
    end_overtakes_ = end_overtakes_ || overtake;
    session_.wake();
}

void control_writer::forget(link& l) noexcept
{
    for (std::size_t i = 0; l.attach_queued_ && i < control_.size(); ++i) {
        if (control_[i].attach != &l)
            continue;
        control_[i] = {};  // an empty disposition range, skipped when it comes up
        control_[i].of = role::receiver;
        control_[i].last = control_[i].first - 1;
    }
    if (l.detach_queued_ && l.state_ != link_state::detach_sent && l.state_ != link_state::ended)
        detaching_.remove(l);
}

/// Before the peer's begin its handle-max is unknown; handle 0 is always allowed. [2.7.2]
bool control_writer::front_is_due() const noexcept
{
    if (control_.empty())
        return false;
    auto const* const l = control_[0].attach;
    return !l || session_.state_ != session_state::begin_sent || l->local_handle_.value == 0;
}

link* control_writer::finished_detach() const noexcept
{
    for (auto* l = detaching_.front(); l; l = decltype(detaching_)::after(l)) {
        if (l->attach_queued_)
            continue;
        if (l->role_ == role::receiver || l->overtake_ || !static_cast<sender*>(l)->begun())
            return l;
    }
    return nullptr;
}

bool control_writer::end_is_due() const noexcept
{
    if (!end_queued_)
        return false;
    // Another session may commit a transaction of which an outcome waits here. If this session has
    // a coordinator, the transaction may be its own, and without a rollback the outcome could leave
    // its message locked.
    auto const serves_other_session = [this] {
        constexpr std::uint64_t coordinator_code = 0x30;  // [4.5.1]
        auto is_transacted = false;
        for (auto i = control_.size(); i != 0 && !is_transacted; --i)
            is_transacted = kind_of({control_[i - 1].state}) == outcome_kind::transactional;
        return is_transacted && std::ranges::none_of(session_.links_, [](auto const& l) {
                   return peek_descriptor(l->options_.target) == coordinator_code;
               });
    };
    // Dispositions need no credit or window, so only an error is a reason to drop them. [rule W4]
    if (end_overtakes_)
        return control_.empty() || session_.state_ != session_state::mapped
               || (!session_.end_error_.empty() && !serves_other_session());
    if (!control_.empty() || !detaching_.empty())
        return false;
    // Deliveries that have begun are finished first. [rule W4]
    return std::none_of(session_.links_.begin(), session_.links_.end(), [](auto const& l) {
        return l->role_ == role::sender && l->state_ == link_state::attached
               && static_cast<sender const&>(*l).begun();
    });
}

session_status control_writer::status() const noexcept
{
    auto const mapped = session_.state_ == session_state::mapped;
    auto const open = mapped || session_.state_ == session_state::begin_sent;
    session_status now{.allows_flows = open, .allows_transfers = mapped};
    now.control_due = begin_queued_ || end_is_due() || (open && front_is_due());
    auto* const leaving = open && !now.control_due ? finished_detach() : nullptr;
    if (!leaving)
        return now;
    now.control_due = true;
    if (leaving->role_ == role::sender && !leaving->reported_
        && static_cast<sender*>(leaving)->begun())
        now.unfinished = leaving;
    return now;
}

write_result control_writer::write(std::span<std::byte> out)
{
    if (begin_queued_)
        return write_begin(out);
    if (end_is_due())
        return write_end(out);
    return front_is_due() ? write_front(out) : write_detach(*finished_detach(), out);
}

template <class Performative>
write_result control_writer::put(Performative const& p, std::span<std::byte> out)
{
    auto const size = put_frame(frame_type::amqp, session_.local_channel_, p, out);
    if (size == 0)
        return {.status = write_status::no_room};
    ++session_.connection_.counters_.frames_written;
    return {.status = write_status::wrote, .size = size};
}

write_result control_writer::put_whole(bytes const& frame, std::span<std::byte> out)
{
    auto const size = detail::put_whole(frame, out);
    if (size == 0)
        return {.status = write_status::no_room};
    ++session_.connection_.counters_.frames_written;
    return {.status = write_status::wrote, .size = size};
}

bytes control_writer::begin_frame()
{
    auto const& o = session_.options_;
    symbol_array const offered{o.offered_capabilities};
    symbol_array const desired{o.desired_capabilities};
    begin b{.next_outgoing_id = session_.next_outgoing_id(),
            .incoming_window = session_.window_.write(session_.inbox_.situation()),
            .outgoing_window = o.outgoing_window,
            .handle_max = handle{o.handle_max},
            .offered_capabilities = offered.view(),
            .desired_capabilities = desired.view(),
            .properties = {o.properties}};
    if (session_.has_remote_channel_)
        b.remote_channel = session_.remote_channel_;
    return whole_frame(session_.local_channel_, b);
}

write_result control_writer::write_begin(std::span<std::byte> out)
{
    auto const written = put_whole(begin_frame(), out);
    if (written.status != write_status::wrote)
        return written;
    begin_queued_ = false;
    session_.step(session_event::send_begin);
    if (session_.state_ == session_state::mapped
        && !end_queued_)  // refused: begin, then end, and never begun
        session_.emit({.kind = event_kind::session_begun, .session = &session_});
    return written;
}

write_result control_writer::write_front(std::span<std::byte> out)
{
    auto& c = control_.front();
    if (c.attach) {
        auto& l = *c.attach;
        if (auto* const before = leaving_namesake(l))
            return write_detach(*before, out);
        auto const written = write_attach(l, out);
        if (written.status == write_status::wrote)
            control_.pop_front();
        return written;
    }
    auto const written = write_disposition(c, out);
    if (written.status == write_status::wrote)
        control_.pop_front();
    return written;
}

/// Who had the name before has to be detached first: an attach of a name in use would take that
/// link over. [2.6.1]
link* control_writer::leaving_namesake(link const& l) const noexcept
{
    for (auto* d = detaching_.front(); d; d = decltype(detaching_)::after(d))
        if (d != &l && d->role_ == l.role_ && !d->attach_queued_ && d->name() == l.name())
            return d;
    return nullptr;
}

bytes control_writer::attach_frame(link const& l) const
{
    auto const& o = l.options_;
    symbol_array const offered{o.offered_capabilities};
    symbol_array const desired{o.desired_capabilities};
    attach a{.name = o.name,
             .handle = l.local_handle_,
             .role = l.role_,
             .snd_settle_mode = l.snd_settle_mode_,
             .rcv_settle_mode = l.rcv_settle_mode_,
             .source = {o.source},
             .target = {o.target},
             .unsettled = {o.unsettled},
             .incomplete_unsettled = o.incomplete_unsettled,
             .offered_capabilities = offered.view(),
             .desired_capabilities = desired.view(),
             .properties = {o.properties}};
    if (l.role_ == role::sender)
        a.initial_delivery_count = o.initial_delivery_count;
    if (o.max_message_size != 0)
        a.max_message_size = o.max_message_size;
    return whole_frame(session_.local_channel_, a);
}

write_result control_writer::write_attach(link& l, std::span<std::byte> out)
{
    auto const written = put_whole(attach_frame(l), out);
    if (written.status != write_status::wrote)
        return written;
    l.attach_queued_ = false;
    l.step(link_event::send_attach);
    if (l.state_ == link_state::attached && !l.refused_ && !l.reported_)
        session_.emit({.kind = event_kind::link_attached, .session = &session_, .link = &l});
    session_.queue_.release_flow(l);
    if (l.role_ == role::sender) {
        auto& s = static_cast<sender&>(l);
        s.wake();
        if (s.drain_ && l.state_ == link_state::attached && !l.detach_queued_)
            s.on_drain();  // came with the peer's attach
    }
    if (l.state_ == link_state::detach_received && !l.detach_queued_)
        push_detach(l);
    return written;
}

write_result control_writer::write_disposition(control& c, std::span<std::byte> out)
{
    if (precedes(c.last, c.first))
        return {.status = write_status::wrote};  // emptied by forget(): nothing to say
    disposition d{.role = c.of, .first = c.first, .settled = c.settled};
    if (c.last != c.first)
        d.last = c.last;
    if (c.is_accepted)
        d.state = {encoded_accepted};
    else if (c.has_state)
        d.state = {c.state};
    auto const written = put(d, out);
    if (written.status == write_status::wrote)
        ++session_.counters_.dispositions_written;
    return written;
}

/// Late binding [rule W2]: the fields are read now. A link that is leaving sends a session flow.
write_result control_writer::write_flow(link* l, transfer_id next_outgoing_id, bool echo,
                                        std::span<std::byte> out)
{
    // Reading the fields records the credit and the window as granted, so the flow has to fit.
    if (out.size() < flow_room_max)
        return {.status = write_status::no_room};
    flow f{.next_incoming_id = session_.window_.next_incoming_id(),
           .next_outgoing_id = next_outgoing_id,
           .outgoing_window = session_.options_.outgoing_window,
           .echo = echo};
    auto const gone =
        l && l->state_ != link_state::attached && l->state_ != link_state::attach_sent;
    if (l && !gone && !l->detach_queued_) {
        f.handle = l->local_handle_;
        f.echo = echo || l->echo_pending;
        if (l->role_ == role::sender)
            static_cast<sender*>(l)->fill_flow(f);
        else
            static_cast<receiver*>(l)->fill_flow(f);
    }
    f.incoming_window = window_for_flow(l, f.handle.has_value());  // It depends on the credit.
    auto const written = put(f, out);
    assert(written.status == write_status::wrote);
    ++session_.counters_.flows_written;
    return written;
}

std::uint32_t control_writer::window_for_flow(link* l, bool names_link)
{
    auto& window = session_.window_;
    auto* const r = names_link && l->role_ == role::receiver ? static_cast<receiver*>(l) : nullptr;
    // Links that renew their credit could crowd a drain out for ever, so a round with the full
    // window is the last.
    if (r && r->options_.drain_needs_window && !r->credit_.is_draining() && r->credit() != 0
        && window.is_drain_at_capacity())
        for (auto const& other : session_.links_)
            if (other->role_ == role::receiver)
                if (auto& o = static_cast<receiver&>(*other); o.drain_was_crowded_out_)
                    o.drain_edge_.reset();
    if (r && (window.follows_credit() || r->drain_needs_window()))
        return window_for_receiver(*r);
    auto const now = session_.inbox_.situation();
    if (!l)
        return window.write_for_session(window.follows_credit() ? credit_beside(nullptr) : 0, now);
    return session_.queue_.separates_session_flows() ? window.stated() : window.write(now);
}

std::uint32_t control_writer::window_for_receiver(receiver& link)
{
    auto& window = session_.window_;
    auto const drains = link.drain_needs_window();
    auto const written =
        window.write_for_receiver({.credit = link.credit_.granted(),
                                   .other_credit = credit_beside(&link),
                                   .is_separate = session_.queue_.separates_session_flows(),
                                   .drains = drains,
                                   .begins_round = !link.drain_edge_,
                                   .was_crowded_out = link.drain_was_crowded_out_},
                                  session_.inbox_.situation());
    if (written.flow)
        session_.queue_.request_flow(nullptr, false);
    if (written.exceeds_room)
        session_.inbox_.excuse_overrun();
    if (drains && !link.drain_edge_ && window.next_incoming_id())
        link.drain_edge_ = window.edge();
    return written.window;
}

/// It stops counting at the capacity, where more cannot change the window.
std::uint64_t control_writer::credit_beside(receiver const* link) const noexcept
{
    std::uint64_t sum = 0;
    for (auto const& l : session_.links_) {
        if (l->role_ == role::receiver && l.get() != link && !l->reported_ && !l->detach_queued_)
            sum += static_cast<receiver const&>(*l).credit_.granted();
        if (sum >= session_.window_.capacity())
            break;
    }
    return sum;
}

write_result control_writer::write_detach(link& l, std::span<std::byte> out)
{
    detach d{
        .handle = l.local_handle_, .closed = l.detach_closed_, .error = l.detach_error_.view()};
    auto const written = put(d, out);
    if (written.status != write_status::wrote)
        return written;
    detaching_.remove(l);
    session_.queue_.remove_turn(l);
    if (l.flow_pending)
        session_.request_flow(l.echo_pending);
    l.step(link_event::send_detach);
    if (l.state_ == link_state::ended)
        session_.unbind(l);
    return written;
}

write_result control_writer::write_end(std::span<std::byte> out)
{
    end const e{.error = session_.end_error_.view()};
    auto const written = put(e, out);
    if (written.status != write_status::wrote)
        return written;
    end_queued_ = false;
    session_.step(session_.end_error_.empty() ? session_event::send_end
                                              : session_event::send_end_with_error);
    if (session_.state_ == session_state::ended)
        session_.finish(session_.end_code_);
    return written;
}

}  // namespace sluice::engine::detail
