// Adaptive prefetch against fixed ones, on the node behind a relay that adds a round trip. Prints
// Markdown tables.
//
// usage: prefetch_bench [SCALE]    SCALE below 1 shortens every run
#include "../tests/support/delay_relay.hpp"

#include <sluice/client/client.hpp>
#include <sluice/node/node.hpp>

#include <algorithm>
#include <atomic>
#include <cstdio>
#include <functional>
#include <string>
#include <thread>
#include <vector>

namespace {

namespace client = sluice::client;
using namespace std::chrono_literals;
using clock_type = std::chrono::steady_clock;
using seconds = std::chrono::duration<double>;
using std::chrono::milliseconds;

constexpr std::uint32_t adaptive = 0;
constexpr std::uint32_t default_prefetch = 100;

client::receiver_options options_for(std::uint32_t prefetch)
{
    client::receiver_options o;
    o.adaptive_prefetch = prefetch == adaptive;
    o.credit_window = std::max(prefetch, 1u);
    return o;
}

/// Polls until `done`, or for `limit`. @returns the time since `began`
seconds await(clock_type::time_point began, seconds limit, std::function<bool()> const& done)
{
    while (!done() && clock_type::now() - began < limit) std::this_thread::sleep_for(2ms);
    return clock_type::now() - began;
}

class rig {
public:
    explicit rig(double scale) : scale_{scale} {}

    /// Messages a second, from the attach until the backlog is gone or two seconds have passed.
    double backlog_rate(milliseconds round_trip, std::size_t size, std::uint32_t prefetch)
    {
        auto const count = fill(size < 1'000 ? 1'000'000 : 12'000, size);
        sluice::test::delay_relay const line{port_, round_trip};
        auto const connection = connect(line.port());
        // A large fixed prefetch also needs a large session window.
        auto const session = connection.begin(
            {.incoming_window = prefetch > default_prefetch ? 131'072u : 2'048u,
             .buffered_bytes_max = std::size_t{prefetch > default_prefetch ? 256u : 8u} << 20});
        auto const from = session.open_receiver("q", options_for(prefetch));
        from.on_message([](client::delivery const& d) { d.accept(); });
        return rate_of(from, count, connection);
    }

    double loopback_rate(bool as_consumer)
    {
        auto const count = fill(1'000'000, 100);
        auto const connection = connect(port_);
        if (as_consumer)
            return rate_of(connection.consume("q", [](client::delivery const&) {}), count,
                           connection);
        auto const from = connection.open_receiver("q");
        from.on_message([](client::delivery const& d) { d.accept(); });
        return rate_of(from, count, connection);
    }

    /// The time for 200 jobs on four workers, over the ideal time.
    double workers_time(bool join_late, std::uint32_t prefetch)
    {
        constexpr milliseconds job{50};
        auto const count = fill(200, 10);
        seconds const late{join_late ? 0.3 * scale_ : 0};
        auto const began = clock_type::now();
        std::vector<client::connection> workers;
        for (int i = 0; i < 4; ++i) {
            if (i == 1)
                std::this_thread::sleep_for(late);
            auto const time = !join_late && i == 0 ? 5 * job : job;
            workers.push_back(connect(port_));
            workers.back()
                .open_receiver("q", options_for(prefetch))
                .on_message([time](client::delivery const& d) {
                    std::this_thread::sleep_for(time);
                    d.accept();
                });
        }
        auto const taken = await(began, 120s, [&] { return length() == 0; });
        for (auto const& w : workers) w.close();
        auto const work = static_cast<double>(count) * seconds{job};
        return taken / (join_late ? (work + 3 * late) / 4 : work / 3.2);
    }

    /// The messages that are prefetched once a fast handler has become slow.
    std::uint64_t hoarded(milliseconds round_trip)
    {
        auto const count = fill(1'000'000, 100);
        sluice::test::delay_relay const line{port_, round_trip};
        auto const connection = connect(line.port());
        auto const from = connection.open_receiver("q", options_for(adaptive));
        std::atomic<std::uint64_t> handled{0};
        from.on_message([&](client::delivery const& d) {
            if (++handled > count / 2)
                std::this_thread::sleep_for(50ms);
            d.accept();
        });
        await(clock_type::now(), 30s, [&] { return handled > count / 2 + 6; });
        auto const state = broker_.read("q").value();
        connection.close();
        return state.length - state.ready;
    }

private:
    client::connection connect(std::uint16_t port)
    {
        return container_.connect("amqp://127.0.0.1:" + std::to_string(port));
    }
    std::uint64_t length() const { return broker_.read("q").value().length; }

