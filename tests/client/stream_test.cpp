// Streamed messages, both ways.
#include "support/client_rig.hpp"
#include "support/heap.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/use_future.hpp>
#include <gtest/gtest.h>

#include <condition_variable>
#include <mutex>
#include <thread>

namespace sluice::test::stream_test {
namespace {

using client::outcome;

TEST(Stream, PartsGoOutAsTheyCome)
{
    client_rig rig;
    auto const sender = rig.sender(1);
    auto stream = sender.stream();
    get(in_background([&] { stream.write_data(octets("ab")); }));
    auto const first = rig.peer.skip_to<transfer>();
    EXPECT_TRUE(first->more);
    get(in_background([&] { stream.write_data(octets("cd")); }));
    auto call = in_background([&] { return stream.finish(); });
    bytes all{first.payload.begin(), first.payload.end()};
    while (true) {
        auto const t = rig.peer.skip_to<transfer>();
        all.insert(all.end(), t.payload.begin(), t.payload.end());
        if (!t->more)
            break;
    }
    message_view m;
    ASSERT_FALSE(decode(all, m));
    EXPECT_EQ(m.body_sections, 2u);
    EXPECT_EQ(text_of(m.data(1)), "cd");
    rig.peer.settle(0, 0);
    EXPECT_TRUE(get(call).value->accepted());
    EXPECT_EQ(get(in_background([&] { stream.write(octets("x")); })).code, error::invalid_state);
}

// An empty view has a null pointer, which UBSan reports if it reaches memcpy.
TEST(Stream, EmptyWritesAreAllowed)
{
    client_rig rig;
    auto const sender = rig.sender();
    auto const stream = sender.stream();
    EXPECT_EQ(stream.write(bytes_view{}), 0u);
    EXPECT_EQ(stream.write_data(bytes_view{}), 0u);
    rig.peer.grant(1, 0);
    auto const sent = rig.peer.skip_to<transfer>();
    message_view m;
    ASSERT_FALSE(decode(sent.payload, m));
    ASSERT_EQ(m.body_sections, 1u);
    EXPECT_TRUE(m.data(0).empty());
}

TEST(Stream, AFullBufferHoldsTheWriterBack)
{
    client_rig rig;
    auto const sender = rig.sender();
    auto stream = sender.stream({}, 1024);
    get(in_background([&] { return stream.write(bytes(1024)); }));
    auto waiting = in_background([&] { return stream.write(bytes(3000)); });
    EXPECT_NE(waiting.wait_for(std::chrono::milliseconds{50}), std::future_status::ready);
    rig.peer.grant(1, 0);
    EXPECT_EQ(get(waiting).value, 3000u);
    auto call = in_background([&] { return stream.finish(); });
    std::size_t size = 0;
    while (true) {
        auto const t = rig.peer.skip_to<transfer>();
        size += t.payload.size();
        if (!t->more)
            break;
    }
    EXPECT_EQ(size, 4024u);
    rig.peer.settle(0, 0);
    EXPECT_TRUE(get(call).value);
}

TEST(Stream, AWriterGetsTheRoomOfEachFrameAlthoughThePeerTakesNoMore)
{
    constexpr std::size_t buffer = 1U << 20;
    client_rig rig;
    auto const sender = rig.sender();
    auto stream = sender.stream({}, buffer);
    auto waiting = in_background([&] { return stream.write(bytes(buffer + 100)); });
    EXPECT_NE(waiting.wait_for(std::chrono::milliseconds{50}), std::future_status::ready);
    rig.peer.grant(1, 0, 1);  // a session window of one frame
    EXPECT_EQ(get(waiting).value, buffer + 100);
    rig.peer.shut();
}

// The moment is short: it takes writers that get in each other's way, and many tries.
TEST(Stream, WhatIsWrittenJustAsTheBufferRunsDryGoesOut)
{
    constexpr int writers = 3;
    constexpr int rounds = 10'000;
    client_rig rig;
    auto const sender = rig.sender(1);
    auto const stream = sender.stream();
    std::mutex mutex;  // std::barrier can hang with MinGW
    std::condition_variable changed;
    int started = 0;  // rounds
    std::vector<std::jthread> threads;
    for (int t = 0; t < writers; ++t)
        threads.emplace_back([&, one = octets("x")] {
            for (int i = 0; i < rounds; ++i) {
                std::unique_lock lock{mutex};
                changed.wait(lock, [&] { return started > i; });
                lock.unlock();
                stream.write(one);
            }
        });
    std::uint32_t frames = 0;
    auto all_came = true;
    for (int i = 0; i < rounds; ++i) {
        std::unique_lock lock{mutex};
        ++started;
        lock.unlock();
        changed.notify_all();
        for (std::size_t size = 0; all_came && size < writers; ++frames) {
            try {
                size += rig.peer.skip_to<transfer>().payload.size();
            } catch (std::runtime_error const& e) {
                ADD_FAILURE() << "in round " << i << ": " << e.what();
                all_came = false;  // the writers go on to their end
            }
        }
        if (i % 500 == 0)
            rig.peer.grant(0, frames, 2048, 1);  // another window
    }
}

TEST(Stream, ASectionWhoseSizeHasMoreThan32BitsIsRefused)
{
    client_rig rig;
    auto const sender = rig.sender();
    auto stream = sender.stream({}, 1024);
    auto const size = std::size_t{1} << 32;
    std::byte const first{};
    auto writing = in_background([&] { return stream.write_data({&first, size}); });  // not read
    EXPECT_EQ(get(writing).code, error::invalid_argument);
    EXPECT_EQ(get(in_background([&] { return stream.write_data(octets("ab")); })).value, 2u);
}

TEST(Stream, AnAbortIsToldToThePeer)
{
    client_rig rig;
    auto const sender = rig.sender(2);
    auto stream = sender.stream();
    get(in_background([&] { stream.write(octets("ab")); }));
    EXPECT_TRUE(rig.peer.skip_to<transfer>()->more);
    stream.abort();
    EXPECT_TRUE(rig.peer.skip_to<transfer>()->aborted);
    EXPECT_EQ(get(in_background([&] { stream.finish(); })).code, error::operation_aborted);
}

TEST(Stream, DroppingTheLastHandleAborts)
{
    client_rig rig;
    auto const sender = rig.sender(2);
    {
        auto stream = sender.stream();
        get(in_background([&] { stream.write(octets("ab")); }));
        EXPECT_TRUE(rig.peer.skip_to<transfer>()->more);
    }
    EXPECT_TRUE(rig.peer.skip_to<transfer>()->aborted);
}

TEST(Stream, TheLinksEndWakesItsWriter)
{
    client_rig rig;
    auto const sender = rig.sender();
    auto stream = sender.stream({}, 1024);
    auto waiting = in_background([&] { return stream.write(bytes(3000)); });
    rig.peer.send(detach{.handle = handle{0},
                         .closed = true,
                         .error = error_view{.condition = "amqp:resource-deleted"}});
    auto const r = get(waiting);
    EXPECT_EQ(r.code, error::link_detached_by_peer);
    EXPECT_NE(r.what.find("amqp:resource-deleted"), std::string::npos) << r.what;
}

TEST(Stream, ADeliveryIsReadWhileItComes)
{
    client_rig rig;
    client::receiver_options o;
    o.streamed = true;
    auto const receiver = rig.receiver(o);
    rig.peer.deliver(0, octets("ab"), false, {}, true);
    auto const d = get(in_background([&] { return receiver.receive(); })).value.value();
    std::byte some[16];
    EXPECT_EQ(get(in_background([&] { return d.read_some(some); })).value, 2u);
    auto waiting = in_background([&] { return d.read_some(some); });
    rig.peer.send(transfer{.handle = handle{0}, .more = false}, 0, octets("cde"));
    EXPECT_EQ(get(waiting).value, 3u);
    EXPECT_EQ(text_of(bytes_view{some, 3}), "cde");
    EXPECT_EQ(get(in_background([&] { return d.read_some(some); })).code, boost::asio::error::eof);
    d.accept();
    EXPECT_TRUE(rig.peer.skip_to<disposition>()->settled);
}

TEST(Stream, OneReadTakesAllTheFramesThatHaveCome)
{
    client_rig rig;
    client::receiver_options o;
    o.streamed = true;
    auto const receiver = rig.receiver(o);
    std::string sent;
    for (auto const c : {'a', 'b', 'c'}) {
        sent.append(5000, c);
        rig.peer.deliver(0, octets(std::string(5000, c)), false, {}, c != 'c');
    }
    rig.peer.deliver(1, octets("next"));
    auto const d = get(in_background([&] { return receiver.receive(); })).value.value();
    auto const next = get(in_background([&] { return receiver.receive(); }));
    bytes into(12'000);
    EXPECT_EQ(get(in_background([&] { return d.read_some(into); })).value, 12'000u);
    EXPECT_EQ(text_of(into), sent.substr(0, 12'000));
    EXPECT_EQ(get(in_background([&] { return d.read_some(into); })).value, 3000u);
    EXPECT_EQ(get(in_background([&] { return d.read_some(into); })).code, boost::asio::error::eof);
}

TEST(Stream, NarrowsOnlyTheDefaultSessionWindow)
{
    bytes const part(4096);
    auto const renewal_of = [&](std::optional<std::uint32_t> window) {
        client_rig rig{{.incoming_window = window}};
        client::receiver_options o;
        o.streamed = true;
        o.stream_buffer_max = 16u << 20;
        auto const receiver = rig.receiver(o);
        rig.peer.skip_to<flow>();
        for (auto i = 0u; i < window.value_or(2048); ++i)
            rig.peer.deliver(0, part, false, {}, true);
        return rig.peer.skip_to<flow>()->incoming_window;
    };
    EXPECT_EQ(renewal_of(2048), 2048u);
    // A pause of a second between two frames ends the narrowing, so a stalled run is repeated.
    auto renewed = renewal_of({});
    for (int i = 0; i < 5 && renewed == 2048; ++i) renewed = renewal_of({});
    EXPECT_EQ(renewed, (1u << 20) / part.size());
}

TEST(Stream, AnAbortedDeliveryEndsItsReader)
{
    client_rig rig;
    client::receiver_options o;
    o.streamed = true;
    auto const receiver = rig.receiver(o);
    rig.peer.deliver(0, octets("ab"), false, {}, true);
    auto const d = get(in_background([&] { return receiver.receive(); })).value.value();
    std::byte some[16];
    get(in_background([&] { return d.read_some(some); }));
    auto waiting = in_background([&] { return d.read_some(some); });
    rig.peer.send(transfer{.handle = handle{0}, .aborted = true});
    EXPECT_EQ(get(waiting).code, error::delivery_aborted);
}

TEST(Stream, APresettledDeliveryHoldsItsCreditUntilItIsReadOrDropped)
{
    client_rig rig;
    client::receiver_options o;
    o.streamed = true;
    o.credit_window = 1;
    auto const receiver = rig.receiver(o);
    rig.peer.skip_to<flow>();
    rig.peer.deliver(0, octets("ab"), true);
    auto const d = receiver.receive();
    std::byte some[16];
    EXPECT_EQ(d.read_some(some), 2u);
    EXPECT_EQ(rig.peer.skip_to<flow>()->delivery_count, sequence_number{1});
    EXPECT_EQ(get(in_background([&] { return d.read_some(some); })).code, boost::asio::error::eof);
    rig.peer.deliver(1, octets("unread"), true);
    receiver.receive();
    EXPECT_EQ(rig.peer.skip_to<flow>()->delivery_count, sequence_number{2});
}

TEST(Stream, ADeliveryThatHasArrivedWholeIsReadInPartsOfAnySize)
{
    client_rig rig;
    auto const receiver = rig.receiver({.streamed = true});
    rig.peer.deliver(0, octets("abcde"));
    rig.peer.deliver(1, octets("f"));
    auto const first = receiver.receive();
    auto const second = receiver.receive();
    EXPECT_TRUE(first.body().empty());
    std::array<std::byte, 3> some{};
    error_code code;
    auto const read = [&](client::delivery const& d) {
        return std::string{text_of(bytes_view{some}.first(d.read_some(some, code)))};
    };
    EXPECT_EQ(read(second), "f");
    EXPECT_EQ(first.read_some({}, code), 0u);
    EXPECT_FALSE(code);
    EXPECT_EQ(read(first), "abc");
    EXPECT_EQ(read(first), "de");
    EXPECT_FALSE(code);
    for (auto i = 0; i != 2; ++i) {
        EXPECT_EQ(read(first), "");
        EXPECT_EQ(code, boost::asio::error::eof);
    }
    first.accept();
    EXPECT_EQ(read(first), "");
    EXPECT_EQ(code, error::already_settled);
}

TEST(Stream, AReadWithAnErrorCodeReportsTheEndOfADeliveryThatCameInParts)
{
    client_rig rig;
    auto const receiver = rig.receiver({.streamed = true});
    rig.peer.deliver(0, octets("ab"), false, {}, true);
    auto const d = receiver.receive();
    std::array<std::byte, 16> some{};
    error_code code = boost::asio::error::eof;
    EXPECT_EQ(d.read_some(some, code), 2u);
    EXPECT_FALSE(code);
    rig.peer.send(transfer{.handle = handle{0}, .more = false}, 0, octets("c"));
    EXPECT_EQ(d.read_some(some, code), 1u);
    EXPECT_EQ(d.read_some(some, code), 0u);
    EXPECT_EQ(code, boost::asio::error::eof);
}

TEST(Stream, ADeliveryThatHasBeenReadHoldsNoMemoryForItsBody)
{
    constexpr std::uint32_t count = 200;
    client_rig rig;
    auto const receiver = rig.receiver({.credit_window = count, .streamed = true});
    bytes content(10'000);
    std::vector<client::delivery> held;
    heap_watch const heap;
    for (std::uint32_t i = 0; i != count; ++i) {
        rig.peer.deliver(i, content);
        held.push_back(receiver.receive());
        for (error_code code; !code;) held.back().read_some(content, code);
    }
    EXPECT_LT(heap.peak_growth(), count * content.size() / 2);
}

TEST(Stream, AReadAfterTheAnswerIsToldSo)
{
    client_rig rig;
    client::receiver_options o;
    o.streamed = true;
    auto const receiver = rig.receiver(o);
    rig.peer.deliver(0, octets("ab"));
    auto const d = receiver.receive();
    d.settle();
    std::byte some[16];
    EXPECT_EQ(get(in_background([&] { return d.read_some(some); })).code, error::already_settled);
}

TEST(Stream, ASectionThatIsCancelledInItsMiddleAbortsTheMessage)
{
    client_rig rig;
    auto const body = rig.sender().stream({}, 1'024);
    bytes const content(5'000);
    boost::asio::cancellation_signal stop;
    std::promise<std::size_t> taken;
    body.async_write_data(content,
                          boost::asio::bind_cancellation_slot(
                              stop.slot(), [&](error_code, std::size_t n) { taken.set_value(n); }));
    auto const other = rig.sender();  // by now the buffer is full
    stop.emit(boost::asio::cancellation_type::terminal);
    EXPECT_GT(get(taken.get_future()), 0u);
    EXPECT_EQ(get(in_background([&] { return body.finish(); })).code, error::operation_aborted);
}

TEST(Stream, ThatIsNotFinishedIsNamedByTheCloseThatItHoldsUp)
{
    auto soon = strict();
    soon.timeout = client::milliseconds{2'000};
    client_rig rig{{.next_outgoing_id = transfer_id{0}}, soon};
    auto const body = rig.sender(1).stream();
    body.write_data(octets("begun"));
    rig.peer.skip_to<transfer>();
    auto const closed = get(in_background([&] { rig.connection.close(); }));
    EXPECT_EQ(closed.code, error::timed_out);
    EXPECT_NE(closed.what.find("body_stream"), std::string::npos) << closed.what;
    rig.peer.skip_to<close>();  // said all the same
}

TEST(Stream, AnEmptyFrameDoesNotStopItsReader)
{
    client_rig rig;
    client::receiver_options o;
    o.streamed = true;
    auto const receiver = rig.receiver(o);
    rig.peer.deliver(0, {}, false, {}, true);
    auto const d = receiver.receive();
    std::byte some[16];
    std::promise<std::size_t> read;
    d.async_read_some(some, [&](error_code, std::size_t n) { read.set_value(n); });
    rig.peer.send(transfer{.handle = handle{0}, .more = true});
    auto const other = rig.sender();  // by now that frame is read
    rig.peer.send(transfer{.handle = handle{0}, .more = true}, 0, octets("ab"));
    EXPECT_EQ(get(read.get_future()), 2u);
}

}  // namespace
}  // namespace sluice::test::stream_test
