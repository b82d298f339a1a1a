// A handle that owes an outcome gives it when it is assigned to, as it does when it is destroyed.
#include "support/node_rig.hpp"

#include <sluice/client/responder.hpp>

#include <gtest/gtest.h>

namespace sluice::test::assigned_handles_test {
namespace {

using namespace std::chrono_literals;

TEST(AssignedHandle, ReleasesItsDelivery)
{
    node_rig rig;
    auto const from = rig.prefetched("q", 2);
    auto held = from.receive(20s);
    auto second = from.receive(20s);
    held = std::move(second);
    EXPECT_EQ(from.receive(20s).message().body_text(), "0");
    EXPECT_EQ(held.message().body_text(), "1");
    EXPECT_FALSE(held.try_accept());
}

TEST(AssignedHandle, RollsBackItsTransaction)
{
    node_rig rig;
    auto const to = rig.session.open_sender("q");
    auto held = rig.session.begin_transaction();
    to.send("first", held.posting()).or_throw();
    auto second = rig.session.begin_transaction();
    to.send("second", second.posting()).or_throw();
    EXPECT_EQ(rig.length("q"), 2u);  // The node counts what is not committed yet.
    held = std::move(second);
    EXPECT_TRUE(eventually([&] { return rig.length("q") == 1; }));
    held.commit();
    EXPECT_EQ(rig.session.open_receiver("q").receive(20s).message().body_text(), "second");
}

TEST(AssignedHandle, AbortsItsStream)
{
    client_rig rig;
    auto const sender = rig.sender(2);
    auto held = sender.stream();
    get(in_background([&] { held.write(octets("ab")); }));
    EXPECT_TRUE(rig.peer.skip_to<transfer>()->more);
    held = client::body_stream{};
    EXPECT_TRUE(rig.peer.skip_to<transfer>()->aborted);
}

TEST(AssignedHandle, ReleasesItsRequest)
{
    std::optional<client::incoming_request> held;
    std::vector<std::string> seen;
    std::promise<void> third;
    node_rig rig;
    rig.fill("q", 2);
    client::responder::handler const serve = [&](client::incoming_request request) {
        seen.push_back(request.message().body_text().value());
        if (seen.size() < 3) {
            held = std::move(request);
        } else if (seen.size() == 3) {
            request.reply(message{});
            held->reply(message{});
            held.reset();
            third.set_value();
        }
    };
    auto const serving = client::responder::open(rig.session, "q", serve);
    get(third.get_future());
    EXPECT_EQ(seen, (std::vector<std::string>{"0", "1", "0"}));
}

}  // namespace
}  // namespace sluice::test::assigned_handles_test
