// A thread that waits for a result reads the socket itself. The tests hold the I/O thread to see
// it.
#ifdef __linux__

#include "io/buffer_watch.hpp"
#include "support/certificates.hpp"
#include "support/client_rig.hpp"
#include "support/held_thread.hpp"
#include "support/node_rig.hpp"
#include "support/seed.hpp"

#include <boost/asio/detached.hpp>
#include <gtest/gtest.h>

#include <functional>
#include <future>
#include <random>
#include <thread>
#include <vector>

namespace sluice::test::waiting_reader_test {
namespace {

using namespace std::chrono_literals;

/// One link in each direction between a client and a listener, over TCP or TLS.
struct WaitingReader : testing::TestWithParam<bool> {
    WaitingReader()
    {
        client::listener_options listening;
        client::connection_options connecting;
        connecting.timeout = 60s;  // The default needs a timer each second.
        if (GetParam()) {
            authority const ca;
            auto const id = ca.issue();
            listening.tls = {.cert_file = id.certificate, .key_file = id.key};
            connecting.tls.ca_file = ca.pem();
        }
        listener = server.listen("127.0.0.1", 0, listening,
                                 {.on_link = [this](auto const& r) { accept(r); }});
        connection =
            user.connect((GetParam() ? "amqps://" : "amqp://") + listener.address(), connecting);
        out = connection.open_sender("in");
        in = connection.open_receiver("out");
        servers_out = attached.get_future().get();
        out.send("sets the timer").or_throw();
    }
    void accept(client::link_request const& request)
    {
        if (request.target().address != "in")
            return attached.set_value(request.accept_sender());
        servers_in = request.accept_receiver();
        servers_in.on_message([](client::delivery const& d) { d.accept(); });
    }

    std::promise<client::sender> attached;
    client::receiver servers_in;
    client::container server;
    client::container user;
    client::listener listener;
    client::connection connection;
    client::sender out;
    client::receiver in;
    client::sender servers_out;
};

TEST_P(WaitingReader, ABlockedCallerReadsItsOutcome)
{
    held_thread held{user};
    held.wait_until_held();
    auto sent = in_background([&] { return out.send("m"); });
    EXPECT_EQ(sent.wait_for(10s), std::future_status::ready);
    held.go_on();
    EXPECT_TRUE(get(sent).value.value().accepted());
}

TEST_P(WaitingReader, AnIdleHandlerThreadReadsTheNextMessage)
{
    in.on_message([](client::delivery const& d) { d.accept(); });
    servers_out.send("starts a handler thread").or_throw();
    // A thread that has not become the leader yet, or has given up, tries after its next handler.
    auto read = false;
    for (int i = 0; i < 20 && !read; ++i) {
        held_thread held{user};
        held.wait_until_held();
        auto sent = servers_out.async_send("m", boost::asio::use_future);
        read = sent.wait_for(500ms) == std::future_status::ready;
        held.go_on();
        EXPECT_TRUE(sent.get().accepted());
    }
    EXPECT_TRUE(read);
    connection.close();
}

/// Whether `call` ever completes while the I/O thread of `owner` is held. One try can fail, because
/// a timer is due or no thread leads yet.
/// @param prepare queues the last work that the I/O thread does before it is held
bool completes_without_io_thread(
    client::container& owner, std::function<void()> const& call,
    std::function<void()> const& prepare = [] {})
{
    auto completed = false;
    for (int i = 0; i < 20 && !completed; ++i) {
        held_thread earlier{owner};
        earlier.wait_until_held();
        prepare();
        held_thread held{owner};
        earlier.go_on();
        held.wait_until_held();
        auto done = in_background(call);
        completed = done.wait_for(500ms * (1 + i / 10)) == std::future_status::ready;
        held.go_on();
        EXPECT_TRUE(get(done).value);
    }
    return completed;
}

TEST_P(WaitingReader, AdaptivePrefetchRenewsCreditWithoutTheIoThread)
{
    attached = {};
    client::receiver_options options;
    options.adaptive_prefetch = true;
    options.prefetch_max = 1;
    auto const from = connection.open_receiver("adaptive", options);
    auto const to = attached.get_future().get();
    from.on_message([](client::delivery const& d) { d.accept(); });
    EXPECT_TRUE(completes_without_io_thread(user, [&] {
        for (int i = 0; i < 3; ++i) to.send("m").or_throw();
    }));
    connection.close();
}

/// The control link is open, and the timer is set.
struct WaitingTransaction : testing::Test, node_rig {
    WaitingTransaction() { session.begin_transaction().rollback(); }

