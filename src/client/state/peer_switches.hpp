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
        .remedy = "Asks there whether a source is a stream, and offers `rabbitmq::management`.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Switch.ARequesterReachesTheManagementNode",
    },
    {
        SLUICE_SWITCH(overruns_frame_size),
        .peers = classic,
        .behaviour =
            "It repeats an attach in its answer even if that exceeds the client's max-frame-size.",
        .remedy = "Refuses such an attach, and names the option to raise.",
        .broker = "activemq",
        .test = "ActiveMqClassic.ALongSelectorNeedsOnlyTheOptionThatTheErrorsName",
    },
    {
        SLUICE_SWITCH(drops_frames_at_end),
        .peers = rabbitmq3,
        .behaviour =
            "At the end of a session it drops the frames that it has not yet written, and at "
            "a close the presettled messages that it has not yet processed.",
        .remedy =
            "Detaches the links, and sends an end or close only after the answers. The end then "
            "succeeds after 1 s without an answer; that channel number stays in use until the "
            "connection ends.",
        .broker = "rabbitmq",
        .test = "AnyBrokerSurplus.AStopAndAnEndAreAnsweredWhileMessagesArrive",
    },
    {
        SLUICE_SWITCH(fails_on_end_with_detach),
        .peers = artemis,
        .behaviour =
            "It can stop answering if an end arrives together with the detach of a receiver "
            "that has unsettled messages, or a detach together with the attach.",
        .remedy = "Waits for the answer to the first of the two frames.",
        .broker = "artemis",
        .test = "ArtemisQueue.AnEndIsAnsweredRightAfterADispatcherHasClosed",
    },
    {
        SLUICE_SWITCH(refuses_open_while_stopped),
        .peers = broker_j,
        .behaviour = "It refuses an open for a stopped virtual host as it does for a missing or "
                     "forbidden one.",
        .remedy = "Goes on reconnecting after that refusal.",
        .broker = "broker-j",
        .test = "BrokerJVirtualHost.AReconnectOutlastsAStoppedNode",
    },
    {
        SLUICE_SWITCH(refuses_second_connection),
        .peers = classic,
        .behaviour = "It allows one connection for each container id, even if none asks for that.",
        .remedy = "A `connect()` [waits](../guides/shutdown.md#calls-after-the-end-of-a-receiver) "
                  "for the container's connection that is closing.",
        .broker = "activemq",
        .test = "ActiveMqClassicSubscription.AConnectWaitsForTheCloseOfADroppedConnection",
    },

    // ---- sources

    {
        SLUICE_SWITCH(offers_shared_subscriptions),
        .peers = offering_shared_subs,
        .behaviour = "It has shared subscriptions, whether or not its attach says so.",
        .remedy = "Does not warn that they are missing.",
        .broker = "sluice",
        .test = "NodeSwitch.ASharedSubscriptionGetsNoWarning",
    },
    {
        SLUICE_SWITCH(lacks_subscriptions),
        .peers = rabbitmq,
        .behaviour = "It has queues and exchanges, and at most repeats a request for a topic or a "
                     "subscription.",
        .remedy = "Logs a warning that says what to declare.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Subscription.ADurableOneGetsTheAdviceToBindAQueue",
    },
    {
        SLUICE_SWITCH(infers_topics),
        .peers = broker_j | artemis | classic,
        .behaviour = "A receiver can get a subscription without the capability `topic`.",
        .remedy = "Keeps a named, durable source at every end but `close()`.",
        .broker = "artemis",
        .test = "ArtemisSubscription.ADurableSourceWithoutACapabilityOutlastsAStopAndALinkError",
    },
    {
        SLUICE_SWITCH(expires_subscription_queues),
        .peers = broker_j,
        .behaviour =
            "With the expiry policy `session-end`, a subscription's queue outlives its link, "
            "and then ends although other receivers use it.",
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
        .behaviour =
            "A dynamic node stays until its connection ends, or with `delete-on-close` for "
            "ever if its link has taken the name of an earlier one.",
        .remedy = "Asks for `delete-on-close`, and uses a new link name after a reconnect.",
        .broker = "broker-j",
        .test = "BrokerJSubscriptionHost.AClosedOrCutRequesterLeavesNoQueue",
    },
    {
        SLUICE_SWITCH(ignores_filters),
        .peers = rabbitmq3,
        .behaviour = "It repeats every filter in its attach, but applies no selector or binding.",
        .remedy = "Logs a warning. The command refuses a selector.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Subscription.ASelectorGetsAWarning",
    },
    {
        SLUICE_SWITCH(needs_symbolic_direct_binding),
        .peers = broker_j,
        .behaviour = "It does not know the numeric descriptor of a direct binding.",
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
        .remedy = "Adds it to a requester's reply link.",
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
        .behaviour = "A message from a queue has `first-acquirer` exactly at its first delivery.",
        .remedy = "A consumer uses it to tell a redelivery from an equal new message.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Switch.AConsumerCountsItsTriesOfAMessageWithoutAnIdAcrossAReconnect",
    },
    {
        SLUICE_SWITCH(reads_only_first_page),
        .peers = classic,
        .behaviour = "Selectors and browsers see only the start of a queue.",
        .remedy = "The command warns of it, and does not report such a queue as emptied.",
        .broker = "activemq",
        .test = "ActiveMQ.test_move_fails_if_the_broker_reads_only_the_start_of_the_source",
    },

    // ---- targets

    {
        SLUICE_SWITCH(creates_topics_by_default),
        .peers = artemis,
        .behaviour = "Without the capability `queue`, a new address is a topic, which drops "
                     "unrouted messages.",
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
        .remedy = "The command checks the target first, or warns that it cannot.",
        .broker = "rabbitmq",
        .test = "RabbitMQ3.test_a_missing_queue_is_refused_before_any_message",
    },
    {
        SLUICE_SWITCH(rejects_only_if_listed),
        .peers = broker_j,
        .behaviour =
            "Unless the source lists `rejected`, it refuses a message by detaching the "
            "sender; otherwise a memory store drops a durable presettled message in silence.",
        .remedy = "Lists all four outcomes, and fails a transaction that has a rejected message. "
                  "Sends durable presettled messages unsettled until one is accepted, without "
                  "waiting; a rejection counts as a detach by the broker.",
        .broker = "broker-j",
        .test = "BrokerJQueue.ATransactionWithARefusedMessageFailsAsAWhole",
    },
    {
        SLUICE_SWITCH(needs_header_on_large_message),
        .peers = artemis,
        .behaviour =
            "When it dead-letters a large message without a header or properties, it loses it.",
        .remedy = "Adds an empty header to such a message from 1 KiB, and to a streamed one.",
        .broker = "artemis",
        .test = "ArtemisQueue.ALargeMessageWithoutAHeaderIsDeadLettered",
    },

    // ---- flow control

    {
        SLUICE_SWITCH(sends_transfers_after_detach),
        .peers = rabbitmq3,
        .behaviour =
            "Transfers that wait for the session window are sent after their link's detach.",
        .remedy =
            "Does not narrow the window for streamed messages. If the whole window is full when "
            "a receiver closes, the session still ends with `unattached-handle`.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Switch.TheSessionOutlastsACloseInTheMiddleOfAStream",
    },
    {
        SLUICE_SWITCH(mishandles_aborted),
        .peers = rabbitmq | classic,
        .behaviour = "RabbitMQ [delivers an aborted "
                     "message](scoreboard.md#rabbitmq-delivers-an-aborted-message), and Classic "
                     "[stalls](scoreboard.md#activemq-classic-settles-nothing-after-an-abort).",
        .remedy = "Waits for the outcomes of earlier sends, detaches instead of aborting, and "
                  "attaches again, also without `reconnect`. `detached()` reports this with "
                  "`comes_back`, and the auditor as `delivery-unfinished`.",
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
        .remedy = "May drain of its own accord, to withdraw credit.",
        .broker = "sluice",
        .test = "NodeSwitch.AStuckConsumerReleasesItsSurplusInOrder",
    },
    {
        SLUICE_SWITCH(fails_on_drain),
        .peers = rabbitmq3_before_drain_fix,
        .behaviour = "It ends the session for the drain of a classic queue.",
        .remedy =
            "Fails only that call, with `invalid_state`. A durable source or `/amq/queue/NAME` "
            "may be a quorum queue, so there `drain()` is sent. `sluice recv --drain` waits for "
            "a second of silence instead.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Queue.ADispatcherRecoversAndClosesWithoutADrain",
    },
    {
        SLUICE_SWITCH(answers_drain_early),
        .peers = artemis | classic,
        .behaviour =
            "It [ends a drain "
            "early](scoreboard.md#proton-j-ends-a-drain-in-the-middle-of-a-message), "
            "and does not answer one whose credit it has used or, in Artemis 2.57, that closely "
            "follows another.",
        .remedy =
            "Grants the credit again and repeats the drain until one brings no message, and "
            "every 500 ms without an answer. It drains the credit from before it was lowered, "
            "so more messages may arrive than you last allowed.",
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
        .remedy =
            "Sends a flow with the current count. Takes up to 1,024 messages without credit "
            "after each grant, unless the session's `policy` is `strict`. What arrives during "
            "`stop()` returns with the detach.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Switch.AReceiverOutlastsMessagesBeyondItsCredit",
    },
    {
        SLUICE_SWITCH(ignores_delivery_count),
        .peers = rabbitmq3,
        .behaviour = "Messages that are on their way from the queue when a flow arrives come on "
                     "top of its credit, which the auditor reports as `link-credit`.",
        .remedy = "Adaptive prefetch grants credit only when none is left.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Switch.AdaptivePrefetchGetsNothingBeyondItsCredit",
    },
    {
        SLUICE_SWITCH(limits_unsettled_bytes),
        .peers = artemis,
        .behaviour =
            "It reads no further messages from disk while a queue's unsettled ones exceed a size.",
        .remedy = "A consumer whose failed messages may have stopped the paging reports that it is "
                  "stalled.",
        .broker = "artemis",
        .test = "ArtemisService.AConsumerIsStalledWhenItsFailedMessagesStopThePaging",
    },
    {
        SLUICE_SWITCH(needs_session_flow_to_resume),
        .peers = broker_j,
        .behaviour = "If a link's flow reopens a full session window, it restarts only that link.",
        .remedy = "Extends the window only in flows without a link.",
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
        .behaviour = "It queues every frame that the session window allows ahead of its answers.",
        .remedy = "[Narrows the default window](../guides/tuning.md#data-in-flight). The client's "
                  "auditor then does not report that Broker-J finishes a message beyond it, or "
                  "that RabbitMQ skips the delivery-ids that it had queued for a closed receiver.",
        .broker = "broker-j",
        .test = "BrokerJSlowLine.ASendIsAnsweredBesideABacklogOfLargeMessages",
    },
    {
        SLUICE_SWITCH(ends_drain_at_closed_window),
        .peers = broker_j,
        .behaviour = "It ends a drain when the session window is used up, although it has messages "
                     "and credit.",
        .remedy = "Repeats a drain that has used the window up. If other links have used it, it "
                  "does so only with the default window, which it widens.",
        .broker = "broker-j",
        .test = "BrokerJSlowLine.ADrainBringsMoreMessagesThanTheWindowHolds",
    },
    {
        SLUICE_SWITCH(limits_delivery_frames),
        .peers = broker_j | artemis | classic,
        .behaviour = "It ends the session or the connection for a delivery of more than 262,144 "
                     "frames (Broker-J 10.1) or 65,535 (Artemis from 2.56, Classic 6.3).",
        .remedy = "After a stream's first 1,000 frames, waits for a full frame, a full buffer or "
                  "`finish()`.",
        .broker = "broker-j",
        .test = "AnyLimitedBroker.AStreamOfManySmallWritesArrives",
    },

    // ---- outcomes

    {
        SLUICE_SWITCH(requeues_released),
        .peers = node | broker_j | artemis | rabbitmq,
        .behaviour =
            "It is known to offer a released message to all receivers of its queue, where a "
            "router or a server may take `released` as final.",
        .remedy = "May release surplus prefetch.",
        .broker = "sluice",
        .test = "NodeSwitch.AStuckConsumerReleasesItsSurplusInOrder",
    },
    {
        SLUICE_SWITCH(keeps_order_of_released),
        .peers = node | broker_j | artemis | rabbitmq,
        .behaviour = "Released messages come again in their order, ahead of those that were never "
                     "delivered.",
        .remedy = "May release surplus prefetch with `surplus_release::in_order`.",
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
        .remedy = "Releases no surplus by default.",
        .broker = "broker-j",
        .test = "BrokerJQueue.AConsumerThatPausesSkipsNothingOnANonDestructiveQueue",
    },
    {
        SLUICE_SWITCH(may_delete_released),
        .peers = artemis,
        .behaviour =
            "A release [deletes or doubles a message](#what-happens-to-a-returned-message) "
            "on some kinds of queue, and the attach does not state the kind.",
        .remedy = "Releases no surplus by default, and a close leaves the prefetch unsettled.",
        .broker = "artemis",
        .test = "ArtemisQueue.NoWayToEndAReceiverLosesALastValueOrCountsADelivery",
    },
    {
        SLUICE_SWITCH(mishandles_modified),
        .peers = rabbitmq3,
        .behaviour = "For `modified` it ends the session or, if its source lists that outcome, may "
                     "drop the message.",
        .remedy =
            "Releases a failed message. Unless the source lists the outcome, `modify()` fails "
            "with `invalid_state`.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Queue.AModifyOrADrainFailsOnlyItself",
    },
    {
        SLUICE_SWITCH(omits_modified_from_outcomes),
        .peers = broker_j | rabbitmq4,
        .behaviour = "It takes `modified` whatever outcomes its source lists.",
        .remedy = "Returns a failed message with `modified`, so that the failure counts.",
        .broker = "broker-j",
        .test = "BrokerJQueue.AHandlerThatThrowsReachesTheDeliveryLimit",
    },
    {
        SLUICE_SWITCH(keeps_modified_annotations),
        .peers = node,
        .behaviour = "It redelivers a message with the annotations of its `modified` outcome, and "
                     "counts no delivery without delivery-failed.",
        .remedy =
            "A consumer that stops marks the failed messages that it kept, for its successor.",
        .broker = "sluice",
        .test = "AnyBrokerConsumer.PassesTheFailedMessagesOfItsPredecessor",
    },
    {
        SLUICE_SWITCH(hides_redelivery),
        .peers = broker_j | artemis | classic,
        .behaviour =
            "After a release or an orderly detach, a message comes again as if for the first time.",
        .remedy =
            "A consumer with `keep_failed` assumes that its first failures may be those of its "
            "predecessor.",
        .broker = "broker-j",
        .test = "AnyBrokerConsumer.PassesTheFailedMessagesOfItsPredecessor",
    },
    {
        SLUICE_SWITCH(fails_on_early_outcome),
        .peers = artemis | classic,
        .behaviour =
            "It stops serving a link if a delivery gets its outcome before its last frame.",
        .remedy = "Discards the rest, and then writes the outcome. A commit waits for that.",
        .broker = "activemq",
        .test = "ActiveMqClassicStreams.TheNextMessageFollowsAnEarlyRejectionInANarrowWindow",
    },
    {
        SLUICE_SWITCH(redelivers_rejected),
        .peers = broker_j,
        .behaviour =
            "It takes `rejected` for a failed delivery, and delivers the message again at once.",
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
        .remedy = "Releases a surplus message only at its first delivery, and backs off longer if "
                  "a return was counted. An ordered consumer returns "
                  "all its messages with the detach.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Service.AReleaseToAQuorumQueueHasTheLongBackoff",
    },
    {
        SLUICE_SWITCH(hides_quorum_count),
        .peers = rabbitmq3,
        .behaviour = "A redelivery from a quorum queue looks like one from a queue without a "
                     "delivery limit.",
        .remedy =
            "A consumer assumes that a return was counted if the source can be a quorum queue.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Switch.AConsumerDoesNotUseUpAHiddenDeliveryLimit",
    },
    {
        SLUICE_SWITCH(counts_release_like_detach),
        .peers = rabbitmq4_before_4_3,
        .behaviour =
            "A release just before a detach can count twice towards the delivery limit of a "
            "quorum queue.",
        .remedy = "A close leaves the prefetch unsettled.",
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
        .remedy = "A container's destructor waits for the answer to the close of a connection with "
                  "receivers.",
        .broker = "broker-j",
        .test = "AnyBrokerCrossing.NoOrderlyEndCountsAsAFailure",
    },

    // ---- transactions

    {
        SLUICE_SWITCH(drops_transactional_outcomes_on_detach),
        .peers = classic,
        .behaviour =
            "A commit leaves out the outcomes that were given on a link that has detached since.",
        .remedy = "Rolls such a transaction back.",
        .broker = "activemq",
        .test = "AnyBrokerEnding.ATransactionIsWholeAlthoughItsReceiverGoesFirst",
    },
    {
        SLUICE_SWITCH(undoes_unsettled_accepts),
        .peers = broker_j,
        .behaviour = "In settle mode `second`, a commit leaves out the accepts of a link that has "
                     "ended since.",
        .remedy = "Rolls such a transaction back.",
        .broker = "broker-j",
        .test = "AnyBrokerCommits.AreWholeIfAReceiverInModeSecondEndsFirst",
    },
    {
        SLUICE_SWITCH(withholds_rolled_back),
        .peers = classic,
        .behaviour = "After a rollback on another session, it redelivers only with the link's next "
                     "delivery, outcome or drain.",
        .remedy = "A consumer prompts the redelivery.",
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
        .remedy = "Holds the other outcomes back, and accepts those messages before a rollback.",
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
        .behaviour = "A discharge applies to the settlements of all open transactions.",
        .remedy =
            "Writes a transaction's outcomes just before its discharge, one transaction at a time.",
        .broker = "activemq",
        .test = "Transacted.ACommitLeavesTheMessageOfAnotherTransactionAlone",
    },
    {
        SLUICE_SWITCH(ties_session_to_coordinator),
        .peers = classic,
        .behaviour = "After a transactional send on a session, only a discharge on that "
                     "transaction's control link applies the session's accepts.",
        .remedy = "Writes the outcomes of other sessions' transactions there after their "
                  "discharge, and logs a warning.",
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
        .remedy =
            "Finds the link or message that was refused, on a session of its own, and restores "
            "the rest.",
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
        .behaviour =
            "It never answers an attach that crosses the end of the link's previous connection.",
        .remedy = "Connects once more.",
        .test = "LinkRecovery.SilenceDoesNotCostLinksThatWork",
        .source = "A race, which the random model meets on Broker-J 10.1.",
    },
    {
        SLUICE_SWITCH(never_completes_links),
        .peers = broker_j | artemis | classic | rabbitmq | router,
        .behaviour = "Its sources have no last message, so a closing detach without an error is an "
                     "interruption.",
        .remedy = "With `reconnect`, attaches again.",
        .test = "DetachWithoutError.IsRetriedOnAKnownBroker",
        .source = "Deleting a queue does not provoke it on the tested versions. Early Artemis "
                  "disconnected a consumer in this way, and the [recovery "
                  "guide](../guides/recovery.md) promises the retry.",
    },
};

#undef SLUICE_SWITCH

}  // namespace sluice::client::detail::switches
