// JSON as text.
#include "tools/json/text.hpp"

#include "codec/text_encoding.hpp"

#include <sluice/codec/detail/wire.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <cmath>

namespace sluice::tools {
namespace {

unsigned octet(std::string_view text, std::size_t i) noexcept
{
    return static_cast<unsigned char>(text[i]);
}

}  // namespace

std::size_t utf8_character(std::string_view text) noexcept
{
    return sluice::detail::utf8_sequence_length(reinterpret_cast<std::byte const*>(text.data()),
                                                text.size());
}

bool is_utf8(std::string_view text) noexcept { return sluice::detail::is_utf8(text); }

std::optional<unsigned> control_code(std::string_view character) noexcept
{
    if (character.size() == 1 && (octet(character, 0) < 0x20 || octet(character, 0) == 0x7f))
        return octet(character, 0);
    if (character.size() == 2 && octet(character, 0) == 0xc2 && octet(character, 1) < 0xa0)
        return octet(character, 1);
    return std::nullopt;
}

void append_json(std::string& to, std::string_view text)
{
    to += '"';
    while (!text.empty()) {
        auto const c = octet(text, 0);
        auto const size = utf8_character(text);
        if (c == '"' || c == '\\')
            (to += '\\') += text[0];
        else if (c == '\n')
            to += "\\n";
        else if (auto const control = control_code(text.substr(0, size)))
            to += fmt::format("\\u{:04x}", *control);
        else if (size == 0)
            to += "\xef\xbf\xbd";
        else
            to += text.substr(0, size);
        text.remove_prefix(std::max<std::size_t>(size, 1));
    }
    to += '"';
}

void append_json(std::string& to, double number)
{
    if (std::isnan(number))
        to += "\"NaN\"";
    else if (std::isinf(number))
        to += number > 0 ? "\"Infinity\"" : "\"-Infinity\"";
    else
        to += fmt::format("{}", number);
}

std::string base64(bytes_view octets) { return to_base64(octets); }

json_object& json_object::add(std::string_view name, std::string_view text)
{
    std::string json;
    append_json(json, text);
    return add_json(name, json);
}

json_object& json_object::add(std::string_view name, double number)
{
    std::string json;
    append_json(json, number);
    return add_json(name, json);
}

json_object& json_object::add_json(std::string_view name, std::string_view json)
{
    if (!empty())
        text_ += ',';
    append_json(text_, name);
    (text_ += ':') += json;
    return *this;
}

}  // namespace sluice::tools
