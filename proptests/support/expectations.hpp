// What a user of the engine may expect to be told, given what its peer's user has done. Each
// function returns the first thing that is wrong, or nothing.
#pragma once

#include "books.hpp"
#include "parcels.hpp"

#include <sluice/codec/writer.hpp>

namespace sluice::prop {

/// What a user knows of one of its links or sessions.
struct user_notes {
    unsigned opened_events = 0;
    bool is_ending = false;  // its user has ended it, or has heard of its end
    bool is_forgotten = false;
    std::optional<amqp_error> peer_ends_with{};
    bool peer_closes = false;
    bool is_hurried = false;  // its user has ended it with an error, or at once
    // a session
    flow_model::session_end* session_model = nullptr;  // once it has begun
    e::session_options given{};
    unsigned receivers_made = 0;
    // a link
    flow_model::link_end const* model = nullptr;  // once it is attached
    // a sender
    std::uint32_t credit = 0;  // when its user last looked
    bool was_told_of_credit = false;
    // a receiver
    std::uint32_t last_parcel = 0;
    bool is_draining = false;
    bool has_drained = false;
    bool has_reserved = false;
    std::uint32_t reserved = 0;  // messages
    std::size_t aborts_heard = 0;
    std::size_t halves_settled = 0;  // whose abort is not reported
};

struct expectation {
    bool holds;
    char const* otherwise;
};

inline std::string first_unmet(std::string_view subject, std::initializer_list<expectation> all)
{
    for (auto const& one : all)
        if (!one.holds)
            return std::string{subject} + " " + one.otherwise;
    return {};
}

/// Gives a third of the links the fields that the engine only copies. They follow from the name and
/// the role, so the peer knows what to expect.
inline void decorate(e::link_options& o, std::string const& name, role of)
{
    auto const variant = static_cast<unsigned>(name.back()) + (of == role::sender ? 0u : 1u);
    if (variant % 3 != 0)
        return;
    map_writer{o.unsettled}.add(bytes_view{encoded_accepted}, raw_value{encoded_accepted}).finish();
    o.incomplete_unsettled = of == role::sender;
    o.offered_capabilities = {"offered"};
    o.desired_capabilities = {"desired", name};
    bytes properties;
    map_writer{properties}.add(symbol{"name"}, std::string_view{name}).finish();
    o.properties = std::move(properties);
}

inline std::string check_remote_attach(e::link const& l)
{
    auto const& heard = l.remote_attach();
    e::link_options said;
    decorate(said, l.name(), heard.role);
    auto const same = [](symbols const& a, std::vector<std::string> const& b) {
        return a.size() == b.size()
               && std::ranges::all_of(b, [&](auto const& one) { return a.contains(symbol{one}); });
    };
    return first_unmet(
        "the peer's attach",
        {{heard.name == l.name() && heard.role != l.role(), "has another name or role"},
         {same_bytes(heard.unsettled.encoded, said.unsettled)
              && heard.incomplete_unsettled == said.incomplete_unsettled,
          "has another unsettled map"},
         {same(heard.offered_capabilities, said.offered_capabilities)
              && same(heard.desired_capabilities, said.desired_capabilities),
          "has other capabilities"},
         {same_bytes(heard.properties.encoded, said.properties), "has other properties"}});
}

/// Every open and begin of these users offers one capability and desires another.
template <class OpenOrBegin>
bool has_capabilities(OpenOrBegin const& heard)
{
    return heard.offered_capabilities.contains(symbol{"offered"})
           && heard.desired_capabilities.contains(symbol{"desired"});
}

/// An error that is too large for its frame loses its info, and its text is cut between characters.
inline bool is_heard_as(amqp_error const& said, amqp_error const& heard, std::size_t frame_size)
{
    if (heard.condition != said.condition || !said.description.starts_with(heard.description))
        return false;
    if (heard.description.size() == said.description.size())
        return same_bytes(heard.info, said.info)
               || (heard.info.empty() && said.description.size() + 128 > frame_size);
    auto const next = static_cast<unsigned char>(said.description[heard.description.size()]);
    return (next & 0xc0u) != 0x80u && heard.description.size() + 128 > frame_size;
}

/// At the event that announces a delivery.
inline std::string check_announced(parcel const& p, e::incoming_delivery const& d,
                                   user_notes const& link)
{
    auto const is_transacted = e::kind_of({p.state}) == e::outcome_kind::transactional;
    return first_unmet(
        "a parcel", {{p.link == d.link().name(), "arrived on another link"},
                     {p.number > link.last_parcel, "was announced twice, or behind a later one"},
                     {d.complete() || d.link().options().streamed, "was announced before its end"},
                     {d.message_format() == p.message_format, "has another format"},
                     {same_bytes(d.tag(), p.tag), "has another tag"},
                     {d.resumed() == p.resumes, "has another resume flag"},
                     {!is_transacted || same_bytes(d.remote_state().encoded, p.state),
                      "has lost its transaction"}});
}

/// At the first event that shows a delivery complete.
inline std::string check_complete(parcel const& p, e::incoming_delivery const& d,
                                  bool asked_for_mode_first)
{
    auto const needs_answer = d.link().rcv_settle_mode() == receiver_settle_mode::second
                              && !asked_for_mode_first && !d.settled()
                              && d.state() == e::incoming_state::complete;
    auto const presettled = p.how == "sent";
    return first_unmet(
        "a complete parcel",
        {{same_bytes(d.remote_state().encoded, p.state), "has another state"},
         {d.settled() || !presettled, "is not settled, although it was sent settled"},
         {!d.settled() || p.ends > 0, "is settled, although its sender waits for an outcome"},
         {e::receiver::outlasts_settle(d) == needs_answer, "has another settle mode"}});
}

// ---- credit, windows and buffers, at any time

inline std::string check_credit(e::sender const& s, flow_model::link_end const& model)
{
    auto const count = s.delivery_count();
    return first_unmet(
        "a sender",
        {{count == model.count || (!model.drain_limits.empty() && precedes(model.count, count)),
          "has another delivery-count than its transfers and drains give"},
         {s.credit() == model.credit_at(count),
          "has another credit than its peer's latest flow leaves"}});
}

/// A window that a begin or flow has just opened.
/// @param reserved the messages that the session's receivers have reserved room for
inline std::string check_renewal(std::uint32_t window, e::session const& s,
                                 e::session_options const& given, std::uint32_t reserved)
{
    constexpr std::uint32_t frames_each_max =
        3;  // of a reserved message, which nearly fits a frame
    auto const may_be_narrow =
        s.waiting_frames() > 0 || given.line_window_bytes != 0 || given.stream_window_bytes != 0;
    return first_unmet("a session",
                       {{window <= given.incoming_window + frames_each_max * reserved,
                         "opens a wider window than its options and reservations give"},
                        {window >= given.incoming_window + reserved || may_be_narrow,
                         "opens a narrower window than its options and reservations give"}});
}

/// A drain, a reservation and the begun delivery of another link each let more in.
inline std::string check_buffers(e::receiver const& r, user_notes const& notes,
                                 user_notes const& session, std::size_t frame_size)
{
    std::size_t deliveries = 0;
    std::size_t before_last = 0;  // unread bytes
    std::size_t last = 0;
    auto is_complete = true;
    r.for_each_delivery([&](e::incoming_delivery const& d) {
        ++deliveries;
        before_last += std::exchange(last, d.body().size());
        is_complete = d.complete();
    });
    auto const limit = session.given.buffered_bytes_max;
    if (r.options().streamed)
        return first_unmet("a stream",
                           {{deliveries != 1 || is_complete || notes.has_drained
                                 || r.unread_bytes() <= r.options().stream_buffer_max + frame_size,
                             "is buffered beyond stream_buffer_max"}});
    auto const is_bound = session.receivers_made == 1 && !notes.has_drained && !notes.has_reserved;
    return first_unmet(
        "a receiver",
        {{r.waiting_frames() == 0 || (r.unread_bytes() > 0 && r.session().buffered_bytes() > limit),
          "lets frames wait although its session has room"},
         {before_last <= limit || !is_bound, "takes a delivery beyond buffered_bytes_max"}});
}

// ---- at rest: everything has arrived, and has been read and settled

inline std::string check_at_rest(e::sender const& s, user_notes const& notes,
                                 wire_books::link_flows const& from_peer)
{
    return first_unmet(
        "at rest, sender " + s.name(),
        {{s.attached() && notes.opened_events == 1, "was not reported as attached once"},
         {s.queued() == 0 && s.unbegun() == 0 && s.unsettled() == 0, "has deliveries"},
         {same_bytes(s.flow_properties().encoded, from_peer.latest_properties),
          "has other flow properties than its peer's latest"}});
}

inline std::string check_at_rest(e::receiver const& r, user_notes const& notes,
                                 wire_books::link_flows const& from_peer)
{
    auto has_deliveries = r.held() != 0 || r.is_mid_delivery();
    r.for_each_delivery([&](auto const&) { has_deliveries = true; });
    return first_unmet(
        "at rest, receiver " + r.name(),
        {{r.attached() && notes.opened_events == 1, "was not reported as attached once"},
         {!has_deliveries && r.unread_bytes() == 0 && r.waiting_frames() == 0, "has deliveries"},
         {notes.model && notes.aborts_heard <= notes.model->aborts_heard
              && notes.aborts_heard + notes.halves_settled >= notes.model->aborts_heard,
          "was not told of each aborted delivery once"},
         {!notes.is_draining, "waits for the end of a drain"},
         {r.available() == from_peer.available, "has another `available` than its peer stated"},
         {same_bytes(r.flow_properties().encoded, from_peer.properties),
          "has other flow properties than its peer stated"}});
}

inline std::string check_at_rest(e::sender const& s, e::receiver const& r)
{
    return first_unmet(
        "at rest, the ends of link " + s.name(),
        {{s.delivery_count() == r.delivery_count(), "disagree about the count"},
         {s.credit() == r.credit(), "disagree about the credit"},
         {s.snd_settle_mode() == r.snd_settle_mode() && s.rcv_settle_mode() == r.rcv_settle_mode(),
          "disagree about the settle modes"}});
}

inline std::string check_at_rest(e::session const& s, user_notes const& notes,
                                 e::session const& peer)
{
    auto const& ours = s.counters();
    auto const& theirs = peer.counters();
    auto const first = notes.given.next_outgoing_id.value();
    return first_unmet(
        "at rest, a session",
        {{notes.opened_events == 1, "was not reported as begun once"},
         {has_capabilities(s.remote_begin()), "has other capabilities than its peer stated"},
         {peer.remote_begin().outgoing_window == notes.given.outgoing_window
              && peer.remote_begin().handle_max.value == notes.given.handle_max,
          "has begun with other options than it was given"},
         {s.buffered_bytes() == 0 && s.waiting_frames() == 0, "holds input"},
         {s.remote_incoming_window() > 0, "has no window"},
         {ours.transfers_written == theirs.transfers_received
              && ours.transfers_written == s.next_outgoing_id().value() - first,
          "has miscounted its transfers"},
         {ours.wraps == (first + ours.transfers_written) >> 32, "has miscounted its wraps"},
         {ours.flows_written == theirs.flows_received, "has miscounted its flows"},
         {ours.dispositions_written == theirs.dispositions_received,
          "has miscounted its dispositions"}});
}

}  // namespace sluice::prop
