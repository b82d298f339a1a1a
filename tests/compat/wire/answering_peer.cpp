// The peer uses the client's channels and handles as its own.
#include "compat/wire/answering_peer.hpp"

#include "compat/wire/field_text.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/fields.hpp>
#include <sluice/codec/frame.hpp>
#include <sluice/codec/reader.hpp>

#include <stdexcept>
#include <utility>

namespace sluice::test::wire {
namespace {

constexpr std::uint32_t peer_window = 2'048;

template <class Composite>
Composite take(bytes_view& in)
{
    Composite out;
    if (auto const failed = decode(in, out))
        throw std::runtime_error{"the client sent a malformed frame: " + failed.message()};
    return out;
}

std::string with_error(std::string text, std::optional<error_view> const& why)
{
    if (why)
        text.append(" with ").append(why->condition.text);
    return text;
}

/// The reply address of m1 is a temporary queue, that of m2 a queue, and the others have no type.
message numbered_request(int number)
{
    auto const name = 'm' + std::to_string(number);
    message m{name};
    m.properties.message_id = name;
    m.properties.reply_to = "replies";
    if (number <= 2)
        m.message_annotations[symbol{"x-opt-jms-reply-to"}] =
            static_cast<std::int8_t>(number == 1 ? 2 : 0);
    return m;
}

}  // namespace

answering_peer::answering_peer(broker plays, bool tests_dynamic_source, transcript& record)
    : plays_{std::move(plays)}, tests_dynamic_source_{tests_dynamic_source}, record_{record}
{
    for (int number = 1; number <= 4; ++number) {
        auto& added = queues_["in"].emplace_back(numbered_request(number));
        if (plays_.product == "RabbitMQ")
            added.header.first_acquirer = true;
    }
}

bytes answering_peer::answer(bytes_view input)
{
    input_.insert(input_.end(), input.begin(), input.end());
    bytes_view left{input_};
    if (auto const header = protocol_header(protocol_id::amqp);
        left.size() >= header.size() && !std::exchange(has_header_, true)) {
        output_.assign(header.begin(), header.end());
        left = left.subspan(header.size());
    }
    while (left.size() >= frame_header_size) {
        auto const header = read_frame_header(left.data());
        if (header.size > left.size())
            break;
        channel_ = header.channel;
        if (header.size > frame_header_size)
            on_frame(left.first(header.size).subspan(frame_header_size));
        left = left.subspan(header.size);
    }
    input_ = bytes(left.begin(), left.end());
    for (auto& [channel, state] : sessions_) {
        channel_ = channel;
        for (auto& [number, link] : state.links) deliver(number, link);
    }
    return std::exchange(output_, {});
}

void answering_peer::end_connection()
{
    for (auto const& name : std::exchange(without_outcome_, {}))
        record_.add_state("no outcome for", name);
    std::erase_if(queues_, [](auto const& queue) { return queue.first != "in"; });
    sessions_.clear();
    input_.clear();
    has_header_ = is_first_connection_ = false;
}

void answering_peer::on_frame(bytes_view body)
{
    auto const whole = body;
    switch (peek_descriptor(body)) {
    case composite_traits<sluice::open>::descriptor:
        record_.add_fields("open", field_text(whole));
        return on_open();
    case composite_traits<begin>::descriptor: return on_begin(take<begin>(body));
    case composite_traits<attach>::descriptor:
        return on_attach(take<attach>(body), field_text(whole));
    case composite_traits<flow>::descriptor: return on_flow(take<flow>(body));
    case composite_traits<transfer>::descriptor: {
        auto const theirs = take<transfer>(body);
        return on_transfer(theirs, body);
    }
    case composite_traits<disposition>::descriptor: return on_disposition(take<disposition>(body));
    case composite_traits<detach>::descriptor: return on_detach(take<detach>(body));
    case composite_traits<end>::descriptor:
        record_.add_event(with_error("end", take<end>(body).error));
        sessions_.erase(channel_);
        return write(end{});
    default:
        record_.add_event(with_error("close", take<sluice::close>(body).error));
        sessions_.clear();
        return write(sluice::close{});
    }
}

void answering_peer::on_open()
{
    value_map said{{symbol{"product"}, plays_.product}, {symbol{"version"}, plays_.version}};
    if (plays_.product == "ActiveMQ") {
        said.add(symbol{"queue-prefix"}, "queue://");
        said.add(symbol{"topic-prefix"}, "topic://");
    }
    auto const encoded_properties = encoded(value{said});
    sluice::open ours{.container_id = "peer", .properties = {encoded_properties}};
    ours.offered_capabilities.items = plays_.capabilities;
    write(ours);
}

void answering_peer::on_begin(begin const& theirs)
{
    sessions_[channel_] = {.next_incoming_id = theirs.next_outgoing_id};
    write(begin{.remote_channel = channel_,
                .incoming_window = peer_window,
                .outgoing_window = peer_window});
}

/// Also finds the link's queue, and completes its label. @returns nothing for a refusal
template <class Terminus>
bytes answering_peer::grant_terminus(raw_value asked, link_state& link)
{
    auto terminus = take<Terminus>(asked.encoded);
    link.queue = as_text(terminus.address).value_or("");
    if (std::string_view const prefix = "topic://"; link.queue.starts_with(prefix))
        link.queue.erase(0, prefix.size());
    if (!terminus.dynamic) {
        if (link.queue == "/management")
            link.label = "management " + link.label;
        if (!link.queue.starts_with("temporary."))
            return encoded(terminus);
        link.label += " of a temporary queue";
        return queues_.contains(link.queue) ? encoded(terminus) : bytes{};
    }
    link.queue = "temporary." + std::to_string(++dynamic_nodes_);
    queues_.try_emplace(link.queue);
    auto const address = encoded(value{link.queue});
    terminus.address = {address};
    if (tests_dynamic_source_ && link.sends)
        link.queue = "in";
    else
        link.label = "dynamic " + link.label;
    return encoded(terminus);
}

void answering_peer::on_attach(attach const& theirs, std::string fields)
{
    link_state link;
    link.sends = theirs.role == role::receiver;
    link.label = link.sends ? "receiver" : "sender";
    link.presettles = theirs.snd_settle_mode == sender_settle_mode::settled;
    attach ours{.name = theirs.name,
                .handle = theirs.handle,
                .role = link.sends ? role::sender : role::receiver,
                .snd_settle_mode = theirs.snd_settle_mode,
                .source = theirs.source,
                .target = theirs.target};
    bytes granted;
    if (link.sends) {
        granted = grant_terminus<source>(theirs.source, link);
        ours.source = {granted};
        ours.initial_delivery_count = sequence_number{0};
    } else if (peek_descriptor(theirs.target.encoded) == composite_traits<target>::descriptor) {
        granted = grant_terminus<target>(theirs.target, link);
        ours.target = {granted};
    } else {
        link.label = "coordinator";
    }
    link.is_refused = link.sends ? ours.source.empty() : ours.target.empty();
    if (!link.sends && !link.is_refused) {
        link.count = theirs.initial_delivery_count.value().value();
        link.credit = peer_window;
        link.owes_flow = true;
    }
    for (auto const& other : session().links)
        if (other.second.label == link.label)
            link.label = "second " + link.label;
    record_.add_event("attach " + link.label);
    record_.add_fields("attach of a " + link.label + (is_first_connection_ ? "" : " after a cut"),
                       std::move(fields));
    write(ours);
    if (link.is_refused)
        write(detach{.handle = theirs.handle,
                     .closed = true,
                     .error = error_view{.condition = "amqp:not-found"}});
    session().links[theirs.handle] = std::move(link);
}

void answering_peer::on_flow(flow const& theirs)
{
    if (!theirs.handle) {
        if (theirs.echo)
            write_flow({});
        return;
    }
    auto& link = session().links.at(*theirs.handle);
    if (link.is_refused)
        return;
    link.owes_flow = link.owes_flow || theirs.echo || theirs.drain;
    if (!link.sends)
        return;
    auto const limit =
        theirs.delivery_count.value_or(sequence_number{0}).value() + theirs.link_credit.value_or(0);
    link.credit = limit > link.count ? limit - link.count : 0;
    link.drains = theirs.drain;
}

void answering_peer::on_transfer(transfer const& theirs, bytes_view payload)
{
    ++session().next_incoming_id;
    auto& link = session().links.at(theirs.handle);
    ++link.count;
    --link.credit;
    message m;
    if (decode(payload, m))
        throw std::runtime_error{"the client sent a malformed message"};
    auto state = encoded(delivery_state{accepted{}});
    if (link.label.ends_with("coordinator")) {
        state = control_transaction(m);
    } else {
        delivery_state posted;
        auto* const in_transaction =
            decode(theirs.state, posted) ? nullptr : std::get_if<transactional_state>(&posted);
        if (in_transaction) {
            in_transaction->outcome = {encoded_accepted};
            state = encoded(posted);
        }
        record_.add_event(std::string{theirs.settled.value_or(false) ? "presettled " : ""}
                          + (in_transaction ? "transactional transfer" : "transfer"));
        record_.add_fields("message", to_string(m));
    }
    if (!theirs.settled.value_or(false))
        write(disposition{.role = role::receiver,
                          .first = theirs.delivery_id.value(),
                          .settled = true,
                          .state = {state}});
    if (auto const& to = m.properties.reply_to) {
        auto& reply = queues_[*to == "$me" ? link.queue : *to].emplace_back("reply");
        reply.properties.correlation_id = m.properties.message_id;
    }
}

/// @returns the encoded outcome of a declare or discharge
bytes answering_peer::control_transaction(message const& request)
{
    auto const body = encoded(std::get<value>(request.body));
    bytes_view in{body};
    if (peek_descriptor(in) == composite_traits<declare>::descriptor) {
        record_.add_event("declare");
        bytes const id{static_cast<std::byte>(++transactions_)};
        return encoded(delivery_state{declared{id}});
    }
    record_.add_event(take<discharge>(in).fail.value_or(false) ? "rollback" : "commit");
    return encoded(delivery_state{accepted{}});
}

void answering_peer::on_disposition(disposition const& theirs)
{
    if (theirs.role == role::sender)
        return;
    auto const state = std::string{theirs.settled ? "" : "unsettled "}
                       + (theirs.state ? field_text(theirs.state.encoded) : "no state");
    for (auto id = theirs.first.value(); id <= theirs.last.value_or(theirs.first).value(); ++id) {
        auto const& name = session().delivered.at(id);
        record_.add_state(state, name);
        std::erase(without_outcome_, name);
    }
}

void answering_peer::on_detach(detach const& theirs)
{
    auto const link = session().links.at(theirs.handle);
    session().links.erase(theirs.handle);
    record_.add_event(
        with_error((theirs.closed ? "closing detach " : "detach ") + link.label, theirs.error));
    if (!link.is_refused)
        write(detach{.handle = theirs.handle, .closed = theirs.closed});
}

void answering_peer::deliver(handle number, link_state& link)
{
    for (; link.sends && link.credit > 0 && !queues_[link.queue].empty(); --link.credit) {
        auto& queue = queues_[link.queue];
        auto const name = queue.front().body_text().value();
        auto const id = static_cast<std::uint32_t>(session().delivered.size());
        bytes const tag{static_cast<std::byte>(++link.count)};
        write(transfer{.handle = number,
                       .delivery_id = delivery_number{id},
                       .delivery_tag = bytes_view{tag},
                       .message_format = 0,
                       .settled = link.presettles},
              encoded(queue.front()));
        queue.pop_front();
        session().delivered.push_back(name);
        if (!link.presettles)
            without_outcome_.push_back(name);
    }
    if (link.drains)
        link.count += std::exchange(link.credit, 0);
    if (std::exchange(link.owes_flow, false))
        write_flow(number);
}

void answering_peer::write_flow(std::optional<handle> number)
{
    auto const sent = static_cast<std::uint32_t>(session().delivered.size());
    flow ours{.next_incoming_id = session().next_incoming_id,
              .incoming_window = peer_window,
              .next_outgoing_id = transfer_id{sent},
              .outgoing_window = peer_window,
              .handle = number};
    if (number) {
        auto const& link = session().links.at(*number);
        ours.delivery_count = sequence_number{link.count};
        ours.link_credit = link.credit;
        ours.drain = link.drains;
    }
    write(ours);
}

template <class Performative>
void answering_peer::write(Performative const& performative, bytes_view payload)
{
    auto const start = output_.size();
    output_.resize(start + frame_header_size);
    append(output_, performative);
    output_.insert(output_.end(), payload.begin(), payload.end());
    write_frame_header(&output_[start], static_cast<std::uint32_t>(output_.size() - start),
                       frame_type::amqp, channel_);
}

}  // namespace sluice::test::wire
