// A streamed message has exactly the bytes that were written, whatever the sizes and the calls.
#include "client/state/stream_framing.hpp"
#include "support/held_thread.hpp"
#include "support/hooked_stream.hpp"
#include "support/node_rig.hpp"
#include "support/scripted_broker.hpp"
#include "support/seed.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <gtest/gtest.h>

#include <deque>
#include <random>

namespace sluice::test::streamed_bytes_test {
namespace {

using namespace std::chrono_literals;
using asio::use_future;

constexpr std::size_t least_buffer = 1'024;

/// It has no period, so bytes that are moved or repeated show.
bytes noise(std::size_t size, unsigned seed = 1)
{
    std::minstd_rand random{seed};
    bytes out(size);
    for (auto& b : out) b = static_cast<std::byte>(random() >> 8U);
    return out;
}

bytes section_of(bytes_view content)
{
    bytes out;
    message_writer{out}.data(content);
    return out;
}

client::sender_options as_written() { return {.durable = false}; }

/// Reads until an error, which is `eof` for a whole message.
error_code read_all(client::delivery const& d, std::size_t part_size, bytes& content)
{
    bytes part(part_size);
    error_code code;
    while (!code) content.append_range(std::span{part}.first(d.read_some(part, code)));
    return code;
}

// ---- through the embedded broker

/// Writes a few sections, each whole or in two pieces. Their sizes lie around the limits.
/// @returns the encoded message
bytes write_some_sections(client::body_stream const& to, std::size_t buffer, std::mt19937& random)
{
    std::array<std::size_t, 10> const sizes{0,          1,      255,        256,    buffer - 8,
                                            buffer - 7, buffer, 3 * buffer, 70'001, 700};
    auto const awaits_each = random() % 3 == 0;
    std::deque<bytes> kept;
    std::vector<std::pair<std::future<std::size_t>, std::size_t>> writes;
    auto const write = [&](bytes_view part, bool as_section) {
        writes.emplace_back(as_section ? to.async_write_data(part, use_future)
                                       : to.async_write(part, use_future),
                            part.size());
        if (awaits_each)
            writes.back().first.wait_for(10s);
    };
    bytes message;
    for (auto n = 1 + random() % 5; n > 0; --n) {
        auto const& content =
            kept.emplace_back(noise(sizes.at(random() % sizes.size()), static_cast<unsigned>(n)));
        bytes_view const section = kept.emplace_back(section_of(content));
        message.append_range(section);
        if (auto const cut = random() % section.size(); random() % 2 == 0) {
            write(section.first(cut), false);
            write(section.subspan(cut), false);
        } else {
            write(content, true);
        }
    }
    EXPECT_EQ(error_of(to.async_finish(use_future)), error_code{});
    for (auto& [result, size] : writes) EXPECT_EQ(get(result), size);
    return message;
}

TEST(StreamedBytes, ArriveAsWrittenForEachOrderOfTheLimits)
{
    std::mt19937 random{static_cast<unsigned>(test_seed())};
    node_rig rig;
    for (auto const frame : {512U, 4'096U, 65'536U})
        for (auto const buffer : {least_buffer, 1'501UZ, 16'384UZ, 100'000UZ}) {
            SCOPED_TRACE(testing::Message{} << "frames of " << frame << ", buffers of " << buffer);
            auto options = strict();
            options.max_frame_size = frame;
            auto const connection = rig.container->connect(rig.url, options);
            auto const to = connection.open_sender("q", as_written());
            auto const from =
                connection.open_receiver("q", {.streamed = true, .stream_buffer_max = buffer});
            std::size_t total = 0;
            for (auto const part_size : {100UZ, buffer, 3'000UZ, 200'000UZ}) {
                auto const written = write_some_sections(to.stream({}, buffer), buffer, random);
                auto const d = from.receive(10s);
                bytes read;
                EXPECT_EQ(read_all(d, part_size, read), asio::error::eof);
                ASSERT_TRUE(read == written) << read.size() << " bytes of " << written.size();
                d.accept();
                total += written.size();
            }
            EXPECT_EQ(to.counters().octets, total);
            EXPECT_EQ(from.counters().octets, total);
            connection.close();
        }
}

// ---- with a peer that has not granted credit yet

struct WaitingStream : testing::Test, client_rig {
    /// The client has begun all earlier calls when this returns.
    void synchronise() const { get(connection.async_sleep(1ms, use_future)); }
    bool waits(auto const& call) const
    {
        synchronise();
        return call.wait_for(0s) != std::future_status::ready;
    }
    /// Grants credit. @returns the message, or nothing if it is aborted
    std::optional<bytes> take_message()
    {
        peer.grant(1, 0);
        for (bytes all;;) {
            auto const t = peer.skip_to<transfer>();
            all.append_range(t.payload);
            if (t->aborted)
                return std::nullopt;
            if (!t->more)
                return all;
        }
    }
    auto cancellable(auto token) { return asio::bind_cancellation_slot(signal.slot(), token); }
    /// For a write that ends with an error and a count.
    auto recorded()
    {
        return cancellable([this](error_code code, std::size_t n) { result.set_value({code, n}); });
    }
    std::pair<error_code, std::size_t> cancel()
    {
        synchronise();
        signal.emit(asio::cancellation_type::terminal);
        return get(result.get_future());
    }

    bytes const large = noise(3'000);
    bytes const small = octets("small");
    asio::cancellation_signal signal;
    std::promise<std::pair<error_code, std::size_t>> result;
    client::sender to = sender(0, as_written());
    client::body_stream stream = to.stream({}, least_buffer);
};

TEST_F(WaitingStream, HasABufferOfAtLeastOneKibibyte)
{
    stream = to.stream({}, 1);
    EXPECT_EQ(get(stream.async_write(bytes_view{large}.first(least_buffer), use_future)),
              least_buffer);
    EXPECT_TRUE(waits(stream.async_write(bytes_view{large}.first(1), use_future)));
}

TEST_F(WaitingStream, EndsAfterTheWritesThatPrecededItsFinish)
{
    auto first = stream.async_write(large, use_future);
    auto second = stream.async_write_data(small, use_future);
    auto finishing = stream.async_finish(use_future);
    EXPECT_TRUE(waits(second));
    auto expected = large;
    expected.append_range(section_of(small));
    EXPECT_TRUE(take_message() == expected);
    EXPECT_EQ(get(first), large.size());
    EXPECT_EQ(get(second), small.size());
    EXPECT_TRUE(waits(finishing));
    peer.settle(0, 0);
    EXPECT_TRUE(get(finishing).accepted());
}

TEST_F(WaitingStream, KeepsTheOrderOfAWriteThatWouldFitBeforeAnEarlierOneHasBegun)
{
    all_at_once(container, [&] {
        stream.async_write(large, asio::detached);
        stream.async_write(small, asio::detached);
        stream.async_finish(asio::detached);
    });
    auto expected = large;
    expected.append_range(small);
    EXPECT_TRUE(take_message() == expected);
}

TEST_F(WaitingStream, SplitsTheHeaderOfASectionAtTheEndOfItsBuffer)
{
    auto expected = noise(least_buffer - 3);
    stream.write(expected);
    auto writing = stream.async_write_data({}, use_future);
    EXPECT_TRUE(waits(writing));
    stream.async_finish(asio::detached);
    expected.append_range(section_of({}));
    EXPECT_TRUE(take_message() == expected);
}

TEST_F(WaitingStream, RefusesAWriteAndASecondFinishWhileItFinishes)
{
    stream.write(small);
    auto finishing = stream.async_finish(use_future);
    stream.async_write(small, recorded());
    EXPECT_EQ(get(result.get_future()), std::pair(error_code{error::invalid_state}, 0UZ));
    EXPECT_EQ(error_of(stream.async_finish(use_future)), error::invalid_state);
    EXPECT_EQ(take_message(), small);
    peer.settle(0, 0);
    EXPECT_TRUE(get(finishing).accepted());
}

TEST_F(WaitingStream, RepeatsItsOutcomeAfterAnAbortAndAfterTheEndOfTheConnection)
{
    stream.write(small);
    auto finishing = stream.async_finish(use_future);
    take_message();
    peer.settle(0, 0);
    get(finishing);
    stream.abort();
    EXPECT_TRUE(get(stream.async_finish(use_future)).accepted());
    peer.shut();
    ASSERT_TRUE(eventually([&] { return connection.error() != nullptr; }));
    EXPECT_TRUE(get(stream.async_finish(use_future)).accepted());
}

TEST_F(WaitingStream, GoesOutIfItsLastHandleIsDroppedAfterTheFinish)
{
    stream.write(small);
    auto finishing = std::exchange(stream, {}).async_finish(use_future);
    synchronise();
    EXPECT_EQ(take_message(), small);
}

TEST_F(WaitingStream, RefusesAWriteDirectlyAfterAnAbort)
{
    std::future<std::size_t> writing;
    all_at_once(container, [&] {
        stream.abort();
        writing = stream.async_write(small, use_future);
    });
    EXPECT_EQ(error_of(std::move(writing)), error::invalid_state);
}

TEST_F(WaitingStream, EndsEachWaitingCallWithAnAbortAndLetsTheNextMessageOut)
{
    auto first = stream.async_write(large, use_future);
    auto second = stream.async_write(small, use_future);
    auto finishing = stream.async_finish(use_future);
    synchronise();
    stream.abort();
    EXPECT_EQ(error_of(std::move(first)), error::operation_aborted);
    EXPECT_EQ(error_of(std::move(second)), error::operation_aborted);
    EXPECT_EQ(error_of(std::move(finishing)), error::operation_aborted);
    to.async_send(message{small}, asio::detached);
    EXPECT_EQ(take_message(), section_of(small));
}

TEST_F(WaitingStream, IsTakenBackIfItsFinishIsCancelled)
{
    stream.write(small);
    auto finishing = stream.async_finish(cancellable(use_future));
    synchronise();
    signal.emit(asio::cancellation_type::terminal);
    EXPECT_EQ(error_of(std::move(finishing)), error::operation_aborted);
    to.async_send(message{small}, asio::detached);
    EXPECT_EQ(take_message(), section_of(small));
}

TEST_F(WaitingStream, GoesOnFromTheCountOfACancelledWrite)
{
    stream.async_write(large, recorded());
    EXPECT_EQ(cancel(), std::pair(error_code{error::operation_aborted}, least_buffer));
    stream.async_write(bytes_view{large}.subspan(least_buffer), asio::detached);
    stream.async_finish(asio::detached);
    EXPECT_TRUE(take_message() == large);
}

TEST_F(WaitingStream, GoesOnWithoutASectionThatIsCancelledBeforeItsFirstByte)
{
    stream.async_write(large, asio::detached);
    stream.async_write_data(small, recorded());
    EXPECT_EQ(cancel(), std::pair(error_code{error::operation_aborted}, 0UZ));
    stream.async_finish(asio::detached);
    EXPECT_TRUE(take_message() == large);
}

TEST_F(WaitingStream, IsAbortedIfASectionIsCancelledInsideItsHeader)
{
    stream.write(bytes_view{large}.first(least_buffer - 1));
    stream.async_write_data(small, recorded());
    EXPECT_EQ(cancel(), std::pair(error_code{error::operation_aborted}, 0UZ));
    EXPECT_EQ(error_of(stream.async_finish(use_future)), error::operation_aborted);
}

TEST_F(WaitingStream, GivesEachLaterCallTheCauseOfItsFailure)
{
    peer.send(detach{.closed = true, .error = error_view{.condition = "amqp:resource-deleted"}});
    peer.skip_to<detach>();
    synchronise();
    for (auto const& failed : {get(in_background([&] { stream.write(small); })),
                               get(in_background([&] { stream.write_data(large); })),
                               get(in_background([&] { stream.finish(); }))}) {
        EXPECT_EQ(failed.code, error::link_detached_by_peer);
        EXPECT_TRUE(failed.what.contains("amqp:resource-deleted")) << failed.what;
    }
}

TEST_F(WaitingStream, WakesForEachWriteAfterItHasRunDry)
{
    peer.grant(1, 0);
    for (auto const size : {1UZ, 1UZ, large.size(), least_buffer, 1UZ}) {
        synchronise();
        stream.async_write(bytes_view{large}.first(size), asio::detached);
        bytes sent;
        while (sent.size() < size) sent.append_range(peer.skip_to<transfer>().payload);
        EXPECT_TRUE(std::ranges::equal(sent, bytes_view{large}.first(size)));
    }
}

TEST(StreamWithCredit, GoesOutOnceItsFirstSectionIsKnown)
{
    client_rig rig;
    auto const stream = rig.sender(1).stream();
    for (auto const b : durable_message("x")) {
        get(rig.connection.async_sleep(5ms, use_future));
        stream.write({&b, 1});
    }
    EXPECT_TRUE(rig.peer.skip_to<transfer>()->more);
}

TEST(FinishedStream, HasItsLinksTimeoutFromTheFinish)
{
    client_rig rig;
    client::sender_options options;
    options.timeout = 500ms;
    auto const stream = rig.sender(1, options).stream();
    stream.write_data(octets("slow"));
    get(rig.connection.async_sleep(600ms, use_future));
    stream.write_data(octets("producer"));
    EXPECT_EQ(error_of(stream.async_finish(use_future)), error::outcome_unknown);
}

TEST_F(WaitingStream, EndsWithAFrameWithoutBytesIfAllHaveGoneOut)
{
    peer.grant(1, 0);
    stream.write(small);
    EXPECT_TRUE(peer.skip_to<transfer>()->more);
    stream.async_finish(asio::detached);
    auto const last = peer.skip_to<transfer>();
    EXPECT_FALSE(last->more || last->aborted);
    EXPECT_TRUE(last.payload.empty());
}

TEST(StreamOnArtemis, GetsAnEmptyHeaderOnlyIfItHasNoLeadingSection)
{
    auto const properties =
        encoded(value{value_map{{symbol{"product"}, scripted_broker::artemis}}});
    auto const plain = data_message("x");
    bytes with_header;
    message_writer{with_header}.header({}).data("x");
    for (auto const& [written, is_durable, expected] :
         {std::tuple{plain, false, with_header}, std::tuple{with_header, false, with_header},
          std::tuple{plain, true, durable_message("x")},
          std::tuple{with_header, true, durable_message("x")}}) {
        client_rig rig{from_zero(), strict(), {.container_id = "peer", .properties = {properties}}};
        auto const stream = rig.sender(0, {.durable = is_durable}).stream();
        stream.write(written);
        stream.async_finish(asio::detached);
        rig.peer.grant(1, 0);
        bytes sent;
        for (auto more = true; more;) {
            auto const t = rig.peer.skip_to<transfer>();
            sent.append_range(t.payload);
            more = t->more;
        }
        EXPECT_EQ(sent, expected);
    }
}

// ---- the frames of a body

using client::detail::peer_profile;
using client::detail::stream_framing;

constexpr std::size_t frame_room = 100;

/// Writes one byte at a time, each when the last has had its chance. @returns the frames' sizes
std::vector<std::size_t> frames_of_single_bytes(peer_profile const& peer, std::size_t capacity)
{
    stream_framing framing;
    stream_framing::buffer buffer{.capacity = capacity};
    std::vector<std::size_t> frames;
    while (frames.size() < stream_framing::prompt_frames + 2 && ++buffer.size <= capacity) {
        if (buffer.size < framing.wanted())
            continue;
        std::size_t filled = 0;
        while (auto const taken = framing.take(buffer, frame_room - filled, peer)) {
            buffer.size -= taken;
            if ((filled += taken) == frame_room)
                break;
        }
        if (filled > 0)
            frames.push_back(filled);
    }
    return frames;
}

TEST(StreamFraming, SendsEachWriteAtOnceUntilAPeersLimitNeedsFullFramesOrBuffers)
{
    for (auto const is_limited : {false, true})
        for (auto const keeps_byte : {false, true})
            for (auto const capacity : {frame_room / 2, 2 * frame_room}) {
                peer_profile peer;
                peer.limits_delivery_frames = is_limited;
                peer.refuses_empty_transfer = keeps_byte;
                std::vector<std::size_t> expected(1'000, 1);
                expected.resize(
                    1'002, is_limited ? std::min(frame_room, capacity - (keeps_byte ? 1 : 0)) : 1);
                EXPECT_EQ(frames_of_single_bytes(peer, capacity), expected);
            }
}

TEST(StreamFraming, CountsFullFramesAndHoldsNothingOfAFinishedBodyBack)
{
    peer_profile peer;
    peer.limits_delivery_frames = peer.refuses_empty_transfer = true;
    stream_framing framing;
    for (unsigned i = 0; i < stream_framing::prompt_frames; ++i)
        ASSERT_EQ(framing.take({.size = 500, .capacity = 500}, frame_room, peer), frame_room);
    EXPECT_EQ(framing.take({.size = frame_room, .capacity = 500}, frame_room, peer), 0U);
    EXPECT_EQ(framing.take({.size = 7, .capacity = 500, .is_complete = true}, frame_room, peer),
              7U);
}

// ---- reads

// On a stream of the application's, the I/O thread serves each read. It reads ahead for a fast
// loop.
TEST(StreamedBytes, StayReadableInOrderIfTheLinkEndsDuringAFastLoopOfReads)
{
    constexpr std::size_t frame = 50'000;
    constexpr std::size_t part = 200'000;
    auto const all = noise(30 * part);
    for (auto const size : {all.size() / 2, all.size()})
        for (auto const is_presettled : {false, true}) {
            auto const content = bytes_view{all}.first(size);
            scripted_broker broker{scripted_broker::standard,
                                   {.streamed = true, .stream_buffer_max = 2 * size},
                                   hooked([](net::readiness) {})};
            broker.deliver(content.first(frame), true, is_presettled);
            auto const d = broker.from.receive(10s);
            for (auto at = frame; at < size; at += frame)
                broker.send_transfer({.more = at + frame < size}, content.subspan(at, frame));
            broker.synchronise();
            bytes read(12 * part);
            for (std::size_t at = 0; at < read.size();)
                at += d.read_some(std::span{read}.subspan(at, std::min(part, read.size() - at)));
            broker.detach_receiver();
            EXPECT_EQ(read_all(d, part - 1, read), asio::error::eof);
            EXPECT_TRUE(std::ranges::equal(read, content));
            EXPECT_EQ(broker.from.counters().octets, size);
        }
}

TEST(StreamedBytes, HaveNoEndIfTheConnectionIsLostBeforeTheirLastFrame)
{
    scripted_broker broker{scripted_broker::standard, {.streamed = true}};
    auto const d = broker.receive_start();
    broker.peer.shut();
    ASSERT_TRUE(eventually([&] { return broker.connection.error() != nullptr; }));
    for (int i = 0; i < 2; ++i) {
        bytes read;
        EXPECT_EQ(read_all(d, 16, read), broker.connection.error()->code);
    }
}

TEST(StreamedBytes, AreNotTakenByACancelledRead)
{
    scripted_broker broker{scripted_broker::standard, {.streamed = true}};
    auto const d = broker.receive_start("a");
    bytes part(16);
    EXPECT_EQ(d.read_some(part), 1U);
    asio::cancellation_signal signal;
    auto reading = d.async_read_some(part, asio::bind_cancellation_slot(signal.slot(), use_future));
    broker.synchronise();
    signal.emit(asio::cancellation_type::total);
    EXPECT_EQ(error_of(std::move(reading)), error::operation_aborted);
    broker.send_transfer({}, octets("bc"));
    bytes rest;
    EXPECT_EQ(read_all(d, 1, rest), asio::error::eof);
    EXPECT_EQ(text_of(rest), "bc");
}

}  // namespace
}  // namespace sluice::test::streamed_bytes_test
