// A consumer that holds unsettled deliveries receives more while its prefetch window has room.
#include "support/client.hpp"

#include <sluice/node/node.hpp>

#include <gtest/gtest.h>

#include <deque>
#include <string>

namespace sluice::test::credit_progress_test {
namespace {

class holding_consumer {
public:
    holding_consumer(std::uint32_t queued, client::receiver_options const& options)
    {
        connection_ = container_.connect("amqp://127.0.0.1:"
                                         + std::to_string(broker_.listen("127.0.0.1", 0).value()));
        auto const sender = connection_.open_sender("q");
        for (std::uint32_t n = 0; n != queued; ++n)
            sender.async_send(std::to_string(n), [](client::error_code, client::outcome const&) {});
        sender.send("last").or_throw();
        receiver_ = connection_.open_receiver("q", options);
    }
    void take(std::uint32_t count)
    {
        while (count-- > 0) {
            held_.push_back(receiver_.receive(std::chrono::seconds{20}));
            ASSERT_EQ(held_.back().message().body_text(), std::to_string(next_++));
        }
    }
    /// Waits for the last settlement, so that the engine sees each call as a group of its own.
    void accept(std::uint32_t count)
    {
        for (; count > 1; --count, held_.pop_front()) held_.front().accept();
        held_.front().settle();
        held_.pop_front();
    }

private:
    node::node broker_;
    client::container container_;
    client::connection connection_;
    client::receiver receiver_;
    std::deque<client::delivery> held_;
    std::uint32_t next_ = 0;
};

TEST(CreditProgress, SettlingLessThanHalfOfTheWindowLetsAsManyArrive)
{
    client::receiver_options options;
    options.credit_window = 10;
    holding_consumer consumer{30, options};
    consumer.take(10);
    for (auto const count : {4U, 1U, 6U, 2U}) {
        consumer.accept(count);
        ASSERT_NO_THROW(consumer.take(count)) << count;
    }
}

TEST(CreditProgress, BatchesOfTheDefaultWindowNeverStall)
{
    constexpr std::uint32_t batches = 30;
    constexpr std::uint32_t batch = 100;
    holding_consumer consumer{batches * batch, {}};
    for (std::uint32_t i = 0; i != batches; ++i) {
        ASSERT_NO_THROW(consumer.take(batch)) << "batch " << i;
        consumer.accept(batch - i - 1);
        consumer.accept(i + 1);  // less than half of the window
    }
}

}  // namespace
}  // namespace sluice::test::credit_progress_test
