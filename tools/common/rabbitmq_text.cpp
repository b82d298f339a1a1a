// RabbitMQ's addresses and stream offsets as people type them.
#include "tools/common/rabbitmq_text.hpp"

#include "codec/instant.hpp"
#include "tools/common/option_text.hpp"

#include <sluice/rabbitmq/address.hpp>

#include <algorithm>
#include <charconv>
#include <format>
#include <stdexcept>

namespace sluice::tools {
namespace {

/// Returns nothing unless all of `text` is digits that fit a T.
template <class T>
std::optional<T> digits_as(std::string_view text, int base = 10)
{
    T n{};
    auto const [end, fault] = std::from_chars(text.data(), text.data() + text.size(), n, base);
    if (fault != std::errc{} || end != text.data() + text.size() || text.starts_with('-'))
        return std::nullopt;
    return n;
}

std::optional<std::string> strictly_decoded(std::string_view text)
{
    std::string out;
    for (std::size_t i = 0; i < text.size(); ++i) {
        if (text[i] != '%') {
            out += text[i];
            continue;
        }
        auto const byte = digits_as<unsigned>(text.substr(i + 1, 2), 16);
        if (!byte || i + 2 >= text.size())
            return std::nullopt;
        out += static_cast<char>(*byte);
        i += 2;
    }
    return out;
}

/// Whether the broker can read `address` as it is: its parts are path segments of RFC 3986.
bool is_wire_address(std::string_view address)
{
    auto const allowed = [](char c) {
        return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9')
               || std::string_view{"-._~!$&'()*+,;=:@%/"}.find(c) != std::string_view::npos;
    };
    auto const slashes = std::ranges::count(address, '/');
    return (address.starts_with("/queues/")
                ? slashes == 2 && !address.ends_with('/')
                : address.starts_with("/exchanges/") && address != "/exchanges/" && slashes <= 3)
           && std::ranges::all_of(address, allowed) && strictly_decoded(address);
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
        auto const decoded = strictly_decoded(text);
        if (!decoded || text.find('/') != std::string_view::npos)
            throw std::invalid_argument{
                std::format("the {} '{}' contains {}", part, text,
                            decoded ? "a '/'; write it as %2F" : "a stray '%'; write it as %25")};
        return *decoded;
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
    if (auto const offset = digits_as<std::int64_t>(text))
        return *offset;
    if (auto const time = rfc3339_time(text))
        return *time;
    auto age = text;
    convert_duration(age, 1);
    if (auto const ms = digits_as<std::int64_t>(age); ms && age != text)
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
