// Reads the first section of an encoded message, and changes one byte of a header.
#include "client/state/leading_header.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/reader.hpp>

namespace sluice::client::detail {
namespace {

constexpr std::uint64_t header_section = 0x70;
constexpr std::uint64_t properties_section = 0x73;
constexpr std::uint64_t footer_section = 0x78;

[[gnu::noinline]] message_start change_header(std::span<std::byte> start, durability wanted,
                                              leading_header& out) noexcept
{
    bytes_view rest{start};
    header fields;
    if (decode(rest, fields))
        return message_start::unreadable;
    if (fields.is_durable() || (fields.durable && wanted != durability::always))
        return message_start::read;
    auto const section = bytes_view{start}.first(start.size() - rest.size());
    auto const described = as_described(raw_value{section});
    if (!described)
        return message_start::unreadable;
    if (auto const first = list_reader{described->content}.next()) {
        // Null and false are one byte, or else a constructor and a byte for the value. [1.6.2]
        auto const last = static_cast<std::size_t>(&first->encoded.back() - start.data());
        start[last] = first->encoded.size() == 1 ? std::byte{0x41} : std::byte{0x01};
    } else {
        out = {.adds = leading_header::kind::durable,
               .skipped = static_cast<std::uint8_t>(section.size())};
    }
    return message_start::read;
}

}  // namespace

message_start make_any_durable(std::span<std::byte> start, durability wanted,
                               leading_header& out) noexcept
{
    auto const first = peek_descriptor(start);
    if (first == header_section)
        return change_header(start, wanted, out);
    if (first < header_section || first > footer_section)
        return message_start::unreadable;
    out = {.adds = leading_header::kind::durable};
    return message_start::read;
}

bool lacks_leading_section(bytes_view start) noexcept
{
    auto const first = peek_descriptor(start);
    return first > header_section && first < footer_section && first != properties_section;
}

}  // namespace sluice::client::detail
