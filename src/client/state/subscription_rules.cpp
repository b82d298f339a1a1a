// Which sources are durable, and which requests a broker ignores.
#include "client/state/subscription_rules.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/reader.hpp>
#include <sluice/codec/writer.hpp>

#include <algorithm>
#include <utility>

namespace sluice::client::detail {
namespace {

std::string ignored_filter_warning(terminus const& asked)
{
    for (map_reader filters{raw_value{asked.filter}}; auto const entry = filters.next();)
        if (!entry->name().starts_with("rabbitmq:"))
            return "this broker confirms the filter '" + std::string{entry->name()}
                   + "' but does not apply it, so every message arrives";
    return {};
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
    if (source.durable != terminus_durability::none && source.expiry_policy == "never")
        return true;
    auto const may_be_topic = has_capability(source, "topic") || has_capability(granted, "topic")
                              || (peer.infers_topics && !has_capability(source, "queue"));
    return asks_to_be_kept(source) && may_be_topic && !asked.name.empty() && !source.dynamic;
}

bool is_deleted_if_stolen(terminus const& source, peer_profile const& peer)
{
    return peer.unsubscribes_stolen_links && source.expiry_policy == "never" && !source.dynamic;
}

bool keeps_messages(receiver_options const& asked, terminus const& granted,
                    peer_profile const& peer)
{
    if (has_capability(granted, "topic") || has_capability(asked.source, "topic"))
        return is_durable_subscription(asked, granted, peer);
    return has_capability(granted, "queue");
}

bool is_plain_subscription(terminus const& asked, terminus const& granted)
{
    return has_capability(granted, "topic") && !has_capability(asked, "shared")
           && !asks_to_be_kept(asked);
}

bool redelivers_after_end(terminus const& asked, terminus const& granted, bool unsubscribes)
{
    if (has_capability(asked, "topic") || has_capability(granted, "topic"))
        return has_capability(asked, "shared") || asked.address.find("::") != std::string::npos
               || (asks_to_be_kept(asked) && !unsubscribes);
    return asked.distribution_mode != "copy" && !asked.dynamic;
}

bool may_have_routing_keys(receiver_options const& asked)
{
    return !asked.name.empty() || has_capability(asked.source, "topic")
           || is_exchange(asked.source);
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

bool is_sole(connection_options const& options, peer_profile const& peer)
{
    return peer.refuses_second_connection || asks_to_be_sole(options);
}

bool has_own_durable_queue(receiver_options const& asked)
{
    auto const& source = asked.source;
    return is_durable_subscription(asked, {}, {}) && source.durable != terminus_durability::none
           && has_capability(source, "topic") && source.address.find("::") == std::string::npos;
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

void make_temporary(terminus& source, peer_profile const& peer)
{
    if (peer.needs_temporary_queue_capability && source.capabilities.empty())
        source.capabilities.emplace_back("temporary-queue");
    if (peer.keeps_dynamic_nodes && source.dynamic_node_properties.empty()) {
        auto const policy = encoded(delete_on_close{});
        map_writer{source.dynamic_node_properties}
            .add(symbol{"lifetime-policy"}, raw_value{policy})
            .finish();
    }
}

terminus source_for(peer_profile const& peer, terminus asked)
{
    if (peer.expires_subscription_queues && asked.expiry_policy == "session-end" && !asked.dynamic)
        asked.expiry_policy = "link-detach";
    if (peer.needs_symbolic_direct_binding)
        asked.filter = with_symbolic_direct_binding(asked.filter);
    return asked;
}

std::string topic_warning(terminus const& asked, remote_open const& peer)
{
    if (!has_capability(asked, "topic") || asked.address.empty())
        return {};
    std::string const effect =
        "this broker treats the address as a queue, so each message reaches only one receiver; ";
    auto const* const stated = peer.properties.find("topic-prefix");
    std::string const prefix{stated ? stated->text().value_or("") : ""};
    if (asked.address.find(prefix) == std::string::npos)
        return effect + "for a topic, use '" + prefix + asked.address + "'";
    if (profile_of(peer).lacks_subscriptions && !is_exchange(asked)
        && !asked.address.starts_with("/exchanges/"))
        return effect + "send to an exchange, and declare and bind a queue for each subscriber";
    return {};
}

std::string source_warning(terminus const& asked, remote_attach const& answer,
                           remote_open const& peer)
{
    auto const profile = profile_of(peer);
    std::string all;
    auto const add = [&](std::string const& text) {
        all += (all.empty() || text.empty() ? "" : "; also, ") + text;
    };
    if (profile.ignores_filters)
        add(ignored_filter_warning(asked));
    if (auto const as_queue = topic_warning(asked, peer); !as_queue.empty()) {
        add(as_queue);
        return all;
    }
    if (has_capability(asked, "topic") && has_capability(answer.source, "queue"))
        add("the address is a queue and not a topic, so each message reaches only one receiver");
    if (profile.lacks_subscriptions && is_exchange(asked) && asks_to_be_kept(asked))
        add("the subscription is not durable on this broker, so its messages are lost whenever "
            "the receiver is away; declare a queue and bind it to the exchange");
    if (profile.expires_subscription_queues && has_capability(answer.source, "topic")
        && asks_to_be_kept(asked) && asked.expiry_policy != "never")
        add("the subscription is not durable on this broker without the expiry policy 'never'; "
            "use client::subscribe()");
    if (has_capability(asked, "shared") && !profile.offers_shared_subscriptions
        && !answer.offers("SHARED-SUBS"))
        add("this broker has no shared subscriptions, so each receiver gets every message; let "
            "the receivers share a queue");
    return all;
}

}  // namespace sluice::client::detail
