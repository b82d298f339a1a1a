// The simulated broker: connections, links and deliveries.
#include "broker.hpp"

#include "client/driver/connection/peer_frames.hpp"

#include <sluice/codec/fields.hpp>
#include <sluice/codec/message.hpp>

#include <algorithm>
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

}  // namespace

std::string simulated_broker::key_of(bytes_view id)
{
    return std::string{sluice::detail::as_chars(id)};
}

void simulated_broker::enqueue(std::string const& queue_name, std::size_t number,
                               std::string const& body)
{
    messages_.try_emplace(number, encoded(message{body}));
    queues_[queue_name].ready.insert(number);
}

void simulated_broker::enqueue(std::string const& queue_name, std::size_t number, std::size_t size)
{
    messages_.try_emplace(number, number, size);
    queues_[queue_name].ready.insert(number);
}

// ---- connections

void simulated_broker::accept(std::unique_ptr<net::byte_stream> stream)
{
    if (manners_.resumes_links)
        disconnect();
    engine::connection_options options{.listener = true,
                                       .max_frame_size = manners_.frame_size,
                                       .outgoing_frame_max = manners_.frame_size,
                                       .idle_timeout_ms = manners_.idle_timeout_ms};
    if (!manners_.product.empty()) {
        value_map properties;
        properties.add(symbol{"product"}, manners_.product);
        properties.add(symbol{"version"}, manners_.version);
        options.properties = encoded(properties);
        options.offered_capabilities = {"ANONYMOUS-RELAY", "SHARED-SUBS"};
    }
    auto& c = clients_.emplace_back(client{.transactions = {manners_, history_}});
    c.socket = std::make_unique<broker_socket>(std::move(stream), manners_);
    c.engine = std::make_unique<engine::connection>(std::move(options));
}

void simulated_broker::disconnect()
{
    for (auto& c : clients_) disconnect(c);
}

void simulated_broker::disconnect(client& c)
{
    c.transactions.on_disconnect();
    while (!c.links.empty()) on_detach(c, *c.links.back().link);
    for (auto const& [session, message] : std::exchange(c.locked, {})) message.give_back();
    c.engine.reset();
    c.socket.reset();
}

void simulated_broker::fail_over(std::size_t connection, broker_manners manners)
{
    disconnect(clients_.at(connection));
    manners_ = std::move(manners);
    for (auto& [name, each] : queues_) {
        each.ready.clear();
        each.unsettled_out.clear();
    }
}

void simulated_broker::step(engine::time_point now)
{
    previous_step_ = std::exchange(now_, now);
    for (auto& c : clients_)
        if (c.socket && now >= c.stalled_until)
            serve(c);
}

void simulated_broker::serve(client& c)
{
    if (!c.socket->read(
            *c.engine, now_, [&] { handle_events(c); },
            [&](broker_socket::ending what) { before_ending(c, what); }))
        return disconnect(c);
    c.engine->tick(now_);
    handle_events(c);
    for (auto& at : c.links)
        if (!at.link->over() && at.link->role() == role::receiver)
            accept_some(at);
    send_ready(c);
    if (c.has_timed_out || (c.engine->output_done() && c.socket->is_flushed()))
        disconnect(c);
}

void simulated_broker::before_ending(client& c, broker_socket::ending what) const
{
    if (!manners_.settles_at_detach)
        return;
    for (auto& at : c.links) {
        if (at.link->role() != role::receiver || !at.link->attached()
            || at.link->session().remote_channel() != what.channel
            || (what.link && at.link->remote_attach().handle != *what.link))
            continue;
        auto& link = static_cast<engine::receiver&>(*at.link);
        link.for_each_delivery([&](engine::incoming_delivery& d) {
            if (!d.complete() || d.settled() || d.state() == engine::incoming_state::answered)
                return;
            at.outcomes.erase(&d);
            std::ignore = link.settle(d, raw_value{});
        });
    }
    c.socket->queue_all(*c.engine, now_);
}

void simulated_broker::handle_events(client& c)
{
    auto const frames = c.socket->delivery_frames_max();
    history_.delivery_frames_max = std::max(history_.delivery_frames_max, frames);
    auto const has_too_many =
        manners_.delivery_frames_max != 0 && frames > manners_.delivery_frames_max;
    if (has_too_many)
        std::ignore = c.engine->close({.condition = "amqp:link:transfer-limit-exceeded"});
    for (engine::event e; c.engine->poll_event(e);)
        if (!has_too_many || e.kind != engine::event_kind::delivery)
            on_event(c, e);
    for (auto const& at : c.links) apply_early_outcome(c, at);
    if (manners_.settles_at_discharge)
        for (auto const& at : c.links) settle_discharged(c, at);
}

