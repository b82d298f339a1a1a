// What a message's sections say about its identity, its expiry and its source.
#include "client/api/consumer_source.hpp"

#include "client/driver/stream_probe.hpp"
#include "codec/lenient_decoding.hpp"

#include <sluice/codec/printable.hpp>

#include <boost/algorithm/string/predicate.hpp>
#include <boost/container_hash/hash.hpp>

namespace sluice::client::detail {
namespace {

raw_value annotation_of(message_view const& sections, std::string_view name)
{
    return map_reader{sections.message_annotations}.find(name);
}

/// A log, a partition of an event hub, or a queue that is browsed.
bool never_redelivers(receiver_options const& options)
{
    auto const& source = options.source;
    return !options.position_annotation.empty()
           || boost::algorithm::icontains(source.address, "/ConsumerGroups/")
           || (source.distribution_mode == "copy"
               && std::ranges::count(source.capabilities, "topic") == 0);
}

std::uint64_t fingerprint_of(delivery const& d, message_view const& sections)
{
    auto const hash = [](bytes_view part) {
        return std::hash<std::string_view>{}(sluice::detail::as_chars(part));
    };
    auto const& id = sections.properties.message_id;
    if (sections.body == body_kind::none && is_null(id)) {
        // It may be malformed. A redelivery changes the header, so skip that.
        auto rest = d.body();
        sluice::header skipped;
        return hash(decode(rest, skipped) ? d.body() : rest);
    }
    auto sum = hash(encoded(sections.properties));
    boost::hash_combine(sum, hash(sections.application_properties.encoded));
    boost::hash_combine(sum, hash(sections.encoded_body));
    return sum;
}

raw_value encoded_outcome_given(delivery const& d)
{
    auto const& core = delivery_core::of(d);
    delivery_state state;
    if (core.is_transactional() && !decode(core.encoded_outcome(), state))
        return std::get<transactional_state>(state).outcome;
    return core.encoded_outcome();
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

outcome_kind outcome_given(delivery const& d)
{
    return d.answered() && !d.settled() ? engine::kind_of(encoded_outcome_given(d))
                                        : outcome_kind::none;
}

std::string rejection_by_handler(delivery const& d)
{
    auto const given = outcome::from(outcome_kind::rejected, true, encoded_outcome_given(d));
    auto const& reason = given.error().description;
    return "the handler called reject()" + (reason.empty() ? "" : ": " + reason);
}

consumer_source::consumer_source(receiver_core& link, receiver_options const& options)
    : link_{link},
      address_{options.source.address},
      peer_{profile_of(link.core().remote())},
      peer_is_anonymous_{link.core().remote().product.empty()},
      modifies_{link.source().profile().takes_modified},
      is_log_{never_redelivers(options)}
{
}

message_identity consumer_source::identify(delivery const& d, message_view const& sections) const
{
    message_identity out{.fingerprint = fingerprint_of(d, sections),
                         .has_id = !is_null(sections.properties.message_id),
                         .delivery_count = sections.header.prior_deliveries()};
    // Other brokers pass on the producer's value, and a stream does not know.
    if (peer_.sets_first_acquirer && is_null(annotation_of(sections, "x-stream-offset")))
        out.redelivered = !sections.header.is_first_acquirer();
    return out;
}

consumer_policy::custody consumer_source::custody_of(delivery const& d,
                                                     message_view const& sections) const
{
    using enum consumer_policy::custody;
    auto const given = outcome_given(d);
    if ((given == outcome_kind::accepted || given == outcome_kind::rejected)
        && !delivery_core::of(d).is_transactional())
        return consumed;
    if (is_taken_back(d))
        return lost;
    if (d.settled() || is_log_ || is_from_stream(sections))
        return only_here;
    return d.answered() ? rolled_back : here;
}

/// A message keeps its offset when it is sent on to a queue, so the broker is asked once. Until it
/// answers, the safe assumption is a stream.
bool consumer_source::is_from_stream(message_view const& sections) const
{
    if (!peer_.annotates_stream_offsets || is_null(annotation_of(sections, "x-stream-offset")))
        return false;
    auto known = queue_kind::unknown;
    if (kind_->compare_exchange_strong(known, queue_kind::stream) && peer_.has_management_node
        && (address_.starts_with("/queues/") || !address_.starts_with('/'))) {
        auto answered = [kind = kind_](std::error_code code, failure_ptr const&, bool is_stream) {
            if (!code && !is_stream)
                *kind = queue_kind::queue;
        };
        probe_for_stream(*link_.session(), address_, link_.timeout(), nullptr,
                         continue_with<bool>(std::move(answered)));
    }
    return known != queue_kind::queue;
}

void consumer_source::give_back(delivery const& d) const
{
    // Broker-J counts `modified` as it does `rejected`, though its source does not list it. A
    // release would never reach its delivery limit.
    std::ignore = modifies_ || redelivers_rejected() ? d.try_modify({.delivery_failed = true})
                                                     : d.try_release();
}

/// Azure Service Bus takes `undeliverable-here` for "defer", and a deferred message does not
/// expire. It annotates each message with the end of its lock.
bool consumer_source::try_refuse(delivery const& d, bool came_back) const
{
    if (d.settled() || is_log_)
        return !d.try_release();
    if (!modifies_ || (peer_is_anonymous_ && !came_back)
        || !is_null(annotation_of(sections_of(d), "x-opt-locked-until")))
        return false;
    std::ignore = d.try_modify({.delivery_failed = true, .undeliverable_here = true});
    return true;
}

}  // namespace sluice::client::detail
