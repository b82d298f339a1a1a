// The signal mask of each thread that runs the application's code.
#ifndef _WIN32

#include "support/node_rig.hpp"

#include <sluice/dispatch/dispatcher.hpp>
#include <sluice/net/tcp.hpp>

#include <gtest/gtest.h>
#include <spawn.h>
#include <sys/wait.h>

#include <array>
#include <csignal>

namespace sluice::test::signal_masks_test {
namespace {

std::string blocked_here()
{
    sigset_t mask;
    ::pthread_sigmask(SIG_BLOCK, nullptr, &mask);
    std::string names;
    for (auto const& [signal, name] : {std::pair{SIGTERM, "T"}, {SIGUSR1, "1"}, {SIGUSR2, "2"}})
        names += sigismember(&mask, signal) == 1 ? name : "";
    return names;
}

/// Makes the calling thread block only one signal.
class blocking_only {
public:
    explicit blocking_only(int signal)
    {
        sigset_t mask;
        sigemptyset(&mask);
        sigaddset(&mask, signal);
        ::pthread_sigmask(SIG_SETMASK, &mask, &before_);
    }
    blocking_only(blocking_only const&) = delete;
    blocking_only& operator=(blocking_only const&) = delete;
    ~blocking_only() { ::pthread_sigmask(SIG_SETMASK, &before_, nullptr); }

private:
    sigset_t before_{};
};

/// Objects are constructed with SIGUSR1 blocked, and used with SIGUSR2 blocked.
struct SignalMasks : testing::TestWithParam<bool> {
    void note() { seen.set_value(blocked_here()); }
    void expect_noted() { EXPECT_EQ(get(seen.get_future()), GetParam() ? "T12" : "1"); }

    std::promise<std::string> seen;
    blocking_only const at_construction{SIGUSR1};
    node::node guarded{{.check_password = [this](auto, auto) { return note(), true; },
                        .block_signals = GetParam()}};
    node_rig rig{{.block_signals = GetParam()}};
    blocking_only const in_use{SIGUSR2};
};

TEST_P(SignalMasks, OfAHandler)
{
    asio::post(rig.session.get_executor(), [this] { note(); });
    expect_noted();
}

TEST_P(SignalMasks, OfAFuturesFunction)
{
    asio::post(asio::use_future).get();  // Asio's own threads start with another mask.
    get(rig.connection.async_sleep(std::chrono::milliseconds{1},
                                   asio::use_future([this](client::error_code) { note(); })));
    expect_noted();
}

TEST_P(SignalMasks, OfAConsumer)
{
    rig.fill("q", 1);
    auto const consumer = rig.connection.consume("q", [this](client::delivery const&) { note(); });
    expect_noted();
}

TEST_P(SignalMasks, OfADispatcher)
{
    rig.fill("q", 1);
    client::receiver_options manual;
    manual.credit_window = 0;
    dispatch::dispatcher dispatcher{rig.session};
    dispatcher.register_consumer(rig.session.open_receiver("q", manual), {},
                                 [this](client::delivery const&) { note(); });
    dispatcher.start();
    expect_noted();
}

TEST_P(SignalMasks, OfAConnector)
{
    client::connection_options options;
    options.connector = [this](auto const& on, auto const& host, auto port, auto done) {
        note();
        return net::connect_tcp(on, host, port, {}, std::move(done));
    };
    rig.container->connect(rig.url, options).close();
    expect_noted();
}

TEST_P(SignalMasks, OfATokenCallback)
{
    node::node open{{.check_password = [](auto, auto) { return true; }}};
    client::connection_options options;
    options.user = "ann";
    options.token = [this] { return note(), std::string{"token"}; };
    auto const port = std::to_string(open.listen("127.0.0.1", 0).value());
    rig.container->connect("amqp://127.0.0.1:" + port, options).close();
    expect_noted();
}

TEST_P(SignalMasks, OfANodesCallback)
{
    auto const port = std::to_string(guarded.listen("127.0.0.1", 0).value());
    rig.container->connect("amqp://ann:secret@127.0.0.1:" + port).close();
    expect_noted();
}

INSTANTIATE_TEST_SUITE_P(BlockSignals, SignalMasks, testing::Bool());

TEST(SignalMasksOfChildren, LetSigtermEndAHandlersChild)
{
    blocking_only const mask{SIGUSR1};
    client::container container{client::container_options{.block_signals = false}};
    auto const spawn = [] {
        std::string program = "sleep";
        std::string seconds = "5";
        std::array<char*, 3> const arguments{program.data(), seconds.data(), nullptr};
        std::array<char*, 1> const environment{};
        pid_t child = 0;
        auto const failed =
            ::posix_spawnp(&child, "sleep", nullptr, nullptr, arguments.data(), environment.data());
        return failed == 0 ? child : 0;
    };
    auto const child =
        get(asio::post(container.get_executor(), std::packaged_task<pid_t()>{spawn}));
    ASSERT_GT(child, 0);
    ::kill(child, SIGTERM);
    int status = 0;
    ASSERT_EQ(::waitpid(child, &status, 0), child);
    EXPECT_TRUE(WIFSIGNALED(status));
}

}  // namespace
}  // namespace sluice::test::signal_masks_test

#endif
