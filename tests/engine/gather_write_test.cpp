// A gather write gives the same bytes as a plain one, without copying large payloads.
#include "support/encoded_termini.hpp"

#include <sluice/test/engine_pair.hpp>

#include <gtest/gtest.h>

#include <algorithm>

namespace sluice::test::gather_write_test {
namespace {

namespace e = sluice::engine;

bytes pattern(std::size_t size)
{
    bytes made(size);
    for (std::size_t i = 0; i < size; ++i) made[i] = static_cast<std::byte>(1 + i % 251);
    return made;
}

struct output {
    bytes wire;
    std::size_t gaps = 0;
};

/// Everything that a sender writes for `count` messages, with the gaps filled in.
output written(e::payload const& message, int count, bool gathers)
{
    engine_pair pair;
    pair.server_link_options.credit_window = 100;
    auto* const link =
        *pair.open_session().attach_sender({.name = "l", .target = encoded_target("q")});
    pair.run();
    for (auto i = 0; i < count; ++i) EXPECT_TRUE(link->send(message));
    output out;
    while (pair.client.wants_write()) {
        bytes part(1U << 20);
        e::payload_gaps gaps;
        part.resize(gathers ? pair.client.write(part, pair.now, gaps)
                            : pair.client.write(part, pair.now));
        for (auto const& [offset, payload] : std::span{gaps.all}.first(gaps.count)) {
            auto const place = std::span{part}.subspan(offset, payload.size());
            EXPECT_EQ(place.back(), std::byte{0}) << "it was copied";
            std::ranges::copy(payload, place.begin());
        }
        out.gaps += gaps.count;
        out.wire.insert(out.wire.end(), part.begin(), part.end());
    }
    return out;
}

TEST(GatherWrite, ListsOnlyLargePartsAndGivesTheSameBytes)
{
    struct example {
        std::size_t head, tail, gaps;
    };
    for (auto const [head_size, tail_size, gaps] : {example{8191, 0, 0},
                                                    {8192, 0, 1},
                                                    {100, 9000, 1},
                                                    {5000, 5000, 0},
                                                    {9000, 9000, 2},
                                                    {100'000, 50'000, 4}}) {
        auto const head = pattern(head_size);
        auto const tail = pattern(tail_size);
        auto const gathered = written({head, tail}, 1, true);
        EXPECT_EQ(gathered.gaps, gaps) << head_size << " + " << tail_size;
        EXPECT_EQ(gathered.wire, written({head, tail}, 1, false).wire);
    }
}

// The copy is done in pieces at some offsets between source and target.
TEST(GatherWrite, APlainWriteCopiesALargePayloadFromAnyOffset)
{
    constexpr std::size_t page = 4'096;
    constexpr std::size_t size = 9'000;
    auto const block = pattern(page + size);
    for (std::size_t offset = 0; offset < page; offset += 29) {
        auto const body = bytes_view{block}.subspan(offset, size);
        auto const wire = written({body}, 1, false).wire;
        ASSERT_GT(wire.size(), size);
        ASSERT_TRUE(std::ranges::equal(bytes_view{wire}.last(size), body)) << offset;
    }
}

TEST(GatherWrite, CopiesWhatTheListHasNoRoomFor)
{
    auto const body = pattern(9000);
    auto const gathered = written({body}, 40, true);
    EXPECT_EQ(gathered.gaps, e::payload_gaps{}.all.size());
    EXPECT_EQ(gathered.wire, written({body}, 40, false).wire);
}

TEST(GatherWrite, ListsOnlyTheGapsOfItsOwnCall)
{
    engine_pair pair;
    pair.server_link_options.credit_window = 100;
    auto* const link =
        *pair.open_session().attach_sender({.name = "l", .target = encoded_target("q")});
    pair.run();
    auto const body = pattern(20'000);
    e::payload_gaps gaps;
    for (auto const gathers : {true, true, false}) {
        ASSERT_TRUE(link->send({body}));
        bytes out(1U << 17);
        out.resize(gathers ? pair.client.write(out, pair.now, gaps)
                           : pair.client.write(out, pair.now));
        EXPECT_EQ(gaps.count, 1U);
        EXPECT_EQ(out.back(), gathers ? std::byte{0} : body.back());
    }
}

}  // namespace
}  // namespace sluice::test::gather_write_test
