// The table of switches: which peers have which behaviour, and the test that shows it.
//
// A new switch is a member of peer_profile and a row here, and only state/ reads it.
// tests/mutants/switches.py parses this file. `./dev mutants --switches` runs each row's test with
// its switch off, and `./dev docs` writes the rows into docs/internals/workarounds.md.
#pragma once

#include "client/state/peer_profile.hpp"

#include <string_view>

namespace sluice::client::detail::switches {

/// A peer can be in several groups. The comments are their names in the manual.
enum peer_group : unsigned {
    node = 1U << 0U,                        ///< Embedded broker
    broker_j = 1U << 1U,                    ///< Broker-J
    broker_j_before_9_2 = 1U << 2U,         ///< Broker-J before 9.2
    artemis = 1U << 3U,                     ///< Artemis
    classic = 1U << 4U,                     ///< ActiveMQ Classic
    rabbitmq = 1U << 5U,                    ///< RabbitMQ
    rabbitmq3 = 1U << 6U,                   ///< RabbitMQ 3
    rabbitmq3_before_drain_fix = 1U << 7U,  ///< RabbitMQ 3.10 to 3.10.17 and 3.11 to 3.11.8
    rabbitmq4 = 1U << 8U,                   ///< RabbitMQ 4
    rabbitmq4_before_4_3 = 1U << 9U,        ///< RabbitMQ 4.0 to 4.2
    router = 1U << 10U,                     ///< Qpid Dispatch and Skupper routers
    offering_shared_subs = 1U << 11U,       ///< Peers that offer `SHARED-SUBS`
    service_bus = 1U << 12U,                ///< Azure Service Bus, with `azure::connect`
};

struct row {
    std::string_view name{};
    bool peer_profile::*member = nullptr;
    unsigned peers = 0;
    std::string_view behaviour{};  ///< of the peer, in one sentence
    std::string_view remedy{};     ///< what Sluice does
    /// For `test`: a folder of interop/brokers/, and after a space any version but the default.
    std::string_view broker{};
    std::string_view test{};  ///< fails without the switch
    /// In place of `broker`: why `test` is a scripted unit test, and how the behaviour is known.
    std::string_view source{};
};

#define SLUICE_SWITCH(flag) .name = #flag, .member = &peer_profile::flag

inline constexpr row table[] = {

    // ---- connections and sessions

    {
        SLUICE_SWITCH(has_management_node),
        .peers = rabbitmq4,
        .behaviour = "It answers HTTP-like requests on a link pair to `/management`.",
        .remedy =
            "Asks that address whether a source is a stream, and offers `rabbitmq::management`.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Switch.ARequesterReachesTheManagementNode",
    },
    {
        SLUICE_SWITCH(overruns_frame_size),
        .peers = classic,
        .behaviour = "Its answer to an attach repeats the attach, even if that exceeds the "
                     "client's `max_frame_size`.",
        .remedy = "Refuses to send so large an attach, and names the option to raise.",
        .broker = "activemq",
        .test = "ActiveMqClassic.ALongSelectorNeedsOnlyTheOptionThatTheErrorsName",
    },
    {
        SLUICE_SWITCH(drops_frames_at_end),
        .peers = rabbitmq3,
        .behaviour = "When a session ends, it drops the frames that it has not yet written. When a "
                     "connection closes, it drops unprocessed presettled messages.",
        .remedy = "Detaches each link and waits for the broker's detach, and only then ends the "
                  "session or closes the connection. If the broker leaves the end unanswered for 1 "
                  "s, the call succeeds, but the session's channel number cannot be reused.",
        .broker = "rabbitmq",
        .test = "AnyBrokerSurplus.AStopAndAnEndAreAnsweredWhileMessagesArrive",
    },
    {
        SLUICE_SWITCH(fails_on_end_with_detach),
        .peers = artemis,
        .behaviour = "It can stop answering if a receiver's detach arrives together with its "
                     "attach, or with the session's end while messages are unsettled.",
        .remedy = "Detaches a receiver only after the broker has answered its attach. Ends the "
                  "session only after the broker has answered the detach.",
        .broker = "artemis",
        .test = "ArtemisQueue.AnEndIsAnsweredRightAfterADispatcherHasClosed",
    },
    {
        SLUICE_SWITCH(refuses_open_while_stopped),
        .peers = broker_j,
        .behaviour = "It refuses a connection to a stopped virtual host as if that host were "
                     "missing or forbidden.",
        .remedy = "Goes on reconnecting after that refusal.",
        .broker = "broker-j",
        .test = "BrokerJVirtualHost.AReconnectOutlastsAStoppedNode",
    },
    {
        SLUICE_SWITCH(refuses_second_connection),
        .peers = classic,
        .behaviour =
            "It allows only one connection for each container id, even if no client asks for that.",
        .remedy = "A `connect()` [waits](../guides/shutdown.md#calls-after-the-end-of-a-receiver) "
                  "for the container's connection that is closing.",
        .broker = "activemq",
        .test = "ActiveMqClassicSubscription.AConnectWaitsForTheCloseOfADroppedConnection",
    },

    // ---- sources

    {
        SLUICE_SWITCH(offers_shared_subscriptions),
        .peers = offering_shared_subs,
        .behaviour = "It supports shared subscriptions, even if its attach does not confirm one.",
        .remedy = "Omits the warning that the subscription is not shared.",
        .broker = "sluice",
        .test = "NodeSwitch.ASharedSubscriptionGetsNoWarning",
    },
    {
        SLUICE_SWITCH(lacks_subscriptions),
        .peers = rabbitmq,
        .behaviour = "It has only queues and exchanges. It may echo a request for a topic or "
                     "subscription, but creates none.",
        .remedy = "Logs a warning that says what to declare.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Subscription.ADurableOneGetsTheAdviceToBindAQueue",
    },
    {
        SLUICE_SWITCH(infers_topics),
        .peers = broker_j | artemis | classic,
        .behaviour = "It can create a subscription for a receiver that did not request the "
                     "capability `topic`.",
        .remedy = "Treats a named, durable source as a subscription, which only `close()` deletes.",
        .broker = "artemis",
        .test = "ArtemisSubscription.ADurableSourceWithoutACapabilityOutlastsAStopAndALinkError",
    },
    {
        SLUICE_SWITCH(expires_subscription_queues),
        .peers = broker_j,
        .behaviour = "With the expiry policy `session-end`, a subscription's queue outlives its "
                     "link, and is deleted with the session although other receivers use it.",
        .remedy = "Asks for `link-detach` instead.",
        .broker = "broker-j",
        .test = "BrokerJSubscriptionHost.AClosedSubscriberLeavesNoQueue",
    },
    {
        SLUICE_SWITCH(unsubscribes_stolen_links),
        .peers = broker_j,
        .behaviour =
            "It deletes a durable subscription if a second connection attaches the same link.",
        .remedy = "Attaches again only when the broker has dropped the previous connection.",
        .broker = "broker-j",
        .test = "BrokerJSubscription.AReconnectBeforeTheBrokerNoticesTheLossKeepsTheBacklog",
    },
    {
        SLUICE_SWITCH(keeps_dynamic_nodes),
        .peers = broker_j,
        .behaviour = "It keeps a dynamic node until the connection ends. With `delete-on-close`, "
                     "it keeps the node for ever if its link reuses an earlier link's name.",
        .remedy = "Asks for `delete-on-close`, and uses a new link name after a reconnect.",
        .broker = "broker-j",
        .test = "BrokerJSubscriptionHost.AClosedOrCutRequesterLeavesNoQueue",
    },
    {
        SLUICE_SWITCH(ignores_filters),
        .peers = rabbitmq3,
        .behaviour = "It confirms every filter in its attach, but applies no selector or binding.",
        .remedy = "Logs a warning. The `sluice` command refuses a selector.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Subscription.ASelectorGetsAWarning",
    },
    {
        SLUICE_SWITCH(needs_symbolic_direct_binding),
        .peers = broker_j,
        .behaviour = "It does not know the numeric descriptor of the direct-binding filter.",
        .remedy = "Sends the symbolic descriptor.",
        .broker = "broker-j",
        .test = "BrokerJSubscription.ADirectBindingChoosesByTheSubject",
    },
    {
        SLUICE_SWITCH(consumes_when_browsing),
        .peers = rabbitmq,
        .behaviour = "It confirms the distribution mode `copy`, and still removes the messages "
                     "from a queue.",
        .remedy = "Refuses to browse a queue.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4.BrowsesStreamsAndNeverEmptiesAQueue",
    },
    {
        SLUICE_SWITCH(needs_temporary_queue_capability),
        .peers = rabbitmq4,
        .behaviour = "It creates a dynamic source only with the capability `temporary-queue`.",
        .remedy = "Adds that capability to a requester's reply link.",
        .broker = "rabbitmq4",
        .test = "AnyBrokerEnding.OneOfTwoRespondersServesARequestThatNamesItsReplyQueueForJms",
    },
    {
        SLUICE_SWITCH(annotates_stream_offsets),
        .peers = rabbitmq,
        .behaviour = "A message from a stream has the annotation `x-stream-offset`.",
        .remedy = "Does not expect such a message to come again after a release.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Switch.AConsumerPassesNoFailedEventOfAStream",
    },
    {
        SLUICE_SWITCH(sets_first_acquirer),
        .peers = rabbitmq4,
        .behaviour = "It sets the header field `first-acquirer` exactly at a message's first "
                     "delivery from a queue.",
        .remedy = "A consumer uses that field to tell a redelivery from an equal new message.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Switch.AConsumerCountsItsTriesOfAMessageWithoutAnIdAcrossAReconnect",
    },
    {
        SLUICE_SWITCH(reads_only_first_page),
        .peers = classic,
        .behaviour = "It shows selectors and browsers only the start of a queue.",
        .remedy = "The `sluice` command warns, and does not report such a queue as emptied.",
        .broker = "activemq",
        .test = "ActiveMQ.test_move_fails_if_the_broker_reads_only_the_start_of_the_source",
    },

    // ---- targets

    {
        SLUICE_SWITCH(creates_topics_by_default),
        .peers = artemis,
        .behaviour = "Without the capability `queue`, it creates a new address as a topic, which "
                     "drops unrouted messages.",
        .remedy = "`sluice move` asks for a queue, and `sluice send` warns.",
        .broker = "artemis",
        .test = "StockArtemis.test_move_creates_a_queue_and_ends_on_an_alias_of_its_source",
    },
    {
        SLUICE_SWITCH(drops_duplicates_silently),
        .peers = artemis,
        .behaviour = "It accepts and drops a message whose `_AMQ_DUPL_ID` it has seen, except in a "
                     "transaction.",
        .remedy = "`sluice move` sends such messages in transactions.",
        .broker = "artemis",
        .test = "StockArtemis.test_move_keeps_new_duplicate_ids_and_stops_at_a_known_one",
    },
    {
        SLUICE_SWITCH(accepts_unroutable),
        .peers = rabbitmq3,
        .behaviour = "It accepts and drops a message that it cannot route.",
        .remedy = "The `sluice` command checks the target first, or warns that it cannot.",
        .broker = "rabbitmq",
        .test = "RabbitMQ3.test_a_missing_queue_is_refused_before_any_message",
    },
    {
        SLUICE_SWITCH(rejects_only_if_listed),
        .peers = broker_j,
        .behaviour = "It refuses a message by detaching the sender, unless the source lists the "
                     "outcome `rejected`. If that is listed, a memory store silently drops durable "
                     "presettled messages.",
        .remedy = "Lists all four outcomes, and fails a transaction that has a rejected message. "
                  "To notice such drops, Sluice sends durable presettled messages unsettled until "
                  "the broker has accepted one. The caller does not wait for those outcomes, and a "
                  "rejection ends the sender.",
        .broker = "broker-j",
        .test = "BrokerJQueue.ATransactionWithARefusedMessageFailsAsAWhole",
    },
    {
        SLUICE_SWITCH(needs_header_on_large_message),
        .peers = artemis,
        .behaviour = "It loses a large message that has no header or properties when it "
                     "dead-letters that message.",
        .remedy = "Adds an empty header to such a message if it has at least 1 KiB or is streamed.",
        .broker = "artemis",
        .test = "ArtemisQueue.ALargeMessageWithoutAHeaderIsDeadLettered",
    },

    // ---- flow control

    {
        SLUICE_SWITCH(sends_transfers_after_detach),
        .peers = rabbitmq3,
        .behaviour =
            "It sends transfers that waited for the session window even after their link's detach.",
        .remedy = "Does not narrow the session window for streamed messages. If the window is full "
                  "when a receiver closes, the session still fails with `unattached-handle`.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Switch.TheSessionOutlastsACloseInTheMiddleOfAStream",
    },
    {
        SLUICE_SWITCH(mishandles_aborted),
        .peers = rabbitmq | classic,
        .behaviour = "RabbitMQ [delivers an aborted "
                     "message](scoreboard.md#rabbitmq-delivers-an-aborted-message), and Classic "
                     "[stalls](scoreboard.md#activemq-classic-settles-nothing-after-an-abort).",
        .remedy =
            "To abort a streamed message, Sluice waits for the outcomes of earlier sends, detaches "
            "the sender, and attaches it again, even without `reconnect`. `detached()` then "
            "reports `comes_back`, and the auditor reports `delivery-unfinished`.",
        .broker = "rabbitmq4",
        .test = "AnyBrokerFlow.NothingOfAnAbortedStreamArrivesAndTheSenderStaysUsable",
    },
    {
        SLUICE_SWITCH(refuses_empty_transfer),
        .peers = rabbitmq3 | broker_j_before_9_2,
        .behaviour = "It ends the session or the connection for a transfer without a payload.",
        .remedy = "Keeps one byte of a streamed body for its last transfer.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Switch.AStreamIsFinishedAfterItsLastBytesWereWritten",
    },
    {
        SLUICE_SWITCH(confirms_in_order_of_completion),
        .peers = rabbitmq3,
        .behaviour = "It confirms deliveries as a range from the first to the last that was "
                     "completed, which is wrong if the frames of two links interleave.",
        .remedy = "Writes a message whole before the next link has its turn. A streamed body can "
                  "pause, so give its sender a session of its own.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Switch.LargeAndSmallMessagesShareASession",
    },
    {
        SLUICE_SWITCH(completes_drains),
        .peers = node | broker_j | artemis | classic | rabbitmq4,
        .behaviour = "It is known to complete a drain.",
        .remedy = "May start a drain unasked, to withdraw credit.",
        .broker = "sluice",
        .test = "NodeSwitch.AStuckConsumerReleasesItsSurplusInOrder",
    },
    {
        SLUICE_SWITCH(fails_on_drain),
        .peers = rabbitmq3_before_drain_fix,
        .behaviour = "It ends the session when a receiver drains a classic queue.",
        .remedy = "Fails `drain()` with `invalid_state` instead of sending it, unless the source "
                  "is durable or `/amq/queue/NAME`, which may be a quorum queue. `sluice recv "
                  "--drain` waits for a second of silence instead.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Queue.ADispatcherRecoversAndClosesWithoutADrain",
    },
    {
        SLUICE_SWITCH(answers_drain_early),
        .peers = artemis | classic,
        .behaviour = "It [ends a drain "
                     "early](scoreboard.md#proton-j-ends-a-drain-in-the-middle-of-a-message). It "
                     "does not answer a drain whose credit it has used up or, in Artemis 2.57, one "
                     "that closely follows another.",
        .remedy = "Repeats the drain until one brings no message. It also repeats an unanswered "
                  "drain every 500 ms. If you lower the credit just before a drain, the drain uses "
                  "the earlier credit, so more messages may arrive.",
        .broker = "artemis",
        .test = "ProtonJFlow.ADrainThroughASmallWindowBringsTheWholeMessage",
    },
    {
        SLUICE_SWITCH(answers_drain_after_end),
        .peers = artemis | classic,
        .behaviour =
            "It can answer a drain after the session has ended, with a flow on channel 65535.",
        .remedy = "Ignores that flow.",
        .test = "PeerThatAnswersADrainAfterItsSessionEnded.KeepsItsConnection",
        .source = "A race, seen with Artemis 2. ActiveMQ Classic uses the same library, Proton-J.",
    },
    {
        SLUICE_SWITCH(overruns_credit),
        .peers = artemis | classic | rabbitmq3,
        .behaviour = "It can send beyond its credit, or stop in the middle of a message, if the "
                     "credit changes while messages are in flight.",
        .remedy = "Sends a flow with the current delivery count. Tolerates 1,024 messages beyond "
                  "each grant of credit, unless the session's `policy` is `strict`. Messages that "
                  "arrive during `stop()` return to the broker with the detach.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Switch.AReceiverOutlastsMessagesBeyondItsCredit",
    },
    {
        SLUICE_SWITCH(ignores_delivery_count),
        .peers = rabbitmq3,
        .behaviour = "It does not deduct the messages in flight from a flow's credit, so it sends "
                     "too many. The auditor reports that as `link-credit`.",
        .remedy = "Adaptive prefetch grants credit only when none is left.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Switch.AdaptivePrefetchGetsNothingBeyondItsCredit",
    },
    {
        SLUICE_SWITCH(limits_unsettled_bytes),
        .peers = artemis,
        .behaviour = "It stops reading a queue's messages from disk while the unsettled ones "
                     "exceed a size limit.",
        .remedy = "A consumer reports a stall if the failed messages that it holds may have "
                  "reached that limit.",
        .broker = "artemis",
        .test = "ArtemisService.AConsumerIsStalledWhenItsFailedMessagesStopThePaging",
    },
    {
        SLUICE_SWITCH(needs_session_flow_to_resume),
        .peers = broker_j,
        .behaviour = "If a link's flow reopens a full session window, it restarts only that link.",
        .remedy = "Extends the session window only in flows that name no link.",
        .broker = "broker-j",
        .test = "BrokerJFlow.EveryLinkResumesWhenAFullWindowReopens",
    },
    {
        SLUICE_SWITCH(fails_on_mixed_settlement),
        .peers = broker_j,
        .behaviour =
            "It [drops the "
            "connection](scoreboard.md#broker-j-drops-a-connection-that-mixes-settle-modes) "
            "if it reads a presettled and an unsettled delivery of one link together.",
        .remedy = "Writes a flow between them.",
        .broker = "broker-j",
        .test = "BrokerJFlow.PresettledAndUnsettledSendsShareALink",
    },
    {
        SLUICE_SWITCH(queues_ahead_of_answers),
        .peers = broker_j | rabbitmq4,
        .behaviour = "It queues as many transfers as the session window allows, and its answers to "
                     "other calls wait behind them.",
        .remedy = "[Narrows the default window](../guides/tuning.md#data-in-flight). The client's "
                  "auditor then excuses two effects: Broker-J finishes a message beyond the "
                  "window, and RabbitMQ skips the delivery-ids queued for a closed receiver.",
        .broker = "broker-j",
        .test = "BrokerJSlowLine.ASendIsAnsweredBesideABacklogOfLargeMessages",
    },
    {
        SLUICE_SWITCH(ends_drain_at_closed_window),
        .peers = broker_j,
        .behaviour = "It ends a drain when the session window is used up, although it has messages "
                     "and credit.",
        .remedy = "Repeats the drain if its own messages have used the window up. If other links "
                  "have done so, Sluice widens the window and repeats the drain, unless you have "
                  "set `incoming_window`.",
        .broker = "broker-j",
        .test = "BrokerJSlowLine.ADrainBringsMoreMessagesThanTheWindowHolds",
    },
    {
        SLUICE_SWITCH(limits_delivery_frames),
        .peers = broker_j | artemis | classic,
        .behaviour = "It ends the session or the connection for a delivery of more than 262,144 "
                     "frames (Broker-J 10.1) or 65,535 (Artemis from 2.56, Classic 6.3).",
        .remedy = "After the first 1,000 frames of a streamed message, sends a frame only when it "
                  "is full, when the buffer is full, or at `finish()`.",
        .broker = "broker-j",
        .test = "AnyLimitedBroker.AStreamOfManySmallWritesArrives",
    },

    // ---- outcomes

    {
        SLUICE_SWITCH(requeues_released),
        .peers = node | broker_j | artemis | rabbitmq,
        .behaviour = "It offers a released message to all receivers of its queue again. A router "
                     "or other server may instead treat `released` as final.",
        .remedy = "May release [surplus prefetched messages](../guides/tuning.md#sharing-work).",
        .broker = "sluice",
        .test = "NodeSwitch.AStuckConsumerReleasesItsSurplusInOrder",
    },
    {
        SLUICE_SWITCH(keeps_order_of_released),
        .peers = node | broker_j | artemis | rabbitmq,
        .behaviour = "It redelivers released messages in their order, ahead of those that were "
                     "never delivered.",
        .remedy = "May release surplus prefetched messages with `surplus_release::in_order`.",
        .broker = "sluice",
        .test = "NodeSwitch.AStuckConsumerReleasesItsSurplusInOrder",
    },
    {
        SLUICE_SWITCH(may_skip_released),
        .peers = broker_j,
        .behaviour =
            "On a non-destructive queue, a receiver [does not get a released message "
            "again](#what-happens-to-a-returned-message), and the attach does not state the "
            "kind of queue.",
        .remedy = "By default, releases no surplus prefetched messages.",
        .broker = "broker-j",
        .test = "BrokerJQueue.AConsumerThatPausesSkipsNothingOnANonDestructiveQueue",
    },
    {
        SLUICE_SWITCH(may_delete_released),
        .peers = artemis,
        .behaviour =
            "A release [deletes or doubles a message](#what-happens-to-a-returned-message) "
            "on some kinds of queue, and the attach does not state the kind.",
        .remedy = "By default, releases no surplus prefetched messages. A close leaves prefetched "
                  "messages unsettled.",
        .broker = "artemis",
        .test = "ArtemisQueue.NoWayToEndAReceiverLosesALastValueOrCountsADelivery",
    },
    {
        SLUICE_SWITCH(mishandles_modified),
        .peers = rabbitmq3,
        .behaviour = "It ends the session when it gets the outcome `modified`. If its source lists "
                     "that outcome, it may drop the message instead.",
        .remedy =
            "Releases a failed message. Unless the source lists the outcome, `modify()` fails "
            "with `invalid_state`.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Queue.AModifyOrADrainFailsOnlyItself",
    },
    {
        SLUICE_SWITCH(omits_modified_from_outcomes),
        .peers = broker_j | rabbitmq4,
        .behaviour = "It supports the outcome `modified` even if its source does not list it.",
        .remedy = "Returns a failed message with `modified`, so that the failure counts.",
        .broker = "broker-j",
        .test = "BrokerJQueue.AHandlerThatThrowsReachesTheDeliveryLimit",
    },
    {
        SLUICE_SWITCH(keeps_modified_annotations),
        .peers = node,
        .behaviour = "It redelivers a message with the annotations of its `modified` outcome, and "
                     "counts that delivery only if `delivery-failed` was set.",
        .remedy = "A stopping consumer annotates the failed messages that it kept, so that the "
                  "next consumer recognises them.",
        .broker = "sluice",
        .test = "AnyBrokerConsumer.PassesTheFailedMessagesOfItsPredecessor",
    },
    {
        SLUICE_SWITCH(hides_redelivery),
        .peers = broker_j | artemis | classic,
        .behaviour =
            "After a release or an orderly detach, a message comes again as if for the first time.",
        .remedy =
            "A consumer with `keep_failed` does not take its first failing messages for a sign of "
            "an outage. They may be bad messages that an earlier consumer has returned.",
        .broker = "broker-j",
        .test = "AnyBrokerConsumer.PassesTheFailedMessagesOfItsPredecessor",
    },
    {
        SLUICE_SWITCH(fails_on_early_outcome),
        .peers = artemis | classic,
        .behaviour =
            "It stops serving a link if a delivery gets its outcome before its last frame.",
        .remedy = "Discards the rest of the message as it arrives, and then writes the outcome. A "
                  "commit waits for that.",
        .broker = "activemq",
        .test = "ActiveMqClassicStreams.TheNextMessageFollowsAnEarlyRejectionInANarrowWindow",
    },
    {
        SLUICE_SWITCH(redelivers_rejected),
        .peers = broker_j,
        .behaviour =
            "It treats `rejected` as a failed delivery, and delivers the message again at once.",
        .remedy =
            "Backs off after a rejection. A consumer rejects the message again without calling "
            "the handler.",
        .broker = "broker-j",
        .test = "BrokerJResponder.BacksOffWhenItsHandlerRejects",
    },
    {
        SLUICE_SWITCH(counts_returned_messages),
        .peers = rabbitmq,
        .behaviour =
            "Every returned message counts against a delivery limit, even one that was only "
            "prefetched.",
        .remedy = "Releases a surplus prefetched message only at its first delivery, and backs off "
                  "longer after a return that was counted. An ordered consumer returns all its "
                  "messages by detaching.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Service.AReleaseToAQuorumQueueHasTheLongBackoff",
    },
    {
        SLUICE_SWITCH(hides_quorum_count),
        .peers = rabbitmq3,
        .behaviour = "A redelivery from a quorum queue looks like one from a queue without a "
                     "delivery limit.",
        .remedy = "If the source may be a quorum queue, a consumer assumes that each return counts "
                  "against a limit.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Switch.AConsumerDoesNotUseUpAHiddenDeliveryLimit",
    },
    {
        SLUICE_SWITCH(counts_release_like_detach),
        .peers = rabbitmq4_before_4_3,
        .behaviour =
            "A release just before a detach can count twice towards the delivery limit of a "
            "quorum queue.",
        .remedy = "A close leaves prefetched messages unsettled instead of releasing them.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Queue.ACloseCostsThePrefetchOnlyOneDelivery",
    },

    // ---- the end of a receiver

    {
        SLUICE_SWITCH(locks_messages_after_detach),
        .peers = broker_j,
        .behaviour = "After a detach that neither closes nor has an error, the unsettled messages "
                     "stay locked until the session ends.",
        .remedy = "Adds the error `amqp:link:detach-forced` to a durable subscriber's detach. The "
                  "broker then returns them, and counts a failed delivery for each.",
        .broker = "broker-j",
        .test = "BrokerJSubscription.AStopThatTimesOutReturnsTheMessageInHand",
    },
    {
        SLUICE_SWITCH(fails_prefetch_without_detach),
        .peers = classic,
        .behaviour =
            "It counts every unsettled message as a failed delivery if a session ends before "
            "its receivers.",
        .remedy = "Detaches the receivers first.",
        .broker = "activemq",
        .test = "AnyBrokerEnding.ClosingDoesNotCountUnseenMessagesAsFailedDeliveries",
    },
    {
        SLUICE_SWITCH(fails_crossing_messages),
        .peers = node | broker_j,
        .behaviour =
            "A message that is on its way when its receiver ends counts as a failed delivery.",
        .remedy = "[Stops the link first](../guides/shutdown.md#prefetched-messages), and releases "
                  "what still arrives.",
        .broker = "broker-j",
        .test = "AnyBrokerCrossing.NoOrderlyEndCountsAsAFailure",
    },
    {
        SLUICE_SWITCH(keeps_locks_of_ended_links),
        .peers = service_bus,
        .behaviour = "A message that is on its way when its receiver ends stays locked, and counts "
                     "as a failed delivery when the lock expires.",
        .remedy = "Drains the link first, and releases what still arrives. Gives up after 5 s "
                  "at most.",
        .test = "ServiceBusEnd.ACloseDrainsAndReleasesWhatStillArrives",
        .source = "The service cannot run here. Microsoft's .NET and Python clients do the same.",
    },
    {
        SLUICE_SWITCH(fails_prefetch_on_loss),
        .peers = node | broker_j | artemis | classic,
        .behaviour =
            "It counts every unsettled message as a failed delivery if the connection is lost.",
        .remedy = "A container's destructor waits until the broker has answered the close of each "
                  "connection that has receivers.",
        .broker = "broker-j",
        .test = "AnyBrokerCrossing.NoOrderlyEndCountsAsAFailure",
    },

    // ---- transactions

    {
        SLUICE_SWITCH(drops_transactional_outcomes_on_detach),
        .peers = classic,
        .behaviour = "Its commit omits the outcomes of a link that has detached before the commit.",
        .remedy = "Rolls such a transaction back.",
        .broker = "activemq",
        .test = "AnyBrokerEnding.ATransactionIsWholeAlthoughItsReceiverGoesFirst",
    },
    {
        SLUICE_SWITCH(undoes_unsettled_accepts),
        .peers = broker_j,
        .behaviour = "In settle mode `second`, its commit omits the accepts of a link that has "
                     "ended before the commit.",
        .remedy = "Rolls such a transaction back.",
        .broker = "broker-j",
        .test = "AnyBrokerCommits.AreWholeIfAReceiverInModeSecondEndsFirst",
    },
    {
        SLUICE_SWITCH(withholds_rolled_back),
        .peers = classic,
        .behaviour = "If a transaction of another session rolls back, it redelivers the message "
                     "only with the receiver's next delivery, outcome or drain.",
        .remedy = "A consumer drains the link to trigger the redelivery.",
        .broker = "activemq",
        .test = "AnyBrokerConsumer.KeepsTheOrderOfOneWorkerAcrossRollbacks",
    },
    {
        SLUICE_SWITCH(transacts_only_accepted),
        .peers = artemis | classic,
        .behaviour = "It ignores every outcome in a transaction except `accepted`, and keeps the "
                     "message locked.",
        .remedy = "Writes the other outcomes after the commit.",
        .broker = "artemis",
        .test = "Transacted.EveryOutcomeTakesEffectWithTheCommitAndNoneWithARollback",
    },
    {
        SLUICE_SWITCH(rolls_back_only_accepted),
        .peers = broker_j | artemis | classic,
        .behaviour =
            "A rollback returns only the messages that were accepted, and keeps the others locked.",
        .remedy = "Delays the other outcomes. Before a rollback it accepts those messages too, so "
                  "that the rollback returns them.",
        .broker = "broker-j",
        .test = "Transacted.EveryOutcomeTakesEffectWithTheCommitAndNoneWithARollback",
    },
    {
        SLUICE_SWITCH(keeps_transactions_after_end),
        .peers = artemis | classic,
        .behaviour = "A transaction outlasts its session. Artemis keeps its messages locked, and "
                     "Classic leaves accepts out of later commits, until the connection closes.",
        .remedy = "Rolls open transactions back before it ends their session.",
        .broker = "artemis",
        .test = "OverlappingTransactions.TheEndOfASessionReturnsWhatItsTransactionAccepted",
    },
    {
        SLUICE_SWITCH(mixes_transactions),
        .peers = classic,
        .behaviour = "It applies a commit or rollback to the outcomes of all open transactions.",
        .remedy = "Writes a transaction's outcomes just before its commit or rollback, one "
                  "transaction at a time.",
        .broker = "activemq",
        .test = "Transacted.ACommitLeavesTheMessageOfAnotherTransactionAlone",
    },
    {
        SLUICE_SWITCH(ties_session_to_coordinator),
        .peers = classic,
        .behaviour = "Once a transaction has sent on a session, only transactions that share its "
                     "control link [can apply that session's "
                     "accepts](../guides/activemq-classic.md#transactions-of-several-sessions).",
        .remedy =
            "If a transaction with another control link settles a message of that session, Sluice "
            "writes the outcome only after the commit or rollback, and logs a warning.",
        .broker = "activemq",
        .test = "ActiveMqClassicTransactions.OfTwoSessionsStayApartOnTheLinksOfAThird",
    },

    // ---- link recovery

    {
        SLUICE_SWITCH(refuses_unsettled_maps),
        .peers = rabbitmq,
        .behaviour = "It ends the session for an attach with an unsettled map.",
        .remedy = "Attaches again without the map.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Switch.ASessionReturnsAtOnceAlthoughASendWasInFlight",
    },
    {
        SLUICE_SWITCH(ends_session_to_refuse),
        .peers = rabbitmq,
        .behaviour = "It ends the whole session to refuse some attaches and messages.",
        .remedy = "Retries each suspect link or message on a session of its own to find the "
                  "refused one, and restores the rest.",
        .broker = "rabbitmq4",
        .test = "RabbitMQ4.test_a_message_that_ends_the_session_fails_alone",
    },
    {
        SLUICE_SWITCH(attach_can_stall_session),
        .peers = rabbitmq4,
        .behaviour = "It serves nothing else on a session while an attach waits for a queue whose "
                     "node is down.",
        .remedy = "Attaches each receiver again on a session of its own.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Switch.AQueueThatDoesNotAnswerHoldsUpNoOtherReceiver",
    },
    {
        SLUICE_SWITCH(silence_needs_new_connection),
        .peers = broker_j,
        .behaviour = "It never answers an attach that arrives while the link's previous connection "
                     "is ending.",
        .remedy = "Connects once more.",
        .test = "LinkRecovery.SilenceDoesNotCostLinksThatWork",
        .source = "It is a race, seen in random tests on Broker-J 10.1.",
    },
    {
        SLUICE_SWITCH(never_completes_links),
        .peers = broker_j | artemis | classic | rabbitmq | router,
        .behaviour = "It never closes a link because the messages are used up, so a closing detach "
                     "without an error is only an interruption.",
        .remedy = "With `reconnect`, attaches again.",
        .test = "DetachWithoutError.IsRetriedOnAKnownBroker",
        .source = "Deleting a queue does not cause such a detach on the tested versions, but early "
                  "Artemis disconnected consumers in this way. The [recovery "
                  "guide](../guides/recovery.md) promises the retry.",
    },
};

#undef SLUICE_SWITCH

}  // namespace sluice::client::detail::switches
