// What the client asks of each broker for an address, and what it refuses.
#include "client/state/subscription_rules.hpp"
#include "support/recovery_rig.hpp"

#include <sluice/client/source_filters.hpp>
#include <sluice/codec/reader.hpp>

#include <gmock/gmock.h>

namespace sluice::test::addresses_test {
namespace {

using namespace client::detail;
using client::subscribe;
using client::terminus;
using testing::HasSubstr;

peer_profile broker(std::string product, std::string version = {})
{
    client::remote_open said;
    said.product = std::move(product);
    said.version = std::move(version);
    if (said.product == "qpid" || said.product.ends_with("artemis"))
        said.offered_capabilities = {"SHARED-SUBS"};
    return profile_of(said);
}

TEST(Addresses, OnlyAPlainOneOnArtemisMayBecomeATopic)
{
    auto const artemis = broker("apache-activemq-artemis");
    EXPECT_TRUE(may_become_topic({.address = "orders"}, artemis));
    EXPECT_TRUE(may_become_topic({.address = "orders", .capabilities = {"other"}}, artemis));
    EXPECT_FALSE(may_become_topic({.address = "orders"}, broker("qpid")));
    for (auto const* const address : {"", "news.#", "news.*", "a::q", "activemq.management"})
        EXPECT_FALSE(may_become_topic({.address = address}, artemis)) << address;
    for (auto const* const kind : {"queue", "topic", "temporary-queue"})
        EXPECT_FALSE(may_become_topic({.address = "a", .capabilities = {kind}}, artemis)) << kind;
}

TEST(Addresses, ATopicOnClassicGetsItsPrefixOnce)
{
    auto const classic = broker("ActiveMQ");
    for (auto const* const address : {"news", "topic://news"})
        EXPECT_EQ(source_for(classic, {.address = address, .capabilities = {"topic"}}).address,
                  "topic://news");
    EXPECT_EQ(node_for(classic, {.address = "news"}).address, "news");
    EXPECT_EQ(node_for(classic, {.capabilities = {"topic"}}).address, "");
    EXPECT_THAT(why_no_topic({.address = "queue://a", .capabilities = {"topic"}}, classic),
                HasSubstr("remove 'queue://'"));
}

TEST(Addresses, OnlyThoseThatDeclareAQueueOnRabbitMqAreDurable)
{
    auto const is_durable = [](char const* address) {
        return node_for(broker("RabbitMQ", "4.2.0"), {.address = address}).durable
               != terminus_durability::none;
    };
    EXPECT_TRUE(is_durable("orders") && is_durable("/queue/orders"));
    for (auto const* const address : {"", "/queues/q", "/amq/queue/q", "/topic/a", "/management"})
        EXPECT_FALSE(is_durable(address)) << address;
}

TEST(Addresses, ATemporaryQueueOnBrokerJEndsWithItsLinkUnlessItHasAPolicy)
{
    auto const sent = [](value_map const& properties) {
        terminus const asked{.dynamic = true,
                             .dynamic_node_properties = encoded(value{properties})};
        return source_for(broker("qpid"), asked).dynamic_node_properties;
    };
    auto const added = sent({{symbol{"x-size"}, 3}});
    EXPECT_EQ(as_integer(map_reader{raw_value{added}}.find("x-size")), 3);
    EXPECT_EQ(peek_descriptor(map_reader{raw_value{added}}.find("lifetime-policy").encoded),
              descriptor_of<delete_on_close>);
    value_map const own{{symbol{"lifetime-policy"}, "own"}};
    EXPECT_EQ(sent(own), encoded(value{own}));
}

TEST(SubscriptionRules, NameTheRemedyBeforeTheAttach)
{
    struct row {
        char const* product;
        char const* address;
        client::subscription kind;
        subscriber_facts subscriber;
        char const* remedy;  // null: it is admitted
    };
    client::subscription const durable{.name = "s", .durable = true};
    client::subscription const global{.name = "s", .durable = true, .shared = true, .global = true};
    subscriber_facts const generated{.has_generated_id = true};
    auto const* const sole = "sole-connection-for-container";
    for (auto const& r :
         {row{"other", "news", durable, {}, nullptr},
          {"other", "news", durable, generated, "container_options::id"},
          {"other", "news", {.durable = true}, {}, "subscription::name"},
          {"other", "news", global, generated, nullptr},
          {"qpid", "amq.topic", durable, {}, sole},
          {"qpid", "amq.topic", durable, {.is_sole = true}, nullptr},
          {"qpid", "amq.topic", global, {}, sole},
          {"qpid", "amq.topic", global, generated, nullptr},
          {"qpid", "amq.topic", global, {.has_generated_id = true, .reconnects = true}, sole},
          {"qpid", "amq.topic", {.name = "s", .shared = true}, generated, nullptr},
          {"ActiveMQ", "news", durable, {}, nullptr},
          {"ActiveMQ", "news", global, {}, "share a queue"},
          {"RabbitMQ", "/topic/a", {}, generated, nullptr},
          {"RabbitMQ", "/topic/a", durable, {}, "declare a queue"},
          {"RabbitMQ", "news", {}, {}, "send to an exchange"}}) {
        auto options = subscribe(r.kind);
        options.source.address = r.address;
        auto const why = why_unmet(options, nullptr, r.subscriber, broker(r.product, "4.2.0"));
        if (r.remedy)
            EXPECT_THAT(why, HasSubstr(r.remedy)) << r.product;
        else
            EXPECT_EQ(why, "") << r.product;
    }
}

TEST(SubscriptionRules, RefuseADurableSourceOnlyOnceItIsKnownToBeATopic)
{
    client::receiver_options options;
    options.name = "reader";
    options.source = {
        .address = "a", .durable = terminus_durability::unsettled_state, .expiry_policy = "never"};
    subscriber_facts const generated{.has_generated_id = true};
    client::remote_attach answer;
    EXPECT_EQ(why_unmet(options, nullptr, generated, broker("qpid")), "");
    answer.source.capabilities = {"queue"};
    EXPECT_EQ(why_unmet(options, &answer, generated, broker("qpid")), "");
    EXPECT_FALSE(is_durable_subscription(options, answer.source, broker("qpid")));
    answer.source.capabilities = {"topic"};
    EXPECT_THAT(why_unmet(options, &answer, generated, broker("qpid")),
                testing::AllOf(HasSubstr("container_options::id"), HasSubstr("sole-connection")));
}

struct PlainAddressOnArtemis : testing::Test {
    void begin(std::uint32_t handle_max = 1023)
    {
        auto options = from_zero();
        options.handle_max = handle_max;
        rig.emplace(options, recovering(), greeting);
        opening = in_background([this] { return rig->session.open_sender("orders"); });
    }
    static terminus source_in(attach const& a)
    {
        auto in = a.source.encoded;
        source s;
        EXPECT_FALSE(decode(in, s));
        return {.address = std::string{as_text(s.address).value_or("")},
                .distribution_mode = std::string{s.distribution_mode.text}};
    }
    void refuse_browser(char const* condition)
    {
        auto const browser = rig->peer.expect<attach>();
        rig->peer.send(attach{.name = browser->name,
                              .handle = browser->handle,
                              .role = role::sender,
                              .initial_delivery_count = sequence_number{0}});
        rig->peer.send(detach{.handle = browser->handle,
                              .closed = true,
                              .error = error_view{.condition = symbol{condition}}});
    }
    role first_attach_after_reconnect()
    {
        rig->peer.reset();
        rig->peer.open_connection(greeting);
        rig->peer.begin_session();
        return rig->peer.skip_to<attach>()->role;
    }

