// Sections are checked and copied in the same pass. Functions that are not inlined take the cursor
// by value, so that it stays in registers.
#include "quick_message.hpp"

#include "codec/flatten.hpp"
#include "composite.hpp"
#include "scalar_value.hpp"
#include "section_code.hpp"

namespace sluice::detail {
namespace {

/// Whether this section comes next, with at least one byte after its descriptor.
inline bool is_next(cursor in, section_code section) noexcept
{
    return in.left() > 3 && octet(in.at + 2) == section
           && load<std::uint16_t>(in.at) == (code::described << 8 | code::smallulong);
}

/// Moves into the list or map of a section, and narrows `in` to its elements.
inline bool enter_section(cursor& in, std::uint8_t code8, std::uint32_t& count) noexcept
{
    auto const c = octet(in.at + 3);
    in.at += 4;
    if (c == code8 && in.left() >= 2 && octet(in.at) != 0 && octet(in.at) < in.left()) {
        count = octet(in.at + 1);
        in = {in.at + 2, in.at + 1 + octet(in.at)};
    } else if (c == code8 + 0x10 && in.left() >= 8) {
        auto const size = load<std::uint32_t>(in.at);
        if (size < 4 || size > in.left() - 4)
            return false;
        count = load<std::uint32_t>(in.at + 4);
        in = {in.at + 8, in.at + 4 + size};
    } else {
        return false;
    }
    return count <= in.left();
}

/// @returns the end of the scalar at `in`, or nullptr
[[gnu::noinline]] SLUICE_FLATTEN std::byte const* take_any_scalar(cursor in, value& out)
{
    if (in.at == in.end)
        return nullptr;
    auto const c = octet(in.at++);
    return read_scalar_value(in, c, out) == error::none ? in.at : nullptr;
}

/// The text of a string of 4 to 15 bytes of ASCII, as most are. Otherwise empty.
inline std::string_view peek_short_string(cursor in) noexcept
{
    if (in.left() < 2 || octet(in.at) != code::str8)
        return {};
    std::size_t const size = octet(in.at + 1);
    if (size - 4 > 11 || size > in.left() - 2 || !is_short_ascii(in.at + 2, size))
        return {};
    return as_chars({in.at + 2, size});
}

inline bool take_field(cursor& in, value& out)
{
    if (auto const text = peek_short_string(in); !text.empty()) {
        value_access::emplace<std::string>(out, text_source{text});
        in.at += 2 + text.size();
        return true;
    }
    in.at = take_any_scalar(in, out);
    return in.at != nullptr;
}

/// @pre `in` is not at its end
template <class T>
inline bool take_field(cursor& in, std::optional<T>& out)
{
    out.reset();
    if constexpr (std::same_as<T, std::string>) {
        if (auto const text = peek_short_string(in); !text.empty()) {
            out.emplace(text_source{text});
            in.at += 2 + text.size();
            return true;
        }
    }
    auto const c = octet(in.at++);
    if (c == code::null)
        return true;
    auto const read = [&]<class View>(View& v) {
        return scalar_codec<View>::read(in, c, v) == error::none;
    };
    if constexpr (std::same_as<T, std::string>) {
        std::string_view text;
        return read(text) && (out.emplace(text_source{text}), true);
    } else if constexpr (std::same_as<T, symbol_string>) {
        symbol name;
        return read(name) && (name.text.empty() || (out.emplace(symbol_source{name.text}), true));
    } else if constexpr (std::same_as<T, bytes>) {
        bytes_view binary;
        return read(binary) && (out.emplace(binary.begin(), binary.end()), true);
    } else {
        return read(out.emplace());
    }
}

template <class T>
inline void unset(T& field) noexcept
{
    if constexpr (std::same_as<T, value>)
        value_access::emplace<std::monostate>(field);
    else
        field.reset();
}

/// @returns the end of the section, or nullptr
[[gnu::noinline]] std::byte const* take_any_header(cursor in, header& out) noexcept
{
    return decode_strictly(in, out).code == error::none ? in.at : nullptr;
}

/// @returns the end of the section, or nullptr
[[gnu::noinline]] SLUICE_FLATTEN std::byte const* take_properties(cursor in,
                                                                  message_properties& out)
{
    std::uint32_t left = 0;
    if (!enter_section(in, code::list8, left))
        return nullptr;
    auto const valid = all_fields(out, [&](auto& field) {
        if (in.at == in.end)
            return unset(field), true;
        --left;
        return take_field(in, field);
    });
    return valid && left == 0 && in.at == in.end ? in.at : nullptr;
}

/// @returns the end of the value at `in`, or nullptr
template <class T>
[[gnu::noinline]] std::byte const* take_nested(cursor in, T& out)
{
    auto const* const start = in.at;
    if (skip(in, decode_depth_max) != error::none)
        return nullptr;
    return decode_checked(raw_value{{start, in.at}}, out) == error::none ? in.at : nullptr;
}

/// @returns the end of the section, or nullptr
[[gnu::noinline]] SLUICE_FLATTEN std::byte const* take_entries(cursor section, value_map& out)
{
    auto in = section;
    std::uint32_t count = 0;
    if (!enter_section(in, code::map8, count) || count % 2 != 0)
        return nullptr;
    for (auto& [key, content] : value_access::make_entries(out, count / 2))
        if (!take_field(in, key) || !take_field(in, content))
            return take_nested({section.at + 3, section.end}, out);
    value_access::index(out);
    return in.at == in.end ? in.at : nullptr;
}

inline bool take_map(cursor& in, section_code section, value_map& out)
{
    if (!out.empty())
        out.clear();
    if (is_next(in, section))
        in.at = take_entries(in, out);
    return in.at != nullptr;
}

/// One data section or one value, as the last section.
bool take_body(cursor in, message& out)
{
    if (is_next(in, section_value)) {
        in.at += 3;
        auto& content = out.body.emplace<value>();
        auto const* const end = take_any_scalar(in, content);
        return (end ? end : take_nested(in, content)) == in.end;
    }
    if (!is_next(in, section_data))
        return false;
    auto const c = octet(in.at + 3);
    in.at += 4;
    bytes_view data;
    if (read_variable(in, c, code::vbin8, data) != error::none || in.at != in.end)
        return false;
    // A message that is decoded into again keeps the buffer of its body.
    auto* body = std::get_if<data_body>(&out.body);
    if (!body || body->sections.size() != 1)
        body = &out.body.emplace<data_body>(data_body{std::vector<bytes>(1)});
    body->sections.front().assign(data.data(), data.data() + data.size());
    return true;
}

}  // namespace

SLUICE_FLATTEN bool decode_usual_message(bytes_view encoded, message& out)
{
    if (encoded.empty())
        return false;
    cursor in{encoded.data(), encoded.data() + encoded.size()};
    out.header = {};
    if (is_next(in, section_header)) {
        if (!decode_quickly(in, out.header))
            in.at = take_any_header(in, out.header);
        if (!in.at)
            return false;
    }
    if (!take_map(in, section_delivery_annotations, out.delivery_annotations)
        || !take_map(in, section_message_annotations, out.message_annotations))
        return false;
    if (is_next(in, section_properties))
        in.at = take_properties(in, out.properties);
    else
        all_fields(out.properties, [](auto& field) { return unset(field), true; });
    if (!in.at || !take_map(in, section_application_properties, out.application_properties))
        return false;
    if (!out.footer.empty())
        out.footer.clear();
    return take_body(in, out);
}

}  // namespace sluice::detail
