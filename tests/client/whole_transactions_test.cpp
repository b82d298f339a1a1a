// A transaction takes effect whole or not at all.
#include "support/held_thread.hpp"
#include "support/node_rig.hpp"

#include <boost/asio/bind_executor.hpp>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <latch>

namespace sluice::test::whole_transactions_test {
namespace {

using namespace std::chrono_literals;

/// A transaction with one good send. The queue `full` rejects every further message.
struct WholeTransaction : testing::Test, node_rig {
    WholeTransaction()
    {
        std::ignore = broker.declare("full", {.length_max = 1});
        fill("full", 1);
        full = session.open_sender("full");
        tx = session.begin_transaction();
        to.send("debit", tx.posting()).or_throw();
    }
    void await_outcomes() const
    {
        EXPECT_TRUE(eventually([&] { return full.outstanding() == 0; }));
        connection.begin().end();  // The turn that counted the outcome is over.
    }
    void expect_rollback()
    {
        EXPECT_EQ(get(in_background([&] { tx.commit(); })).code, error::transaction_rolled_back);
        EXPECT_TRUE(eventually([this] { return length("q") == 0; }));  // The rollback follows.
    }
    void expect_commit()
    {
        tx.commit();
        EXPECT_EQ(length("q"), 1u);
    }
    /// No completion handler of the session runs while the result exists.
    std::promise<void> hold_handlers() const
    {
        std::promise<void> hold;
        asio::post(session.get_executor(), [held = hold.get_future()] { held.wait(); });
        return hold;
    }

