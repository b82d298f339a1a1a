// Connecting, and opening links. Each link has its own session, so a slow one stalls no other.
#include "azure/token_keeper.hpp"
#include "azure/values.hpp"
#include "client/composed/timed_locks.hpp"

namespace sluice::azure {
namespace detail {
namespace {

token_source choose_tokens(connection_string const& target, connection_options const& options)
{
    bool const has_secret = !target.key.empty() || !target.signature.empty();
    if (options.token && has_secret)
        fail(error::invalid_argument, "the connection string has a key or signature, and "
                                      "connection_options::token is set; use only one");
    if (options.token)
        return options.token;
    if (!has_secret)
        fail(error::invalid_argument,
             "invalid connection string: SharedAccessKeyName and SharedAccessKey are missing; copy "
             "the whole string and quote it in a shell, or set connection_options::token");
    if (!target.signature.empty())
        return [token = parse_signature(target.signature)](std::string const&) { return token; };
    auto const lifetime = options.token_lifetime;
    if (lifetime.count() < 1 || lifetime > std::chrono::days{365})
        fail(error::invalid_argument,
             "connection_options::token_lifetime is out of range; use 1 second to 365 days");
    return [policy = shared_access_key{target.key_name, target.key},
            lifetime](std::string const& audience) {
        return sign(policy, audience, time_point::clock::now() + lifetime);
    };
}

connection_string read_target(std::string_view text, connection_options const& options)
{
    auto target = connection_string::parse(text);
    target.websocket = target.websocket || options.websocket;
    return target;
}

task<connection> prepare(std::shared_ptr<service> on, std::string entity_path)
{
    co_await on->cbs.open();
    authorization kept;
    if (!entity_path.empty())
        kept = co_await on->authorize(entity_path);
    co_return connection{on, kept};
}

void check_segment(std::string const& text, std::string const& what)
{
    if (text.empty() || text.find_first_of("/= \t\r\n") != text.npos)
        fail(error::invalid_argument,
             what + " is empty or has a space, a '/' or an '='; pass its name alone");
}

}  // namespace

task<connection> connect_task(client::container& container, std::string text,
                              connection_options options)
{
    auto const target = read_target(text, options);
    auto const tokens = choose_tokens(target, options);
    auto const url = target.url();
    auto const retries = link_retries::install(options.amqp);
    auto const amqp = co_await container.async_connect(url, options.amqp);
    auto const on = std::make_shared<service>(amqp, target, tokens, options.amqp.timeout, retries);
    co_return co_await prepare(on, target.entity_path);
}

}  // namespace detail

client::connection_options default_amqp_options()
{
    client::connection_options out;
    out.sasl = client::sasl_choice::anonymous;
    out.channel_max = 4999;
    out.reconnect.emplace().keep_links = {};  // The service does not resume links.
    return out;
}

connection connect(client::container& container, std::string_view text, connection_options options)
{
    auto const target = detail::read_target(text, options);
    auto const tokens = detail::choose_tokens(target, options);
    auto const retries = detail::link_retries::install(options.amqp);
    auto const on =
        std::make_shared<detail::service>(container.connect(target.url(), options.amqp), target,
                                          tokens, options.amqp.timeout, retries);
    return detail::run_here(detail::prepare(on, target.entity_path));
}

client::connection const& connection::amqp() const noexcept { return service_->amqp; }

detail::task<sender> connection::open_sender_task(service_ptr on, std::string entity)
{
    auto const name = on->entity_name(std::move(entity));
    auto const token = co_await on->authorize(name);
    client::sender_options options;
    options.durable = false;  // The service stores every message.
    auto const session = co_await on->amqp.async_begin();
    auto const link = co_await session.async_open_sender(name, options);
    co_return sender{std::make_shared<detail::entity>(on, token, name, link.name()), link};
}

detail::task<receiver> connection::open_receiver_task(service_ptr on, std::string entity,
                                                      receiver_options options)
{
    auto const name = on->entity_name(std::move(entity));
    if (options.timeout.count() == 0)
        options.timeout = on->timeout;
    auto const attach = detail::link_options_for(options);
    auto const token = co_await on->authorize(name);
    auto const session = co_await on->amqp.async_begin();
    auto const asked = std::chrono::steady_clock::now();
    auto const link = co_await session.async_open_receiver(name, attach);
    auto const round_trip =
        std::chrono::ceil<client::milliseconds>(std::chrono::steady_clock::now() - asked);
    constexpr std::uint32_t unsettled_max = 11;
    if (!options.prefetch)
        co_await client::detail::request_on_demand(link, unsettled_max, round_trip);
    co_return receiver{std::make_shared<detail::entity>(on, token, name, link.name()), link};
}

detail::task<partition_receiver> connection::open_partition_task(service_ptr on, std::string hub,
                                                                 std::string partition_id,
                                                                 partition_options options)
{
    detail::check_segment(partition_id, "the partition id");
    detail::check_segment(options.consumer_group, "partition_options::consumer_group");
    auto const group =
        on->entity_name(std::move(hub)) + "/ConsumerGroups/" + options.consumer_group;
    auto const address = group + "/Partitions/" + partition_id;
    auto const attach = detail::link_options_for(options);
    auto const token = co_await on->authorize(group);
    auto const session = co_await on->amqp.async_begin();
    auto const link = co_await session.async_open_receiver(address, attach);
    co_return partition_receiver{std::make_shared<detail::entity>(on, token, group, link.name()),
                                 link};
}

detail::task<std::vector<std::string>> connection::partition_ids_task(service_ptr on,
                                                                      std::string hub)
{
    hub = on->entity_name(std::move(hub));
    auto const keeper = co_await on->authorize(hub);
    auto const token = keeper->current().text;
    message request;
    auto& properties = request.application_properties;
    properties["operation"] = "READ";
    properties["type"] = "com.microsoft:eventhub";
    properties["name"] = hub;
    properties["security_token"] = token;
    detail::management_node node{on->amqp, "$management"};
    auto const reply = co_await node.request(std::move(request));
    detail::require_success(reply, "reading the event hub '" + hub + "'", token);
    std::vector<std::string> ids;
    for (auto const& id : detail::reply_items(reply, "partition_ids")) {
        if (!id.text())
            detail::fail_malformed_reply("partition_ids");
        ids.emplace_back(*id.text());
    }
    co_return ids;
}

detail::task<authorization> connection::authorize_task(service_ptr on, std::string entity)
{
    auto const name = on->entity_name(std::move(entity));
    co_return co_await on->authorize(name);
}

sender connection::open_sender(std::string entity) const
{
    return detail::run_here(open_sender_task(service_, std::move(entity)));
}

receiver connection::open_receiver(std::string entity, receiver_options options) const
{
    return detail::run_here(open_receiver_task(service_, std::move(entity), std::move(options)));
}

partition_receiver connection::open_partition(std::string hub, std::string partition_id,
                                              partition_options options) const
{
    return detail::run_here(
        open_partition_task(service_, std::move(hub), std::move(partition_id), std::move(options)));
}

std::vector<std::string> connection::partition_ids(std::string hub) const
{
    return detail::run_here(partition_ids_task(service_, std::move(hub)));
}

authorization connection::authorize(std::string entity) const
{
    return detail::run_here(authorize_task(service_, std::move(entity)));
}

}  // namespace sluice::azure
