// Locks of messages and sessions on the wire.
#include "azure/locks.hpp"

#include "azure/management.hpp"
#include "azure/values.hpp"

#include <sluice/client/source_filters.hpp>

#include <algorithm>

namespace sluice::azure::detail {
namespace {

constexpr char session_filter[] = "com.microsoft:session-filter";

}  // namespace

bytes filter_for_session(value id)
{
    return client::source_filters{.others = {{symbol{session_filter}, std::move(id)}}}.encoded();
}

std::optional<std::string> granted_session(client::remote_attach const& attach)
{
    auto const filters = decode_map(attach.source.filter);
    auto const* id = &entry(filters, session_filter);
    if (auto const* const described = id->get_if<described_value>())
        id = &described->content;
    return id->text() ? std::optional<std::string>{*id->text()} : std::nullopt;
}

/// The tag is a .NET GUID, whose first three fields are little-endian.
std::optional<uuid> lock_token_of(bytes_view tag)
{
    uuid out;
    if (tag.size() != out.octets.size())
        return std::nullopt;
    std::ranges::copy(tag, out.octets.begin());
    auto const first = out.octets.begin();
    std::reverse(first, first + 4);
    std::reverse(first + 4, first + 6);
    std::reverse(first + 6, first + 8);
    return out;
}

value lock_tokens(uuid token) { return value_array{.element = value_type::uuid, .items = {token}}; }

std::optional<time_point> session_expiry(client::remote_attach const& attach)
{
    constexpr std::int64_t ticks_per_ms = 10'000;  // .NET counts 100 ns from the year 1
    constexpr std::int64_t ms_before_1970 = 62'135'596'800'000;
    auto const ticks = entry(attach.properties, "com.microsoft:locked-until-utc").integer();
    if (!ticks)
        return std::nullopt;
    return to_time({*ticks / ticks_per_ms - ms_before_1970});
}

time_point renewed_lock_expiry(message const& reply)
{
    auto const& times = reply_items(reply, "expirations");
    if (times.empty() || !times.front().get_if<timestamp>())
        fail_malformed_reply("expirations");
    return to_time(*times.front().get_if<timestamp>());
}

time_point renewed_session_expiry(message const& reply)
{
    auto const* const when = reply_entry(reply, "expiration").get_if<timestamp>();
    if (!when)
        fail_malformed_reply("expiration");
    return to_time(*when);
}

}  // namespace sluice::azure::detail
