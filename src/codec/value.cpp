// The dynamic value: comparing and decoding.
#include "codec/flatten.hpp"
#include "codec/text_encoding.hpp"
#include "detail/scalar_value.hpp"

#include <sluice/codec/encoded_map.hpp>

#include <algorithm>
#include <bit>
#include <utility>

namespace sluice {

value::value(value const& other)
{
    value_access::visit([this]<class T>(T const& held) { make<T>(held); }, other);
}

SLUICE_FLATTEN value::value(value&& other) noexcept
{
    if (other.type_ == value_type::string)
        make<std::string>(std::move(other.held_.string));
    else if (!other.is_null())
        value_access::visit(
            [this]<class T>(T const& held) { make<T>(std::move(const_cast<T&>(held))); }, other);
}

value& value::operator=(value const& other)
{
    if (type_ != other.type_ || type_ >= value_type::list)  // `other` may be an element of this
        return *this = value(other);
    value_access::visit([this]<class T>(T const& held) { const_cast<T&>(as<T>()) = held; }, other);
    return *this;
}

[[gnu::noinline]] value& value::operator=(value&& other) noexcept
{
    if (is_null()) {
        if (!other.is_null())
            ::new (this) value(std::move(other));
    } else if (type_ >= value_type::list) {
        value const old(std::move(*this));  // keeps `other` if it is an element of this
        destroy_any();
        make<std::monostate>();
        if (this != &other)
            ::new (this) value(std::move(other));
    } else if (this != &other) {
        destroy();
        ::new (this) value(std::move(other));
    }
    return *this;
}

SLUICE_FLATTEN void value::assign_text(std::string_view text)
{
    if (type() < value_type::binary)
        value_access::emplace<std::string>(*this, detail::text_source{text});
    else
        *this = value{text};  // `text` may refer to what is held
}

[[gnu::noinline]] void value::destroy_any() noexcept
{
    value_access::visit([](auto const& held) { std::destroy_at(&held); }, *this);
}

bytes encoded_map::encode(value_map const& map)
{
    if (map.empty())
        return {};
    bytes out(encoded_size_bound(map));
    out.resize(static_cast<std::size_t>(encode_annotations(map, out.data()) - out.data()));
    return out;
}

std::optional<std::int64_t> value::integer() const noexcept
{
    return value_access::visit(
        []<class T>(T const& v) -> std::optional<std::int64_t> {
            if constexpr (std::is_integral_v<T> && !std::is_same_v<T, bool>
                          && !std::is_same_v<T, char32_t>) {
                if (std::in_range<std::int64_t>(v))
                    return static_cast<std::int64_t>(v);
            }
            return std::nullopt;
        },
        *this);
}

bool operator==(value const& a, value const& b) noexcept
{
    if (a.type_ != b.type_)
        return false;
    return value_access::visit(
        [&b]<class T>(T const& left) {
            auto const& right = b.as<T>();
            if constexpr (std::is_same_v<T, float>)
                return std::bit_cast<std::uint32_t>(left) == std::bit_cast<std::uint32_t>(right);
            else if constexpr (std::is_same_v<T, double>)
                return std::bit_cast<std::uint64_t>(left) == std::bit_cast<std::uint64_t>(right);
            else if constexpr (requires { *left == *right; })
                return *left == *right;
            else
                return left == right;
        },
        a);
}

namespace {

using namespace detail;

/// Builds values from input that `skip` has found well-formed: what is left to check are contents.
class value_decoder {
public:
    explicit value_decoder(bytes_view in, bool repairs_text = false) noexcept
        : in_{in.data(), in.data() + in.size()},
          zero_width_left_{std::max<std::size_t>(in.size(), zero_width_elements_max)},
          repairs_text_{repairs_text}
    {
    }

    error read(value& out)
    {
        auto const c = octet(in_.at++);
        return read_rest(c, out);
    }

    error read(value_list& out)
    {
        auto const c = octet(in_.at++);
        return read_elements(c, out);
    }

    error read(value_map& out)
    {
        auto const c = octet(in_.at++);
        return read_entries(c, out);
    }

private:
    error read_rest(std::uint8_t c, value& out);
    [[gnu::cold, gnu::noinline]] error read_repairing(std::uint8_t c, value& out);
    error read_described(value& out);
    error read_elements(std::uint8_t c, value_list& out);
    error read_entries(std::uint8_t c, value_map& out);
    error read_array(std::uint8_t c, value& out);

