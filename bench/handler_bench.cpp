// How many handlers of 16 sessions run at once while they sleep, compute or do nothing. Each case
// takes 64-byte messages from a node in this process, on a new container, for up to a second.
//
//   handler_bench
#include <sluice/client/client.hpp>
#include <sluice/client/send_pipeline.hpp>
#include <sluice/node/node.hpp>

#include <atomic>
#include <chrono>
#include <cstdio>
#include <future>
#include <thread>
#include <vector>

namespace {

namespace client = sluice::client;
using namespace std::chrono_literals;
using clock_type = std::chrono::steady_clock;

constexpr int sessions = 16;

struct handler_case {
    char const* name;
    std::chrono::microseconds sleeps{0};
    std::chrono::microseconds computes{0};
    int messages = 40'000;
};

struct totals {
    std::atomic<int> handled{0};
    std::atomic<int> threads{0};
    std::atomic<clock_type::rep> in_handlers{0};
    std::promise<void> all_handled;
};

void handle(handler_case const& what, totals& sum)
{
    thread_local bool is_counted = false;
    if (!std::exchange(is_counted, true))
        ++sum.threads;
    auto const began = clock_type::now();
    std::this_thread::sleep_for(what.sleeps);
    auto now = clock_type::now();
    while (now < began + what.computes) now = clock_type::now();
    sum.in_handlers += (now - began).count();
    if (++sum.handled == what.messages)
        sum.all_handled.set_value();
}

void fill(std::string const& url, int count)
{
    client::container container;
    client::send_pipeline pipeline{container.connect(url).open_sender("work")};
    sluice::message const m{std::string(64, 'x')};
    for (int i = 0; i < count; ++i) pipeline.push(m);
    pipeline.flush().or_throw();
}

void measure(handler_case const& what)
{
    sluice::node::node broker;
    broker.listen("127.0.0.1", 0).value();
    fill(broker.url(), what.messages);

    totals sum;
    auto const finished = sum.all_handled.get_future();
    client::container container;
    auto const connection = container.connect(broker.url());
    std::vector<client::receiver> receivers(sessions);
    for (auto& from : receivers) from = connection.begin().open_receiver("work");

    auto const began = clock_type::now();
    for (auto const& from : receivers)
        from.on_message([&](client::delivery const& d) {
            handle(what, sum);
            d.accept();
        });
    finished.wait_until(began + 1s);
    std::chrono::duration<double> const elapsed = clock_type::now() - began;
    std::printf("| %s | %.1f | %d | %.0f |\n", what.name,
                clock_type::duration{sum.in_handlers.load()} / elapsed, sum.threads.load(),
                sum.handled / elapsed.count());
}

}  // namespace

int main()
try {
    std::puts("| Handler | Running at once, mean | Threads | Messages/s |\n|---|---|---|---|");
    measure({.name = "Sleeps 0.5 ms", .sleeps = 500us});
    measure({.name = "Sleeps 1 ms", .sleeps = 1ms});
    measure({.name = "Sleeps 3 ms", .sleeps = 3ms});
    measure({.name = "Sleeps 10 ms", .sleeps = 10ms});
    measure({.name = "Computes 0.1 ms", .computes = 100us});
    measure({.name = "Computes 1 ms", .computes = 1ms});
    measure({.name = "Computes 10 ms", .computes = 10ms});
    measure({.name = "Only accepts", .messages = 100'000});
} catch (std::exception const& e) {
    std::fprintf(stderr, "handler_bench: %s\n", e.what());
    return 1;
}