void simulated_broker::settle_discharged(client& c, attachment const& at)
{
    if (at.link->role() != role::sender
        || at.link->rcv_settle_mode() != receiver_settle_mode::second)
        return;
    auto& link = static_cast<engine::sender&>(*at.link);
    link.for_each_delivery([&](engine::outgoing_delivery& d) {
        if (auto const part = transactional_part(d.remote_state());
            part && !c.transactions.is_open(key_of(part->txn_id)))
            std::ignore = link.settle(d);
    });
}

/// A broker applies an outcome at once, but the engine reports it only after the last frame.
void simulated_broker::apply_early_outcome(client& c, attachment const& at)
{
    if (at.link->role() != role::sender)
        return;
    if (auto& link = static_cast<engine::sender&>(*at.link); link.queued() != link.unbegun())
        link.for_each_delivery([&](engine::outgoing_delivery const& d) {
            if (d.state() == engine::outgoing_state::begun && !d.remote_state().empty())
                apply_outcome(c, link, queues_[at.queue_name], key_of(d.tag()), d.remote_state());
        });
}

void simulated_broker::on_event(client& c, engine::event const& e)
{
    using kind = engine::event_kind;
    switch (e.kind) {
    case kind::connection_requested: std::ignore = c.engine->open(); break;
    case kind::connection_closed: c.has_timed_out = e.code == error::idle_timeout_expired; break;
    case kind::session_requested:
        std::ignore = e.session->begin(
            {.incoming_window = manners_.session_window, .policy = engine::flow_policy::strict});
        break;
    case kind::link_requested: return e.link->over() ? void() : on_attach(c, *e.link);
    case kind::link_detached:
        return on_detach(c, *e.link,
                         manners_.locks_after_detach && !e.link->closed_by_peer()
                             && e.link->error().empty());
    case kind::session_ended: return on_session_end(c, *e.session);
    case kind::delivery_aborted:
        if (auto* const at = find(c, *e.link))
            at->is_stalled = manners_.stalls_after_abort;
        break;
    case kind::delivery: return on_delivery(c, *e.incoming);
    case kind::delivery_settled:
        queue_of(c, *e.link).unsettled_in.erase(key_of(e.incoming->tag()));
        break;
    case kind::outcome:
        apply_outcome(c, *e.link, queue_of(c, *e.link), key_of(e.outgoing->tag()),
                      e.outgoing->remote_state(), e.final);
        if (!e.final && !manners_.settles_at_discharge
            && e.outgoing->outcome() == engine::outcome_kind::transactional)  // mode second
            std::ignore = e.outgoing->link().settle(*e.outgoing);
        break;
    default: break;
    }
}

// ---- links

/// The links of a shared subscription have names that differ only after a bar.
void simulated_broker::on_attach(client& c, engine::link& link)
{
    auto const sends = link.role() == role::sender;
    if (sends && is_null(link.remote_attach().source))
        return answer_lookup(link);
    auto asked = sends ? sluice::client::detail::source_of(link.remote_attach())
                       : sluice::client::detail::target_of(link.remote_attach());
    if (constexpr std::string_view prefix = "topic://"; asked.address.starts_with(prefix))
        asked.address.erase(0, prefix.size());
    if (asked.address == forbidden_address) {
        std::ignore = link.refuse({.condition = condition::unauthorized_access});
        return;
    }
    auto& node = queues_[asked.address];
    if (node.is_topic && asked.distribution_mode == "copy") {  // as Artemis
        std::ignore = link.refuse({.condition = condition::illegal_state});
        return;
    }
    node.is_topic |= std::ranges::count(asked.capabilities, "topic") > 0;
    auto queue_name = asked.address;
    if (sends && node.is_topic) {
        queue_name = link.name().substr(0, link.name().find('|'));
        node.subscriptions.insert(&queues_[queue_name]);
    }
    c.links.push_back({&link, asked.address, queue_name, asked.expiry_policy == "never"});
    sends ? attach_sender(c, static_cast<engine::sender&>(link))
          : attach_receiver(c, static_cast<engine::receiver&>(link));
}

/// A receiver without a source asks for the subscription that has its name.
void simulated_broker::answer_lookup(engine::link& link) const
{
    auto options = echo_of_attach(link.remote_attach());
    options.source = encoded(source{});
    std::ignore = has_subscription(std::string{link.name()})
                      ? link.attach(std::move(options))
                      : link.refuse({.condition = condition::not_found});
}

