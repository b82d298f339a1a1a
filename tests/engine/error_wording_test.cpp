// Errors name frames and count in plain English.
#include "support/engine_peer.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace sluice::test::error_wording_test {
namespace {

using testing::StartsWith;

TEST(ErrorWording, NamesAFrameThatComesBeforeOpen)
{
    engine_peer peer;
    ASSERT_FALSE(peer.engine.open());
    peer.send_header();
    peer.send(begin{});
    EXPECT_THAT(peer.engine.error().description, StartsWith("begin before open"));
}

TEST(ErrorWording, NamesAFrameOnAChannelWithoutASession)
{
    engine_peer peer;
    peer.open();
    peer.send(flow{}, {}, 3);
    EXPECT_THAT(peer.engine.error().description, StartsWith("flow on channel 3"));
}

TEST(ErrorWording, CountsOneByteInTheSingular)
{
    for (auto const& [extra, text] : {std::pair{"x", "1 byte after"}, {"xy", "2 bytes after"}}) {
        engine_peer peer;
        peer.open_session();
        peer.send(flow{}, extra);
        EXPECT_THAT(peer.engine.error().description, StartsWith(text));
    }
}

}  // namespace
}  // namespace sluice::test::error_wording_test
