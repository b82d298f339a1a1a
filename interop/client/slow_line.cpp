// Sends that take longer than the default timeout. Runs under interop/with-broker.
#include "support/chaos_proxy.hpp"

#include <sluice/client/client.hpp>

#include <boost/asio/use_future.hpp>
#include <gtest/gtest.h>

#include <cstdlib>
#include <future>
#include <string>
#include <vector>

namespace sluice::test::slow_line {
namespace {

using boost::asio::use_future;

// Each connection needs at least 36 s, and mostly waits, so all run at once.
TEST(SlowLine, OnlyATimeoutThatWasSetEndsASendThatProgresses)
{
    // NOLINTNEXTLINE(concurrency-mt-unsafe): nothing changes the environment
    auto const* const port = std::getenv("BROKER_PORT");
    ASSERT_NE(port, nullptr) << "use with-broker";
    chaos_proxy line{static_cast<std::uint16_t>(std::stoi(port)), {.bytes_per_second = 250'000}};
    client::container container;
    auto const open = [&](client::sender_options const& options = {}) {
        return container.connect("amqp://guest:guest@127.0.0.1:" + std::to_string(line.port()))
            .open_sender("q", options);
    };
    std::string const large(std::size_t{9'000'000}, 'x');
    client::sender_options timed;
    timed.timeout = client::default_timeout;

    auto one = open().async_send(large, use_future);
    auto limited = open(timed).async_send(large, use_future);
    auto const to = open();
    std::vector<std::future<client::outcome>> many(90);
    for (auto& send : many) send = to.async_send(large.substr(0, 100'000), use_future);

    EXPECT_THROW(limited.get(), boost::system::system_error);
    EXPECT_TRUE(one.get().accepted());
    for (auto& send : many) EXPECT_TRUE(send.get().accepted());
}

}  // namespace
}  // namespace sluice::test::slow_line
