// What the client knows about a peer's behaviour, computed from its open.
#pragma once

#include <sluice/client/error.hpp>
#include <sluice/client/remote.hpp>
#include <sluice/export.hpp>

#include <string>
#include <string_view>

namespace sluice::client::detail {

/// The default describes a peer that follows the standard. Members are named for a behaviour, and
/// only profile_of() knows which product has it.
struct peer_profile {
    // ---- connections

    /// It answers HTTP-like requests on a link pair to `/management`, and has native streams.
    bool has_management_node = false;
    /// It repeats an attach in its answer even if that exceeds this side's max-frame-size.
    bool overruns_frame_size = false;
    /// At the end of a session it drops the frames that it has yet to write, also its answers.
    /// At a close it also drops the transfers that it has yet to process.
    bool drops_frames_at_end = false;
    /// It can stop answering if a session's end comes before it has detached a receiver that has
    /// unsettled messages.
    bool fails_on_end_with_detach = false;
    /// Transfers that wait for the session window follow their link's detach. [2.6.6]
    bool sends_transfers_after_detach = false;

    // ---- sources

    bool offers_shared_subscriptions = false;
    /// It has queues and exchanges, and at most repeats a request for a topic or a subscription.
    bool lacks_subscriptions = false;
    /// A receiver can get a subscription without the capability `topic`.
    bool infers_topics = false;
    /// A subscription's queue follows the expiry policy of the link that created it. With
    /// `session-end` it outlives that link, and then ends although other receivers use it.
    bool expires_subscription_queues = false;
    /// It deletes a durable subscription if a second connection attaches the same link.
    bool unsubscribes_stolen_links = false;
    /// After a detach that neither closes nor has an error, the link's unsettled messages stay
    /// locked until the session ends, although the link cannot be resumed.
    bool locks_messages_after_detach = false;
    /// Without a lifetime policy, a dynamic node stays until its connection ends. With
    /// `delete-on-close` it stays for ever, if its link has taken the name of an earlier one.
    bool keeps_dynamic_nodes = false;
    /// It repeats every filter in its attach, but applies no selector or binding.
    bool ignores_filters = false;
    /// It does not know the numeric descriptor of a direct binding.
    bool needs_symbolic_direct_binding = false;
    /// It echoes the distribution mode `copy` and still removes the messages from a queue.
    bool consumes_when_browsing = false;
    /// It creates a dynamic source only with the capability `temporary-queue`.
    bool needs_temporary_queue_capability = false;
    /// A message from a stream has the annotation `x-stream-offset`.
    bool annotates_stream_offsets = false;
    /// The header of a message from a queue has `first-acquirer` exactly at its first delivery.
    bool sets_first_acquirer = false;
    /// Selectors and browsers see only the start of a queue.
    bool reads_only_first_page = false;

    // ---- targets

    /// Without the capability `queue`, a new address is a topic, which drops unrouted messages.
    bool creates_topics_by_default = false;
    /// It accepts and drops a message whose `_AMQ_DUPL_ID` it has seen, except in a transaction.
    bool drops_duplicates_silently = false;
    /// It accepts and drops a message that it cannot route.
    bool accepts_unroutable = false;
    /// Unless the sender's source lists `rejected`, it refuses a message by detaching the link and
    /// rolling back the transaction.
    bool rejects_only_if_listed = false;
    /// When it dead-letters a large message without a header or properties, it loses the message.
    bool needs_header_on_large_message = false;

    // ---- transfers and credit

    /// It delivers the part of an aborted message, or answers no later one on the link.
    bool mishandles_aborted = false;
    /// It fails on a transfer without a payload, such as the last of a streamed body.
    bool refuses_empty_transfer = false;
    /// It is known to complete a drain, so the client may start one of its own accord.
    bool completes_drains = false;
    /// It ends the session for the drain of a classic queue.
    bool fails_on_drain = false;
    /// It answers a drain before it has written its deliveries, and then stops writing them.
    bool answers_drain_early = false;
    /// It can answer a drain after the session has ended, on channel 65535.
    bool answers_drain_after_end = false;
    /// It can send beyond its credit if that changes while deliveries are in flight.
    bool overruns_credit = false;
    /// It ignores a flow's delivery-count, so deliveries in flight come on top of the new credit.
    bool ignores_delivery_count = false;
    /// It reads no further messages from disk while a queue's unsettled ones exceed a size.
    bool limits_unsettled_bytes = false;
    /// A link's flow that reopens the session window restarts only that link.
    bool needs_session_flow_to_resume = false;
    /// It drops the connection if it reads a presettled and an unsettled delivery of one link
    /// together, with no flow between them.
    bool fails_on_mixed_settlement = false;

