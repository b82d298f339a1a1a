// Conversions between the service's values and the library's.
#pragma once

#include <sluice/azure/credentials.hpp>
#include <sluice/codec/message.hpp>
#include <sluice/error.hpp>

namespace sluice::azure::detail {

[[noreturn]] void fail(error code, std::string const& text);

/// A version 4 UUID as text.
std::string random_id();
/// Sets a message-id if there is none, so that the service can detect a resent message.
void identify(message& m);
/// identify(), then the encoding. @throws boost::system::system_error with error::invalid_argument
bytes checked_encoding(message& m);

/// Saturates: the service writes the year 9999 for "never", which the clock cannot hold.
time_point to_time(timestamp when);

/// An empty map if `encoded` is not a map.
value_map decode_map(bytes_view encoded);
/// A null value if there is no such entry.
value const& entry(value_map const& map, std::string_view key);
std::optional<time_point> time_entry(value_map const& map, std::string_view key);
value array_of(std::vector<std::int64_t> const& numbers);

}  // namespace sluice::azure::detail
