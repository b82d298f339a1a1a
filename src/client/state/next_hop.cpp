// Rewrites the sections before the bare message.
#include "client/state/next_hop.hpp"

#include "codec/map_filter.hpp"

#include <sluice/codec/codec.hpp>

#include <array>

namespace sluice::client::detail {
namespace {

/// Broker-J rejects a message with a delivery time, even a past one, unless its queue can hold
/// messages back. Artemis would apply a delay again. RabbitMQ's quorum queues add the two counts.
constexpr std::array<std::string_view, 5> last_hop_annotations{
    "x-opt-delivery-time", "x-qpid-not-valid-before", "x-opt-delivery-delay", "x-delivery-count",
    "x-acquired-count"};

}  // namespace

bytes_view write_next_hop_head(bytes_view whole, message_view const& sections, bytes& head)
{
    constexpr std::uint8_t annotations_section = 0x72;
    auto fields = sections.header;
    fields.delivery_count.reset();
    if (fields.durable == false)  // RabbitMQ writes that even for a message that it has stored.
        fields.durable.reset();
    if (fields.durable || fields.priority || fields.ttl || fields.first_acquirer)
        append(head, fields);
    if (!sections.message_annotations.empty()) {
        auto const start = head.size();
        for (auto const code : {std::byte{0x00}, std::byte{0x53}, std::byte{annotations_section}})
            head.push_back(code);
        if (append_map_without(head, sections.message_annotations, last_hop_annotations) == 0)
            head.resize(start);
    }
    while (!whole.empty() && peek_descriptor(whole) <= annotations_section && !skip_value(whole)) {}
    return whole;
}

}  // namespace sluice::client::detail