    // ---- outcomes

    /// It is known to offer a released message to all receivers of its queue. A router or a server
    /// may instead take `released` as the final outcome.
    bool requeues_released = false;
    /// Released messages come again in their order, ahead of those that were never delivered.
    bool keeps_order_of_released = false;
    /// On a non-destructive queue, a receiver does not get a released message again.
    bool may_skip_released = false;
    /// A release deletes a message from a last-value queue, and doubles it on a non-destructive
    /// one. A detach returns it safely, and counts no delivery.
    bool may_delete_released = false;
    /// For the outcome `modified` it ends the session or, if its source lists that outcome, may
    /// drop the message.
    bool mishandles_modified = false;
    /// It redelivers a message with the annotations of its `modified` outcome, and counts no
    /// delivery without delivery-failed.
    bool keeps_modified_annotations = false;
    /// After a release or an orderly detach, a message comes again as if for the first time.
    bool hides_redelivery = false;
    /// It stops serving a link if a delivery gets its outcome before its last frame.
    bool fails_on_early_outcome = false;
    /// It takes `rejected` for a failed delivery, and delivers the message again at once.
    bool redelivers_rejected = false;
    /// It takes `modified` whatever outcomes its source lists.
    bool omits_modified_from_outcomes = false;
    /// Every returned message counts against a delivery limit, even one that was only prefetched.
    bool counts_returned_messages = false;
    /// A redelivery from a quorum queue looks like one from a queue without a delivery limit.
    bool hides_quorum_count = false;
    /// A release and a detach count alike, and a message that is released just before a detach can
    /// come to the same link again and count twice.
    bool counts_release_like_detach = false;
    /// It counts every unsettled message as a failed delivery if a session ends before its
    /// receivers.
    bool fails_prefetch_without_detach = false;
    /// It counts a message that crosses the end of its link as a failed delivery. It answers a flow
    /// with `echo`, so the link can be stopped first.
    bool fails_crossing_messages = false;
    /// It counts every unsettled message as a failed delivery if the connection is lost.
    bool fails_prefetch_on_loss = false;
    /// A commit leaves out the outcomes that were given on a link that has detached since.
    bool drops_transactional_outcomes_on_detach = false;
    /// After a rollback on another session, it redelivers only with the link's next delivery,
    /// outcome or drain.
    bool withholds_rolled_back = false;
    /// It ignores every outcome in a transaction except `accepted`, and keeps the message locked.
    bool transacts_only_accepted = false;
    /// A rollback returns only the messages that were accepted, and keeps the others locked.
    bool rolls_back_only_accepted = false;
    /// A discharge applies to the settlements of all open transactions.
    bool mixes_transactions = false;

    // ---- link recovery

    bool refuses_unsettled_maps = false;
    /// It ends the whole session to refuse some attaches and messages. It has no transactions, so
    /// a link may move to a session of its own.
    bool ends_session_to_refuse = false;
    /// It serves nothing else on a session while an attach waits for a queue whose node is down.
    bool attach_can_stall_session = false;
    /// It never answers an attach that crosses the end of the link's previous connection.
    bool silence_needs_new_connection = false;
    /// Its sources have no last message, so a closing detach without an error is an interruption.
    bool never_completes_links = false;
    /// It refuses an open for a stopped virtual host as it does for a missing or forbidden one.
    bool refuses_open_while_stopped = false;

    /// Why a receiver that asked to browse would consume instead; empty if it would not.
    std::string why_browsing_consumes(terminus const& asked, terminus const& granted) const;
    /// Whether it answered a durable or shared subscription with a plain queue.
    bool ignores_subscription(terminus const& asked, terminus const& granted) const;
};

/// Exported for the `sluice` command.
SLUICE_EXPORT peer_profile profile_of(remote_open const& peer) noexcept;

/// A receiver from a RabbitMQ 3 exchange has a private queue.
bool is_exchange(terminus const& t) noexcept;

/// Whether an attach was refused only because this host of a cluster cannot serve the node now.
bool is_unavailable_on_host(amqp_error const& why) noexcept;

/// What to do about a broker's error that does not say so itself; empty if nothing is known.
std::string remedy_for(amqp_error const& why);

}  // namespace sluice::client::detail
