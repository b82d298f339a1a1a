// The evidence that two deliveries carry the same message.
#include "client/retries/failure_memory.hpp"

#include "client/state/returned_messages.hpp"
#include "codec/lenient_decoding.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/reader.hpp>

namespace sluice::client::detail {

message_identity identity_of(bytes_view encoded_message, peer_profile const& peer,
                             bool may_count_unseen)
{
    message_view sections;
    if (decode_leniently(encoded_message, sections)) {
        sections = {};
        if (auto rest = encoded_message; decode(rest, sections.header))
            sections.header = {};
    }
    map_reader const annotations{sections.message_annotations};
    message_identity out{.fingerprint = fingerprint_of(encoded_message, false),
                         .delivery_count = sections.header.prior_deliveries(),
                         .has_id = !is_null(sections.properties.message_id)};
    // Other brokers pass on the producer's value, and a stream does not know.
    if (peer.sets_first_acquirer && is_null(annotations.find("x-stream-offset")))
        out.redelivered = !sections.header.is_first_acquirer();
    out.came_before = out.delivery_count > 0
                      || (peer.counts_returned_messages && !sections.header.is_first_acquirer());
    // Of RabbitMQ's queues, only a quorum queue has a delivery limit, and only it adds this count.
    out.return_was_counted =
        out.came_before
        && (may_count_unseen || as_integer(annotations.find("x-delivery-count")).value_or(0) > 0);
    return out;
}

void failure_memory::remember(message_identity const& message, failure_history const& history,
                              clock_time now)
{
    auto const number = next_number_++;
    records_.emplace(number, record{message, history, now});
    index_.insert(key_of(number));
    if (records_.size() > records_max_)
        erase(records_.begin()->first);
}

std::optional<failure_history> failure_memory::recall(message_identity const& message,
                                                      clock_time now)
{
    while (!empty() && now - records_.begin()->second.since > lifetime_)
        erase(records_.begin()->first);
    if (!message.redelivered.value_or(true))
        return std::nullopt;
    // Of the records of equal messages, the one with the nearest count leaves the others usable.
    auto at = index_.upper_bound({message.fingerprint, message.delivery_count, next_number_});
    if (at == index_.begin() || (--at)->fingerprint != message.fingerprint)
        return std::nullopt;
    auto [known, history, since] = records_.at(at->number);
    auto const has_counted = message.delivery_count > known.delivery_count;
    if (!message.has_id && !message.redelivered.has_value() && !has_counted) {
        history.attempts = 0;
        if (history.returns > 0)  // The record stays, because the original must pause too.
            return history;
    }
    erase(at->number);
    return history;
}

void failure_memory::forget(std::uint64_t fingerprint)
{
    auto at = index_.lower_bound({.fingerprint = fingerprint});
    while (at != index_.end() && at->fingerprint == fingerprint) erase((at++)->number);
}

failure_memory::key failure_memory::key_of(std::uint64_t number) const
{
    auto const& [message, history, since] = records_.at(number);
    auto const count = std::uint64_t{message.delivery_count};
    return {message.fingerprint, history.is_rejected ? count + 1 : count, number};
}

void failure_memory::erase(std::uint64_t number)
{
    index_.erase(key_of(number));
    records_.erase(number);
}

}  // namespace sluice::client::detail
