// What can happen between receive_unless_empty()'s question and the peer's answer.
#include "support/eventually.hpp"
#include "support/recovery_rig.hpp"

#include <sluice/client/source_filters.hpp>

#include <gtest/gtest.h>

namespace sluice::test::empty_question_test {
namespace {

using namespace std::chrono_literals;

struct broker {
    explicit broker(std::string_view product = "other", std::string_view version = "1")
        : properties{
              encoded(value{value_map{{symbol{"product"}, product}, {symbol{"version"}, version}}})}
    {
    }
    sluice::open greeting() const { return {.container_id = "peer", .properties = {properties}}; }

    bytes properties;
};

/// The peer of one receiver. It counts deliveries and credit as a sender does. [2.6.7]
struct source_rig : client_rig {
    explicit source_rig(client::receiver_options const& options, broker plays = broker{},
                        client::connection_options const& connecting = recovering())
        : client_rig{from_zero(), connecting, plays.greeting()},
          kind{std::move(plays)},
          from{receiver(options)}
    {
    }

    /// @returns the peer's credit afterwards
    std::uint32_t read_flow()
    {
        for (;;)
            if (auto const f = peer.skip_to<flow>(); f->handle) {
                limit = f->delivery_count.value_or(sequence_number{}).value() + *f->link_credit;
                drains = f->drain;
                echoes = f->echo;
                return limit - count;
            }
    }
    /// Or the request for an echo, which replaces it on some brokers.
    void await_drain()
    {
        for (drains = echoes = false; !drains && !echoes;) read_flow();
    }
    /// Or an echo.
    void answer_drain()
    {
        count = drains ? limit : count;
        peer.send(flow{.next_incoming_id = transfer_id{0},
                       .incoming_window = 100,
                       .next_outgoing_id = transfer_id{frames},
                       .outgoing_window = 100,
                       .handle = handle{},
                       .delivery_count = sequence_number{count},
                       .link_credit = limit - count,
                       .drain = drains});
    }
    void begin_message()
    {
        auto const tag = octets(std::to_string(count++));
        ++frames;
        peer.send(transfer{.delivery_id = delivery_number{deliveries++},
                           .delivery_tag = tag,
                           .message_format = 0,
                           .more = true});
    }
    void end_message(bool aborts)
    {
        ++frames;
        peer.send(transfer{.aborted = aborts}, 0, data_message("job"));
    }
    /// What the peer has been granted by the time of a drain of the application.
    std::uint32_t final_credit()
    {
        from.async_drain(asio::detached);
        await_drain();
        return limit - count;
    }
    /// Answers each drain, as a peer with an empty queue.
    void answer_until_ready(std::future<client::delivery> const& call)
    {
        while (call.wait_for(1ms) != std::future_status::ready) answer_next_flow();
    }
    void answer_next_flow()
    {
        if (peer.available() == 0)
            return;
        read_flow();
        if (drains || echoes)
            answer_drain();
    }
    void reconnect()
    {
        peer.reset();
        peer.open_connection(kind.greeting());
        peer.begin_session();
        auto const theirs = peer.skip_to<attach>();
        auto answer = theirs.value;
        answer.role = role::sender;
        answer.initial_delivery_count = sequence_number{0};
        answer.unsettled = {};
        peer.send(answer);
        count = limit = frames = deliveries = 0;
    }
    auto ask_in_background() const
    {
        return in_background([this] { return from.receive_unless_empty(); });
    }
    auto ask() const { return from.async_receive_unless_empty(asio::use_future); }

