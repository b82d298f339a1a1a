// What a source does with a returned message, and how the client therefore returns one.
#pragma once

#include "client/state/peer_profile.hpp"

#include <sluice/client/options.hpp>

#include <chrono>
#include <cstdint>
#include <optional>

namespace sluice::client::detail {

/// Whether the terminus says that it is a topic. A broker may repeat what it was asked for, or not.
bool is_topic(terminus const& t);
inline bool is_topic(terminus const& asked, terminus const& granted)
{
    return is_topic(asked) || is_topic(granted);
}
/// Whether it is a partition of Event Hubs. Any other address on Azure belongs to Service Bus.
SLUICE_EXPORT bool is_event_hub(std::string_view address);

enum class source_kind : std::uint8_t {
    queue,            ///< also a subscription
    browsed,          ///< the messages are copies
    log,              ///< a stream or a partition
    queue_or_stream,  ///< RabbitMQ has not said which
};

/// What RabbitMQ has answered to the question whether a queue is a stream.
enum class stream_answer : std::uint8_t { none, queue, stream };

/// The parts of a message that decide how it may go back.
struct returned_message {
    bool is_presettled = false;
    bool is_readable = true;
    bool has_group = false;
    bool has_failed_before = false;
    bool is_first_acquirer = false;
    std::optional<std::int64_t> stream_offset{};
};

/// The default describes a queue of an unknown peer.
struct source_profile {
    source_kind kind = source_kind::queue;
    /// A released message is known to reach other receivers.
    bool is_shared = false;
    /// Released messages come again in their order, ahead of those that were never delivered.
    bool keeps_order = false;
    /// A release can count against a delivery limit, and against the length limit of the queue.
    bool counts_release = false;
    /// It may be a kind of queue that deletes, skips or doubles a released message.
    bool release_can_lose = false;
    /// The link's end returns a message more safely than a release does.
    bool returns_by_detach = false;
    bool takes_modified = true;
    /// The outcome `modified` would end the session.
    bool refuses_modified = false;
    bool redelivers_rejected = false;
    /// It is known to be a kind of queue whose drain ends the session.
    bool refuses_drain = false;
    /// The reader wants all its messages back in one step, however long the detach takes.
    bool returns_together = false;

    /// A message keeps its offset when it is sent on to a queue, so the offset counts only until
    /// RabbitMQ has answered.
    bool is_log(returned_message const& m) const noexcept
    {
        return kind == source_kind::log
               || (kind == source_kind::queue_or_stream && m.stream_offset);
    }
    bool redelivers(returned_message const& m) const noexcept
    {
        return !m.is_presettled && kind != source_kind::browsed && !is_log(m);
    }
};

source_profile profile_of(receiver_options const& asked, terminus const& granted,
                          peer_profile const& peer, stream_answer answer);

/// Whether a receiver's stop is a drain instead of an echo. Only a locked message needs one.
bool stops_by_drain(receiver_options const& asked, peer_profile const& peer);

enum class return_cause : std::uint8_t {
    sharing,            ///< the client would let another receiver have it
    requested_sharing,  ///< the same, and the application has set `release_surplus`
    link_end,           ///< it has not failed, and its receiver is about to detach
    reader_end,     ///< it has not failed, and its reader closes while a stand-in holds the queue
    unwanted,       ///< the application has given it up, and its receiver goes on
    failure,        ///< the application has failed to process it
    late_link_end,  ///< as link_end, but the detach waits for a delivery that is in use
};

enum class way_back : std::uint8_t {
    keep,      ///< it stays with the application
    leave,     ///< it stays unsettled, and the peer takes it back at the link's end
    reattach,  ///< the same, and the link detaches and attaches again for that
    release,
    fail,  ///< `modified` with delivery-failed
};

/// Promises:
///  1. Where a release can lose a message or counts against it, the client shares none of its own
///     accord. Where a detach is safer, the link's end releases none, unless it is late and a
///     release loses none.
///  2. Sharing returns only a message that comes again and has no group, and costs it at most one
///     delivery.
///  3. A failure counts as a failed delivery wherever the source can count it. Nothing else does.
///  4. Only sharing keeps a message, and only a link that ends leaves one unsettled.
way_back plan_return(return_cause cause, source_profile const& source,
                     returned_message const& m) noexcept;

/// The receiver of a delivery that an exception has destroyed before it had an outcome.
struct failing_receiver {
    bool is_ending = false;
    bool is_streamed = false;  ///< the body has been read
    bool is_server = false;    ///< a client waits for the outcome
    bool has_locks = false;    ///< the source takes the message back after some time
};

/// How long a failed message may stay unsettled. It then goes back, before the peer ends the
/// session.
constexpr std::chrono::milliseconds unsettled_time_max(peer_profile const& peer) noexcept
{
    return peer.times_out_unsettled ? std::chrono::minutes{20} : std::chrono::milliseconds::max();
}

/// `keep` means that the receiver hands the delivery out again.
///
/// Promises: with any kind of credit and a broker's queue, the exception costs the message no
/// delivery attempt. A receiver that is ending keeps nothing, and counts no failure.
way_back plan_retry(failing_receiver const& link, source_profile const& source) noexcept;

/// Whether a receiver that is ending releases a message that still arrives. Some peers would send
/// it straight back, until the link fails for overruns.
/// @param at_end how it returns its other unseen messages
constexpr bool releases_late_arrival(way_back at_end, peer_profile const& peer) noexcept
{
    return at_end == way_back::release && !peer.resends_without_credit;
}

}  // namespace sluice::client::detail
