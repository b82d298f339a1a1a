// A stuck worker keeps at most twice its prefetch from a second one, however many messages it has
// handled before. Runs under interop/with-broker.
#include "support/eventually.hpp"

#include <sluice/client/client.hpp>
#include <sluice/dispatch/transacted_session.hpp>

#include <gtest/gtest.h>

#include <atomic>
#include <cstdint>
#include <cstdlib>
#include <future>
#include <stdexcept>
#include <string>
#include <tuple>

namespace sluice::test::competing_workers {
namespace {

using namespace std::chrono_literals;

constexpr std::uint32_t prompt_jobs = 120;
constexpr std::uint32_t burst = 100;

/// A worker calls work() for each message, which blocks from the first message of the burst on.
class queue_of_jobs {
public:
    client::connection connect()
    {
        // NOLINTNEXTLINE(concurrency-mt-unsafe): nothing changes the environment
        auto const* const port = std::getenv("BROKER_PORT");
        if (!port)
            throw std::runtime_error{"run this under interop/with-broker"};
        return container_.connect(std::string{"amqp://guest:guest@127.0.0.1:"} + port,
                                  {.container_id = queue_.name + std::to_string(++connections_)});
    }

    client::typed_address const& queue() const { return queue_; }

    void work()
    {
        if (++started_ > prompt_jobs)
            released_.wait();
    }

    /// Sends each job when the worker has begun the one before.
    bool feed_one_by_one()
    {
        for (std::uint32_t job = 1; job <= prompt_jobs; ++job) {
            to_.send("prompt").or_throw();
            if (!eventually([&] { return started_ == job; }, 20s))
                return false;
        }
        return true;
    }

    /// Sends the burst, and releases the first worker when a second one has tried to take `wanted`.
    std::uint32_t share_of_a_second_worker(std::uint32_t wanted)
    {
        for (std::uint32_t job = 0; job < burst; ++job) to_.send("burst").or_throw();
        auto const from = connect().open_receiver(queue_);
        std::atomic<std::uint32_t> taken{0};
        from.on_message([&taken](client::delivery const& d) {
            d.accept();
            ++taken;
        });
        std::ignore = eventually([&] { return taken >= wanted; }, 20s);
        from.close();
        release_.set_value();
        return taken;
    }

private:
    std::atomic<std::uint32_t> started_{0};
    std::promise<void> release_;
    std::shared_future<void> released_ = release_.get_future();
    client::container container_{
        client::container_options{.log_threshold = client::log_level::off}};
    unsigned connections_ = 0;
    client::typed_address const queue_ = client::queue_address("test.workers." + container_.id());
    client::sender to_ = connect().open_sender(queue_);
};

client::receiver_options with_prefetch(std::uint32_t prefetch)
{
    client::receiver_options options;
    options.credit_window = prefetch;
    return options;
}

/// Commits each message.
struct transacted_worker {
    transacted_worker(queue_of_jobs& jobs, std::uint32_t prefetch)
        : session{jobs.connect().begin()}, transacted{session}
    {
        transacted.incoming().register_consumer(
            session.open_receiver(jobs.queue(), with_prefetch(0)), {.prefetch = prefetch},
            [this, &jobs](client::delivery const&) {
                jobs.work();
                transacted.commit();
            });
        transacted.incoming().start();
    }

    client::session session;
    dispatch::transacted_session transacted;
};

/// Even with renewals of half, the broker reserves too much at some moments: up to one message less
/// than a second prefetch, if a renewal overtakes an acceptance. The message in work can also have
/// left the prefetch already.
void expect_a_second_worker_to_get_the_rest(queue_of_jobs& jobs, std::uint32_t prefetch)
{
    ASSERT_TRUE(jobs.feed_one_by_one()) << "prefetch " << prefetch;
    auto const rest = burst - 2 * prefetch;
    EXPECT_GE(jobs.share_of_a_second_worker(rest), rest) << "prefetch " << prefetch;
}

TEST(ActiveMqClassicWorkers, AReceiverKeepsOnlyItsEvenPrefetch)
{
    for (auto const prefetch : {2U, 4U, 16U}) {
        queue_of_jobs jobs;
        auto const from = jobs.connect().open_receiver(jobs.queue(), with_prefetch(prefetch));
        from.on_message([&](client::delivery const& d) {
            jobs.work();
            d.accept();
        });
        expect_a_second_worker_to_get_the_rest(jobs, prefetch);
    }
}

TEST(ActiveMqClassicWorkers, AConsumerKeepsOnlyItsEvenPrefetch)
{
    for (auto const prefetch : {4U, 16U}) {
        queue_of_jobs jobs;
        client::consumer_options fixed;
        fixed.adaptive_prefetch = false;
        fixed.receiver = with_prefetch(prefetch);
        auto const consumer = jobs.connect().consume(
            jobs.queue(), [&](client::delivery const&) { jobs.work(); }, fixed);
        expect_a_second_worker_to_get_the_rest(jobs, prefetch);
    }
}

TEST(ActiveMqClassicWorkers, ATransactedListenerKeepsOnlyItsPrefetch)
{
    for (auto const prefetch : {5U, 10U}) {
        queue_of_jobs jobs;
        transacted_worker const worker{jobs, prefetch};
        expect_a_second_worker_to_get_the_rest(jobs, prefetch);
    }
}

TEST(ActiveMqClassicWorkers, ATransactedListenerGoesOnWithTheLargestPrefetch)
{
    queue_of_jobs jobs;
    transacted_worker const worker{jobs, UINT32_MAX};
    EXPECT_TRUE(jobs.feed_one_by_one());
}

}  // namespace
}  // namespace sluice::test::competing_workers
