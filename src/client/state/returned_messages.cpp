// The facts and the fingerprint of a returned message.
#include "client/state/returned_messages.hpp"

#include "codec/lenient_decoding.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/reader.hpp>

#include <functional>
#include <string_view>

namespace sluice::client::detail {
namespace {

std::uint64_t hash_of_parts(std::initializer_list<bytes_view> parts) noexcept
{
    constexpr std::uint64_t odd_multiplier = 0x9e37'79b9'7f4a'7c15;
    std::uint64_t hash = 0;
    for (auto const part : parts)
        hash = hash * odd_multiplier
               + std::hash<std::string_view>{}(
                   {reinterpret_cast<char const*>(part.data()), part.size()});
    return hash | 1;
}

}  // namespace

returned_message read_returned(bytes_view encoded_message, bool is_presettled) noexcept
{
    message_view m;
    if (decode_leniently(encoded_message, m))
        return {.is_presettled = is_presettled, .is_readable = false};
    return {.is_presettled = is_presettled,
            .has_group = m.properties.group_id.has_value(),
            .has_failed_before = m.header.prior_deliveries() > 0,
            .is_first_acquirer = m.header.is_first_acquirer(),
            .stream_offset = as_integer(map_reader{m.message_annotations}.find("x-stream-offset"))};
}

std::uint64_t fingerprint_of(bytes_view encoded_message, bool with_annotations)
{
    if (message_view m; !decode_leniently(encoded_message, m))
        return hash_of_parts({with_annotations ? m.message_annotations.encoded : bytes_view{},
                              encoded(m.properties), m.application_properties.encoded,
                              m.encoded_body});
    auto after_header = encoded_message;
    sluice::header skipped;
    return hash_of_parts({decode(after_header, skipped) ? encoded_message : after_header});
}

}  // namespace sluice::client::detail
