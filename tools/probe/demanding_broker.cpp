#include "tools/probe/demanding_broker.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/reader.hpp>

#include <fmt/format.h>

namespace sluice::tools::probe {
namespace {

template <class Terminus>
std::optional<Terminus> terminus_of(raw_value raw)
{
    Terminus out;
    return raw.empty() || decode(raw.encoded, out) ? std::nullopt : std::optional{out};
}

/// The address and the dynamic flag of the terminus on the broker's side.
std::pair<std::string, bool> node_of(engine::link const& l)
{
    auto const read = [](auto const& terminus) -> std::pair<std::string, bool> {
        if (!terminus)
            return {};
        return {std::string{sluice::as_text(terminus->address).value_or("")}, terminus->dynamic};
    };
    return l.role() == role::sender ? read(terminus_of<source>(l.remote_attach().source))
                                    : read(terminus_of<target>(l.remote_attach().target));
}

}  // namespace

demanding_broker::demanding_broker(boost::asio::io_context& io,
                                   std::unique_ptr<net::byte_stream> stream, queue_store& store,
                                   std::uint64_t seed)
    : dice_{seed},
      store_{store},
      wire_{io, std::move(stream), some_options(), [this](engine::event const& e) { on_event(e); }}
{
    wire_.engine().sasl_offer({"PLAIN", "ANONYMOUS"});
}

demanding_broker::~demanding_broker()
{
    while (!order_.empty()) forget(*order_.back());
}

engine::connection_options demanding_broker::some_options()
{
    auto const frame = dice_.pick({512, 1024, 1024, 4096, 65'536});
    return {.container_id = "sluice-probe",
            .listener = true,
            .sasl = engine::sasl_mode::accepted,
            .max_frame_size = frame,
            .outgoing_frame_max = frame,
            .channel_max = 63};
}

bool demanding_broker::turn()
{
    auto const frames = wire_.seen().frames;
    wire_.read();
    for (auto* const l : order_) {
        if (!l->attached() || l->over())
            continue;
        if (l->role() == role::sender)
            deliver(*static_cast<engine::sender*>(l), routes_.at(l));
        else
            grant(*static_cast<engine::receiver*>(l), routes_.at(l));
    }
    wire_.write();
    wire_.arm();
    return wire_.seen().frames != frames;
}

void demanding_broker::on_event(engine::event const& e)
{
    using enum engine::event_kind;
    auto& connection = wire_.engine();
    if (e.kind == sasl_init) {
        connection.sasl_outcome(sasl_code::ok);
    } else if (e.kind == connection_requested) {
        connection.open();
    } else if (e.kind == session_requested) {
        auto const first = dice_.first_id();
        e.session->begin({.next_outgoing_id = transfer_id{first},
                          .next_delivery_id = delivery_number{first},
                          .incoming_window = dice_.pick({1, 2, 3, 8, 64, 2048}),
                          .handle_max = 63});
    } else if (e.kind == link_requested) {
        on_attach(*e.link);
    } else if (e.kind == delivery) {
        on_message(*static_cast<engine::receiver*>(e.link), *e.incoming);
    } else if (e.outgoing != nullptr && e.final) {
        on_outcome(e);
    } else if (e.kind == link_detached) {
        forget(*e.link);
        e.session->forget(*e.link);
    } else if (e.kind == session_ended) {
        if (e.session->ended_by_peer())
            on_ended("session", e.session->error());
        e.session->for_each_link([this](engine::link& l) { forget(l); });
        connection.forget(*e.session);
    } else if (e.kind == connection_closed && connection.closed_by_peer()) {
        on_ended("connection", connection.error());
    }
}

/// Only conditions about frames: an application may give any other as its own reason.
void demanding_broker::on_ended(std::string_view what, amqp_error const& why)
{
    using namespace sluice::condition;
    constexpr std::array<std::string_view, 5> blaming{
        framing_error, invalid_field, window_violation, unattached_handle, handle_in_use};
    if (refusal_ || std::ranges::count(blaming, why.condition) == 0)
        return;
    refusal_ = fault{
        .check = std::string{checks::refused.name},
        .section = std::string{checks::refused.section},
        .verdict = checks::refused.verdict,
        .text = fmt::format("the client ended the {} with {}", what, peer_error_text(why.view())),
        .diagram = wire_.diagram()};
}

outcome demanding_broker::judged() const
{
    auto out = wire_.audited();
    if (refusal_ && out.otherwise == verdict::pass)
        out.faults.push_back(*refusal_);
    return out;
}

void demanding_broker::on_attach(engine::link& l)
{
    auto [address, dynamic] = node_of(l);
    if (dynamic)
        address = fmt::format("probe-temporary-{}", ++store_.temporary_count);
    auto const full =
        store_.queues.size() >= queue_store::queues_max && !store_.queues.contains(address);
    if (address.empty() || full) {
        l.refuse({.condition = full ? sluice::condition::resource_limit_exceeded
                                    : sluice::condition::not_implemented,
                  .description = full ? "the probe has too many queues"
                                      : "the probe has only queues with an address"});
        return;
    }
    auto const& theirs = l.remote_attach();
    auto const name = encoded(std::string_view{address});
    engine::link_options answer{
        .source = {theirs.source.encoded.begin(), theirs.source.encoded.end()},
        .target = {theirs.target.encoded.begin(), theirs.target.encoded.end()},
        .snd_settle_mode = theirs.snd_settle_mode,
        .max_message_size = message_size_max,
        .initial_delivery_count = sequence_number{dice_.first_id()},
        .manual_drain = true};
    if (l.role() == role::sender) {
        answer.source = encoded(source{.address = {name}, .dynamic = dynamic});
        answer.rcv_settle_mode = theirs.rcv_settle_mode;
    } else {
        answer.target = encoded(target{.address = {name}, .dynamic = dynamic});
    }
    if (auto const failed = l.attach(std::move(answer))) {
        l.refuse({.condition = sluice::condition::resource_limit_exceeded,
                  .description = failed.message()});
        return;
    }
    store_.queues.try_emplace(address);
    routes_.emplace(&l, route{.address = address, .owns_queue = dynamic});
    order_.push_back(&l);
}

void demanding_broker::on_message(engine::receiver& from, engine::incoming_delivery& d)
{
    ++messages_;
    auto& r = routes_.at(&from);
    if (auto const queue = store_.queues.find(r.address); queue != store_.queues.end()) {
        queue->second.emplace_back(d.body().begin(), d.body().end());
        store_.bytes_held += d.body().size() + queue_store::bytes_per_message;
        from.settle(d);
    } else {
        from.settle(d, {encoded(released{})});  // its temporary queue is gone
    }
    auto const choice = dice_.below(32);
    if (choice < 6) {
        from.request_flow(true);
    } else if (choice < 10) {
        from.session().request_flow(true);
    } else if (choice < 12 && from.credit() > 0) {
        from.drain();
        r.paused_until = probe_clock::now() + milliseconds{10};
    }
}

/// Many clients answer a drain only if their application does, so it is withdrawn after a moment.
void demanding_broker::grant(engine::receiver& from, route& r)
{
    if (probe_clock::now() < r.paused_until)
        return;
    from.stop_drain();
    if (from.credit() == 0 && store_.bytes_held < queue_store::bytes_max)
        from.set_credit(dice_.pick({1, 1, 2, 3, 5, 20}));
}

void demanding_broker::deliver(engine::sender& to, route& r)
{
    auto const queue = store_.queues.find(r.address);
    while (queue != store_.queues.end() && !queue->second.empty() && to.free_credit() > 0) {
        auto const number = next_number_++;
        auto& message = r.unsettled[number] = std::move(queue->second.front());
        queue->second.pop_front();
        auto const sent = to.send({message}, {.notify_sent = true});
        if (!sent) {
            to.detach(true, {.condition = sluice::condition::message_size_exceeded,
                             .description = sent.error().message()});
            return;
        }
        numbers_[*sent] = number;
        ++messages_;
        if (dice_.one_in(8))
            to.session().request_flow(true);
    }
    to.drained();
}

void demanding_broker::on_outcome(engine::event const& e)
{
    auto const number = numbers_.extract(e.outgoing);
    auto const found = routes_.find(e.link);
    if (!number || found == routes_.end())
        return;
    auto message = std::move(found->second.unsettled.extract(number.mapped()).mapped());
    auto const state = e.outgoing->outcome();
    if (e.kind == engine::event_kind::aborted || state == engine::outcome_kind::released
        || state == engine::outcome_kind::modified)
        requeue(found->second, std::move(message));
    else
        release(message);
}

void demanding_broker::release(bytes const& message) noexcept
{
    store_.bytes_held -= message.size() + queue_store::bytes_per_message;
}

void demanding_broker::requeue(route const& r, bytes message)
{
    if (auto const queue = store_.queues.find(r.address); queue != store_.queues.end())
        queue->second.push_front(std::move(message));
    else
        release(message);
}

void demanding_broker::forget(engine::link& l)
{
    auto found = routes_.extract(&l);
    if (!found)
        return;
    std::erase(order_, &l);
    auto& r = found.mapped();
    std::erase_if(numbers_, [&](auto const& entry) { return r.unsettled.contains(entry.second); });
    for (auto m = r.unsettled.rbegin(); m != r.unsettled.rend(); ++m)
        requeue(r, std::move(m->second));
    if (!r.owns_queue)
        return;
    for (auto const& message : store_.queues[r.address]) release(message);
    store_.queues.erase(r.address);
}

}  // namespace sluice::tools::probe
