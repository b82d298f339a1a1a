// The profile of a source, and the way back for each cause.
#include "client/state/source_profile.hpp"

#include <boost/algorithm/string/predicate.hpp>

#include <algorithm>
#include <cstdlib>
#include <locale>

namespace sluice::client::detail {
namespace {

bool has_one_reader(terminus const& t)
{
    return t.dynamic || t.distribution_mode == "copy" || is_exchange(t) || is_topic(t);
}

/// RabbitMQ 3 declares the queue of any other address, and only a classic queue can be transient.
bool names_classic_queue(terminus const& t)
{
    return !t.address.starts_with("/amq/queue/") && t.durable == terminus_durability::none;
}

source_kind kind_of_source(receiver_options const& asked, peer_profile const& peer,
                           stream_answer answer)
{
    auto const& source = asked.source;
    if (answer == stream_answer::stream || !asked.position_annotation.empty()
        || is_event_hub(source.address))
        return source_kind::log;
    if (source.distribution_mode == "copy" && !is_topic(source) && !is_exchange(source))
        return source_kind::browsed;
    auto const may_be_stream = peer.annotates_stream_offsets && answer == stream_answer::none
                               && !source.dynamic && !is_exchange(source);
    return may_be_stream ? source_kind::queue_or_stream : source_kind::queue;
}

bool can_share(source_profile const& source, returned_message const& m) noexcept
{
    return source.is_shared && source.redelivers(m) && m.is_readable && !m.has_group
           && !m.has_failed_before && (!source.counts_release || m.is_first_acquirer);
}

}  // namespace

bool is_topic(terminus const& t) { return std::ranges::count(t.capabilities, "topic") > 0; }

bool is_event_hub(std::string_view address)
{
    return boost::algorithm::icontains(address, "/ConsumerGroups/", std::locale::classic());
}

source_profile profile_of(receiver_options const& asked, terminus const& granted,
                          peer_profile const& peer, stream_answer answer)
{
    auto const kind = kind_of_source(asked, peer, answer);
    auto const lists_modified = std::ranges::count(granted.outcomes, "amqp:modified:list") > 0;
    auto const is_shared = peer.requeues_released && kind != source_kind::log
                           && !has_one_reader(asked.source) && !has_one_reader(granted);
    return {.kind = kind,
            .is_shared = is_shared,
            .keeps_order = peer.keeps_order_of_released,
            .counts_release = peer.counts_returned_messages,
            .release_can_lose = peer.may_skip_released || peer.may_delete_released,
            .returns_by_detach = peer.may_delete_released || peer.counts_release_like_detach,
            .takes_modified = !peer.mishandles_modified
                              && (lists_modified || granted.outcomes.empty()
                                  || peer.omits_modified_from_outcomes),
            .refuses_modified = peer.mishandles_modified && !lists_modified,
            .redelivers_rejected = peer.redelivers_rejected,
            .refuses_drain = peer.fails_on_drain && names_classic_queue(asked.source)};
}

bool stops_by_drain(receiver_options const& asked, peer_profile const& peer)
{
    auto const& address = asked.source.address;
    return peer.keeps_locks_of_ended_links && asked.snd_settle_mode != sender_settle_mode::settled
           && address != "$cbs" && !address.ends_with("$management")
           && kind_of_source(asked, peer, stream_answer::none) == source_kind::queue;
}

way_back plan_return(return_cause cause, source_profile const& source,
                     returned_message const& m) noexcept
{
    using enum way_back;
    switch (cause) {
    case return_cause::sharing:
        return !source.release_can_lose && !source.counts_release && can_share(source, m) ? release
                                                                                          : keep;
    case return_cause::requested_sharing: return can_share(source, m) ? release : keep;
    case return_cause::link_end: return source.returns_by_detach ? leave : release;
    case return_cause::late_link_end:
        return source.returns_together || (source.returns_by_detach && source.release_can_lose)
                   ? leave
                   : release;
    case return_cause::reader_end:
        return source.release_can_lose && source.returns_by_detach && source.is_shared ? reattach
                                                                                       : release;
    case return_cause::unwanted: return release;
    case return_cause::failure: return source.takes_modified ? fail : release;
    }
    std::abort();
}

way_back plan_retry(failing_receiver const& link, source_profile const& source) noexcept
{
    if (link.is_ending)
        return plan_return(return_cause::link_end, source, {});
    if (!link.is_streamed && !link.is_server && !link.has_locks)
        return way_back::keep;
    return plan_return(return_cause::failure, source, {});
}

}  // namespace sluice::client::detail
