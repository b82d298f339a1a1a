// A drain ends although a producer keeps filling its queue.
#include "broker.hpp"
#include "support/delay_relay.hpp"

#include <boost/asio/use_future.hpp>

#include <future>

namespace sluice::test::broker_model::busy_drain {
namespace {

// Only the default timeout can be renewed, so this test has to wait for it.
TEST(ArtemisDrain, EndsAtItsTimeoutBesideAProducer)
{
    auto const queue = client::queue_address(unique_name());
    delay_relay const line{broker_port(), 400ms};
    client::container container{quiet()};
    auto const to = container.connect(url_at(broker_port())).open_sender(queue);
    to.send("first").or_throw();
    client::receiver_options manual;
    manual.credit_window = 0;
    auto const from = container.connect(url_at(line.port())).open_receiver(queue, manual);
    from.add_credit(10'000);
    auto const drained = from.async_drain(boost::asio::use_future);
    auto const too_late = std::chrono::steady_clock::now() + client::default_timeout * 3 / 2;
    while (drained.wait_for(50ms) != std::future_status::ready) {
        ASSERT_TRUE(std::chrono::steady_clock::now() < too_late) << "the timeout was renewed";
        to.send("more").or_throw();
    }
    EXPECT_EQ(real_rabbitmq::accept_text(from), "first");
}

}  // namespace
}  // namespace sluice::test::broker_model::busy_drain
