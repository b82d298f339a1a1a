// Streamed bodies that are kept as a chain of frame buffers.
#include "support/engine_peer.hpp"
#include "support/heap.hpp"
#include "support/seed.hpp"

#include <gtest/gtest.h>

#include <random>

namespace sluice::test::streamed_parts_test {
namespace {

struct StreamedParts : testing::Test {
    void open(std::size_t buffer_max = 1 << 20)
    {
        peer.open_session();
        auto options = link_named("A", 10);
        options.streamed = options.streams_in_parts = true;
        options.stream_buffer_max = buffer_max;
        link = &peer.open_receiver(std::move(options));
    }
    bytes frame(std::string_view payload, bool more = true)
    {
        auto const first = !std::exchange(open_delivery, more);
        return frame_of(first ? engine_peer::first_frame(next_id++, more) : transfer{.more = more},
                        payload);
    }
    void send(std::string_view payload, bool more = true)
    {
        peer.send_octets(frame(payload, more));
    }
    e::incoming_delivery& d() { return *peer.deliveries.back(); }
    /// Up to `count` bytes of the first part.
    std::string read(std::size_t count)
    {
        auto const part = d().body().first(std::min(count, d().body().size()));
        std::string text{reinterpret_cast<char const*>(part.data()), part.size()};
        link->consume(d(), part.size());
        return text;
    }

    engine_peer peer;
    e::receiver* link = nullptr;
    std::uint32_t next_id = 0;
    bool open_delivery = false;
    std::string const a = std::string(5000, 'a');
    std::string const b = std::string(6000, 'b');
};

TEST_F(StreamedParts, StayWhereTheyAreWhileMoreArriveAndSomeAreRead)
{
    open();
    send(a);
    auto const* const start = d().body().data();
    send(b);
    send(a);
    EXPECT_EQ(link->unread_bytes(), 16'000u);
    link->consume(d(), 4000);
    EXPECT_EQ(d().body().data(), start + 4000);
    EXPECT_EQ(read(SIZE_MAX), a.substr(4000));
    EXPECT_EQ(read(SIZE_MAX), b);
}

TEST_F(StreamedParts, HaveTheSameBordersInABufferThatWasUsedBefore)
{
    open();
    for (auto const& large : {b, a, a}) {
        send(large);
        send("small");
        EXPECT_EQ(read(SIZE_MAX).size(), large.size());
        EXPECT_EQ(read(SIZE_MAX), "small");
    }
}

TEST_F(StreamedParts, AreConsumedAcrossTheirBordersAndTakenAsOne)
{
    open();
    send(a);
    send(b);
    send(a, false);
    link->consume(d(), 5010);
    EXPECT_TRUE(same_bytes(link->take_body(d()), octets_of(b.substr(10) + a)));
    EXPECT_EQ(peer.session->buffered_bytes(), 0u);
}

TEST_F(StreamedParts, ThatAreSettledUnreadLeaveNothingForTheNextDelivery)
{
    open();
    for (auto const complete : {true, false}) {
        send(a);
        send(b, !complete);
        link->consume(d(), 1);
        EXPECT_FALSE(link->settle(d()));
        if (!complete)
            send(a, false);
        EXPECT_EQ(peer.session->buffered_bytes(), 0u);
    }
    send("next", false);
    EXPECT_EQ(read(SIZE_MAX), "next");
    EXPECT_TRUE(d().body().empty());
}

TEST_F(StreamedParts, OfOneByteShareTheirBuffers)
{
    open();
    send(a);
    auto const tiny = frame("x");
    bytes flows(128 * 1024);
    auto const before = heap_in_use();
    for (int i = 0; i < 5000; ++i) {
        std::ignore = peer.engine.receive(tiny, peer.now);
        std::ignore = peer.engine.write(flows, peer.now);
    }
    EXPECT_LT(heap_in_use(), before + 20'000);
}

TEST_F(StreamedParts, KeepTheirOrderWhateverTheSizesOfFramesInputAndReads)
{
    open(20'000);
    std::mt19937 random{test_seed()};
    std::string sent;
    bytes wire;
    for (int i = 0; i < 300; ++i) {
        std::string payload(random() % (random() % 2 == 0 ? 100 : 12'000), ' ');
        for (auto& c : payload) c = static_cast<char>('a' + random() % 26);
        auto const one = frame(payload, i < 299);
        wire.insert(wire.end(), one.begin(), one.end());
        sent += payload;
    }
    std::string got;
    std::size_t most_waiting = 0;
    for (bytes_view left{wire}; !left.empty() || !d().body().empty();) {
        auto const piece = left.first(std::min<std::size_t>(left.size(), random() % 15'000));
        peer.send_octets(piece);
        left = left.subspan(piece.size());
        most_waiting = std::max(most_waiting, peer.session->waiting_frames());
        for (auto n = random() % 5; n > 0 && !peer.deliveries.empty(); --n)
            got += read(random() % 15'000);
    }
    EXPECT_TRUE(got == sent);
    EXPECT_TRUE(d().complete());
    EXPECT_GT(most_waiting, 0u);
    EXPECT_EQ(peer.session->buffered_bytes(), 0u);
}

}  // namespace
}  // namespace sluice::test::streamed_parts_test
