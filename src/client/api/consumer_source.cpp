// What a message's sections say about its identity, its expiry and its source.
#include "client/api/consumer_source.hpp"

#include "client/driver/transaction_posts.hpp"
#include "codec/lenient_decoding.hpp"

namespace sluice::client::detail {
namespace {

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

std::string message_label(delivery const& d) { return delivery_core::of(d).label(); }

/// The time to live counts from the delivery, so it needs no common clock. [3.2.1]
bool has_expired(delivery const& d)
{
    auto const ttl = sections_of(d).header.ttl.value_or(0);
    if (ttl == 0 || (read_clock() - delivery_core::of(d).arrived).count() < ttl)
        return false;
    auto& from = *delivery_core::of(d).link;
    return !profile_of(from.core().remote()).redelivers_expired
           || from.source().profile().kind != source_kind::queue;
}

void skip_expired(delivery const& d)
{
    auto& from = *delivery_core::of(d).link;
    from.core().container().log()->write(
        log_level::warning, "expired messages",
        from.refers_to() + ", message " + message_label(d)
            + ": it has expired while it waited here, so it is skipped; to process "
              "such messages, turn skip_expired off");
    std::ignore = d.try_release();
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
    if (is_undeliverable_here(given) || !return_facts_of(d).comes_again())
        return handling::refused;
    return kind == outcome_kind::released ? handling::released : handling::modified;
}

bool is_in_undecided_transaction(delivery const& d) noexcept
{
    auto const& transaction = delivery_core::of(d).transaction;
    return transaction && transaction->result() == transaction_posts::ending::undecided;
}

custody custody_of(delivery const& d)
{
    auto const is_final = d.answered() && !is_in_undecided_transaction(d);
    auto const done = handling_of(d);
    if (is_final && (done == handling::accepted || done == handling::rejected))
        return custody::consumed;
    if (is_taken_back(d))
        return delivery_core::of(d).withdrawn ? custody::withdrawn : custody::lost;
    if (auto const facts = return_facts_of(d);
        facts.is_from_log() || facts.source.kind == source_kind::browsed)
        return custody::in_log;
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
    : peer_{profile_of(link.core().remote())},
      may_count_unseen_{peer_.hides_quorum_count && may_be_quorum_queue(link, options)}
{
    if (link.source().profile().counts_release || peer_.counts_release_like_detach)
        link.source().return_by_detach();
}

/// A broker can redeliver before it has answered a failed commit. Equal messages without ids are
/// then told apart by the signs of a redelivery.
bool consumer_source::repeats(delivery const& running, message_identity const& arrived) const
{
    // Another worker may be giving the outcome, which is readable only once it is stated.
    auto const is_stated = delivery_core::of(running).stated != outcome_kind::none;
    auto const done = is_stated ? handling_of(running) : handling::none;
    auto const has_left =
        done == handling::released || done == handling::modified || done == handling::rolled_back
        || delivery_core::of(running).withdrawn
        || (is_stated && is_in_undecided_transaction(running) && arrived.came_before);
    return has_left && arrived.redelivered.value_or(true)
           && identify(running).fingerprint == arrived.fingerprint;
}

}  // namespace sluice::client::detail
