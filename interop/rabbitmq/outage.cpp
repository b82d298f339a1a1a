// A consumer whose handler cannot reach its database for minutes.
#include "single_node.hpp"

#include <mutex>
#include <set>

namespace sluice::test::real_rabbitmq::outage {
namespace {

using RabbitMqOutage = RabbitMqNode;

TEST_F(RabbitMqOutage, FiftyMessagesInADefaultQuorumQueueSurviveTwoMinutesOfFailures)
{
    auto const address = declare(queue_type::quorum);
    auto const to = connection.open_sender(address);
    for (int i = 0; i < 50; ++i) to.send(std::to_string(i)).or_throw();

    auto const back_at = std::chrono::steady_clock::now() + 2min;
    std::mutex mutex;
    std::set<std::string> done;
    auto const workers =
        connection.consume(address,
                           [&](client::delivery const& d) {
                               if (std::chrono::steady_clock::now() < back_at)
                                   throw std::runtime_error{"the database is down"};
                               std::lock_guard const lock{mutex};
                               done.insert(d.message().body_text().value());
                           },
                           {.concurrency = 8});
    std::this_thread::sleep_until(back_at);
    EXPECT_TRUE(eventually([&] {
        std::lock_guard const lock{mutex};
        return done.size() == 50;
    }));
    workers.stop();
}

}  // namespace
}  // namespace sluice::test::real_rabbitmq::outage
