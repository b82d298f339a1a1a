// In steady state a message costs no memory: counted by replacing the operators that give it.
#include "support/engine_peer.hpp"

#include <sluice/engine/connection.hpp>
#include <sluice/test/engine_pair.hpp>

#include <gtest/gtest.h>
#include <malloc.h>

#include <cstdlib>
#include <memory>
#include <new>

namespace {

// Tests of this program run in one thread.
std::size_t allocations = 0;
std::size_t held = 0;  // octets, as the allocator rounds them
std::size_t held_most = 0;
std::size_t given = 0;  // octets, ever

#ifdef _WIN32
// Windows cannot report the size of an aligned block, so a 64-byte prefix holds it.
constexpr std::size_t prefix_words = 64 / sizeof(std::size_t);
std::size_t* prefix_of(void* p) { return static_cast<std::size_t*>(p) - prefix_words; }
std::size_t block_size(void* p) { return p ? *prefix_of(p) : 0; }
void* allocate(std::size_t size, std::size_t = 0)
{
    auto* const prefix = static_cast<std::size_t*>(::_aligned_malloc(size + 64, 64));
    return prefix ? &(*prefix = size) + prefix_words : nullptr;
}
void release(void* p) { ::_aligned_free(p ? prefix_of(p) : nullptr); }
#else
std::size_t block_size(void* p) { return ::malloc_usable_size(p); }
void* allocate(std::size_t size) { return std::malloc(size); }
void* allocate(std::size_t size, std::size_t unit) { return std::aligned_alloc(unit, size); }
void release(void* p) { std::free(p); }
#endif

void* counted(void* p)
{
    if (!p)
        throw std::bad_alloc{};
    ++allocations;
    held += block_size(p);
    given += block_size(p);
    held_most = std::max(held_most, held);
    return p;
}

void* counted(std::size_t size) { return counted(allocate(size == 0 ? 1 : size)); }

void* counted(std::size_t size, std::align_val_t alignment)
{
    auto const unit = static_cast<std::size_t>(alignment);
    return counted(allocate((size + unit - 1) / unit * unit, unit));
}

void given_back(void* p) noexcept
{
    held -= block_size(p);
    release(p);
}

}  // namespace

// The nothrow forms and the arrays of the library end up here; only these are replaced.
void* operator new(std::size_t size) { return counted(size); }
void* operator new[](std::size_t size) { return counted(size); }
void* operator new(std::size_t size, std::align_val_t alignment)
{
    return counted(size, alignment);
}
void* operator new[](std::size_t size, std::align_val_t alignment)
{
    return counted(size, alignment);
}
void operator delete(void* p) noexcept { given_back(p); }
void operator delete[](void* p) noexcept { given_back(p); }
void operator delete(void* p, std::size_t) noexcept { given_back(p); }
void operator delete[](void* p, std::size_t) noexcept { given_back(p); }
void operator delete(void* p, std::align_val_t) noexcept { given_back(p); }
void operator delete[](void* p, std::align_val_t) noexcept { given_back(p); }
void operator delete(void* p, std::size_t, std::align_val_t) noexcept { given_back(p); }
void operator delete[](void* p, std::size_t, std::align_val_t) noexcept { given_back(p); }

namespace sluice::test::allocation_test {
namespace {

/// Under AddressSanitizer deliveries are not pooled, so every message must allocate instead.
testing::AssertionResult pooled_at_most(std::size_t limit, std::size_t count)
{
    auto const holds = e::detail::pool_uses_plain_heap ? count >= 10 * 32 : count <= limit;
    return testing::AssertionResult{holds} << count << " allocations";
}

/// Two engines and a link between them; 32 messages at a time go from one to the other.
struct Allocations : testing::Test {
    explicit Allocations(e::connection_options sending = {}) : pair{std::move(sending)} {}

    void connect(receiver_settle_mode mode = receiver_settle_mode::first)
    {
        pair.server_session_options.policy = e::flow_policy::strict;
        session = &pair.open_session();
        auto options = link_named("L");
        options.rcv_settle_mode = mode;
        pair.server_link_options.credit_window = 200;
        s = *session->attach_sender(std::move(options));
        pair.run();
    }

