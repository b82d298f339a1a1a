// Helpers for reading a line from left to right. They do not depend on the locale.
#pragma once

#include "codec/ascii_case.hpp"

#include <charconv>
#include <cstdint>
#include <optional>
#include <string_view>

namespace sluice::tools::frame_log {

inline constexpr auto npos = std::string_view::npos;

constexpr bool is_digit(char c) noexcept { return c >= '0' && c <= '9'; }
constexpr bool is_blank(char c) noexcept { return c == ' ' || c == '\t'; }
constexpr bool is_upper(char c) noexcept { return c >= 'A' && c <= 'Z'; }
constexpr bool is_name_part(char c) noexcept
{
    return is_upper(c) || (c >= 'a' && c <= 'z') || c == '-' || c == '_';
}

/// Removes `start` from `text` if it is there.
constexpr bool take(std::string_view& text, std::string_view start) noexcept
{
    if (!text.starts_with(start))
        return false;
    text.remove_prefix(start.size());
    return true;
}

template <class Predicate>
constexpr std::string_view take_while(std::string_view& text, Predicate wanted) noexcept
{
    std::size_t size = 0;
    while (size != text.size() && wanted(text[size])) ++size;
    auto const taken = text.substr(0, size);
    text.remove_prefix(size);
    return taken;
}

constexpr std::string_view trimmed(std::string_view text) noexcept
{
    take_while(text, is_blank);
    while (!text.empty() && is_blank(text.back())) text.remove_suffix(1);
    return text;
}

/// Whether `logged` spells the standard's `name`, as `sasl_init` and `SaslInit` spell `sasl-init`.
constexpr bool spells(std::string_view logged, std::string_view name) noexcept
{
    std::size_t at = 0;
    for (char const c : logged) {
        if (c == '-' || c == '_')
            continue;
        if (at != name.size() && name[at] == '-')
            ++at;
        if (at == name.size() || name[at++] != lower_case(c))
            return false;
    }
    return at == name.size();
}

/// All of `text` as a number. The prefix 0x selects base 16.
inline std::optional<std::uint64_t> to_number(std::string_view text, int base = 10) noexcept
{
    if (take(text, "0x"))
        base = 16;
    std::uint64_t number = 0;
    auto const* const end = text.data() + text.size();
    auto const read = std::from_chars(text.data(), end, number, base);
    return read.ec == std::errc{} && read.ptr == end ? std::optional{number} : std::nullopt;
}

}  // namespace sluice::tools::frame_log
