// The outcomes that a broker gets for the deliveries of a transaction, and when it gets them.
#include "support/held_thread.hpp"
#include "support/scripted_broker.hpp"

#include <gtest/gtest.h>

#include <array>
#include <functional>
#include <string>

namespace sluice::test::transacted_outcomes_test {
namespace {

using asio::use_future;

constexpr auto standard = scripted_broker::standard;
constexpr auto artemis = scripted_broker::artemis;
constexpr auto classic = scripted_broker::classic;
constexpr auto broker_j = scripted_broker::broker_j;

client::receiver_options settling_second()
{
    return {.rcv_settle_mode = receiver_settle_mode::second};
}

client::receiver_options subscribing()
{
    client::receiver_options options;
    options.source.capabilities = {"topic"};
    return options;
}

bytes accepted_in(client::transaction const& in) { return in.state(encoded_accepted); }
bytes rejected_in(client::transaction const& in)
{
    return in.state(encoded(delivery_state{rejected{}}));
}

/// @returns what the broker has seen up to the commit, which it confirms
std::string commit(scripted_broker& broker, client::transaction const& tx)
{
    auto committing = tx.async_commit(use_future);
    auto seen = broker.seen_until("commit");
    broker.answer_discharge();
    EXPECT_EQ(error_of(std::move(committing)), error_code{});
    return seen;
}

/// Awaits a commit that has to fail. @returns what the broker has seen up to the rollback
std::string refused(scripted_broker& broker, std::future<void> committing)
{
    auto seen = broker.seen_until("rollback");
    broker.answer_discharge();
    EXPECT_EQ(error_of(std::move(committing)), error::transaction_rolled_back);
    return seen;
}

std::string roll_back(scripted_broker& broker, client::transaction const& tx)
{
    auto rolling_back = tx.async_rollback(use_future);
    auto seen = broker.seen_until("rollback");
    broker.answer_discharge();
    EXPECT_EQ(error_of(std::move(rolling_back)), error_code{});
    return seen;
}

/// @returns what the broker has seen up to the detach
std::string close_receiver(scripted_broker& broker)
{
    auto closing = broker.from.async_close(use_future);
    auto seen = broker.seen_until("detach");
    get(closing);
    return seen;
}

// ---- outcomes that wait for the discharge

TEST(HeldOutcome, PrecedesTheCommitOnBrokerJ)
{
    scripted_broker broker{broker_j};
    auto const tx = broker.begin_transaction();
    tx.reject(broker.receive());
    tx.accept(broker.receive());
    EXPECT_EQ(broker.seen(), "1 accepted in transaction");
    EXPECT_EQ(commit(broker, tx), "0 rejected in transaction, commit");
    EXPECT_EQ(broker.seen(), "");
}

TEST(HeldOutcome, FollowsTheCommitOnArtemisAndClassic)
{
    for (auto const product : {artemis, classic}) {
        SCOPED_TRACE(product);
        scripted_broker broker{product};
        auto const tx = broker.begin_transaction();
        tx.reject(broker.receive());
        tx.accept(broker.receive());
        EXPECT_EQ(commit(broker, tx), "1 accepted in transaction, commit");
        EXPECT_EQ(broker.seen(), "0 rejected");
    }
}

TEST(HeldOutcome, BecomesAnAcceptSoThatTheRollbackReturnsItsMessage)
{
    for (auto const product : {artemis, classic, broker_j}) {
        SCOPED_TRACE(product);
        scripted_broker broker{product};
        auto const tx = broker.begin_transaction();
        tx.reject(broker.receive());
        EXPECT_EQ(roll_back(broker, tx), "0 accepted in transaction, rollback");
        EXPECT_EQ(broker.seen(), "");
    }
}

TEST(HeldOutcome, ReturnsItsMessageAsFailedIfTheBrokerRefusesTheCommit)
{
    scripted_broker broker{artemis};
    auto const tx = broker.begin_transaction();
    tx.reject(broker.receive());
    auto committing = tx.async_commit(use_future);
    EXPECT_EQ(broker.seen_until("commit"), "commit");
    broker.answer_discharge(rejected{});
    EXPECT_EQ(error_of(std::move(committing)), error::transaction_rolled_back);
    EXPECT_EQ(broker.seen(), "0 failed");
}

TEST(HeldOutcome, IsNotWrittenWithTheDischargeOfAnotherTransaction)
{
    scripted_broker broker{classic};
    auto const first = broker.begin_transaction();
    auto const second = broker.begin_transaction();
    first.accept(broker.receive());
    second.accept(broker.receive());
    EXPECT_EQ(commit(broker, second), "1 accepted in transaction, commit");
    EXPECT_EQ(broker.seen(), "");
    EXPECT_EQ(roll_back(broker, first), "0 accepted in transaction, rollback");
}

TEST(HeldOutcome, IsLeftToTheDetachIfARejectionWouldRemoveTheMessage)
{
    scripted_broker broker{artemis};
    auto const tx = broker.begin_transaction();
    tx.reject(broker.receive());
    tx.release(broker.receive());
    EXPECT_EQ(close_receiver(broker), "detach");
    EXPECT_EQ(commit(broker, tx), "commit");
    EXPECT_EQ(broker.seen(), "");
}

TEST(HeldOutcome, PrecedesTheDetachOnBrokerJ)
{
    scripted_broker broker{broker_j};
    auto const tx = broker.begin_transaction();
    tx.release(broker.receive());
    EXPECT_EQ(close_receiver(broker), "0 released, detach");
    EXPECT_EQ(commit(broker, tx), "commit");
}

TEST(HeldOutcome, EndsTheReadsOfAStreamedDelivery)
{
    scripted_broker broker{broker_j, {.streamed = true}};
    auto const tx = broker.begin_transaction();
    auto const d = broker.receive_start();
    tx.reject(d);
    EXPECT_EQ(broker.seen(), "");
    std::array<std::byte, 16> into{};
    EXPECT_EQ(error_of(d.async_read_some(into, use_future)), error::already_settled);
    EXPECT_EQ(commit(broker, tx), "0 rejected in transaction, commit");
}

TEST(HeldOutcome, IsDroppedIfTheBrokerAbortsItsDelivery)
{
    scripted_broker broker{broker_j, {.streamed = true}};
    auto const tx = broker.begin_transaction();
    tx.reject(broker.receive_start());
    broker.synchronise();
    broker.send_transfer({.aborted = true});
    broker.synchronise();
    EXPECT_EQ(commit(broker, tx), "commit");
    EXPECT_EQ(broker.seen(), "");
}

// ---- an accept behind a send on Broker-J, where a rollback would cost a delivery attempt

struct AcceptBehindASend : testing::Test {
    AcceptBehindASend() { broker.post(tx); }

