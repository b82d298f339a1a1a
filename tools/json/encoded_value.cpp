// Walks over well-formed encodings with the codec's readers. [1.2]
#include "tools/json/encoded_value.hpp"

#include <algorithm>
#include <array>
#include <tuple>
#include <vector>

namespace sluice::tools {
namespace {

namespace wire = sluice::detail;

value_type type_of_code(std::uint8_t code) noexcept
{
    auto const encoded = std::byte{code};
    return type_of(raw_value{{&encoded, 1}}).value_or(value_type::null);
}

std::string_view variable_content(wire::cursor in, std::uint8_t code) noexcept
{
    bytes_view out;
    std::ignore = wire::read_variable(in, code, static_cast<std::uint8_t>(code & 0xefU), out);
    return wire::as_chars(out);
}

template <class T>
error check_text(wire::cursor in, std::uint8_t code) noexcept
{
    T ignored{};
    return wire::scalar_codec<T>::read(in, code, ignored);
}

}  // namespace

encoded_value::encoded_value(raw_value raw) noexcept
    : encoded_value{
          raw.empty() ? wire::code::null : wire::octet(raw.encoded.data()),
          {raw.encoded.data() + (raw.empty() ? 0 : 1), raw.encoded.data() + raw.encoded.size()}}
{
}

encoded_value::encoded_value(std::uint8_t code, wire::cursor in) noexcept
    : code_{code}, type_{type_of_code(code)}, in_{in}
{
}

std::byte const* encoded_value::end() const noexcept
{
    auto in = in_;
    if (type_ == value_type::described) {
        auto both = items();
        both.take(2);
        return both.in_.at;
    }
    if (wire::compound whole; type_ >= value_type::list) {
        std::ignore = wire::read_compound(in, code_, whole);
        return whole.end;
    }
    std::ignore = wire::skip_rest(in, code_, decode_depth_max);
    return in.at;
}

std::string_view encoded_value::content() const noexcept { return variable_content(in_, code_); }

error encoded_value::decode_scalar(value& out) const
{
    std::array<std::byte, 17> whole{std::byte{code_}};
    auto const width = std::min(in_.left(), whole.size() - 1);
    std::copy_n(in_.at, width, whole.begin() + 1);
    auto in = bytes_view{whole}.first(width + 1);
    auto const failed = decode(in, out);
    return failed ? static_cast<error>(failed.value()) : error::none;
}

value encoded_value::scalar() const
{
    value out;
    std::ignore = decode_scalar(out);
    return out;
}

wire::array_header encoded_value::read_array(wire::cursor& in) const noexcept
{
    wire::array_header out;
    std::ignore = wire::read_array_header(in, code_, out, decode_depth_max);
    return out;
}

value_items encoded_value::items() const noexcept
{
    value_items out;
    out.in_ = in_;
    if (type_ == value_type::described) {
        out.left_ = 2;
    } else if (type_ == value_type::array) {
        auto const array = read_array(out.in_);
        out.left_ = array.count;
        out.shared_code_ = array.element;
    } else if (wire::compound whole; type_ >= value_type::list) {
        std::ignore = wire::read_compound(out.in_, code_, whole);
        out.left_ = whole.count;
    }
    return out;
}

value_items encoded_value::descriptors() const noexcept
{
    value_items out;
    if (type_ != value_type::array)
        return out;
    auto in = in_;
    auto const constructor = read_array(in).constructor;
    out.in_ = {constructor.data(), constructor.data() + constructor.size()};
    out.are_descriptors_ = true;
    for (auto rest = out; wire::octet(rest.in_.at) == wire::code::described; ++out.left_) {
        rest.left_ = 1;
        rest.next();
    }
    return out;
}

value_type encoded_value::element_type() const noexcept
{
    auto in = in_;
    return type_of_code(read_array(in).element);
}

/// It sorts, because a hash table is larger than a map with short keys.
bool encoded_value::has_distinct_text_keys() const
{
    auto rest = items();
    std::vector<std::uint32_t> offsets;
    offsets.reserve(rest.left() / 2);
    for (; rest.left() != 0; rest.next()) {
        offsets.push_back(static_cast<std::uint32_t>(rest.in_.at - in_.at));
        if (!rest.next().is_text())
            return false;
    }
    auto const key_at = [this](std::uint32_t offset) {
        return variable_content({in_.at + offset + 1, in_.end}, wire::octet(in_.at + offset));
    };
    std::ranges::sort(offsets, {}, key_at);
    return std::ranges::adjacent_find(offsets, {}, key_at) == offsets.end();
}

error encoded_value::check() const
{
    auto zero_width_left = std::max<std::size_t>(in_.left() + 1, zero_width_elements_max);
    return check(zero_width_left);
}

error encoded_value::check(std::size_t& zero_width_left) const
{
    if (type_ == value_type::string)
        return check_text<std::string_view>(in_, code_);
    if (type_ == value_type::symbol)
        return check_text<symbol>(in_, code_);
    if (value ignored; type_ == value_type::boolean || type_ == value_type::char_)
        return decode_scalar(ignored);
    if (type_ < value_type::list)  // Every bit pattern is valid.
        return error::none;
    auto const elements = items();
    if (type_ == value_type::array
        && static_cast<std::size_t>(end() - elements.in_.at) < elements.left()) {
        if (elements.left() > zero_width_left)
            return error::too_many_elements;
        zero_width_left -= elements.left();
    }
    for (auto rest : {descriptors(), elements})
        while (rest.left() != 0)
            if (auto const failed = rest.next().check(zero_width_left); failed != error::none)
                return failed;
    return error::none;
}

encoded_value value_items::next() noexcept
{
    --left_;
    in_.at += are_descriptors_ ? 1 : 0;
    auto const code = shared_code_ ? *shared_code_ : wire::octet(in_.at++);
    encoded_value const out{code, in_};
    in_.at = out.end();
    return out;
}

value_items value_items::take(std::uint32_t count) noexcept
{
    auto out = *this;
    out.left_ = count;
    for (; count != 0; --count) next();
    return out;
}

}  // namespace sluice::tools