    cursor in_;
    std::size_t zero_width_left_;
    bool repairs_text_;
};

error value_decoder::read_rest(std::uint8_t c, value& out)
{
    switch (c) {
    case code::list0:
    case code::list8:
    case code::list32: return read_elements(c, value_access::emplace<value_list>(out));
    case code::map8:
    case code::map32: return read_entries(c, value_access::emplace<value_map>(out));
    case code::array8:
    case code::array32: return read_array(c, out);
    case code::described: return read_described(out);
    default: return repairs_text_ ? read_repairing(c, out) : read_scalar_value(in_, c, out);
    }
}

error value_decoder::read_repairing(std::uint8_t c, value& out)
{
    auto const start = in_;
    auto const e = read_scalar_value(in_, c, out);
    auto const is_symbol = c == code::sym8 || c == code::sym32;
    if (e == error::none || !(is_symbol || c == code::str8 || c == code::str32))
        return e;
    in_ = start;
    bytes_view invalid;
    if (auto const cut = read_variable(in_, c, is_symbol ? code::sym8 : code::str8, invalid);
        cut != error::none)
        return cut;
    auto text = percent_encoded(as_chars(invalid), [](char one) { return (one & 0x80) == 0; });
    out = is_symbol ? value{symbol_string{std::move(text)}} : value{std::move(text)};
    return error::none;
}

error value_decoder::read_described(value& out)
{
    described_value v;
    if (auto const e = read(v.descriptor); e != error::none)
        return e;
    auto const e = read(v.content);
    out = std::move(v);
    return e;
}

error value_decoder::read_elements(std::uint8_t c, value_list& out)
{
    compound header;
    if (auto const e = read_compound(in_, c, header); e != error::none)
        return e;
    out.resize(header.count);
    for (auto& item : out)
        if (auto const e = read(item); e != error::none)
            return e;
    return error::none;
}

error value_decoder::read_entries(std::uint8_t c, value_map& out)
{
    compound header;
    if (auto const e = read_compound(in_, c, header); e != error::none)
        return e;
    out.clear();
    for (auto& [key, content] : value_access::make_entries(out, header.count / 2)) {
        if (auto const e = read(key); e != error::none)
            return e;
        if (auto const e = read(content); e != error::none)
            return e;
    }
    value_access::index(out);
    return error::none;
}

error value_decoder::read_array(std::uint8_t c, value& out)
{
    array_header header;
    if (auto const e = read_array_header(in_, c, header, decode_depth_max); e != error::none)
        return e;
    auto const elements = static_cast<std::size_t>(header.end - in_.at);
    if (elements < header.count) {  // some, and so all, take no octet
        if (header.count > zero_width_left_)
            return error::too_many_elements;
        zero_width_left_ -= header.count;
    }
    value_array array;
    auto const element = std::byte{header.element};
    array.element = type_of(raw_value{{&element, 1}}).value_or(value_type::null);

    auto const after = in_.at;
    in_.at = header.constructor.data();
    while (octet(in_.at) == code::described) {
        ++in_.at;
        if (auto const e = read(array.descriptors.emplace_back()); e != error::none)
            return e;
    }
    in_.at = after;

    array.items.resize(header.count);
    for (auto& item : array.items)
        if (auto const e = read_rest(header.element, item); e != error::none)
            return e;
    out = std::move(array);
    return error::none;
}

}  // namespace

error detail::decode_checked(raw_value raw, value& out)
{
    return value_decoder{raw.encoded}.read(out);
}

error detail::decode_checked(raw_value raw, value_map& out)
{
    if (!raw.empty())
        return value_decoder{raw.encoded}.read(out);
    out.clear();
    return error::none;
}

error detail::decode_checked(raw_value raw, value_list& out)
{
    if (!is_null(raw))
        return value_decoder{raw.encoded}.read(out);
    out.clear();
    return error::none;
}

error detail::decode_repairing_text(raw_value raw, value& out)
{
    return value_decoder{raw.encoded, true}.read(out);
}

std::error_code decode(bytes_view& in, value& out)
{
    out = nullptr;
    auto rest = in;
    if (auto const ec = skip_value(rest))
        return ec;
    auto const encoded = in.first(in.size() - rest.size());
    if (auto const e = value_decoder{encoded}.read(out); e != error::none) {
        out = nullptr;
        return make_error_code(e);
    }
    in = rest;
    return {};
}

}  // namespace sluice
