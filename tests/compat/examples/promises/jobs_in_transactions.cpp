// 1.6.0: four threads share a connection, and each takes one job at a time in a transaction.
#include <sluice/client/client.hpp>

#include <cstdlib>
#include <future>
#include <iostream>
#include <random>
#include <set>

namespace client = sluice::client;
using namespace std::chrono_literals;

namespace {

constexpr unsigned threads = 4;
constexpr unsigned jobs_each = 20;

void work(client::connection const& on, std::string const& name, bool is_anonymous)
{
    auto const session = on.begin();
    auto const results = session.open_sender(is_anonymous ? "" : name + ".done");
    client::receiver_options one;
    one.credit_window = 1;
    one.timeout = 10s;
    for (unsigned i = 0; i < jobs_each; ++i) {
        auto const job = session.begin_transaction();
        auto const d = session.open_receiver(name, one).receive(30s);
        job.accept(d);
        sluice::message result{d.message().body_text().value()};
        result.properties.to = name + ".done";
        results.async_send(result, job.posting(), [](auto&&...) {});
        job.commit();
    }
}

}  // namespace

int main(int argc, char** argv)
try {
    auto const* const given = argc > 1 ? argv[1] : std::getenv("NODE_URL");
    std::string const url = given ? given : "";
    auto const name = "test.jobs-" + std::to_string(std::random_device{}());
    client::container container;
    auto const connection = container.connect(url);
    auto const done = connection.open_receiver(client::queue_address(name + ".done"));
    auto const jobs = connection.open_sender(client::queue_address(name));
    for (unsigned i = 0; i < threads * jobs_each; ++i) jobs.send(std::to_string(i)).or_throw();

    std::vector<std::future<void>> workers;
    for (unsigned i = 0; i < threads; ++i)
        workers.push_back(std::async(std::launch::async, work, connection, name, i % 2 == 0));
    for (auto& worker : workers) worker.get();

    for (std::set<std::string> seen; seen.size() < threads * jobs_each;) {
        auto const d = done.receive(30s);
        if (!seen.insert(d.message().body_text().value()).second)
            throw std::runtime_error{"a job was done twice"};
        d.accept();
    }
    connection.close();
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
