// A retry policy and a reconnect step, across a restart of an embedded broker.
#include <sluice/client/client.hpp>
#include <sluice/node/node.hpp>

#include <iostream>

namespace client = sluice::client;
using namespace std::chrono_literals;

int main()
try {
    std::optional<sluice::node::node> broker{std::in_place};
    auto const port = *broker->listen("127.0.0.1", 0);
    auto const url = "amqp://127.0.0.1:" + std::to_string(port);
    client::container container;

    // [policy]
    client::reconnect_options reconnect{.retry_first_connect = true};
    reconnect.policy = [](client::failed_attempt const& attempt) {
        // Also wait for a queue that the restarted broker does not have yet.
        if (attempt.is_link && attempt.why->error.condition == "amqp:not-found")
            return std::optional{5'000ms};
        // Retry a password slowly, in case the broker's authentication backend is down.
        if (attempt.why->code == sluice::error::sasl_auth_failed && attempt.elapsed < 10min)
            return std::optional{60'000ms};
        return attempt.next_delay;
    };
    auto const connection = container.connect(url, {.reconnect = reconnect});
    // [policy]

    // [step]
    auto const registry = connection.open_sender("registry", {.attach_first = true});
    // The step stays registered while `registration` exists.
    auto const registration = connection.on_reconnect(
        [registry](client::reconnect_step const&) { registry.send("worker 7 is back"); });
    // [step]

    auto const announcements = connection.open_receiver("registry");
    broker.emplace();
    if (!broker->listen("127.0.0.1", port))
        throw std::runtime_error{"the broker's port is taken"};
    auto const delivery = announcements.receive(30s);
    std::cout << to_string(delivery.message()) << '\n';
    delivery.accept();
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
