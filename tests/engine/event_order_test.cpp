// The order of events does not depend on when forgotten links and sessions are freed.
#include "support/engine_peer.hpp"

#include <gtest/gtest.h>

namespace sluice::test::event_order_test {
namespace {

TEST(EventOrder, OfWithdrawnDeliveriesFollowsTheOrderOfAttaches)
{
    auto const body = octets_of("m");
    engine_peer peer;
    auto& session = peer.open_session();
    auto& first = peer.open_sender(link_named("first"));
    for (auto const* const name : {"a", "b"})
        ASSERT_TRUE(peer.open_sender(link_named(name)).send({.head = body}));
    peer.send(detach{.handle = first.local_handle(), .closed = true});
    peer.forget_so_far();
    session.forget(first);

    std::string order;
    peer.on_event = [&](e::event const& v) {
        if (v.kind == e::event_kind::aborted)
            order += v.link->name();
    };
    ASSERT_FALSE(session.end());
    peer.forget_so_far();
    EXPECT_EQ(order, "ab");
}

}  // namespace
}  // namespace sluice::test::event_order_test
