// A blocking close waits for the message handlers that are running.
#include "support/client_rig.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <functional>
#include <future>
#include <thread>

namespace sluice::test::close_and_handlers_test {
namespace {

using namespace std::chrono_literals;
using clock = std::chrono::steady_clock;

/// A listener whose handler runs `body` for the one message that a client sends to it.
struct served {
    explicit served(std::function<void()> work) : body{std::move(work)}
    {
        client::server_handlers handlers;
        handlers.on_connection = [this](client::connection_request asked) {
            connection = asked.accept();
        };
        handlers.on_link = [this](client::link_request asked) {
            session = asked.session();
            receiver = asked.accept_receiver();
            receiver.on_message([this](client::delivery const&) {
                entered.set_value();
                body();
                returned = true;
            });
        };
        listener = container.listen("127.0.0.1", 0, {}, handlers);
        sender = container.connect("amqp://" + listener.address()).open_sender("q");
        sender.send("x", {.settled = true});
        get(entered.get_future());
    }

    std::function<void()> body;
    std::promise<void> entered;
    std::atomic<bool> returned{false};
    client::container container;
    client::listener listener;
    client::connection connection;
    client::session session;
    client::receiver receiver;
    client::sender sender;
};

void expect_wait(std::function<void(served const&)> const& close)
{
    served const s{[] { std::this_thread::sleep_for(200ms); }};
    auto const began = clock::now();
    close(s);
    EXPECT_TRUE(s.returned || clock::now() - began >= 1s);
}

TEST(CloseAndHandlers, ClosingAReceiverWaits)
{
    expect_wait([](served const& s) { s.receiver.close(); });
}

TEST(CloseAndHandlers, EndingASessionWaits)
{
    expect_wait([](served const& s) { s.session.end(); });
}

TEST(CloseAndHandlers, ClosingAConnectionWaits)
{
    expect_wait([](served const& s) { s.connection.close(); });
}

TEST(CloseAndHandlers, StoppingAListenerWaits)
{
    expect_wait([](served const& s) { s.listener.stop(); });
}

TEST(CloseAndHandlers, AHandlerThatWaitsForTheCallerDoesNotDeadlockIt)
{
    std::promise<void> closed;
    served const s{[waiting = closed.get_future().share()] { waiting.wait_for(60s); }};
    s.receiver.close();
    EXPECT_FALSE(s.returned);
    closed.set_value();
    s.connection.close();
}

}  // namespace
}  // namespace sluice::test::close_and_handlers_test
