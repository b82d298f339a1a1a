// The notation of floating-point numbers in JSON and in messages.
#include "tools/common/number_text.hpp"

#include <gtest/gtest.h>

namespace sluice::test::number_text_test {
namespace {

using tools::number_text;

TEST(NumberText, HasAnExponentOnlyForVerySmallAndVeryLargeNumbers)
{
    EXPECT_EQ(number_text(-0.0), "-0");
    EXPECT_EQ(number_text(100000.0), "100000");
    EXPECT_EQ(number_text(1e15), "1000000000000000");
    EXPECT_EQ(number_text(1e16), "1e+16");
    EXPECT_EQ(number_text(-0.0001), "-0.0001");
    EXPECT_EQ(number_text(0.000099), "9.9e-05");
    EXPECT_EQ(number_text(-2.2250738585072014e-308), "-2.2250738585072014e-308");
}

TEST(NumberText, GivesAFloatItsOwnShortestDigits)
{
    EXPECT_EQ(number_text(0.1F), "0.1");
    EXPECT_EQ(number_text(0.0001F), "0.0001");
    EXPECT_EQ(number_text(123456789.0F), "123456790");
    EXPECT_EQ(number_text(1e11F), "100000000000");
    EXPECT_EQ(number_text(1e16F), "1e+16");
}

}  // namespace
}  // namespace sluice::test::number_text_test
