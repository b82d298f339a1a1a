// A window that was advertised stays valid when a reservation behind it ends. [2.5.6]
#include "support/engine_peer.hpp"

#include <gtest/gtest.h>

namespace sluice::test::shrunk_window_test {
namespace {

TEST(ShrunkWindow, StillTakesEveryFrameThatWasAdvertised)
{
    engine_peer peer;
    peer.open_session({.incoming_window = 2, .buffered_bytes_max = 1});
    auto options = link_named("R");
    options.max_message_size = 100;
    auto& r = peer.open_receiver(std::move(options));
    r.reserve(8, 0);
    r.set_credit(10);
    EXPECT_EQ(peer.wire(), "flow(nii=0 iw=10 noi=0 h0 dc=0 lc=10)");
    r.reserve(0, 0);
    for (auto id = 0u; id < 10; ++id) peer.send(engine_peer::first_frame(id), "x");
    EXPECT_TRUE(r.attached() && !r.over()) << r.error().to_string();
    for (auto i = 0u; i < 10; ++i) {
        ASSERT_FALSE(r.settle(*peer.deliveries.at(i)));
        std::ignore = peer.events();
    }
}

}  // namespace
}  // namespace sluice::test::shrunk_window_test
