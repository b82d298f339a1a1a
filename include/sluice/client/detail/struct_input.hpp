// Reads the values of a body one after the other, and converts them without loss.
#pragma once

#include <sluice/client/detail/struct_field.hpp>
#include <sluice/codec/message.hpp>
#include <sluice/export.hpp>

#include <concepts>
#include <limits>
#include <span>
#include <utility>
#include <variant>

namespace sluice::detail::structs {

/// Translates JSON to one AMQP value, so that one reader serves both forms. A number beyond the
/// range of a double becomes NaN. Fails with error::body_malformed or error::nested_too_deep.
SLUICE_DETAIL_VECTOR_TAG SLUICE_EXPORT bytes json_to_amqp(bytes_view text);

/// The body of a message: the bytes for a codec, or one well-formed AMQP value.
class SLUICE_EXPORT body_content {
public:
    /// Both refer to `m`.
    explicit body_content(message_view const& m);
    SLUICE_DETAIL_ABI_TAG explicit body_content(message const& m);
    body_content(body_content const&) = delete;
    body_content& operator=(body_content const&) = delete;

    /// False for data sections, a string and a binary.
    bool is_value() const noexcept { return is_value_; }
    bytes_view content() const noexcept { return content_; }
    /// Fails because the codec `name` cannot read an AMQP value.
    [[noreturn]] void refuse_for(std::string_view name) const;

private:
    void take(raw_value value);

    bytes storage_;
    bytes_view content_;
    bool is_value_ = false;
};

enum class origin : bool { amqp, json };

/// A cursor in one well-formed AMQP value. Each function takes the format code that next() has
/// returned, moves past that value, and calls fail() if it does not convert.
class SLUICE_EXPORT struct_input {
public:
    struct_input(bytes_view value, origin from) noexcept
        : in_{value.data(), value.data() + value.size()},
          from_{from},
          zero_width_left_{zero_width_elements_max + value.size()}
    {
    }

    /// The start of a list or an array.
    struct items {
        std::uint32_t count = 0;
        std::uint8_t common_code = code::described;  ///< of an array's elements
    };
    using number = std::variant<std::int64_t, std::uint64_t, double>;

    /// The format code of the next value.
    std::uint8_t next() noexcept { return octet(in_.at++); }
    std::uint8_t next(items const& of) noexcept
    {
        return of.common_code == code::described ? next() : of.common_code;
    }
    static value_type type(std::uint8_t c) noexcept;
    static bool is_map(std::uint8_t c) noexcept { return c == code::map8 || c == code::map32; }
    [[noreturn]] static void refuse(std::uint8_t c, std::string_view expected,
                                    field_path const& at);

    items open_list(std::uint8_t c, field_path const& at);
    /// As open_list(), for a list that must have `count` elements.
    items open_list(std::uint8_t c, std::size_t count, field_path const& at);
    /// @returns the number of entries
    std::uint32_t open_map(std::uint8_t c, field_path const& at);
    /// The next key of a struct's map. It is empty if the key is not a string or a symbol.
    std::string_view member_name() noexcept
    {
        auto const c = next();
        if (c != code::str8) [[unlikely]]
            return other_name(c);
        auto const size = next();
        return as_chars({std::exchange(in_.at, in_.at + size), size});
    }
    void skip(std::uint8_t c) noexcept;

    template <std::integral T>
    T integer(std::uint8_t c, field_path const& at)
    {
        constexpr std::int64_t min = +(std::numeric_limits<T>::min)();
        constexpr std::uint64_t max = (std::numeric_limits<T>::max)();
        std::int64_t n = 0;
        if (c == code::int_ || c == code::smallint)
            n = take<std::int32_t>(c);
        else if (c == code::long_ || c == code::smalllong)
            n = take<std::int64_t>(c);
        else
            return static_cast<T>(fit(any_number(c, "an integer", at), min, max, at));
        if (std::cmp_less(n, min) || std::cmp_greater(n, max)) [[unlikely]]
            fit(n, min, max, at);
        return static_cast<T>(n);
    }
    bool boolean(std::uint8_t c, field_path const& at);
    number any_number(std::uint8_t c, std::string_view expected, field_path const& at);
    float single_precision(std::uint8_t c, field_path const& at);
    double double_precision(std::uint8_t c, field_path const& at);
    /// A string or a symbol. The result refers to the input.
    std::string_view text(std::uint8_t c, field_path const& at);
    SLUICE_DETAIL_VECTOR_TAG bytes binary(std::uint8_t c, field_path const& at);
    uuid id(std::uint8_t c, field_path const& at);
    /// @returns the ticks since 1970, which are from `min` to `max`
    std::int64_t time(std::uint8_t c, time_unit unit, std::int64_t min, std::int64_t max,
                      field_path const& at);

private:
    /// @pre `c` is a format code of T, and every such value is valid
    template <class T>
    T take(std::uint8_t c) noexcept
    {
        T v{};
        scalar_codec<T>::read(in_, c, v);
        return v;
    }
    std::string_view other_name(std::uint8_t c) noexcept;
    /// @returns the two's complement of `n`, if that is an integer from `min` to `max`
    static std::uint64_t fit(number n, std::int64_t min, std::uint64_t max, field_path const& at);

    cursor in_;
    origin from_;
    /// Bounds the elements that take no bytes, of which a few bytes can claim many.
    std::size_t zero_width_left_;
};

[[noreturn]] SLUICE_EXPORT void refuse_duplicate(field_path const& at);
[[noreturn]] SLUICE_EXPORT void refuse_name(std::string_view name, field_path const& at);

}  // namespace sluice::detail::structs