void simulated_broker::on_detach(client& c, engine::link const& link, bool locks)
{
    auto const at = std::ranges::find(c.links, &link, &attachment::link);
    if (at == c.links.end())
        return;
    auto const gone = std::move(*at);
    c.links.erase(at);
    c.transactions.on_detach(link);
    if (manners_.undoes_unsettled && !locks)
        c.transactions.undo_unsettled(link);
    if (manners_.resumes_links)
        return;
    auto& from = queues_[gone.queue_name];
    for (auto const& tag : gone.tags)
        if (!locks)
            apply_outcome(c, link, from, tag, {});
        else if (auto const entry = from.unsettled_out.extract(tag))
            c.locked.emplace(&link.session(), taken_message{&from, entry.mapped()});
    auto const is_used = std::ranges::any_of(clients_, [&](client const& other) {
        return std::ranges::count(other.links, gone.queue_name, &attachment::queue_name) > 0;
    });
    if (!is_used && !from.is_undeletable && (!gone.is_durable || link.closed_by_peer())
        && queues_[gone.address].subscriptions.erase(&from) > 0)
        from.ready.clear();
}

void simulated_broker::on_session_end(client& c, engine::session const& session)
{
    for (auto at = c.links.size(); at-- > 0;)
        if (&c.links[at].link->session() == &session)
            on_detach(c, *c.links[at].link);
    while (auto const entry = c.locked.extract(&session)) entry.mapped().give_back();
}

simulated_broker::attachment* simulated_broker::find(client& c, engine::link const& link)
{
    auto const at = std::ranges::find(c.links, &link, &attachment::link);
    return at == c.links.end() ? nullptr : &*at;
}

simulated_broker::attachment* simulated_broker::find(std::size_t connection,
                                                     std::string const& name)
{
    for (auto& at : clients_.at(connection).links)
        if (at.link->name() == name && at.link->attached() && !at.link->over())
            return &at;
    return nullptr;
}

simulated_broker::queue& simulated_broker::queue_of(client& c, engine::link const& link)
{
    auto const* const at = find(c, link);
    return queues_[at ? at->queue_name : ""];
}

// ---- messages from the client

void simulated_broker::attach_receiver(client& c, engine::receiver& link)
{
    auto& remembered = queue_of(c, link).unsettled_in;
    auto const theirs =
        manners_.resumes_links ? unsettled_at_client(link) : std::map<std::string, raw_value>{};
    std::erase_if(remembered, [&](auto const& entry) { return !theirs.contains(entry.first); });
    value const accepted_value =
        described_value{composite_traits<accepted>::descriptor, value_list{}};
    value_map ours;
    for (auto const& [tag, has_outcome] : remembered)
        ours.add(id_of_key(tag), has_outcome ? accepted_value : value{});
    auto options = echo_of_attach(link.remote_attach());
    options.unsettled = encoded(ours);
    options.max_message_size = manners_.max_message_size;
    throw_if_failed(link.attach(std::move(options)));
    auto& credit = find(c, link)->credit;
    credit = manners_.credit != 0 ? manners_.credit : 1 + static_cast<std::uint32_t>(random_() % 6);
    link.set_credit_window(credit);
}

void simulated_broker::on_delivery(client& c, engine::incoming_delivery& d)
{
    auto& link = d.link();
    auto* const at = find(c, link);
    if (!at)  // This side has closed it.
        return;
    if (peek_descriptor(link.remote_attach().target.encoded)
        == composite_traits<coordinator>::descriptor) {
        auto const answer = c.transactions.control(d);
        std::ignore = link.settle(d, {answer});
        return;
    }
    if (d.resumed()) {
        ++history_.resumed_by_client;
        return;  // its message is stored already
    }
    message_view m;
    throw_if_failed(decode(d.body(), m));
    auto const number = number_of(m);
    messages_.try_emplace(number, d.body());
    auto const address = as_text(m.properties.to);
    auto& to = queues_[address ? std::string{*address} : at->queue_name];
    auto const refusal = refusals_.find(number);
    auto const is_refused = refusal != refusals_.end();
    auto const posting = transactional_part(d.remote_state());
    if (!posting && is_refused) {
        at->outcomes[&d] = refusal->second;
    } else if (!posting) {
        to.store(number);
        to.unsettled_in[key_of(d.tag())] = false;
    } else if (is_refused || c.transactions.post(key_of(posting->txn_id), link, to, number)) {
        raw_value const outcome{is_refused ? bytes_view{refusal->second}
                                           : bytes_view{encoded_accepted}};
        at->outcomes[&d] = encoded(delivery_state{transactional_state{posting->txn_id, outcome}});
    } else {
        at->outcomes[&d] = encoded(
            delivery_state{rejected{error_view{.condition = "amqp:transaction:unknown-id"}}});
    }
    if (posting && manners_.resumes_links)
        std::ignore = link.settle(d, {at->outcomes.extract(&d).mapped()});
}

