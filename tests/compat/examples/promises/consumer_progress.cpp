// Promises of 1.3.0 and 1.4.0 about a consumer whose handler throws.
#include <sluice/client/client.hpp>

#include <atomic>
#include <cstdlib>
#include <iostream>
#include <stdexcept>
#include <thread>

namespace client = sluice::client;
using namespace std::chrono_literals;

namespace {

template <class Condition>
void require_soon(char const* promise, Condition holds)
{
    for (int waits = 0; !holds(); std::this_thread::sleep_for(10ms))
        if (++waits == 3'000)
            throw std::runtime_error{promise};
}

void fill(client::connection const& connection, std::string const& queue, int count)
{
    auto const to = connection.open_sender(queue);
    for (int i = 0; i < count; ++i) to.send(std::to_string(i)).or_throw();
}

std::atomic<int> handled{0};
std::atomic<int> failed{0};

void fail_the_first(client::delivery const& d)
{
    if (d.message().body_text() == "0")
        throw std::runtime_error{"a bad message"};
    ++handled;
}

// 1.3.0
void presettled_messages_pass_one_that_fails(client::connection const& connection)
{
    fill(connection, "promise.presettled", 41);
    client::consumer_options options{.retry_for = 100ms, .backoff_max = 20ms};
    options.receiver.snd_settle_mode = sluice::sender_settle_mode::settled;
    handled = 0;
    auto const consumer = connection.consume("promise.presettled", fail_the_first, options);
    require_soon("presettled messages pass one that fails", [] { return handled == 40; });
    consumer.stop();
}

// 1.3.0
void a_healthy_instance_takes_over(client::connection const& connection, std::size_t workers)
{
    auto const queue = "promise.takeover." + std::to_string(workers);
    fill(connection, queue, 4);
    handled = failed = 0;
    auto const fail = [](client::delivery const&) {
        ++failed;
        throw std::runtime_error{"the disk is full"};
    };
    auto const broken = connection.consume(
        queue, fail, {.concurrency = workers, .retry_for = 100ms, .backoff_max = 20ms});
    require_soon("a message is tried again", [] { return failed >= 4; });
    auto const healthy = connection.consume(queue, [](client::delivery const&) { ++handled; });
    require_soon("a healthy instance gets what a broken one fails", [] { return handled == 4; });
    broken.stop();
    healthy.stop();
}

// Both releases
void poison_counts_towards_the_delivery_limit(client::connection const& connection)
{
    fill(connection, "promise.poison", 100);
    auto const consumer = connection.consume("promise.poison", fail_the_first,
                                             {.retry_for = 100ms, .backoff_max = 20ms});
    require_soon("poison goes back as a failed delivery",
                 [&] { return consumer.counters().modified >= 2; });
    consumer.stop();
}

}  // namespace

int main()
try {
    client::container container{{.log_threshold = client::log_level::off}};
    auto const connection = container.connect(std::getenv("NODE_URL"));
    poison_counts_towards_the_delivery_limit(connection);
    presettled_messages_pass_one_that_fails(connection);
    a_healthy_instance_takes_over(connection, 1);
    a_healthy_instance_takes_over(connection, 4);
    connection.close();
} catch (std::exception const& e) {
    std::cerr << "broken promise: " << e.what() << '\n';
    return 1;
}
