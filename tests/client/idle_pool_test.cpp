// What a pool of handler threads keeps while it has no work.
#include "client/threads/handler_pool.hpp"
#include "support/eventually.hpp"

#include <gtest/gtest.h>

#include <future>
#include <latch>
#include <thread>

namespace sluice::test::idle_pool_test {
namespace {

using namespace std::chrono_literals;
using client::detail::handler_pool;

// The system may refuse a new thread when the next message arrives.
TEST(IdlePool, KeepsItsLastThread)
{
    std::latch both_run{2};
    std::promise<void> ran;
    auto const done = ran.get_future();
    auto const pool = handler_pool::make(2, nullptr, {}, {}, 1ms);
    EXPECT_EQ(pool->threads(), 0U);
    for (int i = 0; i < 2; ++i) pool->get_executor().execute([&] { both_run.arrive_and_wait(); });
    both_run.wait();
    EXPECT_TRUE(eventually([&] { return pool->threads() < 2; }));
    std::this_thread::sleep_for(50ms);
    EXPECT_EQ(pool->threads(), 1U);
    pool->get_executor().execute([&] { ran.set_value(); });
    EXPECT_EQ(done.wait_for(20s), std::future_status::ready);
    pool->stop();
}

}  // namespace
}  // namespace sluice::test::idle_pool_test
