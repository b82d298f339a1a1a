// A channel's blocking calls need no thread of handler_executor, which their caller may occupy.
#include "backend_rig.hpp"

#include <boost/asio/io_context.hpp>

namespace sluice::channels::blocked_loop_test {
namespace {

using namespace std::chrono_literals;

struct ChannelOnABlockedLoop : backend_test {};  // NOLINT(readability-identifier-naming)

TEST_P(ChannelOnABlockedLoop, ServesEveryCall)
{
    boost::asio::io_context never_run;
    client::container blocked{{.handler_executor = never_run.get_executor()}};
    auto const on = connect_to(blocked, GetParam(), port());
    auto const c = sluice::channel<int>::open(on, "c", {.capacity = 4});
    for (auto const n : {1, 2, 3}) c.send(n);
    EXPECT_EQ(c.recv(), 1);
    c.recv_ack(20s).value().ack();
    c.close();
    EXPECT_EQ(c.recv(), 3);
    EXPECT_FALSE(c.recv());
    c.destroy();
}

INSTANTIATE_TEST_SUITE_P(, ChannelOnABlockedLoop, all_backends());

}  // namespace
}  // namespace sluice::channels::blocked_loop_test
