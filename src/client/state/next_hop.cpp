// Rewrites the sections before the body.
#include "client/state/next_hop.hpp"

#include "codec/map_filter.hpp"

#include <sluice/codec/codec.hpp>

namespace sluice::client::detail {
namespace {

constexpr auto is_listed_in(std::span<hop_entry const> list) noexcept
{
    return [list](auto const& entry) { return use_of(entry.name(), list).has_value(); };
}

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
        if (append_map_without(head, sections.message_annotations,
                               is_listed_in(last_hop_annotations))
            == 0)
            head.resize(start);
    }
    while (!whole.empty() && peek_descriptor(whole) <= annotations_section && !skip_value(whole)) {}
    auto const map = sections.application_properties;
    if (!has_entry(map, is_listed_in(last_hop_properties)))
        return whole;
    auto const before = whole.first(static_cast<std::size_t>(map.encoded.data() - whole.data()));
    head.insert(head.end(), before.begin(), before.end());
    append_map_without(head, map, is_listed_in(last_hop_properties));
    return whole.subspan(before.size() + map.encoded.size());
}

}  // namespace sluice::client::detail
