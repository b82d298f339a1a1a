// The table of switches: which peers have which behaviour, and the test that shows it.
//
// A new switch is a member of peer_profile and a row here.
// tests/mutants/switches.py parses this file. `./dev mutants --switches` runs each row's test with
// its switch off, and `./dev docs` writes the rows into docs/internals/workarounds.md.
#pragma once

#include "client/state/peer_profile.hpp"

#include <sluice/engine/workarounds.hpp>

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
    bool peer_profile::* member = nullptr;
    unsigned peers = 0;
    /// In place of `peers`: the peers are those for which the engine's table has this switch.
    bool engine::workarounds::* engine_switch = nullptr;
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
        .behaviour = "It answers HTTP-like requests that are sent to the address `/management`.",
        .remedy = "Asks there whether a source is a queue or a RabbitMQ stream, which never "
                  "redelivers. Also offers `rabbitmq::management`.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Switch.ARequesterReachesTheManagementNode",
    },
    {
        SLUICE_SWITCH(overruns_frame_size),
        .peers = classic,
        .behaviour = "It echoes the fields of the client's attach, such as a long selector, even "
                     "if its answer then exceeds the client's `max_frame_size`.",
        .remedy = "Refuses to send an attach whose echo would be too large. The error names the "
                  "option to raise.",
        .broker = "activemq",
        .test = "ActiveMqClassic.ALongSelectorNeedsOnlyTheOptionThatTheErrorsName",
    },
    {
        SLUICE_SWITCH(drops_frames_at_end),
        .peers = rabbitmq3,
        .behaviour =
            "When a session ends, it drops its unwritten frames, which can include its answer to "
            "the end. When a connection closes, it drops unprocessed presettled messages.",
        .remedy = "First detaches each link and waits for the broker's answer. If the session's "
                  "end then gets no answer for 1 s, closing the session still succeeds, but its "
                  "channel number cannot be reused.",
        .broker = "rabbitmq",
        .test = "AnyBrokerSurplus.AStopAndAnEndAreAnsweredWhileMessagesArrive",
    },
    {
        SLUICE_SWITCH(fails_on_end_with_detach),
        .peers = artemis,
        .behaviour = "It can stop answering if a receiver's attach and detach arrive together. The "
                     "same can happen if the detach and the session's end arrive together while "
                     "messages are unsettled.",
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
        .behaviour = "It always allows only one connection for each container id.",
        .remedy = "If the same container is still closing a connection, `connect()` "
                  "[waits](../guides/shutdown.md#calls-after-the-end-of-a-receiver) until that "
                  "connection has closed.",
        .broker = "activemq",
        .test = "ActiveMqClassicSubscription.AConnectWaitsForTheCloseOfADroppedConnection",
    },
    {
        SLUICE_SWITCH(names_virtual_hosts),
        .peers = broker_j,
        .behaviour =
            "The `hostname` of an open selects a virtual host, which can have several names.",
        .remedy = "`sluice move` tests whether two names select the same one.",
        .broker = "broker-j",
        .test = "BrokerJ.test_move_tells_virtual_hosts_apart",
    },
    {
        SLUICE_SWITCH(prefixes_virtual_hosts),
        .peers = rabbitmq,
        .behaviour = "Only a `hostname` with the prefix `vhost:` selects a virtual host.",
        .remedy = "`sluice move` takes any other name for the default virtual host.",
        .broker = "rabbitmq4",
        .test = "RabbitMQ4.test_only_a_hostname_with_the_prefix_names_a_virtual_host",
    },
    {
        SLUICE_SWITCH(lacks_virtual_hosts),
        .peers = node | artemis | classic,
        .behaviour = "It ignores the `hostname` of an open.",
        .remedy = "`sluice move` refuses a source and a target that differ only in that name.",
        .broker = "artemis",
        .test = "StockArtemis.test_move_refuses_two_hostnames_of_one_queue",
    },

    // ---- sources

    {
        SLUICE_SWITCH(offers_shared_subscriptions),
        .peers = offering_shared_subs,
        .behaviour =
            "It supports shared subscriptions, even if its attach omits the capability `shared`.",
        .remedy = "Refuses a shared subscription only on other peers and on RabbitMQ.",
        .broker = "sluice",
        .test = "NodeSwitch.ASharedSubscriptionOpens",
    },
    {
        SLUICE_SWITCH(lacks_subscriptions),
        .peers = rabbitmq,
        .behaviour =
            "It has only queues and exchanges. Its attach may appear to confirm a topic "
            "or subscription, and version 4.4 offers `SHARED-SUBS`, but it creates neither.",
        .remedy =
            "Refuses such a link, with the advice to declare a queue and bind it to an exchange.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Subscription.ADurableOneGetsTheAdviceToBindAQueue",
    },
    {
        SLUICE_SWITCH(infers_topics),
        .peers = broker_j | artemis | classic,
        .behaviour = "It can create a subscription for a receiver that did not request the "
                     "capability `topic`.",
        .remedy = "Assumes that a named receiver with a durable source has a [durable "
                  "subscription](../guides/requests.md#topics-and-subscriptions), which only "
                  "`receiver::unsubscribe()` deletes.",
        .broker = "artemis",
        .test = "ArtemisSubscription.ADurableSourceWithoutACapabilityOutlastsAStopAndALinkError",
    },
    {
        SLUICE_SWITCH(expires_subscription_queues),
        .peers = broker_j,
        .behaviour =
            "If a subscription has the expiry policy `session-end`, its queue outlives its link. "
            "The broker deletes the queue when the session ends, even if other receivers share it.",
        .remedy = "Replaces `session-end` with `link-detach` in a receiver's source.",
        .broker = "broker-j",
        .test = "BrokerJSubscriptionHost.AClosedSubscriberLeavesNoQueue",
    },
    {
        SLUICE_SWITCH(unsubscribes_stolen_links),
        .peers = broker_j,
        .behaviour =
            "It deletes a durable subscription if a second connection attaches the same link.",
        .remedy =
            "Refuses a [durable subscriber](../guides/broker-j.md#durable-subscriptions) whose "
            "connection lacks the capability `sole-connection-for-container`. A receiver on "
            "another session of that connection ends the old receiver before it attaches.",
        .broker = "broker-j",
        .test = "BrokerJSubscription.ASecondInstanceIsRefusedAndTheBacklogStays",
    },
    {
        SLUICE_SWITCH(confirms_any_unsubscribe),
        .peers = artemis,
        .behaviour = "It confirms an unsubscribe although it keeps the subscription, for example "
                     "because that has another receiver.",
        .remedy = "Looks the subscription up by its name afterwards. The unsubscribe fails unless "
                  "the broker reports that it is gone.",
        .broker = "artemis",
        .test = "AnyBrokerSubscription.AnUnsubscribeFailsWhileASharedOneHasAnotherReceiver",
    },
    {
        SLUICE_SWITCH(has_qualified_queues),
        .peers = artemis,
        .behaviour = "It reads `ADDRESS::QUEUE` as one queue of an address, also of a topic.",
        .remedy = "Applies the rules for queues to such a source, and not those for "
                  "subscriptions. On other peers, `::` has no meaning.",
        .broker = "artemis",
        .test = "ArtemisSubscription.AQueueThatTheAddressNamesNeedsNoFixedContainerId",
    },
    {
        SLUICE_SWITCH(keeps_dynamic_nodes),
        .peers = broker_j,
        .behaviour = "It keeps a dynamic node until the connection ends. The policy "
                     "`delete-on-close` deletes the node with its link instead, but only if no "
                     "earlier link had the same name.",
        .remedy = "Asks for `delete-on-close` unless a receiver sets a policy, and uses a new link "
                  "name after a reconnect.",
        .broker = "broker-j",
        .test = "BrokerJSubscriptionHost.AClosedOrCutRequesterLeavesNoQueue",
    },
    {
        SLUICE_SWITCH(ignores_filters),
        .peers = rabbitmq3,
        .behaviour = "It echoes every filter in its attach, but applies neither selectors nor "
                     "routing-key filters.",
        .remedy = "Refuses a receiver with such a filter.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Subscription.ASelectorIsRefused",
    },
    {
        SLUICE_SWITCH(needs_symbolic_direct_binding),
        .peers = broker_j,
        .behaviour = "It does not know the numeric descriptor of [the filter "
                     "`direct_binding`](../guides/requests.md#selectors-and-other-filters).",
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
        .remedy = "Adds that capability to a dynamic source.",
        .broker = "rabbitmq4",
        .test = "AnyBrokerEnding.OneOfTwoRespondersServesARequestThatNamesItsReplyQueueForJms",
    },
    {
        SLUICE_SWITCH(annotates_stream_offsets),
        .peers = rabbitmq,
        .behaviour = "A RabbitMQ stream never redelivers a released message. Its messages have the "
                     "annotation `x-stream-offset`.",
        .remedy = "Recognises a stream's messages by that annotation, and does not wait for their "
                  "redelivery.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Switch.AConsumerPassesNoFailedEventOfAStream",
    },
    {
        SLUICE_SWITCH(sets_first_acquirer),
        .peers = rabbitmq4,
        .behaviour = "It sets the header field `first-acquirer` only on a message's first delivery "
                     "from a queue.",
        .remedy = "To count a message's attempts, a consumer uses that field to tell a redelivery "
                  "from a new message with the same content.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Switch.AConsumerCountsItsTriesOfAMessageWithoutAnIdAcrossAReconnect",
    },
    {
        SLUICE_SWITCH(reads_only_first_page),
        .peers = classic,
        .behaviour = "A receiver that browses or has a selector sees only the first few hundred "
                     "messages of a queue.",
        .remedy = "If messages may be hidden in this way, `receive_unless_empty()` fails instead "
                  "of reporting an empty queue, and the `sluice` command warns.",
        .broker = "activemq",
        .test = "ActiveMQ.test_move_fails_if_the_broker_reads_only_the_start_of_the_source",
    },
    {
        SLUICE_SWITCH(rewinds_browsers),
        .peers = broker_j,
        .behaviour =
            "It restarts the browser of a priority queue when a more urgent message arrives.",
        .remedy = "The `sluice` command stops browsing there, and does not report success.",
        .broker = "broker-j",
        .test = "BrokerJ.test_a_copy_stops_when_the_browser_starts_again",
    },
    {
        SLUICE_SWITCH(hides_withheld_messages),
        .peers = broker_j,
        .behaviour = "It completes a drain although messages wait for their group's consumer.",
        .remedy = "The `sluice` command browses before it reports a queue as emptied.",
        .broker = "broker-j",
        .test = "BrokerJ.test_messages_that_wait_for_the_consumer_of_their_group_fail_a_drain_and_"
                "a_move_to_another_broker",
    },
    {
        SLUICE_SWITCH(stores_transient_messages),
        .peers = rabbitmq,
        .behaviour =
            "Its quorum queues and streams store a message even if its header is not durable.",
        .remedy = "`sluice move` makes such a message durable.",
        .broker = "rabbitmq4",
        .test = "RabbitMQ4.test_move_makes_durable_what_a_quorum_queue_has_stored",
    },

    // ---- targets

    {
        SLUICE_SWITCH(creates_topics_by_default),
        .peers = artemis,
        .behaviour = "Without the capability `queue`, it creates a new address as a topic, which "
                     "drops unrouted messages.",
        .remedy = "Attaches a browser with that capability ahead of a link to a plain address. "
                  "That creates a new address as a queue, and leaves a topic as it is.",
        .broker = "artemis",
        .test = "ArtemisAddress.ANewOneKeepsItsMessagesForALaterReceiver",
    },
    {
        SLUICE_SWITCH(adds_topic_to_queue),
        .peers = artemis,
        .behaviour = "For a sender with the capability `topic`, it adds a topic to an address that "
                     "is a queue. The queue's receivers get none of those messages.",
        .remedy =
            "Subscribes briefly, with a selector that matches nothing, before such a sender "
            "attaches. Refuses the sender if the broker reports that the address is no topic.",
        .broker = "artemis",
        .test = "ArtemisAddress.AQueueRefusesPublishersAndSubscribersWithTheRemedy",
    },
    {
        SLUICE_SWITCH(needs_topic_prefix),
        .peers = classic,
        .behaviour = "It ignores the capability `topic`, and treats an address without `topic://` "
                     "as a queue.",
        .remedy = "Adds that prefix for `topic_address()` and `subscribe()`.",
        .broker = "activemq",
        .test = "ActiveMqClassicSubscription.EachSubscriberOfATopicAddressGetsEveryMessage",
    },
    {
        SLUICE_SWITCH(declares_transient_queues),
        .peers = rabbitmq,
        .behaviour = "For a bare name, it declares a queue that a restart deletes, unless the "
                     "terminus is durable.",
        .remedy = "Asks for a durable terminus.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Address.ABareNameDeclaresADurableQueue",
    },
    {
        SLUICE_SWITCH(drops_duplicates_silently),
        .peers = artemis,
        .behaviour = "It accepts and silently drops a message whose `_AMQ_DUPL_ID` it has already "
                     "seen. Only in a transaction does it report the duplicate.",
        .remedy = "`sluice move --duplicate-ids check` sends messages with that property in "
                  "transactions, so that it notices a duplicate.",
        .broker = "artemis",
        .test = "StockArtemis.test_move_keeps_new_duplicate_ids_and_stops_at_a_known_one",
    },
    {
        SLUICE_SWITCH(routes_by_annotation),
        .peers = artemis,
        .behaviour = "It accepts and drops a message whose annotation `x-opt-routing-type` or "
                     "`x-opt-jms-dest` names a topic when the target is a queue, or the reverse.",
        .remedy = "`sluice move` and the restore of a dump remove both annotations.",
        .broker = "artemis",
        .test = "StockArtemis.test_messages_of_a_topic_are_moved_and_restored_to_a_queue",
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
        .behaviour = "It refuses a message by detaching the sender, unless the sender's attach "
                     "lists the outcome `rejected`. With that outcome listed, a broker that stores "
                     "only in memory silently drops durable presettled messages.",
        .remedy = "Lists all four outcomes. A rejected message then fails its transaction, if any. "
                  "To notice the silent drops, Sluice requests outcomes for durable presettled "
                  "messages until one is accepted. Your send does not wait for them, and a "
                  "rejection ends the sender.",
        .broker = "broker-j",
        .test = "BrokerJQueue.ATransactionWithARefusedMessageFailsAsAWhole",
    },
    {
        SLUICE_SWITCH(needs_header_on_large_message),
        .peers = artemis,
        .behaviour = "It loses a large message when it dead-letters it, if the message has neither "
                     "a header nor properties.",
        .remedy = "Adds an empty header to any such message that the broker might treat as large: "
                  "one that has at least 1 KiB or is [streamed](../guides/flow.md#large-messages).",
        .broker = "artemis",
        .test = "ArtemisQueue.ALargeMessageWithoutAHeaderIsDeadLettered",
    },
    {
        SLUICE_SWITCH(has_queue_aliases),
        .peers = rabbitmq,
        .behaviour = "`NAME`, `/queue/NAME` and `/amq/queue/NAME` are one queue.",
        .remedy = "`sluice move` refuses to move between them.",
        .broker = "rabbitmq",
        .test = "RabbitMQ3.test_move_refuses_another_spelling_of_its_source",
    },
    {
        SLUICE_SWITCH(forwards_in_cluster),
        .peers = artemis,
        .behaviour = "A node of a cluster forwards messages to the nodes that have consumers.",
        .remedy = "`sluice move` watches for messages that come back, or warns that it cannot.",
        .broker = "artemis",
        .test = "StockArtemis.test_move_warns_that_a_cluster_may_route_messages_back",
    },
    {
        SLUICE_SWITCH(stores_whole_messages),
        .peers = broker_j | artemis | classic | rabbitmq,
        .behaviour = "It delivers a message only when all of it has arrived.",
        .remedy = "`sluice send` joins small parts of a pipe, since no receiver waits for them.",
        .broker = "artemis",
        .test = "StockArtemis.test_small_parts_of_a_pipe_are_joined",
    },
    {
        SLUICE_SWITCH(passes_raw_amqp),
        .peers = classic,
        .behaviour = "By default, its OpenWire consumers get an AMQP message as raw bytes.",
        .remedy = "The `sluice` command warns when it sends.",
        .broker = "activemq",
        .test = "ActiveMQ.test_sending_warns_of_openwire_consumers",
    },

    // ---- flow control

    {
        SLUICE_SWITCH(sends_transfers_after_detach),
        .peers = rabbitmq3,
        .behaviour =
            "If a receiver closes while the session window is full, the broker still sends that "
            "link's waiting transfers later. The session then fails with `unattached-handle`.",
        .remedy = "Normally narrows the session window for streamed messages, but not on this "
                  "broker. That makes a full window less likely, but does not prevent it.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Switch.TheSessionOutlastsACloseInTheMiddleOfAStream",
    },
    {
        SLUICE_SWITCH(mishandles_aborted),
        .engine_switch = &engine::workarounds::aborts_by_detach,
        .behaviour = "RabbitMQ [delivers an aborted "
                     "message](../../interop/probe/faults.md"
                     "#rabbitmq-delivers-an-aborted-message), and Classic "
                     "[stalls](../../interop/probe/faults.md"
                     "#activemq-classic-settles-nothing-after-an-abort). "
                     "Artemis can stop answering if a large message follows.",
        .remedy = "Instead of sending an abort, waits for the outcomes of earlier sends, and then "
                  "detaches and reattaches the sender, even without `reconnect`. The sender's "
                  "`detached()` reports a temporary detach (`comes_back`), and the auditor reports "
                  "`delivery-unfinished`.",
        .broker = "rabbitmq4",
        .test = "AnyBrokerFlow.NothingOfAnAbortedStreamArrivesAndTheSenderStaysUsable",
    },
    {
        SLUICE_SWITCH(discards_aborted),
        .peers = artemis,
        .behaviour = "It discards an aborted message correctly, but deletes a dynamic target "
                     "with its messages when the sender detaches.",
        .remedy = "Sends the abort to a dynamic target, instead of detaching.",
        .broker = "artemis",
        .test = "ProtonJFlow.ADynamicTargetOutlastsAnAbortedStream",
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
        .engine_switch = &engine::workarounds::keeps_turn,
        .behaviour =
            "It confirms deliveries as one range of ids, assuming that they finish in the order of "
            "their ids. The range is wrong if the frames of two links interleave.",
        .remedy =
            "Writes a whole message before the next link has its turn. A streamed body that pauses "
            "therefore blocks the session's other senders, so give it its own session.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Switch.LargeAndSmallMessagesShareASession",
    },
    {
        SLUICE_SWITCH(completes_drains),
        .peers = node | broker_j | artemis | classic | rabbitmq4,
        .behaviour = "It is known to complete a drain.",
        .remedy = "[Adaptive prefetch](../guides/tuning.md#adaptive-prefetch) may drain a link by "
                  "itself, to take credit back.",
        .broker = "sluice",
        .test = "NodeSwitch.AStuckConsumerReleasesItsSurplusInOrder",
    },
    {
        SLUICE_SWITCH(fails_on_drain),
        .peers = rabbitmq3_before_drain_fix,
        .behaviour = "It ends the session when a receiver drains a queue of type `classic`. Quorum "
                     "queues are not affected.",
        .remedy = "Sends a drain only if the source may be a quorum queue, because it is durable "
                  "or named `/amq/queue/NAME`. Otherwise `drain()` fails with `invalid_state`, and "
                  "`receive_unless_empty()` requests echoes for a second instead.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Queue.ADispatcherRecoversAndClosesWithoutADrain",
    },
    {
        SLUICE_SWITCH(answers_drain_early),
        .engine_switch = &engine::workarounds::repeats_drain,
        .behaviour = "It can [end a drain "
                     "early](../../interop/probe/faults.md"
                     "#proton-j-ends-a-drain-in-the-middle-of-a-message). It "
                     "also leaves a drain unanswered if its messages have used all the credit. "
                     "Artemis 2.57 does so too if two drains come close together.",
        .remedy = "Repeats the drain until one brings no message, and ends it without an answer if "
                  "its credit is used. On Artemis, it repeats an unanswered drain every 500 ms. On "
                  "both brokers, a drain uses all the credit already granted, even if you have "
                  "just lowered it.",
        .broker = "artemis",
        .test = "ProtonJFlow.ADrainThroughASmallWindowBringsTheWholeMessage",
    },
    {
        SLUICE_SWITCH(answers_drain_after_end),
        .engine_switch = &engine::workarounds::ignores_late_flows,
        .behaviour =
            "It can answer a drain after the session has ended, with a flow on channel 65535.",
        .remedy = "Ignores that flow.",
        .test = "PeerThatAnswersADrainAfterItsSessionEnded.KeepsItsConnection",
        .source = "A race, seen with Artemis 2. ActiveMQ Classic uses the same library, Proton-J.",
    },
    {
        SLUICE_SWITCH(overruns_credit),
        .engine_switch = &engine::workarounds::expects_overruns,
        .behaviour = "It can send beyond its credit, or stop in the middle of a message, if the "
                     "credit changes while messages are in flight.",
        .remedy = "Answers a message beyond the credit with a flow, which stops the broker. "
                  "Tolerates 1,024 such messages after each grant of credit, unless the session's "
                  "`policy` is `strict`.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Switch.AReceiverOutlastsMessagesBeyondItsCredit",
    },
    {
        SLUICE_SWITCH(ignores_delivery_count),
        .peers = rabbitmq3,
        .behaviour = "It does not deduct the messages in flight from a flow's credit, so it sends "
                     "too many. The auditor reports that as `link-credit`.",
        .remedy = "[Adaptive prefetch](../guides/tuning.md#adaptive-prefetch) grants credit only "
                  "when none is left.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Switch.AdaptivePrefetchGetsNothingBeyondItsCredit",
    },
    {
        SLUICE_SWITCH(miscounts_small_renewals),
        .engine_switch = &engine::workarounds::awaits_drain_answer,
        .behaviour = "If credit is renewed in steps of less than half of the prefetch, it reserves "
                     "more and more messages for the link, which other workers then cannot get. It "
                     "can also take a drain for a renewal while the previous one is unanswered, "
                     "and keep that credit after its answer.",
        .remedy = "A dispatcher renews less than half only if no credit is left. Neither the "
                  "client nor the engine repeats a drain whose answer is late, but your own "
                  "further `drain()` can still cause the reservation.",
        .broker = "activemq",
        .test = "ActiveMqClassicWorkers.ATransactedListenerKeepsOnlyItsPrefetch",
    },
    {
        SLUICE_SWITCH(syncs_at_flow),
        .peers = broker_j,
        .behaviour = "Each flow waits until the session's earlier outcomes are on disk.",
        .remedy = "Quick handlers get no flow beyond the one for each half of the prefetch.",
        .broker = "broker-j",
        .test = "BrokerJSlowLine.QuickHandlersRenewTheirPrefetchOnlyByHalves",
    },
    {
        SLUICE_SWITCH(limits_unsettled_bytes),
        .peers = artemis,
        .behaviour = "It stops reading a queue's messages from disk while the unsettled ones "
                     "exceed a size limit.",
        .remedy = "A consumer's failed messages stay unsettled. It logs a warning when they "
                  "approach that limit.",
        .broker = "artemis",
        .test = "ArtemisService.AConsumerWarnsWhenItsFailedMessagesCanStopThePaging",
    },
    {
        SLUICE_SWITCH(needs_session_flow_to_resume),
        .engine_switch = &engine::workarounds::separates_session_flows,
        .behaviour = "If a full session window is reopened by a flow that names a link, the broker "
                     "resumes sending only on that link.",
        .remedy = "Extends the session window only in flows that name no link.",
        .broker = "broker-j",
        .test = "BrokerJFlow.EveryLinkResumesWhenAFullWindowReopens",
    },
    {
        SLUICE_SWITCH(fails_on_mixed_settlement),
        .engine_switch = &engine::workarounds::separates_presettled,
        .behaviour = "It [drops the "
                     "connection](../../interop/probe/faults.md"
                     "#broker-j-drops-a-connection-that-mixes-settle-modes) "
                     "if it reads a presettled and an unsettled delivery of one link together.",
        .remedy = "Writes a flow between them.",
        .broker = "broker-j",
        .test = "BrokerJFlow.PresettledAndUnsettledSendsShareALink",
    },
    {
        SLUICE_SWITCH(queues_ahead_of_answers),
        .peers = broker_j | rabbitmq4,
        .behaviour = "It queues as many transfers as the session window allows. Its answers, such "
                     "as the outcome of a send, wait behind those transfers.",
        .remedy =
            "[Narrows the default window](../guides/tuning.md#data-in-flight), so that answers "
            "come sooner. The auditor ignores two side effects: Broker-J finishes a message beyond "
            "the window, and RabbitMQ skips delivery-ids after a receiver closes.",
        .broker = "broker-j",
        .test = "BrokerJSlowLine.ASendIsAnsweredBesideABacklogOfLargeMessages",
    },
    {
        SLUICE_SWITCH(ends_drain_at_closed_window),
        .engine_switch = &engine::workarounds::drain_needs_window,
        .behaviour = "It ends a drain when the session window is used up, although it has messages "
                     "and credit.",
        .remedy = "If the draining receiver's messages filled the window, repeats the drain. If "
                  "other receivers filled it, Sluice widens the window and repeats the drain, "
                  "provided that you have not set `incoming_window`.",
        .broker = "broker-j",
        .test = "BrokerJSlowLine.ADrainBringsMoreMessagesThanTheWindowHolds",
    },
    {
        SLUICE_SWITCH(limits_delivery_frames),
        .peers = broker_j | artemis | classic,
        .behaviour =
            "It ends the session or the connection if one message has too many frames. Broker-J "
            "10.1 allows 262,144. Artemis from 2.56 and Classic 6.3 allow 65,535.",
        .remedy = "Each small write to a streamed message can become a frame. So after 1,000 "
                  "frames, Sluice collects writes until a frame or the send buffer is full, or the "
                  "message is finished.",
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
        .remedy = "Releases surplus messages under "
                  "[`surplus_release::in_order`](../guides/tuning.md#sharing-work) only on these "
                  "brokers.",
        .broker = "sluice",
        .test = "NodeSwitch.AStuckConsumerReleasesItsSurplusInOrder",
    },
    {
        SLUICE_SWITCH(may_skip_released),
        .peers = broker_j,
        .behaviour = "On a non-destructive queue, which keeps consumed messages, a receiver [does "
                     "not get a released message again](#what-happens-to-a-returned-message). The "
                     "attach does not state the kind of queue.",
        .remedy =
            "Releases surplus messages only if you [opt in](../guides/tuning.md#sharing-work).",
        .broker = "broker-j",
        .test = "BrokerJQueue.AConsumerThatPausesSkipsNothingOnANonDestructiveQueue",
    },
    {
        SLUICE_SWITCH(may_delete_released),
        .peers = artemis,
        .behaviour =
            "A release [deletes or doubles a message](#what-happens-to-a-returned-message) "
            "on some kinds of queue, and the attach does not state the kind.",
        .remedy = "Releases surplus messages only if you [opt "
                  "in](../guides/tuning.md#sharing-work). A closing receiver does not release its "
                  "prefetched messages, but lets its detach return them.",
        .broker = "artemis",
        .test = "ArtemisQueue.NoWayToEndAReceiverLosesALastValueOrCountsADelivery",
    },
    {
        SLUICE_SWITCH(mishandles_modified),
        .peers = rabbitmq3,
        .behaviour = "If its attach does not list the outcome `modified`, that outcome ends the "
                     "session. If its attach lists `modified`, that outcome may drop the message.",
        .remedy = "Uses `released` instead when a handler throws. Your own `modify()` fails with "
                  "`invalid_state` if the outcome is not listed.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Queue.AModifyOrADrainFailsOnlyItself",
    },
    {
        SLUICE_SWITCH(omits_modified_from_outcomes),
        .peers = broker_j | rabbitmq4,
        .behaviour = "It supports the outcome `modified` even if its source does not list it.",
        .remedy = "Returns a failed message with `modified`, so that the failure counts.",
        .broker = "broker-j",
        .test = "BrokerJQueue.AStreamedHandlerThatThrowsReachesTheDeliveryLimit",
    },
    {
        SLUICE_SWITCH(resends_without_credit),
        .peers = classic,
        .behaviour = "It can send a released message straight back, although the credit is 0.",
        .remedy = "Messages that arrive while a receiver stops stay unsettled until its detach "
                  "returns them.",
        .test = "PeerThatResendsWithoutCredit.GetsNoReleaseForWhatArrivesDuringAStop",
        .source = "A race, seen with ActiveMQ Classic.",
    },
    {
        SLUICE_SWITCH(fails_on_early_outcome),
        .peers = artemis | classic,
        .behaviour =
            "It stops serving a link if a delivery gets its outcome before its last frame.",
        .remedy =
            "If you settle a streamed message before all of it has arrived, Sluice discards the "
            "rest, and only then writes the outcome. A commit waits until the outcome is written.",
        .broker = "activemq",
        .test = "ActiveMqClassicStreams.TheNextMessageFollowsAnEarlyRejectionInANarrowWindow",
    },
    {
        SLUICE_SWITCH(redelivers_rejected),
        .peers = broker_j,
        .behaviour =
            "It treats `rejected` as a failed delivery, and delivers the message again at once.",
        .remedy = "The receiver recognises the redelivered message, and rejects it again without "
                  "handing it out. After 128 deliveries it pauses, to avoid a busy loop.",
        .broker = "broker-j",
        .test = "BrokerJResponder.BacksOffWhenItsHandlerRejects",
    },
    {
        SLUICE_SWITCH(counts_returned_messages),
        .peers = rabbitmq,
        .behaviour =
            "Every returned message counts against a delivery limit, even one that was only "
            "prefetched.",
        .remedy =
            "Releases no message for other receivers unless you set `release_surplus`, and "
            "[waits longer](../guides/failures.md#returned-messages) before "
            "retrying a returned message. A stopping consumer returns all its messages together, "
            "by detaching.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Service.AReleaseToAQuorumQueueHasTheLongBackoff",
    },
    {
        SLUICE_SWITCH(limits_deliveries_by_default),
        .peers = rabbitmq4,
        .behaviour = "By default, a quorum queue deletes a message that has been returned 20 "
                     "times, even if it was only prefetched by receivers that closed in order.",
        .remedy = "A prefetch that you have not set starts at 1, and grows with each "
                  "message that the application takes.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Queue.ShortRunsLeaveTheOtherMessagesInAQuorumQueue",
    },
    {
        SLUICE_SWITCH(redelivers_expired),
        .peers = classic,
        .behaviour = "It sends a released message again with its whole TTL, even if that has run "
                     "out. Its dead letters keep their TTL.",
        .remedy = "A consumer or responder skips no message of a queue as expired. A release would "
                  "have no effect, and a refusal would delete a dead letter.",
        .broker = "activemq",
        .test = "AnyBrokerLosses.AMessageThatExpiresWhileItFailsIsSkippedIfTheBrokerCanExpireIt",
    },
    {
        SLUICE_SWITCH(times_out_unsettled),
        .peers = rabbitmq3,
        .behaviour = "It ends the session when a message has been unsettled for "
                     "`consumer_timeout`, 30 minutes by default.",
        .remedy = "Releases a held message after 20 minutes, and goes on when it comes again.",
        .broker = "rabbitmq",
        .test = "RabbitMq3Switch.AFailingMessageDoesNotRunIntoTheConsumerTimeout",
    },
    {
        SLUICE_SWITCH(hides_quorum_count),
        .peers = rabbitmq3,
        .behaviour = "A redelivery from a quorum queue looks like one from a queue without a "
                     "delivery limit.",
        .remedy = "If the source is durable or named `/amq/queue/NAME`, it may be a quorum queue. "
                  "A consumer then assumes a limit, and [waits "
                  "longer](../guides/failures.md#returned-messages) before retrying "
                  "a returned message.",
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
        .behaviour = "A durable subscriber detaches without closing, to keep its subscription. The "
                     "broker then keeps its unsettled messages locked until the session ends.",
        .remedy = "Adds the error `amqp:link:detach-forced` to that detach. The broker then "
                  "returns the messages, and counts a failed delivery for each.",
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
        .behaviour = "If a message arrives on one session and another session's transaction rolls "
                     "it back, the redelivery is delayed. It comes only with the receiver's next "
                     "delivery, outcome or drain.",
        .remedy = "A consumer drains the link to trigger the redelivery.",
        .broker = "activemq",
        .test = "AnyBrokerConsumer.KeepsTheOrderOfAGroupAcrossRollbacks",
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
        .behaviour = "A rollback returns only the messages that the transaction accepted. A "
                     "message that it released, for example, stays locked.",
        .remedy = "Holds the other outcomes back until the transaction ends. If it rolls back, "
                  "Sluice first writes `accepted` in their place, so that the rollback returns "
                  "those messages too.",
        .broker = "broker-j",
        .test = "Transacted.EveryOutcomeTakesEffectWithTheCommitAndNoneWithARollback",
    },
    {
        SLUICE_SWITCH(counts_rollback_unlike_release),
        .peers = broker_j,
        .behaviour = "A rollback counts as a failed delivery of each message that the transaction "
                     "accepted. A release does not count.",
        .remedy = "Holds an accept back while a send of its transaction has no outcome, or has "
                  "failed. If that send prevents the commit, Sluice releases the message.",
        .broker = "broker-j",
        .test = "BrokerJFullTarget.CostsATransactionsInputNoDeliveryAttempt",
    },
    {
        SLUICE_SWITCH(keeps_transactions_after_end),
        .peers = artemis | classic,
        .behaviour = "A transaction stays open after its session ends, until the connection "
                     "closes. Meanwhile, Artemis keeps that transaction's messages locked. Classic "
                     "omits accepts from the commits of later transactions.",
        .remedy = "Rolls open transactions back before it ends their session.",
        .broker = "artemis",
        .test = "OverlappingTransactions.TheEndOfASessionReturnsWhatItsTransactionAccepted",
    },
    {
        SLUICE_SWITCH(commits_despite_partial_send),
        .peers = broker_j | artemis | classic,
        .behaviour =
            "It commits a transaction of which one message is incomplete, without that message.",
        .remedy = "Does not hold a commit back until that message's abort is written.",
        .test = "Transactions.ACommitDoesNotWaitForAnAbortOnArtemis",
        .source = "The test has to keep the session window closed. Seen on all three, with a "
                  "stream that was aborted just before the commit.",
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
        .behaviour = "Suppose that transaction T1 has sent a message on a session, and T2 uses "
                     "another control link. T2 then [cannot commit or roll back accepts on that "
                     "session](../guides/activemq-classic.md#transactions-of-several-sessions).",
        .remedy = "Rolls T2 back if it has an accept on that session, and returns its messages "
                  "after the rollback.",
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
        SLUICE_SWITCH(resumes_no_deliveries),
        .peers = broker_j | artemis | classic | rabbitmq,
        .behaviour = "It returns a lost link's messages to their queue, even if its attach has "
                     "repeated the timeout of the source.",
        .remedy = "Closes a dispatcher during an outage without waiting for the reconnect.",
        .test = "ClosingInAnOutage.DoesNotWaitForABrokerThatResumesNoDeliveries",
        .source = "These brokers do not implement the resumption of deliveries [2.6.13].",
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
                     "cluster node is down.",
        .remedy = "When it restores receivers, gives each a session of its own.",
        .broker = "rabbitmq4",
        .test = "RabbitMq4Switch.AQueueThatDoesNotAnswerHoldsUpNoOtherReceiver",
    },
    {
        SLUICE_SWITCH(silence_needs_new_connection),
        .peers = broker_j,
        .behaviour = "It never answers an attach that arrives while it is still ending the same "
                     "link's previous connection.",
        .remedy = "If an attach gets no answer after a reconnect, opens a new connection.",
        .test = "LinkRecovery.SilenceDoesNotCostLinksThatWork",
        .source = "It is a race, seen in random tests on Broker-J 10.1.",
    },
    {
        SLUICE_SWITCH(never_completes_links),
        .peers = broker_j | artemis | classic | rabbitmq | router,
        .behaviour = "Some servers close a link without an error to say that no more messages will "
                     "come. These brokers never do.",
        .remedy =
            "Treats such a close as an interruption, and attaches again if `reconnect` is set.",
        .test = "DetachWithoutError.IsRetriedOnAKnownBroker",
        .source = "Deleting a queue does not cause such a detach on the tested versions, but early "
                  "Artemis disconnected consumers in this way. The [recovery "
                  "guide](../guides/recovery.md) promises the retry.",
    },
};

#undef SLUICE_SWITCH

}  // namespace sluice::client::detail::switches
