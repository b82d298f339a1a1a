// Subscriptions that outlive their links: who ends them, and who does not.
#include "support/node_rig.hpp"
#include "support/recovery_rig.hpp"

#include <sluice/client/source_filters.hpp>

#include <gmock/gmock.h>

namespace sluice::test::subscriptions_test {
namespace {

using testing::HasSubstr;

struct DurableSubscription : testing::Test, client_rig {
    static client::connection_options with_id()
    {
        auto options = recovering();
        options.container_id = "app";
        return options;
    }
    DurableSubscription() : client_rig{from_zero(), with_id()} {}

    auto unsubscribe() const
    {
        return in_background([this] { from.unsubscribe(); });
    }

    client::receiver from = receiver(client::subscribe({.name = "audit", .durable = true}));
};

TEST_F(DurableSubscription, OutlastsTheLastHandle)
{
    EXPECT_EQ(from.name(), "audit");
    from = {};
    EXPECT_FALSE(peer.skip_to<detach>()->closed);
}

TEST_F(DurableSubscription, OutlastsACloseSoThatALaterUnsubscribeFails)
{
    auto closing = in_background([&] { from.close(); });
    EXPECT_FALSE(peer.skip_to<detach>()->closed);
    auto overlapping = unsubscribe();
    peer.send(detach{});
    EXPECT_FALSE(get(closing).code);
    EXPECT_EQ(get(overlapping).code, make_error_code(error::link_not_attached));
    EXPECT_THAT(get(unsubscribe()).what, HasSubstr("open it again"));
}

TEST_F(DurableSubscription, AnUnsubscribeIsNotConfirmedByTheAnswerToAnEarlierClose)
{
    from.async_close(asio::detached);
    EXPECT_FALSE(peer.skip_to<detach>()->closed);
    auto overlapping = from.async_unsubscribe(asio::use_future);
    get(connection.async_sleep(milliseconds{1}, asio::use_future));  // That call has begun.
    peer.send(detach{.closed = true});
    EXPECT_EQ(get(in_background([&] { overlapping.get(); })).code, error::link_not_attached);
}

TEST_F(DurableSubscription, OutlastsACloseWithAnError)
{
    from.async_close({.condition = "amqp:internal-error"}, asio::detached);
    EXPECT_FALSE(peer.skip_to<detach>()->closed);
}

TEST_F(DurableSubscription, EndsWithAnUnsubscribeThatThePeerConfirms)
{
    auto ending = unsubscribe();
    EXPECT_TRUE(peer.skip_to<detach>()->closed);
    peer.send(detach{.closed = true});
    EXPECT_EQ(get(ending).what, "");
    EXPECT_EQ(get(unsubscribe()).what, "");
}

TEST_F(DurableSubscription, AnUnsubscribeReportsThePeersRefusal)
{
    auto ending = unsubscribe();
    peer.skip_to<detach>();
    peer.send(detach{.closed = true, .error = error_view{.condition = "amqp:unauthorized-access"}});
    EXPECT_THAT(get(ending).what, testing::AllOf(HasSubstr("amqp:unauthorized-access"),
                                                 HasSubstr("'audit' may still collect")));
}

TEST_F(DurableSubscription, AnUnsubscribeFailsIfThePeerOnlySuspendsTheLink)
{
    auto ending = unsubscribe();
    peer.skip_to<detach>();
    peer.send(detach{.closed = false});
    EXPECT_TRUE(get(ending).code);
}

TEST_F(DurableSubscription, AnUnsubscribeFailsIfItsAnswerIsLost)
{
    auto ending = unsubscribe();
    peer.skip_to<detach>();
    peer.reset();
    EXPECT_THAT(get(ending).what, HasSubstr("'audit' may still collect"));
}

TEST_F(DurableSubscription, AnUnsubscribeFailsInAnOutage)
{
    auto const changes = connection.state_changes();
    peer.reset();
    while (changes.next(milliseconds{20'000}).value().state != client::connection_state::recovering) {
    }
    EXPECT_EQ(get(unsubscribe()).code, make_error_code(error::link_not_attached));
}

TEST(Subscriptions, AnUnsubscribeFailsForAReceiverThatIsNotDurable)
{
    client_rig rig;
    auto const from = rig.receiver(client::subscribe({.name = "audit"}));
    auto ending = in_background([&] { from.unsubscribe(); });
    rig.peer.send(rig.peer.skip_to<detach>().value);
    auto const result = get(ending);
    EXPECT_EQ(result.code, make_error_code(error::precondition_failed));
    EXPECT_THAT(result.what, HasSubstr(".durable = true"));
}

TEST(Subscriptions, TheNodeRefusesAnUnsubscribeWhileAnotherReceiverShares)
{
    node_rig const rig{{.id = "app"}};
    auto const open = [&](unsigned number) {
        return rig.session.open_receiver(
            "news", client::subscribe(
                        {.name = "s", .durable = true, .shared = true, .receiver_number = number}));
    };
    auto const other = open(1);
    EXPECT_THAT(get(in_background([&] { open(0).unsubscribe(); })).what,
                HasSubstr("close its other receivers"));
    EXPECT_EQ(get(in_background([&] { other.unsubscribe(); })).what, "");
}

TEST(Subscriptions, OtherReceiversCloseTheirLinkWithTheLastHandle)
{
    client_rig rig;
    auto receiver = rig.receiver();
    receiver = {};
    EXPECT_TRUE(rig.peer.skip_to<detach>()->closed);
}

}  // namespace
}  // namespace sluice::test::subscriptions_test
