// What is specific to channels on Redis. tests/channel/ runs the common behaviour on it as well.
#include "support/certificates.hpp"
#include "support/chaos_proxy.hpp"
#include "support/recorded_log.hpp"
#include "support/redis_server.hpp"

#include <sluice/channel/select.hpp>
#include <sluice/redis/connection.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_future.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <future>
#include <numeric>
#include <regex>

namespace sluice::redis::connection_test {
namespace {

using namespace std::chrono_literals;
using boost::asio::use_future;
using channels::errc;
using numbers = channel<int>;
using testing::HasSubstr;

/// The configuration that docs/guides/channels-redis.md recommends.
constexpr char const* durable = "appendonly yes\nappendfsync always\naof-load-truncated no";

/// Also checks that the text does not reveal the password of these tests.
testing::AssertionResult fails(std::function<void()> const& call, std::error_code code,
                               std::string const& part = {})
{
    try {
        call();
    } catch (boost::system::system_error const& e) {
        std::string const text = e.what();
        return testing::AssertionResult{e.code() == code && text.find(part) != text.npos
                                        && text.find("hush") == text.npos}
               << text;
    }
    return testing::AssertionFailure() << "it succeeded";
}

void await(std::function<bool()> const& condition)
{
    while (!condition()) std::this_thread::sleep_for(2ms);
}

struct Redis : testing::Test {  // NOLINT(readability-identifier-naming)
    std::optional<test::redis_server> server;
    std::optional<test::redis_server> replica;
    std::optional<test::chaos_proxy> proxy;
    test::recorded_log log;
    client::container container{client::container_options{.log = log.sink()}};