    bytes const product = encoded(value{value_map{{symbol{"product"}, "apache-activemq-artemis"}}});
    sluice::open const greeting{.container_id = "peer", .properties = {product}};
    std::future<ended<client::sender>> opening;
    std::optional<client_rig> rig;
};

TEST_F(PlainAddressOnArtemis, IsBrowsedFirstAndTheBrowserGetsNoCredit)
{
    begin();
    auto const browser = rig->peer.attach_link();
    EXPECT_EQ(source_in(browser.value).address, "orders");
    EXPECT_EQ(source_in(browser.value).distribution_mode, "copy");
    EXPECT_EQ(rig->peer.attach_link()->role, role::sender);
    EXPECT_EQ(rig->peer.expect<detach>()->handle, browser->handle);
    EXPECT_EQ(get(opening).what, "");
}

TEST_F(PlainAddressOnArtemis, OpensWithoutTheRightToBrowseAndAsksAgainAfterAReconnect)
{
    begin();
    refuse_browser("amqp:unauthorized-access");
    rig->peer.attach_link();
    auto const sender = get(opening).value.value();
    EXPECT_EQ(first_attach_after_reconnect(), role::receiver);
}

TEST_F(PlainAddressOnArtemis, StaysATopicAfterAReconnect)
{
    begin();
    refuse_browser("amqp:illegal-state");
    rig->peer.attach_link();
    auto const sender = get(opening).value.value();
    EXPECT_EQ(first_attach_after_reconnect(), role::sender);
}

TEST_F(PlainAddressOnArtemis, RefusesADurableSourceOnATopicBeforeItsAttach)
{
    rig.emplace(from_zero(), recovering(), greeting);
    client::receiver_options options;
    options.source.durable = terminus_durability::configuration;
    options.source.expiry_policy = "never";
    auto subscribing = in_background([&] { return rig->session.open_receiver("news", options); });
    refuse_browser("amqp:illegal-state");
    EXPECT_THAT(get(subscribing).what, HasSubstr("subscription::name"));
}

TEST_F(PlainAddressOnArtemis, ThatIsAQueueRefusesAPublisherBeforeItsAttach)
{
    rig.emplace(from_zero(), recovering(), greeting);
    auto const news = client::topic_address("news");
    opening = in_background([&] { return rig->session.open_sender(news); });
    refuse_browser("amqp:illegal-state");
    EXPECT_THAT(get(opening).what, HasSubstr("the address is a queue"));
    rig->peer.expect<detach>();

    opening = in_background([&] { return rig->session.open_sender(news); });
    EXPECT_EQ(rig->peer.attach_link()->role, role::receiver);
    rig->peer.send(rig->peer.expect<detach>().value);
    EXPECT_EQ(rig->peer.attach_link()->role, role::sender);
    auto const sender = get(opening).value.value();
    EXPECT_EQ(first_attach_after_reconnect(), role::receiver);
}

TEST_F(PlainAddressOnArtemis, ThatIsAQueueRefusesAPublisherWhoseBrowserMeetsALoss)
{
    rig.emplace(from_zero(), recovering(), greeting);
    opening =
        in_background([&] { return rig->session.open_sender(client::topic_address("news")); });
    EXPECT_EQ(rig->peer.expect<attach>()->role, role::receiver);
    rig->peer.reset();
    rig->peer.open_connection(greeting);
    rig->peer.begin_session();
    refuse_browser("amqp:illegal-state");
    EXPECT_THAT(get(opening).what, HasSubstr("the address is a queue"));
}

TEST_F(PlainAddressOnArtemis, APublisherThatWaitsForItsBrowserTimesOutAndNeverAttaches)
{
    rig.emplace(from_zero(), recovering(), greeting);
    opening = in_background(
        [&] { return rig->session.open_sender(client::topic_address("news"), answered_soon()); });
    rig->peer.attach_link();
    EXPECT_EQ(get(opening).code, error::timed_out);
    rig->peer.send(rig->peer.expect<detach>().value);
    rig->session.async_end(asio::detached);
    rig->peer.expect<end>();
}

TEST_F(PlainAddressOnArtemis, OpensWithTheSessionsLastHandle)
{
    begin(0);
    rig->peer.attach_link();
    rig->peer.send(rig->peer.expect<detach>().value);
    EXPECT_EQ(rig->peer.attach_link()->role, role::sender);
    auto const opened = get(opening);
    EXPECT_EQ(opened.what, "");
    EXPECT_THAT(get(in_background([&] { return rig->session.open_sender("more"); })).what,
                HasSubstr("session_options::handle_max"));
}

}  // namespace
}  // namespace sluice::test::addresses_test
