// Three instances of the service example through a partial outage and a rolling deploy, in real
// time.
#include "broker.hpp"

#include <sluice/client/structs.hpp>

#include <spawn.h>
#include <sys/wait.h>

#include <algorithm>
#include <atomic>
#include <csignal>
#include <deque>
#include <iostream>
#include <map>
#include <mutex>
#include <thread>

namespace sluice::test::broker_model::service_deploy {
namespace {

using clock = std::chrono::steady_clock;

class instance {
public:
    explicit instance(std::vector<std::string> command)
    {
        std::vector<char*> arguments(command.size() + 1);
        std::ranges::transform(command, arguments.begin(), [](auto& word) { return word.data(); });
        if (posix_spawn(&id_, arguments[0], nullptr, nullptr, arguments.data(), environ) != 0)
            throw std::runtime_error{"cannot start " + command[0]};
    }
    instance(instance const&) = delete;
    instance& operator=(instance const&) = delete;
    ~instance()
    {
        int status = -1;
        kill(id_, SIGTERM);
        waitpid(id_, &status, 0);
        EXPECT_EQ(status, 0);
    }

private:
    pid_t id_ = 0;
};

bool is_of_failing_tenant(std::size_t order) { return order % 10 == 0; }

/// Takes the results, and refuses those of one tenant until it has recovered.
class backend {
public:
    backend()
    {
        client::server_handlers on;
        on.on_link = [this](client::link_request r) {
            auto const from = r.accept_receiver();
            from.on_message([this](client::delivery const& d) { take(d); });
            std::lock_guard const lock{mutex_};
            links_.push_back(from);
        };
        listener_ = container_.listen("127.0.0.1", 0, {}, on);
    }
    std::string url() const { return "amqp://127.0.0.1:" + std::to_string(listener_.port()); }
    void recover() { is_down_ = false; }
    std::map<std::size_t, clock::time_point> arrivals()
    {
        std::lock_guard const lock{mutex_};
        return arrivals_;
    }

private:
    void take(client::delivery const& d)
    {
        auto const order = d.as<std::map<std::string, std::size_t>>().at("order");
        if (is_down_ && is_of_failing_tenant(order))
            return d.reject({.condition = "app:tenant-down"});
        d.accept();
        std::lock_guard const lock{mutex_};
        arrivals_.emplace(order, clock::now());
    }

    std::atomic<bool> is_down_{true};
    std::mutex mutex_;
    std::map<std::size_t, clock::time_point> arrivals_;
    std::vector<client::receiver> links_;
    client::container container_{quiet()};
    client::listener listener_;
};

TEST(ServiceDeploy, EveryOrderArrivesAndOtherTenantsDoNotWait)
{
    constexpr std::size_t per_second = 20;
    broker const peer;
    auto address = unique_name();
    if (peer.admin()) {
        peer.admin().declare_queue({.name = address, .type = rabbitmq::queue_type::quorum});
        address = rabbitmq::queue_address(address);
    }
    client::container container{quiet()};
    auto const url = url_at(broker_port());
    auto const to = container.connect(url).open_sender(client::queue_address(address));
    backend results;
    std::vector<std::string> const command{variable("SERVICE"), url, address, "out", results.url()};
    std::deque<instance> instances;
    while (instances.size() < 3) instances.emplace_back(command);

    std::vector<clock::time_point> sent;
    auto const send_for = [&](std::size_t seconds) {
        auto const began = clock::now();
        for (std::size_t i = 0; i < seconds * per_second; ++i) {
            std::this_thread::sleep_until(began + 1'000ms * i / per_second);
            to.send(std::map<std::string, std::size_t>{{"id", sent.size()}, {"count", 1}});
            sent.push_back(clock::now());
        }
    };
    send_for(70);
    for (int replaced = 0; replaced < 3; ++replaced) {
        instances.pop_front();
        instances.emplace_back(command);
        send_for(10);
    }
    results.recover();
    EXPECT_TRUE(eventually([&] { return results.arrivals().size() == sent.size(); }, 120s));

    clock::duration longest{};
    for (auto const& [order, arrived] : results.arrivals())
        if (!is_of_failing_tenant(order))
            longest = std::max(longest, arrived - sent.at(order));
    std::cout << "the other tenants waited at most " << longest / 1ms << " ms\n";
    // Without a mark, each of up to 100 inherited orders costs the example's probe interval.
    EXPECT_LE(longest / 1ms, 5'000 + (peer.admin() ? 0 : 100 * 50));
}

}  // namespace
}  // namespace sluice::test::broker_model::service_deploy