/// Whether the link has had the time for its next message. @pre it has one
bool simulated_broker::finishes_message(attachment& at)
{
    using std::chrono::microseconds;
    if (!manners_.time_per_message) {
        if (at.link->role() == role::receiver)
            return random_() % (manners_.resumes_links ? 4 : 2) == 0;
        return std::exchange(at.finished_in, now_) != now_
               && (!manners_.resumes_links || random_() % 3 == 0);
    }
    if (!std::exchange(at.is_busy, true))
        at.due = *manners_.time_per_message
                 + (at.finished_in == now_ ? std::max<microseconds>(at.due, previous_step_) : now_);
    if (at.due > now_)
        return false;
    at.is_busy = false;
    at.finished_in = now_;
    return true;
}

/// Outcomes come late, so that a loss finds deliveries with and without one.
void simulated_broker::accept_some(attachment& at)
{
    auto& link = static_cast<engine::receiver&>(*at.link);
    auto& remembered = queues_[at.queue_name].unsettled_in;
    if (at.withholds_until && now_ >= *at.withholds_until) {
        at.withholds_until.reset();
        link.set_credit_window(at.credit);
    }
    link.for_each_delivery([&](engine::incoming_delivery& d) {
        if (at.is_stalled || !d.complete() || d.state() == engine::incoming_state::answered
            || (!d.settled() && !finishes_message(at)))
            return;
        if (engine::receiver::outlasts_settle(d))
            remembered[key_of(d.tag())] = true;
        else
            remembered.erase(key_of(d.tag()));
        auto const special = at.outcomes.extract(&d);
        std::ignore = special ? link.settle(d, {special.mapped()}) : link.settle(d);
    });
}

// ---- messages to the client

void simulated_broker::attach_sender(client& c, engine::sender& link)
{
    auto options = echo_of_attach(link.remote_attach());
    options.manual_drain = true;
    if (!manners_.resumes_links)
        return throw_if_failed(link.attach(std::move(options)));
    auto& from = queue_of(c, link);
    auto const theirs = unsettled_at_client(link);
    from.to_resume.clear();
    value_map ours;
    for (auto const& [tag, number] : std::map{from.unsettled_out})
        if (theirs.contains(tag))
            ours.add(id_of_key(tag), nullptr);
        else
            apply_outcome(c, link, from, tag, {});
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
            apply_outcome(c, link, from, tag, state);
        }
    }
}

/// The links take turns, also to answer a drain. A message leaves its queue only when its first
/// frame can be written.
void simulated_broker::send_ready(client& c)
{
    auto const sends = [](attachment const& at) {
        return !at.link->over() && at.link->role() == role::sender;
    };
    c.socket->write(*c.engine, now_);
    for (auto has_sent = true; std::exchange(has_sent, false);)
        for (auto& at : c.links) {
            if (!sends(at))
                continue;
            if (c.socket->has_room() && send_next(at))
                has_sent = true;
            else
                answer_drain(at);
            c.socket->write(*c.engine, now_);
            if (manners_.overruns_window)
                overrun_window(c, at);
        }
}

bool simulated_broker::send_next(attachment& at)
{
    auto& link = static_cast<engine::sender&>(*at.link);
    auto& from = queues_[at.queue_name];
    if (!from.to_resume.empty()) {
        if (random_() % 20 != 0)
            return false;  // late, so that the client acts on deliveries that are not resumed yet
        for (auto const& tag : std::exchange(from.to_resume, {}))
            link.send(messages_.at(from.unsettled_out.at(tag)).payload(),
                      {.resume = true, .tag = id_of_key(tag)})
                .value();
    }
    if (from.ready.empty() || link.free_credit() == 0)
        return false;
    if (link.session().remote_incoming_window() == 0) {
        ++history_.waits_for_window;
        return false;
    }
    if (!finishes_message(at))
        return false;
    auto const number = *from.ready.begin();
    auto const tag = std::to_string(++history_.last_id);
    if (std::exchange(at.aborts_next, false))
        return link.send(aborted_.emplace_back(messages_.at(number)), {.tag = id_of_key(tag)})
            .has_value();
    from.ready.erase(from.ready.begin());
    if (link.snd_settle_mode() == sender_settle_mode::settled)
        from.consumed.insert(number);
    else
        from.unsettled_out[tag] = number;
    at.tags.push_back(tag);
    link.send(messages_.at(number).payload(), {.tag = id_of_key(tag)}).value();
    return true;
}

