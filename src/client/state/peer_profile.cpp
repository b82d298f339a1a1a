// Recognises a peer, and looks its switches up in the table.
#include "client/state/peer_profile.hpp"

#include "client/state/failure_rules.hpp"
#include "client/state/peer_switches.hpp"
#include "client/state/subscription_rules.hpp"

#include <sluice/client/options.hpp>
#include <sluice/engine/workarounds.hpp>

#include <array>
#include <charconv>
#include <cstdlib>

namespace sluice::client::detail {
namespace {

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

unsigned groups_of_product(remote_open const& peer) noexcept
{
    using namespace switches;
    auto const when = [](bool holds, unsigned group) { return holds ? group : 0U; };
    switch (engine::identify_peer(peer.product, peer.version)) {
    case engine::known_peer::sluice: return switches::node;
    case engine::known_peer::broker_j:
        return broker_j | when(predates_empty_transfer_fix(peer.version), broker_j_before_9_2);
    case engine::known_peer::artemis: return artemis;
    case engine::known_peer::activemq_classic: return classic;
    case engine::known_peer::rabbitmq3:
        return switches::rabbitmq | rabbitmq3
               | when(predates_drain_fix(peer.version), rabbitmq3_before_drain_fix);
    case engine::known_peer::rabbitmq4:
        return switches::rabbitmq | rabbitmq4
               | when(predates_free_release(peer.version), rabbitmq4_before_4_3);
    case engine::known_peer::unknown: break;
    }
    return when(peer.product.ends_with("-router"), router);
}

struct switch_rule {
    bool peer_profile::* member = nullptr;
    unsigned peers = 0;
    bool engine::workarounds::* engine_switch = nullptr;
};

/// The table without its texts, which a release build therefore does not contain.
constexpr auto switch_rules = [] {
    std::array<switch_rule, std::size(switches::table)> rules{};
    for (std::size_t i = 0; i < rules.size(); ++i) {
        auto const& row = switches::table[i];
        rules[i] = {row.member, row.peers, row.engine_switch};
    }
    return rules;
}();

/// Lets `./dev mutants --switches` show that a test needs the switch.
void turn_off_switch_under_test([[maybe_unused]] peer_profile& p) noexcept
{
#ifdef SLUICE_SWITCH_TRIALS
    static auto const off = []() -> bool peer_profile::* {
        auto const* const name =
            std::getenv("SLUICE_WITHOUT_SWITCH");  // NOLINT(concurrency-mt-unsafe)
        for (auto const& row : switches::table)
            if (name && row.name == name)
                return row.member;
        return nullptr;
    }();
    if (off)
        p.*off = false;
#endif
}

peer_profile profile_of_groups(unsigned groups, remote_open const& peer) noexcept
{
    if (peer.offers("SHARED-SUBS"))
        groups |= switches::offering_shared_subs;
    peer_profile p;
    auto const needed = engine::workarounds_for(engine::identify_peer(peer.product, peer.version));
    for (auto const& rule : switch_rules)
        p.*rule.member =
            rule.engine_switch ? needed.*rule.engine_switch : (rule.peers & groups) != 0;
    turn_off_switch_under_test(p);
    return p;
}

}  // namespace

bool is_exchange(terminus const& t) noexcept
{
    return t.address.starts_with("/exchange/") || t.address.starts_with("/topic/");
}

peer_profile profile_of(remote_open const& peer) noexcept
{
    return profile_of_groups(groups_of_product(peer), peer);
}

peer_profile profile_of_azure(remote_open const& peer) noexcept
{
    auto const groups = groups_of_product(peer);
    return profile_of_groups(groups == 0 ? unsigned{switches::service_bus} : groups, peer);
}

void set_session_switches(engine::session_options& o, peer_profile const& peer)
{
    // In flight on a short line, where more only delays other messages and answers.
    constexpr std::size_t bytes_in_flight = 1U << 20U;
    o.stream_window_bytes = peer.sends_transfers_after_detach ? 0 : bytes_in_flight;
    o.line_window_bytes = peer.queues_ahead_of_answers ? bytes_in_flight : 0;
}

void set_receiver_switches(engine::link_options& o, receiver_options const& asked,
                           peer_profile const& peer)
{
    o.repeats_drain = peer.answers_drain_early;
    o.drain_needs_window = peer.ends_drain_at_closed_window && !asked.drain_within_window;
}

void set_sender_switches(engine::link_options& o, peer_profile const& peer, bool can_reattach)
{
    o.aborts_by_detach = peer.mishandles_aborted && can_reattach;
    o.separates_presettled = peer.fails_on_mixed_settlement;
    o.keeps_turn = peer.confirms_in_order_of_completion;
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
    // Broker-J checks the right to consume after it has created the subscription's queue.
    if (auto const& text = why.description; why.condition == condition::unauthorized_access
                                            && text.find(": Consumer '") != text.npos
                                            && text.find("on Queue 'qpidsub_") != text.npos)
        return "this queue remains on the broker and collects messages, so delete it; a "
               "subscriber needs a CONSUME rule for the queues qpidsub*";
    if (why.description.find("store cannot accept durable message") != std::string::npos)
        return "this virtual host of Broker-J keeps messages only in memory; give it a store, or "
               "set sender_options::durable = false and send messages that are not durable";
    if (why.description.find("inequivalent arg 'durable' for queue") != std::string::npos)
        return "on RabbitMQ 3, open a queue that exists with the address /amq/queue/NAME";
    if (why.description.ends_with("is not configured for topic support"))  // Artemis
        return remedy_for_queue;
    if (why.description.ends_with("is not configured for queue support"))
        return "the address is a topic; open it with topic_address() or subscribe(), or choose "
               "another name for the queue";
    if (why.description.starts_with("Requested idle timeout of "))  // Broker-J
        return "set idle_timeout to at least 2 s, because the client advertises half of it";
    if (why.description.find("too_many_message_sections") != std::string::npos)  // RabbitMQ 4
        return "write the body in fewer data sections, such as 64 KiB with each write_data()";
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
    if (granted.distribution_mode == "copy" || is_topic(granted))
        return {};
    return "the peer did not grant distribution-mode copy; browsing would delete the messages";
}

bool peer_profile::ignores_subscription(terminus const& asked, terminus const& granted) const
{
    auto const named =
        asked.durable != terminus_durability::none || has_capability(asked, "shared");
    return named && is_topic(asked) && !is_topic(granted)
           && (lacks_subscriptions || !offers_shared_subscriptions) && !is_exchange(asked);
}

}  // namespace sluice::client::detail
