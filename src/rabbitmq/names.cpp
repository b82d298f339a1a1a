// Checks the names of queues and exchanges.
#include "rabbitmq/names.hpp"

#include <sluice/codec/printable.hpp>
#include <sluice/codec/validation.hpp>
#include <sluice/net/error.hpp>
#include <sluice/rabbitmq/address.hpp>

namespace sluice::rabbitmq {

void refuse(std::string const& why)
{
    net::throw_error(make_error_code(error::invalid_argument), why);
}

void check_value(value const& v, std::string const& part)
{
    if (auto const violation = find_violation(v, part))
        refuse(*violation);
}

void check_key(std::string_view text, std::string const& part)
{
    constexpr std::size_t size_max = 255;  // a short string of AMQP 0-9-1
    if (text.size() > size_max)
        refuse(part + " has " + std::to_string(text.size()) + " bytes; RabbitMQ allows 255");
    check_value(text, part);
}

void check_name(std::string_view text, std::string const& part)
{
    if (text.empty())
        refuse(part + " is empty; give a name");
    check_key(text, part);
}

void require_supported(client::remote_open const& peer)
{
    if (!is_supported(peer))
        net::throw_error(
            make_error_code(error::precondition_failed),
            "the peer is "
                + (peer.product.empty()
                       ? "unidentified"
                       : printable(peer.product + (peer.version.empty() ? "" : " ") + peer.version))
                + "; this needs RabbitMQ 4 or later");
}

}  // namespace sluice::rabbitmq