    broker kind;
    client::receiver from;
    std::uint32_t count = 0;
    std::uint32_t limit = 0;
    std::uint32_t frames = 0;
    std::uint32_t deliveries = 0;
    bool drains = false;
    bool echoes = false;
};

TEST(EmptyQuestion, AnAbortedDeliveryThatUsesTheCreditIsNoEmptyQueue)
{
    for (auto const window : {0U, 1U}) {
        source_rig rig{with_credit(window)};
        auto asked = rig.ask();
        rig.await_drain();
        rig.begin_message();
        rig.end_message(true);
        rig.answer_drain();
        while (rig.read_flow() == 0) {}
        rig.begin_message();
        rig.end_message(false);
        EXPECT_TRUE(get(asked)) << "with a window of " << window;
    }
}

TEST(EmptyQuestion, AMessageThatBeganBeforeItUsesOneManualCredit)
{
    source_rig rig{with_credit(0)};
    rig.from.add_credit(3);
    rig.read_flow();
    rig.begin_message();
    ASSERT_TRUE(eventually([&] { return rig.from.credit() == 2; }));
    auto asked = rig.ask();
    rig.await_drain();
    rig.end_message(false);
    rig.answer_drain();
    EXPECT_TRUE(get(asked));
    EXPECT_EQ(rig.read_flow(), 2U);
}

TEST(EmptyQuestion, AMessageThatArrivesTogetherWithItBringsNoFurtherCredit)
{
    source_rig rig{with_credit(0)};
    for (int i = 0; i < 200; ++i) {
        rig.from.add_credit(1);
        while (rig.limit == rig.count)
            if (rig.read_flow(); rig.drains)
                rig.answer_drain();
        ASSERT_EQ(rig.limit - rig.count, 1U) << "after " << i << " messages";
        rig.begin_message();
        rig.end_message(false);
        rig.from.request_flow();  // With work in its queue, the I/O thread gets the call too.
        get(rig.ask()).accept();
    }
    rig.from.add_credit(3);
    EXPECT_EQ(rig.final_credit(), 3U);
}

TEST(EmptyQuestion, CreditThatIsSetAfterAnUnfinishedOneStaysWhole)
{
    source_rig rig{with_credit(0)};
    EXPECT_THROW(rig.from.receive_unless_empty(1ms), boost::system::system_error);
    rig.from.set_credit(3);
    auto asked = rig.ask();
    rig.answer_until_ready(asked);
    EXPECT_FALSE(get(asked));
    EXPECT_EQ(rig.final_credit(), 3U);
}

TEST(EmptyQuestion, AnEarlierOneCostsNoManualCreditAfterAReconnect)
{
    source_rig rig{with_credit(0)};
    auto first = rig.ask();
    rig.read_flow();
    rig.begin_message();
    rig.end_message(false);
    get(first).accept();
    rig.reconnect();
    rig.from.add_credit(3);
    auto second = rig.ask();
    rig.answer_until_ready(second);
    EXPECT_FALSE(get(second));
    EXPECT_EQ(rig.final_credit(), 3U);
}

TEST(EmptyQuestion, AnAbortedMessageThatItHasAskedForLeavesNoCredit)
{
    source_rig rig{with_credit(0)};
    auto asked = rig.ask();
    rig.read_flow();
    rig.begin_message();
    rig.end_message(true);
    rig.answer_until_ready(asked);
    EXPECT_FALSE(get(asked));
    rig.from.request_flow();
    EXPECT_EQ(rig.read_flow(), 0U);
}

TEST(EmptyQuestion, AMessageThatItHasAskedForLeavesNoCreditIfItFailsBeforeAReconnect)
{
    source_rig rig{with_credit(0)};
    EXPECT_THROW(
        {
            auto first = rig.ask();
            rig.read_flow();
            rig.begin_message();
            rig.end_message(false);
            auto const d = get(first);
            throw std::runtime_error{"the database is down"};
        },
        std::runtime_error);
    rig.reconnect();
    auto second = rig.ask();
    rig.answer_until_ready(second);
    EXPECT_FALSE(get(second));
    rig.from.request_flow();
    EXPECT_EQ(rig.read_flow(), 0U);
}

TEST(EmptyQuestion, AMessageThatIsStillArrivingIsNoEmptyQueue)
{
    source_rig rig{with_credit(1)};
    rig.read_flow();
    rig.begin_message();
    ASSERT_TRUE(eventually([&] { return rig.from.credit() == 0; }));
    auto asked = rig.ask();
    for (auto const until = std::chrono::steady_clock::now() + 300ms;
         std::chrono::steady_clock::now() < until;) {
        ASSERT_EQ(asked.wait_for(1ms), std::future_status::timeout);
        rig.answer_next_flow();
    }
    rig.end_message(false);
    EXPECT_TRUE(get(asked));
}

TEST(EmptyQuestion, ADrainThatWouldEndTheSessionIsRefused)
{
    source_rig const rig{with_credit(5), broker{"RabbitMQ", "3.10.8"}};
    EXPECT_EQ(get(in_background([&] { rig.from.drain(); })).code, error::invalid_state);
}

TEST(EmptyQuestion, IsNotAnsweredByADrainThatBeganBeforeIt)
{
    source_rig rig{with_credit(5)};
    auto first = rig.ask();
    rig.await_drain();
    auto second = rig.ask();
    get(rig.connection.async_sleep(1ms, asio::use_future));  // The second call has begun.
    rig.answer_drain();
    rig.await_drain();
    for (int i = 0; i < 2; ++i) {
        rig.begin_message();
        rig.end_message(false);
    }
    EXPECT_TRUE(get(second));
}

/// One that answers a drain truly, one that can answer it early, and one that gets an echo instead.
std::vector<broker> each_way_to_answer()
{
    return {broker{}, broker{"apache-activemq-artemis"}, broker{"RabbitMQ", "3.10.8"}};
}

TEST(EmptyQuestion, SilenceIsNoEmptyQueue)
{
    for (auto const& kind : each_way_to_answer()) {
        auto hasty = with_credit(5);
        hasty.timeout = 500ms;  // also for the attach
        source_rig const rig{hasty, kind, strict()};
        EXPECT_EQ(get(rig.ask_in_background()).code, error::timed_out);
    }
}

TEST(EmptyQuestion, ACloseEndsItWithAnError)
{
    for (auto const& kind : each_way_to_answer()) {
        source_rig rig{with_credit(5), kind};
        auto asked = rig.ask_in_background();
        rig.await_drain();
        rig.from.async_close(asio::detached);
        rig.peer.send(rig.peer.skip_to<detach>().value);
        EXPECT_EQ(get(asked).code, error::closed_locally);
    }
}

TEST(EmptyQuestion, IsAskedAgainAfterALoss)
{
    for (auto const& kind : each_way_to_answer()) {
        source_rig rig{with_credit(5), kind};
        auto asked = rig.ask();
        rig.await_drain();
        rig.reconnect();
        rig.await_drain();
        rig.begin_message();
        rig.end_message(false);
        EXPECT_TRUE(get(asked));
    }
}

TEST(EmptyQuestion, OneAnswerIsNotEnoughFromABrokerThatAnswersEarly)
{
    for (auto const& kind :
         {broker{"apache-activemq-artemis"}, broker{"ActiveMQ"}, broker{"RabbitMQ", "3.10.8"}}) {
        source_rig rig{with_credit(5), kind};
        auto asked = rig.ask();
        rig.await_drain();
        rig.answer_drain();
        rig.await_drain();
        rig.begin_message();
        rig.end_message(false);
        EXPECT_TRUE(get(asked));
    }
}

TEST(EmptyQuestion, FailsForASelectorOnClassic)
{
    auto options = with_credit(5);
    options.source.filter = client::source_filters{.selector = "n = 1"}.encoded();
    source_rig rig{options, broker{"ActiveMQ"}};
    auto asked = rig.ask_in_background();
    while (asked.wait_for(1ms) != std::future_status::ready) rig.answer_next_flow();
    EXPECT_EQ(get(asked).code, error::precondition_failed);
}

}  // namespace
}  // namespace sluice::test::empty_question_test
