// RabbitMQ's addresses and stream offsets as people type them.
#include "tools/common/rabbitmq_text.hpp"

#include "codec/instant.hpp"
#include "codec/text_encoding.hpp"
#include "tools/common/option_text.hpp"
#include "tools/json/scalar_text.hpp"

#include <sluice/rabbitmq/address.hpp>

#include <algorithm>
#include <format>
#include <stdexcept>

namespace sluice::tools {
namespace {

/// Whether the broker can read `address` as it is: its parts are path segments of RFC 3986.
bool is_wire_address(std::string_view address)
{
    auto const allowed = [](char c) {
        return is_unreserved(c) || std::string_view{"!$&'()*+,;=:@%/"}.contains(c);
    };
    auto const slashes = std::ranges::count(address, '/');
    return (address.starts_with("/queues/")
                ? slashes == 2 && !address.ends_with('/')
                : address.starts_with("/exchanges/") && address != "/exchanges/" && slashes <= 3)
           && std::ranges::all_of(address, allowed) && !percent_decode(address).stray_percent;
}

/// Drops a fraction of a second, and limits the result to the years that the clock can hold.
std::optional<std::chrono::system_clock::time_point> rfc3339_time(std::string_view text)
{
    namespace chrono = std::chrono;
    auto const when = instant::from_text(text);
    if (!when)
        return std::nullopt;
    chrono::sys_seconds const time{chrono::seconds{when->seconds}};
    return std::clamp<chrono::sys_seconds>(time, chrono::sys_seconds{},
                                           chrono::sys_days{chrono::year{2201} / 1 / 1});
}

}  // namespace

std::optional<rabbitmq_node> parse_rabbitmq_node(std::string_view address)
{
    auto rest = address.substr(address.starts_with('/') ? 1 : 0);
    rabbitmq_node node{.is_queue = rest.starts_with("queues/")};
    if (!node.is_queue && !rest.starts_with("exchanges/"))
        return std::nullopt;
    rest.remove_prefix(rest.find('/') + 1);
    auto const decode = [&](std::string_view text, char const* part) {
        auto const decoded = percent_decode(text);
        if (decoded.stray_percent || text.contains('/'))
            throw std::invalid_argument{std::format(
                "the {} '{}' contains {}", part, text,
                decoded.stray_percent ? "a stray '%'; write it as %25" : "a '/'; write it as %2F")};
        return decoded.text;
    };
    auto const slash = node.is_queue ? std::string_view::npos : rest.find('/');
    node.name = decode(rest.substr(0, slash), node.is_queue ? "queue name" : "exchange name");
    if (slash != std::string_view::npos)
        node.key = decode(rest.substr(slash + 1), "routing key");
    return node;
}

std::string rabbitmq_address(std::string const& address, std::string_view raw_path)
{
    // This includes "host//queues/a%252Fb", which is encoded twice.
    if (is_wire_address(address))
        return address;
    auto const node = parse_rabbitmq_node(raw_path.empty() ? std::string_view{address} : raw_path);
    if (!node)
        return address;
    return node->is_queue ? rabbitmq::queue_address(node->name)
                          : rabbitmq::exchange_address(node->name, node->key);
}

rabbitmq::stream_offset parse_stream_offset(std::string const& text,
                                            std::chrono::system_clock::time_point now)
{
    using position = rabbitmq::stream_position;
    if (text == "first" || text == "last" || text == "next")
        return text == "first" ? position::first : text == "last" ? position::last : position::next;
    if (auto const offset = number<std::int64_t>(text); offset && !text.starts_with('-'))
        return *offset;
    if (auto const time = rfc3339_time(text))
        return *time;
    auto age = text;
    convert_duration(age, 1);
    if (auto const ms = number<std::int64_t>(age); ms && age != text && !age.starts_with('-'))
        return now
               - std::min(std::chrono::milliseconds{*ms},
                          std::chrono::floor<std::chrono::milliseconds>(now.time_since_epoch()));
    throw std::invalid_argument{
        std::format("--offset: cannot read '{}'; give first, last, next, an offset, -N for the "
                    "last N messages, "
                    "an age such as 10m, or a time such as 2026-01-31T12:00:00+01:00",
                    text)};
}

}  // namespace sluice::tools