    client::sender to = session.open_sender("q");
    client::sender full;
    client::transaction tx;
};

void ignore(error_code, client::outcome const&) {}

TEST_F(WholeTransaction, RollsBackIfTheHandlerOfAFailedSendHasNotRun)
{
    auto const held = hold_handlers();
    full.async_send("credit", tx.posting(), ignore);
    await_outcomes();
    expect_rollback();
}

TEST_F(WholeTransaction, RollsBackIfTheFailureWaitsOnTheHandlersOwnExecutor)
{
    asio::io_context io;
    full.async_send("credit", tx.posting(), asio::bind_executor(io, ignore));
    await_outcomes();
    expect_rollback();
}

TEST_F(WholeTransaction, RollsBackIfASendWasRefusedAndItsHandlerHasNotRun)
{
    auto const held = hold_handlers();
    to.async_send("\xff", tx.posting(), ignore);
    expect_rollback();
}

TEST_F(WholeTransaction, RollsBackIfADetachedSendFailed)
{
    full.async_send("credit", tx.posting(), asio::detached);
    await_outcomes();
    expect_rollback();
}

TEST_F(WholeTransaction, RollsBackIfNoFlushHasReportedAFailure)
{
    client::send_pipeline const pipeline{full, {.send = tx.posting()}};
    pipeline.push("credit");
    await_outcomes();
    expect_rollback();
}

TEST_F(WholeTransaction, RollsBackIfAStreamFailedUnnoticed)
{
    auto const stream = full.stream(tx.posting());
    full.close();
    expect_rollback();
}

TEST_F(WholeTransaction, RollsBackAfterARejectionThatTheApplicationHasSeen)
{
    EXPECT_EQ(get(in_background([&] { full.send("credit", tx.posting()); })).code, error::rejected);
    expect_rollback();
}

TEST_F(WholeTransaction, RollsBackAfterARejectionThatASendHasReturned)
{
    EXPECT_TRUE(session.open_sender("full", any_outcome()).send("credit", tx.posting()).rejected());
    expect_rollback();
}

TEST_F(WholeTransaction, RollsBackAfterARejectionThatAFlushHasReported)
{
    client::send_pipeline const pipeline{full, {.send = tx.posting()}};
    pipeline.push("credit");
    EXPECT_EQ(pipeline.flush().failures.size(), 1u);
    expect_rollback();
}

TEST_F(WholeTransaction, RollsBackOrMovesIfAnErrorEndsTheSessionOfItsAccept)
{
    fill("in", 1);
    auto const other = connection.begin();
    auto const from = other.open_receiver("in");
    auto const d = from.receive(20s);
    auto const unrelated = other.begin_transaction();
    std::future<void> ended;
    all_at_once(*container, [&] {  // The end overtakes the accept.
        tx.accept(d);
        ended = other.async_end({.condition = "app:failed"}, asio::use_future);
    });
    ended.wait();
    auto const commit = get(in_background([&] { tx.commit(); })).code;
    connection.close();
    EXPECT_EQ(length("q"), commit ? 0u : 1u);
    EXPECT_EQ(length("in"), commit ? 1u : 0u);
}

TEST_F(WholeTransaction, CommitsAfterTheApplicationHasSeenThatASendNeverWentOut)
{
    EXPECT_EQ(get(in_background([&] { to.send("\xff", tx.posting()); })).code,
              error::invalid_argument);
    std::latch seen{1};
    to.async_send("\xff", tx.posting(),
                  [&](error_code, client::outcome const&) { seen.count_down(); });
    seen.wait();
    auto const aborted = to.stream(tx.posting());
    aborted.abort();
    expect_commit();
}

// Sessions take turns to write, and the attach uses up the turn of the stream's session.
TEST_F(WholeTransaction, CommitsAfterTheAbortOfAStreamOnAnotherSession)
{
    auto const bystander = session.begin_transaction();
    auto const other = connection.begin();
    auto const stream = other.open_sender("q").stream(tx.posting());
    stream.write(octets("the first half"));
    for (int i = 0; i < 2; ++i) connection.begin().end();
    std::future<void> commit;
    all_at_once(*container, [&] {
        stream.abort();
        other.async_open_sender("q", asio::detached);
        commit = tx.async_commit(asio::use_future);
    });
    EXPECT_NO_THROW(commit.get());
    EXPECT_EQ(length("q"), 1u);
    EXPECT_NO_THROW(bystander.commit());
}

TEST_F(WholeTransaction, KeepsTheLinkOfAReceiverWhoseLastHandleIsGone)
{
    auto from = prefetched("in", 1);
    auto const detached = from.detached();
    tx.accept(from.receive());
    from = {};
    for (int i = 0; i < 2; ++i) connection.begin().end();
    EXPECT_FALSE(detached.try_next());
    expect_commit();
    EXPECT_TRUE(detached.next(10s));
    EXPECT_EQ(length("in"), 0u);
}

TEST_F(WholeTransaction, DoesNotHoldUpTheStopOfAReceiver)
{
    auto const from = prefetched("in", 1);
    tx.accept(from.receive());
    get(from.async_stop(60s, asio::use_future));
    expect_commit();
    EXPECT_EQ(length("in"), 0u);
}

TEST_F(WholeTransaction, LeavesAReceiverOfAnotherSessionOpenWhenItsSessionEnds)
{
    auto const from = prefetched("in", 2);
    auto const other = connection.begin();
    auto const unfinished = other.begin_transaction();
    std::array const held{from.receive(), from.receive()};
    std::future<void> ending;
    all_at_once(*container, [&] {  // Sessions take turns to write a frame.
        unfinished.accept(held[0]);
        unfinished.release(held[1]);
        ending = other.async_end(asio::use_future);
    });
    get(ending);
    from.receive(10s).accept();
    from.receive(10s).accept();
    EXPECT_FALSE(from.error());
}

TEST_F(WholeTransaction, CommitsBehindTheEncodedOutcomesOfAnotherSession)
{
    auto const from = prefetched("in", 6);
    auto const returning = connection.begin().begin_transaction();
    std::vector<client::delivery> held(6);
    std::ranges::generate(held, [&] { return from.receive(); });
    std::future<void> committing;
    all_at_once(*container, [&] {  // Sessions take turns to write a frame.
        for (auto const i : {0U, 2U, 4U})
            held[i].answer(returning.state(encoded(delivery_state{released{}})));
        committing = returning.async_commit(asio::use_future);
    });
    get(committing);
    for (auto i = 0; i < 3; ++i) from.receive(10s).accept();
    EXPECT_FALSE(from.error());
}

}  // namespace
}  // namespace sluice::test::whole_transactions_test
