// The only place in the library that recognises a broker by name.
#include "client/state/peer_profile.hpp"

#include "client/state/failure_rules.hpp"

#include <algorithm>

namespace sluice::client::detail {
namespace {

bool has_capability(terminus const& t, std::string_view name)
{
    return std::ranges::count(t.capabilities, name) > 0;
}

/// A receiver from a RabbitMQ exchange has a private queue.
bool is_exchange(terminus const& t)
{
    return t.address.starts_with("/exchange/") || t.address.starts_with("/topic/");
}

}  // namespace

peer_profile profile_of(remote_open const& peer) noexcept
{
    auto const rabbitmq = peer.product == "RabbitMQ";
    auto const rabbitmq3 = rabbitmq && peer.version.starts_with("3.");  // seen with 3.10
    auto const rabbitmq4 = rabbitmq && !rabbitmq3;                      // seen with 4.2
    // Seen with 10.1, which is "Apache Qpid Broker-J Core". Older versions are "qpid".
    auto const broker_j =
        peer.product == "qpid" || peer.product.starts_with("Apache Qpid Broker-J");
    auto const classic = peer.product == "ActiveMQ";          // seen with 6.1 and 6.3
    auto const artemis = peer.product.ends_with("-artemis");  // seen with 2.40, 2.57
    auto const node = peer.product == "sluice";
    auto const* const failed = peer.properties.find("amqp:connection-establishment-failed");

    peer_profile p;
    p.announces_close = failed && *failed == value{true};
    p.has_management_node = rabbitmq4;
    p.overruns_frame_size = classic;
    p.drops_frames_at_end = rabbitmq3;
    p.sends_transfers_after_detach = rabbitmq3;
    p.offers_shared_subscriptions = peer.offers("SHARED-SUBS");
    p.consumes_when_browsing = rabbitmq;
    p.needs_temporary_queue_capability = rabbitmq4;
    p.sets_first_acquirer = rabbitmq4;
    p.annotates_stream_offsets = rabbitmq;
    p.creates_topics_by_default = artemis;
    p.drops_duplicates_silently = artemis;
    p.mishandles_aborted = rabbitmq || classic;
    p.refuses_empty_transfer = rabbitmq3;
    p.completes_drains = node || rabbitmq4 || broker_j || artemis || classic;
    p.answers_drain_early = classic || artemis;
    p.mishandles_lowered_credit = classic || artemis;
    p.ignores_delivery_count = rabbitmq3;
    p.needs_session_flow_to_resume = broker_j;
    p.fails_on_mixed_settlement = broker_j;
    p.requeues_released = node || rabbitmq || broker_j || artemis;
    p.keeps_order_of_released = node || rabbitmq || broker_j || artemis;
    p.redelivers_rejected = broker_j;
    p.refuses_modified = rabbitmq3;
    p.counts_returned_messages = rabbitmq;
    p.omits_modified_from_outcomes = rabbitmq4;
    p.refuses_unsettled_maps = rabbitmq4;
    p.ends_session_to_refuse = rabbitmq;
    p.attach_can_stall_session = rabbitmq4;
    p.fails_prefetch_without_detach = classic;
    p.drops_transactional_outcomes_on_detach = classic;
    p.withholds_rolled_back = classic;
    p.silence_needs_new_connection = broker_j;
    return p;
}

/// RabbitMQ reads a stream only from a local replica. The condition differs between versions.
bool is_unavailable_on_host(amqp_error const& why) noexcept
{
    return why.description.find("running replica") != std::string::npos;
}

std::string_view remedy_for(amqp_error const& why) noexcept
{
    if (is_container_id_in_use(why))
        return "the peer allows one connection for each container id; give this one its own "
               "connection_options::container_id";
    if (why.description.find("amqp_address_v1_not_permitted") == std::string::npos)
        return {};
    return "this RabbitMQ takes no plain addresses, which is the default from 4.3; declare the "
           "queue and use /queues/NAME, or /exchanges/NAME/KEY";
}

std::string peer_profile::why_browsing_consumes(terminus const& asked,
                                                terminus const& granted) const
{
    if (asked.distribution_mode != "copy" || asked.dynamic)
        return {};
    if (consumes_when_browsing) {
        if (is_exchange(asked))
            return {};
        return "RabbitMQ cannot browse a queue and would delete its messages; only a stream can be "
               "browsed";
    }
    if (granted.distribution_mode == "copy" || has_capability(granted, "topic"))
        return {};
    return "the peer did not grant distribution-mode copy; browsing would delete the messages";
}

bool peer_profile::ignores_subscription(terminus const& asked, terminus const& granted) const
{
    auto const named =
        asked.durable != terminus_durability::none || has_capability(asked, "shared");
    return named && has_capability(asked, "topic") && !has_capability(granted, "topic")
           && !offers_shared_subscriptions && !is_exchange(asked);
}

bool peer_profile::supports_modified(terminus const& granted) const
{
    return !refuses_modified
           && (omits_modified_from_outcomes || granted.outcomes.empty()
               || std::ranges::count(granted.outcomes, "amqp:modified:list") > 0);
}

}  // namespace sluice::client::detail
