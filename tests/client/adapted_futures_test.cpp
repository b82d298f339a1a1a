// Futures behind an adapter complete on the container's own threads.
#include "support/node_rig.hpp"

#include <boost/asio/use_future.hpp>
#include <gtest/gtest.h>

#include <stdexcept>

namespace sluice::test::adapted_futures_test {
namespace {

auto sleep_on(client::connection const& connection, std::chrono::milliseconds delay)
{
    return connection.async_sleep(delay,
                                  asio::use_future([](client::error_code code) { return code; }));
}

TEST(AdaptedFutures, TheOnlyHandlerThreadMayWaitForOne)
{
    node_rig const rig{{.handler_threads_max = 1}};
    auto const wait = [&] {
        return sleep_on(rig.connection, std::chrono::milliseconds{1})
            .wait_for(std::chrono::seconds{20});
    };
    EXPECT_EQ(asio::post(rig.connection.get_executor(), asio::use_future(wait)).get(),
              std::future_status::ready);
}

TEST(AdaptedFutures, GetAnErrorDuringAndAfterTheContainersEnd)
{
    node_rig rig;
    auto pending = sleep_on(rig.connection, std::chrono::hours{1});
    rig.container.reset();
    EXPECT_EQ(get(std::move(pending)), error::operation_aborted);
    EXPECT_EQ(get(sleep_on(rig.connection, std::chrono::hours{1})), error::operation_aborted);
}

TEST(AdaptedFutures, GetTheExceptionOfTheirFunction)
{
    node_rig const rig;
    auto const fail = [](client::error_code /*code*/) { throw std::range_error{"mine"}; };
    EXPECT_THROW(
        get(rig.connection.async_sleep(std::chrono::milliseconds{1}, asio::use_future(fail))),
        std::range_error);
}

}  // namespace
}  // namespace sluice::test::adapted_futures_test
