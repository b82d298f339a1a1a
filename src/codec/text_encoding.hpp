// Hexadecimal, percent-encoding and base64, for the library's own layers and the command.
#pragma once

#include <sluice/codec/types.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace sluice {

inline constexpr std::string_view hex_lower = "0123456789abcdef";
inline constexpr std::string_view hex_upper = "0123456789ABCDEF";

/// The `width` lowest digits of `number`.
std::string hex_text(std::uint32_t number, unsigned width, std::string_view digits = hex_lower);
std::string hex_text(bytes_view data, std::string_view digits = hex_lower);

/// Letters, digits and "-._~". [RFC 3986, 2.3]
bool is_unreserved(char c) noexcept;
/// Writes each character that `keep` refuses as %XX.
std::string percent_encoded(std::string_view text, bool (*keep)(char) = is_unreserved);

struct percent_decoding {
    std::string text{};
    /// The position of the first '%' without two hexadecimal digits. Such a '%' is kept in `text`.
    std::optional<std::size_t> stray_percent{};
};
percent_decoding percent_decode(std::string_view text);

/// With padding and without line breaks. [RFC 4648, 4]
std::string to_base64(bytes_view data);
/// What to do with nonzero bits after the last byte. [RFC 4648, 3.5]
enum class spare_bits : bool { refuse, ignore };
/// Requires the padding and refuses white space.
std::optional<bytes> from_base64(std::string_view text, spare_bits spare = spare_bits::refuse);

}  // namespace sluice