    /// Octets one way, and everything that they cause.
    bool move(e::connection& from, e::connection& to)
    {
        auto const n = from.write(buffer, pair.now);
        bytes_view left{buffer.data(), n};
        while (!left.empty()) {
            left = left.subspan(to.receive(left.first(std::min(left.size(), read_max)), pair.now));
            poll(to);
        }
        return n > 0;
    }
    void poll(e::connection& c)
    {
        for (e::event v; c.poll_event(v);) {
            if (v.kind == e::event_kind::delivery) {
                ++received;
                if (auto& from = v.incoming->link(); takes_bodies)
                    from.recycle_body(*v.incoming, from.take_body(*v.incoming));
                std::ignore = v.incoming->link().settle(*v.incoming);
            }
            if (v.kind == e::event_kind::outcome || v.kind == e::event_kind::sent)
                ++answered;
        }
    }
    void round(bool settled, int count = 32)
    {
        for (auto i = 0; i < count; ++i) std::ignore = s->send({body}, {.settled = settled});
        for (auto moved = true; moved;) {
            moved = move(pair.client, pair.server);
            moved = move(pair.server, pair.client) || moved;
        }
    }
    /// Allocations of a thousand rounds, after some that fill pools and buffers.
    std::size_t steady(bool settled)
    {
        for (auto i = 0; i < 100; ++i) round(settled);
        auto const before = allocations;
        for (auto i = 0; i < 1000; ++i) round(settled);
        return allocations - before;
    }

