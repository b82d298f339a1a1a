// The messages of RabbitMQ's management protocol.
#include "rabbitmq/http.hpp"

#include "codec/never_destroyed.hpp"
#include "rabbitmq/names.hpp"

#include <sluice/codec/printable.hpp>

#include <algorithm>

namespace sluice::rabbitmq::http {
namespace {

message make_request(char const* method, std::string path, value body = {})
{
    message m{std::move(body)};
    m.properties.subject = method;
    m.properties.to = std::move(path);
    return m;
}

std::string segment(std::string const& name, std::string const& part)
{
    check_name(name, part);
    // The broker normalises the path, and ends the session if a segment then disappears.
    if (name == "." || name == "..")
        refuse(part + " is '" + name + "', which cannot be part of a path; choose another name");
    return percent_encoded(name);
}

std::string path_of(queue const& q) { return "/queues/" + segment(q.name, "the queue name"); }
std::string path_of(exchange const& e)
{
    return "/exchanges/" + segment(e.name, "the exchange name");
}

/// The elements of a list or an array, or null.
std::vector<value> const* elements_of(value const& v)
{
    auto const* const array = v.get_if<value_array>();
    return array ? &array->items : v.get_if<value_list>();
}

/// The broker stores arguments as an AMQP 0-9-1 table, and ends the session over other types.
bool is_storable(value const& v)
{
    if (auto const* const elements = elements_of(v))
        return std::ranges::all_of(*elements, is_storable);
    if (auto const* const map = v.get_if<value_map>())
        return std::ranges::all_of(*map, [](value_map::entry const& entry) {
            auto const key = entry.first.text();
            return key && key->size() <= 255 && is_storable(entry.second);
        });
    return !v.get_if<uuid>() && !v.get_if<char32_t>() && !v.get_if<described_value>()
           && !v.get_if<decimal32>() && !v.get_if<decimal64>() && !v.get_if<decimal128>();
}

/// The table has one type for strings, symbols and binaries.
std::optional<std::string_view> stored_string(value const& v)
{
    if (auto const* const binary = v.get_if<bytes>())
        return std::string_view{reinterpret_cast<char const*>(binary->data()), binary->size()};
    return v.text();
}

bool same_when_stored(value const& a, value const& b)
{
    if (auto const *x = elements_of(a), *y = elements_of(b); x && y)
        return std::ranges::equal(*x, *y, same_when_stored);
    if (auto const *x = a.get_if<value_map>(), *y = b.get_if<value_map>(); x && y)
        return same_arguments(*x, *y);
    if (auto const *x = a.get_if<timestamp>(), *y = b.get_if<timestamp>(); x && y)
        return x->milliseconds / 1'000 == y->milliseconds / 1'000;
    return a == b || (stored_string(a) && stored_string(a) == stored_string(b))
           || (a.integer() && a.integer() == b.integer());
}

value_map const& checked(value_map const& arguments)
{
    check_value(arguments, "arguments");
    for (auto const& entry : arguments) {
        if (!entry.first.text())
            refuse("arguments has a key that is not text; use strings");
        check_key(*entry.first.text(), "a key in arguments");
        if (!is_storable(entry.second))
            refuse("the argument '" + printable(*entry.first.text())
                   + "' has a type that RabbitMQ cannot store; use a string or a number");
    }
    return arguments;
}

void check_binding(binding const& b)
{
    check_name(b.source, "the binding's source");
    if (b.to_queue.empty() == b.to_exchange.empty())
        refuse("a binding needs one destination; set either to_queue or to_exchange");
    check_key(b.to_queue + b.to_exchange, "the binding's destination");
    check_key(b.key, "the binding key");
}

value const& member(value const& body, std::string_view name)
{
    static never_destroyed<value const> const absent;
    auto const* const map = body.get_if<value_map>();
    auto const* const found = map ? map->find(name) : nullptr;
    return found ? *found : *absent;
}

std::string text_of(value const& v) { return std::string{v.text().value_or("")}; }

value_map map_of(value const& v)
{
    auto const* const map = v.get_if<value_map>();
    return map ? *map : value_map{};
}

}  // namespace

message declare(queue const& q)
{
    auto arguments = checked(q.arguments);
    if (q.type) {
        std::string_view const type = q.type == queue_type::classic  ? "classic"
                                      : q.type == queue_type::quorum ? "quorum"
                                                                     : "stream";
        auto& argument = arguments["x-queue-type"];
        if (!argument.is_null() && argument.text() != type)
            refuse("the argument x-queue-type contradicts the queue's type; give only one");
        argument = type;
    }
    return make_request("PUT", path_of(q),
                        value_map{{"durable", q.durable},
                                  {"exclusive", q.exclusive},
                                  {"auto_delete", q.auto_delete},
                                  {"arguments", std::move(arguments)}});
}

message declare(exchange const& e)
{
    check_name(e.type, "the exchange type");
    return make_request("PUT", path_of(e),
                        value_map{{"type", e.type},
                                  {"durable", e.durable},
                                  {"auto_delete", e.auto_delete},
                                  {"internal", e.internal},
                                  {"arguments", checked(e.arguments)}});
}

message declare(binding const& b)
{
    check_binding(b);
    return make_request(
        "POST", "/bindings",
        value_map{{"source", b.source},
                  {b.to_queue.empty() ? "destination_exchange" : "destination_queue",
                   b.to_queue + b.to_exchange},
                  {"binding_key", b.key},
                  {"arguments", checked(b.arguments)}});
}

message get(queue const& q) { return make_request("GET", path_of(q)); }
message purge(queue const& q) { return make_request("DELETE", path_of(q) + "/messages"); }
message remove(queue const& q) { return make_request("DELETE", path_of(q)); }
message remove(exchange const& e) { return make_request("DELETE", path_of(e)); }

message set_token(std::string const& token)
{
    if (token.empty())
        refuse("the token is empty; check the token provider");
    return make_request("PUT", "/auth/tokens", std::as_bytes(std::span{token}));
}

message list(binding const& b)
{
    check_binding(b);
    return make_request("GET", "/bindings?src=" + percent_encoded(b.source)
                                   + (b.to_queue.empty() ? "&dste=" : "&dstq=")
                                   + percent_encoded(b.to_queue + b.to_exchange)
                                   + "&key=" + percent_encoded(b.key));
}

std::optional<message> remove(binding const& b, value const& listed)
{
    if (auto const* const bindings = listed.get_if<value_list>())
        for (auto const& one : *bindings)
            if (same_arguments(b.arguments, map_of(member(one, "arguments"))))
                return make_request("DELETE", text_of(member(one, "location")));
    return std::nullopt;
}

bool same_arguments(value_map const& a, value_map const& b)
{
    return a.size() == b.size() && std::ranges::all_of(a, [&](value_map::entry const& entry) {
               auto const* const theirs = b.find(entry.first.text().value_or(""));
               return theirs && same_when_stored(entry.second, *theirs);
           });
}

std::error_code status_of(message const& reply)
{
    auto const status = reply.properties.subject.value_or("");
    if (status.size() == 3 && status.front() == '2')
        return {};
    return make_error_code(status == "400"   ? error::invalid_argument
                           : status == "404" ? error::not_found
                           : status == "409" ? error::precondition_failed
                                             : error::rejected);
}

std::string reason_of(message const& reply)
{
    return "status " + printable(reply.properties.subject.value_or("missing"), 16) + "; "
           + printable(reply.body_text().value_or("no reason given"), 1'024);
}

queue_info queue_info_of(value const& body)
{
    auto const count = [&](std::string_view name) {
        return static_cast<std::uint64_t>(member(body, name).integer().value_or(0));
    };
    queue_info info{.name = text_of(member(body, "name")),
                    .type = text_of(member(body, "type")),
                    .durable = member(body, "durable") == value{true},
                    .exclusive = member(body, "exclusive") == value{true},
                    .auto_delete = member(body, "auto_delete") == value{true},
                    .arguments = map_of(member(body, "arguments")),
                    .message_count = count("message_count"),
                    .consumer_count = count("consumer_count"),
                    .leader = text_of(member(body, "leader"))};
    if (auto const* const replicas = member(body, "replicas").get_if<value_array>())
        for (auto const& node : replicas->items) info.replicas.push_back(text_of(node));
    return info;
}

}  // namespace sluice::rabbitmq::http