void simulated_broker::overrun_window(client& c, attachment const& at)
{
    auto& link = static_cast<engine::sender&>(*at.link);
    while (link.queued() != link.unbegun() && link.session().remote_incoming_window() == 0
           && c.socket->widen_window(*c.engine, link.session(), now_))
        c.socket->write(*c.engine, now_);
}

void simulated_broker::answer_drain(attachment const& at)
{
    auto& link = static_cast<engine::sender&>(*at.link);
    auto const gives_up =
        manners_.ends_drain_at_closed_window && link.session().remote_incoming_window() == 0;
    if (!link.draining())
        return;
    auto const is_empty = queues_[at.queue_name].ready.empty();
    if (is_empty)
        found_empty_[std::string{link.name()}] = now_;
    if (gives_up || link.free_credit() == 0 || is_empty)
        link.drained();
}

/// Without an outcome, the message goes back.
void simulated_broker::apply_outcome(client& c, engine::link const& on, queue& from,
                                     std::string const& tag, raw_value state, bool is_settled) const
{
    auto const entry = from.unsettled_out.extract(tag);
    if (!entry)
        return;
    taken_message const taken{&from, entry.mapped()};
    if (auto const retiring = transactional_part(state))
        c.transactions.settle(key_of(retiring->txn_id), on, taken,
                              engine::kind_of(retiring->outcome), is_settled);
    else
        taken.settle(engine::kind_of(state), manners_.redelivers_rejected);
}

// ---- disturbances

void simulated_broker::stall(std::size_t connection, engine::time_point until)
{
    auto& stalled_until = clients_.at(connection).stalled_until;
    stalled_until = std::max(stalled_until, until);
}

void simulated_broker::close_connection(std::size_t connection, amqp_error const& why)
{
    auto& c = clients_.at(connection);
    if (!c.engine || !c.engine->opened() || c.engine->close(why))
        return;
    c.socket->queue_all(*c.engine, now_);  // Otherwise the client's close could erase the error.
    c.transactions.on_disconnect();
    while (!c.links.empty()) on_detach(c, *c.links.back().link);
}

broker_coordinator& simulated_broker::transactions_of(std::size_t connection)
{
    return clients_.at(connection).transactions;
}

void simulated_broker::close_control_link(std::size_t connection)
{
    auto& c = clients_.at(connection);
    auto const* const link = c.transactions.orphan_some();
    if (!link)
        return;
    amqp_error const forced{.condition = condition::detach_forced};
    std::ignore = find(c, *link)->link->detach(true, random_() % 2 == 0 ? forced : amqp_error{});
    on_detach(c, *link);
}

void simulated_broker::detach(std::size_t connection, std::string const& link,
                              amqp_error const& why)
{
    auto& c = clients_.at(connection);
    if (auto const* const at = find(connection, link); at && !at->link->detach(true, why)) {
        c.socket->queue_all(*c.engine, now_);
        on_detach(c, *at->link);
    }
}

void simulated_broker::end_session_of(std::size_t connection, std::string const& link,
                                      amqp_error const& why)
{
    auto& c = clients_.at(connection);
    if (auto const* const at = find(connection, link); at && !at->link->session().end(why)) {
        c.socket->queue_all(*c.engine, now_);
        on_session_end(c, at->link->session());
    }
}

void simulated_broker::withhold_credit(std::size_t connection, std::string const& link,
                                       engine::time_point until)
{
    if (auto* const at = find(connection, link)) {
        at->withholds_until = until;
        static_cast<engine::receiver*>(at->link)->set_credit(0);
    }
}

void simulated_broker::abort_next_delivery(std::size_t connection, std::string const& link)
{
    if (auto* const at = find(connection, link))
        at->aborts_next = true;
}

bool simulated_broker::has_subscription(std::string const& link) const
{
    auto const own = queues_.find(link.substr(0, link.find('|')));
    return own != queues_.end() && std::ranges::any_of(queues_, [&](auto const& topic) {
               return std::ranges::count(topic.second.subscriptions, &own->second) > 0;
           });
}

std::optional<engine::time_point> simulated_broker::found_empty(std::string const& link) const
{
    auto const at = found_empty_.find(link);
    return at == found_empty_.end() ? std::nullopt : std::optional{at->second};
}

std::size_t simulated_broker::open_transactions() const
{
    std::size_t count = 0;
    for (auto const& c : clients_) count += c.transactions.open_transactions();
    return count;
}

}  // namespace sluice::prop