    engine_pair pair;
    e::session* session = nullptr;
    e::sender* s = nullptr;
    bytes body = bytes(64, std::byte{'x'});
    std::vector<std::byte> buffer = std::vector<std::byte>(128 * 1024);
    std::size_t received = 0;
    std::size_t answered = 0;
    bool takes_bodies = false;
    std::size_t read_max = SIZE_MAX;
};

TEST_F(Allocations, AreCountedAtAll)
{
    auto const before = allocations;
    auto const some = std::make_unique<int>(1);
    EXPECT_EQ(allocations, before + 1);
}

TEST_F(Allocations, AreNoneForPresettledMessages)
{
    connect();
    EXPECT_TRUE(pooled_at_most(0, steady(true)));
    EXPECT_EQ(received, 1100u * 32);
}

TEST_F(Allocations, AreNoneForMessagesThatTheReceiverSettles)
{
    connect();
    EXPECT_TRUE(pooled_at_most(0, steady(false)));
    EXPECT_EQ(received, 1100u * 32);
    EXPECT_EQ(answered, received);
    EXPECT_EQ(s->unsettled(), 0u);
}

TEST_F(Allocations, AreNoneInModeSecond)
{
    connect(receiver_settle_mode::second);
    ASSERT_EQ(s->rcv_settle_mode(), receiver_settle_mode::second);
    EXPECT_TRUE(pooled_at_most(0, steady(false)));
    EXPECT_EQ(answered, received);
}

struct AllocationsInSmallFrames : Allocations {
    AllocationsInSmallFrames() : Allocations{{.outgoing_frame_max = 16'384}} {}
};

TEST_F(AllocationsInSmallFrames, AreNoneForMessagesOfSeveralFrames)
{
    body.assign(40'000, std::byte{'x'});
    connect();
    EXPECT_TRUE(pooled_at_most(0, steady(false)));
    EXPECT_EQ(session->counters().transfers_written, 3u * 1100 * 32);
}

// What is copied when a buffer grows was allocated: this is the time too, without a clock.
TEST_F(AllocationsInSmallFrames, GrowWithTheSizeOfAMessageAndNotWithItsSquare)
{
    connect();
    for (std::size_t const size : {12'000'000u, 100'000'000u}) {
        body = bytes(size);
        auto const before = held_most = held;
        given = 0;
        round(true, 1);
        EXPECT_LE(given, 4 * size);
        EXPECT_LE(held_most - before, size * 5 / 2);
    }
    EXPECT_EQ(received, 2u);
}

TEST_F(Allocations, AreNoneForLargeMessagesHoweverTheyAreReadAndHeld)
{
    connect();
    for (std::size_t const size : {20'000u, 65'544u, 300'000u}) {
        for (auto const variant : {0, 1, 2, 3}) {
            body.assign(size, std::byte{'x'});
            takes_bodies = variant % 2 == 1;
            read_max = variant < 2 ? SIZE_MAX : 16'001;
            for (auto i = 0; i < 10; ++i) round(true);
            auto const before = allocations;
            for (auto i = 0; i < 10; ++i) round(true);
            EXPECT_TRUE(pooled_at_most(0, allocations - before)) << size << ", " << variant;
        }
    }
    EXPECT_EQ(received, 3u * 4 * 20 * 32);
}

TEST_F(Allocations, OfLargeMessagesAreGivenBackWhenIdle)
{
    body.assign(1'000'000, std::byte{'x'});
    connect();
    auto const before = held;
    read_max = 16'001;
    round(true);
    EXPECT_EQ(received, 32u);
    EXPECT_GT(held, before + body.size());
    for (auto at = pair.now; at <= pair.now + e::time_point{2000};) at = pair.server.tick(at);
    EXPECT_LT(held, before + 32'000);
}

TEST_F(Allocations, AreNoneForBodiesThatAreTakenAndRecycled)
{
    takes_bodies = true;
    connect();
    EXPECT_TRUE(pooled_at_most(0, steady(false)));
}

/// The heap that goes with an engine, itself included.
std::size_t size_of(e::connection& c)
{
    auto const before = held;
    std::destroy_at(&c);
    auto const size = before - held + sizeof c;
    std::construct_at(&c, e::connection_options{});
    return size;
}

TEST(Heap, OfAnIdleConnectionWithASessionAndTwoLinksIsEightKibibytesAtMost)
{
    engine_pair pair;
    auto* const session = &pair.open_session();
    ASSERT_TRUE(session->attach_sender(link_named("out")));
    ASSERT_TRUE(session->attach_receiver(link_named("in", 100)));
    pair.run();
    ASSERT_EQ(pair.server_link->state(), e::link_state::attached);
    EXPECT_LE(size_of(pair.client), 8'192u) << "a client";
    EXPECT_LE(size_of(pair.server), 8'192u) << "a listener";
}

/// A session with a sender and a receiver, which have deliveries in every state.
struct busy_session : engine_peer {
    void attach_links()
    {
        out = &open_sender();
        in = &open_receiver(link_named("R", 10));
        grant(4, *out);
        auto const first = next_out;
        for (auto i = 0; i < 6; ++i) sent.push_back(*out->send({body}));
        std::ignore = frames();
        next_out += 4;
        EXPECT_FALSE(out->settle(*sent.front()));
        for (auto const more : {false, false, true}) {
            auto t = first_frame(next_in++, more);
            t.handle = in->local_handle();
            send(t, "xx");
        }
        // Nobody polls these two outcomes.
        feed(disposition{.role = role::receiver,
                         .first = delivery_number{first + 1},
                         .last = delivery_number{first + 2},
                         .settled = true});
        sent.clear();
        deliveries.clear();
    }
    template <class Performative>
    void feed(Performative const& p)
    {
        std::ignore = engine.receive(frame_of(p), now);
    }

    enum class moment : std::uint8_t { before_any_event, after_one_event, after_all_events };
    void poll_until(moment m)
    {
        if (e::event v; m == moment::after_one_event)
            std::ignore = engine.poll_event(v);
        if (m == moment::after_all_events)
            std::ignore = events();
    }

    bytes body = octets_of("x");
    e::sender* out = nullptr;
    e::receiver* in = nullptr;
    std::vector<e::outgoing_delivery*> sent;
    std::uint32_t next_out = 0;
    std::uint32_t next_in = 0;
};

/// How far the heap grows in 50 rounds, after some that fill pools and tables.
template <class Round>
std::size_t growth_of(Round round)
{
    for (auto i = 0; i < 10; ++i) round();
    auto const before = held;
    for (auto i = 0; i < 50; ++i) round();
    return held - std::min(held, before);
}

constexpr busy_session::moment moments[] = {busy_session::moment::before_any_event,
                                            busy_session::moment::after_one_event,
                                            busy_session::moment::after_all_events};

TEST(Heap, DoesNotGrowWithLinksThatEndAndAreForgotten)
{
    for (auto const moment : moments) {
        for (auto const is_answered_first : {false, true}) {
            busy_session peer;
            peer.open_session({.buffered_bytes_max = 1});
            auto const round = [&] {
                peer.attach_links();
                peer.feed(detach{.handle = peer.out->local_handle(), .closed = true});
                peer.feed(detach{.handle = peer.in->local_handle(), .closed = true});
                if (is_answered_first)
                    std::ignore = peer.frames();
                peer.poll_until(moment);
                peer.session->forget(*peer.out);
                peer.session->forget(*peer.in);
                peer.forget_so_far();
                peer.deliveries.clear();
            };
            EXPECT_LE(growth_of(round), 256u) << static_cast<int>(moment) << is_answered_first;
            EXPECT_EQ(peer.session->buffered_bytes(), 0u);
        }
    }
}

TEST(Heap, DoesNotGrowWithSessionsThatEndAndAreForgotten)
{
    for (auto const moment : moments) {
        for (auto const is_answered_first : {false, true}) {
            busy_session peer;
            auto const round = [&] {
                peer.next_out = peer.next_in = 0;
                peer.open_session({.buffered_bytes_max = 1});
                peer.attach_links();
                peer.feed(end{});
                if (is_answered_first)
                    std::ignore = peer.frames();
                peer.poll_until(moment);
                peer.engine.forget(*peer.session);
                peer.forget_so_far();
                peer.deliveries.clear();
            };
            EXPECT_LE(growth_of(round), 256u) << static_cast<int>(moment) << is_answered_first;
        }
    }
}

}  // namespace
}  // namespace sluice::test::allocation_test
