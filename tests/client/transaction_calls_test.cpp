// What each call of a transaction does in each of its states.
#include "client/driver/transaction_posts.hpp"
#include "support/heap.hpp"
#include "support/node_rig.hpp"
#include "support/scripted_broker.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <gtest/gtest.h>

#include <set>

namespace sluice::test::transaction_calls_test {
namespace {

using namespace std::chrono_literals;
using asio::use_future;

constexpr auto standard = scripted_broker::standard;
constexpr auto artemis = scripted_broker::artemis;
constexpr auto classic = scripted_broker::classic;
constexpr auto broker_j = scripted_broker::broker_j;

using settlement = void (*)(client::transaction const&, client::delivery const&);
constexpr std::array<settlement, 4> settlements{
    [](auto const& tx, auto const& d) { tx.accept(d); },
    [](auto const& tx, auto const& d) { tx.release(d); },
    [](auto const& tx, auto const& d) { tx.reject(d); },
    [](auto const& tx, auto const& d) { tx.modify(d); }};

error_code thrown_by(std::function<void()> call)
{
    return get(in_background(std::move(call))).code;
}

/// @returns the call's result
error_code discharge(scripted_broker& broker, client::transaction const& tx, bool commits,
                     delivery_state const& answer = accepted{})
{
    auto call = commits ? tx.async_commit(use_future) : tx.async_rollback(use_future);
    broker.seen_until(commits ? "commit" : "rollback");
    broker.answer_discharge(answer);
    return error_of(std::move(call));
}

// ---- the prefetch

/// Three times the prefetch, of which each message needs credit.
void collect(scripted_broker& broker, client::transaction const& tx, settlement settle)
{
    for (int i = 0; i < 6; ++i) {
        ASSERT_GT(broker.credit(), 0U) << "after " << i << " messages";
        settle(tx, broker.receive());
    }
    EXPECT_EQ(broker.credit(), 2U);
}

TEST(TransactionBeyondThePrefetch, GetsItsMessagesWhicheverOutcomesAreHeldBack)
{
    for (auto const product : {standard, artemis, classic, broker_j})
        for (auto const settle : settlements) {
            SCOPED_TRACE(product);
            scripted_broker broker{product, with_credit(2)};
            auto const tx = broker.begin_transaction();
            broker.post(tx);
            collect(broker, tx, settle);
            broker.answer_send(tx, accepted{});
            EXPECT_EQ(discharge(broker, tx, true), error_code{});
            EXPECT_EQ(broker.credit(), 2U);
        }
}

// Broker-J and the embedded broker settle such a delivery only with the discharge.
TEST(TransactionBeyondThePrefetch, GetsItsMessagesInSettleModeSecond)
{
    constexpr settlement encoded_accept = [](auto const& tx, auto const& d) {
        d.answer(tx.state(encoded_accepted));
    };
    for (auto const settle : {settlements[0], encoded_accept}) {
        scripted_broker broker{
            broker_j, {.rcv_settle_mode = receiver_settle_mode::second, .credit_window = 2}};
        collect(broker, broker.begin_transaction(), settle);
    }
}

TEST(TransactionBeyondThePrefetch, CommitsInSettleModeSecondOnTheEmbeddedBroker)
{
    node_rig rig;
    rig.fill("in", 12);
    auto const from = rig.session.open_receiver(
        "in", {.rcv_settle_mode = receiver_settle_mode::second, .credit_window = 2});
    for (auto const left : {6U, 0U}) {
        auto const tx = rig.session.begin_transaction();
        for (int i = 0; i < 6; ++i) tx.accept(from.receive(5s));
        tx.commit();
        EXPECT_TRUE(eventually([&] { return from.counters().unsettled == std::min(left, 2U); }));
    }
    from.close();
    EXPECT_EQ(rig.length("in"), 0U);
}

// ---- a transaction that is over

struct ending {
    bool commits;
    delivery_state answer;
    error_code result;
    error_code of_later_calls;
};

TEST(EndedTransaction, KeepsItsResultAndTakesNoFurtherWork)
{
    for (auto const& [commits, answer, result, later] :
         {ending{true, accepted{}, {}, error::invalid_state},
          ending{false, accepted{}, {}, error::invalid_state},
          ending{true, rejected{}, error::transaction_rolled_back, error::transaction_rolled_back},
          ending{true, released{}, error::transaction_in_doubt, error::transaction_in_doubt}}) {
        SCOPED_TRACE(testing::Message{} << commits << ' ' << result.message());
        // The auditor would object to a coordinator that releases.
        scripted_broker broker{standard, {}, {.audit = client::audit_mode::off}};
        auto const d = broker.receive();
        auto const tx = broker.begin_transaction();
        EXPECT_TRUE(tx.active());
        EXPECT_FALSE(tx.error());
        EXPECT_EQ(discharge(broker, tx, commits, answer), result);
        EXPECT_FALSE(tx.active());
        EXPECT_EQ(tx.error() ? error_code{tx.error()->code} : error_code{}, result);
        EXPECT_EQ(error_of(tx.async_commit(use_future)), later);
        EXPECT_EQ(error_of(tx.async_rollback(use_future)), error_code{});
        for (auto const settle : settlements) EXPECT_EQ(thrown_by([&] { settle(tx, d); }), later);
        EXPECT_FALSE(d.answered());
        EXPECT_EQ(broker.seen(), "");
    }
}

TEST(EndedTransaction, HasThePeersReasonForARefusedCommit)
{
    scripted_broker broker{standard};
    auto const tx = broker.begin_transaction();
    discharge(broker, tx, true,
              rejected{error_view{.condition = "amqp:transaction:timeout", .description = "slow"}});
    ASSERT_TRUE(tx.error());
    EXPECT_EQ(tx.error()->error.condition, "amqp:transaction:timeout");
    EXPECT_EQ(tx.error()->error.description, "slow");
}

void expect_lost(client::transaction const& tx, client::delivery const& d)
{
    EXPECT_FALSE(tx.active());
    EXPECT_EQ(thrown_by([&] { std::ignore = tx.posting(); }), error::transaction_rolled_back);
    for (auto const settle : settlements)
        EXPECT_EQ(thrown_by([&] { settle(tx, d); }), error::transaction_rolled_back);
    EXPECT_EQ(error_of(tx.async_commit(use_future)), error::transaction_rolled_back);
}

TEST(LostTransaction, TakesNoWorkAfterTheEndOfItsSession)
{
    node_rig rig;
    auto const d = rig.prefetched("in", 1).receive();
    auto const own = rig.connection.begin();
    auto const tx = own.begin_transaction();
    own.end();
    expect_lost(tx, d);
}

/// The test answers for the coordinator, whose link has the handle 1.
struct coordinator_rig : client_rig {
    explicit coordinator_rig(std::string_view product = standard,
                             client::session_options const& options = from_zero())
        : client_rig{options,
                     strict(),
                     {.container_id = "peer",
                      .properties = {encoded(value{value_map{{symbol{"product"}, product},
                                                             {symbol{"version"}, "10.1.0"}}})}}}
    {
        peer.skip_to<flow>();
        peer.deliver(0, data_message("job"));
    }

