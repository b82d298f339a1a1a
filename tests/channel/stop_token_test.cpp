// A stop request cancels a blocking call on a channel.
#include "backend_rig.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

namespace sluice::channels::stop_token_test {
namespace {

using namespace std::chrono_literals;
using numbers = sluice::channel<int>;
using stoppable_call = std::function<void(std::stop_token const&)>;

struct ChannelStopToken : two_connections {
    /// Stops `call` once it waits at the server.
    static client::error_code stopped(numbers const& on, stoppable_call const& call)
    {
        client::error_code result;
        std::jthread worker{
            [&](std::stop_token const& stop) { result = error_of([&] { call(stop); }); }};
        for (auto s = on.state(); s.waiting_senders + s.waiting_receivers == 0; s = on.state())
            std::this_thread::yield();
        worker.request_stop();
        worker.join();
        return result;
    }
};

TEST_P(ChannelStopToken, WithdrawsACallThatWaits)
{
    auto const c = numbers::open(left, "c", {.capacity = 0});
    for (auto const& call : std::vector<stoppable_call>{
             [&](auto const& stop) { c.send(1, stop); },
             [&](auto const& stop) { c.send(1, 1h, stop); },
             [&](auto const& stop) { c.recv(stop); }, [&](auto const& stop) { c.recv(1h, stop); },
             [&](auto const& stop) { c.recv_batch(2, stop); },
             [&](auto const& stop) { c.recv_batch(2, 1h, stop); },
             [&](auto const& stop) { c.recv_ack(stop); },
             [&](auto const& stop) { c.recv_ack(1h, stop); },
             [&](auto const& stop) { sluice::select(on_recv(c)).wait(stop); },
             [&](auto const& stop) {
                 sluice::select(on_recv(c))(sluice::client::until_stopped{stop});
             },
             [&](auto const& stop) {
                 sluice::select(std::vector<any_case>{on_send(c, 1)})(
                     sluice::client::until_stopped{stop});
             },
             [&](auto const& stop) {
                 sluice::select(std::vector<any_case>{on_send(c, 1)}).wait(stop);
             }}) {
        EXPECT_EQ(stopped(c, call), error::operation_aborted);
        EXPECT_FALSE(c.try_recv());
        EXPECT_FALSE(c.try_send(2));
    }
}

TEST_P(ChannelStopToken, ThatIsStoppedAlreadyFailsACallWithoutEffect)
{
    auto const c = numbers::open(left, "c", {.capacity = 3});
    c.send(1);
    c.send(2);
    auto first = c.recv_ack();
    if (!first)
        FAIL();
    std::stop_source source;
    source.request_stop();
    for (auto const& call : std::vector<stoppable_call>{
             [&](auto const& stop) { numbers::open(left, "d", {}, stop); },
             [&](auto const& stop) { std::ignore = c.try_send(3, stop); },
             [&](auto const& stop) { c.try_recv(stop); }, [&](auto const& stop) { c.size(stop); },
             [&](auto const& stop) { c.close(stop); }, [&](auto const& stop) { c.stop(stop); },
             [&](auto const& stop) { c.destroy(stop); },
             [&](auto const& stop) { first->ack(stop); },
             [&](auto const& stop) { first->release(stop); },
             [&](auto const& stop) { first->fail(stop); },
             [&](auto const& stop) { first->reject("no", stop); }})
        EXPECT_EQ(error_of([&] { call(source.get_token()); }), error::operation_aborted);
    std::stop_token const never_stopped;
    first->ack(never_stopped);
    c.send(4, never_stopped);
    EXPECT_EQ(c.recv_batch(3, never_stopped), (std::vector{2, 4}));
}

#ifdef SLUICE_HAVE_REDIS
TEST(ChannelStopTokenOfRedis, EndsAConnect)
{
    client::container container;
    std::stop_source source;
    boost::asio::io_context io;
    boost::asio::ip::tcp::acceptor silent{io, {boost::asio::ip::address_v4::loopback(), 0}};
    auto const url = "redis://127.0.0.1:" + std::to_string(silent.local_endpoint().port());
    auto result = std::async(std::launch::async, [&] {
        return error_of([&] { redis::connect(container, url, {}, source.get_token()); });
    });
    auto const accepted = silent.accept();
    source.request_stop();
    EXPECT_EQ(result.get(), error::operation_aborted);
}
#endif

INSTANTIATE_TEST_SUITE_P(, ChannelStopToken, all_backends());

}  // namespace
}  // namespace sluice::channels::stop_token_test
