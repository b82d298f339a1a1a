// The conversion of a result to std::expected.
#include <sluice/result.hpp>

#include <gtest/gtest.h>

#include <expected>
#include <memory>
#include <string>

namespace sluice::test::result_test {
namespace {

template <class T>
using expected = std::expected<T, std::error_code>;

static_assert(!std::convertible_to<result<std::unique_ptr<int>>&, expected<std::unique_ptr<int>>>);

TEST(ResultAsExpected, CopiesTheValue)
{
    result<std::string> source{"text"};
    expected<std::string> const copy = source;
    EXPECT_EQ(copy.value(), "text");
    EXPECT_EQ(*source, "text");
}

TEST(ResultAsExpected, MovesTheValue)
{
    expected<std::unique_ptr<int>> const moved = result{std::make_unique<int>(7)};
    EXPECT_EQ(*moved.value(), 7);
}

TEST(ResultAsExpected, KeepsTheError)
{
    result<int> const failed{unexpected{error::invalid_url}};
    expected<int> const copy{failed};
    EXPECT_EQ(copy.error_or(std::error_code{}), error::invalid_url);
    expected<int> moved;
    moved = result<int>{unexpected{error::rejected}};
    EXPECT_EQ(moved.error_or(std::error_code{}), error::rejected);
}

TEST(ResultAsExpected, KeepsAFalseValue)
{
    expected<bool> const converted = result<bool>{false};
    EXPECT_FALSE(converted.value());
}

}  // namespace
}  // namespace sluice::test::result_test