    /// The client has begun all earlier calls when this returns.
    void synchronise() const { get(connection.async_sleep(1ms, use_future)); }
    void grant(handle link, std::uint32_t credit)
    {
        peer.send(flow{.next_incoming_id = transfer_id{transfers},
                       .incoming_window = 2'048,
                       .next_outgoing_id = transfer_id{1},
                       .outgoing_window = 2'048,
                       .handle = link,
                       .delivery_count = sequence_number{0},
                       .link_credit = credit});
    }
    void attach_control_link(std::uint32_t credit = 100)
    {
        grant(peer.attach_link()->handle, credit);
    }
    /// It has the handle 2, and no credit.
    client::sender open_sender()
    {
        auto opening = session.async_open_sender(client::queue_address("out"), use_future);
        peer.attach_link();
        return get(opening);
    }
    /// Accepts the next transfer. @returns "commit" or "rollback", and the transaction's id
    std::string confirm_discharge()
    {
        ++transfers;
        auto const sent = peer.skip_to<transfer>();
        message_view content;
        EXPECT_FALSE(decode(sent.payload, content));
        auto body = content.value().encoded;
        sluice::discharge asked;
        EXPECT_FALSE(decode(body, asked));
        auto const request = sent->delivery_id.value().value();
        peer.settle(request, request);
        return (asked.fail == true ? "rollback " : "commit ") + text_of(asked.txn_id);
    }
    delivery_state next_state()
    {
        last_disposition = peer.skip_to<disposition>();
        delivery_state state;
        EXPECT_FALSE(decode(last_disposition->value.state, state));
        return state;
    }
    auto cancellable(auto token) { return asio::bind_cancellation_slot(signal.slot(), token); }
    void cancel()
    {
        synchronise();
        signal.emit(asio::cancellation_type::terminal);
    }
    std::uint32_t next_request()
    {
        ++transfers;
        return peer.skip_to<transfer>()->delivery_id.value().value();
    }
    void answer_declare(std::string_view id)
    {
        auto const request = next_request();
        peer.settle(request, request, encoded(delivery_state{declared{.txn_id = octets(id)}}));
    }
    client::transaction first_transaction(std::uint32_t credit = 100)
    {
        auto beginning = session.async_begin_transaction(use_future);
        attach_control_link(credit);
        answer_declare("a");
        return get(beginning);
    }
    std::future<client::transaction> cancellable_begin()
    {
        return session.async_begin_transaction(cancellable(use_future));
    }
    /// The outcome in the next disposition, which must name the transaction "a".
    template <class Outcome>
    Outcome next_outcome()
    {
        auto state = next_state();
        auto const in = std::get<transactional_state>(state);
        EXPECT_EQ(text_of(in.txn_id), "a");
        EXPECT_FALSE(decode(in.outcome, state));
        return std::get<Outcome>(state);
    }

