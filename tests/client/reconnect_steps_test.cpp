// Reconnect steps that take long: receivers that go ahead.
#include "support/recovery_rig.hpp"

#include <boost/asio/use_future.hpp>
#include <gtest/gtest.h>

#include <future>
#include <optional>

namespace sluice::test::reconnect_steps_test {
namespace {

/// Reconnects, and returns the step, which lasts as long as the result.
std::optional<client::reconnect_step> reconnect_into_a_step(client_rig& rig)
{
    auto const started = std::make_shared<std::promise<client::reconnect_step>>();
    auto step = started->get_future();
    auto const registration = rig.connection.on_reconnect(
        [started](client::reconnect_step const& s) { started->set_value(s); });
    rig.peer.reset();
    rig.peer.open_connection();
    rig.peer.begin_session();
    return get(step);
}

TEST(ReconnectSteps, ReceiversMayGoAheadWhileSendersWait)
{
    recovery_rig rig;
    auto const sender = rig.sender();
    auto const receiver = rig.receiver();
    auto step = reconnect_into_a_step(rig);
    step->attach_receivers();
    EXPECT_EQ(rig.attach_forgetful()->name, receiver.name());
    rig.peer.expect<flow>();
    step.reset();
    EXPECT_EQ(rig.attach_forgetful()->name, sender.name());
}

TEST(ReconnectSteps, AStepIsCompleteWhenItsHandleIsAssignedTo)
{
    recovery_rig rig;
    auto const sender = rig.sender();
    auto step = reconnect_into_a_step(rig);
    *step = client::reconnect_step{nullptr};
    EXPECT_EQ(rig.attach_forgetful()->name, sender.name());
}

TEST(ReconnectSteps, AReceiverThatIsRefusedAheadOfThemAttachesAfterThem)
{
    recovery_rig rig;
    auto const receiver = rig.receiver();
    auto const detaches = receiver.detached();
    auto step = reconnect_into_a_step(rig);
    step->attach_receivers();
    auto const theirs = rig.peer.skip_to<attach>();
    rig.peer.send(attach{
        .name = theirs->name, .role = role::sender, .initial_delivery_count = sequence_number{0}});
    rig.peer.send(detach{.closed = true, .error = error_view{.condition = "amqp:not-found"}});
    rig.peer.expect<detach>();
    EXPECT_TRUE(detaches.next()->comes_back);
    rig.session.request_flow();
    rig.peer.expect<flow>();  // and no attach
    step.reset();
    EXPECT_EQ(rig.attach_forgetful()->name, receiver.name());
}

}  // namespace
}  // namespace sluice::test::reconnect_steps_test
