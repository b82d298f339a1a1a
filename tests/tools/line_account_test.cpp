// What `sluice channel send` reports of its lines is what happened to them.
#include "support/seed.hpp"
#include "tools/channel/line_account.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <numeric>
#include <random>
#include <set>
#include <sstream>
#include <vector>

namespace sluice::tools::line_account_test {
namespace {

using result = line_account::result;

std::set<std::uint64_t> numbers_in(number_ranges const& ranges)
{
    std::set<std::uint64_t> out;
    std::istringstream in{ranges.text()};
    for (std::string range; std::getline(in, range, ',');)
        for (auto n = std::stoull(range); n <= std::stoull(range.substr(range.find('-') + 1)); ++n)
            out.insert(n);
    return out;
}

bool is_failure(result r) { return r == result::not_sent || r == result::unknown; }

TEST(LineAccount, KeepsItsLimitsAndAccountsForEveryLine)
{
    std::mt19937 random{test::test_seed()};
    for (auto run = 0; run != 500; ++run) {
        std::size_t const limit = 1 + random() % 20;
        line_account account{limit};
        std::deque<std::size_t> in_flight;
        std::vector<result> results;
        for (auto step = 0; step < 100 || !in_flight.empty(); ++step) {
            std::size_t const size = random() % (random() % 8 == 0 ? 6'000'000 : 100);
            auto const has_failed = std::ranges::any_of(results, is_failure);
            if (in_flight.empty()) {
                ASSERT_EQ(account.may_start(size), !has_failed);
            }
            if (step < 100 && random() % 3 != 0 && account.may_start(size)) {
                account.on_started(size);
                in_flight.push_back(size);
                ASSERT_FALSE(has_failed || account.all_sent());
                ASSERT_LE(in_flight.size(), limit);
                ASSERT_TRUE(in_flight.size() == 1
                            || std::reduce(in_flight.begin(), in_flight.end())
                                   <= line_account::bytes_max);
            } else if (!in_flight.empty()) {
                in_flight.pop_front();
                results.push_back(has_failed || random() % 30 == 0
                                      ? static_cast<result>(random() % 4)
                                      : result::sent);
                account.on_result(results.back());
            }
        }
        auto const failed = account.first_failed();
        auto const sent = numbers_in(account.sent_later());
        auto const unknown = numbers_in(account.possibly_sent_later());
        for (std::size_t line = 1; line <= results.size(); ++line) {
            auto const what = results[line - 1];
            auto const is_later = failed != 0 && line > failed;
            ASSERT_TRUE(is_later || is_failure(what) == (line == failed));
            ASSERT_EQ(sent.contains(line), is_later && what == result::sent);
            ASSERT_EQ(unknown.contains(line), is_later && what == result::unknown);
        }
        ASSERT_EQ(account.sent(),
                  static_cast<std::uint64_t>(std::ranges::count(results, result::sent)));
        ASSERT_EQ(account.all_sent(), account.sent() == results.size());
    }
}

}  // namespace
}  // namespace sluice::tools::line_account_test
