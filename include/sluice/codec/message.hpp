// A message that owns what it holds: easy to fill, easy to read. [3.2]
#pragma once

#include <sluice/codec/detail/body_codec.hpp>
#include <sluice/codec/detail/formatter.hpp>
#include <sluice/codec/message_view.hpp>
#include <sluice/codec/value.hpp>
#include <sluice/export.hpp>

namespace sluice {

/// Section `properties`, owning. What is unset is not sent. [3.2.4]
struct message_properties {
    value message_id{};  ///< a ulong, uuid, binary or string; null if unset
    std::optional<bytes> user_id{};
    std::optional<std::string> to{};
    std::optional<std::string> subject{};
    std::optional<std::string> reply_to{};
    value correlation_id{};  ///< as message_id
    std::optional<symbol_string> content_type{};
    std::optional<symbol_string> content_encoding{};
    std::optional<timestamp> absolute_expiry_time{};
    std::optional<timestamp> creation_time{};
    std::optional<std::string> group_id{};
    std::optional<std::uint32_t> group_sequence{};
    std::optional<std::string> reply_to_group_id{};

    friend bool operator==(message_properties const&, message_properties const&) = default;
};

/// The content of data sections, each kept apart. [3.2.6]
struct data_body {
    std::vector<bytes> sections{};
    friend bool operator==(data_body const&, data_body const&) = default;
};

/// The lists of amqp-sequence sections, each kept apart. [3.2.7]
struct sequence_body {
    std::vector<value_list> sections{};
    friend bool operator==(sequence_body const&, sequence_body const&) = default;
};

/// A message. Distinct objects: safe to use concurrently. Shared object: unsafe.
///
///     message m{"hello"};
///     m.properties.subject = "greeting";
///     m.application_properties["k"] = 5;
///
/// Where every nanosecond counts, write with message_writer and read with message_view.
struct SLUICE_EXPORT message {
    sluice::header header{};
    value_map delivery_annotations{};
    value_map message_annotations{};
    message_properties properties{};
    value_map application_properties{};
    /// Data, sequences, one value, or (monostate) none yet, which is sent as the value null.
    std::variant<std::monostate, data_body, sequence_body, value> body{};
    value_map footer{};

    message() = default;
    /// The body is one value: a string, a number, a map, …
    explicit message(value v) : body{std::move(v)} {}
    explicit message(std::nullptr_t) : body{value{}} {}
    explicit message(char const* text) : body{value{text}} {}
    explicit message(std::string text) : body{value{std::move(text)}} {}
    explicit message(std::string_view text) : body{value{text}} {}
    /// The body is one data section.
    explicit message(bytes data) : body{data_body{std::vector<bytes>(1)}}
    {
        std::get<data_body>(body).sections.front().swap(data);
    }
    explicit message(bytes_view data) : message{bytes(data.begin(), data.end())} {}
    /// The same for a vector, array or span of `std::uint8_t`.
    template <class Bytes>
        requires std::convertible_to<Bytes const&, std::span<std::uint8_t const>>
                 && (!std::convertible_to<Bytes, value>) && (!std::convertible_to<Bytes, bytes>)
                 && (!std::convertible_to<Bytes, bytes_view>)
    explicit message(Bytes const& data)
        : message{std::as_bytes(std::span<std::uint8_t const>{data})}
    {
    }

    body_kind kind() const noexcept { return static_cast<body_kind>(body.index()); }
    /// The body if it is one string, or UTF-8 in data sections or a binary with a text content type.
    SLUICE_DETAIL_ABI_TAG std::optional<std::string> body_text() const;
    /// The octets of all data sections together, or the body if it is one binary.
    SLUICE_DETAIL_ABI_TAG std::optional<bytes> body_bytes() const;
    /// The body if it is one value; nullptr if it is of another kind.
    value const* body_value() const noexcept SLUICE_DETAIL_LIFETIMEBOUND
    {
        return std::get_if<value>(&body);
    }
    /// The body as a `T`, as by client::delivery::as(). Needs <sluice/client/structs.hpp>.
    template <class T>
    T as() const
    {
        return detail::body_codec<T>::read(*this);
    }

    friend SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT bool operator==(message const& a, message const& b);
};

/// Decodes all of `encoded` as one message. Memory stays in proportion to the input.
/// @returns a codec error of error.hpp as for message_view, also for a content that its type does
///     not allow; then `out` is unspecified, and `fault` (if given) says where.
SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT std::error_code decode(bytes_view encoded, message& out,
                                                           decode_fault* fault = nullptr);

/// An upper bound of what encode(m, out) writes.
SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT std::size_t encoded_size_bound(message const& m) noexcept;

/// Writes the shortest encoding; sections in which nothing is set are left out. Annotations whose
/// keys are strings are written with symbols as keys, and a message-id or correlation-id that is a
/// non-negative integer as ulong. The content-encoding "identity" is left out. Nothing is checked:
/// see find_violation().
/// @pre `out` has encoded_size_bound(m) bytes of room.
/// @returns the end of what was written.
SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT std::byte* encode(message const& m, std::byte* out) noexcept;

/// Appends the encoding to a buffer.
SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT void encode(message const& m, bytes& to);
inline void append(bytes& to, message const& m) { encode(m, to); }

/// Readable text for traces: sections that are set, one after the other.
SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT std::string to_string(message const& m);

/// Prints a message as to_string() does.
template <class Traits, std::same_as<message> Message>
std::basic_ostream<char, Traits>& operator<<(std::basic_ostream<char, Traits>& out,
                                             Message const& m)
{
    return out << to_string(m);
}

/// The text of a message-id or correlation-id, for use as a key: a string as it is, a number in
/// decimal, a uuid with hyphens, a binary in hexadecimal. Empty if the id is unset.
SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT std::string id_text(value const& id);

}  // namespace sluice

namespace sluice::detail {
template <>
struct format_traits<message> : by_to_string {};
}  // namespace sluice::detail
