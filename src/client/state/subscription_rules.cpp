// Which sources are durable, and which requests a broker ignores.
#include "client/state/subscription_rules.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/reader.hpp>

#include <algorithm>
#include <array>
#include <tuple>
#include <utility>

namespace sluice::client::detail {
namespace {

constexpr std::string_view topic_prefix = "topic://";

/// Whether Artemis could create a queue of this name for a plain link.
bool may_name_queue(std::string_view address, peer_profile const& peer)
{
    return !address.empty() && address.find_first_of("#*") == address.npos
           && !peer.is_qualified_queue(address) && !address.starts_with(topic_prefix)
           && address != "activemq.management";
}

std::string why_filter_is_ignored(terminus const& asked)
{
    for (map_reader filters{raw_value{asked.filter}}; auto const entry = filters.next();)
        if (!entry->name().starts_with("rabbitmq:"))
            return "this broker does not apply the filter '" + std::string{entry->name()}
                   + "', so every message would arrive; remove it, and route with an exchange";
    return {};
}

/// Broker-J reads the policy only from the node's properties, whatever the standard's default.
void add_delete_on_close(bytes& properties)
{
    value decoded;
    bytes_view in{properties};
    auto const* const map =
        in.empty() || decode(in, decoded) ? nullptr : decoded.get_if<value_map>();
    auto all = map ? *map : value_map{};
    if (all.contains("lifetime-policy"))
        return;
    auto const policy = encoded(delete_on_close{});
    bytes_view policy_in{policy};
    std::ignore = decode(policy_in, all[symbol{"lifetime-policy"}]);
    properties = encoded(value{std::move(all)});
}

/// For a source that is known to be a topic.
std::string why_not_durable(receiver_options const& asked, subscriber_facts const& subscriber,
                            peer_profile const& peer)
{
    auto const& source = asked.source;
    if (peer.expires_subscription_queues && source.expiry_policy != "never")
        return "the subscription would not be durable on this broker without the expiry policy "
               "'never'; use client::subscribe()";
    if (asked.name.empty())
        return "the next run would not find the durable subscription, because its name is "
               "generated; set subscription::name";
    std::string why;
    if (!has_fixed_names(asked, subscriber))
        why = "the next run would not find the durable subscription, because the container id is "
              "generated; set a fixed container_options::id";
    // Nobody else has a generated id, so only a reconnect can steal the link of a global one.
    auto const is_unique =
        subscriber.has_generated_id && has_capability(source, "global") && !subscriber.reconnects;
    if (is_deleted_if_stolen(source, peer) && !subscriber.is_sole && !is_unique)
        why.append(why.empty() ? "" : "; also, ").append(remedy_for_takeover);
    return why;
}

/// A known broker offers SHARED-SUBS in its open, but another peer may wait for the attach.
/// RabbitMQ 4.4 offers it to every client, although only its JMS plugin shares.
bool may_share(remote_attach const* answer, peer_profile const& peer)
{
    if (peer.lacks_subscriptions)
        return false;
    return peer.offers_shared_subscriptions
           || (answer ? answer->offers("SHARED-SUBS") : !peer.infers_topics);
}

bytes with_symbolic_direct_binding(bytes const& filter)
{
    constexpr std::string_view name = "apache.org:legacy-amqp-direct-binding:string";
    value decoded;
    bytes_view in{filter};
    auto const* const map =
        in.empty() || decode(in, decoded) ? nullptr : decoded.get_if<value_map>();
    auto const* const found = map ? map->find(name) : nullptr;
    auto const* const binding = found ? found->get_if<described_value>() : nullptr;
    if (!binding)
        return filter;
    auto changed = *map;
    changed[symbol{name}] =
        described_value{.descriptor = value{symbol{name}}, .content = binding->content};
    return encoded(value{std::move(changed)});
}

}  // namespace

bool has_capability(terminus const& t, std::string_view name)
{
    return std::ranges::count(t.capabilities, name) > 0;
}

bool asks_to_be_kept(terminus const& source)
{
    return source.durable != terminus_durability::none || source.expiry_policy == "never";
}

/// A link to a queue has to be closed, or a peer that resumes links would reserve its messages.
bool is_durable_subscription(receiver_options const& asked, terminus const& granted,
                             peer_profile const& peer)
{
    auto const& source = asked.source;
    auto const is_queue = has_capability(source, "queue") || has_capability(granted, "queue");
    if (is_queue && !is_topic(source, granted) && !source.dynamic)
        return false;
    if (source.durable != terminus_durability::none && source.expiry_policy == "never")
        return true;
    return asks_to_be_kept(source) && (is_topic(source, granted) || peer.infers_topics)
           && !asked.name.empty() && !source.dynamic;
}

bool is_deleted_if_stolen(terminus const& source, peer_profile const& peer)
{
    return peer.unsubscribes_stolen_links && source.expiry_policy == "never" && !source.dynamic;
}

bool keeps_messages(receiver_options const& asked, terminus const& granted,
                    peer_profile const& peer)
{
    if (is_topic(asked.source, granted))
        return is_durable_subscription(asked, granted, peer);
    return has_capability(granted, "queue");
}

bool is_plain_subscription(terminus const& asked, terminus const& granted)
{
    return is_topic(granted) && !has_capability(asked, "shared") && !asks_to_be_kept(asked);
}

bool redelivers_after_end(terminus const& asked, terminus const& granted, bool unsubscribes,
                          peer_profile const& peer)
{
    if (is_topic(asked, granted))
        return has_capability(asked, "shared") || peer.is_qualified_queue(asked.address)
               || (asks_to_be_kept(asked) && !unsubscribes);
    return asked.distribution_mode != "copy" && !asked.dynamic;
}

bool may_have_routing_keys(receiver_options const& asked)
{
    return !asked.name.empty() || is_topic(asked.source) || is_exchange(asked.source);
}

bool may_reach(std::string_view target, std::string_view topic, bool has_routing_keys) noexcept
{
    auto const node = [&](std::string_view address) {
        return has_routing_keys ? address.substr(0, address.find('/')) : address;
    };
    return target.empty() || node(target) == node(topic);
}

/// A subscription is known by its name, on any topic. The receivers of a shared one have names that
/// differ only after a bar.
std::string source_identity(std::string const& address, std::string const& link_name, bool is_topic)
{
    return is_topic ? link_name.substr(0, link_name.find('|')) + '\0' : address;
}

bool asks_to_be_sole(connection_options const& options)
{
    return std::ranges::count(options.desired_capabilities, "sole-connection-for-container") > 0;
}

bool excludes_second_connection(connection_options const& options)
{
    map_reader const properties{raw_value{options.properties}};
    return asks_to_be_sole(options)
           && as_integer(properties.find("sole-connection-enforcement-policy")).value_or(0) == 0;
}

bool is_sole(connection_options const& options, peer_profile const& peer)
{
    return peer.refuses_second_connection || asks_to_be_sole(options);
}

bool has_own_durable_queue(receiver_options const& asked, peer_profile const& peer)
{
    auto const& source = asked.source;
    return is_durable_subscription(asked, {}, {}) && source.durable != terminus_durability::none
           && is_topic(source) && !peer.is_qualified_queue(source.address);
}

bool may_double_queue(terminus const& source, bool has_link_name, peer_profile const& peer)
{
    if (source.dynamic)
        return peer.keeps_dynamic_nodes && !has_link_name;
    return peer.expires_subscription_queues && source.expiry_policy == "link-detach"
           && !has_capability(source, "shared");
}

bool can_stall_session(terminus const& source, peer_profile const& peer) noexcept
{
    return peer.attach_can_stall_session && !source.dynamic;
}

bool may_become_topic(terminus const& node, peer_profile const& peer)
{
    constexpr std::array kinds{"queue", "topic", "temporary-queue", "temporary-topic", "shared"};
    return peer.creates_topics_by_default && may_name_queue(node.address, peer)
           && std::ranges::none_of(kinds, [&](auto kind) { return has_capability(node, kind); });
}

bool may_bypass_queue(terminus const& target, peer_profile const& peer)
{
    return peer.adds_topic_to_queue && is_topic(target) && may_name_queue(target.address, peer);
}

unsubscribe_proof proof_of_unsubscribe(receiver_options const& asked, terminus const& granted,
                                       peer_profile const& peer)
{
    if (!is_durable_subscription(asked, granted, peer))
        return unsubscribe_proof::none;
    if (!peer.confirms_any_unsubscribe)
        return unsubscribe_proof::detach;
    return peer.is_qualified_queue(asked.source.address) ? unsubscribe_proof::none
                                                         : unsubscribe_proof::lookup;
}

bool may_hide_messages(terminus const& asked, receiving_counters const& seen,
                       peer_profile const& peer)
{
    constexpr std::uint64_t browser_page = 400;  // Classic's default maxBrowsePageSize
    if (!peer.reads_only_first_page || is_topic(asked) || asked.address.starts_with(topic_prefix))
        return false;
    return map_reader{raw_value{asked.filter}}.next()
           || (asked.distribution_mode == "copy" && seen.messages == browser_page);
}

terminus node_for(peer_profile const& peer, terminus asked)
{
    auto& address = asked.address;
    if (address.empty())
        return asked;
    if (peer.needs_topic_prefix && is_topic(asked) && address.find("://") == address.npos)
        address.insert(0, topic_prefix);
    if (peer.declares_transient_queues && asked.durable == terminus_durability::none
        && (!address.starts_with('/') || address.starts_with("/queue/")))
        asked.durable = terminus_durability::configuration;
    return asked;
}

terminus source_for(peer_profile const& peer, terminus asked)
{
    if (peer.expires_subscription_queues && asked.expiry_policy == "session-end" && !asked.dynamic)
        asked.expiry_policy = "link-detach";
    if (peer.needs_symbolic_direct_binding)
        asked.filter = with_symbolic_direct_binding(asked.filter);
    if (peer.needs_temporary_queue_capability && asked.dynamic && asked.capabilities.empty())
        asked.capabilities.emplace_back("temporary-queue");
    if (peer.keeps_dynamic_nodes && asked.dynamic && !asks_to_be_kept(asked))
        add_delete_on_close(asked.dynamic_node_properties);
    return node_for(peer, std::move(asked));
}

std::string why_no_topic(terminus const& asked, peer_profile const& peer)
{
    if (!is_topic(asked) || asked.address.empty())
        return {};
    std::string const effect = "this broker treats the address as a queue, so each message would "
                               "reach only one receiver; ";
    if (peer.needs_topic_prefix && asked.address.starts_with("queue://"))
        return effect + "for a topic, remove 'queue://'";
    if (peer.lacks_subscriptions && !is_exchange(asked)
        && !asked.address.starts_with("/exchanges/"))
        return effect + "send to an exchange, and declare and bind a queue for each subscriber";
    return {};
}

bool has_fixed_names(receiver_options const& asked, subscriber_facts const& subscriber)
{
    return !asked.name.empty()
           && (!subscriber.has_generated_id || has_capability(asked.source, "global"));
}

std::string why_unmet(receiver_options const& asked, remote_attach const* answer,
                      subscriber_facts const& subscriber, peer_profile const& peer)
{
    auto const& source = asked.source;
    auto const grants_topic = answer && is_topic(answer->source);
    if (auto why = peer.ignores_filters ? why_filter_is_ignored(source) : ""; !why.empty())
        return why;
    if (auto why = why_no_topic(source, peer); !why.empty())
        return why;
    if (is_topic(source) && answer && has_capability(answer->source, "queue") && !grants_topic)
        return "the address is a queue and not a topic, so each message would reach only one "
               "receiver; subscribe to a topic, or open the queue without the capability 'topic'";
    if (peer.lacks_subscriptions && is_exchange(source) && asks_to_be_kept(source))
        return "a subscription is not durable on this broker, so it would miss the messages "
               "between two runs; declare a queue and bind it to the exchange";
    if (has_capability(source, "shared") && !may_share(answer, peer))
        return "this broker has no shared subscriptions, so each receiver would get every "
               "message; let the receivers share a queue";
    auto const reads_topic =
        is_topic(source) || grants_topic || subscriber.has_found_topic
        || (peer.needs_topic_prefix && source.address.starts_with(topic_prefix));
    auto const names_queue = source.dynamic || peer.is_qualified_queue(source.address);
    if (reads_topic && !names_queue && has_capability(source, "shared") && asked.name.empty())
        return "the subscription would not be shared, because each receiver generates its own "
               "name for it; set subscription::name";
    return reads_topic && !names_queue
                   && is_durable_subscription(asked, {.capabilities = {"topic"}}, peer)
               ? why_not_durable(asked, subscriber, peer)
               : std::string{};
}

}  // namespace sluice::client::detail
