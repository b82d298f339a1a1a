// The promises of unconfirmed_output, against a generated reader.
#include "support/seed_range.hpp"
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

}  // namespace
}  // namespace sluice::tools::unconfirmed_output_test
