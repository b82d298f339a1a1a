// Rejections on the brokers that treat them in their own way, inside and outside a transaction.
#include "support/eventually.hpp"
#include "support/numbered.hpp"
#include "support/recorded_log.hpp"
#include "support/stand_in_coordinator.hpp"

#include <sluice/client/client.hpp>
#include <sluice/dispatch/transacted_session.hpp>

#include <boost/asio/detached.hpp>
#include <gmock/gmock.h>

#include <mutex>
#include <thread>

namespace sluice::test::dispatch_rejections_test {
namespace {

using namespace std::chrono_literals;

/// A listener that claims to be a broker, and a transacted session with one consumer.
class scene {
public:
    scene(char const* product, char const* version)
    {
        client::listener_options options;
        options.connection.properties =
            encoded(value_map{{symbol{"product"}, product}, {symbol{"version"}, version}});
        broker_ = container_.listen(
            "127.0.0.1", 0, options, {.on_link = [this](client::link_request const& request) {
                std::lock_guard const lock{mutex_};
                if (request.peer_sends())
                    coordinate(control_ = request.accept_receiver(), accepted{});
                else
                    queues_.push_back(request.accept_sender());
            }});
        auto const session = container_.connect("amqp://" + broker_.address()).begin();
        work.emplace(session, dispatch::dispatcher_options{.timeout = 100ms});
        in = session.open_receiver(client::queue_address("q"));
        consumer = work->incoming().register_consumer(in);
        work->incoming().start();
    }

    void deliver(int n, std::uint32_t delivery_count = 0)
    {
        message m{std::to_string(n)};
        m.header.delivery_count = delivery_count;
        std::lock_guard const lock{mutex_};
        queues_.front().async_send(m, boost::asio::detached);
    }
    std::uint64_t rejections()
    {
        std::lock_guard const lock{mutex_};
        return queues_.front().counters().rejected;
    }
    std::size_t attaches()
    {
        std::lock_guard const lock{mutex_};
        return queues_.size();
    }

private:
    std::mutex mutex_;
    client::receiver control_;
    std::vector<client::sender> queues_;
    recorded_log log_;
    client::container container_{{.log = log_.sink()}};
    client::listener broker_;

public:
    std::optional<dispatch::transacted_session> work;
    client::receiver in;
    dispatch::consumer consumer;
};

TEST(RejectionOnBrokerJ, IsRepeatedWithoutTheProgramUnlessItWasRolledBack)
{
    for (std::string const how : {"at once", "committed", "rolled back"}) {
        SCOPED_TRACE(how);
        scene s{"Apache Qpid Broker-J Core", "10.1.0"};
        s.deliver(1);
        auto const d = s.consumer.receive(patience);
        how == "at once" ? d.reject() : s.work->transaction().reject(d);
        EXPECT_FALSE(s.consumer.receive_now());
        s.deliver(3);
        s.work->transaction().accept(s.consumer.receive(patience));
        if (how != "at once")
            how == "committed" ? s.work->commit(patience) : s.work->rollback(patience);
        s.deliver(1, 1);
        s.deliver(2);
        EXPECT_EQ(number_of(s.consumer.receive(patience)), how == "rolled back" ? 1 : 2);
        EXPECT_EQ(s.in.counters().rejected, 1U);
        if (how != "rolled back") {
            EXPECT_TRUE(eventually([&] { return s.rejections() == 2; }));
        }
    }
}

TEST(RejectionOnArtemis, InATransactionDelaysTheDetachOfAnUnregisteredConsumerUntilTheCommit)
{
    scene s{"apache-activemq-artemis", "2.40.0"};
    s.deliver(1);
    s.deliver(2);
    s.work->transaction().reject(s.consumer.receive(patience));
    ASSERT_TRUE(eventually([&] { return s.consumer.waiting() == 1; }));
    s.work->incoming().unregister_consumer(s.consumer);
    std::this_thread::sleep_for(300ms);
    EXPECT_EQ(s.attaches(), 1U);
    s.work->commit(patience);
    EXPECT_TRUE(eventually([&] { return s.attaches() > 1; }));
}

}  // namespace
}  // namespace sluice::test::dispatch_rejections_test