    client::sender to = session.open_sender("out");
    std::uint64_t committed = 0;
};

TEST_F(WaitingTransaction, BlockingCallsNeedNoIoThread)
{
    EXPECT_TRUE(completes_without_io_thread(*container, [&] {
        for (auto const commits : {true, false, true}) {
            auto const in = session.begin_transaction();
            to.send("m", in.posting()).or_throw();
            commits ? in.commit() : in.rollback();
        }
        committed += 2;
    }));
    EXPECT_EQ(length("out"), committed);
}

TEST_F(WaitingTransaction, TheThreadThatReadsTheLastOutcomeWritesTheCommit)
{
    auto in = session.begin_transaction();
    auto const send = [&] { to.async_send("m", in.posting(), boost::asio::detached); };
    auto const commit = [&] {
        in.commit();
        ++committed;
        in = session.begin_transaction();
    };
    EXPECT_TRUE(completes_without_io_thread(*container, commit, send));
    EXPECT_EQ(length("out"), committed);
}

TEST_F(WaitingTransaction, ACommittedAcceptLeavesNoWorkForTheIoThread)
{
    auto const from = session.open_receiver("out");
    EXPECT_TRUE(completes_without_io_thread(*container, [&] {
        for (int i = 0; i != 2; ++i) {
            to.send("m").or_throw();
            auto const in = session.begin_transaction();
            in.accept(from.receive());
            in.commit();
        }
    }));
    EXPECT_EQ(length("out"), 0u);
}

TEST_P(WaitingReader, AListenerThatHoldsMuchNeedsNoIoThreadBelowItsLimit)
{
    auto const unread = servers_in;
    unread.on_message({});
    out.send(message{bytes(1'000'000)}, {.settled = true});
    auto const to = connection.open_sender("in");
    EXPECT_TRUE(completes_without_io_thread(server, [&] {
        for (int i = 0; i < 3; ++i) to.send("m").or_throw();
    }));
    connection.close();
}

TEST(WaitingReaders, CountAgainstAListenersLimitsAndLeaveTheVerdictToTheIoThread)
{
    using verdict = io::buffer_watch::verdict;
    constexpr std::size_t mib = 1 << 20;
    io::buffer_account account{.connection_max = 4 * mib, .total_max = 6 * mib};
    io::buffer_watch first{account};
    io::buffer_watch second{account};
    EXPECT_TRUE(first.try_pass(3 * mib, 3 * mib));
    EXPECT_FALSE(second.try_pass(4 * mib, 4 * mib));
    EXPECT_EQ(second.check(4 * mib, 4 * mib, {}), verdict::total_exceeded);
    second.clear();
    EXPECT_TRUE(first.try_pass(0, 3 * mib));
    EXPECT_EQ(account.total, 0u);
    account.total_max = 100 * mib;
    EXPECT_FALSE(first.try_pass(4 * mib + 1, 8 * mib));
    EXPECT_EQ(first.check(4 * mib + 1, 8 * mib, {}), verdict::connection_exceeded);
}

TEST(BufferWatch, ClosesOnlyWhenTakingMessagesCannotHelp)
{
    using verdict = io::buffer_watch::verdict;
    constexpr std::size_t mib = 1 << 20;
    std::mt19937 random{test_seed()};
    io::buffer_account account{.connection_max = 4 * mib, .total_max = 6 * mib, .patience = 2s};
    struct peer {
        io::buffer_watch watch;
        std::uint64_t received = 0;
        std::size_t whole = 0;
        std::size_t unfinished = 0;
        bool is_paused = false;
    };
    std::vector<peer> peers(3, peer{io::buffer_watch{account}});
    for (io::clock_time now{0}; now < 10'000s; now += 1s) {
        auto& p = peers[random() % peers.size()];
        auto const reads = !p.is_paused;
        p.received += reads ? mib : 0;
        p.unfinished += reads ? mib : 0;
        if (reads && random() % 3 == 0)
            p.whole += std::exchange(p.unfinished, 0);
        if (random() % 5 == 0)
            p.whole = 0;
        auto const held = p.whole + p.unfinished;
        auto const result = p.watch.check(held, p.received, now, p.whole != 0);
        p.is_paused = result == verdict::pause;
        ASSERT_EQ(result == verdict::read,
                  held <= account.connection_max
                      && (held == 0 || account.total <= account.total_max));
        if (result == verdict::read || p.is_paused)
            continue;
        std::size_t unfinished = 0;
        for (auto const& each : peers) unfinished += each.unfinished;
        ASSERT_TRUE(p.unfinished > account.connection_max || unfinished > account.total_max);
        p.watch.clear();
        p.whole = p.unfinished = 0;
    }
}

TEST(WaitingReaders, DoNotReadBeyondAListenersLimit)
{
    std::vector<client::receiver> links;
    client::container server;
    client::container user;
    client::listener_options options;
    options.connection_buffered_max = 1'000'000;
    auto const on_link = [&](client::link_request const& request) {
        auto const is_read = request.target().address == "read";
        links.push_back(request.accept_receiver());
        if (is_read)
            links.back().on_message([](client::delivery const& d) { d.accept(); });
    };
    auto const listener = server.listen("127.0.0.1", 0, options, {.on_link = on_link});
    auto const connection = user.connect("amqp://" + listener.address());
    auto const unread = connection.open_sender("unread");
    auto const read = connection.open_sender("read");  // keeps a handler thread leading
    std::size_t taken = 0;
    auto flood = in_background([&] {
        for (; taken < 3'000'000; taken += 50'000) {
            unread.send(message{bytes(50'000)}, {.settled = true});
            read.send("m", {.timeout = 3s}).or_throw();
        }
    });
    EXPECT_TRUE(flood.get().code);
    listener.stop();
    EXPECT_GE(taken, 950'000u);
    EXPECT_LE(taken, 1'000'000u + 262'144 + 50'000);  // It is checked for each 256 KiB.
}

TEST_P(WaitingReader, WhatDoesNotFitIntoOneReadIsLeftToTheIoThread)
{
    for (std::size_t const size : {std::size_t{60'000}, std::size_t{5'000'000}, std::size_t{1}}) {
        auto received = in_background([&] { return in.receive(60s); });
        auto sent = servers_out.async_send(message{bytes(size)}, boost::asio::use_future);
        auto const d = get(received).value.value();
        EXPECT_EQ(std::get<data_body>(d.message().body).sections.at(0).size(), size);
        d.accept();
        EXPECT_TRUE(sent.get().accepted());
    }
}

INSTANTIATE_TEST_SUITE_P(Transports, WaitingReader, testing::Bool(),
                         [](auto const& p) { return p.param ? "Tls" : "Tcp"; });

TEST(WaitingReaders, LeaveACloseAndItsCallbacksToTheIoThread)
{
    std::promise<std::thread::id> decided_on;
    auto options = strict();
    options.reconnect.emplace().policy = [&](auto const&) {
        decided_on.set_value(std::this_thread::get_id());
        return std::optional<std::chrono::milliseconds>{};
    };
    client_rig rig{{}, options};
    auto const in = rig.receiver();
    rig.peer.expect<flow>();
    held_thread held{rig.container};
    held.wait_until_held();
    std::promise<std::thread::id> caller;
    auto received = in_background([&] {
        caller.set_value(std::this_thread::get_id());
        return in.receive();
    });
    rig.peer.send(close{.error = error_view{.condition = symbol{"amqp:connection:forced"}}});
    auto decision = decided_on.get_future();
    EXPECT_EQ(decision.wait_for(200ms), std::future_status::timeout);
    held.go_on();
    EXPECT_NE(get(decision), caller.get_future().get());
    EXPECT_EQ(get(received).code, error::connection_closed_by_peer);
}

TEST(WaitingReaders, DoNotHideTheEndOfTheStreamBehindAMessage)
{
    for (int round = 0; round < 20; ++round) {
        client_rig rig;
        auto const in = rig.receiver();
        rig.peer.expect<flow>();
        auto received = in_background([&] { return in.receive(); });
        auto const tag = octets("t");
        rig.peer.send(transfer{.handle = handle{0},
                               .delivery_id = delivery_number{0},
                               .delivery_tag = bytes_view{tag},
                               .message_format = 0,
                               .settled = true},
                      0, data_message("last"));
        rig.peer.shut();
        EXPECT_TRUE(get(received).value);
        EXPECT_EQ(get(in_background([&] { return in.receive(); })).code, error::connection_lost);
    }
}

}  // namespace
}  // namespace sluice::test::waiting_reader_test

#endif
