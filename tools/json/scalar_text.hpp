// AMQP scalar values read from text: typed properties and the values of a JSON dump.
#pragma once

#include <sluice/codec/value.hpp>

#include <charconv>
#include <optional>
#include <string_view>

namespace sluice::tools {

/// Reads all of `text` as a number. @returns nullopt if it is not one, or is out of range
template <class T, class... Base>
std::optional<T> number(std::string_view text, Base... base) noexcept
{
    T out{};
    auto const [end, code] = std::from_chars(text.data(), text.data() + text.size(), out, base...);
    if (code != std::errc{} || end != text.data() + text.size())
        return std::nullopt;
    return out;
}

/// The type with this name in the standard, such as "ulong". [1.6]
std::optional<value_type> type_named(std::string_view name) noexcept;

/// Reads a value of a scalar type. A binary is base64, a decimal is its bytes in hexadecimal, and a
/// timestamp is milliseconds since 1970.
/// @throws std::invalid_argument that names the type and the expected form
value parse_scalar(value_type type, std::string_view text);

/// @throws std::invalid_argument unless `text` is padded base64
bytes parse_base64(std::string_view text);

}  // namespace sluice::tools
