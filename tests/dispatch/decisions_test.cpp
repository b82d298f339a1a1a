// Single decisions of the dispatcher's core, in situations that the models do not generate.
#include "dispatch/recorded_core.hpp"

#include <gtest/gtest.h>

namespace sluice::test::decisions_test {
namespace {

using namespace recorded;
using namespace std::literals;

constexpr auto commit = request_kind::commit;
constexpr auto rollback = request_kind::rollback;
constexpr auto close = request_kind::close;

constexpr core::options by_user{.automatic = false};
constexpr core::options reconnecting{.automatic = false, .transacted = true, .reconnects = true};
constexpr settings receives{.prefetch = 10, .listens = false};
constexpr settings receives_locally{.prefetch = 10, .listens = false, .local = true};
constexpr settings listens_locally{.prefetch = 10, .local = true};
/// Its peer can send newer messages ahead of returned ones.
constexpr settings reordered{.prefetch = 10, .listens = false, .sends_after_drain = true};

/// Adds consumer 1, which prefetches `arriving` and receives the first `count` of them.
void prepare(recorded_core& c, settings how, std::string_view arriving, std::size_t count = 0)
{
    c.add(1, how);
    c.arrive(arriving);
    EXPECT_EQ(c.receive(1, count), arriving.substr(0, count));
    c.said();
}

/// @returns the messages of at most `count` listener calls, each of which returns
std::string call_listeners(recorded_core& c, std::size_t count)
{
    std::string out;
    for (; count > 0; --count) {
        out += c.call_listener();
        if (c->in_hand())
            c->returned(false);
    }
    return out;
}

// ---- order

TEST(DispatcherOrder, IsThatOfArrivalHoweverTheLinksWereRead)
{
    constexpr std::string_view letters = "abcdefghijklmnopqrstuvwxyz";
    // Each stride visits the letters in another order.
    for (auto const stride : {1U, 3U, 7U, 11U, 25U}) {
        recorded_core c{by_user};
        for (consumer_id id = 1; id <= letters.size(); ++id) c.add(id, receives);
        for (std::size_t n = 1; n <= letters.size(); ++n) {
            auto const place = n * stride % letters.size();
            c.arrivals = place;
            c.arrive(letters.substr(place, 1), place + 1);
            if (n == 10)  // It walks over the held messages, and more arrive afterwards.
                c->acknowledge();
        }
        c.begin(rollback);
        c.said();
        c.complete_drains();
        std::string expected;
        for (auto const content : letters) expected += "release "s + content + "; ";
        EXPECT_EQ(c.said().substr(0, expected.size()), expected) << stride;
    }
}

// ---- credit

// ActiveMQ Classic miscounts credit unless two consecutive renewals add up to the prefetch.
TEST(DispatcherCredit, IsRenewedOnlyInHalvesForAPeerThatMiscountsSmallerSteps)
{
    for (auto const listens : {false, true})
        for (auto const prefetch : {1U, 2U, 3U, 5U, 10U}) {
            recorded_core c;
            c.add(1, {.prefetch = prefetch,
                      .listens = listens,
                      .renewal = {.miscounts_small_steps = true}});
            EXPECT_EQ(c.said(), "credit 1=" + std::to_string(prefetch));
            auto const half = (prefetch + 1) / 2;
            for (auto n = 1U; n <= 2 * prefetch; ++n) {
                c.arrive("a");
                ASSERT_EQ(listens ? c.call_listener() : c.receive(), "a");
                EXPECT_FALSE(c.run(commit));
                if (listens)
                    c->returned(false);
                auto const renewal = n % half == 0 ? "credit 1+" + std::to_string(half) + "; " : "";
                ASSERT_EQ(c.said(), renewal + "retire a; commit") << n << " of " << prefetch;
            }
        }
}

// Such a peer counts a renewal of any size correctly once it has used all its credit.
TEST(DispatcherCredit, IsWholeAgainAfterACommitForAPeerThatMiscountsButHasNoneLeft)
{
    recorded_core c;
    c.add(1, {.prefetch = 3, .listens = false, .renewal = {.miscounts_small_steps = true}});
    c.arrive("abc");
    EXPECT_EQ(c.receive(1, 1), "a");
    EXPECT_FALSE(c.run(commit));
    EXPECT_EQ(c.said(), "credit 1=3; retire a; commit; credit 1+1");
}

// Otherwise a batch of more than half of the prefetch could take a further round trip.
TEST(DispatcherCredit, IsWholeAgainAfterACommitForOtherPeers)
{
    recorded_core c;
    c.add(1, {.prefetch = 10, .listens = false});
    c.arrive("a");
    EXPECT_EQ(c.receive(), "a");
    EXPECT_FALSE(c.run(request_kind::commit));
    EXPECT_EQ(c.said(), "credit 1=10; retire a; commit; credit 1+1");
}

TEST(DispatcherCredit, ThatDeliveredMaxHasWithheldFollowsTheCommit)
{
    recorded_core c{{.automatic = false, .transacted = true, .delivered_max = 1}};
    c.add(1, {.prefetch = 3, .listens = false});
    c.arrive("abc");
    EXPECT_EQ(c.receive(), "abc");
    EXPECT_EQ(c.granted(1), 3U);
    EXPECT_FALSE(c.run(commit));
    EXPECT_TRUE(c.said().starts_with("credit 1=3; retire a; retire b; retire c; commit"));
    EXPECT_EQ(c.granted(1), 6U);
}

TEST(DispatcherCredit, WaitsForTheLinksHandOverAndForARunningRequest)
{
    recorded_core c;
    c.add(1, {.prefetch = 4, .waits = true});
    c.begin(commit);
    c.add(2, {.prefetch = 0});
    c->ready(2);
    EXPECT_EQ(c.said(), "commit; credit 2=0");
    EXPECT_FALSE(c.finish());
    EXPECT_EQ(c.said(), "credit 2+1");
    c->expect(1);
    c->expect(1);
    c->expect(1);
    c.arrive("abc");
    c->ready(1);
    c->ready(1);
    EXPECT_EQ(c.said(), "credit 1+1");
}

TEST(DispatcherCredit, ReplacesStaleMessages)
{
    recorded_core c{by_user};
    prepare(c, {.prefetch = 2, .listens = false}, "ab");
    c['a'].is = c['b'].is = validity::stale;
    EXPECT_EQ(c.receive(), "");
    EXPECT_EQ(c.granted(1), 4U) << "the prefetch, and one for each stale message";
}

TEST(DispatcherCredit, ReplacesStaleMessagesThatWereHeldBack)
{
    recorded_core c{by_user};
    prepare(c, reordered, "a", 1);
    EXPECT_FALSE(c.run(rollback));
    c->expect(1);
    c.arrive("xbcdefg");
    for (auto const content : "bcdefg"sv) c[content].is = validity::stale;
    auto const before = c.granted(1);
    c->link_restored(1);
    EXPECT_EQ(c.granted(1) - before, 5U);
}

TEST(DispatcherCredit, StaysAtZeroIfThePeerSendsMore)
{
    recorded_core c{by_user};
    prepare(c, {.prefetch = 1, .listens = false}, "ab");
    EXPECT_EQ(c->credit(1), 0U);
    EXPECT_EQ(c.receive(), "ab");
    EXPECT_EQ(c.said(), "credit 1+1");
}

// ---- delivering

TEST(DispatcherDelivery, ListenersTakeTurnsUnlessOneIsPaused)
{
    recorded_core c{{}};
    c.add(1, {});
    c.add(2, {});
    c.arrive("abcd", 1);
    c.arrive("xyz", 2);
    EXPECT_EQ(call_listeners(c, 3), "axb");
    c->set_paused(1, true);
    EXPECT_EQ(call_listeners(c, 3), "yz");
    c->set_paused(1, false);
    EXPECT_EQ(call_listeners(c, 3), "cd");
    EXPECT_EQ(c->held(), 0U);
}

TEST(DispatcherDelivery, ARollbackGivesNoListenerASecondTurn)
{
    recorded_core c{by_user};
    prepare(c, listens_locally, "ab");
    c.add(2, listens_locally);
    EXPECT_FALSE(c.run(rollback));
    c.arrive("x", 2);
    EXPECT_EQ(call_listeners(c, 3), "axb");
}

TEST(DispatcherDelivery, ABarrierWaitsForTheListenersMessagesAlsoIfTheyComeAgain)
{
    recorded_core c{by_user};
    prepare(c, listens_locally, "a");
    c.add(2, receives);
    c.arrive("x", 2);
    auto const passes_after = [&](std::size_t calls) {
        auto const& barrier = c.begin(request_kind::barrier);
        call_listeners(c, calls - 1);
        auto const was_early = barrier.at == request::phase::done;
        call_listeners(c, 1);
        return !was_early && barrier.at == request::phase::done;
    };
    EXPECT_TRUE(passes_after(1));
    EXPECT_FALSE(c.run(rollback));
    EXPECT_TRUE(passes_after(1));
    c.arrive("b");
    EXPECT_FALSE(c.run(rollback));
    EXPECT_TRUE(passes_after(2));
    c.arrive("c");
    EXPECT_EQ(c.call_listener(), "c");
    EXPECT_FALSE(c.run(rollback));
    c->returned(false);
    EXPECT_TRUE(passes_after(3));
}

TEST(DispatcherDelivery, AKeptMessageThatWasSeenCountsAsFailedOnlyWithByPeer)
{
    for (auto const by_peer : {true, false}) {
        recorded_core c{by_user};
        c.is_log = by_peer;
        prepare(c, by_peer ? receives : receives_locally, "ab", 1);
        EXPECT_FALSE(c.run(rollback));
        EXPECT_FALSE(c.run(rollback));
        c.said();
        EXPECT_FALSE(c.run(close));
        EXPECT_EQ(c.said(),
                  by_peer ? "drain 1; fail a; release b" : "drain 1; release a; release b");
    }
}

TEST(DispatcherDelivery, AKeptMessageIsSkippedOnceTheProgramHasSettledIt)
{
    recorded_core c{by_user};
    prepare(c, receives_locally, "abc", 2);
    EXPECT_FALSE(c.run(rollback));
    c['a'].is_answered = true;
    EXPECT_EQ(c.receive(), "bc");
}

TEST(DispatcherDelivery, AcknowledgeAcceptsWhatWasDeliveredUnlessAnAbandonedRollbackCoversIt)
{
    recorded_core c{{.automatic = false, .reconnects = true}};
    prepare(c, receives, "abc", 1);
    c->acknowledge();
    EXPECT_EQ(c.said(), "accept a");
    EXPECT_EQ(c->held(), 2U);
    EXPECT_EQ(c.receive(1, 1), "b");
    c.begin(rollback);
    c->acknowledge();
    EXPECT_FALSE(c.finish());
    EXPECT_EQ(c.said(), "drain 1; accept b; release c; credit 1+10");
    c.arrive("c");
    EXPECT_EQ(c.receive(), "c");
    auto& abandoned = c.begin(rollback);
    c->late(abandoned);
    EXPECT_EQ(abandoned.result, error::timed_out);
    c->acknowledge();
    c.complete_drains();
    EXPECT_EQ(c.said(), "drain 1; fail c; credit 1+10");
}

TEST(DispatcherDelivery, AMessageIsNotAcceptedWhileItsListenersLateRollbackGoesOn)
{
    recorded_core c{{.reconnects = true}};
    prepare(c, {.prefetch = 10}, "a");
    EXPECT_EQ(c.call_listener(), "a");
    c->late(c.begin(rollback));
    c->returned(false);
    c.complete_drains();
    EXPECT_EQ(c.said(), "drain 1; fail a; credit 1+10");
}

TEST(DispatcherDelivery, AMessageIsReleasedIfItsListenerMayNotStart)
{
    recorded_core c{{}};
    prepare(c, {}, "a");
    EXPECT_EQ(c.call_listener(), "a");
    c->withhold();
    EXPECT_EQ(c.said(), "release a");
    EXPECT_EQ(c->held(), 0U);
}

TEST(DispatcherDelivery, GoesOnAtAReattachOrTheNextTickOnceTheMessageIsValidAgain)
{
    for (auto const ticks : {false, true}) {
        recorded_core c;
        prepare(c, {.prefetch = 10}, "a");
        c['a'].is = validity::away;
        EXPECT_EQ(c.call_listener(), "");
        c['a'].is = validity::valid;
        ticks ? c.pass(1ms) : c->link_restored(1);
        EXPECT_EQ(c.call_listener(), "a");
        EXPECT_EQ(c->credit(1), 9U);
    }
}

TEST(DispatcherDelivery, ForgetsWhatTheProgramHasSettled)
{
    recorded_core c{by_user};
    prepare(c, receives, "k", 1);
    for (auto n = 0; n < 200; ++n) {
        c.arrive("a");
        c.receive();
        c['a'].is_answered = true;
        ASSERT_LE(c->held(), 64U);
    }
    c.said();
    c->acknowledge();
    EXPECT_EQ(c.said(), "accept k");
}

TEST(DispatcherDelivery, OfALargeBatchTakesLinearTime)
{
    recorded_core c{by_user};
    prepare(c, receives, std::string(1'000, 'a'), 1'000);
    EXPECT_LE(c.looks_at_answers, 10'000U);
}

TEST(DispatcherDelivery, HoldsNoMessageThatIsSettledWhenItsListenerReturns)
{
    for (auto const is_presettled : {false, true}) {
        recorded_core c{is_presettled ? recorded_core::transacted : by_user};
        prepare(c, {}, "a");
        EXPECT_EQ(c.call_listener(), "a");
        (is_presettled ? c['a'].settled : c['a'].is_answered) = true;
        c->returned(false);
        EXPECT_EQ(c->held(), 0U);
    }
}

TEST(DispatcherDelivery, GrowsASmallPrefetchOnlyWithNewMessages)
{
    recorded_core c{by_user};
    c.add(1, {.prefetch = client::detail::prefetch_size::ramp(), .listens = false, .local = true});
    auto const window = [&] { return c->credit(1) + c->waiting(1); };
    EXPECT_EQ(window(), 1U);
    c.arrive("a");
    for (auto i = 0; i < 3; ++i) {
        EXPECT_EQ(c.receive(), "a");
        EXPECT_EQ(window(), 2U);
        EXPECT_FALSE(c.run(rollback));
    }
    for (auto i = 0; i < 105; ++i) {
        c.arrive("b");
        c.receive();
    }
    EXPECT_FALSE(c.run(rollback));
    c.receive();
    c->acknowledge();
    EXPECT_FALSE(c.run(rollback));
    EXPECT_EQ(window(), 100U);
}

// ---- failing listeners

TEST(DispatcherFailure, WithoutARollbackOnRequestStillCommitsNoSendTwice)
{
    struct row {
        /// b: a message came before. s: the listener sends. o: another thread sends. e: an earlier
        /// listener call has sent. f: the listener settles its message. p: it is presettled.
        /// l: the transaction is lost.
        std::string_view what;
        char const* at_once;
    };
    for (auto const& r : {row{"", "fail a"},
                          {"s", "roll back; fail a"},
                          {"o", "fail a"},
                          {"b", ""},
                          {"bs", "drain 1"},
                          {"os", "drain 1"},
                          {"es", "drain 1"},
                          {"sf", ""},
                          {"sp", ""},
                          {"sl", "drain 1"},
                          {"bsl", "drain 1"}}) {
        auto const has = [&](char step) { return r.what.find(step) != std::string_view::npos; };
        recorded_core c;
        prepare(c, {}, has('b') || has('e') ? "za" : "a");
        if (has('b') || has('e')) {
            EXPECT_EQ(c.call_listener(), "z");
            c['z'].settled = has('e') && c->use_transaction(true);
            c->returned(false);
        }
        EXPECT_EQ(c.call_listener(), "a");
        EXPECT_TRUE(!has('s') || c->use_transaction(true));
        EXPECT_TRUE(!has('o') || c->use_transaction(false));
        c['a'].is_answered = has('f');
        c['a'].settled = has('p');
        if (has('l'))
            c->transaction_lost();
        c.said();
        c->returned(true);
        EXPECT_EQ(c.said(), r.at_once) << r.what;
    }
}

TEST(DispatcherFailure, RollsBackOnRequestIfTheTransactionHasAnyWork)
{
    for (std::string_view const sender : {"nobody", "listener", "other"}) {
        recorded_core c{{.automatic = false, .transacted = true, .rollback_on_exception = true}};
        prepare(c, {}, "a");
        EXPECT_EQ(c.call_listener(), "a");
        EXPECT_FALSE(c.run(commit));
        EXPECT_TRUE(sender == "nobody" || c->use_transaction(sender == "listener"));
        c.said();
        c->returned(true);
        EXPECT_EQ(c.said(), sender == "nobody" ? "" : "drain 1") << sender;
    }
}

TEST(DispatcherFailure, ALocalMessageGoesBehindTheOthersAndCommitsWhenItSucceeds)
{
    recorded_core c;
    prepare(c, listens_locally, "abc");
    EXPECT_EQ(call_listeners(c, 1), "a");
    EXPECT_EQ(c.call_listener(), "b");
    c->returned(true);
    EXPECT_FALSE(c.run(commit));
    EXPECT_EQ(call_listeners(c, 3), "cb");
    EXPECT_FALSE(c.run(commit));
    EXPECT_EQ(c.said(), "retire a; commit; credit 1+1; retire b; retire c; commit; credit 1+2");
}

TEST(DispatcherFailure, ALocalMessageIsNotRepeatedIfItIsSettledOrItsConsumerHasGone)
{
    for (std::string_view const how : {"presettled", "answered", "removed"}) {
        recorded_core c{by_user};
        prepare(c, listens_locally, "a");
        EXPECT_EQ(c.call_listener(), "a");
        c['a'].settled = how == "presettled";
        c['a'].is_answered = how == "answered";
        if (how == "removed")
            c->remove(1);
        c->returned(true);
        EXPECT_EQ(c->held(), 0U) << how;
        EXPECT_EQ(c.said(), how == "removed" ? "drain 1; release a" : "");
    }
}

TEST(DispatcherFailure, NothingIsDeliveredOrSentUntilTheDiscardedTransactionIsReplaced)
{
    recorded_core c;
    prepare(c, {}, "ab");
    EXPECT_EQ(c.call_listener(), "a");
    EXPECT_TRUE(c->use_transaction(true));
    c->returned(true);
    c->discharged({});
    EXPECT_FALSE(c->use_transaction(false));
    request next{commit};
    c->ask(next);
    EXPECT_FALSE(c->serve());
    c->declared({});
    EXPECT_TRUE(c->serve());
    EXPECT_EQ(c.said(), "roll back; fail a; credit 1+1; commit");
}

TEST(DispatcherFailure, AFailedMessageKeepsItsPlaceInTheNextRollback)
{
    recorded_core c;
    prepare(c, {.sends_after_drain = true}, "ab");
    EXPECT_EQ(c.call_listener(), "a");
    c->returned(true);
    EXPECT_FALSE(c.run(rollback));
    c.arrive("cab");
    EXPECT_EQ(call_listeners(c, 3), "abc");
}

// ---- the transaction

TEST(DispatcherCommit, IsDoomedByAnythingThatItCannotInclude)
{
    for (std::string_view const cause : {"stale", "away", "send", "accept", "loss"}) {
        recorded_core c;
        prepare(c, receives, "ab", 2);
        c['b'].is = cause == "stale"  ? validity::stale
                    : cause == "away" ? validity::away
                                      : validity::valid;
        c.has_failed_send = cause == "send";
        c.cannot_retire = cause == "accept" ? 'b' : '\0';
        if (cause == "loss") {
            c->transaction_lost();
            c->declared({});
            c.said();
        }
        c.begin(commit);
        EXPECT_EQ(c.said(), cause == "accept" ? "retire a; doom; commit" : "doom; commit") << cause;
    }
}

TEST(DispatcherCommit, AcceptsNothingUntilItsSendsHaveSucceeded)
{
    for (auto const is_refused : {false, true}) {
        recorded_core c;
        prepare(c, receives, "ab", 2);
        c.has_pending_send = true;
        c.begin(commit);
        EXPECT_EQ(c.said(), "");
        c.has_failed_send = is_refused;
        c->sends_ended();
        EXPECT_EQ(c.said(), is_refused ? "doom; commit" : "retire a; retire b; commit");
    }
}

TEST(DispatcherCommit, IsNotInDoubtIfItsSessionEndsWhileItWaitsForItsSends)
{
    recorded_core c;
    prepare(c, receives, "a", 1);
    c.has_pending_send = true;
    auto const& r = c.begin(commit);
    c->session_lost(make_error_code(error::session_ended_by_peer));
    EXPECT_EQ(r.result, error::transaction_rolled_back);
    c.said();
    c->sends_ended();
    EXPECT_EQ(c.said(), "");
}

TEST(DispatcherCommit, IsNotInDoubtIfItsSessionEndsAfterASendHasFailed)
{
    for (auto const waits : {false, true}) {
        recorded_core c;
        prepare(c, receives, "a", 1);
        c.has_pending_send = waits;
        c.has_failed_send = !waits;
        auto const& r = c.begin(commit);
        c.has_failed_send = true;
        c->sends_ended();
        c->session_lost(make_error_code(error::session_ended_by_peer));
        EXPECT_EQ(r.result, error::transaction_rolled_back) << waits;
    }
}

TEST(DispatcherCommit, FailsAfterALossOnlyIfTheLostTransactionHadWork)
{
    for (std::string_view const work : {"none", "prefetch", "send", "in hand", "delivered"}) {
        recorded_core c;
        prepare(c, {}, work == "none" || work == "send" ? "" : "a");
        EXPECT_TRUE(work != "send" || c->use_transaction(false));
        if (work == "in hand")
            c.call_listener();
        if (work == "delivered")
            call_listeners(c, 1);
        for (auto losses = 0; losses < 2; ++losses) {
            c->transaction_lost();
            c->declared({});
        }
        if (work == "prefetch")
            c['a'].is = validity::stale;
        auto const commits = work == "none" || work == "prefetch";
        c.begin(commit);
        EXPECT_EQ(c.said(),
                  commits ? "declare; declare; commit" : "declare; declare; doom; commit");
        EXPECT_EQ(!c.finish(), commits) << work;
    }
}

TEST(DispatcherCommit, IsNotFailedByALossOfWorkThatAnEarlierRequestHasEnded)
{
    for (auto const ends_by : {"commit", "rollback", "refusal"}) {
        recorded_core c;
        prepare(c, listens_locally, "a");
        EXPECT_EQ(c.call_listener(), "a");
        c.begin(ends_by == "rollback"sv ? rollback : commit);
        if (ends_by == "refusal"sv) {
            c->declared({});
            c->discharged(error::transaction_rolled_back);
        } else {
            EXPECT_FALSE(c.finish());
        }
        c->transaction_lost();
        c->declared({});
        EXPECT_FALSE(c->transaction().is_doomed()) << ends_by;
    }
}

TEST(DispatcherCommit, WithoutATransactionFailsAndAcceptsNothing)
{
    recorded_core c{reconnecting};
    c->connection_lost();
    auto const& r = c.begin(commit);
    EXPECT_FALSE(c->awaits_transaction());
    c->connection_restored();
    c->declared({});
    EXPECT_EQ(r.result, error::transaction_rolled_back);
    EXPECT_EQ(c.said(), "doom; declare");
}

TEST(DispatcherCommit, ThatHasSucceededIsTheOnlyRequestThatDoesNotWaitForTheReconnect)
{
    for (auto const kind : {commit, rollback}) {
        recorded_core c{reconnecting};
        auto const& r = c.begin(kind);
        c->discharged({});
        EXPECT_FALSE(c->awaits_reconnect());
        c->connection_lost();
        c->declared(error::connection_lost);
        EXPECT_EQ(r.at == request::phase::done, kind == commit);
        EXPECT_EQ(c->awaits_reconnect(), kind != commit);
        c->connection_restored();
        EXPECT_FALSE(c.finish());
    }
}

// A peer that resumes the link would otherwise get the new credit before the releases.
TEST(DispatcherCommit, ThatHasFailedWaitsForTheReconnect)
{
    recorded_core c{reconnecting};
    auto const& r = c.begin(commit);
    c->discharged(error::transaction_rolled_back);
    c->connection_lost();
    c->declared(error::connection_lost);
    EXPECT_EQ(r.at, request::phase::running);
    c->connection_restored();
    EXPECT_EQ(c.finish(), error::transaction_rolled_back);
}

TEST(DispatcherCommit, EndsAtOnceAlsoIfTheDeclareIsAnsweredFirst)
{
    recorded_core c;
    auto const& r = c.begin(commit);
    c->declared({});
    c->discharged({});
    EXPECT_EQ(r.at, request::phase::done);
}

TEST(DispatcherRollback, ThatAnOutageInterruptsDrainsAgainUnlessItCloses)
{
    for (auto const kind : {rollback, close}) {
        recorded_core c{reconnecting};
        prepare(c, receives, "a");
        c.begin(kind);
        c.complete_drains();
        c->connection_lost();
        c->discharged(error::connection_lost);
        EXPECT_EQ(c.said(), kind == close ? "drain 1; roll back for good; release a"
                                          : "drain 1; roll back; drain 1");
    }
}

TEST(DispatcherCommit, ThatItsSessionsEndInterruptsSaysWhatIsKnown)
{
    recorded_core c;
    auto const& sent = c.begin(commit);
    auto const& queued = c.begin(commit);
    auto const& other = c.begin(rollback);
    c->session_lost(error::connection_lost);
    EXPECT_EQ(sent.result, error::transaction_in_doubt);
    EXPECT_EQ(queued.result, error::transaction_rolled_back);
    EXPECT_EQ(other.result, error::connection_lost);

    for (auto const is_answered : {false, true}) {
        recorded_core late;
        auto& r = late.begin(commit);
        if (is_answered)
            late->discharged({});
        late->late(r);
        EXPECT_EQ(r.result, is_answered ? std::error_code{} : error::timed_out);
        EXPECT_EQ(late.said(), "commit; end");
    }
}

TEST(DispatcherTransaction, ThatIsRefusedIsDeclaredAgainEverySecond)
{
    recorded_core c;
    prepare(c, receives, "");
    auto& r = c.begin(rollback);
    c.complete_drains();
    c->declared(error::link_detached_by_peer);
    c->discharged({});
    c->declared(error::link_detached_by_peer);
    EXPECT_EQ(c.finish(), error::link_detached_by_peer);
    EXPECT_EQ(r.at, request::phase::done);
    c.arrive("a");
    c.pass(999ms);
    EXPECT_EQ(c.said(), "drain 1; roll back; declare; credit 1+10");
    EXPECT_FALSE(c->use_transaction(false));
    EXPECT_EQ(c.receive(), "");
    c.pass(1ms);
    EXPECT_EQ(c.said(), "declare");
    c->declared({});
    EXPECT_EQ(c.receive(), "a");
}

TEST(DispatcherTransaction, ThatIsRefusedIsDeclaredAgainByTheNextRollback)
{
    recorded_core c;
    c->transaction_lost();
    for (auto tries = 0; tries < 2; ++tries) c->declared(error::link_detached_by_peer);
    EXPECT_FALSE(c.run(rollback));
    EXPECT_TRUE(c->use_transaction(false));
}

TEST(DispatcherDelivery, NothingElseBeginsWhileAListenerRuns)
{
    recorded_core c{by_user};
    prepare(c, {}, "ab");
    EXPECT_EQ(c.call_listener(), "a");
    EXPECT_EQ(c.call_listener(), "");
    request waiting{rollback};
    c->ask(waiting);
    EXPECT_FALSE(c->serve());
    c->returned(false);
    EXPECT_TRUE(c->serve());
    EXPECT_EQ(c.said(), "drain 1");
}

TEST(DispatcherDelivery, AMessageOfALostLinkWaitsUntilThePeerHasDecided)
{
    for (auto const listens : {false, true}) {
        recorded_core c{by_user};
        prepare(c, {.listens = listens}, "abc");
        auto const next = [&] { return listens ? c.call_listener() : c.receive(1, 1); };
        c['a'].is = c['b'].is = validity::away;
        EXPECT_EQ(next(), "");
        c['a'].is = validity::stale;
        c->link_restored(1);
        EXPECT_EQ(next(), "");
        c['b'].is = validity::valid;
        c->delivery_resumed(1);
        EXPECT_EQ(next(), "b");
    }
}

TEST(DispatcherDelivery, ARemovedConsumerGetsNothingAlthoughItsMessagesAreStillHere)
{
    recorded_core c{by_user};
    c.can_detach = true;
    prepare(c, receives_locally, "a");
    EXPECT_TRUE(c->remove(1));
    for (auto const id : {1U, 2U}) {
        c->ready(id);
        c->set_paused(id, false);
        c->link_restored(id + 1);
        c->stand_in_opened(id, true);
        EXPECT_EQ(c.receive(id), "");
        EXPECT_EQ(c->waiting(id) + c->credit(id), 0U);
        EXPECT_FALSE(c->remove(id));
    }
    EXPECT_EQ(c.said(), "drain 1");
    EXPECT_EQ(c->held(), 1U);
}

// ---- the order after a rollback

TEST(DispatcherOrder, FollowsTheDeliveryIdsAlsoIfTheyStartOverAfterAReconnect)
{
    recorded_core c{by_user};
    c.add(2, receives);
    c.arrivals = 100;
    prepare(c, receives, "a");
    c.arrivals = 0;
    c.arrive("b");
    c.arrivals = 2;
    c.arrive("d");
    c.arrivals = 1;
    c.arrive("c", 2);
    EXPECT_FALSE(c.run(close));
    EXPECT_EQ(c.said(), "drain 1; drain 2; release a; release b; release c; release d");
}

TEST(DispatcherOrder, APresettledMessageStaysUnlessItWasSeen)
{
    recorded_core c{by_user};
    prepare(c, reordered, "pq", 1);
    c['p'].settled = c['q'].settled = true;
    EXPECT_FALSE(c.run(rollback));
    c.arrive("r");
    EXPECT_EQ(c.receive(), "qr");
}

TEST(DispatcherOrder, NothingWaitsForAMessageThatWillNotComeAgain)
{
    for (std::string_view const how : {"browsed", "answered", "stale"}) {
        recorded_core c{by_user};
        auto settings = reordered;
        settings.browser = how == "browsed";
        prepare(c, settings, "a", 1);
        c['a'].is_answered = how == "answered";
        c['a'].is = how == "stale" ? validity::stale : validity::valid;
        EXPECT_FALSE(c.run(rollback));
        c.arrive("b");
        EXPECT_EQ(c.receive(), "b") << how;
    }
}

TEST(DispatcherOrder, AMessageThatTheProgramRetiredKeepsItsPlaceOnlyUntilACommit)
{
    for (auto const commits : {false, true}) {
        recorded_core c;
        prepare(c, reordered, "a", 1);
        c.retire('a');
        c->sweep();
        EXPECT_EQ(c->held(), 0U);
        EXPECT_TRUE(!commits || !c.run(commit));
        EXPECT_FALSE(c.run(rollback));
        c.arrive("b");
        EXPECT_EQ(c.receive(), commits ? "b" : "");
    }
}

TEST(DispatcherOrder, AfterACommitInDoubtNothingWaitsForItsMessages)
{
    for (auto const result : {error::transaction_rolled_back, error::transaction_in_doubt}) {
        recorded_core c;
        prepare(c, reordered, "a", 1);
        c.begin(commit);
        EXPECT_EQ(c.finish(result), result);
        c.arrive("b");
        EXPECT_EQ(c.receive(), result == error::transaction_in_doubt ? "b" : "");
    }
}

TEST(DispatcherOrder, KeptMessagesWaitForThoseThatTheListenerRetiredAndForStaleOnesBefore)
{
    for (auto const is_retired : {validity::valid, validity::stale}) {
        recorded_core c;
        prepare(c, listens_locally, "abc");
        EXPECT_EQ(call_listeners(c, 1), "a");
        EXPECT_EQ(c.call_listener(), "b");
        c.retire('b');
        c->returned(false);
        c['a'].is = validity::stale;
        c['b'].is = is_retired;
        EXPECT_FALSE(c.run(rollback));
        EXPECT_EQ(c.call_listener(), "");
        c.arrive("ab");
        EXPECT_EQ(call_listeners(c, 3), "abc");
    }
}

TEST(DispatcherOrder, MessagesOfALogStayOnlyIfNoOlderOneReturns)
{
    recorded_core c;
    c.is_log = true;
    prepare(c, receives, "abc", 1);
    c.retire('a');
    EXPECT_FALSE(c.run(commit));
    EXPECT_FALSE(c.run(rollback));
    EXPECT_EQ(c.receive(1, 1), "b");
    c.retire('b');
    c.said();
    EXPECT_FALSE(c.run(rollback));
    EXPECT_EQ(c.said(), "drain 1; roll back; release c; credit 1+10");
    c.arrive("bc");
    EXPECT_FALSE(c.run(rollback));
    EXPECT_EQ(c.receive(), "bc");
}

TEST(DispatcherOrder, AConsumerThatIsRemovedDuringARollbackKeepsNothing)
{
    recorded_core c;
    prepare(c, receives_locally, "ab", 1);
    c.begin(rollback);
    c.complete_drains();
    c->remove(1);
    EXPECT_EQ(c.said(), "drain 1; roll back; hand back 1");
    EXPECT_FALSE(c.finish());
    EXPECT_EQ(c.said(), "release a; release b; forget 1");
}

TEST(DispatcherOrder, TheWaitEndsWhenMoreThanThePrefetchIsHeldBack)
{
    recorded_core c{by_user};
    prepare(c, {.prefetch = 2, .listens = false, .sends_after_drain = true}, "a", 1);
    EXPECT_FALSE(c.run(rollback));
    c.arrive("bc");
    EXPECT_EQ(c.receive(), "");
    c.arrive("d");
    EXPECT_EQ(c.receive(), "bcd");
}

TEST(DispatcherOrder, HeldBackMessagesGoBackWithTheirConsumerOrAtAClose)
{
    for (auto const closes : {false, true}) {
        recorded_core c{by_user};
        prepare(c, reordered, "a", 1);
        EXPECT_FALSE(c.run(rollback));
        c.arrive("b");
        c.said();
        EXPECT_TRUE(closes ? !c.run(close) : c->remove(1));
        c.complete_drains();
        EXPECT_EQ(c.said(), closes ? "release b" : "release b; hand back 1; forget 1");
    }
}

TEST(DispatcherOrder, HeldBackMessagesOutlastAnOutageOnlyOnAResumedLink)
{
    for (auto const is : {validity::valid, validity::stale}) {
        recorded_core c{by_user};
        prepare(c, reordered, "a", 1);
        EXPECT_FALSE(c.run(rollback));
        c.arrive("b");
        c['b'].is = is;
        c->link_restored(1);
        c.complete_drains();
        c.arrive("c");
        EXPECT_EQ(c.receive(), is == validity::stale ? "c" : "");
        c.arrive("a");
        EXPECT_EQ(c.receive(), is == validity::stale ? "a" : "abc");
    }
}

TEST(DispatcherOrder, HeldBackMessagesThatASecondRollbackReturnsAreForgotten)
{
    recorded_core c{by_user};
    prepare(c, reordered, "a", 1);
    EXPECT_FALSE(c.run(rollback));
    c.arrive("b");
    EXPECT_FALSE(c.run(rollback));
    EXPECT_EQ(c->held(), 0U);
}

TEST(DispatcherOrder, NothingWaitsForARetiredMessageThatThePeerHasTakenBack)
{
    recorded_core c;
    prepare(c, receives, "a", 1);
    c.retire('a');
    c['a'].is = validity::stale;
    EXPECT_FALSE(c.run(rollback));
    c.arrive("b");
    EXPECT_EQ(c.receive(), "b");
}

TEST(DispatcherOrder, AMessageThatWasRetiredInALostTransactionKeepsItsPlaceOnAResumedLink)
{
    recorded_core c{reconnecting};
    prepare(c, receives_locally, "ab", 1);
    c.retire('a');
    c->link_restored(1);
    c['a'].is_in_transaction = false;  // The next transaction has begun.
    c.arrive("a");
    EXPECT_FALSE(c.run(rollback));
    EXPECT_EQ(c.receive(), "ab");
}

TEST(DispatcherOrder, AMessageThatIsDispatchedByHandDoesNotWaitForReturnedOnes)
{
    recorded_core c{by_user};
    prepare(c, reordered, "a", 1);
    EXPECT_FALSE(c.run(rollback));
    c.arrive("b");
    c->expect(1);
    c.arrive("x");
    EXPECT_EQ(c.receive(), "x");
    c.arrive("a");
    EXPECT_EQ(c.receive(), "ab");
}

TEST(DispatcherOrder, ASweepDuringACommitDoesNotChangeIt)
{
    recorded_core c;
    prepare(c, receives_locally, "abc", 2);
    c.begin(commit);
    c->sweep();
    EXPECT_EQ(c->held(), 3U);
    EXPECT_EQ(c.finish(error::transaction_rolled_back), error::transaction_rolled_back);
    EXPECT_EQ(c.receive(), "");
    c.arrive("ab");
    EXPECT_EQ(c.receive(), "abc");
}

TEST(DispatcherOrder, OnlyTheLinksOwnUnsettledMessagesShowWhetherThePeerHasResumedIt)
{
    for (auto const is : {validity::valid, validity::stale}) {
        recorded_core c;
        c.add(2, receives_locally);
        c.arrive("x", 2);
        prepare(c, receives_locally, "prab", 3);
        c.retire('r');
        c->sweep();
        c['p'].settled = true;
        c['a'].is_answered = true;
        c['b'].is = is;
        c->link_restored(1);
        EXPECT_EQ(c['p'].superseded, is == validity::stale);
        EXPECT_FALSE(c['x'].superseded);
        EXPECT_FALSE(c.run(rollback));
        c.arrive("n");
        EXPECT_EQ(c.receive(), is == validity::stale ? "n" : "")
            << "only a resumed link waits for r";
    }
}

// ---- returning by a detach

TEST(DispatcherDetach, AtACloseLeavesEveryKeptMessageToTheDetach)
{
    for (auto const local : {true, false}) {
        recorded_core c{by_user};
        c.can_detach = true;
        prepare(c, {.listens = false, .local = local}, "ab", 1);
        EXPECT_FALSE(c.run(close));
        EXPECT_EQ(c.said(), local ? "drain 1; stand-in 1; leave a; leave b; reattach 1"
                                  : "drain 1; fail a; release b");
    }
}

TEST(DispatcherDetach, OfARemovedConsumerNeedsLocalRedeliveryFromAQueueThatAllowsIt)
{
    for (std::string_view const but : {"browser", "by peer", "other queue"}) {
        recorded_core c{by_user};
        c.can_detach = but != "other queue";
        prepare(c, {.browser = but == "browser", .local = but != "by peer"}, "a");
        c->remove(1);
        c.arrive("b");
        EXPECT_EQ(c.said(), but == "browser" ? "drain 1; clear a; release b"
                                             : "drain 1; release a; release b");
        c.complete_drains();
        EXPECT_EQ(c.said(), "hand back 1; forget 1");
    }
}

TEST(DispatcherDetach, AtACloseOrRollbackIsOnlyForMessagesThatAReleaseCouldLose)
{
    struct row {
        request_kind kind;
        bool local;
        std::string_view arriving;
        bool is_retired;
        bool detaches;
    };
    for (auto const& r : {row{close, true, "", false, false},
                          {close, true, "a", false, true},
                          {close, false, "a", false, false},
                          {rollback, true, "ab", false, false},
                          {rollback, true, "ab", true, true},
                          {rollback, false, "ab", true, false}}) {
        recorded_core c;
        c.can_detach = true;
        prepare(c, {.listens = false, .local = r.local}, r.arriving, 1);
        if (r.is_retired)
            c.retire('a');
        EXPECT_FALSE(c.run(r.kind));
        auto const said = c.said();
        EXPECT_EQ(said.find("reattach") != std::string::npos, r.detaches) << said;
    }
}

TEST(DispatcherDetach, ABarrierDoesNotWaitForTheMessagesOfARemovedConsumer)
{
    recorded_core c{by_user};
    c.can_detach = true;
    prepare(c, listens_locally, "a");
    auto const& barrier = c.begin(request_kind::barrier);
    c->remove(1);
    EXPECT_EQ(barrier.at, request::phase::done);
    c.arrive("b");
    EXPECT_EQ(c.begin(request_kind::barrier).at, request::phase::done);
    EXPECT_EQ(c.call_listener(), "");
}

TEST(DispatcherDetach, OfARemovedConsumerWaitsUntilItsDeliveredMessagesAreSettled)
{
    recorded_core c{by_user};
    c.can_detach = true;
    c.add(2, receives);
    c.arrive("x", 2);
    EXPECT_EQ(c.receive(2), "x");
    prepare(c, receives_locally, "ab", 1);
    c->remove(1);
    c.complete_drains();
    c.pass(1s);
    EXPECT_EQ(c.said(), "drain 1; hand back 1");
    c['a'].is_answered = true;
    c.pass(1s);
    c->stand_in_opened(1, true);
    EXPECT_EQ(c.said(), "stand-in 1; leave b; reattach 1; forget 1");
}

TEST(DispatcherDetach, OfARemovedConsumerWaitsForTheCommitOfItsMessages)
{
    recorded_core c;
    c.can_detach = true;
    prepare(c, receives_locally, "ab", 1);
    c.begin(commit);
    c->remove(1);
    c.complete_drains();
    EXPECT_EQ(c.said(), "retire a; commit; drain 1; hand back 1");
    EXPECT_FALSE(c.finish());
    EXPECT_EQ(c.said(), "stand-in 1");
}

TEST(DispatcherDetach, OfARemovedConsumerFollowsTheAcceptsOfItsMessagesInTheTransaction)
{
    for (auto const kind : {commit, rollback}) {
        recorded_core c;
        c.can_detach = true;
        prepare(c, receives_locally, "ab", 1);
        EXPECT_FALSE(c->must_acknowledge_first(1));
        c->remove(1);
        c.complete_drains();
        c->stand_in_opened(1, true);
        EXPECT_EQ(c.said(), "drain 1; retire a; stand-in 1; leave b; reattach 1; hand back 1");
        EXPECT_FALSE(c.run(kind));
        EXPECT_EQ(c.said(), kind == commit ? "commit; forget 1" : "roll back; forget 1");
    }
}

TEST(DispatcherDetach, InATransactionIsNeedlessIfTheConsumerIsRegisteredAgainAtOnce)
{
    recorded_core c;
    c.can_detach = true;
    prepare(c, receives_locally, "ab", 1);
    c->remove(1);
    c.add(2, {.listens = false, .waits = true, .local = true});
    c->adopt(2, 1);
    c.complete_drains();
    c->adopt(2, 1);
    EXPECT_EQ(c.said(), "drain 1; hand back 1; forget 1");
    EXPECT_FALSE(c.run(rollback));
    EXPECT_EQ(c.receive(2), "ab");
}

TEST(DispatcherDetach, WithoutATransactionNeedsTheAcknowledgementFirst)
{
    recorded_core c{by_user};
    prepare(c, receives_locally, "ab", 1);
    EXPECT_FALSE(c->must_acknowledge_first(1));
    c.can_detach = true;
    EXPECT_TRUE(c->must_acknowledge_first(1));
    c->acknowledge();
    EXPECT_FALSE(c->must_acknowledge_first(1));
}

TEST(DispatcherRemoval, ReleasesNothingBeforeTheDrainOfAPeerThatWouldBufferItAgain)
{
    recorded_core c{by_user};
    prepare(c, {.listens = false, .sends_after_drain = true}, "a");
    c->remove(1);
    c.arrive("b");
    EXPECT_EQ(c.said(), "drain 1");
    c.complete_drains();
    EXPECT_EQ(c.said(), "release a; release b; hand back 1; forget 1");
}

TEST(DispatcherDetach, AlsoReturnsAMessageThatFailsAfterItsConsumerWasRemoved)
{
    recorded_core c{by_user};
    c.can_detach = true;
    prepare(c, listens_locally, "a");
    EXPECT_EQ(c.call_listener(), "a");
    c->remove(1);
    c->returned(true);
    c.complete_drains();
    c->stand_in_opened(1, true);
    EXPECT_EQ(c.said(), "drain 1; stand-in 1; leave a; reattach 1; hand back 1; forget 1");
}

TEST(DispatcherDetach, AlsoReturnsHeldBackMessages)
{
    recorded_core c;
    prepare(c, receives_locally, "a", 1);
    c.retire('a');
    EXPECT_FALSE(c.run(rollback));
    c.can_detach = true;
    c.arrive("b");
    c.said();
    EXPECT_FALSE(c.run(close));
    EXPECT_EQ(c.said(), "stand-in 1; roll back for good; leave b; reattach 1");
}

// A last-value queue may have replaced the returned message.
TEST(DispatcherDetach, EndsTheWaitForReturnedMessages)
{
    recorded_core c;
    c.can_detach = true;
    prepare(c, receives_locally, "a", 1);
    c.retire('a');
    c->sweep();
    EXPECT_FALSE(c.run(rollback));
    c.arrive("b");
    EXPECT_EQ(c.receive(), "b");
}

TEST(DispatcherDetach, AtACloseSparesTheLinkOfAConsumerThatWasRemovedMeanwhile)
{
    recorded_core c{by_user};
    c.can_detach = true;
    prepare(c, receives, "a");
    EXPECT_FALSE(c->is_stopping(1));
    c.begin(close);
    c->remove(1);
    EXPECT_FALSE(c.finish());
    EXPECT_EQ(c.said(), "drain 1; hand back 1; release a");
}

TEST(DispatcherDetach, IsNeedlessIfANewConsumerTakesOverTheQuietLink)
{
    recorded_core c{by_user};
    c.can_detach = true;
    prepare(c, receives_locally, "ab", 1);
    c->remove(1);
    c.add(2, {.listens = false, .waits = true, .local = true});
    c->adopt(2, 1);
    EXPECT_EQ(c.receive(2), "") << "the link can still bring messages";
    c.arrive("c");
    c.complete_drains();
    c->adopt(3, 1);
    c->adopt(2, 1);
    EXPECT_EQ(c.said(), "drain 1; hand back 1; forget 1");
    EXPECT_EQ(c.receive(2), "bc");
    EXPECT_FALSE(c.run(rollback));
    EXPECT_EQ(c.receive(2), "abc");
}

TEST(DispatcherAdoption, PutsTheOldConsumersDeliveredMessagesFirstAfterARollback)
{
    recorded_core c{by_user};
    c.add(3, receives_locally);
    c.arrive("x", 3);
    EXPECT_EQ(c.receive(3), "x");
    prepare(c, receives_locally, "a", 1);
    c->remove(1);
    c.complete_drains();
    c.add(2, receives_locally);
    c->adopt(2, 1);
    c.arrivals = 0;
    c.arrive("b", 2);
    EXPECT_FALSE(c.run(rollback));
    EXPECT_EQ(c.receive(2), "ab");
    EXPECT_EQ(c.receive(3), "x");
}

TEST(DispatcherAdoption, RemembersThatARollbackReturnsARetiredMessage)
{
    recorded_core c;
    c.can_detach = true;
    prepare(c, receives_locally, "abc", 2);
    c.retire('a');
    c->sweep();
    c->remove(1);
    c.add(2, receives_locally);
    c->adopt(2, 1);
    c.complete_drains();
    c->adopt(2, 1);
    c.said();
    EXPECT_FALSE(c.run(rollback));
    EXPECT_EQ(c.said(),
              "drain 2; stand-in 2; roll back; leave b; leave c; reattach 2; credit 2+10");
}

TEST(DispatcherAdoption, DuringARefusedCommitLetsNewerMessagesWaitForTheReturnedOnes)
{
    recorded_core c;
    prepare(c, receives_locally, "a", 1);
    c.add(3, receives);
    c->remove(1);
    c.complete_drains();
    c.begin(commit);
    c->discharged(error::transaction_rolled_back);
    c.add(2, receives_locally);
    c->adopt(2, 1);
    c.arrive("b", 2);
    EXPECT_EQ(c.finish(), error::transaction_rolled_back);
    c.arrive("a", 2);
    EXPECT_EQ(c.receive(2), "ab");
}

TEST(DispatcherAdoption, KeepsAMessagesPlaceUnlessThePeerHasForgottenItsLink)
{
    for (auto const is : {validity::valid, validity::stale}) {
        recorded_core c{by_user};
        prepare(c, reordered, "a", 1);
        c->remove(1);
        c.complete_drains();
        c['a'].is = is;
        c.add(2, reordered);
        c->adopt(2, 1);
        EXPECT_EQ(c['a'].superseded, is == validity::stale);
        EXPECT_FALSE(c.run(rollback));
        c.arrive("ba", 2);
        EXPECT_EQ(c.receive(2), is == validity::stale ? "ba" : "ab");
    }
}

TEST(DispatcherAdoption, EndsARollbacksWaitForTheOldConsumersStandIn)
{
    recorded_core c;
    c.can_detach = true;
    prepare(c, receives_locally, "a", 1);
    c.retire('a');
    c->sweep();
    c.arrive("b");
    EXPECT_EQ(c.receive(), "b");
    c->remove(1);
    c.complete_drains();
    c.begin(rollback);
    c.add(2, {.listens = false, .waits = true, .local = true});
    c->adopt(2, 1);
    EXPECT_EQ(c.said(), "drain 1; hand back 1; stand-in 1; forget 1; roll back");
}

TEST(DispatcherAdoption, GoesOnDuringARollbackButLeavesACloseItsDetach)
{
    for (auto const kind : {rollback, close}) {
        recorded_core c{by_user};
        c.can_detach = true;
        prepare(c, receives_locally, "ab", 1);
        c.add(3, receives);
        c->remove(1);
        c.complete_drains();
        c.begin(kind);
        c.add(2, {.listens = false, .waits = true, .local = true});
        c->adopt(2, 1);
        EXPECT_FALSE(c.finish());
        EXPECT_EQ(c.receive(2), kind == close ? "" : "ab");
        EXPECT_EQ(c.said().ends_with("leave a; leave b; reattach 1"), kind == close);
    }
}

// ---- requests and the end

TEST(DispatcherRequest, ThatIsDoneKeepsItsResultAtItsDeadline)
{
    recorded_core c;
    auto& r = c.begin(commit);
    c->discharged({});
    c->declared({});
    c->late(r);
    EXPECT_FALSE(c.finish());
    EXPECT_EQ(c.said(), "commit");
}

TEST(DispatcherRequest, AsksForOneEchoAfterDrainTimeoutButNotOfARemovedConsumer)
{
    recorded_core c{{.automatic = false, .drain_timeout = 5s}};
    c.add(2, receives);
    prepare(c, receives, "");
    c->remove(2);
    auto const& r = c.begin(rollback);
    c->echoed(1);
    c.pass(4'999ms);
    EXPECT_EQ(c.said(), "drain 2; drain 1");
    c.pass(1ms);
    c.pass(1h);
    EXPECT_EQ(c.said(), "echo 1; credit 2=0; hand back 2");
    EXPECT_EQ(r.at, request::phase::running);
    c->echoed(1);
    EXPECT_EQ(r.at, request::phase::done);
}

TEST(DispatcherRequest, LetsOthersUseTheTransactionOnlyWhileItsCallerWaits)
{
    recorded_core c{reconnecting};
    auto& r = c.begin(commit);
    EXPECT_FALSE(c->awaits_transaction());
    EXPECT_TRUE(c->use_transaction(false));
    c->late(r);
    EXPECT_EQ(r.result, error::transaction_in_doubt);
    EXPECT_TRUE(c->awaits_transaction());
    EXPECT_FALSE(c->use_transaction(false));
    c->session_lost(error::connection_lost);
    EXPECT_FALSE(c->awaits_transaction());
}

TEST(DispatcherRequest, LetsOthersWaitForTheNextTransactionOnceTheOldOneIsDischarged)
{
    recorded_core c{reconnecting};
    c.begin(commit);
    c->discharged({});
    EXPECT_TRUE(c->awaits_transaction());
    c->declared({});
    EXPECT_FALSE(c->awaits_transaction());
    EXPECT_TRUE(c->use_transaction(false));
}

TEST(DispatcherEnd, InAnOutageWithdrawsOnlyTheCreditOfLinksThatCanHaveSome)
{
    recorded_core c{{.automatic = false, .reconnects = true}};
    c.add(1, receives);
    c.add(2, receives);
    c.add(3, {.waits = true});
    auto const& r = c.begin(close);
    c->drained(1, 1, true);
    c.add(4, receives);
    c.arrive("a", 2);
    c->connection_lost();
    c.said();
    c->close_disconnected();
    EXPECT_EQ(c.said(), "credit 2=0; credit 4=0; release a");
    EXPECT_TRUE(c->closed() && r.at == request::phase::done && !r.result);
    EXPECT_FALSE(c->awaits_reconnect());
}

TEST(DispatcherEnd, InAnOutageReturnsWhatARunningRollbackWouldHaveKept)
{
    recorded_core c{{.automatic = false, .reconnects = true}};
    prepare(c, receives_locally, "ab", 1);
    c->connection_lost();
    c.begin(rollback);
    c->close_disconnected();
    EXPECT_EQ(c.said(), "drain 1; credit 1=0; release a; release b");
}

TEST(DispatcherEnd, InAnOutageFailsTheRequestsAheadOfTheClose)
{
    recorded_core c{reconnecting};
    prepare(c, receives, "a", 1);
    auto const& running = c.begin(commit);
    c->connection_lost();
    EXPECT_FALSE(c->awaits_reconnect()) << "the commit's result is not known yet";
    c->discharged(error::transaction_in_doubt);
    ASSERT_TRUE(c->awaits_reconnect());
    auto const& closing = c.begin(close);
    EXPECT_TRUE(c->fail_requests_for_close());
    EXPECT_FALSE(c->fail_requests_for_close());
    auto const& queued = c.begin(rollback);
    EXPECT_TRUE(c->fail_requests_for_close());
    EXPECT_EQ(running.result, error::transaction_in_doubt);
    EXPECT_EQ(queued.result, error::closed_locally);
    EXPECT_EQ(closing.at, request::phase::queued);
    c->close_disconnected();
    EXPECT_TRUE(closing.at == request::phase::done && !closing.result);
    EXPECT_EQ(running.result, error::transaction_in_doubt);
    EXPECT_EQ(c.run(commit), error::closed_locally);
    EXPECT_FALSE(c.run(close));
}

TEST(DispatcherEnd, IsFinalAndKeepsItsFirstReason)
{
    recorded_core c{by_user};
    c->session_lost(error::connection_lost);
    c->session_lost(error::timed_out);
    c->abandon(error::out_of_resources);
    c->change(dispatch::lifecycle_event::start);
    EXPECT_TRUE(c->closed());
    EXPECT_EQ(c.run(rollback), error::connection_lost);
    EXPECT_EQ(c.run(close), error::connection_lost);
    c.arrive("a");
    EXPECT_EQ(c.said(), "release a");
}

TEST(DispatcherEnd, ForLackOfMemoryDoesNotClaimThatACommitWasRolledBack)
{
    recorded_core c;
    prepare(c, receives, "a");
    c.begin(commit);
    c->abandon(error::out_of_resources);
    EXPECT_EQ(c->at(), dispatch::service::ended);
    EXPECT_EQ(c->waiting(1) + c->credit(1), 0U);
    EXPECT_EQ(c.finish(), error::out_of_resources);
    EXPECT_EQ(c.run(commit), error::out_of_resources);
}

}  // namespace
}  // namespace sluice::test::decisions_test
