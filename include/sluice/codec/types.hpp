// The primitive AMQP types as C++ sees them, and views of encoded values. [1.6]
#pragma once

#include <sluice/codec/detail/formatter.hpp>
#include <sluice/codec/detail/toolchain.hpp>
#include <sluice/export.hpp>

#include <array>
#include <chrono>
#include <compare>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace sluice {

using bytes_view = std::span<std::byte const>;
using bytes = std::vector<std::byte>;

/// Equality of content; spans have none of their own.
SLUICE_EXPORT bool same_bytes(bytes_view a, bytes_view b) noexcept;

// Declared before the aliases for decimals, because g++'s -Wshadow reports the other order.
/// The types of part 1; `described` is one with a descriptor in front. [1.2, 1.6]
enum class value_type : std::uint8_t {
    null,
    boolean,
    ubyte,
    ushort,
    uint,
    ulong,
    byte,
    short_,
    int_,
    long_,
    float_,
    double_,
    decimal32,
    decimal64,
    decimal128,
    char_,
    timestamp,
    uuid,
    binary,
    string,
    symbol,
    list,
    map,
    array,
    described
};

/// An ASCII name from a constrained domain; refers to memory of somebody else. [1.6.21]
struct symbol {
    std::string_view text;
    constexpr symbol() noexcept = default;
    constexpr symbol(std::string_view t) noexcept : text{t} {}  // NOLINT: implicit, reads better
    constexpr symbol(char const* t) noexcept : text{t} {}       // NOLINT: implicit
    friend constexpr auto operator<=>(symbol, symbol) noexcept = default;
};

/// Milliseconds since 1970-01-01 UTC. [1.6.17]
struct timestamp {
    std::int64_t milliseconds = 0;
    /// Converts a time of the system clock, rounding down.
    template <class Duration>
    static constexpr timestamp from(std::chrono::sys_time<Duration> when) noexcept
    {
        return {std::chrono::floor<std::chrono::milliseconds>(when).time_since_epoch().count()};
    }
    /// Converts to a time of the system clock, in milliseconds or a finer unit. A time that the
    /// unit cannot hold, such as the year 9999 in nanoseconds, becomes the nearest one that it can.
    template <class Duration = std::chrono::milliseconds>
        requires std::integral<typename Duration::rep>
                 && std::convertible_to<std::chrono::milliseconds, Duration>
    constexpr std::chrono::sys_time<Duration> to_sys_time() const noexcept
    {
        using unit = std::chrono::milliseconds;
        if (milliseconds > std::chrono::duration_cast<unit>((Duration::max)()).count())
            return (std::chrono::sys_time<Duration>::max)();
        if (milliseconds < std::chrono::duration_cast<unit>((Duration::min)()).count())
            return (std::chrono::sys_time<Duration>::min)();
        return std::chrono::sys_time<Duration>{unit{milliseconds}};
    }
    friend constexpr auto operator<=>(timestamp, timestamp) noexcept = default;
};

/// RFC 4122 in network byte order. [1.6.18]
struct uuid {
    std::array<std::byte, 16> octets{};
    friend constexpr auto operator<=>(uuid const&, uuid const&) noexcept = default;
};

/// IEEE 754 decimals, carried as the bytes on the wire and never computed with. [1.6.13-15]
template <std::size_t Octets>
struct decimal {
    std::array<std::byte, Octets> octets{};
    friend constexpr auto operator<=>(decimal const&, decimal const&) noexcept = default;
};
using decimal32 = decimal<4>;
using decimal64 = decimal<8>;
using decimal128 = decimal<16>;

/// One encoded value, constructor included, that lies in memory of somebody else. Empty = absent.
///
/// Decoding yields these for fields of any type (`*`), maps and delivery states, checked for
/// well-formedness but not interpreted, so that nothing is allocated. To send one, encode into a
/// buffer of yours and refer to it.
struct raw_value {
    bytes_view encoded;
    constexpr bool empty() const noexcept { return encoded.empty(); }
    constexpr explicit operator bool() const noexcept { return !empty(); }
};

/// A `multiple="true"` field of symbols: what came from the wire, or an array of yours. [1.4]
///
/// On the wire null, one bare symbol and an array are all legal; the functions treat them alike.
struct SLUICE_EXPORT symbols {
    std::span<symbol const> items;  ///< To send; ignored when `encoded` is not empty.
    raw_value encoded;              ///< As received.

    constexpr symbols() noexcept = default;
    constexpr symbols(std::span<symbol const> s) noexcept : items{s} {}  // NOLINT: implicit
    constexpr explicit symbols(raw_value r) noexcept : encoded{r} {}

    std::size_t size() const noexcept;
    bool contains(symbol s) const noexcept;
    /// The i-th, or an empty symbol past the end. For a received field, its time grows with `i`.
    symbol at(std::size_t i) const noexcept;
};

}  // namespace sluice

namespace sluice::detail {
template <>
struct format_traits<symbol> {
    static std::string_view text(symbol s) noexcept { return s.text; }
};
// These have the text that they have in a value.
template <>
struct format_traits<timestamp> {
    SLUICE_EXPORT static std::string text(timestamp v);
};
template <>
struct format_traits<uuid> {
    SLUICE_EXPORT static std::string text(uuid const& v);
};
SLUICE_EXPORT std::string decimal_text(bytes_view octets);
template <std::size_t Octets>
struct format_traits<decimal<Octets>> {
    static std::string text(decimal<Octets> const& v) { return decimal_text(v.octets); }
};
SLUICE_EXPORT std::string encoded_text(raw_value raw);
template <>
struct format_traits<raw_value> {
    static std::string text(raw_value raw) { return encoded_text(raw); }
};
}  // namespace sluice::detail
