// Each case fails without one of the client's switches for the embedded broker.
#include "support/delay_relay.hpp"
#include "switch_rig.hpp"

#include <algorithm>
#include <atomic>
#include <future>
#include <vector>

namespace sluice::test::topics::switch_cases::node_switches {
namespace {

using NodeSwitch = switch_rig;

TEST_F(NodeSwitch, AStuckConsumerReleasesItsSurplusInOrder)
{
    fill(name, 1'000);
    delay_relay const distant{broker_port(), 20ms};
    client::consumer_options options;
    options.receiver.release_surplus = client::surplus_release::in_order;
    std::vector<int> numbers;
    std::promise<void> resume;
    std::promise<client::consumer> opened;
    auto const self = opened.get_future().share();
    std::atomic<bool> stuck{false};
    auto const handle = [&](client::delivery const& d) {
        numbers.push_back(std::stoi(d.message().body_text().value()));
        if (numbers.size() >= 200 && self.get().status().prefetch >= 8 && !stuck.exchange(true))
            resume.get_future().wait();
    };
    auto const consuming = container.connect(url_at(distant.port())).consume(name, handle, options);
    opened.set_value(consuming);
    EXPECT_TRUE(eventually([&] { return consuming.status().released > 0; }, 20s));
    resume.set_value();
    EXPECT_TRUE(eventually([&] { return consuming.status().accepted == 1'000; }));
    consuming.stop();
    EXPECT_TRUE(std::ranges::is_sorted(numbers));
}

TEST_F(NodeSwitch, ASharedSubscriptionOpens)
{
    EXPECT_NO_THROW(
        connection.open_receiver(topic, client::subscribe({.name = name, .shared = true})).close());
}

}  // namespace
}  // namespace sluice::test::topics::switch_cases::node_switches