    scripted_broker broker{broker_j};
    client::delivery job = broker.receive();
    client::transaction tx = broker.begin_transaction();
};

TEST_F(AcceptBehindASend, IsWrittenWithTheCommitOnceTheSendHasSucceeded)
{
    tx.accept(job);
    EXPECT_EQ(broker.seen(), "");
    broker.answer_send(tx, accepted{});
    EXPECT_EQ(commit(broker, tx), "0 accepted in transaction, commit");
}

TEST_F(AcceptBehindASend, BecomesAReleaseIfTheSendPreventsTheCommit)
{
    tx.accept(job);
    auto committing = tx.async_commit(use_future);
    broker.synchronise();
    broker.answer_send(tx, rejected{});
    EXPECT_EQ(refused(broker, std::move(committing)), "0 released, rollback");
}

TEST_F(AcceptBehindASend, BecomesAReleaseIfTheSendHasFailedBefore)
{
    broker.answer_send(tx, rejected{});
    broker.synchronise();
    tx.accept(job);
    EXPECT_EQ(broker.seen(), "");
    EXPECT_EQ(roll_back(broker, tx), "0 released, rollback");
}

TEST_F(AcceptBehindASend, PrecedesTheDetachOfItsReceiver)
{
    tx.accept(job);
    tx.release(broker.receive());
    auto const seen = close_receiver(broker);
    EXPECT_EQ(seen, "0 accepted in transaction, 1 released, detach");
    broker.answer_send(tx, accepted{});
    EXPECT_EQ(commit(broker, tx), "commit");
}

TEST_F(AcceptBehindASend, IsLeftToTheDetachIfTheSendHasFailed)
{
    tx.accept(job);
    broker.synchronise();
    broker.answer_send(tx, rejected{});
    broker.synchronise();
    EXPECT_EQ(close_receiver(broker), "detach");
    EXPECT_EQ(refused(broker, tx.async_commit(use_future)), "rollback");
}

TEST_F(AcceptBehindASend, PreventsTheCommitIfTheBrokerDetachesItsReceiver)
{
    tx.accept(job);
    broker.synchronise();
    broker.detach_receiver();
    broker.answer_send(tx, accepted{});
    EXPECT_EQ(refused(broker, tx.async_commit(use_future)), "rollback");
}

// ---- receivers that end before the commit

TEST(CommitAfterAClose, RollsBackOnClassic)
{
    for (auto const is_encoded : {false, true}) {
        SCOPED_TRACE(is_encoded);
        scripted_broker broker{classic};
        auto const tx = broker.begin_transaction();
        auto const d = broker.receive();
        is_encoded ? d.answer(accepted_in(tx)) : tx.accept(d);
        EXPECT_EQ(close_receiver(broker), "detach");
        EXPECT_EQ(refused(broker, tx.async_commit(use_future)), "rollback");
    }
}

TEST(CommitAfterAClose, RollsBackOnBrokerJOnlyInSettleModeSecond)
{
    for (auto const is_second : {false, true}) {
        SCOPED_TRACE(is_second);
        scripted_broker broker{broker_j,
                               is_second ? settling_second() : client::receiver_options{}};
        auto const tx = broker.begin_transaction();
        tx.accept(broker.receive());
        EXPECT_EQ(close_receiver(broker), "0 accepted in transaction, detach");
        if (is_second) {
            EXPECT_EQ(refused(broker, tx.async_commit(use_future)), "rollback");
        } else {
            EXPECT_EQ(commit(broker, tx), "commit");
        }
    }
}

TEST(AcceptInModeSecond, FreesTheCreditOfAStreamThatIsStillArriving)
{
    auto options = settling_second();
    options.streamed = true;
    options.credit_window = 1;
    scripted_broker broker{standard, options};
    auto const tx = broker.begin_transaction();
    tx.accept(broker.receive_start());
    EXPECT_EQ(broker.seen(), "0 accepted in transaction");
    broker.send_transfer({.handle = handle{0}}, octets("end"));
    EXPECT_EQ(broker.credit(), 1U);
}

TEST(AcceptInModeSecond, MakesRoomForTheNextStreamAlthoughItsBodyIsUnread)
{
    auto options = settling_second();
    options.streamed = true;
    options.stream_buffer_max = 8;
    scripted_broker broker{standard, options};
    auto const tx = broker.begin_transaction();
    auto const unread = broker.receive_start();
    broker.send_transfer({.handle = handle{0}}, octets("more than the buffer"));
    broker.synchronise();
    tx.accept(unread);
    EXPECT_EQ(broker.seen(), "0 accepted in transaction");

    auto const next = broker.receive_start();
    broker.send_transfer({.handle = handle{0}}, octets("end"));
    std::array<std::byte, 5> part{};
    EXPECT_EQ(get(next.async_read_some(part, use_future)), 5U);
    EXPECT_EQ(get(next.async_read_some(part, use_future)), 3U);
}

TEST(AcceptInModeSecond, ReturnsItsMessageIfTheTransactionRollsBack)
{
    for (auto const product : {standard, broker_j}) {
        SCOPED_TRACE(product);
        scripted_broker broker{product, settling_second()};
        auto const undone = broker.begin_transaction();
        auto const done = broker.begin_transaction();
        undone.accept(broker.receive());
        done.accept(broker.receive());
        EXPECT_EQ(roll_back(broker, undone),
                  "0 accepted in transaction, 1 accepted in transaction, rollback");
        EXPECT_EQ(broker.seen(), "0 failed");
        EXPECT_EQ(commit(broker, done), "commit");
        EXPECT_EQ(broker.seen(), "");
    }
}

TEST(AcceptInModeSecond, ReturnsItsMessageIfTheBrokerRefusesTheCommit)
{
    scripted_broker broker{standard, settling_second()};
    auto const tx = broker.begin_transaction();
    tx.accept(broker.receive());
    auto committing = tx.async_commit(use_future);
    EXPECT_EQ(broker.seen_until("commit"), "0 accepted in transaction, commit");
    broker.answer_discharge(
        rejected{.error = error_view{.condition = symbol{"amqp:transaction:rollback"}}});
    EXPECT_EQ(error_of(std::move(committing)), error::transaction_rolled_back);
    EXPECT_EQ(broker.seen(), "0 failed");
}

TEST(EncodedOutcomeInModeSecond, ReturnsItsMessageIfTheTransactionRollsBack)
{
    for (auto const product : {standard, broker_j}) {
        SCOPED_TRACE(product);
        scripted_broker broker{product, settling_second()};
        auto const undone = broker.begin_transaction();
        auto const done = broker.begin_transaction();
        broker.receive().answer(accepted_in(undone));
        broker.receive().answer(accepted_in(done));
        broker.receive().answer(rejected_in(undone));
        roll_back(broker, undone);
        EXPECT_EQ(broker.seen(), "0 failed, 2 failed");
        EXPECT_EQ(commit(broker, done), "commit");
        EXPECT_EQ(broker.seen(), "");
    }
}

TEST(HeldOutcome, DiscardsTheRestOfAStreamSoThatTheNextOneArrives)
{
    for (auto const product : {broker_j, artemis, classic}) {
        SCOPED_TRACE(product);
        scripted_broker broker{product, {.streamed = true, .stream_buffer_max = 8}};
        auto const tx = broker.begin_transaction();
        tx.release(broker.receive_start());
        broker.synchronise();
        for (auto const more : {true, true, false})
            broker.send_transfer({.handle = handle{0}, .more = more}, octets("a whole buffer"));
        broker.deliver(octets("next"));
        broker.synchronise();
        EXPECT_TRUE(broker.from.try_receive());
    }
}

TEST(StopDuringAHandler, DetachesOnlyAfterTheHandlersCommit)
{
    for (auto const product : {classic, broker_j}) {
        SCOPED_TRACE(product);
        scripted_broker broker{product};
        auto const tx = broker.begin_transaction();
        std::promise<void> has_settled;
        std::promise<void> may_commit;
        std::promise<error_code> committed;
        broker.from.on_message([&](client::delivery const& d) {
            tx.reject(d);
            has_settled.set_value();
            may_commit.get_future().wait();
            error_code result;
            try {
                tx.commit();
            } catch (boost::system::system_error const& e) {
                result = e.code();
            }
            committed.set_value(result);
        });
        broker.deliver(data_message("job"));
        get(has_settled.get_future());
        auto stopping = broker.from.async_stop(scripted_broker::patience, use_future);
        auto const early = broker.seen();
        may_commit.set_value();
        EXPECT_EQ(early, "");
        EXPECT_EQ(broker.seen_until("commit"),
                  product == classic ? "commit" : "0 rejected in transaction, commit");
        broker.answer_discharge();
        EXPECT_EQ(get(committed.get_future()), error_code{});
        EXPECT_EQ(broker.seen_until("detach"),
                  product == classic ? "0 rejected, detach" : "detach");
        get(stopping);
    }
}

TEST(StopDuringAHandler, DetachesWhenTheHandlerReturnsWithoutACommit)
{
    scripted_broker broker{standard};
    auto const tx = broker.begin_transaction();
    std::promise<void> has_settled;
    std::promise<void> may_return;
    broker.from.on_message([&](client::delivery const& d) {
        tx.accept(d);
        has_settled.set_value();
        may_return.get_future().wait();
    });
    broker.deliver(data_message("job"));
    get(has_settled.get_future());
    auto stopping = broker.from.async_stop(scripted_broker::patience, use_future);
    EXPECT_EQ(broker.seen(), "0 accepted in transaction");
    may_return.set_value();
    EXPECT_EQ(broker.seen_until("detach"), "detach");
    get(stopping);
    EXPECT_EQ(commit(broker, tx), "commit");
}

TEST(StopDuringAHandler, DoesNotWaitForTheCommitOfTheHandlerThatCallsIt)
{
    scripted_broker broker{standard};
    auto const tx = broker.begin_transaction();
    std::promise<void> has_stopped;
    broker.from.on_message([&](client::delivery const& d) {
        tx.accept(d);
        broker.from.stop(std::chrono::hours{1});
        has_stopped.set_value();
    });
    broker.deliver(data_message("job"));
    EXPECT_EQ(broker.seen_until("detach"), "0 accepted in transaction, detach");
    get(has_stopped.get_future());
    EXPECT_EQ(commit(broker, tx), "commit");
}

TEST(StopDuringACommit, DetachesOnlyAfterTheOutcomesThatFollowTheCommit)
{
    for (auto const product : {artemis, classic}) {
        SCOPED_TRACE(product);
        scripted_broker broker{product};
        auto const tx = broker.begin_transaction();
        tx.reject(broker.receive());
        broker.post(tx);
        auto committing = tx.async_commit(use_future);
        auto stopping = broker.from.async_stop(scripted_broker::patience, use_future);
        EXPECT_EQ(broker.seen(), "");
        broker.answer_send(tx, accepted{});
        EXPECT_EQ(broker.seen_until("commit"), "commit");
        broker.answer_discharge();
        EXPECT_EQ(broker.seen_until("detach"), "0 rejected, detach");
        EXPECT_EQ(error_of(std::move(committing)), error_code{});
        EXPECT_EQ(error_of(std::move(stopping)), error_code{});
    }
}

// ---- outcomes that the application encodes

/// Settles two deliveries in two transactions, and discharges only the first.
/// @returns what the broker has seen
std::string settle_two(std::string_view product, bool commits, auto const& settle)
{
    scripted_broker broker{product};
    auto const first = broker.begin_transaction();
    auto const second = broker.begin_transaction();
    settle(first, broker.receive());
    settle(second, broker.receive());
    auto const seen = commits ? commit(broker, first) : roll_back(broker, first);
    return seen + "; then " + broker.seen();
}

TEST(EncodedOutcome, ReachesEachBrokerLikeOneGivenToTheTransaction)
{
    for (auto const product : {standard, broker_j, artemis, classic})
        for (auto const commits : {false, true})
            for (auto const accepts : {false, true}) {
                SCOPED_TRACE(testing::Message{} << product << ' ' << commits << ' ' << accepts);
                auto const state_in = accepts ? accepted_in : rejected_in;
                auto const wanted = settle_two(product, commits, [&](auto& tx, auto const& d) {
                    accepts ? tx.accept(d) : tx.reject(d);
                });
                auto const answer = [&](auto& tx, auto const& d) { d.answer(state_in(tx)); };
                auto const settle = [&](auto& tx, auto const& d) {
                    get(d.async_settle(state_in(tx), use_future));
                };
                EXPECT_EQ(settle_two(product, commits, answer), wanted);
                EXPECT_EQ(settle_two(product, commits, settle), wanted);
            }
}

TEST(EncodedOutcome, CompletesItsSettleInModeSecondWithTheDischarge)
{
    scripted_broker broker{broker_j, settling_second()};
    auto const done = broker.begin_transaction();
    auto const undone = broker.begin_transaction();
    auto kept = broker.receive().async_settle(rejected_in(done), use_future);
    auto returned = broker.receive().async_settle(accepted_in(undone), use_future);
    commit(broker, done);
    EXPECT_EQ(error_of(std::move(kept)), error_code{});
    roll_back(broker, undone);
    EXPECT_EQ(error_of(std::move(returned)), error::transaction_rolled_back);
}

TEST(EncodedOutcome, KeepsADroppedReceiverUntilTheCommit)
{
    for (auto const product : {classic, broker_j}) {
        SCOPED_TRACE(product);
        scripted_broker broker{product, settling_second()};
        auto const tx = broker.begin_transaction();
        broker.receive().answer(accepted_in(tx));
        broker.from = {};
        EXPECT_EQ(commit(broker, tx), "0 accepted in transaction, commit");
        EXPECT_EQ(broker.seen_until("detach"), "detach");
    }
}

/// Calls `settle` when the close of the receiver is requested, but has not begun.
/// @returns what the broker has seen up to the detach
std::string settle_behind_close(scripted_broker& broker, std::function<void()> const& settle)
{
    broker.synchronise();
    std::future<void> closing;
    all_at_once(broker.container, [&] {
        closing = broker.from.async_close(use_future);
        settle();
    });
    auto seen = broker.seen_until("detach");
    get(closing);
    return seen;
}

TEST(OutcomeBehindAClose, PreventsTheCommitIfItIsAnAcceptThatTheBrokerWouldMiss)
{
    for (auto const product : {standard, artemis, classic})
        for (auto const is_encoded : {false, true}) {
            SCOPED_TRACE(testing::Message{} << product << ", encoded: " << is_encoded);
            scripted_broker broker{product};
            auto const tx = broker.begin_transaction();
            auto const d = broker.receive();
            auto const seen = settle_behind_close(
                broker, [&] { is_encoded ? d.answer(accepted_in(tx)) : tx.accept(d); });
            if (product == classic) {
                EXPECT_EQ(seen, "detach");
                EXPECT_EQ(refused(broker, tx.async_commit(use_future)), "rollback");
            } else {
                EXPECT_EQ(seen, "0 accepted in transaction, detach");
                EXPECT_EQ(commit(broker, tx), "commit");
            }
        }
}

TEST(OutcomeBehindAClose, AllowsTheCommitIfItIsARelease)
{
    scripted_broker broker{artemis};
    auto const tx = broker.begin_transaction();
    auto const d = broker.receive();
    EXPECT_EQ(settle_behind_close(broker, [&] { tx.release(d); }), "detach");
    EXPECT_EQ(commit(broker, tx), "commit");
}

// A subscriber's address can include a queue, and a temporary queue can have another receiver.
TEST(OutcomeBehindAClose, PreventsTheCommitOnClassicWhateverTheSource)
{
    scripted_broker broker{classic, subscribing()};
    auto const tx = broker.begin_transaction();
    auto const d = broker.receive();
    settle_behind_close(broker, [&] { d.answer(accepted_in(tx)); });
    EXPECT_EQ(refused(broker, tx.async_commit(use_future)), "rollback");
}

TEST(CommitAfterADetachByTheBroker, SucceedsIfTheQueueIsDeleted)
{
    scripted_broker broker{standard};
    auto const tx = broker.begin_transaction();
    tx.accept(broker.receive());
    broker.synchronise();
    broker.detach_receiver("amqp:resource-deleted");
    EXPECT_EQ(commit(broker, tx), "0 accepted in transaction, commit");
}

// Broker-J does not settle the accepts that a rollback has undone.
TEST(RollbackOnBrokerJ, EndsTheWaitForTheSettlementOfItsOwnAcceptsOnly)
{
    scripted_broker broker{broker_j, settling_second(), recovering()};
    auto const undone = broker.begin_transaction();
    auto const open = broker.begin_transaction();
    undone.accept(broker.receive());
    open.accept(broker.receive());
    broker.receive().accept();
    auto const held = broker.receive();
    broker.synchronise();
    EXPECT_EQ(broker.from.counters().unsettled, 4u);
    roll_back(broker, undone);
    broker.synchronise();
    EXPECT_EQ(broker.from.counters().unsettled, 3u);
}

TEST(CommitOnBrokerJ, EndsTheWaitForTheSettlementOfARejection)
{
    for (auto const is_encoded : {false, true}) {
        SCOPED_TRACE(is_encoded);
        scripted_broker broker{broker_j, settling_second(), recovering()};
        auto const tx = broker.begin_transaction();
        is_encoded ? broker.receive().answer(rejected_in(tx)) : tx.reject(broker.receive());
        EXPECT_EQ(commit(broker, tx), "0 rejected in transaction, commit");
        auto stopping = broker.from.async_stop(std::chrono::seconds{5}, use_future);
        EXPECT_EQ(broker.seen_until("detach"), "detach");
        EXPECT_EQ(error_of(std::move(stopping)), error_code{});
    }
}

// ---- an outcome that waits for the last frame of its delivery

struct EarlyAcceptOnArtemis : testing::Test {
    EarlyAcceptOnArtemis()
    {
        tx.accept(broker.receive_start());
        committing = tx.async_commit(use_future);
        EXPECT_EQ(broker.seen(), "");
    }

