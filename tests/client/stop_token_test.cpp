// A stop request cancels a blocking call.
#include "support/node_rig.hpp"

#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>
#include <sluice/client/send_pipeline.hpp>

#include <gtest/gtest.h>

namespace sluice::test::stop_token_test {
namespace {

using namespace std::chrono_literals;

/// Runs `call` on a worker, and stops the worker once `started` has returned.
error_code stopped(std::function<void(std::stop_token)> const& call,
                   std::function<void()> const& started)
{
    error_code result;
    std::jthread worker{[&](std::stop_token const& stop) {
        try {
            call(stop);
        } catch (boost::system::system_error const& e) {
            result = e.code();
        }
    }};
    started();
    worker.request_stop();
    worker.join();
    return result;
}

TEST(StopToken, EndsAReceiveAndLosesNoMessage)
{
    node_rig rig;
    auto const from = rig.session.open_receiver("q");
    auto const pause = [] { std::this_thread::sleep_for(20ms); };
    EXPECT_EQ(stopped([&](auto stop) { from.receive(stop); }, pause), error::operation_aborted);
    EXPECT_EQ(stopped([&](auto stop) { from.receive_batch(5, 1h, stop); }, pause),
              error::operation_aborted);
    rig.fill("q", 1);
    EXPECT_EQ(from.receive(10s, std::stop_token{}).message().body_text(), "0");
}

TEST(StopToken, ThatIsStoppedAlreadyFailsACallWithoutEffect)
{
    node_rig rig;
    auto const from = rig.prefetched("q", 1);
    auto const to = rig.session.open_sender("q");
    std::stop_source source;
    source.request_stop();
    EXPECT_THROW(from.receive(source.get_token()), boost::system::system_error);
    EXPECT_THROW(to.send("x", source.get_token()), boost::system::system_error);
    EXPECT_TRUE(from.try_receive());
    EXPECT_TRUE(to.send("x", {}).accepted());
    EXPECT_EQ(to.counters().accepted, 1u);
}

TEST(StopToken, UntilStoppedServesACallThatHasNoOverloadForIt)
{
    client_rig rig;
    auto const sleep = [&](std::stop_token const& stop) {
        client::until_stopped const token{stop};
        rig.connection.async_sleep(1h, token);
    };
    EXPECT_EQ(stopped(sleep, [] { std::this_thread::sleep_for(20ms); }), error::operation_aborted);
}

TEST(StopToken, WithdrawsASendThatWaitsForCredit)
{
    client_rig rig;
    auto const to = rig.sender();
    EXPECT_EQ(stopped([&](auto stop) { to.send(message{"withdrawn"}, stop); },
                      [&] { EXPECT_TRUE(eventually([&] { return to.outstanding() == 1; })); }),
              error::operation_aborted);
    rig.peer.grant(2, 0);
    to.async_send(client::encoded_message{octets("next")}, asio::detached);
    EXPECT_EQ(text_of(rig.peer.skip_to<transfer>().payload), "next");
}

TEST(StopToken, LeavesTheOutcomeOfAWrittenSendUnknown)
{
    client_rig rig;
    auto const to = rig.sender(1);
    EXPECT_EQ(stopped([&](auto stop) { to.send("x", {.timeout = 1h}, stop); },
                      [&] { rig.peer.skip_to<transfer>(); }),
              error::outcome_unknown);
}

TEST(StopToken, EndsAPipelinesWaitAndLosesNoResult)
{
    client_rig rig;
    client::send_pipeline const pipeline{rig.sender(1), {.messages_max = 1}};
    EXPECT_EQ(stopped([&](auto stop) { pipeline.push("x", stop); },
                      [&] { rig.peer.skip_to<transfer>(); }),
              error::operation_aborted);
    EXPECT_EQ(stopped([&](auto stop) { std::ignore = pipeline.flush(stop); }, [] {}),
              error::operation_aborted);
    rig.peer.shut();
    EXPECT_EQ(pipeline.flush(std::stop_token{}).failures.size(), 1u);
}

TEST(StopToken, EndsABeginOfATransaction)
{
    client_rig rig;
    EXPECT_EQ(stopped([&](auto stop) { (void)rig.session.begin_transaction(stop); },
                      [&] { rig.peer.skip_to<attach>(); }),
              error::operation_aborted);
}

TEST(StopToken, ThatIsStoppedAlreadyLeavesATransactionOpen)
{
    node_rig rig;
    auto const tx = rig.session.begin_transaction(std::stop_token{});
    auto const to = rig.session.open_sender("q");
    to.send("x", tx.posting()).or_throw();
    std::stop_source source;
    source.request_stop();
    EXPECT_THROW(tx.rollback(source.get_token()), boost::system::system_error);
    EXPECT_THROW(tx.commit(source.get_token()), boost::system::system_error);
    tx.commit(std::stop_token{});
    EXPECT_EQ(rig.length("q"), 1u);
}

TEST(StopToken, EndsARequest)
{
    node_rig rig;
    auto const asking = client::requester::open(rig.session, "nobody");
    EXPECT_EQ(
        stopped([&](auto stop) { asking.request(message{"tea"}, stop); },
                [&] { EXPECT_TRUE(eventually([&] { return asking.counters().waiting == 1; })); }),
        error::operation_aborted);
    EXPECT_EQ(asking.counters().waiting, 0u);
}

TEST(StopToken, EndsAnOpenAndDetachesItsLink)
{
    using open = std::function<void(client::session const&, std::stop_token)>;
    auto const echo = [](message const& m) { return m; };
    for (auto const &call : std::vector<open>{
             [](auto const& on, auto stop) { on.open_sender("q", stop); },
             [](auto const& on, auto stop) {
                 on.open_receiver(client::queue_address("q"), {}, stop);
             },
             [](auto const& on, auto stop) { client::requester::open(on, "q", {}, stop); },
             [&](auto const& on, auto stop) {
                 (void)client::responder::open(on, "q", echo, {}, stop);
             }}) {
        client_rig rig;
        EXPECT_EQ(stopped([&](auto stop) { call(rig.session, stop); },
                          [&] { rig.peer.skip_to<attach>(); }),
                  error::operation_aborted);
        EXPECT_TRUE(rig.peer.skip_to<detach>()->closed);
    }
}

TEST(StopToken, EndsAConnectAndABegin)
{
    client_rig rig;
    auto const await_begin = [&] { rig.peer.skip_to<begin>(); };
    EXPECT_EQ(stopped([&](auto stop) { rig.connection.begin({}, stop); }, await_begin),
              error::operation_aborted);
    EXPECT_EQ(stopped([&](auto stop) { rig.connection.open_sender("q", stop); }, await_begin),
              error::operation_aborted);
    scripted_peer silent;
    EXPECT_EQ(stopped([&](auto stop) { rig.container.connect(silent.url(), stop); },
                      [&] { silent.accept(); }),
              error::operation_aborted);
}

}  // namespace
}  // namespace sluice::test::stop_token_test