    void SetUp() override
    {
        if (test::redis_server::program().empty())
            GTEST_SKIP() << test::needs_redis;
        server.emplace();
    }
    numbers open(channels::options const& o = {.capacity = 4}, std::string const& suffix = {})
    {
        return numbers::open(connect(container, server->url() + suffix), "c", o);
    }
    std::string url_with(std::string const& credentials) const
    {
        return "redis://" + credentials + "@127.0.0.1:" + std::to_string(server->port());
    }
    connection connect_through_proxy()
    {
        return connect(container, "redis://127.0.0.1:" + std::to_string(proxy->port()));
    }
    /// A kill can interrupt a write, so the restart follows the documented procedure.
    void crash_and_recover()
    {
        server->kill();
        server->repair_append_only_file();
        server->start();
    }
    /// Leaves value 1 in the append-only file of a stopped server, and value 2 half written.
    void crash_while_writing()
    {
        auto const link = connect(container, server->url());
        auto const c = numbers::open(link, "c", {.capacity = 4});
        c.send(1);
        c.send(2);
        server->kill();
        server->tear_append_only_file(20);  // after the XADD, before the EXEC
        link.close();
    }
    void add_replica()
    {
        replica.emplace("replicaof 127.0.0.1 " + std::to_string(server->port()));
        server->command("SET synced 1\nWAIT 1 0\nDEL synced\nWAIT 1 0");
    }
};

TEST_F(Redis, ASignalAfterASuccessfulConnectLeavesTheConnectionOpen)
{
    namespace asio = boost::asio;
    asio::io_context io;
    asio::cancellation_signal signal;
    client::error_code result;
    connection made;
    auto const keep = [&](client::error_code code, connection c) {
        result = code;
        made = std::move(c);
    };
    async_connect(container, server->url(), {},
                  asio::bind_cancellation_slot(signal.slot(), asio::bind_executor(io, keep)));
    open().send(1);  // The first connect almost always succeeds meanwhile.
    signal.emit(asio::cancellation_type::terminal);
    io.run();
    if (result) {
        EXPECT_EQ(result, make_error_code(error::operation_aborted));
    } else {
        EXPECT_NO_THROW(made.ping());
    }
}

TEST_F(Redis, AcknowledgedValuesSurviveAKillWithAppendfsyncAlways)
{
    server.emplace(durable);
    auto const c = open({.capacity = 1000});
    std::vector<int> all(600);
    std::iota(all.begin(), all.end(), 0);
    std::deque<std::future<void>> sent;
    for (auto const v : all) sent.push_back(c.async_send(v, use_future));
    sent[100].wait();
    crash_and_recover();
    for (auto& s : sent) s.get();
    c.close();
    crash_and_recover();
    auto const later = open({.create = false});
    EXPECT_EQ(later.recv_batch(1000), all);
    EXPECT_EQ(later.recv(), std::nullopt);
}

TEST_F(Redis, AHalfWrittenSendStaysOutWithTheRecommendedConfiguration)
{
    server.emplace(durable);
    crash_while_writing();
    EXPECT_THROW(server->start(), std::runtime_error);
    crash_and_recover();
    auto const c = open();
    c.send(3);
    crash_and_recover();
    EXPECT_EQ(c.recv_batch(4), (std::vector{1, 3}));
}

TEST_F(Redis, AServerThatLoadsAHalfWrittenSendLosesNoConfirmedOne)
{
    server.emplace("appendonly yes\nappendfsync always");
    crash_while_writing();
    server->start();
    auto const c = open();
    c.send(3);
    server->kill();
    server->start();  // most versions now replay the half-written transaction
    EXPECT_THAT(c.recv_batch(4), testing::AnyOf(std::vector{1, 2, 3}, std::vector{1, 3}));
}

TEST_F(Redis, AHeldValueCanBeAcknowledgedAfterAReconnect)
{
    auto const c = open();
    c.send(1);
    auto held = c.recv_ack();
    server->command("SCRIPT FLUSH\nCLIENT KILL TYPE normal");
    held->ack();
    EXPECT_EQ(c.size(), 0U);
}

TEST_F(Redis, SendsWhoseRepliesAreLostAreStoredOnceAndInOrder)
{
    proxy.emplace(server->port(), test::chaos_plan{.octets_min = 8'000, .octets_max = 16'000});
    for (auto const capacity : {0U, 8U}) {
        auto const in = open({.capacity = capacity});
        proxy->set_faults(false);
        auto const out = numbers::open(connect_through_proxy(), "c", {.capacity = capacity});
        std::deque<std::future<void>> sent;
        for (int i = 0; i < 150; ++i) sent.push_back(out.async_send(i, use_future));
        for (int i = 0; i < 150; ++i) {
            ASSERT_EQ(in.recv(), i);
            proxy->set_faults(i > 30);  // by then the server has the scripts, which are large
            if (i % 20 == 0)
                proxy->reset_all();
        }
        proxy->set_faults(false);
        for (auto& s : sent) s.get();
        EXPECT_FALSE(in.try_recv());
        in.destroy();
    }
}

TEST_F(Redis, SendsThatTimeOutWhileRepliesAreLostDoNotFollowLaterOnes)
{
    proxy.emplace(server->port(), test::chaos_plan{.octets_min = 8'000, .octets_max = 16'000});
    for (auto const capacity : {0U, 1U}) {
        auto const in = open({.capacity = capacity});
        proxy->set_faults(false);
        auto const out = numbers::open(connect_through_proxy(), "c", {.capacity = capacity});
        for (int i = 0; i < 120; i += 3) {
            auto first = out.async_send(i, use_future);
            auto const hasty = out.async_send(i + 1, i % 4 * 1ms, use_future);
            auto last = out.async_send(i + 2, use_future);
            ASSERT_EQ(in.recv(), i);
            auto const next = in.recv();
            ASSERT_EQ(next == i + 1 ? in.recv() : next, i + 2);
            proxy->set_faults(i > 30);  // by then the server has the scripts, which are large
            if (i % 15 == 0)
                proxy->reset_all();
            first.get();
            hasty.wait();
            last.get();
        }
        EXPECT_FALSE(in.try_recv());
        in.destroy();
    }
}

TEST_F(Redis, ASendAndACloseThatNoReplicaConfirmsHaveAnUnknownOutcome)
{
    add_replica();
    auto const c = open({.capacity = 4}, "?replica_timeout_ms=50");
    replica->signal(SIGSTOP);
    EXPECT_TRUE(fails([&] { c.send(1); }, error::outcome_unknown, "0 of 1 replicas"));
    open({.capacity = 4}, "?wait_for_replicas=false").send(2);
    EXPECT_TRUE(fails([&] { c.close(); }, error::outcome_unknown));
    EXPECT_EQ(c.recv_batch(4), (std::vector{1, 2}));
}

TEST_F(Redis, ARetriedSendIsStoredOnceAndStillWaitsForTheReplica)
{
    add_replica();
    auto const c = open({.capacity = 4}, "?replica_timeout_ms=100000");
    replica->signal(SIGSTOP);
    auto sent = c.async_send(1, use_future);
    auto const waits = [&] { return server->statistic("\nblocked_clients:") == 1; };
    await(waits);
    server->command("CLIENT KILL TYPE normal");
    await(waits);
    EXPECT_EQ(sent.wait_for(0s), std::future_status::timeout);
    replica->signal(SIGCONT);
    sent.get();
    EXPECT_EQ(replica->command("XLEN sluice:{c}:values:c"), ":1");
    EXPECT_TRUE(fails([&] { connect(container, replica->url()); }, errc::server_error, "replica"));
}

TEST_F(Redis, ASendSucceedsWhenTheReplicaThatItWaitsForLeaves)
{
    add_replica();
    auto const c = open({.capacity = 4}, "?replica_timeout_ms=100000");
    replica->signal(SIGSTOP);
    auto sent = c.async_send(1, use_future);
    await([&] { return server->statistic("\nblocked_clients:") == 1; });
    replica->kill();
    ASSERT_EQ(sent.wait_for(60s), std::future_status::ready);
    sent.get();
}

TEST_F(Redis, AServerWithReplicasAndWithoutWaitIsReportedAtOnce)
{
    server.emplace("rename-command WAIT \"\"");
    replica.emplace("replicaof 127.0.0.1 " + std::to_string(server->port()));
    await([&] {
        return server->command("INFO replication").find("state=online") != std::string::npos;
    });
    EXPECT_TRUE(fails([&] { open(); }, errc::server_error, "wait_for_replicas=false"));
    open({.capacity = 4}, "?wait_for_replicas=false").send(1);
}

TEST_F(Redis, CallsWaitWhileTheServerTakesNoMoreClients)
{
    for (auto const& url : {url_with(test::redis_login), server->url()}) {
        auto const link = connect(container, url);
        auto const c = numbers::open(link, "c", {.capacity = 4});
        auto got = c.async_recv(use_future);
        test::loopback_socket admin;
        ASSERT_TRUE(admin.connect(server->port()));
        auto const ask = [&](std::string const& lines) {
            return admin.exchange(lines + "\r\nPING\r\n", "+PONG\r\n");
        };
        ask("CONFIG RESETSTAT\nCONFIG SET maxclients 1\nCLIENT KILL TYPE normal");
        await([&] {
            return got.wait_for(0s) == std::future_status::ready
                   || std::regex_search(ask("INFO stats"),
                                        std::regex{"rejected_connections:([4-9]|\\d\\d)"});
        });
        ask("CONFIG SET maxclients 100");
        open().send(1);
        EXPECT_EQ(got.get(), 1);
        link.close();
    }
}

TEST_F(Redis, AWaiterThatIgnoresItsNotificationLosesItsTurn)
{
    // A paused client: it is subscribed and first in line, but never runs a script.
    std::string const paused = "00000000000000aa";
    test::loopback_socket subscriber;
    ASSERT_TRUE(subscriber.connect(server->port()));
    subscriber.exchange("SSUBSCRIBE sluice:{c}:wake:" + paused + "\r\n", ":1\r\n");
    for (auto const capacity : {0U, 4U}) {
        auto const out = open({.capacity = capacity}, "?poll_interval_ms=3600000");
        auto const in = open({.capacity = capacity}, "?poll_interval_ms=3600000");
        server->command("HSET sluice:{c}:meta:c h:" + paused + " \"1 -\" receivers \"" + paused
                        + ":1 \"");
        auto first = out.async_send(0, use_future);  // Its notification goes to the paused client.
        await([&] { return out.size() + out.state().waiting_senders == 1; });
        EXPECT_EQ(in.recv(), 0);
        first.get();
        for (int i = 1; i <= 5; ++i) {
            auto got = in.async_recv(use_future);
            await([&] { return out.state().waiting_receivers == 2; });
            auto sent = out.async_send(i, use_future);
            ASSERT_EQ(got.wait_for(7s), std::future_status::ready) << "it waited for a poll";
            sent.get();
        }
        out.destroy();
    }
}

TEST_F(Redis, ABatchThatExceedsTheServersReplyLimitArrivesInParts)
{
    server->command("CONFIG SET client-output-buffer-limit \"normal 1mb 0 0\"");
    auto const c = channel<std::string>::open(connect(container, server->url()), "c",
                                              {.capacity = 1000, .tries_max = 1});
    for (int i = 0; i < 300; ++i) c.send(std::string(20'000, 'x'));
    c.close();
    std::size_t count = 0;
    while (auto const got = c.recv_batch(1000).size()) count += got;
    EXPECT_EQ(count, 300U);
}

TEST_F(Redis, AValueAboveTheServersReplyLimitIsKeptAndFailsTheReceive)
{
    auto const c = channel<std::string>::open(connect(container, server->url()), "c",
                                              {.capacity = 1, .tries_max = 1});
    c.send(std::string(2'000'000, 'x'));
    server->command("CONFIG SET client-output-buffer-limit \"normal 1mb 0 0\"");
    EXPECT_TRUE(fails([&] { c.recv(); }, errc::limit, "client-output-buffer-limit"));
    server->command("CONFIG SET client-output-buffer-limit \"normal 0 0 0\"");
    EXPECT_EQ(c.recv().value().size(), 2'000'000U);
}

TEST_F(Redis, AValueThatUsesUpItsTriesIsLoggedAndOutlivesItsChannel)
{
    auto const c = open({.capacity = 4, .tries_max = 1});
    c.send(1);
    c.send(2);
    c.recv_ack()->fail();
    c.recv_ack()->reject("unwanted");
    EXPECT_THAT(log.wait_for("used up its tries"), HasSubstr("c.dead"));
    c.destroy();
    EXPECT_EQ(server->command("XLEN sluice:{c}:dead:c.dead"), ":2");
}

TEST_F(Redis, AValueWhoseLastTryExpiresIsLoggedByTheClientThatNoticesIt)
{
    auto const c =
        open({.capacity = 4, .visibility_timeout = 50ms, .tries_max = 1, .dead_letter = "late"});
    c.send(1);
    c.close();
    auto const held = c.recv_ack();
    EXPECT_EQ(c.recv(20s), std::nullopt);
    EXPECT_THAT(log.wait_for("used up its tries"), HasSubstr("sluice:{c}:dead:late"));
}

TEST_F(Redis, AMinimumOfReplicasAppliesWhenNoneIsOnline)
{
    auto const c = open({.capacity = 4}, "?replicas_min=1&replica_timeout_ms=20");
    EXPECT_TRUE(fails([&] { c.send(1); }, error::outcome_unknown, "0 of 1 replicas"));
}

TEST_F(Redis, CallsWaitWhileTheServerIsReadOnly)
{
    auto const c = open();
    test::loopback_socket unused;
    server->command("REPLICAOF 127.0.0.1 " + std::to_string(unused.reserve()));
    auto sent = c.async_send(1, use_future);
    await([&] {
        return server->statistic("errorstat_READONLY:count=")
                   + server->statistic("errorstat_NOSCRIPT:count=")
               > 1;
    });
    server->command("REPLICAOF NO ONE");
    sent.get();
    EXPECT_EQ(c.recv_batch(4), std::vector{1});
}

TEST_F(Redis, CallsWaitWhileASnapshotFails)
{
    auto const c = open({.capacity = 4}, "?poll_interval_ms=10");
    auto value = c.async_recv(use_future);
    auto const snapshot = server->write_file("dump.rdb", "");
    std::filesystem::remove(snapshot);
    std::filesystem::create_directory(snapshot);  // The server cannot replace it.
    server->command("CONFIG SET save \"3600 1\"\r\nBGSAVE");
    await([&] { return server->statistic("errorstat_MISCONF:count=") >= 2; });
    auto sent = c.async_send(1, use_future);
    std::filesystem::remove(snapshot);
    server->command("SAVE");
    sent.get();
    EXPECT_EQ(value.get(), 1);
}

TEST_F(Redis, AWaitingRendezvousSendIsUploadedAndStoredOnce)
{
    auto const c =
        channel<std::string>::open(connect(container, server->url() + "?poll_interval_ms=10"), "c");
    std::string const large(1'000'000, 'x');
    auto sent = c.async_send(large, use_future);
    await(
        [&] { return server->command("HKEYS sluice:{c}:meta:c").find("o:") != std::string::npos; });
    server->command("CONFIG RESETSTAT");
    await([&] { return server->statistic("cmdstat_evalsha:calls=") >= 5; });
    EXPECT_LT(server->statistic("total_net_input_bytes:"), 1e6);
    EXPECT_EQ(server->statistic("cmdstat_hset:calls="), 0);
    EXPECT_TRUE(c.recv() == large);
    sent.get();
}

TEST_F(Redis, AnOfferThatAnotherClientHasRemovedIsMadeAgain)
{
    auto const c = open({}, "?poll_interval_ms=10");
    auto sent = c.async_send(7, use_future);
    std::string fields;
    await([&] {
        return (fields = server->command("HKEYS sluice:{c}:meta:c")).find("o:") != fields.npos;
    });
    EXPECT_EQ(server->command("HDEL sluice:{c}:meta:c " + fields.substr(fields.find("o:"), 18)),
              ":1");
    EXPECT_EQ(open({}).recv(), 7);
    sent.get();
}

TEST_F(Redis, ASweepOfManyHoldersTakesFewCommandsAndFindsTheLostOne)
{
    auto const link = connect(container, server->url(), {.poll_interval = 1h});
    channels::options const o{.capacity = 100, .visibility_timeout = 1h};
    std::vector<channels::received<int>> held;
    for (int i = 0; i < 60; ++i) {
        auto const worker = numbers::open(link, "c", o);
        worker.send(i);
        held.push_back(*worker.recv_ack());
    }
    auto const c = open(o);
    server->command("HDEL sluice:{c}:meta:c swept\r\nCONFIG RESETSTAT");
    EXPECT_FALSE(c.try_recv());
    EXPECT_LT(server->statistic("total_commands_processed:"), 30);
    c.send(60);
    server->command("XREADGROUP GROUP sluice 0123456789abcdef STREAMS sluice:{c}:values:c >");
    EXPECT_EQ(c.recv(), 60);
}

TEST_F(Redis, AKeptChannelThatHasLostOneKeyCountsAsExpired)
{
    for (std::string const key : {"meta", "values"}) {
        auto const kept = open({.capacity = 4, .keep_closed = 1h});
        kept.close();
        kept.stop();
        server->command("DEL sluice:{c}:" + key + ":c");
        auto const fresh = open({.capacity = 1});
        EXPECT_TRUE(fresh.try_send(1));
        fresh.destroy();
    }
}

TEST_F(Redis, OpenReplacesAClosedChannelThatOnlyForgottenHandlesKeep)
{
    auto const old = open();
    server->command("HSET sluice:{c}:meta:c h:0123456789abcdef \"1 -\"");
    old.close();
    old.stop();
    auto const late = open();
    EXPECT_TRUE(late.state().closed);
    late.stop();
    server->command("HSET sluice:{c}:meta:c h:0123456789abcdef \"1 - 1000\"");
    EXPECT_TRUE(open().try_send(1));
}

TEST_F(Redis, CallsWaitWhileTheServerIsLoading)
{
    server.emplace(
        "key-load-delay 20000\nloading-process-events-interval-bytes 1024\nrdbcompression no");
    auto const c = open();
    for (int i = 0; i < 50; ++i) server->command("SETRANGE " + std::to_string(i) + " 2000 x");
    server->command("SAVE");
    server->kill();
    auto sent = c.async_send(1, use_future);
    server->start();
    sent.get();
    EXPECT_EQ(c.recv(), 1);
}

TEST_F(Redis, AServerOutOfMemoryRefusesSendsAndCanBeDrained)
{
    auto const c = open();
    c.send(1);
    server->command("CONFIG SET maxmemory 1");
    EXPECT_TRUE(fails([&] { c.send(2); }, errc::limit, "maxmemory"));
    // Some versions refuse the subscription of this consumer. It must not be taken for lost.
    auto const consumer = open();
    auto held = consumer.recv_ack();
    EXPECT_EQ(c.state().unacknowledged, 1U);
    held->ack();
    auto next = consumer.async_recv(use_future);
    server->command("CONFIG SET maxmemory 0");
    c.send(2);
    EXPECT_EQ(next.get(), 2);
    c.send(3);
    EXPECT_EQ(c.recv(), 3);
}

TEST_F(Redis, AValueAboveTheServersLimitFailsAlone)
{
    server->command("CONFIG SET client-query-buffer-limit 1mb");
    auto const c =
        channel<std::string>::open(connect(container, server->url()), "c", {.capacity = 1});
    EXPECT_TRUE(fails([&] { c.send(std::string(2'000'000, 'x')); }, errc::limit, "buffer-limit"));
    c.send("");
    EXPECT_EQ(c.recv(), "");
}

TEST_F(Redis, ReadsLayoutVersionOne)
{
    std::ostringstream commands;
    commands << std::ifstream{"tests/compat/redis/layout-1.txt"}.rdbuf();
    server->command(commands.str());
    auto const on = connect(container, server->url());
    auto const jobs =
        numbers::open(on, "{shop}jobs", {.capacity = 4, .tries_max = 3, .dead_letter = "failed"});
    ASSERT_EQ(jobs.size(), 3U);
    for (auto const& expected : {std::pair{10, 1U}, std::pair{20, 2U}, std::pair{30, 0U}}) {
        auto v = jobs.recv_ack();
        EXPECT_EQ(std::pair(**v, v->tries()), expected);
        v->reject("done");
    }
    EXPECT_EQ(jobs.recv(), std::nullopt);
    EXPECT_EQ(server->command("XLEN sluice:{shop}:dead:failed"), ":4");
    EXPECT_EQ(numbers::open(on, "meet").try_recv().value, 42);
    EXPECT_EQ(server->command("HGET sluice:{meet}:meta:meet s:00000000000000cc"), "$3\r\n 7 ");
}

TEST_F(Redis, ForeignAndNewerDataIsReportedAndLeftUnchanged)
{
    for (auto const& [setup, text] :
         {std::pair{"HSET sluice:{c}:meta:c version 2", "layout version 2"},
          {"SET sluice:{c}:meta:c x", "holds a string"},
          {"HSET sluice:{c}:meta:c a b", "not a channel"},
          {"LPUSH sluice:{c}:values:c x", "holds a list"},
          {"XADD sluice:{c}:values:c * a b", "is missing"},
          {"SADD sluice:{c}:dead:d x", "holds a set"}}) {
        server->command(std::string{"FLUSHALL\n"} + setup);
        auto const writes = server->statistic("rdb_changes_since_last_save:");
        EXPECT_TRUE(fails([&] { open({.dead_letter = "d"}); }, errc::incompatible_data, text));
        EXPECT_EQ(server->statistic("rdb_changes_since_last_save:"), writes) << setup;
    }
}

TEST_F(Redis, AnOpenHandleNoticesChangedOrDeletedKeys)
{
    for (auto const& [change, code] :
         {std::pair{"HSET sluice:{c}:meta:c version 2", errc::incompatible_data},
          {"DEL sluice:{c}:values:c", errc::incompatible_data},
          {"FLUSHALL", errc::channel_destroyed}}) {
        auto const c = open();
        server->command(change);
        EXPECT_TRUE(fails([&] { c.send(1); }, code)) << change;
        EXPECT_EQ(server->command("XLEN sluice:{c}:values:c"), ":0");
        server->command("FLUSHALL");
    }
}

TEST_F(Redis, AnyNameWorksAndAnUnusedChannelLeavesNoKeys)
{
    auto const on = connect(container, server->url() + "/3");
    for (auto const* const name : {"a b\r\n", "']] --", "{}", "}{", "{x}y", "%d", "caf\xc3\xa9"}) {
        auto const c = numbers::open(on, name, {.capacity = 1, .dead_letter = name});
        c.send(1);
        EXPECT_GE(server->statistic("db3:keys="), 3);
        EXPECT_EQ(c.recv(), 1);
    }
    on.close();
    await([&] { return server->statistic("db3:keys=") == 0; });
}

TEST_F(Redis, TheEndOfTheContainerDeliversAcknowledgementsAndEndsCalls)
{
    numbers c;
    std::future<std::optional<int>> waiting;
    {
        client::container brief;
        c = numbers::open(async_connect(brief, server->url(), use_future).get(), "c",
                          {.capacity = 100, .async_ack = true, .async_ack_delay = 1h});
        c.send(1);
        c.recv();
        waiting = c.async_recv(use_future);
    }
    EXPECT_TRUE(fails([&] { waiting.get(); }, error::operation_aborted));
    EXPECT_EQ(server->command("DBSIZE"), ":0");
}

TEST_F(Redis, AnUnreachableServerIsNamed)
{
    auto const c = open({.capacity = 4}, "?give_up_after_ms=20");
    auto const port = std::to_string(server->port());
    server->signal(SIGSTOP);
    EXPECT_TRUE(fails([&] { open({}, "?timeout_ms=50"); }, error::timed_out, port));
    server->kill();
    EXPECT_TRUE(fails([&] { connect(container, url_with(":hush")); }, error::connect_failed, port));
    EXPECT_THAT([&] { c.recv(); }, testing::ThrowsMessage<std::runtime_error>(HasSubstr(port)));
}

TEST_F(Redis, InvalidUrlsAndUnusedTlsOptionsAreRefused)
{
    auto const good = url_with("u:hush");
    for (auto const& url : {good + "/jobs", good + "?hush=1", good + "?replicas_min=-1", good + ",",
                            good.substr(8), url_with("u:1/hush"), url_with("u:hush%")})
        EXPECT_TRUE(fails([&] { connect(container, url); }, error::invalid_url)) << url;
    EXPECT_TRUE(fails([&] { connect(container, good, {.tls = {.ca_file = "ca.pem"}}); },
                      error::invalid_argument, "rediss://"));
    EXPECT_TRUE(fails([&] { open({}, "?timeout_ms=0"); }, error::invalid_argument, "positive"));
    EXPECT_TRUE(fails([&] { open({}, "/99"); }, errc::server_error, "out of range"));
}

TEST_F(Redis, LogsInWithTheDocumentedPermissions)
{
    server->command(
        "ACL SETUSER app on >hush@ ~sluice:{c}* &sluice:* +@connection +@scripting +@stream +@hash "
        "+@pubsub "
        "-@dangerous +info +time +type +unlink +cluster|slots\nCONFIG SET requirepass hush");
    EXPECT_TRUE(fails([&] { open(); }, errc::not_allowed, "requires a password"));
    EXPECT_TRUE(fails([&] { connect(container, url_with("app:hush")); }, errc::not_allowed,
                      "wrong user or password"));
    connect(container, url_with(":hush")).ping();
    auto const on = connect(container, url_with("app:hush%40"));
    EXPECT_TRUE(fails([&] { numbers::open(on, "other"); }, errc::not_allowed));
    auto const c = numbers::open(on, "c", {.capacity = 1, .dead_letter = "d"});
    c.send(1);
    c.recv_ack()->fail();
    EXPECT_EQ(c.recv(), 1);
    c.destroy();
}

TEST_F(Redis, TheDocumentedPermissionsCoverEveryCommandOfEveryScript)
{
    auto const text_of = [](std::filesystem::path const& file) {
        std::ostringstream out;
        out << std::ifstream{file}.rdbuf();
        return out.str();
    };
    EXPECT_THAT(text_of("docs/guides/channels-redis.md"),
                HasSubstr(std::string{">PASSWORD "} + test::redis_permissions + "\n"));
    std::regex const command{"call\\('([A-Z]+)'(?:, '([A-Z]+)')?"};
    std::string all;
    for (auto const& script : std::filesystem::directory_iterator{"src/redis/scripts"})
        all += text_of(script.path());
    int count = 0;
    for (std::sregex_iterator at{all.begin(), all.end(), command}, end; at != end; ++at, ++count) {
        auto const name = at->str(1) + (at->str(2).empty() ? "" : " " + at->str(2));
        // The server checks the number of arguments before the permission.
        std::string arguments, reply;
        for (int i = 0; i < 8 && !reply.starts_with("+OK"); ++i, arguments += " sluice:x")
            reply = server->command("ACL DRYRUN channels " + name + arguments + "\nPING");
        EXPECT_THAT(reply, testing::StartsWith("+OK")) << name;
    }
    EXPECT_GT(count, 50);
}

TEST_F(Redis, ADenialInsideAScriptIsNotAllowed)
{
    auto const c =
        numbers::open(connect(container, url_with(test::redis_login)), "c", {.capacity = 1});
    c.send(1);
    server->command("ACL SETUSER channels -xreadgroup");
    EXPECT_TRUE(fails([&] { c.recv(); }, errc::not_allowed));
}

TEST_F(Redis, ANodeThatIsReportedByAddressMayHaveACertificateForTheNameInTheUrl)
{
    test::authority const ca;
    auto const identity = ca.issue({.names = "DNS:localhost"});
    test::loopback_socket bus, reservation;
    auto const port = std::to_string(reservation.reserve());
    server.emplace("cluster-enabled yes\ncluster-announce-ip 127.0.0.1\ncluster-port "
                   + std::to_string(bus.reserve()));
    server->command("CLUSTER ADDSLOTSRANGE 0 16383");
    ASSERT_EQ(server->command("CONFIG SET tls-auth-clients no tls-cert-file "
                              + server->write_file("cert", identity.certificate) + " tls-key-file "
                              + server->write_file("key", identity.key) + " tls-ca-cert-file "
                              + server->write_file("ca", ca.pem()) + " tls-port " + port
                              + " cluster-announce-port " + port + " cluster-announce-tls-port "
                              + port),
              "+OK");
    options const o{.tls = {.ca_file = ca.pem()}};
    auto const c =
        numbers::open(connect(container, "rediss://localhost:" + port, o), "c", {.capacity = 1});
    c.send(1);
    EXPECT_EQ(c.recv(), 1);
    EXPECT_TRUE(fails([&] { connect(container, "rediss://127.0.0.1:" + port, o); },
                      error::tls_verify_failed));
}

TEST_F(Redis, UsesMutualTlsAndVerifiesTheServer)
{
    test::authority const ca;
    auto const identity = ca.issue();
    test::loopback_socket reservation;
    auto const port = std::to_string(reservation.reserve());
    ASSERT_EQ(server->command("CONFIG SET tls-cert-file "
                              + server->write_file("cert", identity.certificate) + " tls-key-file "
                              + server->write_file("key", identity.key) + " tls-ca-cert-file "
                              + server->write_file("ca", ca.pem()) + " tls-port " + port),
              "+OK");
    auto const url = "rediss://127.0.0.1:" + port;
    EXPECT_TRUE(fails([&] { connect(container, url); }, error::tls_verify_failed));
    options const o{
        .tls = {.ca_file = ca.pem(), .cert_file = identity.certificate, .key_file = identity.key}};
    auto const c = channel<std::string>::open(connect(container, url, o), "c", {.capacity = 1});
    std::string const large(8'000'000, 'x');
    c.send(large);
    EXPECT_TRUE(c.recv() == large);
}

TEST_F(Redis, ASelectInAClusterNeedsOneHashTag)
{
    test::loopback_socket bus;
    server.emplace("cluster-enabled yes\ncluster-port " + std::to_string(bus.reserve()));
    server->command("CLUSTER ADDSLOTSRANGE 0 16383");
    auto const on = connect(container, server->url());
    auto const named = [&](char const* name) { return numbers::open(on, name, {.capacity = 1}); };
    EXPECT_EQ(select(on_recv(named("{shop}a")), on_send(named("{shop}b"), 1)).wait().index, 1U);
    EXPECT_TRUE(fails([&] { select(on_recv(named("a")), on_send(named("}{"), 1)).wait(); },
                      errc::other_connection, "common hash tag"));
}

TEST_F(Redis, ASelectOverTwoConnectionsSaysWhatToDo)
{
    EXPECT_TRUE(fails([&] { select(on_recv(open()), on_recv(open())).wait(); },
                      errc::other_connection, "same connection"));
}

}  // namespace
}  // namespace sluice::redis::connection_test
