// The texts of the errors.
#include <sluice/error.hpp>
#include <sluice/result.hpp>

#include <gtest/gtest.h>

#include <set>

namespace sluice::error_test {
namespace {

constexpr int last_error = static_cast<int>(error::websocket_failed);

bool is_declared(int value)
{
    // The gaps between the groups of the enumeration.
    return (value >= 1 && value <= 18) || (value >= 20 && value <= 52)
           || (value >= 60 && value <= 66) || (value >= 70 && value <= 89)
           || (value >= 100 && value <= last_error);
}

TEST(Error, EveryErrorHasATextOfItsOwnThatSaysMoreThanAName)
{
    std::set<std::string> texts;
    for (int value = 1; value <= last_error; ++value) {
        auto const text = make_error_code(static_cast<error>(value)).message();
        if (!is_declared(value)) {
            EXPECT_NE(text.find("unknown sluice error"), std::string::npos) << value;
            continue;
        }
        EXPECT_EQ(text.find("unknown"), text.find("unknown format code")) << value << " " << text;
        EXPECT_GT(text.size(), 30u) << value;
        EXPECT_TRUE(texts.insert(text).second) << value << " repeats: " << text;
    }
}

TEST(Error, TheCategoryIsNamedAndNoneIsNoError)
{
    EXPECT_STREQ(sluice_category().name(), "sluice");
    EXPECT_EQ(make_error_code(error::none).message(), "no error");
    EXPECT_FALSE(make_error_code(error::none));
    std::error_code const code = error::truncated;
    EXPECT_EQ(code, error::truncated);
}

TEST(Error, EqualsThePortableConditionOfItsKind)
{
    for (auto const e : {error::timed_out, error::handshake_timeout, error::idle_timeout_expired})
        EXPECT_TRUE(make_error_code(e) == std::errc::timed_out);
    EXPECT_TRUE(make_error_code(error::operation_aborted) == std::errc::operation_canceled);
    EXPECT_TRUE(make_error_code(error::invalid_url) == std::errc::invalid_argument);
    EXPECT_TRUE(make_error_code(error::connection_lost) == std::errc::connection_reset);
    EXPECT_TRUE(make_error_code(error::out_of_resources) == std::errc::not_enough_memory);
    EXPECT_FALSE(make_error_code(error::rejected) == std::errc::timed_out);
    EXPECT_NE(make_error_code(error::handshake_timeout), error::timed_out);
}

TEST(Result, HoldsAValueOrAnError)
{
    result<int> const good{5};
    ASSERT_TRUE(good);
    EXPECT_EQ(*good, 5);
    EXPECT_FALSE(good.error());

    result<int> bad{unexpected{error::wrong_type}};
    EXPECT_FALSE(bad);
    EXPECT_EQ(bad.error(), error::wrong_type);
    EXPECT_THROW((void)bad.value(), std::system_error);
}

}  // namespace
}  // namespace sluice::error_test
