// The parts of writing a struct that do not depend on its type.
#include "client/api/time_ticks.hpp"
#include "codec/text_encoding.hpp"

#include <sluice/client/detail/struct_output.hpp>

#include <algorithm>
#include <cmath>
#include <format>

namespace sluice::detail::structs {
namespace {

constexpr std::uint8_t annotations_section = 0x72;
constexpr std::uint8_t data_section = 0x75;
constexpr std::uint8_t value_section = 0x77;
constexpr std::size_t descriptor_size = 3;

std::byte* put_descriptor(std::byte* p, std::uint8_t section) noexcept
{
    return put(put(put(p, code::described), code::smallulong), section);
}

void require_section_size(std::size_t size)
{
    if (size > UINT32_MAX)
        fail(error::invalid_argument, {}, "it has 4 GiB or more; stream it");
}

[[noreturn]] void refuse_invalid_text(field_path const& at)
{
    fail(error::invalid_argument, at, "the text is not UTF-8; use sluice::bytes for binary data");
}

std::string time_text(std::int64_t ticks, time_unit unit, field_path const& at)
{
    auto text = instant_of(ticks, unit).and_then(&instant::text);
    if (!text)
        fail(error::invalid_argument, at,
             "the time is outside the years 0 to 9999; use a std::optional for no time");
    return std::move(*text);
}

/// The shortest text that reads back as `v`. It has a point or an exponent, because other parsers
/// would otherwise make an integer of it, and lose the sign of -0.
template <class Real>
void write_real(json_output& out, Real v, field_path const& at)
{
    constexpr std::size_t size_max = 32;
    if (!std::isfinite(v))
        fail(error::invalid_argument, at,
             "JSON has no infinite number or NaN; use a std::optional for no number");
    auto* const start = reinterpret_cast<char*>(out.room(size_max));
    auto* end = std::to_chars(start, start + size_max, v).ptr;
    if (v == std::trunc(v) && std::find(start, end, 'e') == end)
        end = std::copy_n(".0", 2, end);
    out.wrote(reinterpret_cast<std::byte*>(end));
}

/// [RFC 8259, 7]
bool needs_escape(char c) noexcept
{
    return static_cast<unsigned char>(c) < 0x20 || c == '"' || c == '\\';
}

std::string escape_of(char c)
{
    constexpr std::string_view named = "\"\\\b\f\n\r\t";
    constexpr std::string_view letters = "\"\\bfnrt";
    if (auto const at = named.find(c); at != std::string_view::npos)
        return {'\\', letters[at]};
    return "\\u" + hex_text(static_cast<unsigned char>(c), 4);
}

}  // namespace

void output_buffer::grow(std::size_t size)
{
    constexpr std::size_t step = 192;  // a small struct at once; resizing clears what is new
    auto const at = this->size();
    to_->resize(at + std::max({size, step, at - kept_}));
    at_ = to_->data() + at;
    end_ = to_->data() + to_->size();
}

void json_output::real(float v, field_path const& at) { write_real(*this, v, at); }
void json_output::real(double v, field_path const& at) { write_real(*this, v, at); }

void json_output::text(std::string_view v, field_path const& at)
{
    if (!is_utf8(v))
        refuse_invalid_text(at);
    literal("\"");
    for (;;) {
        std::string_view const plain{v.begin(), std::ranges::find_if(v, needs_escape)};
        literal(plain);
        if (plain.size() == v.size())
            break;
        literal(escape_of(v[plain.size()]));
        v.remove_prefix(plain.size() + 1);
    }
    literal("\"");
}

void json_output::binary(bytes_view v) { text(to_base64(v), {}); }
void json_output::id(uuid const& v) { text(format_traits<uuid>::text(v), {}); }

void json_output::time(std::int64_t ticks, time_unit unit, field_path const& at)
{
    text(time_text(ticks, unit, at), at);
}

void amqp_output::time(std::int64_t ticks, time_unit unit, field_path const& at)
{
    constexpr auto milliseconds = unit_of<std::chrono::milliseconds>();
    if (milliseconds.per_second % unit.per_second != 0)
        return scalar(time_text(ticks, unit, at));
    auto const converted = instant_of(ticks, unit).and_then([&](instant const& when) {
        return ticks_of(when, milliseconds);
    });
    if (!converted)
        fail(error::invalid_argument, at,
             "the time does not fit a timestamp; use a std::optional for no time");
    scalar(timestamp{*converted});
}

void amqp_output::refuse_text(field_path const& at) { refuse_invalid_text(at); }

void amqp_output::begin_map_message()
{
    constexpr std::int8_t jms_map_message = 2;
    wrote(put_descriptor(room(descriptor_size), annotations_section));
    auto const start = begin_map();
    scalar(symbol{"x-opt-jms-msg-type"});
    scalar(jms_map_message);
    end_map(start, 1);
    wrote(put_descriptor(room(descriptor_size), value_section));
}

void amqp_output::end_map_message()
{
    require_section_size(size());
    finish();
}

void refuse_depth(field_path const& at, unsigned depth_max)
{
    fail(error::invalid_argument, at,
         std::format("more than {} levels of nesting; flatten the data", depth_max));
}

bytes data_message(std::string_view content_type, bytes_view data)
{
    require_section_size(data.size());
    auto const type = std::as_bytes(std::span{content_type});
    if (!is_ascii(type.data(), type.size()))
        fail(error::invalid_argument, {}, "the codec's content_type is not ASCII; change it");
    properties const section{.content_type = content_type};
    bytes out(encoded_size_bound(section) + descriptor_size + encoded_size_bound(data));
    auto* const p = type.empty() ? out.data() : encode(section, out.data());
    out.resize(
        static_cast<std::size_t>(encode(data, put_descriptor(p, data_section)) - out.data()));
    return out;
}

}  // namespace sluice::detail::structs
