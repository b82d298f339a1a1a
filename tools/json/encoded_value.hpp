// An AMQP value of any type, read where it is encoded.
#pragma once

#include <sluice/codec/value.hpp>

#include <cstdint>
#include <optional>
#include <string_view>

namespace sluice::tools {

class value_items;

/// A decoded `value` can need forty times the memory of its encoding, and this needs none. Unlike a
/// raw_value, it can also be an element of an array, which has no format code of its own.
class encoded_value {
public:
    /// @pre `raw` is well-formed, as in a message_view; an absent one is null
    explicit encoded_value(raw_value raw) noexcept;

    /// The error that decoding it would give. The members below require that there is none.
    error check() const;

    value_type type() const noexcept { return type_; }
    /// Of a binary, string or symbol.
    std::string_view content() const noexcept;
    bool is_text() const noexcept
    {
        return type_ == value_type::string || type_ == value_type::symbol;
    }
    /// @pre it has a fixed width
    value scalar() const;
    /// The elements of a list or array, the keys and values of a map in turn, or the descriptor and
    /// the content of a described value. Other types have none.
    value_items items() const noexcept;
    /// What each element of an array is described with, the outermost first.
    value_items descriptors() const noexcept;
    value_type element_type() const noexcept;
    /// Whether the keys of a map are strings or symbols, each once. Needs 4 bytes for each key.
    bool has_distinct_text_keys() const;

private:
    friend class value_items;
    encoded_value(std::uint8_t code, sluice::detail::cursor in) noexcept;
    sluice::detail::array_header read_array(sluice::detail::cursor& in) const noexcept;
    error decode_scalar(value& out) const;
    error check(std::size_t& zero_width_left) const;
    /// Takes constant time, except for a chain of descriptors.
    std::byte const* end() const noexcept;

    std::uint8_t code_;
    value_type type_;
    sluice::detail::cursor in_;  // may extend beyond the value
};

/// Values that follow each other. A copy continues from the same place.
class value_items {
public:
    std::size_t left() const noexcept { return left_; }
    /// @pre left() != 0
    encoded_value next() noexcept;
    /// Removes the next `count` values, and returns them. @pre count <= left()
    value_items take(std::uint32_t count) noexcept;

private:
    friend class encoded_value;

    sluice::detail::cursor in_{};
    std::uint32_t left_ = 0;
    std::optional<std::uint8_t> shared_code_{};  // of the elements of an array
    bool are_descriptors_ = false;               // each follows a marker
};

}  // namespace sluice::tools
