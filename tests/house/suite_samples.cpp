// A suite for each way in which one can end. suites_test.py checks what CTest makes of them.
#include <gtest/gtest.h>

#include <cstdlib>

namespace {

TEST(Passes, Once) { SUCCEED(); }

TEST(Skips, NotThisOne) { SUCCEED(); }
TEST(Skips, ThisOne) { GTEST_SKIP() << "requires something"; }

TEST(FailsBesideASkip, Skips) { GTEST_SKIP(); }
TEST(FailsBesideASkip, Fails) { FAIL(); }

TEST(EndsEarly, Exits) { std::exit(0); }
TEST(EndsEarly, NeverRuns) { FAIL(); }

// As a leak report does.
TEST(FailsAtExit, AfterASkip)
{
    ASSERT_EQ(std::atexit([] { std::_Exit(23); }), 0);
    GTEST_SKIP();
}

using Values = testing::TestWithParam<int>;
TEST_P(Values, AreOdd) { EXPECT_EQ(GetParam() % 2, 1); }
INSTANTIATE_TEST_SUITE_P(Right, Values, testing::Values(1, 3));
INSTANTIATE_TEST_SUITE_P(Wrong, Values, testing::Values(1, 2));

template <class T>
using Types = testing::Test;
using widths = testing::Types<char, int>;
TYPED_TEST_SUITE(Types, widths, );
TYPED_TEST(Types, AreOneByte) { EXPECT_EQ(sizeof(TypeParam), 1U); }

}  // namespace
