// The promises of unconfirmed_output and pipe_progress, against a generated reader.
#include "support/seed_range.hpp"
#include "tools/messages/pipe_progress.hpp"
#include "tools/messages/reader_watch.hpp"
#include "tools/messages/unconfirmed_output.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <vector>

namespace sluice::tools::unconfirmed_output_test {
namespace {

using namespace std::chrono_literals;

TEST(UnconfirmedOutput, ConfirmsExactlyTheMessagesThatTheReaderHasInFull)
{
    auto const seeds = test::seeds_from_environment(200);
    for (auto seed = seeds.first; seed < seeds.first + seeds.count && !HasFailure(); ++seed) {
        SCOPED_TRACE("SLUICE_SEED=" + std::to_string(seed));
        std::mt19937_64 random{seed};
        unconfirmed_output<std::size_t> output;
        std::string lines;
        std::size_t count = 0;
        std::size_t read = 0;
        std::size_t confirmed = 0;
        for (int step = 0; step < 100; ++step) {
            if (random() % 3 != 0) {
                lines += std::string(random() % 5, 'x') + '\n';
                output.add(count++, lines.size(), 1, {});
                continue;
            }
            read += random() % (lines.size() - read + 1);
            output.on_arrived(read, {}, [&](std::size_t n) { EXPECT_EQ(n, confirmed++); });
            auto const seen = lines.substr(0, read);
            EXPECT_EQ(confirmed, static_cast<std::size_t>(std::ranges::count(seen, '\n')));
            EXPECT_EQ(output.confirmed_end(), seen.rfind('\n') + 1);
        }
    }
}

TEST(UnconfirmedOutput, ABatchEndsByCountTimeOrSize)
{
    unconfirmed_output<int> output;
    unconfirmed_output<int>::time_point const start{};
    output.add(1, 10, 1, start);
    EXPECT_FALSE(output.is_due(2, start));
    EXPECT_TRUE(output.is_due(2, start + 1s));
    output.add(2, 20, 1, start);
    EXPECT_TRUE(output.is_due(2, start));
    output.on_arrived(0, start, [](int) {});
    EXPECT_FALSE(output.is_due(2, start)) << "a slow reader is not asked after every message";
    output.add(3, 30, std::size_t{1} << 30, start);
    EXPECT_TRUE(output.is_due(2, start));
    EXPECT_TRUE(output.is_full());
}

/// A pipe in which 'o' is a byte of the writer under test, and 'x' one of another writer.
struct shared_pipe {
    std::string content;
    std::uint64_t written = 0;
    pipe_progress progress;

    std::uint64_t sample() { return progress.on_sample(written, content.size()); }
    std::uint64_t really_read() const
    {
        return written - static_cast<std::uint64_t>(std::ranges::count(content, 'o'));
    }
};

TEST(PipeProgress, CountsNoUnreadByteAndCatchesUpBesideAnotherWriter)
{
    auto const seeds = test::seeds_from_environment(200);
    for (auto seed = seeds.first; seed < seeds.first + seeds.count && !HasFailure(); ++seed) {
        SCOPED_TRACE("SLUICE_SEED=" + std::to_string(seed));
        std::mt19937_64 random{seed};
        auto const is_alone = seed % 4 == 0;
        shared_pipe pipe;
        for (int step = 0; step < 200; ++step) {
            auto const size = random() % 9;
            auto const action = random() % 4;
            if (action == 0) {
                pipe.content.append(size, 'o');
                pipe.written += size;
            } else if (action == 1) {
                pipe.content.append(is_alone ? 0 : size, 'x');
            } else if (action == 2) {
                pipe.content.erase(0, size);
            } else if (is_alone) {
                EXPECT_EQ(pipe.sample(), pipe.really_read());
            } else {
                EXPECT_LE(pipe.sample(), pipe.really_read());
            }
        }
        pipe.content.append(2000, 'x');
        for (auto rest = 3 * pipe.content.size(); rest >= 50; rest -= 50) {
            EXPECT_LE(pipe.sample(), pipe.really_read());
            pipe.content.erase(0, 50);
            EXPECT_LE(pipe.sample(), pipe.really_read());
            pipe.content.append(50, 'x');
        }
        EXPECT_EQ(pipe.sample(), pipe.written);
    }
}

TEST(PipeProgress, DoesNotTakeAPipeThatAnotherWriterKeepsFullForUntouched)
{
    pipe_progress alone;
    pipe_progress shared;
    for (std::uint64_t const written : {2u, 2u, 4096u}) {
        alone.on_sample(written, written);
        shared.on_sample(written, 4096);
        EXPECT_TRUE(alone.is_untouched());
        EXPECT_FALSE(shared.is_untouched());
    }
}

TEST(ReaderWatch, GivesUpOnlyOnAReaderThatNeverReadsOrThatPausesAfterASignal)
{
    using verdict = reader_watch::verdict;
    auto const seeds = test::seeds_from_environment(500);
    for (auto seed = seeds.first; seed < seeds.first + seeds.count && !HasFailure(); ++seed) {
        SCOPED_TRACE("SLUICE_SEED=" + std::to_string(seed));
        std::mt19937_64 random{seed};
        auto const ticks = [&](unsigned below) { return static_cast<int>(random() % below); };
        // In tenths of a second. The reader takes something after each job, from `first` to `last`.
        auto const first = ticks(100);
        auto const last = first + ticks(600);
        auto const job = 1 + ticks(20);
        auto const signal = ticks(400);
        reader_watch watch{5.0};
        auto const keeps_waiting = ticks(4) == 0;
        if (keeps_waiting)
            watch.keep_waiting();
        std::uint64_t taken = 0;
        auto latest = 0;
        for (auto now = 0;; ++now) {
            if (now >= first && now <= last && (now - first) % job == 0) {
                ++taken;
                latest = now;
            }
            auto const what =
                watch.on_wait(taken, now >= signal, reader_watch::time_point{now * 100ms});
            ASSERT_EQ(what == verdict::never_read,
                      !keeps_waiting && now < signal && now < first && now >= 50);
            ASSERT_EQ(what == verdict::paused, now - std::max(signal, latest) >= 10);
            if (what != verdict::wait)
                break;
        }
    }
    EXPECT_EQ(reader_watch{}.first_read_max(), 30s);
}

}  // namespace
}  // namespace sluice::tools::unconfirmed_output_test