    scripted_broker broker{artemis, {.streamed = true}};
    client::transaction tx = broker.begin_transaction();
    std::future<void> committing;
};

TEST_F(EarlyAcceptOnArtemis, DelaysTheCommitUntilTheLastFrame)
{
    broker.send_transfer({.more = true}, octets("middle"));
    EXPECT_EQ(broker.seen(), "");
    broker.send_transfer({}, octets("end"));
    EXPECT_EQ(broker.seen_until("commit"), "0 accepted in transaction, commit");
    broker.answer_discharge();
    EXPECT_EQ(error_of(std::move(committing)), error_code{});
}

TEST_F(EarlyAcceptOnArtemis, PreventsTheCommitIfTheBrokerDetachesFirst)
{
    broker.detach_receiver();
    EXPECT_EQ(refused(broker, std::move(committing)), "rollback");
}

TEST_F(EarlyAcceptOnArtemis, NoLongerDelaysTheCommitOnceItsDeliveryIsAborted)
{
    broker.send_transfer({.aborted = true});
    EXPECT_EQ(broker.seen_until("commit"), "commit");
}

// ---- a lost connection

TEST(TransactionalOutcome, IsNotRepeatedAfterAReconnect)
{
    scripted_broker broker{broker_j, settling_second(), recovering()};
    auto const tx = broker.begin_transaction();
    auto const d = broker.receive();
    tx.accept(d);
    broker.receive().accept();
    EXPECT_EQ(broker.seen(), "0 accepted in transaction, 1 accepted");
    broker.cut();
    broker.come_back([](attach const& asked) {
        map_reader unsettled{asked.unsettled};
        EXPECT_EQ(engine::kind_of(unsettled.next().value().value), engine::outcome_kind::accepted);
        EXPECT_FALSE(unsettled.next());
    });
    EXPECT_TRUE(d.stale());
}

}  // namespace
}  // namespace sluice::test::transacted_outcomes_test
