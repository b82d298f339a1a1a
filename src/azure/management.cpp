// Requests to the service's nodes, and their replies.
#include "azure/management.hpp"

#include "azure/values.hpp"
#include "codec/never_destroyed.hpp"

#include <sluice/codec/printable.hpp>

#include <algorithm>

namespace sluice::azure::detail {
namespace {

client::requester_options requester_options_for(std::string const& address)
{
    client::requester_options out;
    out.sender.attach_first = out.receiver.attach_first = address == "$cbs";
    if (address == "$management") {
        out.receiver.source.address = address;
        out.reply_to = "replies-" + random_id();
    }
    return out;
}

/// Service Bus spells a reply's properties in camel case; $cbs and Event Hubs use hyphens.
value const& either_property(message const& reply, char const* camel, char const* hyphens)
{
    auto const& found = entry(reply.application_properties, camel);
    return found.is_null() ? entry(reply.application_properties, hyphens) : found;
}

bool concerns_one_request(boost::system::error_code const& code)
{
    return std::ranges::any_of(std::array{error::timed_out, error::operation_aborted,
                                          error::invalid_argument, error::queue_full,
                                          error::rejected, error::message_size_exceeded},
                               [&](error e) { return code == make_error_code(e); });
}

}  // namespace

management_node::management_node(client::connection on, std::string const& address)
    : links_{std::move(on), address, requester_options_for(address)}
{
}

task<> management_node::open()
{
    auto const used = links_.current();
    co_await used->opened();
}

task<message> management_node::request(message m)
{
    auto const used = links_.current();
    auto const node = co_await used->opened();
    try {
        co_return co_await node.async_request(std::move(m));
    } catch (boost::system::system_error const& e) {
        if (!concerns_one_request(e.code()) && e.code() != boost::asio::error::operation_aborted)
            links_.discard(used);
        throw;
    }
}

std::int64_t status_of(message const& reply)
{
    return either_property(reply, "statusCode", "status-code").integer().value_or(0);
}

void require_success(message const& reply, std::string const& what, std::string_view secret)
{
    auto const status = status_of(reply);
    if (status >= 200 && status < 300)
        return;
    auto said = status == 0 ? "no status" : "status " + std::to_string(status);
    for (auto const* const part :
         {&either_property(reply, "errorCondition", "error-condition"),
          &either_property(reply, "statusDescription", "status-description")})
        if (auto const text = part->text())
            said.append(", ").append(*text);
    if (!secret.empty())
        for (auto at = said.find(secret); at != said.npos; at = said.find(secret, at + 3))
            said.replace(at, secret.size(), "***");
    fail(status == 404 ? error::not_found : error::rejected,
         what + " failed; the service replied with " + printable(said, 1024));
}

value const& reply_entry(message const& reply, std::string_view key)
{
    static never_destroyed<value_map const> const none;
    auto const* const map = reply.body_value() ? reply.body_value()->get_if<value_map>() : nullptr;
    return entry(map ? *map : *none, key);
}

std::vector<value> const& reply_items(message const& reply, std::string_view key)
{
    auto const& found = reply_entry(reply, key);
    if (auto const* const array = found.get_if<value_array>())
        return array->items;
    if (auto const* const list = found.get_if<value_list>())
        return *list;
    fail_malformed_reply(key);
}

void fail_malformed_reply(std::string_view key)
{
    fail(error::wrong_type, "the service's reply has no valid '" + std::string{key}
                                + "'; check that the endpoint is Service Bus or Event Hubs");
}

}  // namespace sluice::azure::detail
