// A service outlives what RabbitMQ refuses, and its log names what it does not outlive.
#include "single_node.hpp"
#include "support/recorded_log.hpp"

#include <boost/asio/use_future.hpp>

#include <algorithm>
#include <functional>
#include <future>
#include <string>
#include <vector>

namespace sluice::test::real_rabbitmq::refusals {
namespace {

struct RabbitMqNodeRefusal : RabbitMqNode {
    static bool control(std::string const& words) { return succeeds(script("ctl", "-- " + words)); }

    /// Sends "0" to "20" at once, of which `spoil` makes "10" unacceptable.
    static void expect_only_one_send_to_fail(client::sender const& to,
                                             std::function<void(message&)> const& spoil)
    {
        std::vector<std::future<client::outcome>> sends;
        for (int i = 0; i <= 20; ++i) {
            message m{std::to_string(i)};
            if (i == 10)
                spoil(m);
            sends.push_back(to.async_send(m, boost::asio::use_future));
        }
        for (std::size_t i = 0; i < sends.size(); ++i)
            EXPECT_EQ(failure_of([&] { sends[i].get().or_throw(); }) == "no error", i != 10) << i;
    }
    /// Duplicates are allowed.
    static void expect_the_others(client::receiver const& from)
    {
        for (int next = 0; next <= 20;) {
            auto const number = std::stoi(accept_text(from));
            ASSERT_LE(number, next);
            next = std::max(next, number == 9 ? 11 : number + 1);
        }
    }
};

TEST_F(RabbitMqNodeRefusal, AForeignUserIdFailsOnlyItsSend)
{
    auto const address = declare(queue_type::quorum);
    auto const to = fragile.open_sender(address);
    auto const spoil = [](message& m) { m.properties.user_id = bytes(3, std::byte{'x'}); };
    message alone{"alone"};
    spoil(alone);
    EXPECT_THAT(failure_of([&] { to.send(alone); }), HasSubstr("amqp:unauthorized-access"));
    expect_only_one_send_to_fail(to, spoil);
    expect_the_others(connection.open_receiver(address));
}

TEST_F(RabbitMqNodeRefusal, AMessageThatEndsTheSessionFailsOnlyItsSend)
{
    auto const address = declare(queue_type::quorum);
    auto const to = fragile.open_sender(address);
    auto const beside = fragile.open_sender(address);
    expect_only_one_send_to_fail(
        to, [](message& m) { m.message_annotations[symbol{"reserved"}] = true; });
    expect_the_others(connection.open_receiver(address));
    EXPECT_TRUE(beside.send("x").accepted());
}

TEST_F(RabbitMqNodeRefusal, AnOpenWithoutPermissionFailsAlone)
{
    ASSERT_TRUE(control(R"(set_permissions -p other guest '.*' '.*' '^classic$')"));
    auto const url = url_at(broker_port()) + "?vhost=other";
    auto const limited = container.connect(url, recovering());
    auto const other = rabbitmq::management::open(container.connect(url));
    other.declare_queue({.name = "secret"});
    auto const from = limited.open_receiver("/queues/classic");
    auto const to = limited.open_sender("/queues/classic");
    auto const refused = [&] { limited.open_receiver("/queues/secret"); };
    EXPECT_THAT(failure_of(refused), HasSubstr("read access to queue 'secret'"));
    to.send("first").or_throw();
    EXPECT_EQ(accept_text(from), "first");

    client::receiver_options unprobed;  // so that the attach is written beside the sends
    unprobed.attach_first = true;
    std::vector<std::future<client::outcome>> sends;
    for (int i = 0; i < 50; ++i) sends.push_back(to.async_send("busy", boost::asio::use_future));
    EXPECT_THAT(failure_of([&] { limited.open_receiver("/queues/secret", unprobed); }),
                HasSubstr("read access"));
    for (auto& send : sends) EXPECT_TRUE(send.get().accepted());
    EXPECT_EQ(accept_text(from), "busy");
    EXPECT_EQ(limited.reconnects(), 0u);
    ASSERT_TRUE(control(R"(set_permissions -p other guest '.*' '.*' '.*')"));
}

TEST_F(RabbitMqNodeRefusal, ADeletedQueueIsLoggedByDefault)
{
    recorded_log log;
    client::container logging{client::container_options{.log = log.sink()}};
    auto const from = logging.connect(url_at(broker_port()), recovering())
                          .open_receiver(declare(queue_type::quorum));
    from.on_message([](client::delivery const& d) { d.accept(); });
    admin.delete_queue(name);
    EXPECT_THAT(log.wait_for(name), HasSubstr("amqp:resource-deleted"));
}

TEST_F(RabbitMqNodeRefusal, AReceiverOpensDuringAnAlarm)
{
    auto const address = declare(queue_type::quorum);
    auto const to = connection.open_sender(address);
    to.send("waiting").or_throw();
    auto const frames = connection.counters().frames_received;
    ASSERT_TRUE(control("set_vm_memory_high_watermark 0"));
    EXPECT_TRUE(eventually([&] { return connection.counters().frames_received > frames; }));
    auto const start = clock::now();
    EXPECT_EQ(
        failure_of([&] { EXPECT_EQ(accept_text(fragile.open_receiver(address)), "waiting"); }),
        "no error");
    EXPECT_LT(clock::now() - start, client::default_timeout / 2);
    ASSERT_TRUE(control("set_vm_memory_high_watermark 0.6"));
}

TEST_F(RabbitMqNodeRefusal, AStreamThatWasDeclaredAgainIsAPossibleGap)
{
    auto const fill = [&](int count, std::string const& prefix) {
        auto const to = connection.open_sender(declare(queue_type::stream));
        for (int i = 0; i < count; ++i) to.send(prefix + std::to_string(i)).or_throw();
        to.close();
    };
    fill(5, "old ");
    auto const from =
        fragile.open_receiver(queue_address(name), rabbitmq::read_stream({.offset = 0}));
    for (int i = 0; i < 5; ++i) accept_text(from);
    cut([&] {
        admin.delete_queue(name);
        fill(8, "new ");
    });
    EXPECT_EQ(accept_text(from), "new 4");
    EXPECT_EQ(from.possible_gaps(), 1u);
}

}  // namespace
}  // namespace sluice::test::real_rabbitmq::refusals
