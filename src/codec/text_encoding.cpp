// Hexadecimal, percent-encoding and base64.
#include "codec/text_encoding.hpp"

#include <algorithm>
#include <array>
#include <charconv>

namespace sluice {
namespace {

constexpr std::string_view base64_digits =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/// For each character, its position in base64_digits, or 255.
constexpr auto base64_values = [] {
    std::array<std::uint8_t, 256> values{};
    for (std::size_t c = 0; c < values.size(); ++c)
        values[c] = static_cast<std::uint8_t>(base64_digits.find(static_cast<char>(c)));
    return values;
}();

}  // namespace

std::string hex_text(std::uint32_t number, unsigned width, std::string_view digits)
{
    std::string out;
    while (width-- > 0) out += digits[number >> 4 * width & 15];
    return out;
}

std::string hex_text(bytes_view data, std::string_view digits)
{
    std::string out(2 * data.size(), '0');
    auto* next = out.data();
    for (auto const b : data) {
        *next++ = digits[std::to_integer<std::size_t>(b >> 4)];
        *next++ = digits[std::to_integer<std::size_t>(b) & 15];
    }
    return out;
}

bool is_unreserved(char c) noexcept
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-'
           || c == '.' || c == '_' || c == '~';
}

std::string percent_encoded(std::string_view text, bool (*keep)(char))
{
    std::string out;
    for (auto const c : text) {
        if (keep(c))
            out += c;
        else
            out.append("%").append(hex_text(static_cast<unsigned char>(c), 2, hex_upper));
    }
    return out;
}

percent_decoding percent_decode(std::string_view text)
{
    percent_decoding out;
    for (std::size_t i = 0; i < text.size(); ++i) {
        auto const* const digits = text.data() + i + 1;
        unsigned code = 0;
        if (text[i] == '%' && i + 2 < text.size()
            && std::from_chars(digits, digits + 2, code, 16).ptr == digits + 2) {
            out.text += static_cast<char>(code);
            i += 2;
            continue;
        }
        if (text[i] == '%' && !out.stray_percent)
            out.stray_percent = i;
        out.text += text[i];
    }
    return out;
}

std::string to_base64(bytes_view data)
{
    std::string out((data.size() + 2) / 3 * 4, '=');
    auto* next = out.data();
    auto const put_group = [&](std::size_t at, std::size_t count) {
        std::uint32_t group = 0;
        for (std::size_t k = 0; k < count; ++k)
            group |= std::to_integer<std::uint32_t>(data[at + k]) << (16 - 8 * k);
        std::array const digits{base64_digits[group >> 18], base64_digits[group >> 12 & 63],
                                base64_digits[group >> 6 & 63], base64_digits[group & 63]};
        next = std::copy_n(digits.begin(), count + 1, next);
    };
    auto const rest = data.size() % 3;
    for (std::size_t at = 0; at != data.size() - rest; at += 3) put_group(at, 3);
    if (rest != 0)
        put_group(data.size() - rest, rest);
    return out;
}

std::optional<bytes> from_base64(std::string_view text, spare_bits spare)
{
    if (text.size() % 4 != 0)
        return std::nullopt;
    text.remove_suffix(text.ends_with("==") ? 2 : text.ends_with('=') ? 1 : 0);
    bytes out(text.size() / 4 * 3 + text.size() % 4 * 3 / 4);
    auto* next = out.data();
    std::uint32_t pending = 0;
    unsigned pending_bits = 0;
    for (auto const c : text) {
        auto const digit = base64_values[static_cast<unsigned char>(c)];
        if (digit > 63)
            return std::nullopt;
        pending = (pending & 63) << 6 | digit;
        pending_bits += 6;
        if (pending_bits >= 8) {
            pending_bits -= 8;
            *next++ = static_cast<std::byte>(pending >> pending_bits & 255);
        }
    }
    if (spare == spare_bits::refuse && (pending & ((1U << pending_bits) - 1)) != 0)
        return std::nullopt;
    return out;
}

}  // namespace sluice
