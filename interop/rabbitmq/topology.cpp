// Management, virtual hosts and replies on one node.
#include "single_node.hpp"

#include <sluice/client/responder.hpp>

#include <boost/asio/co_spawn.hpp>

namespace sluice::test::real_rabbitmq::topology {
namespace {

using rabbitmq::exchange_address;

TEST_F(RabbitMqNode, RunsTheExampleOfTheGuide)
{
    ASSERT_TRUE(succeeds(script("token", R"(--seconds 600 > "$BROKER_DIR/token")")));
    EXPECT_TRUE(succeeds("examples/rabbitmq " + url_at(broker_port()) + " 'amqp://"
                         + host_at(broker_port()) + R"(' "$BROKER_DIR/token")"));
}

TEST_F(RabbitMqNode, PassesTheTestsOfTheCommand)
{
    EXPECT_TRUE(succeeds(R"(python3 -B "$BROKERS/../cli/rabbitmq.py" "$SLUICE")"));
}

TEST_F(RabbitMqNode, DeclaresBindsPurgesAndDeletesWithAnyName)
{
    std::string const odd = "a/b c%2F&=;+?#\xc3\xa9";
    auto const info = admin.declare_queue(
        {.name = odd, .type = queue_type::quorum, .arguments = {{"x-max-length", 10}}});
    EXPECT_EQ(info.name, odd);
    EXPECT_EQ(info.type, "quorum");
    EXPECT_EQ(info.arguments.find("x-max-length")->integer(), 10);
    EXPECT_THAT(info.replicas, testing::ElementsAre(info.leader));
    admin.declare_exchange({.name = odd});
    rabbitmq::binding const binding{.source = odd, .to_queue = odd, .key = odd};
    admin.bind(binding);
    auto const to = connection.open_sender(exchange_address(odd, odd));
    for (int i = 0; i < 2; ++i) EXPECT_TRUE(to.send("x").accepted());
    EXPECT_TRUE(eventually([&] { return admin.get_queue(odd).message_count == 2; }));
    EXPECT_EQ(admin.purge_queue(odd), 2u);
    connection.open_sender(queue_address(odd)).send("x").or_throw();
    admin.unbind(binding);
    EXPECT_THAT(failure_of([&] { to.send("x"); }), HasSubstr("released"));
    EXPECT_EQ(admin.delete_queue(odd), 1u);
    admin.delete_exchange(odd);
    EXPECT_THAT(failure_of([&] { admin.get_queue(odd); }), HasSubstr("404"));
    EXPECT_THAT(failure_of([&] { connection.open_sender(exchange_address(odd)); }),
                HasSubstr("not-found"));
}

TEST_F(RabbitMqNode, UnbindsOnlyTheBindingWithTheSameArguments)
{
    declare(queue_type::classic);
    admin.declare_exchange({.name = name, .type = "fanout", .internal = true});
    admin.bind({.source = name, .to_queue = name});
    auto const with_size = [&](value size) {
        return rabbitmq::binding{.source = "amq.headers",
                                 .to_exchange = name,
                                 .arguments = {{"x-match", "all"}, {"size", std::move(size)}}};
    };
    admin.bind(with_size(1));
    admin.bind(with_size(2));
    admin.unbind(with_size(std::int64_t{2}));
    client::sender_options any_outcome;
    any_outcome.require_accepted = false;
    auto const to = connection.open_sender(exchange_address("amq.headers"), any_outcome);
    for (int const size : {1, 2}) {
        message m{"x"};
        m.application_properties["size"] = size;
        EXPECT_EQ(to.send(m).accepted(), size == 1);
    }
}

TEST_F(RabbitMqNode, UnbindsWithArgumentsThatTheBrokerConverts)
{
    declare(queue_type::classic);
    admin.declare_exchange({.name = name, .type = "fanout"});
    auto const to = connection.open_sender(exchange_address(name));
    bytes const text{std::byte{'a'}};
    value_list const converted{text,
                               bytes{std::byte{0xff}},
                               std::string{"a\0b", 3},
                               timestamp{1'700'000'000'123},
                               value_array{.element = value_type::symbol, .items = {symbol{"a"}}},
                               value_list{symbol{"a"}, 1},
                               value_map{{"b", text}, {"a", std::uint64_t{1}}}};
    for (auto const& argument : converted) {
        rabbitmq::binding const b{.source = name, .to_queue = name, .arguments = {{"v", argument}}};
        admin.bind(b);
        admin.unbind(b);
        ASSERT_THAT(failure_of([&] { to.send("x"); }), HasSubstr("released"))
            << to_string(argument);
    }
    EXPECT_THAT(failure_of([&] {
                    admin.bind({.source = name,
                                .to_queue = name,
                                .arguments = {{"v", value_list{uuid{}}}}});
                }),
                HasSubstr("cannot store"));
}

TEST_F(RabbitMqNode, ARefusalHasTheBrokersReason)
{
    declare(queue_type::classic);
    EXPECT_THAT(failure_of([&] { declare(queue_type::quorum); }), HasSubstr("x-queue-type"));
    EXPECT_THAT(failure_of([&] { admin.declare_exchange({.name = name, .type = "tropic"}); }),
                HasSubstr("tropic"));
    EXPECT_THAT(failure_of([&] { admin.bind({.source = "missing", .to_queue = name}); }),
                HasSubstr("no exchange 'missing'"));
}

TEST_F(RabbitMqNode, ManagementOutlivesAMissingPermission)
{
    ASSERT_TRUE(
        succeeds(script("ctl", R"(-- set_permissions -p other guest '^(ok|cli)' '.*' '.*')")));
    auto const limited =
        rabbitmq::management::open(container.connect(url_at(broker_port()) + "?vhost=other"));
    EXPECT_THAT(failure_of([&] { limited.declare_queue({.name = "forbidden"}); }),
                HasSubstr("configure access to queue 'forbidden'"));
    // More calls than the broker allows sessions.
    std::vector<std::future<rabbitmq::queue_info>> replies(200);
    for (auto& reply : replies)
        reply = limited.async_declare_queue({.name = "ok"}, boost::asio::use_future);
    for (auto& reply : replies) EXPECT_EQ(reply.get().name, "ok");
}

TEST_F(RabbitMqNode, TakesCoroutinesAndManyRequestsAtOnce)
{
    auto const declaring = [&]() -> boost::asio::awaitable<std::string> {
        auto const opened = co_await rabbitmq::management::async_open(connection);
        rabbitmq::queue const unnamed{.exclusive = true};
        auto const info = co_await opened.async_declare_queue(unnamed);
        co_return info.name;
    };
    auto const generated =
        co_spawn(connection.get_executor(), declaring, boost::asio::use_future).get();
    std::vector<std::future<rabbitmq::queue_info>> replies(1'000);
    for (auto& reply : replies) reply = admin.async_get_queue(generated, boost::asio::use_future);
    for (auto& reply : replies) EXPECT_TRUE(reply.get().exclusive);
}

TEST_F(RabbitMqNode, RestoresTheTopologyBeforeItsLinks)
{
    auto const owner = rabbitmq::management::open(fragile);
    auto const mine = owner.declare_queue({.exclusive = true}).name;
    owner.declare_queue({.name = name});
    owner.declare_exchange({.name = name, .type = "fanout"});
    for (auto const& queue : {mine, name}) owner.bind({.source = name, .to_queue = queue});
    auto const to = fragile.open_sender(exchange_address(name));
    auto const from = fragile.open_receiver(queue_address(mine));
    for (int i = 0; i < 3; ++i) {
        cut([&] {
            admin.delete_exchange(name);
            admin.delete_queue(name);
        });
        to.send(std::to_string(i)).or_throw();
        EXPECT_EQ(accept_text(from), std::to_string(i));
    }
    EXPECT_EQ(owner.purge_queue(name), 1u);
}

TEST_F(RabbitMqNode, RestoresHundredsOfBindings)
{
    auto const owner = rabbitmq::management::open(fragile);
    auto const mine = owner.declare_queue({.exclusive = true}).name;
    owner.declare_exchange({.name = name});
    constexpr int count = 400;
    for (int first = 0; first < count; first += 100) {
        std::vector<std::future<void>> replies(100);
        for (int key = first; auto& reply : replies)
            reply =
                owner.async_bind({.source = name, .to_queue = mine, .key = std::to_string(key++)},
                                 boost::asio::use_future);
        for (auto& reply : replies) reply.get();
    }
    auto const to = fragile.open_sender(exchange_address(name, std::to_string(count - 1)));
    cut([&] { admin.delete_exchange(name); });
    EXPECT_TRUE(to.send("x").accepted());
    admin.delete_exchange(name);
}

TEST_F(RabbitMqNode, ReceiversReturnDuringAnAlarmAndTheTopologyAfterIt)
{
    auto const owner = rabbitmq::management::open(fragile);
    owner.declare_exchange({.name = name, .type = "fanout"});
    owner.declare_queue({.name = name});
    auto const mine = owner.declare_queue({.exclusive = true}).name;
    owner.bind({.source = name, .to_queue = mine});
    auto const to = fragile.open_sender(exchange_address(name));
    auto const from_mine = fragile.open_receiver(queue_address(mine));
    auto const from = fragile.open_receiver(queue_address(name));
    auto const restored = std::make_shared<std::atomic<bool>>(false);
    auto const last_step =
        fragile.on_reconnect([restored](client::reconnect_step const&) { *restored = true; });
    proxy.set_shut(true);
    proxy.reset_all();
    connection.open_sender(queue_address(name)).send("backlog").or_throw();
    ASSERT_TRUE(succeeds(script("ctl", "-- set_vm_memory_high_watermark absolute 1MB")));
    proxy.set_shut(false);
    EXPECT_NO_THROW(EXPECT_EQ(accept_text(from), "backlog"));
    EXPECT_FALSE(*restored) << "the alarm did not block the restoration";
    ASSERT_TRUE(succeeds(script("ctl", "-- set_vm_memory_high_watermark absolute 1GB")));
    to.send("after").or_throw();
    EXPECT_EQ(accept_text(from_mine), "after");
}

TEST_F(RabbitMqNode, ANewQueueAndItsMessageOutlastARestart)
{
    connection.open_sender(client::queue_address(name)).send("kept");
    ASSERT_TRUE(succeeds(script("ctl", "-- stop_app")));
    ASSERT_TRUE(succeeds(script("ctl", "-- start_app")));
    auto const after = container.connect(url_at(broker_port()));
    EXPECT_EQ(accept_text(after.open_receiver(queue_address(name))), "kept");
}

TEST_F(RabbitMqNode, RefusesAVirtualHostInThePath)
{
    EXPECT_THAT(failure_of([&] { container.connect(url_at(broker_port()) + "/other"); }),
                HasSubstr("?vhost="));
    EXPECT_NO_THROW(container.connect(url_at(broker_port()) + "/").close());
}

TEST_F(RabbitMqNode, SendsToTheChosenVirtualHost)
{
    auto const by_url = container.connect(url_at(broker_port()) + "?vhost=other");
    by_url.open_sender("/queues/classic").send("elsewhere").or_throw();
    EXPECT_EQ(admin.get_queue("classic").message_count, 0u);
    auto const by_option =
        container.connect(url_at(broker_port()), {.hostname = rabbitmq::virtual_host("other")});
    EXPECT_EQ(accept_text(by_option.open_receiver("/queues/classic")), "elsewhere");
}

TEST_F(RabbitMqNode, RequestersWorkWithAndWithoutDirectReplyToAcrossAReconnect)
{
    auto const address = declare(queue_type::classic);
    auto const serving = client::responder::open(connection.begin(), address, [](message const& m) {
        return message{*m.properties.reply_to};
    });
    auto const plain = client::requester::open(fragile.begin(), address);
    auto const direct =
        client::requester::open(fragile.begin(), address, rabbitmq::direct_reply_to());
    for (int i = 0; i < 2; ++i, cut()) {
        EXPECT_THAT(*plain.request(message{"x"}).body_text(), testing::Not(HasSubstr("reply-to")));
        EXPECT_THAT(*direct.request(message{"x"}).body_text(), HasSubstr("amq.rabbitmq.reply-to"));
    }
}

// The broker drops a direct reply for which the receiver has no credit.
TEST_F(RabbitMqNode, AReceiverOfDirectRepliesHasItsWholePrefetchAtOnce)
{
    auto options = rabbitmq::direct_reply_to().receiver;
    options.source.dynamic = true;
    auto const replies = connection.open_receiver("", options);
    auto const to = connection.open_sender("");
    for (int i = 0; i < 20; ++i) {
        message reply{std::to_string(i)};
        reply.properties.to = replies.address();
        to.send(reply);
    }
    for (int i = 0; i < 20; ++i) ASSERT_EQ(accept_text(replies), std::to_string(i));
}

TEST_F(RabbitMqNode, APlainRequesterReachesTheManagementNode)
{
    message request{nullptr};
    request.properties.subject = "GET";
    request.properties.to = "/queues/quorum";
    auto const node = client::requester::open(connection.begin(), "/management");
    EXPECT_EQ(node.request(request).properties.subject, "200");
}

TEST_F(RabbitMqNode, ServesTheReceiverWithTheHigherPriority)
{
    auto const address = declare(queue_type::classic);
    auto const low = connection.open_receiver(address);
    auto preferred = rabbitmq::consumer_priority(5);
    preferred.credit_window = 10;  // A priority counts only while there is credit.
    auto const high = connection.open_receiver(address, preferred);
    auto const to = connection.open_sender(address);
    for (int i = 0; i < 10; ++i) to.send("x").or_throw();
    for (int i = 0; i < 10; ++i) EXPECT_EQ(accept_text(high), "x");
    EXPECT_FALSE(low.try_receive());
}

}  // namespace
}  // namespace sluice::test::real_rabbitmq::topology
