// Conversions between the service's values and the library's.
#include "azure/values.hpp"

#include "codec/never_destroyed.hpp"
#include "codec/send_check.hpp"
#include "codec/text_encoding.hpp"
#include "net/openssl_lifetime.hpp"

#include <sluice/net/error.hpp>

#include <openssl/rand.h>

#include <algorithm>

namespace sluice::azure::detail {

void fail(error code, std::string const& text) { net::throw_error(make_error_code(code), text); }

std::string random_id()
{
    net::require_openssl();
    std::array<unsigned char, 32> random{};
    if (RAND_bytes(random.data(), static_cast<int>(random.size())) != 1)
        fail(error::out_of_resources, "OpenSSL could not generate a random id");
    std::string out = "........-....-4...-8...-............";
    auto next = random.begin();
    for (auto& c : out)
        if (c == '.')
            c = hex_lower[*next++ % 16];
    return out;
}

void identify(message& m)
{
    if (m.properties.message_id.is_null())
        m.properties.message_id = random_id();
}

bytes checked_encoding(message& m)
{
    identify(m);
    if (auto const violation = find_send_violation(m))
        fail(error::invalid_argument, *violation);
    return encoded(m);
}

time_point to_time(timestamp when)
{
    // Whole milliseconds, so that the result converts back without a change.
    auto const latest = timestamp::from(time_point::max());
    return std::clamp(when, timestamp{0}, latest).to_sys_time();
}

value_map decode_map(bytes_view encoded)
{
    value decoded;
    if (decode(encoded, decoded) || !decoded.get_if<value_map>())
        return {};
    return std::move(*decoded.get_if<value_map>());
}

value const& entry(value_map const& map, std::string_view key)
{
    static never_destroyed<value const> const null;
    auto const* const found = map.find(key);
    return found ? *found : *null;
}

std::optional<time_point> time_entry(value_map const& map, std::string_view key)
{
    auto const* const when = entry(map, key).get_if<timestamp>();
    return when ? std::optional{to_time(*when)} : std::nullopt;
}

value array_of(std::vector<std::int64_t> const& numbers)
{
    return value_array{.element = value{std::int64_t{}}.type(),
                       .items = {numbers.begin(), numbers.end()}};
}

}  // namespace sluice::azure::detail
