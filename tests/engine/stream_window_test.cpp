// The session window while streamed deliveries arrive, on a simulated line in virtual time. [2.5.6]
#include "support/engine_peer.hpp"

#include <gtest/gtest.h>

#include <deque>

namespace sluice::test::stream_window_test {
namespace {

using namespace std::chrono_literals;

constexpr std::string_view part = "0123456789abcdef";
constexpr std::uint32_t frames_min = 32;
constexpr std::uint32_t full_window = 2048;

/// A sender that puts all that the window allows into its socket buffer, and a line that carries
/// `rate` frames a millisecond from there. The ids wrap.
struct StreamWindow : testing::Test {
    struct usage {
        double share = 0;         // of the line's rate
        std::int32_t queued = 0;  // the most frames in the socket buffer
    };

    void open(e::session_options options = {.stream_window_bytes = frames_min * part.size()})
    {
        transfer_id const first{0xffff'f000};
        edge = first + options.incoming_window;
        peer.open_session(std::move(options), {.next_outgoing_id = first, .incoming_window = 1});
        auto streamed = link_named("A", 10);
        streamed.streamed = true;
        streamed.stream_buffer_max = part.size();
        bodies = &peer.open_receiver(std::move(streamed));
        others = &peer.open_receiver(link_named("B"));
        others->set_credit(1'000'000);
        send_frame();
    }
    void send_frame()
    {
        if (body && !streams)
            return send_small();
        peer.send(body ? transfer{.more = true} : engine_peer::first_frame(next_id++, true), part);
        body = body ? body : peer.deliveries.back();
        if (reads)
            bodies->consume(*body, part.size());
    }
    void send_small()
    {
        auto t = engine_peer::first_frame(next_id++, false);
        t.handle = others->local_handle();
        t.settled = true;
        peer.send(t, "x");
        std::ignore = others->settle(*peer.deliveries.back());
    }
    void take_flows()
    {
        std::ignore = peer.events();
        for (auto const& frame : peer.frames()) {
            auto const f = frame.as<flow>();
            auto const promised = *f.next_incoming_id + f.incoming_window;
            EXPECT_FALSE(precedes(promised, edges.empty() ? edge : edges.back().second));
            edges.emplace_back(peer.now + round_trip, promised);
            window = f.incoming_window;
        }
    }
    /// The whole round trip delays the flows, which is the same to the receiver.
    usage run(e::time_point time, std::uint32_t rate)
    {
        usage used;
        auto const from = peer.next_outgoing_id;
        for (auto const end = peer.now + time; peer.now < end; ++peer.now) {
            for (auto room = rate;; --room) {
                for (; !edges.empty() && edges.front().first <= peer.now; edges.pop_front())
                    edge = edges.front().second;
                auto const queued = distance(peer.next_outgoing_id, edge);
                used.queued = std::max(used.queued, queued);
                if (room == 0 || queued <= 0)
                    break;
                send_frame();
                take_flows();
            }
        }
        used.share =
            distance(from, peer.next_outgoing_id) / (static_cast<double>(time.count()) * rate);
        return used;
    }

    engine_peer peer;
    e::receiver* bodies = nullptr;
    e::receiver* others = nullptr;
    e::incoming_delivery* body = nullptr;
    e::time_point round_trip{0};
    bool streams = true;
    bool reads = true;
    std::uint32_t next_id = 0;
    std::uint32_t window = 0;                                 // in the latest flow
    transfer_id edge;                                         // as the sender knows it
    std::deque<std::pair<e::time_point, transfer_id>> edges;  // on their way
};

TEST_F(StreamWindow, KeepsLittleQueuedOnAShortLine)
{
    open();
    run(110ms, 20);
    auto const used = run(200ms, 20);
    EXPECT_EQ(used.share, 1);
    EXPECT_EQ(used.queued, std::int32_t{frames_min});
}

struct LongLine : StreamWindow, testing::WithParamInterface<std::pair<int, std::uint32_t>> {};

TEST_P(LongLine, StaysFullWithAFewRoundTripsQueued)
{
    auto const [ms, rate] = GetParam();
    round_trip = e::time_point{ms};
    open();
    EXPECT_GT(run(e::time_point{2 * full_window / rate} + 20 * round_trip, rate).share, 0.85);
    auto const used = run(100 * round_trip, rate);
    EXPECT_GT(used.share, 0.96);
    EXPECT_LE(used.queued, static_cast<std::int32_t>(frames_min + 4 * rate * unsigned(ms)));
}

INSTANTIATE_TEST_SUITE_P(RoundTripAndRate, LongLine,
                         testing::Values(std::pair{2, 20u}, std::pair{10, 10u}, std::pair{50, 2u},
                                         std::pair{150, 1u}));

TEST_F(StreamWindow, FollowsARoundTripThatGrows)
{
    round_trip = 2ms;
    open();
    run(1500ms, 2);
    round_trip = 50ms;
    run(5s, 2);
    EXPECT_GT(run(2s, 2).share, 0.95);
}

TEST_F(StreamWindow, WidensForSmallMessagesAndEndsASecondAfterTheStream)
{
    round_trip = 20ms;
    open();
    run(3s, 1);
    streams = false;
    run(300ms, 10);
    EXPECT_GT(run(600ms, 10).share, 0.9);
    EXPECT_LT(window, full_window);
    run(200ms, 10);
    EXPECT_EQ(window, full_window);
}

TEST_F(StreamWindow, LetsAsManyFramesWaitUnreadAsWithoutIt)
{
    open();
    run(110ms, 20);
    reads = false;
    run(110ms, 20);
    EXPECT_EQ(peer.session->waiting_frames(), full_window);
    reads = true;
    while (!body->body().empty()) bodies->consume(*body, part.size());
    take_flows();
    EXPECT_EQ(run(10ms, 20).share, 1);
}

TEST_F(StreamWindow, IsOffByDefault)
{
    open({});
    run(110ms, 20);
    EXPECT_EQ(window, full_window);
}

TEST_F(StreamWindow, NeverExceedsTheIncomingWindow)
{
    round_trip = 50ms;
    open({.incoming_window = 20, .stream_window_bytes = frames_min * part.size()});
    EXPECT_LE(run(2s, 2).queued, 20);
    EXPECT_EQ(window, 20u);
}

TEST_F(StreamWindow, EndsForAPeerThatCountsAhead)
{
    open();
    run(110ms, 20);
    peer.send(flow{.next_incoming_id = peer.session->next_outgoing_id(),
                   .incoming_window = 1,
                   .next_outgoing_id = peer.next_outgoing_id + 100});
    take_flows();
    EXPECT_EQ(window, full_window - 100);
    EXPECT_GT(run(200ms, 20).queued, 1000);
}

TEST_F(StreamWindow, EndsForAPeerThatOverstepsIt)
{
    open();
    run(110ms, 20);
    for (std::uint32_t i = 0; i < 2 * frames_min; ++i) send_small();
    take_flows();
    EXPECT_EQ(window, full_window);
    run(200ms, 20);
    EXPECT_EQ(window, full_window);
}

TEST_F(StreamWindow, IsEnforcedByAStrictSession)
{
    open({.policy = e::flow_policy::strict, .stream_window_bytes = frames_min * part.size()});
    run(110ms, 20);
    for (std::uint32_t i = 0; i <= frames_min; ++i) peer.send(transfer{.more = true}, part);
    EXPECT_EQ(peer.session->error().condition, condition::window_violation);
}

}  // namespace
}  // namespace sluice::test::stream_window_test
