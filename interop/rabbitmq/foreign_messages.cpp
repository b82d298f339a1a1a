// What RabbitMQ delivers can be read and sent to it again, and AMQP 0-9-1 consumers can read text.
#include "single_node.hpp"

namespace sluice::test::real_rabbitmq::foreign_messages {
namespace {

/// Runs the AMQP 0-9-1 client on a queue.
bool classic_client(std::string const& queue, std::string const& arguments)
{
    return succeeds(R"(python3 -B "$BROKERS/../rabbitmq/amqp091.py" "$BROKER_PORT" )" + queue + ' '
                    + arguments);
}

message take(client::receiver const& from)
{
    auto const d = from.receive(60s);
    d.accept();
    return d.message();
}

TEST_F(RabbitMqNode, AcceptsItsOwnDeadLetterAgain)
{
    auto const dead = declare(queue_type::classic);
    auto const work =
        queue_address(admin
                          .declare_queue({.name = name + ".work",
                                          .arguments = {{"x-dead-letter-exchange", ""},
                                                        {"x-dead-letter-routing-key", name}}})
                          .name);
    auto const to = connection.open_sender(work);
    auto const from = connection.open_receiver(work);
    auto const letters = connection.open_receiver(dead);
    to.send("tea").or_throw();
    from.receive(60s).reject();
    auto const letter = take(letters);
    to.send(letter).or_throw();
    EXPECT_EQ(take(from).message_annotations.at("x-opt-deaths"),
              letter.message_annotations.at("x-opt-deaths"));
}

TEST_F(RabbitMqNode, ReadsArraysOfEachType)
{
    auto const address = declare(queue_type::classic);
    auto const to = connection.open_sender(address);
    auto const from = connection.open_receiver(address);
    for (auto const& item : value_list{true,
                                       std::uint8_t{1},
                                       std::uint16_t{1},
                                       1U,
                                       std::uint64_t{1},
                                       std::int8_t{1},
                                       std::int16_t{1},
                                       1,
                                       std::int64_t{1},
                                       1.0F,
                                       1.0,
                                       U'x',
                                       timestamp{1},
                                       uuid{},
                                       bytes(1),
                                       "text",
                                       symbol{"name"},
                                       value_list{1},
                                       value_map{{"a", 1}},
                                       value_array{value_type::int_, {}, {1}}}) {
        message m{"tea"};
        m.message_annotations["x-opt-array"] = value_array{item.type(), {}, {item, item}};
        ASSERT_TRUE(to.send(m).accepted()) << item;
        EXPECT_EQ(take(from).message_annotations.at("x-opt-array"),
                  m.message_annotations.at("x-opt-array"));
    }
}

TEST_F(RabbitMqNode, ForwardsWhatAClassicClientPublishesWithInvalidText)
{
    auto const address = declare(queue_type::quorum);
    auto const to = connection.open_sender(address);
    auto const from = connection.open_receiver(address);
    ASSERT_TRUE(classic_client(name, "publish"));
    auto const d = from.receive(60s);
    d.accept();
    EXPECT_EQ(d.view().data().size(), 3U);
    EXPECT_EQ(d.message().properties.content_encoding, "identity");
    to.send(d.message()).or_throw();
    auto const again = take(from);
    EXPECT_EQ(again.body_text(), "tea");
    EXPECT_EQ(again.properties.content_type, "text/plain; name=gr%C3%B6%C3%9Fe");
    EXPECT_FALSE(again.properties.content_encoding);
    EXPECT_EQ(again.application_properties.at("k%FF"), value{"v"});
}

TEST_F(RabbitMqNode, GivesAClassicConsumerPlainTextOnRequest)
{
    auto const address = declare(queue_type::classic);
    client::sender_options options;
    options.text_as_data = true;
    connection.open_sender(address, options).send("tea").or_throw();
    EXPECT_TRUE(classic_client(name, "expect tea"));
    auto const send = R"("$SLUICE" send --as-data )" + url_at(broker_port()) + address;
    ASSERT_TRUE(succeeds(send + " --body one && echo two | " + send + " -"));
    EXPECT_TRUE(classic_client(name, "expect one two"));
    connection.open_sender(address).send("tea").or_throw();
    EXPECT_FALSE(classic_client(name, "expect tea"));
}

}  // namespace
}  // namespace sluice::test::real_rabbitmq::foreign_messages
