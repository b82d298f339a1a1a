// Nothing refers to a delivery once it is over. Its memory goes to a later delivery, and a tolerant
// session lets the peer use its id again, so a stale reference would affect another message.
#include "support/engine_peer.hpp"

#include <gtest/gtest.h>

namespace sluice::test::stale_references_test {
namespace {

disposition settlement_of(std::uint32_t id)
{
    return {.role = role::sender, .first = delivery_number{id}, .settled = true};
}

/// Two streamed receivers. The deliveries 0 and 2 of the second stay unsettled, so that the first
/// receiver's delivery 1 is neither the oldest nor the newest of the session.
struct receiving_peer : engine_peer {
    receiving_peer()
    {
        open_session();
        auto options = link_named("R", 10);
        options.streamed = options.reports_sender_state = true;
        first = &open_receiver(options);
        second = &open_receiver(link_named("S", 10));
        deliver(0);
        send(first_frame(1, true), "x");
        subject = deliveries.back();
        deliver(2);
    }
    /// To the second receiver.
    void deliver(std::uint32_t id)
    {
        auto t = first_frame(id);
        t.handle = second->local_handle();
        send(t, "y");
    }
    /// Leaves the events unpolled.
    template <class Performative>
    void feed(Performative const& p, std::string_view payload = {})
    {
        std::ignore = engine.receive(frame_of(p, payload), now);
    }
    void settle_subject() { std::ignore = first->settle(*subject); }

    e::receiver* first = nullptr;
    e::receiver* second = nullptr;
    e::incoming_delivery* subject = nullptr;
};

struct ending {
    char const* name;
    void (*play)(receiving_peer&);
    bool is_left_to_settle = true;
};

constexpr ending endings[] = {
    {"settled on a later frame", [](receiving_peer& p) { p.send(transfer{.settled = true}); }},
    {"aborted", [](receiving_peer& p) { p.send(transfer{.aborted = true}); }},
    {"settled by a disposition",
     [](receiving_peer& p) {
         p.send(transfer{});
         p.send(settlement_of(1));
     }},
    {"lost with its link", [](receiving_peer& p) { p.send(detach{}); }},
    {"settled by its owner in its middle",
     [](receiving_peer& p) {
         p.settle_subject();
         p.send(transfer{});
     },
     false}};

TEST(DeliveryThatIsOver, IsNotFoundByALateDisposition)
{
    for (auto const& way : endings) {
        receiving_peer peer;
        way.play(peer);
        if (way.is_left_to_settle)
            peer.settle_subject();
        peer.deliver(3);
        peer.forget_so_far();
        peer.send(settlement_of(1));
        EXPECT_EQ(peer.events(), "") << way.name;
        EXPECT_FALSE(peer.deliveries.back()->settled()) << way.name;
    }
}

TEST(DeliveryThatIsOver, LeavesItsIdToALaterOne)
{
    for (auto const& way : endings) {
        receiving_peer peer;
        way.play(peer);
        peer.deliver(1);
        if (way.is_left_to_settle)
            peer.settle_subject();
        peer.forget_so_far();
        peer.send(settlement_of(1));
        EXPECT_EQ(peer.events(), "delivery_settled(S 1)") << way.name;
        peer.send(settlement_of(1));
        EXPECT_EQ(peer.events(), "") << way.name;
    }
}

TEST(DeliveryThatIsSettledByItsOwner, TakesItsUnpolledEventsAlong)
{
    constexpr ending events[] = {
        {"more bytes", [](receiving_peer& p) { p.feed(transfer{.more = true}, "z"); }},
        {"its end", [](receiving_peer& p) { p.feed(transfer{}, "z"); }},
        {"its abort", [](receiving_peer& p) { p.feed(transfer{.aborted = true}); }},
        {"its withdrawal", [](receiving_peer& p) {
             auto const state = encoded(delivery_state{released{}});
             p.feed(
                 disposition{.role = role::sender, .first = delivery_number{1}, .state = {state}});
         }}};
    for (auto const& event : events) {
        receiving_peer peer;
        peer.forget_so_far();
        event.play(peer);
        ASSERT_TRUE(peer.engine.has_events()) << event.name;
        peer.settle_subject();
        EXPECT_EQ(peer.events(), "") << event.name;
    }

    receiving_peer peer;
    peer.forget_so_far();
    peer.feed(settlement_of(0));
    EXPECT_EQ(peer.second->settle(*peer.deliveries.at(0)), error::already_settled);
    EXPECT_EQ(peer.events(), "") << "its settlement";
}

TEST(DeliveryThatWasAnsweredBeforeItsLastFrame, IsNotFoundByALateDisposition)
{
    engine_peer peer;
    peer.open({.container_id = "peer", .max_frame_size = 512});
    peer.open_session();
    auto& link = peer.open_sender();
    peer.grant(2, link);
    bytes const body(600);
    ASSERT_TRUE(link.send({body}));
    std::ignore = peer.wire_once(512);
    disposition const outcome{.role = role::receiver, .state = {encoded_accepted}};
    peer.send(outcome);
    peer.forget_so_far();
    ASSERT_TRUE(link.send({body}));
    peer.forget_so_far();
    peer.send(outcome);
    EXPECT_EQ(peer.events(), "");
    EXPECT_EQ(link.unsettled(), 1U);
}

}  // namespace
}  // namespace sluice::test::stale_references_test