    client::receiver from = receiver();
    asio::cancellation_signal signal;
    std::uint32_t transfers = 0;
    std::optional<got<disposition>> last_disposition;
};

struct Coordinator : testing::Test, coordinator_rig {};

TEST_F(Coordinator, ThatDetachesEndsItsTransactionsAndIsAttachedAgain)
{
    auto const d = from.receive(10s);
    auto const tx = first_transaction();
    peer.send(detach{.handle = handle{1}, .closed = true});
    peer.skip_to<detach>();
    expect_lost(tx, d);
    auto beginning = session.async_begin_transaction(use_future);
    attach_control_link();
    answer_declare("b");
    EXPECT_TRUE(get(beginning).active());
}

TEST_F(Coordinator, ThatReusesAnIdEndsTheTransactionThatHadIt)
{
    auto const d = from.receive(10s);
    auto const tx = first_transaction();
    session.async_begin_transaction(asio::detached);
    answer_declare("a");
    next_request();
    expect_lost(tx, d);
}

TEST_F(Coordinator, IsAskedForLocalTransactionsWithOutcomes)
{
    session.async_begin_transaction(asio::detached);
    auto const link = peer.skip_to<attach>();
    EXPECT_EQ(link->snd_settle_mode, sender_settle_mode::unsettled);
    EXPECT_EQ(peek_descriptor(link->target.encoded), descriptor_of<coordinator>);
    EXPECT_TRUE(text_of(link->target.encoded).contains("amqp:local-transactions"));
    for (auto const* const outcome : {"accepted", "rejected", "declared"})
        EXPECT_TRUE(text_of(link->source.encoded).contains(outcome)) << outcome;
}

TEST_F(Coordinator, HasOneLinkForBeginsThatOverlap)
{
    auto first = session.async_begin_transaction(use_future);
    auto second = session.async_begin_transaction(use_future);
    attach_control_link();
    answer_declare("a");
    answer_declare("b");
    EXPECT_EQ(text_of(get(first).id()), "a");
    EXPECT_EQ(text_of(get(second).id()), "b");
}

TEST_F(Coordinator, IsNotNeededToCancelABeginThatWaitsForAnothersLink)
{
    auto first = session.async_begin_transaction(use_future);
    auto second = cancellable_begin();
    auto third = session.async_begin_transaction(use_future);
    signal.emit(asio::cancellation_type::terminal);
    EXPECT_EQ(error_of(std::move(second)), error::operation_aborted);
    attach_control_link();
    answer_declare("a");
    answer_declare("b");
    EXPECT_EQ(text_of(get(first).id()), "a");
    EXPECT_EQ(text_of(get(third).id()), "b");
}

TEST_F(Coordinator, GetsASecondLinkIfTheBeginThatOpensTheFirstIsCancelled)
{
    auto first = cancellable_begin();
    auto second = session.async_begin_transaction(use_future);
    peer.skip_to<attach>();
    signal.emit(asio::cancellation_type::terminal);
    EXPECT_EQ(error_of(std::move(first)), error::operation_aborted);
    attach_control_link();
    answer_declare("a");
    EXPECT_TRUE(get(second).active());
}

TEST_F(Coordinator, ThatRefusesItsLinkFailsEachWaitingBegin)
{
    auto first = session.async_begin_transaction(use_future);
    auto second = session.async_begin_transaction(use_future);
    auto const asked = peer.skip_to<attach>();
    peer.send(attach{.name = asked->name, .handle = asked->handle, .role = role::receiver});
    peer.send(detach{.handle = asked->handle, .closed = true});
    EXPECT_EQ(error_of(std::move(first)), error::link_refused);
    EXPECT_EQ(error_of(std::move(second)), error::link_refused);
}

TEST_F(Coordinator, ThatRejectsADeclareFailsTheBeginWithItsReason)
{
    auto beginning = in_background([&] { return session.begin_transaction(); });
    attach_control_link();
    auto const request = next_request();
    peer.settle(request, request,
                encoded(delivery_state{rejected{error_view{.condition = "test:too-many"}}}));
    auto const failed = get(beginning);
    EXPECT_EQ(failed.code, error::rejected);
    EXPECT_TRUE(failed.what.contains("did not declare")) << failed.what;
    EXPECT_TRUE(failed.what.contains("test:too-many")) << failed.what;
}

TEST_F(Coordinator, GetsARollbackOfWhatItDeclaresForACancelledBegin)
{
    auto beginning = cancellable_begin();
    attach_control_link();
    auto const request = next_request();
    signal.emit(asio::cancellation_type::terminal);
    EXPECT_EQ(error_of(std::move(beginning)), error::outcome_unknown);
    peer.settle(request, request, encoded(delivery_state{declared{.txn_id = octets("late")}}));
    EXPECT_EQ(confirm_discharge(), "rollback late");
}

// ---- a commit that waits

TEST_F(Coordinator, GetsARollbackIfASendFailsWhileTheCommitWaitsForIt)
{
    auto const tx = first_transaction();
    auto const to = open_sender();
    auto first = to.async_send("first", tx.posting(), cancellable(use_future));
    auto second = to.async_send("second", tx.posting(), use_future);
    auto committing = tx.async_commit(use_future);
    cancel();
    EXPECT_EQ(error_of(std::move(first)), error::operation_aborted);
    grant(handle{2}, 1);
    auto const send = next_request();
    peer.settle(send, send, tx.state(encoded_accepted));
    EXPECT_EQ(confirm_discharge(), "rollback a");
    EXPECT_EQ(error_of(std::move(committing)), error::transaction_rolled_back);
}

TEST_F(Coordinator, GetsARollbackIfADetachedSendHasNeverGoneOut)
{
    auto const tx = first_transaction();
    open_sender().async_send("late", tx.posting({.total_timeout = 1ms}), asio::detached);
    get(connection.async_sleep(20ms, use_future));  // The connection's deadlines expire in order.
    auto committing = tx.async_commit(use_future);
    EXPECT_EQ(confirm_discharge(), "rollback a");
    EXPECT_EQ(error_of(std::move(committing)), error::transaction_rolled_back);
}

TEST_F(Coordinator, GetsTheCommitButNoSendThatWasStartedBehindIt)
{
    auto const tx = first_transaction();
    auto const to = open_sender();
    auto const options = tx.posting();
    to.async_send("first", options, asio::detached);
    auto committing = tx.async_commit(use_future);
    grant(handle{2}, 1);
    auto const send = next_request();
    peer.settle(send, send, tx.state(encoded_accepted));
    EXPECT_EQ(confirm_discharge(), "commit a");
    auto const late = get(in_background([&] { to.send("late", options); }));
    EXPECT_EQ(late.code, error::invalid_state);
    EXPECT_TRUE(late.what.contains("was committed before this send")) << late.what;
    EXPECT_EQ(error_of(std::move(committing)), error_code{});
}

TEST_F(Coordinator, ThatDetachesFailsTheSendsThatWaitForCredit)
{
    auto const tx = first_transaction();
    auto const to = open_sender();
    auto waiting = in_background([&, options = tx.posting()] { to.send("result", options); });
    ASSERT_TRUE(eventually([&] { return to.outstanding() == 1; }));
    synchronise();
    peer.send(detach{.handle = handle{1}, .closed = true});
    auto const failed = get(waiting);
    EXPECT_EQ(failed.code, error::transaction_rolled_back);
    EXPECT_TRUE(failed.what.contains("was rolled back before")) << failed.what;
}

TEST_F(Coordinator, GetsOnlyThoseWaitingCommitsThatTheDetachOfAReceiverLeavesWhole)
{
    auto const harmed = first_transaction(2);
    auto beginning = session.async_begin_transaction(use_future);
    answer_declare("b");
    auto const other = get(beginning);
    harmed.accept(from.receive(10s));
    next_outcome<accepted>();
    auto failing = harmed.async_commit(use_future);
    auto succeeding = other.async_commit(use_future);
    synchronise();
    peer.send(detach{.closed = true, .error = error_view{.condition = "amqp:internal-error"}});
    EXPECT_EQ(error_of(std::move(failing)), error::transaction_rolled_back);
    grant(handle{1}, 4);
    EXPECT_EQ((std::set{confirm_discharge(), confirm_discharge()}),
              (std::set<std::string>{"commit b", "rollback a"}));
    EXPECT_EQ(error_of(std::move(succeeding)), error_code{});
}

// A rollback would leave the rejected message locked.
TEST(CommitWithoutCredit, IsTakenBackUnlessBrokerJHasGotARejectionForIt)
{
    for (auto const rejects : {false, true}) {
        coordinator_rig rig{broker_j};
        auto const tx = rig.first_transaction(1);
        rejects ? tx.reject(rig.from.receive(10s)) : tx.accept(rig.from.receive(10s));
        auto committing = tx.async_commit(rig.cancellable(use_future));
        rig.next_state();
        rig.cancel();
        EXPECT_EQ(error_of(std::move(committing)),
                  rejects ? error::transaction_in_doubt : error::transaction_rolled_back);
        rig.grant(handle{1}, 2);
        EXPECT_EQ(rig.confirm_discharge(), rejects ? "commit a" : "rollback a");
    }
}

TEST(DischargeWithoutCredit, DelaysTheEndOfItsSessionIfMessagesWouldStayLocked)
{
    for (auto const product : {broker_j, artemis}) {
        SCOPED_TRACE(product);
        coordinator_rig rig{product};
        auto const tx = rig.first_transaction(1);
        if (product == broker_j) {
            tx.reject(rig.from.receive(10s));
            tx.async_commit(asio::detached);
            rig.next_state();
        }
        rig.from.async_close({.condition = "test:done"}, asio::detached);
        rig.peer.skip_to<detach>();
        rig.peer.send(detach{.closed = true});
        rig.session.async_end(asio::detached);
        get(rig.connection.async_sleep(20ms, use_future));
        rig.grant(handle{1}, 2);
        EXPECT_EQ(rig.confirm_discharge(), product == broker_j ? "commit a" : "rollback a");
        rig.peer.skip_to<end>();
    }
}

TEST(HeldRejection, ReturnsItsMessageAsFailedIfItsTransactionIsLost)
{
    coordinator_rig rig{broker_j};
    auto const tx = rig.first_transaction();
    tx.reject(rig.from.receive(10s));
    rig.synchronise();
    rig.peer.send(detach{.handle = handle{1}, .closed = true});
    rig.peer.skip_to<detach>();
    EXPECT_EQ(error_of(tx.async_commit(use_future)), error::transaction_rolled_back);
    EXPECT_EQ(std::get<modified>(rig.next_state()).delivery_failed, true);
}

// ---- a coordinator that answers late or never

client::session_options hasty() { return {.next_outgoing_id = transfer_id{0}, .timeout = 1s}; }

TEST(LateAnswer, StillDecidesTheHeldOutcomesOfACommitThatHasTimedOut)
{
    for (auto const succeeds : {false, true}) {
        coordinator_rig rig{artemis, hasty()};
        auto const tx = rig.first_transaction();
        tx.reject(rig.from.receive(10s));
        EXPECT_EQ(error_of(tx.async_commit(use_future)), error::transaction_in_doubt);
        auto const request = rig.next_request();
        rig.peer.settle(request, request,
                        encoded(succeeds ? delivery_state{accepted{}} : rejected{}));
        auto const state = rig.next_state();
        EXPECT_TRUE(succeeds ? std::holds_alternative<rejected>(state)
                             : std::holds_alternative<modified>(state));
    }
}

TEST(UnansweredCommit, DoesNotKeepADroppedReceiverBeyondItsTimeout)
{
    coordinator_rig rig{standard, hasty()};
    auto const tx = rig.first_transaction();
    tx.accept(rig.from.receive(10s));
    rig.from = {};
    EXPECT_EQ(error_of(tx.async_commit(use_future)), error::transaction_in_doubt);
    EXPECT_EQ(rig.peer.skip_to<detach>()->handle, handle{0});
}

TEST(UnansweredRollback, DoesNotKeepTheSessionOfADroppedTransactionOpen)
{
    coordinator_rig rig{standard, hasty()};
    auto tx = rig.first_transaction();
    rig.from = {};
    rig.session = {};
    rig.peer.skip_to<detach>();
    rig.peer.send(detach{.closed = true});
    rig.synchronise();
    EXPECT_TRUE(tx.active());  // It keeps the session open.
    tx = {};
    rig.next_request();
    rig.peer.skip_to<end>();
}

// ---- the arguments of its calls

TEST_F(Coordinator, GetsEachFieldOfAModification)
{
    auto const tx = first_transaction();
    auto const notes = encoded(value{value_map{{"x-opt-why", "busy"}}});
    tx.modify(from.receive(10s), {.delivery_failed = true, .message_annotations = notes});
    auto const first = next_outcome<modified>();
    EXPECT_EQ(first.delivery_failed, true);
    EXPECT_NE(first.undeliverable_here, true);
    EXPECT_EQ(text_of(first.message_annotations.encoded),
              text_of(encoded(value{value_map{{symbol{"x-opt-why"}, "busy"}}})));
    peer.deliver(1, data_message("job"));
    tx.modify(from.receive(10s), {.delivery_failed = false, .undeliverable_here = true});
    auto const second = next_outcome<modified>();
    EXPECT_NE(second.delivery_failed, true);
    EXPECT_EQ(second.undeliverable_here, true);
}

TEST_F(Coordinator, GetsAConditionWithARejectionThatHasOnlyADescription)
{
    first_transaction().reject(from.receive(10s), {.description = "no such customer"});
    auto const why = next_outcome<rejected>().error;
    ASSERT_TRUE(why);
    EXPECT_NE(why->condition, symbol{""});
    EXPECT_EQ(why->description, "no such customer");
}

TEST_F(Coordinator, GetsOnlyTheFirstOutcomeOfADelivery)
{
    auto const tx = first_transaction();
    auto const d = from.receive(10s);
    tx.release(d);
    for (auto const settle : settlements)
        EXPECT_EQ(thrown_by([&] { settle(tx, d); }), error::already_settled);
    next_outcome<released>();
}

TEST_F(Coordinator, GetsTheOtherOptionsOfASendInATransaction)
{
    auto const tx = first_transaction();
    auto const to = open_sender();
    grant(handle{2}, 1);
    to.async_send("result", tx.posting({.tag = octets("mine")}), asio::detached);
    auto const sent = peer.skip_to<transfer>();
    EXPECT_EQ(text_of(sent->delivery_tag.value()), "mine");
    EXPECT_EQ(text_of(sent->state.encoded), text_of(tx.state({})));
}

TEST(TransactionOfAnotherConnection, TakesNoSendAndNoUnsettledDelivery)
{
    node_rig rig;
    auto const from = rig.prefetched("in", 1);
    auto const d = from.receive();
    auto const tx = rig.container->connect(rig.url).begin().begin_transaction();
    EXPECT_EQ(thrown_by([&] { rig.session.open_sender("out").send("x", tx.posting()); }),
              error::invalid_argument);
    for (auto const settle : settlements)
        EXPECT_EQ(thrown_by([&] { settle(tx, d); }), error::invalid_argument);
    EXPECT_FALSE(d.answered());
    rig.fill("news", 1);
    tx.accept(rig.session.open_receiver("news", {.snd_settle_mode = sender_settle_mode::settled})
                  .receive(10s));
    tx.commit();
}

TEST(EndedTransaction, LeavesNoMemoryBehind)
{
    node_rig rig;
    auto const connection = rig.container->connect(rig.url, {.audit = client::audit_mode::off});
    auto const session = connection.begin();
    auto const to = session.open_sender("q");
    auto const from = session.open_receiver("q");
    to.send("job");
    auto const heap_after_forwarding = [&](int count) {
        for (; count > 0; --count) {
            auto const tx = session.begin_transaction();
            auto const d = from.receive(10s);
            count % 2 == 0 ? tx.accept(d) : d.answer(tx.state(encoded_accepted));
            to.async_send("job", tx.posting(), asio::detached);
            tx.commit();
        }
        return heap_in_use();
    };
    // Buffers and each thread's allocator cache can grow at any time, but a leak shows in every
    // round.
    auto is_steady = false;
    for (int round = 0; round < 20 && !is_steady; ++round) {
        auto const before = heap_after_forwarding(10);
        is_steady = heap_after_forwarding(200) < before + 200 * 24UZ;
    }
    EXPECT_TRUE(is_steady);
}

// ---- streams in a transaction

TEST(FailedStream, AllowsTheCommitOnceACallHasReportedIt)
{
    for (auto const is_seen_by_write : {false, true}) {
        node_rig rig;
        auto const tx = rig.session.begin_transaction();
        rig.session.open_sender("q").send("other", tx.posting());
        auto const to = rig.session.open_sender("out");
        auto const stream = to.stream(tx.posting());
        to.close();
        EXPECT_TRUE(thrown_by(
            [&] { is_seen_by_write ? void(stream.write(octets("x"))) : void(stream.finish()); }));
        EXPECT_EQ(error_of(tx.async_commit(use_future)), error_code{});
    }
}

// ---- the end of the session, and several discharges

TEST(OpenTransaction, IsRolledBackBeforeItsSessionEndsOnlyWhereItWouldOutlastIt)
{
    for (auto const product : {standard, artemis, classic, broker_j}) {
        SCOPED_TRACE(product);
        scripted_broker broker{product};
        auto const first = broker.begin_transaction();
        auto const second = broker.begin_transaction();
        broker.begin_transaction().async_commit(asio::detached);  // It needs no rollback.
        broker.from.async_close(asio::detached);
        broker.seen_until("detach");
        broker.seen();
        broker.session.async_end(asio::detached);
        EXPECT_EQ(broker.seen(),
                  product == artemis || product == classic ? "rollback, rollback" : "");
        EXPECT_FALSE(first.active() || second.active());
    }
}

TEST(SecondDischarge, WaitsForTheFirstOnlyOnClassicAndIfOneOfThemHasOutcomes)
{
    for (auto const product : {standard, classic})
        for (auto const settling : {0, 1, 2}) {
            SCOPED_TRACE(testing::Message{} << product << ' ' << settling);
            scripted_broker broker{product};
            auto const first = broker.begin_transaction();
            auto const second = broker.begin_transaction();
            if (settling > 0)
                (settling == 1 ? first : second).accept(broker.receive());
            first.async_rollback(asio::detached);
            broker.seen_until("rollback");
            second.async_commit(asio::detached);
            auto const waits = product == classic && settling > 0;
            EXPECT_EQ(broker.seen(), waits ? "" : "commit");
            broker.answer_discharge();
            if (waits)
                broker.seen_until("commit");
        }
}

TEST(CancelledCommit, IsInDoubtAndItsAnswerStillDecidesTheHeldOutcomes)
{
    for (auto const succeeds : {false, true}) {
        scripted_broker broker{artemis};
        auto const tx = broker.begin_transaction();
        tx.reject(broker.receive());
        asio::cancellation_signal signal;
        auto committing = tx.async_commit(asio::bind_cancellation_slot(signal.slot(), use_future));
        broker.seen_until("commit");
        signal.emit(asio::cancellation_type::terminal);
        EXPECT_EQ(error_of(std::move(committing)), error::transaction_in_doubt);
        EXPECT_EQ(broker.seen(), "");
        broker.answer_discharge(succeeds ? delivery_state{accepted{}} : rejected{});
        EXPECT_EQ(broker.seen(), succeeds ? "0 rejected" : "0 failed");
    }
}

TEST(UndoneRejection, IsLoggedUnlikeAnUndoneRelease)
{
    for (auto const rejects : {false, true}) {
        testing::internal::CaptureStderr();
        {  // The container's end writes the rest of the log.
            scripted_broker broker{artemis};
            auto const tx = broker.begin_transaction();
            rejects ? tx.reject(broker.receive()) : tx.release(broker.receive());
            broker.from.async_close(asio::detached);
            broker.seen_until("detach");
            broker.synchronise();
        }
        EXPECT_EQ(testing::internal::GetCapturedStderr().contains("delivered again"), rejects);
    }
}

// ---- what a consumer and a dispatcher learn of a transaction

using client::detail::transaction_posts;
using client::detail::transaction_result;

struct TransactionProgress : testing::Test {
    void watch()
    {
        posts->when_discharge_requested([this] { told += "requested "; });
        posts->when_closed([this] { told += "closed "; });
        posts->when_over([this] { told += "over "; });
    }
    std::string news() { return std::exchange(told, {}); }

