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

/// Of a long value, between two calls of a sink. Base64 needs a multiple of 3.
constexpr std::size_t part_size = std::size_t{48} << 10;

/// Appends the content of a JSON string, and stops soon after `size_max` bytes of `text`.
/// @returns the rest of `text`
std::string_view append_escaped(std::string& to, std::string_view text, std::size_t size_max)
{
    std::size_t at = 0;
    std::size_t copied = 0;
    for (auto const end = std::min(text.size(), size_max); at < end;) {
        auto const c = octet(text, at);
        if (c >= 0x20 && c < 0x7f && c != '"' && c != '\\') {
            ++at;
            continue;
        }
        auto const size = utf8_character(text.substr(at));
        auto const control = control_code(text.substr(at, size));
        if (size > 1 && !control) {
            at += size;
            continue;
        }
        to += text.substr(copied, at - copied);
        if (c == '\n')
            to += "\\n";
        else if (control)
            to += fmt::format("\\u{:04x}", *control);
        else if (size == 0)
            to += "\xef\xbf\xbd";
        else
            (to += '\\') += text[at];
        copied = at += std::max<std::size_t>(size, 1);
    }
    to += text.substr(copied, at - copied);
    return text.substr(at);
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
    append_escaped(to, text, text.size());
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
    add_name(name);
    text_ += '"';
    for (; !text.empty(); pass_on()) text = append_escaped(text_, text, part_size);
    text_ += '"';
    return *this;
}

json_object& json_object::add_base64(std::string_view name, std::span<bytes const> parts,
                                     std::string_view before, std::string_view after)
{
    add_name(name);
    text_ += before;
    bytes pending;
    for (bytes_view rest : parts)
        while (!rest.empty()) {
            auto const taken = rest.first(std::min(rest.size(), part_size - pending.size()));
            pending.insert(pending.end(), taken.begin(), taken.end());
            rest = rest.subspan(taken.size());
            if (pending.size() == part_size) {
                text_ += base64(pending);
                pending.clear();
                pass_on();
            }
        }
    (text_ += base64(pending)) += after;
    return *this;
}

json_object& json_object::add(std::string_view name, double number)
{
    std::string json;
    append_json(json, number);
    return add_json(name, json);
}

json_object& json_object::add_json(std::string_view name, std::string_view json)
{
    add_name(name);
    text_ += json;
    return *this;
}

void json_object::add_name(std::string_view name)
{
    if (!std::exchange(is_empty_, false))
        text_ += ',';
    append_json(text_, name);
    text_ += ':';
}

void json_object::pass_on()
{
    if (sink_ == nullptr || text_.size() < part_size)
        return;
    (*sink_)(text_);
    text_.clear();
}

}  // namespace sluice::tools
