// What a message's sections say about its identity, its expiry and its source.
#include "client/api/consumer_source.hpp"

#include "client/driver/transaction_posts.hpp"
#include "client/state/returned_messages.hpp"
#include "codec/lenient_decoding.hpp"

#include <sluice/codec/printable.hpp>

namespace sluice::client::detail {
namespace {

raw_value annotation_of(message_view const& sections, std::string_view name)
{
    return map_reader{sections.message_annotations}.find(name);
}

raw_value encoded_outcome_given(delivery const& d)
{
    auto const& core = delivery_core::of(d);
    delivery_state state;
    if (core.is_transactional() && !decode(core.encoded_outcome(), state))
        return std::get<transactional_state>(state).outcome;
    return core.encoded_outcome();
}

/// For any other source, RabbitMQ 3 declares a transient queue, which fails for a quorum queue.
bool may_be_quorum_queue(receiver_core const& link, consumer_options const& options)
{
    return link.address().starts_with("/amq/queue/")
           || options.receiver.source.durable != terminus_durability::none;
}

bool is_undeliverable_here(raw_value outcome)
{
    delivery_state state;
    auto const* const how = decode(outcome, state) ? nullptr : std::get_if<modified>(&state);
    return how && how->undeliverable_here.value_or(false);
}

}  // namespace

message_view sections_of(delivery const& d) noexcept
{
    message_view out;
    if (decode_leniently(d.body(), out))
        out = {};
    return out;
}

std::string message_label(delivery const& d)
{
    constexpr std::size_t label_max = 128;
    auto const sections = sections_of(d);
    auto const& id = sections.properties.message_id;
    auto const text = as_text(id);
    auto const label = is_null(id)
                           ? std::string{}
                           : printable(text ? std::string{*text} : to_string(id), label_max);
    if (auto const offset = as_integer(annotation_of(sections, "x-stream-offset")))
        return label + (label.empty() ? "" : " ") + "at offset " + std::to_string(*offset);
    return label.empty() ? "without id (delivery " + std::to_string(d.id().value()) + ")" : label;
}

bool can_expire(message_view const& sections) noexcept
{
    auto const& at = sections.properties.absolute_expiry_time;
    return sections.header.ttl || (at && at->milliseconds != 0);
}

/// The time to live counts from the delivery. [3.2.1]
bool has_expired(delivery const& d)
{
    auto const m = sections_of(d);
    auto const waited = read_clock() - delivery_core::of(d).arrived;
    auto const& at = m.properties.absolute_expiry_time;
    return (m.header.ttl && *m.header.ttl != 0 && waited.count() >= *m.header.ttl)
           || (at && at->milliseconds != 0
               && *at <= timestamp::from(std::chrono::system_clock::now()));
}

handling handling_of(delivery const& d)
{
    if (!d.answered() || d.settled())
        return handling::none;
    auto const& transaction = delivery_core::of(d).transaction;
    if (transaction && transaction->result() == transaction_posts::ending::failed)
        return handling::rolled_back;
    auto const given = encoded_outcome_given(d);
    auto const kind = engine::kind_of(given);
    if (kind != outcome_kind::released && kind != outcome_kind::modified)
        return kind == outcome_kind::rejected ? handling::rejected : handling::accepted;
    return is_undeliverable_here(given) || !return_facts_of(d).comes_again() ? handling::refused
                                                                             : handling::returned;
}

bool is_in_undecided_transaction(delivery const& d) noexcept
{
    auto const& transaction = delivery_core::of(d).transaction;
    return transaction && transaction->result() == transaction_posts::ending::undecided;
}

consumer_policy::custody custody_of(delivery const& d)
{
    using custody = consumer_policy::custody;
    auto const is_final = d.answered() && !is_in_undecided_transaction(d);
    auto const done = handling_of(d);
    if (is_final && (done == handling::accepted || done == handling::rejected))
        return custody::consumed;
    if (is_taken_back(d))
        return custody::lost;
    if (auto const facts = return_facts_of(d);
        facts.is_from_log() || facts.source.kind == source_kind::browsed)
        return custody::only_here;
    if (d.settled())
        return custody::presettled;
    return d.answered() ? custody::rolled_back : custody::here;
}

std::string rejection_by_handler(delivery const& d)
{
    auto const given = outcome::from(outcome_kind::rejected, true, encoded_outcome_given(d));
    auto const& reason = given.error().description;
    return "the handler called reject()" + (reason.empty() ? "" : ": " + reason);
}

/// A quorum queue does not sort returned messages, and counts each return. A detach returns all of
/// them in their order, and none comes back to this link to be counted twice.
consumer_source::consumer_source(receiver_core& link, consumer_options const& options)
    : link_{link},
      peer_{profile_of(link.core().remote())},
      peer_is_anonymous_{link.core().remote().product.empty()},
      may_count_unseen_{peer_.hides_quorum_count && may_be_quorum_queue(link, options)},
      shares_{options.receiver.release_surplus != surplus_release::never && !link.streamed()}
{
    if (link.source().profile().counts_release || peer_.counts_release_like_detach)
        link.source().return_by_detach();
}

message_identity consumer_source::identify(delivery const& d, message_view const& sections) const
{
    return identity_of(d.body(), sections, peer_, may_count_unseen_);
}

bool consumer_source::is_releasable(delivery const& d) const
{
    return shares_ && return_facts_of(d).way_for(sharing_cause()) == way_back::release
           && !can_expire(sections_of(d));
}

/// Where the release itself can lose a message, `release_surplus` covers only the surplus.
return_cause consumer_source::sharing_cause() const
{
    return link_.source().profile().release_can_lose ? return_cause::sharing
                                                     : link_.source().surplus_cause();
}

void consumer_source::hand_over(delivery const& d) const
{
    if (peer_.keeps_modified_annotations && link_.source().profile().takes_modified) {
        value_map mark;
        mark[handover_annotation] = true;
        std::ignore = d.try_modify({.delivery_failed = false, .message_annotations = mark});
        return;
    }
    give_back(d, return_cause::link_end);
}

/// Azure Service Bus takes `undeliverable-here` for "defer", and a deferred message does not
/// expire. It annotates each message with the end of its lock.
bool consumer_source::try_refuse(delivery const& d, bool came_back) const
{
    auto const source = link_.source().profile();
    if (d.settled() || source.kind == source_kind::log || source.kind == source_kind::browsed)
        return !d.try_release();
    if (!source.takes_modified || (peer_is_anonymous_ && !came_back)
        || !is_null(annotation_of(sections_of(d), "x-opt-locked-until")))
        return false;
    std::ignore = d.try_modify({.delivery_failed = true, .undeliverable_here = true});
    return true;
}

}  // namespace sluice::client::detail
