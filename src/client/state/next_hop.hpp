// Removes from a received message what applied only to its last queue.
#pragma once

#include <sluice/codec/message_view.hpp>

#include <optional>
#include <span>
#include <string_view>

namespace sluice::client::detail {

/// What a broker does with an entry of a message.
enum class hop_use : std::uint8_t {
    routes,        ///< to further queues
    selects_kind,  ///< a queue or a topic
    schedules,     ///< counted from the message's arrival
    holds_until,   ///< a point in time
    deduplicates,
    counts,  ///< its deliveries
    compresses,
};

struct hop_entry {
    std::string_view name;
    hop_use use;
};

/// These two lists also serve `sluice move` and the restore of a dump.
inline constexpr hop_entry last_hop_annotations[] = {
    {"x-cc", hop_use::routes},  // RabbitMQ, from the CC header of AMQP 0-9-1
    // Artemis drops a message whose target is of the other kind. Before 2.44, it does so even on a
    // link with a capability (ARTEMIS-5717).
    {"x-opt-jms-dest", hop_use::selects_kind},
    {"x-opt-routing-type", hop_use::selects_kind},
    {"x-opt-delivery-delay", hop_use::schedules},   // Artemis and ActiveMQ Classic
    {"x-opt-delivery-period", hop_use::schedules},  // ActiveMQ Classic, as are the next two
    {"x-opt-delivery-repeat", hop_use::schedules},
    {"x-opt-delivery-cron", hop_use::schedules},
    // Broker-J rejects even a past time, unless its queue can hold messages back.
    {"x-opt-delivery-time", hop_use::holds_until},
    {"x-qpid-not-valid-before", hop_use::holds_until},
    {"x-opt-scheduled-enqueue-time", hop_use::holds_until},  // Azure Service Bus
    {"x-deduplication-header", hop_use::deduplicates},       // RabbitMQ's deduplication plugin
    {"x-delivery-count", hop_use::counts},                   // RabbitMQ's quorum queues, both
    {"x-acquired-count", hop_use::counts},
};

inline constexpr hop_entry last_hop_properties[] = {
    {"AMQ_SCHEDULED_DELAY", hop_use::schedules},  // ActiveMQ Classic, as are the next three
    {"AMQ_SCHEDULED_PERIOD", hop_use::schedules},
    {"AMQ_SCHEDULED_REPEAT", hop_use::schedules},
    {"AMQ_SCHEDULED_CRON", hop_use::schedules},
    {"_AMQ_DUPL_ID", hop_use::deduplicates},  // Artemis accepts and drops a known one
    // Artemis has decompressed the body, and its Core consumers would try that again.
    {"_AMQ_LARGE_COMPRESSED", hop_use::compresses},
};

constexpr std::optional<hop_use> use_of(std::string_view name,
                                        std::span<hop_entry const> list) noexcept
{
    for (auto const& entry : list)
        if (entry.name == name)
            return entry.use;
    return std::nullopt;
}

/// Appends the sections that the next hop gets in a changed form.
///
/// Promise: `head` and the result together are the same message, without its delivery count, its
/// delivery annotations, and the entries of the two lists.
/// @pre `sections` is the view of `whole`
/// @returns the rest of `whole`, which includes the body and the footer
bytes_view write_next_hop_head(bytes_view whole, message_view const& sections, bytes& head);

}  // namespace sluice::client::detail
