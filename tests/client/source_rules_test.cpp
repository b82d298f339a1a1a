// The rules for a broker's sources that decide whether a message is deleted, or a call succeeds.
#include "client/retries/retry_queue.hpp"
#include "client/state/returned_messages.hpp"
#include "client/state/subscription_rules.hpp"
#include "client/state/unseen_messages.hpp"

#include <sluice/client/source_filters.hpp>

#include <gmock/gmock.h>

namespace sluice::client::detail::source_rules_test {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

peer_profile broker(std::string product, std::string version = {})
{
    remote_open said;
    said.product = std::move(product);
    said.version = std::move(version);
    return profile_of(said);
}
peer_profile artemis() { return broker("apache-activemq-artemis"); }
peer_profile classic() { return broker("ActiveMQ"); }
peer_profile rabbitmq() { return broker("RabbitMQ", "4.2.0"); }

receiver_options subscribed(subscription const& s, std::string address = "news")
{
    auto options = subscribe(s);
    options.source.address = std::move(address);
    return options;
}

TEST(SourceRules, OnlyASourceThatOutlastsItsReceiverDeliversAgain)
{
    auto const durable = subscribed({.name = "a", .durable = true}).source;
    auto const named_queue = subscribed({}, "news::a").source;
    EXPECT_TRUE(redelivers_after_end({.address = "orders"}, {}, false, artemis()));
    EXPECT_TRUE(redelivers_after_end(durable, {}, false, artemis()));
    EXPECT_TRUE(redelivers_after_end(named_queue, {}, false, artemis()));
    EXPECT_TRUE(redelivers_after_end(subscribed({.name = "a", .shared = true}).source, {}, false,
                                     artemis()));
    EXPECT_FALSE(redelivers_after_end(durable, {}, true, artemis()));
    EXPECT_FALSE(redelivers_after_end(named_queue, {}, false, classic()));
    EXPECT_FALSE(redelivers_after_end({.dynamic = true}, {}, false, artemis()));
    EXPECT_FALSE(redelivers_after_end({.address = "orders", .distribution_mode = "copy"}, {}, false,
                                      artemis()));
}

TEST(SourceRules, ArtemisHasToProveAnUnsubscribe)
{
    subscription const durable{.name = "a", .durable = true};
    EXPECT_EQ(proof_of_unsubscribe(subscribed(durable), {}, artemis()), unsubscribe_proof::lookup);
    EXPECT_EQ(proof_of_unsubscribe(subscribed(durable, "news::a"), {}, artemis()),
              unsubscribe_proof::none);
    EXPECT_EQ(proof_of_unsubscribe(subscribed(durable), {}, classic()), unsubscribe_proof::detach);
    EXPECT_EQ(proof_of_unsubscribe(subscribed({}), {}, classic()), unsubscribe_proof::none);
}

TEST(SourceRules, ASubscriptionNameWithABarIsRefused)
{
    for (auto const durable : {false, true}) {
        for (auto const shared : {false, true}) {
            subscription const s{.name = "orders|eu", .durable = durable, .shared = shared};
            EXPECT_THAT([&] { subscribe(s); }, testing::ThrowsMessage<std::exception>(HasSubstr(
                                                   "subscription::name must not contain '|'")));
        }
    }
}

TEST(SourceRules, ASharedSubscriptionIsRefusedOnRabbitMqAlthoughItIsOffered)
{
    remote_open said;
    said.product = "RabbitMQ";
    said.version = "4.4.2";
    said.offered_capabilities = {"SHARED-SUBS"};
    remote_attach answer;
    answer.offered_capabilities = {"SHARED-SUBS"};
    auto const asked = subscribed({.name = "workers", .shared = true}, "/topic/news");
    EXPECT_THAT(why_unmet(asked, nullptr, {}, profile_of(said)), HasSubstr("no shared"));
    EXPECT_THAT(why_unmet(asked, &answer, {}, profile_of(said)), HasSubstr("no shared"));
}

TEST(SourceRules, ASharedSubscriptionWithoutANameIsRefusedUnlessItsAddressNamesAQueue)
{
    auto sharing = artemis();
    sharing.offers_shared_subscriptions = true;
    EXPECT_THAT(why_unmet(subscribed({.shared = true}), nullptr, {}, sharing),
                HasSubstr("set subscription::name"));
    EXPECT_EQ(why_unmet(subscribed({.shared = true}, "news::a"), nullptr, {}, sharing), "");
    EXPECT_EQ(why_unmet(subscribed({.name = "a", .shared = true}), nullptr, {}, sharing), "");
}

TEST(SourceRules, ASubscriptionThatOneBrokerWouldKeepIsNotClosedThere)
{
    receiver_options half;
    half.name = "a";
    half.source = {.address = "news", .durable = terminus_durability::configuration};
    EXPECT_TRUE(is_durable_subscription(half, {.capabilities = {"topic"}}, broker("other")));
    EXPECT_FALSE(is_durable_subscription(half, {.capabilities = {"queue"}}, artemis()));
    EXPECT_FALSE(is_durable_subscription(half, {}, broker("other")));
    half.name.clear();
    EXPECT_FALSE(is_durable_subscription(half, {.capabilities = {"topic"}}, broker("other")));
}

TEST(SourceRules, AFullPageOfClassicIsNoProofOfAnEmptyQueue)
{
    terminus const browser{.address = "orders", .distribution_mode = "copy"};
    EXPECT_TRUE(may_hide_messages(browser, {.messages = 400}, classic()));
    EXPECT_FALSE(may_hide_messages(browser, {.messages = 399}, classic()));
    EXPECT_FALSE(may_hide_messages(browser, {.messages = 400}, artemis()));
    auto const filter = source_filters{.selector = "a = 1"}.encoded();
    EXPECT_TRUE(may_hide_messages({.address = "orders", .filter = filter}, {}, classic()));
    EXPECT_FALSE(may_hide_messages({.address = "topic://news", .filter = filter}, {}, classic()));
}

TEST(SourceRules, BrowsingIsRefusedWhereItWouldDelete)
{
    terminus const queue{.address = "/queues/orders", .distribution_mode = "copy"};
    EXPECT_THAT(rabbitmq().why_browsing_consumes(queue, queue), HasSubstr("would delete"));
    EXPECT_THAT(artemis().why_browsing_consumes(queue, {}), HasSubstr("would delete"));
    EXPECT_EQ(artemis().why_browsing_consumes(queue, queue), "");
    EXPECT_EQ(artemis().why_browsing_consumes(queue, {.capabilities = {"topic"}}), "");
    EXPECT_EQ(rabbitmq().why_browsing_consumes({.address = "/queues/orders"}, {}), "");
}

TEST(SourceRules, AReceiverThatWouldGetOtherMessagesThanItAsksForIsRefused)
{
    receiver_options filtered;
    filtered.source = {.address = "orders", .filter = source_filters{.selector = "a"}.encoded()};
    EXPECT_THAT(why_unmet(filtered, nullptr, {}, broker("RabbitMQ", "3.13.7")),
                HasSubstr("does not apply the filter"));
    EXPECT_EQ(why_unmet(filtered, nullptr, {}, artemis()), "");

    remote_attach answer;
    answer.source.capabilities = {"queue"};
    EXPECT_THAT(why_unmet(subscribed({}), &answer, {}, artemis()), HasSubstr("not a topic"));
    answer.source.capabilities.emplace_back("topic");
    EXPECT_EQ(why_unmet(subscribed({}), &answer, {}, artemis()), "");
}

TEST(SourceRules, ASubscriptionThatTheNextRunWouldNotFindIsRefused)
{
    auto asked = subscribed({.name = "a", .durable = true});
    subscriber_facts const generated{.has_generated_id = true};
    EXPECT_EQ(why_unmet(asked, nullptr, {}, artemis()), "");
    EXPECT_THAT(why_unmet(asked, nullptr, generated, artemis()), HasSubstr("container id"));

    asked.source.address = "news::a";  // The address names the queue.
    EXPECT_EQ(why_unmet(asked, nullptr, generated, artemis()), "");

    asked.source.capabilities.clear();
    asked.source.address = "topic://news";
    EXPECT_THAT(why_unmet(asked, nullptr, generated, classic()), HasSubstr("container id"));
    asked.source.address = "orders";
    EXPECT_EQ(why_unmet(asked, nullptr, generated, classic()), "");
}

TEST(SourceRules, OnBrokerJADurableSubscriptionThatCanExpireIsRefused)
{
    auto asked = subscribed({.name = "a", .durable = true});
    auto const broker_j = broker("Apache Qpid Broker-J Core", "10.1.0");
    EXPECT_EQ(why_unmet(asked, nullptr, {.is_sole = true}, broker_j), "");
    asked.source.expiry_policy = "session-end";
    EXPECT_THAT(why_unmet(asked, nullptr, {.is_sole = true}, broker_j), HasSubstr("'never'"));
}

TEST(SourceRules, OnRabbitMqOnlyAnExchangeCanBeATopic)
{
    EXPECT_THAT(why_no_topic(subscribed({}, "/queues/news").source, rabbitmq()),
                HasSubstr("only one receiver"));
    EXPECT_EQ(why_no_topic(subscribed({}, "/exchanges/news/key").source, rabbitmq()), "");
}

TEST(SourceRules, ASubscriptionIsDurableAlthoughThePeerAlsoCallsItAQueue)
{
    auto const durable = subscribed({.name = "a", .durable = true});
    EXPECT_TRUE(is_durable_subscription(durable, {.capabilities = {"queue", "topic"}}, artemis()));
    EXPECT_TRUE(has_own_durable_queue(durable, artemis()));
    EXPECT_FALSE(has_own_durable_queue(subscribed({.name = "a"}), artemis()));
    EXPECT_FALSE(
        has_own_durable_queue(subscribed({.name = "a", .durable = true}, "news::a"), artemis()));
}

TEST(SourceRules, APeerThatGrantsNoTopicHasIgnoredANamedSubscription)
{
    auto const asked = subscribed({.name = "a", .durable = true}).source;
    EXPECT_TRUE(broker("other").ignores_subscription(asked, {}));
    EXPECT_FALSE(broker("other").ignores_subscription(asked, asked));
    EXPECT_FALSE(broker("other").ignores_subscription({.address = "orders"}, {}));
}

TEST(SourceRules, ATemporaryQueueOfBrokerJGoesWithItsLinkUnlessItIsToBeKept)
{
    auto const broker_j = broker("Apache Qpid Broker-J Core", "10.1.0");
    auto const has_policy = [&](terminus const& asked) {
        auto const properties = source_for(broker_j, asked).dynamic_node_properties;
        return !is_null(map_reader{raw_value{properties}}.find("lifetime-policy"));
    };
    EXPECT_TRUE(has_policy({.dynamic = true}));
    EXPECT_FALSE(has_policy({.dynamic = true, .expiry_policy = "never"}));
}

/// What a receiver on RabbitMQ 4.2 makes of a message with this annotation that it has had before.
message_identity returned_with(std::string_view annotation)
{
    message m;
    m.header.first_acquirer = false;
    m.message_annotations[symbol{annotation}] = std::int64_t{1};
    return identity_of(encoded(m), rabbitmq());
}

TEST(SourceRules, OnRabbitMqOnlyAQuorumQueueCountsAReturnAndAStreamShowsNone)
{
    EXPECT_TRUE(returned_with("x-delivery-count").return_was_counted);
    EXPECT_FALSE(returned_with("x-routing-key").return_was_counted);
    EXPECT_EQ(returned_with("x-routing-key").redelivered, true);
    EXPECT_EQ(returned_with("x-stream-offset").redelivered, std::nullopt);
}

TEST(SourceRules, OnServiceBusOnlyAReceiverOfLockedMessagesStopsByADrain)
{
    auto const service_bus = profile_of_azure({});
    auto const stops = [&](std::string address, sender_settle_mode mode) {
        receiver_options o;
        o.source.address = std::move(address);
        o.snd_settle_mode = mode;
        return stops_by_drain(o, service_bus);
    };
    EXPECT_TRUE(stops("orders", sender_settle_mode::unsettled));
    EXPECT_FALSE(stops("orders", sender_settle_mode::settled));
    for (auto const* const address : {"$cbs", "orders/$management", "h/ConsumerGroups/g"})
        EXPECT_FALSE(stops(address, sender_settle_mode::unsettled)) << address;
}

TEST(SourceRules, DeletedMessagesThatNobodySawAreReportedOnServiceBus)
{
    auto const service_bus = profile_of_azure({});
    EXPECT_THAT(warning_for({.count = 1, .is_presettled = true}, service_bus),
                HasSubstr("1 unseen message that"));
    EXPECT_THAT(warning_for({.count = 2, .is_presettled = true, .is_on_demand = true}, {}),
                HasSubstr("2 unseen messages"));
    EXPECT_EQ(warning_for({.count = 2}, service_bus), "");
    EXPECT_EQ(warning_for({.count = 2, .is_presettled = true}, artemis()), "");
}

TEST(SourceRules, WhereAStopCountsADeliveryANewConsumerAsksForOneMessage)
{
    EXPECT_EQ(retry_queue({.workers = 8, .ramps = true}).wanted({}), 1U);
    EXPECT_EQ(retry_queue({.workers = 8}).wanted({}), 8U);
}

}  // namespace
}  // namespace sluice::client::detail::source_rules_test
