// Escapes and shortens untrusted text.
#include "codec/text_encoding.hpp"

#include <sluice/codec/detail/wire.hpp>
#include <sluice/codec/printable.hpp>

namespace sluice {
namespace {

/// @pre `sequence` is one valid UTF-8 character
char32_t code_point_of(std::string_view sequence) noexcept
{
    char32_t point = static_cast<unsigned char>(sequence.front());
    if (sequence.size() > 1)
        point &= 0x7fU >> sequence.size();
    for (auto const c : sequence.substr(1))
        point = point << 6 | (static_cast<unsigned char>(c) & 0x3fU);
    return point;
}

bool is_unicode_control(char32_t c) noexcept
{
    auto const c1 = c >= 0x80 && c <= 0x9f;
    auto const separator = c == 0x2028 || c == 0x2029;
    auto const bidirectional = c == 0x061c || c == 0x200e || c == 0x200f
                               || (c >= 0x202a && c <= 0x202e) || (c >= 0x2066 && c <= 0x2069);
    auto const not_in_xml = c == 0xfffe || c == 0xffff;
    return c1 || separator || bidirectional || not_in_xml;
}

/// Appends the first character of `text`. @returns the number of bytes that it has in `text`.
std::size_t append_printable_character(std::string& to, std::string_view text)
{
    auto const size =
        detail::utf8_sequence_length(reinterpret_cast<std::byte const*>(text.data()), text.size());
    if (size == 0) {
        to.append("\\x").append(hex_text(static_cast<unsigned char>(text.front()), 2));
        return 1;
    }
    auto const c = code_point_of(text.substr(0, size));
    if (c == U'\n')
        to += "\\n";
    else if (c == U'\r')
        to += "\\r";
    else if (c == U'\t')
        to += "\\t";
    else if (c < 0x20 || c == 0x7f)
        to.append("\\x").append(hex_text(c, 2));
    else if (is_unicode_control(c))
        to.append("\\u").append(hex_text(c, 4));
    else
        to += text.substr(0, size);
    return size;
}

}  // namespace

std::string printable(std::string_view text, std::size_t length_max)
{
    auto const ellipsis = std::string_view{"..."}.substr(0, length_max);
    std::string line;
    std::size_t cut = 0;  // the last character boundary that leaves room for the ellipsis
    while (!text.empty()) {
        text.remove_prefix(append_printable_character(line, text));
        if (line.size() > length_max) {
            line.resize(cut);
            line += ellipsis;
            break;
        }
        if (line.size() <= length_max - ellipsis.size())
            cut = line.size();
    }
    return line;
}

}  // namespace sluice
