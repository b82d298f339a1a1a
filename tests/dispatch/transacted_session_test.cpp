// The calls of a transacted session pass their arguments on.
#include "support/node_rig.hpp"

#include <sluice/dispatch/transacted_session.hpp>

#include <gtest/gtest.h>

#include <latch>

namespace sluice::test::transacted_session_test {
namespace {

using namespace std::chrono_literals;

struct TransactedSessionCalls : testing::Test, node_rig {};

TEST_F(TransactedSessionCalls, NeedsAValidSession)
{
    EXPECT_EQ(get(in_background([] { dispatch::transacted_session{client::session{}}; })).code,
              error::invalid_argument);
}

TEST_F(TransactedSessionCalls, KeepsTheOptionsOfASend)
{
    dispatch::transacted_session const work{session};
    auto const options = work.posting({.tag = octets("mine")});
    EXPECT_EQ(text_of(options.tag), "mine");
    EXPECT_EQ(options.state, work.transaction().state({}));
}

TEST_F(TransactedSessionCalls, AppliesOnlyWhatEitherFormOfCommitFollows)
{
    dispatch::transacted_session work{session};
    auto const to = session.open_sender("out");
    to.send("undone", work.posting());
    work.rollback();
    to.send("first", work.posting());
    work.commit();
    EXPECT_EQ(length("out"), 1U);
    to.send("undone", work.posting());
    work.rollback(10s);
    to.send("second", work.posting());
    work.commit(10s);
    EXPECT_EQ(length("out"), 2U);
}

TEST_F(TransactedSessionCalls, WaitsForAListenerAsLongAsItsOptionsOrTheCallSay)
{
    for (auto const has_own_timeout : {false, true}) {
        std::latch entered{1};
        std::latch may_return{1};
        auto const own = connection.begin();
        dispatch::transacted_session work{own, {.timeout = has_own_timeout ? 60'000ms : 300ms}};
        auto const* const queue = has_own_timeout ? "first" : "second";
        fill(queue, 1);
        auto const consumer = work.incoming().register_consumer(
            own.open_receiver(queue, {.credit_window = 0}), {}, [&](client::delivery const&) {
                if (!entered.try_wait())
                    entered.count_down();
                may_return.wait();
            });
        work.incoming().start();
        entered.wait();
        EXPECT_EQ(
            get(in_background([&] { has_own_timeout ? work.commit(50ms) : work.commit(); })).code,
            error::timed_out);
        may_return.count_down();
        work.incoming().barrier(10s);
    }
}

}  // namespace
}  // namespace sluice::test::transacted_session_test
