// The largest value of each number that an application sets and a frame carries. Some brokers read
// those from 2^31 on as negative.
#include "topic_rig.hpp"

#include <sluice/dispatch/dispatcher.hpp>

#include <atomic>
#include <cstdint>

namespace sluice::test::topics::largest_values {
namespace {

struct LargestValues : topic_rig {
    client::receiver open(std::uint32_t prefetch) const
    {
        client::receiver_options options;
        options.credit_window = prefetch;
        return connection.open_receiver(client::queue_address(name), options);
    }
    /// Five messages pass through links with these options.
    void expect_traffic(client::session const& on, client::sender_options const& sending = {},
                        client::receiver_options const& receiving = {}) const
    {
        auto const from = on.open_receiver(client::queue_address(name), receiving);
        send_numbers(on.open_sender(client::queue_address(name), sending), 0, 5);
        expect_numbers(from, 0, 5);
        from.close();
    }

    client::sender to = connection.open_sender(client::queue_address(name));
};

TEST_F(LargestValues, APrefetchBringsMessages)
{
    send_numbers(to, 0, 5);
    auto const from = open(UINT32_MAX);
    expect_numbers(from, 0, 5);
    from.set_credit_window(0x8000'0000);
    send_numbers(to, 5, 10);
    expect_numbers(from, 5, 10);
}

TEST_F(LargestValues, ManualCreditBringsMessagesAfterEachGrantAndDrain)
{
    auto const from = open(0);
    for (int first = 0; first < 20; first += 5) {
        first == 15 ? from.set_credit(UINT32_MAX) : from.add_credit(INT32_MAX);
        connection.begin().end();  // The broker has the credit.
        send_numbers(to, first, first + 5);
        expect_numbers(from, first, first + 5);
        if (first > 0)
            from.drain();
    }
}

TEST_F(LargestValues, AConsumersPrefetchBringsMessages)
{
    send_numbers(to, 0, 5);
    client::consumer_options options;
    options.adaptive_prefetch = false;
    options.receiver.credit_window = UINT32_MAX;
    std::atomic<int> calls{0};
    auto const consuming = connection.consume(
        client::queue_address(name), [&](client::delivery const&) { ++calls; }, options);
    EXPECT_TRUE(eventually([&] { return calls == 5; }));
    consuming.stop();
}

TEST_F(LargestValues, ADispatchersPrefetchBringsMessagesAlsoAfterARecover)
{
    send_numbers(to, 0, 5);
    dispatch::dispatcher work{connection.default_session(),
                              {.mode = dispatch::acknowledge::by_user}};
    auto const from = work.register_consumer(open(0), {.prefetch = UINT32_MAX});
    work.start();
    for (int round = 0; round < 3; ++round) {
        for (int i = 0; i < 5; ++i)
            ASSERT_EQ(from.receive(20s).message().body_text(), std::to_string(i)) << round;
        work.recover();
    }
}

TEST_F(LargestValues, OfAConnectionAndASessionAreUsable)
{
    constexpr client::milliseconds longest{UINT32_MAX};
    int number = 0;
    for (auto options : {client::connection_options{.max_frame_size = UINT32_MAX},
                         {.channel_max = UINT16_MAX},
                         {.idle_timeout = longest}}) {
        options.container_id = name + std::to_string(++number);  // Classic allows each id once.
        expect_traffic(container.connect(url, options).begin());
    }
    expect_traffic(connection.begin({.incoming_window = UINT32_MAX}));
    expect_traffic(connection.begin({.handle_max = UINT32_MAX}));
}

TEST_F(LargestValues, OfALinkAreUsable)
{
    client::sender_options sending;
    client::receiver_options receiving;
    sending.max_message_size = receiving.max_message_size = UINT64_MAX;
    expect_traffic(connection.begin(), sending, receiving);
    sending.target.timeout = receiving.source.timeout = UINT32_MAX;
    expect_traffic(connection.begin(), sending, receiving);
}

}  // namespace
}  // namespace sluice::test::topics::largest_values
