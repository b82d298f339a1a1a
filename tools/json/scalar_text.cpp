// AMQP scalar values read from text.
#include "tools/json/scalar_text.hpp"

#include "codec/text_encoding.hpp"
#include "tools/json/text.hpp"

#include <boost/locale/encoding_utf.hpp>

#include <algorithm>
#include <format>
#include <limits>
#include <stdexcept>

namespace sluice::tools {
namespace {

/// The text of one value, with a reader for each family of types.
struct scalar_reader {
    value_type type;
    std::string_view text;

    void require(bool valid, std::string_view expected) const
    {
        if (!valid)
            throw std::invalid_argument{std::format("'{}' is not a valid {}; expected {}",
                                                    text.substr(0, 60), to_string(type), expected)};
    }

    template <class T>
    T numeric() const
    {
        auto const parsed = number<T>(text);
        if (!parsed)
            require(false,
                    std::format("{} from {} to {}", std::integral<T> ? "an integer" : "a number",
                                +std::numeric_limits<T>::lowest(), +std::numeric_limits<T>::max()));
        return *parsed;
    }

    template <class T>
    T hexadecimal() const
    {
        T out;
        std::string digits{text};
        std::erase(digits, '-');
        auto const expected = std::format("{} hexadecimal digits", 2 * out.octets.size());
        require(digits.size() == 2 * out.octets.size(), expected);
        for (std::size_t i = 0; i != out.octets.size(); ++i) {
            auto const parsed = number<std::uint8_t>(digits.substr(2 * i, 2), 16);
            require(parsed.has_value(), expected);
            out.octets[i] = std::byte{*parsed};
        }
        return out;
    }

    char32_t character() const
    {
        require(!text.empty() && utf8_character(text) == text.size(), "one character");
        return boost::locale::conv::utf_to_utf<char32_t>(std::string{text}).front();
    }
};

}  // namespace

std::optional<value_type> type_named(std::string_view name) noexcept
{
    for (int i = 0; i <= static_cast<int>(value_type::array); ++i)
        if (auto const type = static_cast<value_type>(i); to_string(type) == name)
            return type;
    return std::nullopt;
}

value parse_scalar(value_type type, std::string_view text)
{
    scalar_reader const in{type, text};
    switch (type) {
    case value_type::null: in.require(text.empty(), "an empty value"); return {};
    case value_type::boolean:
        in.require(text == "true" || text == "false", "true or false");
        return text == "true";
    case value_type::ubyte: return in.numeric<std::uint8_t>();
    case value_type::ushort: return in.numeric<std::uint16_t>();
    case value_type::uint: return in.numeric<std::uint32_t>();
    case value_type::ulong: return in.numeric<std::uint64_t>();
    case value_type::byte: return in.numeric<std::int8_t>();
    case value_type::short_: return in.numeric<std::int16_t>();
    case value_type::int_: return in.numeric<std::int32_t>();
    case value_type::long_: return in.numeric<std::int64_t>();
    case value_type::float_: return in.numeric<float>();
    case value_type::double_: return in.numeric<double>();
    case value_type::decimal32: return in.hexadecimal<decimal32>();
    case value_type::decimal64: return in.hexadecimal<decimal64>();
    case value_type::decimal128: return in.hexadecimal<decimal128>();
    case value_type::char_: return in.character();
    case value_type::timestamp: return timestamp{in.numeric<std::int64_t>()};
    case value_type::uuid: return in.hexadecimal<uuid>();
    case value_type::binary: return parse_base64(text);
    case value_type::string: return text;
    case value_type::symbol:
        in.require(std::ranges::all_of(text, [](char c) { return (c & 0x80) == 0; }), "ASCII");
        return symbol{text};
    default: throw std::invalid_argument{std::format("{} is not a simple type", to_string(type))};
    }
}

bytes parse_base64(std::string_view text)
{
    auto out = from_base64(text, spare_bits::ignore);
    if (!out)
        throw std::invalid_argument{std::format("'{}' is not valid base64", text.substr(0, 60))};
    return std::move(*out);
}

}  // namespace sluice::tools
