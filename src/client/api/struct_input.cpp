// The conversions from AMQP values to the members of a struct.
#include "client/api/time_ticks.hpp"
#include "codec/text_encoding.hpp"

#include <sluice/client/detail/struct_input.hpp>

#include <algorithm>
#include <array>
#include <bit>
#include <charconv>
#include <cmath>
#include <format>

namespace sluice::detail::structs {
namespace {

using number = struct_input::number;

std::string number_text(number n)
{
    return std::visit([](auto v) { return std::format("{}", v); }, n);
}

/// The digits of a number's text, without its exponent and without zeros at either end.
std::string significant_digits(std::string_view text)
{
    std::string digits{text.substr(0, text.find('e'))};
    std::erase(digits, '.');
    digits.erase(0, digits.find_first_not_of("-0"));
    digits.erase(digits.find_last_not_of('0') + 1);
    return digits;
}

/// Converts `n` if the result prints with the same digits. A float so takes the double 0.1, which
/// is all that JSON, Python and JavaScript can send for it, but not 0.123456789012.
template <class Real, class Source>
std::optional<Real> with_same_digits(Source n)
{
    std::array<char, 48> buffer{};
    auto const print = [&](auto... what) {
        auto const end = std::to_chars(buffer.data(), buffer.data() + buffer.size(), what...).ptr;
        return std::string_view{buffer.data(), end};
    };
    constexpr auto scientific = std::chars_format::scientific;
    std::string_view text;
    if constexpr (std::integral<Source>)
        text = print(n);
    else
        text = print(n, scientific);
    Real out = 0;
    if (std::from_chars(text.data(), text.data() + text.size(), out).ec != std::errc{})
        return std::nullopt;
    auto const sent = significant_digits(text);
    if (significant_digits(print(out, scientific)) == sent
        || significant_digits(print(out, scientific, static_cast<int>(sent.size()) - 1)) == sent)
        return out;
    return std::nullopt;
}

template <class Real, class Source>
bool holds_exactly(Source n) noexcept
{
    using limits = std::numeric_limits<Real>;
    if constexpr (std::integral<Source>) {
        auto const bits = static_cast<std::uint64_t>(n);
        auto const magnitude = std::cmp_less(n, 0) ? 0 - bits : bits;
        return std::countl_zero(magnitude) + std::countr_zero(magnitude) >= 64 - limits::digits;
    } else {
        return !std::isfinite(n) || (std::abs(n) <= limits::max() && static_cast<Real>(n) == n);
    }
}

template <class Real>
Real to_real(number n, field_path const& at)
{
    auto const converted = std::visit(
        [](auto v) {
            return holds_exactly<Real>(v) ? static_cast<Real>(v) : with_same_digits<Real>(v);
        },
        n);
    if (!converted)
        fail(error::field_out_of_range, at,
             std::format("a {} cannot hold {}", std::same_as<Real, float> ? "float" : "double",
                         number_text(n)));
    return *converted;
}

bool is_text_code(std::uint8_t c) noexcept
{
    return c == code::str8 || c == code::str32 || c == code::sym8 || c == code::sym32;
}

/// @pre `c` is the format code of a binary, a string or a symbol
bytes_view take_variable(cursor& in, std::uint8_t c) noexcept
{
    constexpr std::uint8_t long_form = 0x10;
    bytes_view out;
    read_variable(in, c, c & static_cast<std::uint8_t>(~long_form), out);
    return out;
}

/// [RFC 9562, 4]
std::optional<uuid> uuid_from_text(std::string_view text) noexcept
{
    uuid out;
    for (std::size_t i = 0; i != out.octets.size(); ++i) {
        if (i == 4 || i == 6 || i == 8 || i == 10) {
            if (!text.starts_with('-'))
                return std::nullopt;
            text.remove_prefix(1);
        }
        std::uint8_t v = 0;
        if (text.size() < 2
            || std::from_chars(text.data(), text.data() + 2, v, 16).ptr != text.data() + 2)
            return std::nullopt;
        out.octets[i] = std::byte{v};
        text.remove_prefix(2);
    }
    return text.empty() ? std::optional{out} : std::nullopt;
}

[[noreturn]] void refuse_form(std::string_view text, std::string_view expected,
                              field_path const& at)
{
    fail(error::field_wrong_type, at,
         std::format("expected {}, found '{}'", expected, printable(text, 64)));
}

}  // namespace

value_type struct_input::type(std::uint8_t c) noexcept
{
    auto const first = std::byte{c};
    return type_of(raw_value{{&first, 1}}).value_or(value_type::described);
}

void struct_input::refuse(std::uint8_t c, std::string_view expected, field_path const& at)
{
    fail(error::field_wrong_type, at,
         std::format("expected {}, found {}", expected, to_string(type(c))));
}

struct_input::items struct_input::open_list(std::uint8_t c, field_path const& at)
{
    if (c == code::list8 || c == code::list32 || c == code::list0) {
        compound list;
        read_compound(in_, c, list);
        return {.count = list.count};
    }
    array_header array;
    if (read_array_header(in_, c, array, decode_depth_max) != error::none)
        refuse(c, "a list", at);
    if (array.constructor.size() != 1 && array.count != 0)
        refuse(code::described, "a list of plain values", at);
    if (in_.at == array.end) {
        if (array.count > zero_width_left_)
            fail(error::body_malformed, at, "its arrays claim more elements than it has bytes");
        zero_width_left_ -= array.count;
    }
    return {.count = array.count, .common_code = array.element};
}

struct_input::items struct_input::open_list(std::uint8_t c, std::size_t count, field_path const& at)
{
    auto const found = open_list(c, at);
    if (found.count != count)
        fail(error::field_out_of_range, at,
             std::format("expected {} elements, found {}", count, found.count));
    return found;
}

std::uint32_t struct_input::open_map(std::uint8_t c, field_path const& at)
{
    if (!is_map(c))
        refuse(c, "a map or an object", at);
    compound map;
    read_compound(in_, c, map);
    return map.count / 2;
}

std::string_view struct_input::other_name(std::uint8_t c) noexcept
{
    if (is_text_code(c))
        return as_chars(take_variable(in_, c));
    skip(c);
    return {};
}

void struct_input::skip(std::uint8_t c) noexcept { skip_rest(in_, c, json_depth_max); }

std::uint64_t struct_input::fit(number n, std::int64_t min, std::uint64_t max, field_path const& at)
{
    // From 2^53 on, a double may be the rounded form of another integer.
    constexpr double exact_end = 0x1p53;
    auto whole = n;
    if (auto const* const real = std::get_if<double>(&n)) {
        if (!(std::abs(*real) < exact_end) || *real != std::trunc(*real))
            fail(error::field_out_of_range, at, number_text(n) + " is not exactly an integer");
        whole = static_cast<std::int64_t>(*real);
    }
    auto const* const with_sign = std::get_if<std::int64_t>(&whole);
    auto const bits =
        with_sign ? static_cast<std::uint64_t>(*with_sign) : std::get<std::uint64_t>(whole);
    if (with_sign && *with_sign < 0 ? *with_sign < min : bits > max)
        fail(error::field_out_of_range, at,
             std::format("expected an integer from {} to {}, found {}", min, max, number_text(n)));
    return bits;
}

bool struct_input::boolean(std::uint8_t c, field_path const& at)
{
    bool out = false;
    auto const failure = scalar_codec<bool>::read(in_, c, out);
    if (failure == error::wrong_type)
        refuse(c, "a boolean", at);
    if (failure != error::none)
        fail(error::body_malformed, at, "the boolean is neither 0 nor 1");
    return out;
}

number struct_input::any_number(std::uint8_t c, std::string_view expected, field_path const& at)
{
    switch (c) {
    case code::byte: return std::int64_t{take<std::int8_t>(c)};
    case code::short_: return std::int64_t{take<std::int16_t>(c)};
    case code::smallint:
    case code::int_: return std::int64_t{take<std::int32_t>(c)};
    case code::smalllong:
    case code::long_: return take<std::int64_t>(c);
    case code::ubyte: return std::int64_t{take<std::uint8_t>(c)};
    case code::ushort: return std::int64_t{take<std::uint16_t>(c)};
    case code::uint0:
    case code::smalluint:
    case code::uint: return std::int64_t{take<std::uint32_t>(c)};
    case code::ulong0:
    case code::smallulong:
    case code::ulong: return take<std::uint64_t>(c);
    case code::float_: return double{take<float>(c)};
    case code::double_: break;
    default: refuse(c, expected, at);
    }
    auto const real = take<double>(c);
    if (from_ == origin::json && std::isnan(real))
        fail(error::field_out_of_range, at, "the number is beyond the range of a double");
    return real;
}

float struct_input::single_precision(std::uint8_t c, field_path const& at)
{
    return c == code::float_ ? take<float>(c) : to_real<float>(any_number(c, "a number", at), at);
}

double struct_input::double_precision(std::uint8_t c, field_path const& at)
{
    auto const n = any_number(c, "a number", at);
    auto const* const real = std::get_if<double>(&n);
    return real ? *real : to_real<double>(n, at);
}

std::string_view struct_input::text(std::uint8_t c, field_path const& at)
{
    if (!is_text_code(c))
        refuse(c, "a string", at);
    auto const out = as_chars(take_variable(in_, c));
    if (from_ == origin::amqp && !is_utf8(out))  // The JSON parser has checked its strings.
        fail(error::body_malformed, at, "the text is not UTF-8");
    return out;
}

bytes struct_input::binary(std::uint8_t c, field_path const& at)
{
    if (from_ == origin::amqp) {
        if (c != code::vbin8 && c != code::vbin32)
            refuse(c, "binary", at);
        auto const content = take_variable(in_, c);
        return {content.begin(), content.end()};
    }
    auto const encoded = text(c, at);
    auto decoded = from_base64(encoded);
    if (!decoded)
        refuse_form(encoded, "base64", at);
    return std::move(*decoded);
}

uuid struct_input::id(std::uint8_t c, field_path const& at)
{
    if (c == code::uuid)
        return take<uuid>(c);
    if (!is_text_code(c))
        refuse(c, "a UUID", at);
    auto const written = text(c, at);
    auto const out = uuid_from_text(written);
    if (!out)
        refuse_form(written, "a UUID", at);
    return *out;
}

std::int64_t struct_input::time(std::uint8_t c, time_unit unit, std::int64_t min, std::int64_t max,
                                field_path const& at)
{
    constexpr auto milliseconds = unit_of<std::chrono::milliseconds>();
    constexpr std::string_view expected = "a time such as 2026-01-31T12:00:00Z";
    std::optional<instant> when;
    if (is_text_code(c)) {
        auto const written = text(c, at);
        if (when = instant::from_text(written); !when)
            refuse_form(written, expected, at);
    } else if (c == code::timestamp) {
        when = instant_of(take<timestamp>(c).milliseconds, milliseconds);
    } else {
        // Languages that count time in floating point count seconds, not milliseconds.
        auto const n = any_number(c, expected, at);
        if (std::holds_alternative<double>(n))
            refuse(c, expected, at);
        auto const count = static_cast<std::int64_t>(fit(n, INT64_MIN, INT64_MAX, at));
        when = instant_of(count, milliseconds);
    }
    auto const ticks = when.and_then([&](instant const& each) { return ticks_of(each, unit); });
    if (!ticks || *ticks < min || *ticks > max)
        fail(error::field_out_of_range, at,
             "the time is too precise or too distant for the member");
    return *ticks;
}

void refuse_duplicate(field_path const& at)
{
    fail(error::body_malformed, at, "the key appears twice");
}

void refuse_name(std::string_view name, field_path const& at)
{
    fail(error::field_out_of_range, at,
         std::format("'{}' is not an enumerator", printable(name, 64)));
}

}  // namespace sluice::detail::structs
