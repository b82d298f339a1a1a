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

message_identity identity_of(bytes_view encoded_message, message_view const& sections,
                             peer_profile const& peer, bool may_count_unseen)
{
    map_reader const annotations{sections.message_annotations};
    message_identity out{.fingerprint = fingerprint_of(encoded_message, false),
                         .has_id = !is_null(sections.properties.message_id),
                         .delivery_count = sections.header.prior_deliveries()};
    // Other brokers pass on the producer's value, and a stream does not know.
    if (peer.sets_first_acquirer && is_null(annotations.find("x-stream-offset")))
        out.redelivered = !sections.header.is_first_acquirer();
    out.came_before =
        out.delivery_count > 0
        || (peer.counts_returned_messages && !sections.header.is_first_acquirer())
        || (peer.keeps_modified_annotations && !is_null(annotations.find(handover_annotation)));
    // Of RabbitMQ's queues, only a quorum queue has a delivery limit, and only it adds this count.
    out.return_was_counted =
        out.came_before
        && (may_count_unseen || as_integer(annotations.find("x-delivery-count")).value_or(0) > 0);
    return out;
}

bool dropped_messages::is_repeated(drop const& d)
{
    auto const hash = fingerprint_of(d.encoded_message, false);
    if (d.now - began_ >= memory) {
        next_numbers_.clear();
        began_ = d.now;
    }
    if (auto const known = next_numbers_.find(hash); known != next_numbers_.end())
        return d.number >= known->second;
    if (next_numbers_.size() < size_max)
        next_numbers_.emplace(hash, d.next_number);
    return false;
}

}  // namespace sluice::client::detail
