// The texts, and the brokers to which they apply.
#include "tools/common/broker_advice.hpp"

#include "tools/common/progress.hpp"
#include "tools/common/queue_lookup.hpp"
#include "tools/common/rabbitmq_text.hpp"

#include <sluice/client/sender.hpp>
#include <sluice/codec/printable.hpp>
#include <sluice/rabbitmq/address.hpp>

#include <format>

namespace sluice::tools {

std::optional<std::string_view> virtual_host_for(client::remote_open const& broker,
                                                 std::string_view hostname)
{
    constexpr std::string_view prefix = "vhost:";
    auto const profile = profile_of(broker);
    if (profile.names_virtual_hosts)
        return hostname;
    if (profile.prefixes_virtual_hosts)
        return hostname.starts_with(prefix) ? hostname.substr(prefix.size()) : "/";
    if (profile.lacks_virtual_hosts)
        return "";
    return std::nullopt;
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
    if (!profile_of(broker).may_delete_released)
        return {};
    return "warning: on this broker, --ack modify deletes the messages of a last-value queue and "
           "doubles those of a non-destructive queue; --ack release and --browse are safe";
}

/// The open does not tell which transformer the connector has.
std::string native_consumer_warning(client::remote_open const& broker)
{
    if (!profile_of(broker).passes_raw_amqp)
        return {};
    return "warning: OpenWire consumers get each message as a BytesMessage of raw AMQP, unless "
           "the broker's AMQP connector has transport.transformer=jms";
}

std::string cause_of_release(client::remote_open const& broker, std::string const& address)
{
    if (!rabbitmq::is_supported(broker) || !address.starts_with("/exchanges/"))
        return {};
    auto const node = parse_rabbitmq_node(address).value_or(rabbitmq_node{});
    return std::format("no queue is bound for this key ('{}' on the exchange '{}')",
                       printable(node.key), printable(node.name));
}

std::string oversize_text(client::sender const& to, std::uint64_t size)
{
    return std::format("a message of {} is larger than the link's max-message-size of {}",
                       counted(size, "byte"), counted(to.remote().max_message_size, "byte"));
}

}  // namespace sluice::tools
