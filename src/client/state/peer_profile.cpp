// Which broker has which behaviour.
#include "client/state/peer_profile.hpp"

#include "client/state/failure_rules.hpp"
#include "client/state/subscription_rules.hpp"

#include <sluice/engine/workarounds.hpp>

#include <charconv>

namespace sluice::client::detail {
namespace {

peer_profile profile_needing(engine::workarounds const& needed) noexcept
{
    return {.mishandles_aborted = needed.aborts_by_detach,
            .answers_drain_early = needed.repeats_drain,
            .answers_drain_after_end = needed.ignores_late_flows,
            .overruns_credit = needed.expects_overruns,
            .needs_session_flow_to_resume = needed.separates_session_flows,
            .fails_on_mixed_settlement = needed.separates_presettled};
}

/// From RabbitMQ 4.3, only failed deliveries count against a quorum queue's limit.
bool predates_free_release(std::string_view version) noexcept
{
    return version.starts_with("4.0.") || version.starts_with("4.1.")
           || version.starts_with("4.2.");
}

/// RabbitMQ fixed the drain of a classic queue in 3.10.18 and 3.11.9.
bool predates_drain_fix(std::string_view version) noexcept
{
    auto const is_before = [&](std::string_view series, unsigned fixed) {
        if (!version.starts_with(series))
            return false;
        auto patch = fixed;
        std::from_chars(version.data() + series.size(), version.data() + version.size(), patch);
        return patch < fixed;
    };
    return is_before("3.10.", 18) || is_before("3.11.", 9);
}

/// Broker-J 8.0.6 closes the connection for an empty last transfer, and 9.2 takes it.
bool predates_empty_transfer_fix(std::string_view version) noexcept
{
    return version.starts_with("7.") || version.starts_with("8.") || version.starts_with("9.0.")
           || version.starts_with("9.1.");
}

void describe_sources(peer_profile& p, engine::known_peer known) noexcept
{
    using peer = engine::known_peer;
    auto const rabbitmq4 = known == peer::rabbitmq4;
    auto const rabbitmq = known == peer::rabbitmq3 || rabbitmq4;
    auto const broker_j = known == peer::broker_j;
    auto const classic = known == peer::activemq_classic;
    p.lacks_subscriptions = rabbitmq;
    p.infers_topics = broker_j || classic || known == peer::artemis;
    p.expires_subscription_queues = broker_j;
    p.unsubscribes_stolen_links = broker_j;
    p.locks_messages_after_detach = broker_j;
    p.keeps_dynamic_nodes = broker_j;
    p.needs_symbolic_direct_binding = broker_j;
    p.ignores_filters = known == peer::rabbitmq3;
    p.consumes_when_browsing = rabbitmq;
    p.needs_temporary_queue_capability = rabbitmq4;
    p.sets_first_acquirer = rabbitmq4;
    p.annotates_stream_offsets = rabbitmq;
    p.reads_only_first_page = classic;
}

}  // namespace

bool is_exchange(terminus const& t) noexcept
{
    return t.address.starts_with("/exchange/") || t.address.starts_with("/topic/");
}

peer_profile profile_of(remote_open const& peer) noexcept
{
    auto const known = engine::identify_peer(peer.product, peer.version);
    auto const rabbitmq3 = known == engine::known_peer::rabbitmq3;
    auto const rabbitmq4 = known == engine::known_peer::rabbitmq4;
    auto const rabbitmq = rabbitmq3 || rabbitmq4;
    auto const broker_j = known == engine::known_peer::broker_j;
    auto const classic = known == engine::known_peer::activemq_classic;
    auto const artemis = known == engine::known_peer::artemis;
    auto const node = known == engine::known_peer::sluice;

    auto p = profile_needing(engine::workarounds_for(known));
    p.has_management_node = rabbitmq4;
    p.overruns_frame_size = classic;
    p.drops_frames_at_end = rabbitmq3;
    p.fails_on_end_with_detach = artemis;
    p.sends_transfers_after_detach = rabbitmq3;
    p.offers_shared_subscriptions = peer.offers("SHARED-SUBS");
    describe_sources(p, known);
    p.creates_topics_by_default = artemis;
    p.drops_duplicates_silently = artemis;
    p.accepts_unroutable = rabbitmq3;
    p.rejects_only_if_listed = broker_j;
    p.needs_header_on_large_message = artemis;
    p.refuses_empty_transfer = rabbitmq3 || (broker_j && predates_empty_transfer_fix(peer.version));
    p.completes_drains = node || rabbitmq4 || broker_j || artemis || classic;
    p.fails_on_drain = rabbitmq3 && predates_drain_fix(peer.version);
    p.ignores_delivery_count = rabbitmq3;
    p.limits_unsettled_bytes = artemis;
    p.requeues_released = node || rabbitmq || broker_j || artemis;
    p.keeps_order_of_released = node || rabbitmq || broker_j || artemis;
    p.redelivers_rejected = broker_j;
    p.may_skip_released = broker_j;
    p.may_delete_released = artemis;
    p.mishandles_modified = rabbitmq3;
    p.keeps_modified_annotations = node;
    p.hides_redelivery = broker_j || artemis || classic;
    p.fails_on_early_outcome = classic || artemis;
    p.counts_returned_messages = rabbitmq;
    p.hides_quorum_count = rabbitmq3;
    p.counts_release_like_detach = rabbitmq4 && predates_free_release(peer.version);
    p.omits_modified_from_outcomes = rabbitmq4 || broker_j;
    p.refuses_unsettled_maps = rabbitmq4;
    p.ends_session_to_refuse = rabbitmq;
    p.attach_can_stall_session = rabbitmq4;
    p.fails_prefetch_without_detach = classic;
    p.fails_crossing_messages = broker_j || node;
    p.fails_prefetch_on_loss = broker_j || node || artemis || classic;
    p.drops_transactional_outcomes_on_detach = classic;
    p.withholds_rolled_back = classic;
    p.transacts_only_accepted = classic || artemis;
    p.rolls_back_only_accepted = classic || artemis || broker_j;
    p.mixes_transactions = classic;
    p.silence_needs_new_connection = broker_j;
    p.never_completes_links =
        rabbitmq || broker_j || classic || artemis || peer.product.ends_with("-router");
    p.refuses_open_while_stopped = broker_j;
    return p;
}

/// RabbitMQ reads a stream only from a local replica. The condition differs between versions.
bool is_unavailable_on_host(amqp_error const& why) noexcept
{
    return why.description.find("running replica") != std::string::npos;
}

std::string remedy_for(amqp_error const& why)
{
    if (is_container_id_in_use(why))
        return "the peer allows one connection for each container id; give this one its own "
               "connection_options::container_id";
    constexpr std::string_view unknown = "Unknown hostname in connection open: 'vhost:";
    if (auto const& text = why.description; text.starts_with(unknown) && text.ends_with('\''))
        return "vhost is for RabbitMQ; select a virtual host of Broker-J with ?hostname="
               + text.substr(unknown.size(), text.size() - unknown.size() - 1);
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

}  // namespace sluice::client::detail
