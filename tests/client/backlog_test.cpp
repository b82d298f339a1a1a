// A poll or batch leaves no message that has arrived, wherever the client keeps it.
#include "support/node_rig.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <latch>
#include <numeric>

namespace sluice::test::backlog_test {
namespace {

using namespace std::chrono_literals;
using numbers = std::vector<int>;

constexpr int count = 300;
constexpr std::size_t message_size = 10'000;  // One frame; about a third of them fit the inbox.

numbers first(std::size_t size)
{
    numbers all(size);
    std::iota(all.begin(), all.end(), 0);
    return all;
}

numbers accept_each(std::vector<client::delivery> const& batch)
{
    numbers seen;
    for (auto const& d : batch) {
        seen.push_back(std::stoi(d.message().body_text().value()));
        d.accept();
    }
    return seen;
}

numbers poll_all(client::receiver const& from)
{
    std::vector<client::delivery> all;
    while (auto d = from.try_receive()) all.push_back(std::move(d));
    return accept_each(all);
}

/// The parameter is the size of the session's buffer.
struct Backlog : testing::TestWithParam<std::size_t>, node_rig {
    /// A receiver whose messages have all arrived.
    client::receiver backlogged(client::connection const& on, std::uint32_t inbox_max = 1024) const
    {
        client::send_pipeline const to{session.open_sender("q")};
        for (int i = 0; i < count; ++i) to.push(std::to_string(i) + std::string(message_size, ' '));
        EXPECT_TRUE(to.flush().failures.empty());
        client::receiver_options options;
        options.credit_window = count;
        options.inbox_max = inbox_max;
        auto const own = on.begin({.incoming_window = 1'000, .buffered_bytes_max = GetParam()});
        auto from = own.open_receiver("q", options);
        EXPECT_TRUE(eventually(
            [&] { return std::cmp_equal(own.counters().transfers_received, count); }, 20s));
        on.begin().end();
        return from;
    }
};

INSTANTIATE_TEST_SUITE_P(WithinTheSessionsBuffer, Backlog, testing::Values(std::size_t{8} << 20));
INSTANTIATE_TEST_SUITE_P(BeyondTheSessionsBuffer, Backlog, testing::Values(std::size_t{128} << 10));

TEST_P(Backlog, IsPolledToItsEnd)
{
    for (auto const inbox_max : {1024u, 1u}) {
        auto const from = backlogged(connection, inbox_max);
        ASSERT_EQ(poll_all(from), first(count));
        from.close();
    }
}

TEST_P(Backlog, FillsABatch)
{
    EXPECT_EQ(accept_each(backlogged(connection).receive_batch(count + 1, 20s)), first(count));
}

TEST_P(Backlog, StaysOutOfTheInboxUntilItIsAskedFor)
{
    auto const from = backlogged(connection, 10);
    EXPECT_EQ(from.counters().messages, 10u);
    EXPECT_EQ(accept_each(from.receive_batch(150, 0ms)), first(150));
    connection.begin().end();
    EXPECT_LE(from.counters().messages, 160u);
}

TEST_P(Backlog, IsEmptyWhenOneOfSeveralThreadsFindsNothing)
{
    auto const from = backlogged(connection, 2);
    std::vector<std::future<ended<numbers>>> threads(4);
    for (auto& thread : threads)
        thread = in_background([&] {
            auto seen = poll_all(from);
            EXPECT_THROW(from.receive(1ms), boost::system::system_error);
            return seen;
        });
    numbers all;
    for (auto& thread : threads) {
        auto const seen = get(thread).value.value();
        EXPECT_TRUE(std::ranges::is_sorted(seen));
        all.insert(all.end(), seen.begin(), seen.end());
    }
    std::ranges::sort(all);
    EXPECT_EQ(all, first(count));
}

TEST_P(Backlog, FillsOverlappingBatchesInTheOrderOfTheirCalls)
{
    for (auto const pause : {0us, 1us, 30us, 100us, 300us}) {
        auto const from = backlogged(connection, 8);
        std::vector<std::future<std::vector<client::delivery>>> batches(count / 10);
        for (auto& batch : batches) {
            batch = from.async_receive_batch(10, 5s, asio::use_future);
            std::this_thread::sleep_for(pause);  // The next call meets another stage of this one.
        }
        numbers all;
        for (auto& batch : batches)
            std::ranges::copy(accept_each(get(batch)), std::back_inserter(all));
        ASSERT_EQ(all, first(count)) << all.size() << " with a pause of " << pause.count();
        from.close();
    }
}

/// An application's own I/O thread.
class event_loop {
public:
    ~event_loop()
    {
        work_.reset();
        thread_.join();
    }
    auto executor() { return io_.get_executor(); }

private:
    asio::io_context io_;
    asio::executor_work_guard<asio::io_context::executor_type> work_{io_.get_executor()};
    std::thread thread_{[this] { io_.run(); }};
};

TEST_P(Backlog, IsTakenWholeInDirectMode)
{
    event_loop loop;
    client::container direct{client::container_options{.io_executor = loop.executor()}};
    auto const on = direct.connect(url);
    auto const expect_all = [&](char const* how, auto take) {
        auto const from = backlogged(on);
        EXPECT_EQ(take(from), first(count)) << how;
        from.close();
    };
    expect_all("polled on the I/O thread", [&](client::receiver const& from) {
        return get(asio::post(loop.executor(), asio::use_future([&] { return poll_all(from); })));
    });
    expect_all("polled on another thread", poll_all);
    expect_all("as a batch", [](client::receiver const& from) {
        return accept_each(get(from.async_receive_batch(count, 5s, asio::use_future)));
    });
    on.close();
}

TEST_P(Backlog, IsPolledInDirectModeWhileAHandlerWaitsForThePoller)
{
    std::latch has_begun{1};
    std::latch has_polled{1};
    event_loop loop;
    client::container direct{client::container_options{.io_executor = loop.executor()}};
    auto const on = direct.connect(url);
    auto const from = backlogged(on);
    auto const other = on.open_receiver("other");
    other.on_message([&](client::delivery const& d) {
        has_begun.count_down();
        has_polled.wait();
        d.accept();
    });
    fill("other", 1);
    has_begun.wait();
    EXPECT_EQ(poll_all(from), first(count));
    has_polled.count_down();
    on.close();
}

TEST(BacklogInDirectMode, APollNeverWaitsForTheExecutorsOwnThread)
{
    event_loop loop;
    client::container direct{client::container_options{.io_executor = loop.executor()}};
    scripted_peer peer;
    auto opening = in_background([&] {
        client::receiver_options options;
        options.inbox_max = 1;
        options.max_message_size = 2 * message_size;
        auto const on = direct.connect(peer.url());
        auto const own = on.begin({.incoming_window = 1'000, .buffered_bytes_max = 128 << 10});
        return std::pair{own, own.open_receiver("q", options)};
    });
    peer.open_connection();
    peer.begin_session();
    peer.attach_link();
    peer.skip_to<flow>();
    auto const opened = get(opening).value.value();
    // The last one is too large. Only the executor may end the link for that.
    for (std::uint32_t i = 0; i <= 30; ++i)
        peer.deliver(i, data_message(std::string((i < 30 ? 1 : 3) * message_size, 'x')));
    ASSERT_TRUE(eventually([&] { return opened.first.counters().transfers_received == 31; }));
    auto const fastest_miss = [&] {
        auto fastest = std::chrono::steady_clock::duration::max();
        for (int misses = 0; misses < 3;) {
            auto const start = std::chrono::steady_clock::now();
            if (auto const d = opened.second.try_receive()) {
                d.try_accept();
                continue;
            }
            fastest = std::min(fastest, std::chrono::steady_clock::now() - start);
            ++misses;
        }
        return fastest;
    };
    EXPECT_LT(asio::post(loop.executor(), asio::use_future(fastest_miss)).get(), 1s);
    peer.shut();
}

}  // namespace
}  // namespace sluice::test::backlog_test
