// The simulated broker: transport, links, deliveries and transactions.
#include "broker.hpp"

#include <sluice/codec/fields.hpp>
#include <sluice/codec/message.hpp>

#include <boost/asio/error.hpp>

#include <array>
#include <system_error>
#include <utility>

namespace sluice::prop {
namespace {

bytes_view id_of_key(std::string const& key) { return std::as_bytes(std::span{key}); }

void throw_if_failed(std::error_code code)
{
    if (code)
        throw std::system_error{code, "simulated broker"};
}

/// Echoing the termini grants their timeout, which is the promise to remember the link.
engine::link_options echo_of_attach(attach const& theirs)
{
    return {.source = {theirs.source.encoded.begin(), theirs.source.encoded.end()},
            .target = {theirs.target.encoded.begin(), theirs.target.encoded.end()},
            .snd_settle_mode = theirs.snd_settle_mode,
            .rcv_settle_mode = theirs.rcv_settle_mode};
}

std::map<std::string, raw_value> unsettled_at_client(engine::link const& link)
{
    std::map<std::string, raw_value> states;
    for (map_reader map{link.remote_attach().unsettled}; auto const entry = map.next();)
        states[simulated_broker::key_of(as<bytes_view>(entry->key).value())] = entry->value;
    return states;
}

std::optional<transactional_state> transactional_part(raw_value state)
{
    delivery_state decoded;
    throw_if_failed(decode(state, decoded));
    auto const* const part = std::get_if<transactional_state>(&decoded);
    return part ? std::optional{*part} : std::nullopt;
}

delivery_state unknown_transaction()
{
    return rejected{error_view{.condition = "amqp:transaction:unknown-id"}};
}

}  // namespace

std::string simulated_broker::key_of(bytes_view id)
{
    return std::string{sluice::detail::as_chars(id)};
}

void simulated_broker::enqueue(std::string const& queue_name, std::size_t number,
                               std::string const& body)
{
    auto& q = queues_[queue_name];
    q.encodings[number] = encoded(message{body});
    q.ready.insert(number);
}

// ---- transport

void simulated_broker::accept(std::unique_ptr<net::byte_stream> stream)
{
    disconnect();
    stream_ = std::move(stream);
    engine_ =
        std::make_unique<engine::connection>(engine::connection_options{.listener = true,
                                                                        .max_frame_size = 512,
                                                                        .outgoing_frame_max = 512,
                                                                        .idle_timeout_ms = 600});
}

void simulated_broker::disconnect()
{
    while (!transactions_.empty()) end_transaction(transactions_.begin()->first, false);
    links_.clear();
    output_.clear();
    engine_.reset();
    stream_.reset();
}

void simulated_broker::step(engine::time_point now)
{
    if (!stream_)
        return;
    if (!read(now))
        return disconnect();
    engine_->tick(now);
    for (engine::event e; engine_->poll_event(e);) on_event(e);
    for (auto* const link : links_) {
        if (link->over())
            continue;
        if (link->role() == role::sender)
            send_ready(static_cast<engine::sender&>(*link));
        else
            accept_some(static_cast<engine::receiver&>(*link));
    }
    write(now);
    if (engine_->output_done())
        disconnect();
}

/// @returns false if the transport has ended
bool simulated_broker::read(engine::time_point now)
{
    std::array<std::byte, 2'048> buffer{};
    net::error_code code;
    while (!code) {
        bytes_view in{buffer.data(), stream_->read_some(boost::asio::buffer(buffer), code)};
        while (!in.empty()) {
            in = in.subspan(engine_->receive(in, now));
            for (engine::event e; engine_->poll_event(e);) on_event(e);
        }
    }
    return code == boost::asio::error::would_block;
}

void simulated_broker::write(engine::time_point now)
{
    for (net::error_code code; !code;) {
        if (output_.empty()) {
            output_.resize(2'048);
            output_.resize(engine_->write(output_, now));
        }
        if (output_.empty())
            return;
        auto const written = stream_->write_some(boost::asio::buffer(output_), code);
        output_.erase(output_.begin(), output_.begin() + static_cast<std::ptrdiff_t>(written));
    }
}

void simulated_broker::on_event(engine::event const& e)
{
    using kind = engine::event_kind;
    switch (e.kind) {
    case kind::connection_requested: std::ignore = engine_->open(); break;
    case kind::session_requested:
        std::ignore = e.session->begin({.policy = engine::flow_policy::strict});
        break;
    case kind::link_requested:
        if (e.link->over())
            break;
        links_.push_back(e.link);
        if (e.link->role() == role::sender)
            return attach_sender(static_cast<engine::sender&>(*e.link));
        return attach_receiver(static_cast<engine::receiver&>(*e.link));
    case kind::link_detached:
        for (auto const& [id, open] : std::map{transactions_})
            if (open.controller == e.link)
                end_transaction(id, false);
        break;
    case kind::delivery: return on_delivery(*e.incoming);
    case kind::delivery_settled:
        queues_[e.link->name()].unsettled_in.erase(key_of(e.incoming->tag()));
        break;
    case kind::outcome:
        return apply_outcome(queues_[e.link->name()], key_of(e.outgoing->tag()),
                             e.outgoing->remote_state());
    default: break;
    }
}

// ---- messages from the client

void simulated_broker::attach_receiver(engine::receiver& link)
{
    auto& remembered = queues_[link.name()].unsettled_in;
    auto const theirs = unsettled_at_client(link);
    std::erase_if(remembered, [&](auto const& entry) { return !theirs.contains(entry.first); });
    value const accepted_value =
        described_value{composite_traits<accepted>::descriptor, value_list{}};
    value_map ours;
    for (auto const& [tag, has_outcome] : remembered)
        ours.add(id_of_key(tag), has_outcome ? accepted_value : value{});
    auto options = echo_of_attach(link.remote_attach());
    options.unsettled = encoded(ours);
    throw_if_failed(link.attach(std::move(options)));
    link.set_credit_window(1 + static_cast<std::uint32_t>(random_() % 6));
}

void simulated_broker::on_delivery(engine::incoming_delivery& d)
{
    auto& link = d.link();
    auto const settle = [&](delivery_state const& state) {
        auto const encoding = encoded(state);
        std::ignore = link.settle(d, {encoding});
    };
    if (peek_descriptor(link.remote_attach().target.encoded)
        == composite_traits<coordinator>::descriptor)
        return settle(control(d));
    if (d.resumed()) {
        ++history_.resumed_by_client;
        return;  // its message is stored already
    }
    message m;
    throw_if_failed(decode(d.body(), m));
    auto const number = std::stoul(m.body_text().value());
    auto& to = queues_[link.name()];
    if (auto const posting = transactional_part(d.remote_state())) {
        auto const open = transactions_.find(key_of(posting->txn_id));
        if (open == transactions_.end())
            return settle(unknown_transaction());
        open->second.posted.emplace_back(&to, number);
        return settle(transactional_state{posting->txn_id, {encoded_accepted}});
    }
    to.stored.insert(number);
    to.unsettled_in[key_of(d.tag())] = false;
}

/// Outcomes come late, so that a loss finds deliveries with and without one.
void simulated_broker::accept_some(engine::receiver& link)
{
    auto& remembered = queues_[link.name()].unsettled_in;
    link.for_each_delivery([&](engine::incoming_delivery& d) {
        if (!d.complete() || d.state() == engine::incoming_state::answered
            || (!d.settled() && random_() % 4 != 0))
            return;
        if (engine::receiver::outlasts_settle(d))
            remembered[key_of(d.tag())] = true;
        else
            remembered.erase(key_of(d.tag()));
        std::ignore = link.settle(d);
    });
}

// ---- messages to the client

void simulated_broker::attach_sender(engine::sender& link)
{
    auto& from = queues_[link.name()];
    auto const theirs = unsettled_at_client(link);
    from.to_resume.clear();
    value_map ours;
    for (auto const& [tag, number] : std::map{from.unsettled_out})
        if (theirs.contains(tag))
            ours.add(id_of_key(tag), nullptr);
        else
            apply_outcome(from, tag, {});
    auto options = echo_of_attach(link.remote_attach());
    options.unsettled = encoded(ours);
    throw_if_failed(link.attach(std::move(options)));
    for (auto const& [tag, number] : std::map{from.unsettled_out}) {
        ++history_.resumed_by_broker;
        auto const state = theirs.at(tag);
        if (is_null(state)) {
            from.to_resume.push_back(tag);
        } else {
            link.send(engine::payload{{}},
                      {.settled = true, .resume = true, .tag = id_of_key(tag), .state = state})
                .value();
            apply_outcome(from, tag, state);
        }
    }
}

void simulated_broker::send_ready(engine::sender& link)
{
    auto& from = queues_[link.name()];
    if (!from.to_resume.empty()) {
        if (random_() % 20 != 0)
            return;  // late, so that the client acts on deliveries that are not resumed yet
        for (auto const& tag : std::exchange(from.to_resume, {}))
            link.send({from.encodings.at(from.unsettled_out.at(tag))},
                      {.resume = true, .tag = id_of_key(tag)})
                .value();
    }
    if (from.ready.empty() || link.free_credit() == 0 || random_() % 3 != 0)
        return;
    auto const number = *from.ready.begin();
    from.ready.erase(number);
    auto const tag = std::to_string(++last_id_);
    from.unsettled_out[tag] = number;
    link.send({from.encodings.at(number)}, {.tag = id_of_key(tag)}).value();
}

/// Anything but `accepted`, plain or in an open transaction, puts the message back.
void simulated_broker::apply_outcome(queue& from, std::string const& tag, raw_value state)
{
    auto const entry = from.unsettled_out.extract(tag);
    if (!entry)
        return;
    auto const retiring = transactional_part(state);
    auto const open = retiring ? transactions_.find(key_of(retiring->txn_id)) : transactions_.end();
    if (open != transactions_.end() && engine::is_accepted(retiring->outcome))
        open->second.retired.emplace_back(&from, entry.mapped());
    else if (engine::is_accepted(state))
        from.consumed.insert(entry.mapped());
    else
        from.ready.insert(entry.mapped());
}

// ---- transactions

delivery_state simulated_broker::control(engine::incoming_delivery const& d)
{
    message_view request;
    throw_if_failed(decode(d.body(), request));
    auto body = request.value().encoded;
    if (peek_descriptor(body) == composite_traits<declare>::descriptor) {
        auto const open =
            transactions_.emplace(std::to_string(++last_id_), transaction{.controller = &d.link()});
        return declared{id_of_key(open.first->first)};
    }
    discharge ending;
    throw_if_failed(decode(body, ending));
    if (!transactions_.contains(key_of(ending.txn_id)))
        return unknown_transaction();
    end_transaction(key_of(ending.txn_id), !ending.fail.value_or(false));
    return accepted{};
}

void simulated_broker::end_transaction(std::string id, bool commit)
{
    auto const work = std::move(transactions_.at(id));
    transactions_.erase(id);
    if (!commit) {
        for (auto const& [from, number] : work.retired) from->ready.insert(number);
        return;
    }
    for (auto const& [from, number] : work.retired) from->consumed.insert(number);
    for (auto const& [to, number] : work.posted) to->stored.insert(number);
    history_.committed.insert(std::move(id));
}

}  // namespace sluice::prop
