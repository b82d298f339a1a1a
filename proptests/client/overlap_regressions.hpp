// Programs that once failed, as a failure prints them. Each runs on every broker and many lines.
#pragma once

#include <array>

namespace sluice::test::overlap {

struct regression {
    char const* name;
    char const* program;
    unsigned rare_seed = 0;  ///< selects the broker and line, if few of them show the failure
};

// clang-format off
inline constexpr std::array regressions{
regression{"AnEndWaitsForTheCreditThatItsRollbacksNeed", R"steps(
task 0: from a plain name, without an address, prefetch 3
    begin
    send in the transaction
    end the session
task 1: own session for links, from a plain name, prefetch 3
    open the receiver
    begin, not awaited
    receive
    settle in the transaction
)steps"},
regression{"ACommitDoesNotLetAnOpenPassAnUnrelatedReceiver", R"steps(
task 0: from a plain name with a link name, without an address, prefetch 3
    open the receiver
    receive
    open the receiver
    receive
    drop the receiver
    open the receiver
task 1: own session, from a plain name with a link name, to its source
    begin
    open the receiver
    receive
    settle in the transaction
    stop the receiver
    send in the transaction, not awaited
    commit
)steps"},
regression{"ASendThatWaitsDoesNotFollowItsCommit", R"steps(
task 0: connection 1, own session for links, from a plain name, without an address, prefetch 3
    open the receiver
    receive
    begin
    settle in the transaction
    commit, not awaited
    open the receiver, not awaited
    begin, cancelled
    send in the transaction
)steps"},
regression{"AnOpenWaitsForAReceiverThatSettlesJustBeforeTheCommit", R"steps(
task 0: connection 0, own session, from a durable subscription, to its source, prefetch 1, requires accepted
    open the receiver, not awaited
    send, not awaited
    commit, not awaited
    (another client publishes)
    receive
    settle
    drop the transaction
    stop the receiver
    open the receiver, cancelled, 0
    (another client publishes)
    receive, not awaited
    begin
    settle in the transaction
    send in the transaction
    drop the receiver
    commit, with a short timeout, 4
    send, not awaited
    open the receiver, with a short timeout, 0, not awaited
    send, not awaited
    (another client publishes)
    settle, released
    receive, not awaited
    settle
    drop the receiver
task 1: connection 0, from a shared subscription, to its source, prefetch 3, requires accepted
    open the receiver
    (another client publishes)
    receive, with a short timeout, 0, not awaited
    begin, not awaited
    receive
    settle in the transaction
    send in the transaction, with a short timeout, 3
    drop the receiver
    open the receiver
    (another client publishes)
    close the receiver, not awaited
    begin
    settle in the transaction, released
    receive
    receive, not awaited
    settle in the transaction, released
    send in the transaction, cancelled, 0, not awaited
    commit, not awaited
    open the receiver, not awaited
    send
    (another client publishes)
    open the sender, not awaited
    receive, not awaited
    settle
    commit
    close the receiver, with a short timeout, 2, not awaited
)steps"},
regression{"ATransactionThatIsDeclaredAgainIsAlive", R"steps(
task 0: own session for links, from a known queue
    begin
    (the peer closes a control link)
task 1: own session, from a known queue, prefetch 3
    open the receiver
    begin
)steps"},
regression{"ACommitThatAnEndingSessionRefusesStopsItsSends", R"steps(
task 0: own session, from a plain subscription, without an address
    send
    open the receiver
    begin
task 1: own session, from a durable subscription, without an address, prefetch 3
    begin, with a short timeout, 6
    pause, 11
    begin
    commit
task 2: from a plain subscription, to its source, prefetch 3
    open the receiver
    send
    end the session
task 3: own session for links, from a durable subscription, without an address, prefetch 3
    open the receiver, not awaited
    (another client publishes)
    begin
    receive
    receive
    send in the transaction
    commit
    send in the transaction
)steps"},
regression{"AStopEndsWhenOnlyDeferredOutcomesAreLeft", R"steps(
task 0: connection 1, own session for links, from a durable subscription, prefetch 3
    (another client publishes)
task 1: own session, from a durable subscription, to its source, prefetch 3
    open the receiver
    (another client publishes)
    begin
    receive
    settle in the transaction, released
    receive, not awaited
    stop the receiver
)steps"},
regression{"ADeclareThatPassesTheDetachOfAnotherControlLinkGetsNoStraySend", R"steps(
task 0: own session, from a plain subscription, to its source
    begin
    open the receiver
    (the line stalls)
    (the peer closes a control link)
    send in the transaction, with a short timeout
    drop the transaction
task 1: from a durable subscription, prefetch 3
    open the receiver, not awaited
    (another client publishes)
    receive
    begin
    commit
    receive
)steps"},
regression{"AStreamInATransactionArrivesIntact", R"steps(
task 0:
    begin
    send in the transaction, streamed
    commit
)steps"},
regression{"AnOpenWaitsForAReceiverWhoseSenderHasYetToSettle", R"steps(
reconnects
task 0: from a plain name with a link name, prefetch 2, settles second
    open the receiver
    receive
    settle
    open the receiver
)steps"},
regression{"AnOpenWaitsForAReceiverThatWasDroppedDuringItsReattach", R"steps(
reconnects
task 0: from a plain name with a link name, prefetch 3
    open the receiver
    receive
    (the peer detaches the receiver)
    pause, 5
    open the receiver
)steps"},
regression{"AnOpenDoesNotPassADetachThatWaitsForTheSocket", R"steps(
long messages
task 0: from a known queue, prefetch 3
    open the receiver
    receive
    settle
    send, not awaited
    pause, 1
    open the receiver
)steps"},
regression{"AnOpenThatMeetsTheLossOfItsConnectionOutlastsIt", R"steps(
reconnects
task 0:
    open the receiver
    stop the receiver, not awaited
    (the line is cut)
    open the sender
)steps"},
regression{"ABeginCanBeCancelledWhileAnotherOpensTheControlLink", R"steps(
task 0:
    (the line stalls)
    begin, not awaited
    pause, 1
task 1:
    pause, 4
    begin, cancelled
)steps"},
regression{"ASendBehindAWaitingSubscriberReportsTheCloseOfItsSender", R"steps(
task 0: from a plain name with a link name, without an address
    open the receiver, cancelled
    open the receiver, not awaited
    send, not awaited
    close the sender
)steps"},
regression{"AStopDoesNotTakeTheAnswerToADrainForItsEcho", R"steps(
task 0: from a known queue, prefetch 2
    open the receiver
    drain, not awaited
    set the prefetch, 6
    receive
    receive
    stop the receiver
)steps"},
regression{"ADrainDuringAStopDoesNotHideItsEcho", R"steps(
task 0: from a known queue
    open the receiver
    stop the receiver, keeping the handle, not awaited
    drain
)steps"},
regression{"ACommitIsWholeAlthoughItsAcceptFollowsAClose", R"steps(
task 0:
    open the receiver
    receive
    begin
    close the receiver, not awaited
    settle in the transaction
    commit
)steps"},
regression{"ManualCreditIsRestoredForAMessageThatHadPartlyArrived", R"steps(
long messages, small windows, reconnects
task 0: prefetch 0
    open the receiver
    add credit, 3
    receive
    pause, 1
    (the line is cut)
)steps"},
regression{"ATrySendBehindAWaitingSubscriberDoesNotWaitForCredit", R"steps(
task 0: from a plain name with a link name, without an address
    open the receiver
    open the receiver, not awaited
    send, not awaited
    send, only with credit, not awaited
    send, only with credit
)steps"},
regression{"ALateRejectionDoesNotFailTheNextTransactionWithItsId", R"steps(
task 0:
    begin
    send in the transaction, with a short timeout, the peer rejects
    begin
    commit
)steps"},
regression{"TheSendsOfADroppedSenderOutlastTheLossOfItsLink", R"steps(
reconnects
task 0:
    send, not awaited
    (the peer detaches the sender)
    drop the sender
)steps"},
regression{"AnOpenWaitsForADroppedReceiverWhoseLastDeliveryWasJustSettled", R"steps(
task 0: from a known queue, to its source, prefetch 2
    open the receiver
    receive, not awaited
    begin
    settle in the transaction
    drop the receiver
    send in the transaction
    roll back
    open the receiver
    receive
    drain
task 1: own session, from a known queue
    send
    send
    open the receiver
    stop the receiver
task 2: connection 1, own session for links, from a known queue, prefetch 6
    open the sender
    open the receiver
    receive, a batch
    settle
    open the receiver
    receive, cancelled
    settle
task 3: from a known queue, to its source, prefetch 0
    open the receiver
    open the receiver
    send
    begin
    open the receiver
    stop the receiver
    open the receiver
)steps"},
regression{"ADeferredAnswerToADrainIsNotTheEchoOfAStop", R"steps(
long messages
task 0: from a plain name with a link name, prefetch 2
    open the receiver
task 1: own session, from a durable subscription, prefetch 6
    open the receiver
    (another client publishes)
task 2: own session for links, from a plain name with a link name, to its source
    open the receiver
    receive
    settle
    drain, not awaited
    set the prefetch, 5
    receive
    open the receiver
)steps"},
regression{"AReadFailsAfterAnEarlyOutcomeHasDiscardedAPart", R"steps(
long messages
task 0: own session, from a plain name with a link name, prefetch 3, reads streams, settles early
    open the receiver
    receive
    begin
    settle in the transaction
    commit
    open the receiver
    receive
    settle
    (the peer detaches the receiver)
)steps"},
regression{"ACommitFailsAfterASendHasReportedItsRollback", R"steps(
long messages, small windows, reconnects
task 0: own session for links, from a known queue, prefetch 0
    begin
    send in the transaction
task 1: own session for links, from a known queue
    begin
    send in the transaction
    open the receiver
    begin
    send in the transaction, not awaited
    receive
    settle in the transaction
    receive
    (the peer ends the session)
    send in the transaction
    commit
task 2: from a known queue, prefetch 2
    open the receiver
    begin
    send in the transaction
)steps"},
regression{"ACancelledDrainDoesNotCompleteTheNextOne", R"steps(
task 0: own session for links, from a plain name, prefetch 0
    open the receiver
    drain, cancelled, not awaited
    set the prefetch
    drain
)steps"},
regression{"ASecondDrainGrantsNoMoreThanThePrefetch", R"steps(
task 0: own session, from a plain subscription, prefetch 0
    (another client publishes)
task 1: connection 1, from a plain subscription, prefetch 3
    open the receiver
    set the prefetch
    receive
    settle
    drain
    (another client publishes)
    receive
    drain
)steps"},
regression{"ASendDoesNotPassASubscriberOfAnotherSessionBehindAFullSocket", R"steps(
long messages
task 0: from a shared subscription, without an address, prefetch 3
    open the sender
    open the receiver, cancelled
    send, not awaited
    (another client publishes)
    send, not awaited
    (another client publishes)
    open the receiver, not awaited
    send, not awaited
    (another client publishes)
task 1: own session, from a shared subscription, to its source
    begin
    send in the transaction
task 2: own session, from a shared subscription, to its source
task 3: own session for links, from a plain name with a link name, without an address, prefetch 3
    send
)steps"},
regression{"AnAttachDoesNotPassADetachBehindTheFramesOfAnotherSession", R"steps(
long messages
task 0: own session, from a durable subscription, without an address
    (another client publishes)
    pause, 4
    open the sender
    (another client publishes)
    send
task 1: connection 1, from a durable subscription, prefetch 3
    open the receiver
    send
    (another client publishes)
    send
task 2: own session, from a plain name, to its source, prefetch 6
    open the receiver
    receive, not awaited
    send
    settle
    open the receiver
)steps"},
regression{"TheRollbackOfACancelledBeginDoesNotUndoAnotherAccept", R"steps(
long messages
task 0: connection 1, own session for links, from a durable subscription, to its source, prefetch 3
    (another client publishes)
    pause, 15
    begin, cancelled, 1
task 1: connection 1, own session for links, from a durable subscription, without an address, prefetch 3
    open the receiver
    receive, not awaited
    begin
    settle in the transaction
    send in the transaction
    commit
task 2: connection 1, own session, from a durable subscription, without an address, prefetch 2
    open the receiver
)steps"},
regression{"AnAcceptAfterACancelledCloseIsNotHalfCommitted", R"steps(
task 0: own session, from a known queue, prefetch 3
    open the receiver
    receive
    begin
    close the receiver, with a short timeout, not awaited
    settle in the transaction
    commit
)steps"},
regression{"AConfirmedCloseDoesNotGetTheErrorOfItsSession", R"steps(
reconnects
task 0: own session, from a plain name with a link name, prefetch 0
    open the receiver
    receive, not awaited
    begin, not awaited
    drop the receiver
    pause, 4
    (the peer ends the session)
task 1: own session, from a shared subscription, without an address, prefetch 3
    open the receiver
    stop the receiver
)steps"},
regression{"APrefetchThatIsSetDuringACancelledDrainIsGranted", R"steps(
task 0: from a known queue
    open the receiver
    drain, cancelled, 1, not awaited
    set the prefetch, 6
)steps"},
regression{"APresettledSendBeforeACancelledEndMayBeLost", R"steps(
task 0: from a plain name with a link name, without an address, prefetch 3
    begin
    send in the transaction, presettled, not awaited
    end the session, cancelled
)steps"},
regression{"ACommitFailsIfThePeerEndsTheSessionOfItsUnwrittenAccept", R"steps(
long messages
task 0: own session for links, from a plain name with a link name, without an address, prefetch 3
    open the receiver
    begin
    pause, 1
    (the peer ends the session)
    receive
    settle in the transaction
    commit
task 1: from a shared subscription, without an address, prefetch 2
    begin
    send in the transaction
)steps"},
regression{"ADrainContinuesAfterAReconnect", R"steps(
reconnects
task 0: from a known queue, prefetch 0
    open the receiver
    add credit, 6
    drain, not awaited
    pause, 1
    (the line is cut)
)steps"},
regression{"ACommitFailsIfTheDetachHasCrossedItsAccept", R"steps(
task 0: from a known queue
    open the receiver
    receive
    begin
    send in the transaction
    (the peer detaches the receiver)
    settle in the transaction
    pause, 15
    commit
)steps"},
regression{"ACommitOutlivesAReceiverWhoseAcceptHasArrived", R"steps(
task 0: from a known queue
    open the receiver
    receive
    begin
    settle in the transaction
    pause, 1
    send in the transaction
    (the peer detaches the receiver)
    pause, 15
    commit
)steps"},
regression{"APollFollowsABatchThatNeedsTheBacklog", R"steps(
task 0: from a known queue, prefetch 3, small inbox
    open the receiver
    pause, 7
    receive, a batch, not awaited
    receive, polled
)steps"},
regression{"AStopInModeSecondPrecedesTheCommit", R"steps(
reconnects
task 0: from a known queue, settles second
    open the receiver
    receive
    begin
    settle in the transaction
    stop the receiver
    commit
)steps"},
regression{"ACommitIsWholeAfterItsReceiverInModeSecondHasClosed", R"steps(
task 0: from a known queue, settles second
    open the receiver
    receive
    begin
    settle in the transaction
    send in the transaction
    close the receiver
    commit
)steps"},
regression{"ACommitIsWholeAfterACancelledCloseInModeSecond", R"steps(
task 0: from a plain name, to its source, settles second
    open the receiver
    receive
    begin
    settle in the transaction
    close the receiver, cancelled
    commit
)steps"},
regression{"ACloseWithAnErrorFailsAStreamBeforeItsAbort", R"steps(
task 0: without an address
    begin
    send in the transaction, streamed and aborted, 6, not awaited
    pause, 2
    commit, not awaited
    close the sender, with an error
)steps"},
regression{"CreditIsTakenBackAfterADrainIsGivenUp", R"steps(
task 0: own session, from a known queue, to its source, prefetch 3
    open the receiver
    set a handler
    pause, 4
    open the receiver
    add credit, 3
    receive
    drain, with a short timeout, 1
    set the prefetch
    receive
    add credit
)steps"},
regression{"NoAcceptFollowsTheRollbackThatItHasCaused", R"steps(
task 0: own session for links, from a plain name, prefetch 0
    open the receiver
    add credit, 4
    receive
    receive
    receive
    receive
    begin
    close the receiver, with an error, not awaited
    pause, 2
    settle
    settle, released
    settle
    settle in the transaction
    commit
)steps"},
regression{"ATrySendMayWaitForAnEarlierOpen", R"steps(
task 0: own session, from a plain name with a link name, to its source, prefetch 6
    open the receiver
    begin
    send in the transaction
    commit
    open the receiver
task 1: own session, from a plain name with a link name, to its source, adaptive
    open the receiver
    open the receiver, not awaited
    begin
    receive
    receive
    settle in the transaction
    send in the transaction, not awaited
    commit, not awaited
    open the receiver, not awaited
    send, only with credit
)steps"},
regression{"ALastFrameMayPassTheSettlementOfItsPartialDelivery", R"steps(
long messages
task 0: from a durable subscription, prefetch 0, receives presettled
    open the receiver
    add credit
    (another client publishes)
    receive
    (another client publishes)
    open the receiver
    add credit, 3
    send
    receive
    send
task 1: from a plain subscription, to its source, reads streams, settles early, settles second
    (another client publishes)
    pause, 14
    open the receiver
    (another client publishes)
    receive
    settle, confirmed, not awaited
    drop the receiver
)steps"},
regression{"ARepeatedDeclareGetsNoNewTimeout", R"steps(
hasty sessions
task 0: own session, from a durable subscription, to its source, prefetch 3
    open the receiver
    (another client publishes)
    begin
    stop the receiver
    begin
    send in the transaction, oversized, not awaited
    commit
task 1: from a durable subscription, to its source, prefetch 0
    (another client publishes)
    pause, 14
    send
    send
    (the line stalls), 5
    begin
task 2: own session, from a known queue, to its source, prefetch 3
    pause, 12
    open the receiver
    receive
    settle
    begin, with a short timeout
    open the receiver
    receive
    (the line stalls)
task 3: from a durable subscription, without an address
    open the sender
    open the receiver
    (another client publishes)
    (another client publishes)
    (the line stalls)
    open the receiver, not awaited
    (another client publishes)
    add credit
)steps", 4097057206},
regression{"APartOfAPresettledMessageIsLostWithItsLink", R"steps(
long messages, small windows, reconnects
task 0: own session, from a shared subscription, without an address, reads streams, receives presettled
    open the receiver
    (another client publishes)
    begin
    pause, 13
    roll back
    open the receiver
    begin
    receive
task 1: own session for links, from a shared subscription, to its source
    open the receiver
    (another client publishes)
    (another client publishes)
    begin
    send in the transaction
    commit
    send
    open the receiver, cancelled
    (the line is cut)
task 2: from a shared subscription, prefetch 0
    send, not awaited
    send
    send
    send, not awaited
    send, not awaited
    open the receiver
    add credit
    (another client publishes)
    (the line stalls)
)steps", 3252650803},
regression{"AnEndWaitsForACommitWhoseOutcomesAreWritten", R"steps(
reconnects
task 0: connection 1, from a durable subscription, to its source
    open the receiver
    (another client publishes)
task 1: from a durable subscription, prefetch 3
    open the receiver
    (another client publishes)
    receive
    open the receiver
    receive
    receive
    (another client publishes)
    open the receiver
    end the session
task 2: own session for links, from a known queue, prefetch 0
    open the receiver
    add credit
    pause, 9
    receive
    add credit
    begin, not awaited
    receive
    settle in the transaction, undeliverable
    receive
    send in the transaction, not awaited
    commit
)steps", 1001516616},
regression{"AnAttachRestoresTheCreditGrantedWhileAMessageWasArriving", R"steps(
long messages, reconnects
task 0: own session, from a known queue, without an address, adaptive
    open the receiver
    set a handler
    pause, 10
    remove the handler
    pause, 4
    (the line is cut)
    receive
)steps", 4241023177},
regression{"AnAttachRestoresThatCreditAlsoIfTheMessageEndedJustBeforeTheLoss", R"steps(
long messages, reconnects
task 0: own session, from a plain name, to its source, adaptive
    open the receiver
    receive
    receive
    set a handler
    pause, 2
    (the peer closes the connection)
    receive
    settle
)steps", 3623863024},
regression{"AFlowWithoutCreditIsNoGrantEvenIfADeliveryHasPassedTheLimit", R"steps(
long messages
task 0: connection 1, own session, from a known queue, adaptive
    open the receiver
    set a handler
    pause, 14
    set a handler
    receive
    open the receiver
)steps", 1344252982},
regression{"ACommitHasItsAcceptEvenIfAnErrorEndsTheReceiversSession", R"steps(
long messages
task 0: from a plain name with a link name, to its source, prefetch 6
    begin
    send in the transaction
task 1: own session for links, from a plain name, prefetch 6
    open the receiver
    begin
    receive
    settle in the transaction
    end the session, with an error
    commit
)steps", 39060556},
regression{"ABeginGetsItsFullTimeoutAfterACancelledOpen", R"steps(
hasty sessions
task 0: connection 1, from a plain name with a link name, to its source, prefetch 2
task 1: from a plain name with a link name, without an address, prefetch 3
    (another client publishes)
    begin, cancelled, 5, not awaited
    (the line stalls), 2
task 2: connection 1, own session, from a plain name with a link name, without an address, prefetch 2
    begin
    send in the transaction
    send in the transaction
    send in the transaction
task 3: from a durable subscription, to its source, prefetch 2
    begin, not awaited
    send
    (the line stalls)
)steps", 579761832},
regression{"ACommitIsInDoubtIfItsAnswerFollowsTheEncodedClose", R"steps(
long messages
task 0: own session, from a durable subscription, prefetch 3
    begin
    send in the transaction
    send in the transaction, with a short timeout, not awaited
    pause, 4
    commit, not awaited
    send, pipelined
task 1: from a plain name, to its source, prefetch 2
    begin
    send in the transaction
    send in the transaction, not awaited
    pause, 3
    (the peer ends the session)
task 2: from a plain name, without an address, prefetch 2, settles second
    open the receiver
    receive
    settle
    receive
    receive
    close the connection
)steps", 4203098881},
regression{"ACommitFollowsTheAbortOfAStreamOnAnotherSession", R"steps(
task 0: own session for links, from a plain subscription
    begin
    send in the transaction, streamed and dropped, 2
    open the receiver, not awaited
    commit
)steps", 5006355},
regression{"ACommitFollowsAnAbortThatWaitsForTheWindow", R"steps(
long messages, small windows
task 0: connection 1, own session for links, from a known queue, prefetch 3
    begin
    send in the transaction, cancelled, 2
    commit
)steps"},
regression{"ADrainAfterAConfirmedStopGrantsNothing", R"steps(
long messages, small windows
task 0: own session for links, from a plain name, prefetch 2
    open the receiver
    set the prefetch
    begin
task 1: own session, from a plain name, prefetch 3
    open the receiver
    pause, 7
    drain
task 2: from a plain name with a link name, without an address
    open the receiver
    close the connection
)steps", 8002310},
regression{"ALateSendDoesNotRollBackACommitThatHasWrittenARejection", R"steps(
task 0: own session for links, from a durable subscription, prefetch 6
    open the receiver
    (another client publishes)
    receive
    begin
    settle in the transaction, rejected
    commit, not awaited
    begin, with a short timeout
    send in the transaction, oversized
)steps", 4006356},
regression{"ACommitFindsNoPartOfALateSend", R"steps(
long messages
task 0: own session for links, from a plain subscription, to its source, prefetch 2
    open the receiver
    (another client publishes)
    begin
    receive
    settle in the transaction
    receive, not awaited
    commit, not awaited
    settle in the transaction
    send in the transaction
    open the receiver
task 1: own session for links, from a plain subscription, to its source, prefetch 3
    (another client publishes)
    begin
    send in the transaction
)steps", 11018118},
regression{"ACommitRollsBackIfTheSenderOfADroppedStreamHasTimedOut", R"steps(
task 0: own session for links, from a plain name with a link name, without an address, prefetch 3, hasty sender
    begin
    send in the transaction, streamed and dropped, 5
    (the line stalls)
    begin
    send in the transaction, streamed and dropped, 2, not awaited
    commit
)steps", 19012834},
regression{"ASendMayPassASubscriberThatWaitsForNoOther", R"steps(
long messages
task 0: own session for links, from a plain name with a link name, prefetch 0
    open the receiver
task 1: from a shared subscription, to its source, prefetch 3
    send, not awaited
    open the receiver, not awaited
    (another client publishes)
    begin
task 2: from a shared subscription, without an address
    open the receiver
task 3: own session, from a shared subscription, to its source, prefetch 6
    send
)steps", 10010557},
regression{"AnUnreadAbortedStreamUsesThePrefetchAfterALoss", R"steps(
long messages, reconnects
task 0: own session for links, from a shared subscription, without an address, prefetch 0, reads streams
    open the receiver
    (the peer aborts the next delivery)
    (another client publishes)
    set the prefetch
task 1: own session, from a plain name, to its source, prefetch 2
    begin
    send in the transaction
    (the line is cut)
)steps", 20015246},
regression{"TakingAnAbortedStreamRenewsThePrefetchAfterALoss", R"steps(
long messages, reconnects
task 0: own session for links, from a shared subscription, without an address, prefetch 0, reads streams
    open the receiver
    (the peer aborts the next delivery)
    (another client publishes)
    set the prefetch
    pause, 40
    receive
    settle
    receive
    settle
task 1: own session, from a plain name, to its source, prefetch 2
    begin
    send in the transaction
    (the line is cut)
)steps", 20015246},
regression{"ADrainOnArtemisCanAlsoAskForTheWindow", R"steps(
long messages, small windows, reconnects
task 0: own session, from a plain name with a link name, without an address, prefetch 3
    pause, 5
    (the line is cut)
    begin
    begin
    send in the transaction
task 1: own session, from a plain name with a link name, without an address
    open the receiver
    drop the receiver
    begin
    send in the transaction, not awaited
    open the receiver
    send, not awaited
    drain
task 2: own session, from a plain name with a link name, without an address, receives presettled
    send, not awaited
    send, not awaited
    send, only with credit
    send, only with credit
    send, not awaited
    open the receiver
    receive
task 3: own session, from a shared subscription, without an address, prefetch 2
    (another client publishes)
    (another client publishes)
)steps", 2446428387},
regression{"ACommitIsWholeOrFailsAfterACancelledCloseHasCutAStopShort", R"steps(
task 0: connection 1, own session, from a known queue, to its source, prefetch 6, settles second
    open the receiver
    receive
    open the receiver
    receive
    begin
    settle in the transaction
    close the receiver, cancelled, not awaited
    settle in the transaction
    commit
)steps", 1003369091},
regression{"TheAnswerToASendersOwnDetachIsNoDetachByThePeer", R"steps(
task 0: own session for links, from a known queue, without an address
    open the receiver, with a short timeout
    send, streamed and dropped, 6
    open the receiver, cancelled
    end the session
task 1: from a plain name, to its source, prefetch 2
    open the receiver
    receive
    begin
    (the line stalls)
)steps", 1500273394},
regression{"ACommitRollsBackIfAnEndWithAnErrorHasDiscardedTheOutcomeOfADetachedSend", R"steps(
task 0: own session for links, from a plain subscription, to its source, prefetch 3
    begin
    send in the transaction, not awaited
    send in the transaction, detached
    open the receiver
    end the session, with an error
    commit
)steps", 602199932},
regression{"ADrainedReceiverGetsNoCreditForAFailedDeliveryThatALossHasTaken", R"steps(
long messages, reconnects
task 0: from a durable subscription, prefetch 2
    send
    pause, 4
    (the peer closes the connection)
task 1: own session, from a durable subscription, prefetch 0
    open the receiver
    (another client publishes)
    set the prefetch, 3
    receive
    settle, thrown
    drain
task 2: from a shared subscription, without an address, prefetch 6
    (another client publishes)
task 3: own session, from a plain subscription, to its source, prefetch 0
    send
)steps", 2214142561},
regression{"AnAdaptiveReceiverGetsCreditForAFailedDeliveryThatALossHasTaken", R"steps(
reconnects
task 0: own session, from a plain name with a link name, to its source, adaptive
    open the receiver
    receive
    settle, thrown
    receive
    (the peer closes the connection)
)steps", 1588420117},
regression{"AMessageThatBeginsBeforeTheQuestionForAnEmptySourceUsesOneCredit", R"steps(
long messages
task 0: from a durable subscription, prefetch 0
    open the receiver
    (another client publishes)
    add credit, 3
    receive, unless empty
    pause, 2
    receive, unless empty
)steps", 1271},
regression{"ALostFailureGetsItsManualCreditDuringTheQuestionForAnEmptySource", R"steps(
reconnects
task 0: from a plain name with a link name, to its source, prefetch 0
    open the receiver
    add credit, 2
    receive
    (the peer closes the connection)
    pause, 3
    settle, thrown
    receive, unless empty
)steps", 140},
regression{"AFailureAfterTheReconnectLeavesManualCreditAsItIs", R"steps(
reconnects
task 0: from a plain subscription, to its source, prefetch 0
    open the receiver
    (another client publishes)
    add credit
    receive
    (the peer closes the connection)
    pause, 7
    begin
    settle, thrown
)steps", 1797045873},
regression{"TheEndOfAStreamedMessageIsNoEmptySource", R"steps(
long messages
task 0: own session, from a plain subscription, without an address, reads streams
    open the receiver
    (another client publishes)
    receive
    receive, unless empty, not awaited
    (the line stalls)
)steps", 2031280305},
regression{"ACommitStaysBehindAnAbortOnItsOwnSession", R"steps(
long messages, larger frames
task 0: from a plain name with a link name, prefetch 3
    begin
    commit, not awaited
    send in the transaction, streamed and aborted, 4
task 1: own session for links, from a known queue, to its source, prefetch 0
    open the receiver
    add credit
    receive
    open the receiver, cancelled, 1
    send, pipelined
task 2: from a known queue, without an address, prefetch 0
    open the receiver
    add credit
    receive
    begin, cancelled, 2
)steps", 966158740},
regression{"ADroppedReceiverFindsNoSourceEmpty", R"steps(
task 0: from a plain subscription, to its source, prefetch 6, adaptive
    open the receiver
    receive, unless empty, not awaited
    begin, cancelled, 2
    drop the receiver
task 1: own session, from a durable subscription, to its source, prefetch 0
    (another client publishes)
    (another client publishes)
)steps", 3965991483},
regression{"ADrainThatAnotherLinkCrowdsOutFindsNoSourceEmpty", R"steps(
long messages, small windows
task 0: from a plain name, without an address, prefetch 3
    begin
    send in the transaction
    send in the transaction
    open the receiver
    receive, unless empty
task 1: from a known queue, to its source, prefetch 3
    open the receiver, not awaited
    send
    pause, 2
    open the receiver
)steps", 2853412356},
regression{"CreditThatIsAddedDuringACheckRestoresNoUsedPrefetch", R"steps(
task 0: from a plain name, without an address, prefetch 3
    open the receiver
    receive, unless empty
    add credit
)steps", 3839665975},
regression{"ADrainThatEndsACheckDelaysNoLaterOne", R"steps(
task 0: own session for links, from a durable subscription, without an address, prefetch 0
    open the receiver
    receive, unless empty, not awaited
    pause, 3
    drain
    (another client publishes)
    receive, unless empty
)steps", 773927263},
regression{"ACancelledCloseOfADroppedSenderFailsNoOtherClose", R"steps(
task 0: from a plain subscription, prefetch 3
    close the sender, keeping the handle, not awaited
    close the sender, with a short timeout
)steps", 4264504365},
regression{"ACancelledCloseOfADroppedReceiverFailsNoOtherClose", R"steps(
task 0: from a known queue, prefetch 3
    open the receiver
    close the receiver, keeping the handle, not awaited
    close the receiver, with a short timeout
)steps", 4264504365},
regression{"ALateRefusalOfACancelledSendLeavesNoMessageLocked", R"steps(
task 0: own session for links, from a plain name with a link name, to its source, prefetch 3
    open the receiver
    receive
    begin
    send in the transaction, cancelled, the peer rejects, 3
    settle in the transaction, failed
    commit
)steps", 2981213871},
regression{"AnEarlyOutcomeInATransactionFreesItsCreditInModeSecond", R"steps(
long messages
task 0: own session, from a known queue, without an address, reads streams, settles early, settles second
    (the peer detaches the sender)
    open the receiver
    begin
    receive
    settle in the transaction
    receive
    settle in the transaction
)steps", 4129891115},
regression{"AnAcceptInModeSecondUsesThePrefetchWhileTheLineStalls", R"steps(
task 0: own session for links, from a known queue, to its source, prefetch 2, settles second
    open the receiver
    drain
    receive
    settle
    pause, 16
    drain
task 1: from a plain name, prefetch 6
    open the receiver
    send
    (the line stalls)
)steps", 50804351},
};
// clang-format on

}  // namespace sluice::test::overlap
