// Requests, and what comes of them.
#include "node/management.hpp"

#include "node/node_core.hpp"
#include "node/outcomes.hpp"
#include "node/peer.hpp"

#include <charconv>

namespace sluice::node::detail {
namespace {

constexpr std::size_t replies_max = 1'000;         // waiting on one link
constexpr std::size_t reply_bytes_max = 1u << 20;  // of them, without the last

sluice::message reply_to(sluice::message const& request, std::int32_t status, std::string text,
                         value body)
{
    sluice::message out{std::move(body)};
    out.properties.to = request.properties.reply_to;
    out.properties.correlation_id = request.properties.correlation_id.is_null()
                                        ? request.properties.message_id
                                        : request.properties.correlation_id;
    out.application_properties["statusCode"] = status;
    out.application_properties["statusDescription"] = std::move(text);
    return out;
}

value describe(queue_info const& q)
{
    value_map out;
    out["name"] = q.name;
    out["length"] = q.length;
    out["ready"] = q.ready;
    out["bytes"] = q.bytes;
    out["consumers"] = q.consumers;
    out["producers"] = q.producers;
    out["waiting"] = q.waiting;
    return out;
}

value describe(subscription_info const& s)
{
    value_map out;
    out["id"] = s.id;
    out["topic"] = s.topic;
    out["name"] = s.name;
    out["container_id"] = s.container_id;
    out["user"] = s.user;
    out["durable"] = s.durable;
    out["shared"] = s.shared;
    out["length"] = s.length;
    out["ready"] = s.ready;
    out["bytes"] = s.bytes;
    out["consumers"] = s.consumers;
    out["waiting"] = s.waiting;
    return out;
}

/// What the request's body asks of a queue. @returns what is wrong with it, or nothing
std::string read_options(sluice::message const& request, queue_options& out)
{
    auto const* const body = request.body_value();
    auto const* const map = body ? body->get_if<value_map>() : nullptr;
    if (!map)
        return body && !body->is_null() ? "the body has to be a map of options" : std::string{};
    for (auto const& [key, content] : *map) {
        auto const name = key.text().value_or(std::string_view{});
        auto const number = content.integer();
        auto const text = content.text();
        if (name == "length_max" && number && *number >= 0)
            out.length_max = static_cast<std::uint64_t>(*number);
        else if (name == "bytes_max" && number && *number >= 0)
            out.bytes_max = static_cast<std::uint64_t>(*number);
        else if (name == "deliveries_max" && number && std::in_range<std::uint32_t>(*number))
            out.deliveries_max = static_cast<std::uint32_t>(*number);
        else if (name == "dead_letter_expired" && content.get_if<bool>())
            out.dead_letter_expired = *content.get_if<bool>();
        else if (name == "full" && (text == "reject" || text == "withhold"))
            out.full = text == "reject" ? when_full::reject : when_full::withhold;
        else if (name == "dead_letter" && text && !text->starts_with('$'))
            out.dead_letter = std::string{*text};
        else
            return "option '" + std::string{name}
                   + "' is unknown or out of range; the options are length_max, bytes_max, full "
                     "(reject, withhold), dead_letter, dead_letter_expired and deliveries_max";
    }
    return {};
}

sluice::message declare(peer& asker, sluice::message const& request, std::string const& name)
{
    auto& core = asker.core();
    auto options = core.options().queue;
    if (auto const fault = read_options(request, options); !fault.empty())
        return reply_to(request, 400, fault, {});
    // Who may declare could else send rejected messages where it may not write.
    auto const& to = options.dead_letter;
    if (auto const no = asker.denied(net::access::write, to);
        !no.empty() && to != core.options().queue.dead_letter)
        return reply_to(request, 403, no.description, {});
    auto const failed = core.addresses().declare(address_kind::queue, name, options);
    if (!failed)
        return reply_to(request, 201, "declared", {});
    if (failed == error::precondition_failed)
        return reply_to(request, 409, "queue '" + name + "' exists with other options", {});
    if (failed == error::resource_limit_exceeded)
        return reply_to(request, 503, "the node has reached queues_max or metadata_max", {});
    return reply_to(request, 400, core.addresses().invalid(address_kind::queue, name, options), {});
}

bool may_see(peer const& asker, std::string const& name)
{
    return asker.may(net::access::manage, name) || asker.may(net::access::read, name);
}

sluice::message list(peer& asker, sluice::message const& request)
{
    value_list queues;
    for (auto const& q : asker.core().addresses().list())
        if (may_see(asker, q.name))
            queues.push_back(describe(q));
    return reply_to(request, 200, "OK", std::move(queues));
}

sluice::message list_channels(peer& asker, sluice::message const& request)
{
    value_list all;
    for (auto const& c : asker.core().addresses().list_channels())
        if (may_see(asker, c.name))
            all.emplace_back(value_map{
                {"name", c.name}, {"length", c.length}, {"ready", c.ready}, {"bytes", c.bytes}});
    return reply_to(request, 200, "OK", std::move(all));
}

sluice::message list_subscriptions(peer& asker, sluice::message const& request)
{
    value_list all;
    for (auto const& s : asker.core().addresses().list_subscriptions())
        if (asker.may(net::access::manage, s.topic))
            all.push_back(describe(s));
    return reply_to(request, 200, "OK", std::move(all));
}

sluice::message purge_or_delete(queue& q, sluice::message const& request, bool purges)
{
    if (purges) {
        value_map body;
        body["count"] = q.purge();
        return reply_to(request, 200, "OK", std::move(body));
    }
    q.core().addresses().erase(q);
    return reply_to(request, 204, "deleted", {});
}

sluice::message change_subscription(peer& asker, sluice::message const& request,
                                    std::string const& name, bool purges)
{
    std::uint64_t id = 0;
    auto const* const end = name.data() + name.size();
    if (auto const read = std::from_chars(name.data(), end, id);
        read.ec != std::errc{} || read.ptr != end)
        return reply_to(request, 400, "the name must be the id of a subscription, as text", {});
    auto* const s = asker.core().addresses().find_subscription(id);
    if (!s)
        return reply_to(request, 404, "there is no subscription " + name, {});
    if (!asker.may(net::access::manage, s->name()))
        return reply_to(request, 403, "user '" + asker.user() + "' may not manage its topic", {});
    return purge_or_delete(*s, request, purges);
}

sluice::message carry_out(peer& asker, sluice::message const& request)
{
    auto& core = asker.core();
    auto const text = [&](std::string_view key) {
        auto const* const v = request.application_properties.find(key);
        return std::string{v ? v->text().value_or(std::string_view{}) : std::string_view{}};
    };
    auto const operation = text("operation");
    auto const name = text("name");
    if (operation == "list" || operation == "QUERY")
        return list(asker, request);
    if (operation == "list-channels")
        return list_channels(asker, request);
    if (operation == "list-subscriptions")
        return list_subscriptions(asker, request);
    if (operation == "purge-subscription" || operation == "delete-subscription")
        return change_subscription(asker, request, name, operation == "purge-subscription");
    auto const reads = operation == "read" || operation == "READ";
    auto const no = asker.denied(net::access::manage, name);
    auto const denied = !no.empty() && !(reads && may_see(asker, name));
    if (operation == "declare" || operation == "CREATE")
        return denied ? reply_to(request, 403, no.description, {}) : declare(asker, request, name);
    auto const known =
        operation == "delete" || operation == "DELETE" || operation == "purge" || reads;
    if (!known)
        return reply_to(
            request, 501,
            "operation '" + operation
                + "' is unknown; the operations are declare, delete, purge, read, list, "
                  "list-channels, list-subscriptions, purge-subscription and delete-subscription",
            {});
    if (denied)
        return reply_to(request, 403, no.description, {});
    auto* const q = core.addresses().find_queue(name);
    if (!q)
        return reply_to(request, 404, "there is no queue '" + name + "'", {});
    if (reads)
        return reply_to(request, 200, "OK", describe(q->info()));
    return purge_or_delete(*q, request, operation == "purge");
}

}  // namespace

sluice::message manage(peer& asker, sluice::message const& request)
{
    auto reply = carry_out(asker, request);
    auto const& fields = reply.application_properties;
    // 404 is the answer to a question, not a refusal.
    if (auto const status = fields.at("statusCode").integer(); status >= 400 && status != 404)
        asker.core().on_refused(warning::request, "refused a management request", &asker,
                                {condition::not_allowed,
                                 std::string{fields.at("statusDescription").text().value_or("")}});
    return reply;
}

void management_link::on_event(engine::event const& e)
{
    if (e.kind != engine::event_kind::delivery)
        return;
    auto& d = *e.incoming;
    auto const format = d.message_format();
    auto const octets = receiver_.take_body(d);
    sluice::message request;
    amqp_error why;
    if (auto const failed = decode(octets, request))
        why = {condition::decode_error, "not a message: " + failed.message(), {}};
    else if (as_transactional(d.remote_state()))
        why = {
            condition::not_implemented, "a management request cannot be part of a transaction", {}};
    else if (format != 0)
        why = {condition::not_implemented, "only message-format 0 is supported", {}};
    else if (!request.properties.reply_to || request.properties.reply_to->empty())
        why = {condition::precondition_failed, "a request needs a reply-to", {}};
    if (why.empty())  // before anything is done
        why = owner().cannot_reply(*request.properties.reply_to);
    if (why.empty())
        why = owner().reply(*request.properties.reply_to, encoded(manage(owner(), request)));
    if (why.empty()) {
        std::ignore = receiver_.settle(d);
    } else if (d.settled() || !can_reject_) {
        owner().doom(d.remote_state(), why.description);
        detach_for_lost_message(std::move(why));
    } else {
        owner().core().on_refused(warning::request, "refused a management request", &owner(), why);
        reject(d, why, as_transactional(d.remote_state()).value_or(transactional_state{}).txn_id);
    }
}

reply_link::reply_link(peer& p, engine::sender& s, std::string address)
    : node_link{p, s}, sender_{s}, address_{std::move(address)}
{
    owner().add_reply_link(address_, *this);
}

reply_link::~reply_link() { owner().remove_reply_link(address_, *this); }

bool reply_link::has_room() const noexcept
{
    return !ended() && pending_.size() < replies_max && pending_bytes_ <= reply_bytes_max;
}

bool reply_link::send(bytes reply)
{
    if (!has_room())  // whatever its size: by now the request is carried out
        return false;
    pending_bytes_ += reply.size();
    pending_.push_back(std::move(reply));
    auto const at = std::prev(pending_.end());
    auto const made = sender_.send(engine::payload{.head = *at},
                                   {.settled = true, .notify_sent = true, .context = &*at});
    if (!made)
        drop(at);
    owner().touch();
    return made.has_value();
}

void reply_link::on_event(engine::event const& e)
{
    if (e.kind == engine::event_kind::drain_requested)
        return sender_.drained();
    if (!e.final || !e.outgoing)
        return;
    auto const at = std::find_if(pending_.begin(), pending_.end(),
                                 [&](bytes const& held) { return &held == e.outgoing->context; });
    if (at != pending_.end())
        drop(at);
}

void reply_link::drop(std::list<bytes>::iterator reply) noexcept
{
    pending_bytes_ -= reply->size();
    pending_.erase(reply);
}

void reply_link::on_ended(ending)
{
    set_ended();
    owner().remove_reply_link(address_, *this);
}

}  // namespace sluice::node::detail
