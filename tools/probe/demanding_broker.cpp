#include "tools/probe/demanding_broker.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/reader.hpp>

#include <format>

namespace sluice::tools::probe {
namespace {

/// Under tight terms a client has a backlog, which the thread that reads the flows writes out. Its
/// threads race only when it has credit and window to spare. So a connection alternates between
/// both, after these numbers of messages from the client.
constexpr std::uint64_t tight_messages = 150;
constexpr std::uint64_t generous_messages = 5000;
constexpr std::uint32_t generous_credit = 1000;
constexpr std::uint32_t generous_window = 65'536;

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
                                   std::uint64_t seed, bool zero_ids)
    : dice_{seed},
      starts_generous_{seed % 2 == 0},
      zero_ids_{zero_ids || seed % 4 == 2},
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
    settings_["frame"] = frame;
    return {.container_id = "sluice-probe",
            .listener = true,
            .sasl = engine::sasl_mode::accepted,
            .max_frame_size = frame,
            .outgoing_frame_max = frame,
            .channel_max = 63,
            .applies_workarounds = false};
}

bool demanding_broker::generous() const noexcept
{
    auto const position = received_ + (starts_generous_ ? tight_messages : 0);
    return position % (tight_messages + generous_messages) >= tight_messages;
}

std::uint32_t demanding_broker::first_id()
{
    auto const drawn = dice_.first_id();  // always, so that the seed's other choices stay
    has_high_ids_ = has_high_ids_ || (!zero_ids_ && drawn != 0);
    return zero_ids_ ? 0 : drawn;
}

std::string demanding_broker::settings() const
{
    std::string out;
    for (auto const& [name, number] : settings_) out += std::format("{}={} ", name, number);
    return out + (generous() ? "credit=generous" : "credit=tight");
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
    if (wire_.seen().frames == frames)
        return false;
    if (messages_ > 1)
        longest_pause_seconds_ = std::max(longest_pause_seconds_, seconds_since(last_frame_));
    last_frame_ = probe_clock::now();
    return true;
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
        on_begin(*e.session);
    } else if (e.kind == link_requested) {
        on_attach(*e.link);
    } else if (e.kind == delivery) {
        on_message(*static_cast<engine::receiver*>(e.link), *e.incoming);
    } else if (e.outgoing != nullptr && e.final) {
        on_outcome(e);
    } else if (e.kind == link_detached) {
        if (routes_.contains(e.link))
            on_ended("link", e.link->error(), e.code == error::link_detached_by_peer);
        forget(*e.link);
        e.session->forget(*e.link);
    } else if (e.kind == session_ended) {
        if (e.session->ended_by_peer() || connection.opened())
            on_ended("session", e.session->error(), e.session->ended_by_peer());
        e.session->for_each_link([this](engine::link& l) { forget(l); });
        connection.forget(*e.session);
    } else if (e.kind == connection_closed) {
        on_ended("connection", connection.error(), connection.closed_by_peer());
    }
}

void demanding_broker::on_begin(engine::session& s)
{
    auto const first = settings_["id"] = first_id();
    auto const small = dice_.pick({1, 2, 3, 8, 64, 2048});
    auto const window = settings_["window"] = generous() ? generous_window : small;
    s.begin({.next_outgoing_id = transfer_id{first},
             .next_delivery_id = delivery_number{first},
             .incoming_window = window,
             .handle_max = 63});
}

/// A later ending may follow from the first, so a loss counts only if it comes first.
void demanding_broker::on_ended(std::string_view what, amqp_error const& why, bool by_peer)
{
    auto const began = settings_.contains("window");
    if (closing_ || !began || !ending_.faults.empty()
        || (ending_.otherwise != verdict::pass && !by_peer))
        return;
    auto judged = judge_ending(what, why, by_peer);
    for (auto& f : judged.faults) f.diagram = wire_.diagram();
    if (judged.worst() > ending_.worst())
        ending_ = std::move(judged);
}

outcome demanding_broker::judged() const
{
    auto const& audited = wire_.audited();
    if (audited.otherwise != verdict::pass)
        return audited;
    auto out = ending_;
    if (!audited.faults.empty())  // they say more exactly what was illegal
        std::erase_if(out.faults, [](fault const& f) { return f.check == checks::illegal.name; });
    out.faults.insert(out.faults.begin(), audited.faults.begin(), audited.faults.end());
    return out;
}

bool demanding_broker::offer_credit()
{
    auto const seconds = seconds_since(last_frame_);
    if (messages_ == 0 || seconds < std::max(1.0, 2 * longest_pause_seconds_))
        return false;
    auto& silence =
        silence_.emplace(client_silence{.seconds = seconds, .diagram = wire_.diagram()});
    for (auto* const l : order_) {
        if (l->role() == role::sender) {
            silence.unsettled += routes_.at(l).unsettled.size();
            continue;
        }
        auto& from = *static_cast<engine::receiver*>(l);
        silence.mid_delivery = silence.mid_delivery || from.is_mid_delivery();
        if (from.credit() > 0)
            from.add_credit(generous_credit);
    }
    return true;
}

void demanding_broker::close()
{
    closing_ = true;
    wire_.engine().close({}, true);
}

void demanding_broker::judge_silence()
{
    if (!silence_ || ending_.worst() != verdict::pass)
        return;
    silence_->answered_close = wire_.finished();
    ending_ = probe::judge_silence(*silence_);
}

void demanding_broker::on_attach(engine::link& l)
{
    auto [address, dynamic] = node_of(l);
    if (dynamic)
        address = std::format("probe-temporary-{}", ++store_.temporary_count);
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
        .initial_delivery_count = sequence_number{first_id()},
        .manual_drain = true};
    if (l.role() == role::sender) {
        answer.source = encoded(source{.address = {name}, .dynamic = dynamic});
        settings_["count"] = answer.initial_delivery_count.value();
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
    ++received_;
    if (silence_)
        silence_->resumed = true;
    auto& r = routes_.at(&from);
    if (store_.bytes_held >= queue_store::overflow_bytes_max) {
        from.settle(d, {encoded(rejected{})});
    } else if (auto const queue = store_.queues.find(r.address); queue != store_.queues.end()) {
        queue->second.emplace_back(d.body().begin(), d.body().end());
        store_.bytes_held += d.body().size() + queue_store::bytes_per_message;
        from.settle(d);
    } else {
        from.settle(d, {encoded(released{})});  // its temporary queue is gone
    }
    auto const choice = dice_.below(generous() ? 128 : 32);
    if (choice < 6) {
        from.request_flow(true);
    } else if (choice < 10) {
        from.session().request_flow(true);
    } else if (choice < 12 && from.credit() > 0 && !generous()) {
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
    if (store_.bytes_held >= queue_store::bytes_max) {
        if (from.credit() > 20 && store_.bytes_held >= 2 * queue_store::bytes_max)
            from.set_credit(0);
    } else if (generous() && from.credit() <= generous_credit / 2) {
        from.reserve(generous_window, 0);
        from.set_credit(generous_credit);
    } else if (from.credit() == 0) {
        from.set_credit(dice_.pick({1, 1, 2, 3, 5, 20}));
    }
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
