// Reads from termini and messages whether returning them is safe.
#include "client/state/returned_messages.hpp"

#include "codec/lenient_decoding.hpp"

#include <sluice/codec/reader.hpp>

#include <algorithm>

namespace sluice::client::detail {
namespace {

bool has_stream_offset(message_view const& m) noexcept
{
    return !map_reader{m.message_annotations}.find("x-stream-offset").empty();
}

std::size_t hash_of_parts(std::initializer_list<bytes_view> parts) noexcept
{
    std::size_t hash = 0;
    for (auto const part : parts)
        hash = 31 * hash
               + std::hash<std::string_view>{}(
                   {reinterpret_cast<char const*>(part.data()), part.size()});
    return hash;
}

}  // namespace

bool is_shared_queue(receiver_options const& asked, terminus const& granted)
{
    auto const is_private = [](terminus const& t) {
        return t.dynamic || t.distribution_mode == "copy" || t.address.starts_with("/exchange/")
               || t.address.starts_with("/topic/")
               || std::ranges::count(t.capabilities, "topic") > 0;
    };
    return asked.position_annotation.empty() && !is_private(asked.source) && !is_private(granted);
}

prefetch_policy::releasing releasing_for(receiver_options const& asked, terminus const& granted,
                                         peer_profile const& peer)
{
    using releasing = prefetch_policy::releasing;
    if (!peer.requeues_released || !is_shared_queue(asked, granted))
        return releasing::never;
    if (asked.release_surplus == surplus_release::any_order)
        return releasing::any_order;
    return asked.release_surplus == surplus_release::in_order && peer.keeps_order_of_released
                   && peer.completes_drains
               ? releasing::in_order
               : releasing::never;
}

bool is_releasable(bytes_view encoded_message, peer_profile const& peer) noexcept
{
    message_view m;
    return !decode(encoded_message, m) && !m.properties.group_id && !has_stream_offset(m)
           && m.header.prior_deliveries() == 0
           && (!peer.counts_returned_messages || m.header.is_first_acquirer());
}

/// Brokers change the header and the annotations of a message that they deliver again.
bool dropped_messages::is_repeated(drop const& d)
{
    message_view m;
    auto const is_malformed = static_cast<bool>(decode_leniently(d.encoded_message, m));
    if (!is_malformed && has_stream_offset(m))
        return false;
    auto const hash = is_malformed
                          ? hash_of_parts({d.encoded_message})
                          : hash_of_parts({m.properties.message_id.encoded, m.encoded_body});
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