    /// Tops the queue up to `wanted` times the scale.
    std::uint64_t fill(std::uint64_t wanted, std::size_t size)
    {
        auto const count = std::max<std::uint64_t>(
            16, static_cast<std::uint64_t>(static_cast<double>(wanted) * scale_));
        std::ignore = broker_.declare("q");
        if (std::exchange(size_, size) != size)
            std::ignore = broker_.purge("q");
        sluice::message const m{sluice::bytes(size)};
        client::send_pipeline const to{connect(port_).open_sender("q")};
        for (auto i = length(); i < count; ++i) to.push(m);
        to.flush().or_throw();
        return count;
    }

    template <class Receiver>
    double rate_of(Receiver const& from, std::uint64_t count,
                   client::connection const& connection) const
    {
        auto const time = await(clock_type::now(), 2s * scale_,
                                [&] { return from.counters().accepted >= count; });
        auto const accepted = from.counters().accepted;
        connection.close();
        return static_cast<double>(accepted) / time.count();
    }

    double scale_;
    std::size_t size_ = 0;
    sluice::node::node broker_;
    std::uint16_t port_ = broker_.listen("127.0.0.1", 0).value();
    client::container container_;
};

void print_backlogs(rig& on)
{
    std::puts("| Backlog, messages/s | Default (100) | Best fixed | Adaptive | Adaptive / best "
              "|\n|---|---|---|---|---|");
    for (std::size_t const size : {100u, 65'536u})
        for (auto const round_trip : {1ms, 10ms, 50ms}) {
            std::pair<double, std::uint32_t> best;
            for (auto const prefetch : size == 100 ? std::vector{5'000u, 20'000u, 50'000u}
                                                   : std::vector{300u, 1'000u, 3'000u})
                best = std::max(best, {on.backlog_rate(round_trip, size, prefetch), prefetch});
            auto const by_default = on.backlog_rate(round_trip, size, default_prefetch);
            best = std::max(best, {by_default, default_prefetch});
            auto const own = on.backlog_rate(round_trip, size, adaptive);
            std::printf("| %zu B, %d ms | %.0f | %.0f (%u) | %.0f | %.2f |\n", size,
                        static_cast<int>(round_trip.count()), by_default, best.first, best.second,
                        own, own / std::max(best.first, 1.0));
        }
}

void print_workers(rig& on)
{
    std::puts("\n| 200 jobs of 50 ms, time / ideal | Default (100) | Fixed 1 | Adaptive "
              "|\n|---|---|---|---|");
    for (auto const late : {false, true}) {
        auto const by_default = on.workers_time(late, default_prefetch);
        auto const one = on.workers_time(late, 1);
        std::printf("| %s | %.2f | %.2f | %.2f |\n",
                    late ? "Three of four workers join 0.3 s late"
                         : "One of four workers is five times slower",
                    by_default, one, on.workers_time(late, adaptive));
    }
}

}  // namespace

int main(int argc, char** argv)
try {
    rig on{argc > 1 ? std::stod(argv[1]) : 1.0};
    print_backlogs(on);
    print_workers(on);
    auto const plain = on.loopback_rate(false);
    std::printf("\nOn loopback, a consumer with an empty handler has %.2f times the rate of "
                "`on_message`.\n",
                on.loopback_rate(true) / std::max(plain, 1.0));
    for (auto const round_trip : {1ms, 50ms})
        std::printf("When an empty handler suddenly takes 50 ms, it holds %llu messages at a round "
                    "trip of %d ms.\n",
                    static_cast<unsigned long long>(on.hoarded(round_trip)),
                    static_cast<int>(round_trip.count()));
} catch (std::exception const& e) {
    std::fprintf(stderr, "prefetch_bench: %s\n", e.what());
    return 1;
}