    std::shared_ptr<transaction_posts> posts = std::make_shared<transaction_posts>(nullptr);
    client::failure_ptr why = std::make_shared<client::failure>();
    std::string told;
};

TEST_F(TransactionProgress, OfACommitIsUndecidedUntilItsAnswer)
{
    watch();
    posts->request_discharge(true);
    posts->hold(true);
    EXPECT_EQ(news(), "requested ");
    posts->release();
    EXPECT_EQ(news(), "closed ");
    EXPECT_EQ(posts->result(), transaction_result::undecided);
    posts->on_concluded(true);
    EXPECT_EQ(news(), "over ");
    EXPECT_EQ(posts->result(), transaction_result::committed);
    watch();
    EXPECT_EQ(news(), "requested closed over ");
}

TEST_F(TransactionProgress, OfARollbackIsClosedWhileItStillWaits)
{
    watch();
    posts->request_discharge(false);
    EXPECT_EQ(posts->result(), transaction_result::failed);
    posts->hold(false);
    EXPECT_EQ(news(), "requested closed ");
    watch();
    EXPECT_EQ(news(), "requested closed ");
}

TEST_F(TransactionProgress, OfACommitThatIsNeverWrittenIsClosedWithItsEnd)
{
    watch();
    posts->request_discharge(true);
    posts->on_concluded(false);
    EXPECT_EQ(news(), "requested over closed ");
    watch();
    EXPECT_EQ(news(), "requested closed over ");
}

TEST_F(TransactionProgress, CountsAFailureThatIsUnseenWhenACommitIsAnnounced)
{
    auto unseen = posts->note_failure(why);
    EXPECT_FALSE(posts->failed());
    posts->on_commit();
    unseen = nullptr;
    EXPECT_EQ(posts->failed(), why);
}

TEST_F(TransactionProgress, CountsEvenASeenFailureOnceACommitIsAnnounced)
{
    posts->note_failure(why);
    posts->on_commit();
    EXPECT_FALSE(posts->failed());
    posts->note_failure(why);
    EXPECT_EQ(posts->failed(), why);
}

TEST_F(TransactionProgress, IgnoresASendThatFailsOnceTheCommitIsBeingWritten)
{
    posts->request_discharge(true);
    posts->hold(true);
    posts->begin_writing();
    posts->note_failure(why);
    posts->doom_for_send(why);
    EXPECT_FALSE(posts->failed());
}

}  // namespace
}  // namespace sluice::test::transaction_calls_test
