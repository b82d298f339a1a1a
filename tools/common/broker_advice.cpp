// The texts, and the brokers to which they apply.
#include "tools/common/broker_advice.hpp"

#include "client/state/peer_profile.hpp"
#include "tools/common/progress.hpp"
#include "tools/common/queue_lookup.hpp"
#include "tools/common/rabbitmq_text.hpp"

#include <sluice/client/sender.hpp>
#include <sluice/codec/printable.hpp>
#include <sluice/engine/workarounds.hpp>
#include <sluice/rabbitmq/address.hpp>

#include <fmt/format.h>

namespace sluice::tools {

bool copies_to_other_queues(client::remote_open const& broker, std::string const& address)
{
    return rabbitmq::is_supported(broker) && !address.starts_with("/exchange")
           && !address.starts_with("/topic/");
}

bool has_core_consumers(client::remote_open const& broker)
{
    return engine::identify_peer(broker.product, broker.version) == engine::known_peer::artemis;
}

bool is_qualified_queue(client::remote_open const& broker, std::string const& address)
{
    return engine::identify_peer(broker.product, broker.version) == engine::known_peer::artemis
           && address.find("::") != std::string::npos;
}

bool may_forward_to_consumers(client::remote_open const& broker)
{
    return engine::identify_peer(broker.product, broker.version) == engine::known_peer::artemis;
}

bool miscounts_credit_in_flight(client::remote_open const& broker)
{
    auto const profile = client::detail::profile_of(broker);
    return profile.ignores_delivery_count || profile.overruns_credit;
}

bool is_rabbitmq(client::remote_open const& broker)
{
    auto const kind = engine::identify_peer(broker.product, broker.version);
    return kind == engine::known_peer::rabbitmq3 || kind == engine::known_peer::rabbitmq4;
}

std::optional<std::string_view> virtual_host_for(client::remote_open const& broker,
                                                 std::string_view hostname)
{
    using peer = engine::known_peer;
    constexpr std::string_view prefix = "vhost:";
    auto const kind = engine::identify_peer(broker.product, broker.version);
    if (kind == peer::broker_j)
        return hostname;
    if (is_rabbitmq(broker))
        return hostname.starts_with(prefix) ? hostname.substr(prefix.size()) : "/";
    if (kind == peer::artemis || kind == peer::activemq_classic || is_sluice_node(broker))
        return "";
    return std::nullopt;
}

bool may_refuse_delivery_time(client::remote_open const& broker)
{
    return engine::identify_peer(broker.product, broker.version) == engine::known_peer::broker_j;
}

delivery_time_trial::result trial_result(client::error_code code, client::outcome const& o)
{
    using result = delivery_time_trial::result;
    if (code)
        return result::failed;
    if (o.error().description.find("Not accepted by queue") != std::string::npos)
        return result::refused_time;
    return o.accepted() ? result::accepted : result::failed;
}

bool stores_whole_messages(client::remote_open const& broker)
{
    auto const peer = engine::identify_peer(broker.product, broker.version);
    return peer != engine::known_peer::unknown && peer != engine::known_peer::sluice;
}

std::string delivery_limit_warning(client::connection const& on, std::string const& address)
{
    auto const queue = find_rabbitmq_queue(on, address);
    if (!queue || queue->type != "quorum")
        return {};
    return "warning: this is a quorum queue, so each return of a message counts towards its "
           "delivery limit (default: 20), after which the message is dropped or dead-lettered";
}

std::string modify_warning(client::remote_open const& broker)
{
    if (!client::detail::profile_of(broker).may_delete_released)
        return {};
    return "warning: on this broker, --ack modify deletes the messages of a last-value queue and "
           "doubles those of a non-destructive queue; --ack release and --browse are safe";
}

/// The open does not tell which transformer the connector has.
std::string native_consumer_warning(client::remote_open const& broker)
{
    if (engine::identify_peer(broker.product, broker.version)
        != engine::known_peer::activemq_classic)
        return {};
    return "warning: OpenWire consumers get each message as a BytesMessage of raw AMQP, unless "
           "the broker's AMQP connector has transport.transformer=jms";
}

std::string cause_of_release(client::remote_open const& broker, std::string const& address)
{
    if (!rabbitmq::is_supported(broker) || !address.starts_with("/exchanges/"))
        return {};
    auto const node = parse_rabbitmq_node(address).value_or(rabbitmq_node{});
    return fmt::format("no queue is bound for this key ('{}' on the exchange '{}')",
                       printable(node.key), printable(node.name));
}

std::string oversize_text(client::sender const& to, std::uint64_t size)
{
    return fmt::format("a message of {} is larger than the link's max-message-size of {}",
                       counted(size, "byte"), counted(to.remote().max_message_size, "byte"));
}

}  // namespace sluice::tools
