// RabbitMQ's address format, version 2.
#include "client/state/peer_profile.hpp"
#include "rabbitmq/names.hpp"

#include <sluice/rabbitmq/address.hpp>

namespace sluice::rabbitmq {

std::string queue_address(std::string_view name)
{
    check_name(name, "the queue name");
    return "/queues/" + percent_encoded(name);
}

std::string exchange_address(std::string_view name, std::string_view routing_key)
{
    if (name.empty() || name == "amq.default")
        refuse("the exchange name is that of the default exchange; send to a queue address");
    check_name(name, "the exchange name");
    check_key(routing_key, "the routing key");
    auto const address = "/exchanges/" + percent_encoded(name);
    return routing_key.empty() ? address : address + '/' + percent_encoded(routing_key);
}

std::string virtual_host(std::string_view name)
{
    check_name(name, "the virtual host name");
    return "vhost:" + std::string{name};
}

bool is_supported(client::remote_open const& peer) noexcept
{
    return client::detail::profile_of(peer).has_management_node;
}

}  // namespace sluice::rabbitmq
