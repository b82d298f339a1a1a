// JSON as text.
#include "tools/json/text.hpp"

#include "tools/common/number_text.hpp"

#include "codec/text_encoding.hpp"

#include <sluice/codec/detail/wire.hpp>

#include <algorithm>
#include <array>
#include <cmath>
#include <format>

namespace sluice::tools {
namespace {

unsigned octet(std::string_view text, std::size_t i) noexcept
{
    return static_cast<unsigned char>(text[i]);
}

/// Bytes that are tested together. The compiler does that with vector instructions.
constexpr std::size_t escape_block = 32;

/// 0xc2 begins the C1 controls.
constexpr bool may_need_escape(unsigned char c) noexcept
{
    return (c < 0x20) | (c == '"') | (c == '\\') | (c == 0x7f) | (c == 0xc2);  // no branches
}

bool is_plain_block(char const* block) noexcept
{
    unsigned char found = 0;
    for (std::size_t i = 0; i != escape_block; ++i)
        found |= static_cast<unsigned char>(may_need_escape(static_cast<unsigned char>(block[i])));
    return found == 0;
}

/// Escapes the first block of `text`, and removes it. @returns the end of the output
char* escape_block_of(std::string_view& text, char* to) noexcept
{
    if (text.size() >= escape_block && is_plain_block(text.data())) {
        to = std::copy_n(text.data(), escape_block, to);
        text.remove_prefix(escape_block);
        return to;
    }
    std::size_t at = 0;
    for (auto const end = std::min(text.size(), escape_block); at < end; ++at) {
        auto const c = text[at];
        if (!may_need_escape(static_cast<unsigned char>(c))) {
            *to++ = c;
        } else if (c == '\n' || c == '"' || c == '\\') {
            *to++ = '\\';
            *to++ = c == '\n' ? 'n' : c;
        } else if (auto const code = control_code(text.substr(at, c == '\xc2' ? 2 : 1))) {
            to = std::copy_n("\\u00", 4, to);
            *to++ = hex_lower[*code >> 4];
            *to++ = hex_lower[*code & 15];
            at += c == '\xc2' ? 1 : 0;
        } else {
            *to++ = c;
        }
    }
    text.remove_prefix(at);
    return to;
}

std::string with_replacement_characters(std::string_view text)
{
    std::string out;
    while (!text.empty()) {
        auto const size = utf8_character(text);
        out += size == 0 ? "\xef\xbf\xbd" : text.substr(0, size);
        text.remove_prefix(std::max<std::size_t>(size, 1));
    }
    return out;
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

std::size_t whole_characters(std::string_view text) noexcept
{
    for (std::size_t back = 1; back <= std::min<std::size_t>(3, text.size()); ++back)
        if (auto const at = text.size() - back; (text[at] & 0xc0) == 0xc0)
            return utf8_character(text.substr(at)) == 0 ? at : text.size();
    return text.size();
}

void write_json_string(text_sink const& out, std::string_view text)
{
    constexpr std::size_t filled = 4096;
    std::array<char, filled + 6 * escape_block + 1> buffer;  // not initialised, for speed
    auto* to = buffer.data();
    *to++ = '"';
    while (!text.empty()) {
        to = escape_block_of(text, to);
        if (to >= buffer.data() + filled)
            out({buffer.data(), std::exchange(to, buffer.data())});
    }
    *to++ = '"';
    out({buffer.data(), to});
}

void append_json(std::string& to, std::string_view text)
{
    text_sink const out = [&to](std::string_view part) { to += part; };
    if (is_utf8(text))
        write_json_string(out, text);
    else
        write_json_string(out, with_replacement_characters(text));
}

std::string json_number(double number)
{
    if (std::isfinite(number))
        return number_text(number);
    return std::isnan(number) ? R"("NaN")" : number > 0 ? R"("Infinity")" : R"("-Infinity")";
}

void write_base64(text_sink const& out, std::string_view content)
{
    for (std::size_t at = 0; at < content.size(); at += text_part_max) {
        auto const part = content.substr(at, text_part_max);
        out(to_base64(std::as_bytes(std::span{part})));
    }
}

text_sink const& json_members::add(std::string_view name)
{
    if (!std::exchange(is_empty_, false))
        out_(",");
    else if (parent_ != nullptr)
        parent_->add(name_)("{");
    write_json_string(out_, name);
    out_(":");
    return out_;
}

void json_members::close()
{
    if (!is_empty_ || parent_ == nullptr)
        out_("}");
}

json_object& json_object::add(std::string_view name, std::string_view text)
{
    add_name(name);
    append_json(text_, text);
    return *this;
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

}  // namespace sluice::tools
