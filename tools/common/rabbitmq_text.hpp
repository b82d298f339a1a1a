// RabbitMQ's addresses and stream offsets as people type them. All functions throw
// std::invalid_argument or boost::system::system_error, naming the part at fault.
#pragma once

#include <sluice/rabbitmq/stream.hpp>

#include <string>
#include <string_view>

namespace sluice::tools {

/// What an address such as "/exchanges/NAME/KEY" refers to, decoded.
struct rabbitmq_node {
    bool is_queue = true;
    std::string name{};
    std::string key{};
};

/// Reads "/queues/NAME" or "/exchanges/NAME[/KEY]", in which the first '/' is optional.
/// @returns nothing for an address of another form
std::optional<rabbitmq_node> parse_rabbitmq_node(std::string_view address);

/// The address to give to RabbitMQ 4. Addresses of other forms are returned unchanged.
/// @param address from --address, or the decoded path of the URL
/// @param raw_path that path as typed, without its first '/'; empty with --address
std::string rabbitmq_address(std::string const& address, std::string_view raw_path);

/// Reads "first", "last", "next", an offset, an age such as "10m", or an RFC 3339 time.
rabbitmq::stream_offset parse_stream_offset(std::string const& text,
                                            std::chrono::system_clock::time_point now);

}  // namespace sluice::tools
