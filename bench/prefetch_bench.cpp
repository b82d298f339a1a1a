// One run of a prefetch benchmark against a broker on 127.0.0.1. It prints one line of JSON.
// bench/driver/prefetch.py composes the runs.
//
// usage: prefetch_bench backlog|workers|changing|fill|slowdown [--OPTION [VALUE]]...
#include "../tests/support/delay_relay.hpp"
#include "support/changing_load.hpp"
#include "support/peer_main.hpp"
#include "support/prefetch_workers.hpp"

#include <sluice/rabbitmq/address.hpp>
#include <sluice/rabbitmq/management.hpp>

#include <cstdio>
#include <deque>
#include <optional>

namespace sluice::bench::prefetch {
namespace {

using namespace std::chrono_literals;
using clock = std::chrono::steady_clock;
using seconds = std::chrono::duration<double>;

struct settings {
    std::uint32_t port = 0;
    std::string queue;
    std::string prefetch = "adaptive";  ///< see start_worker()
    std::uint32_t round_trip_ms = 0;    ///< 0: no relay
    std::uint32_t size = 100;
    std::uint64_t add = 0;    ///< messages that are put into the queue first
    std::uint64_t count = 0;  ///< messages that end the run
    std::uint32_t limit_ms = 2'000;
    std::uint32_t job_ms = 50;
    std::uint32_t late_ms = 0;  ///< when three workers join; 0: one worker is five times slower
    std::uint32_t window = 0;   ///< of the pipeline; 0: its default
    load_shape shape;
};

class run {
public:
    explicit run(settings s) : s_{std::move(s)}, address_{s_.queue}
    {
        auto const direct = container_.connect(url_at(s_.port));
        if (rabbitmq::is_supported(direct.remote())) {
            rabbitmq::management::open(direct).declare_queue({.name = s_.queue});
            address_ = rabbitmq::queue_address(s_.queue);
        }
        client::send_pipeline const to{direct.open_sender(address_, {.durable = false})};
        for (std::uint64_t i = 0; i < s_.add; ++i) to.push(message_);
        to.flush().or_throw();
        if (s_.round_trip_ms > 0)
            relay_.emplace(static_cast<std::uint16_t>(s_.port), 1ms * s_.round_trip_ms);
    }

    /// The rate from the attach on, and over the second half of the messages or of the time.
    void backlog()
    {
        auto from = start([] {});
        auto const began = clock::now();
        auto const limit = 1ms * s_.limit_ms;
        auto const half_time = await(s_.count / 2, began + limit / 2);
        auto const half = static_cast<double>(handled_);
        auto const end = await(s_.count, began + limit);
        auto const all = static_cast<double>(handled_);
        from.reset();
        std::printf(R"({"rate": %.1f, "late_rate": %.1f, "taken": %.0f})"
                    "\n",
                    all / seconds{end - began}.count(),
                    (all - half) / seconds{end - half_time}.count(), static_cast<double>(handled_));
    }

    /// The time that four workers take, over the ideal time.
    void workers()
    {
        seconds const job = 1ms * s_.job_ms;
        seconds const late = 1ms * s_.late_ms;
        auto const uneven = s_.late_ms == 0;
        std::vector<std::unique_ptr<worker>> all;
        all.push_back(start([=] { std::this_thread::sleep_for(uneven ? 5 * job : job); }));
        auto const began = clock::now();
        std::this_thread::sleep_for(late);
        while (all.size() < 4) all.push_back(start([=] { std::this_thread::sleep_for(job); }));
        auto const taken = await(s_.count, began + 120s) - began;
        if (handled_ < s_.count)
            throw std::runtime_error{"the workers did not finish in 120 s"};
        auto const work = static_cast<double>(s_.count) * job;
        std::printf("{\"time\": %.3f}\n", taken / (uneven ? work / 3.2 : (work + 3 * late) / 4));
    }

    /// The same for consumers whose load changes. Each has its own threads, as a process would.
    void changing()
    {
        if (s_.shape.consumers == 0 || s_.shape.every == 0)
            throw std::runtime_error{"--consumers and --every must be at least 1"};
        auto shape = s_.shape;
        shape.jobs = s_.count;
        shape.long_ms = s_.job_ms;
        shape.late_ms = s_.late_ms;
        std::deque<client::container> instances(shape.consumers);
        std::vector<client::connection> connections;
        for (auto& each : instances) connections.push_back(each.connect(url()));
        changing_load load{
            shape, container_.connect(url_at(s_.port)).open_sender(address_, {.durable = false}),
            connections, s_.prefetch};
        std::printf("{\"time\": %.3f}\n", load.run());
    }

    /// The rate of a send pipeline, from the attach to the last outcome.
    void fill()
    {
        client::pipeline_options options;
        if (s_.window > 0)
            options.messages_max = s_.window;
        client::send_pipeline const to{
            container_.connect(url()).open_sender(address_, {.durable = false}), options};
        auto const began = clock::now();
        std::uint64_t sent = 0;
        for (; sent < s_.count && (sent % 256 != 0 || clock::now() < began + 1ms * s_.limit_ms);
             ++sent)
            to.push(message_);
        to.flush().or_throw();
        std::printf("{\"rate\": %.1f}\n",
                    static_cast<double>(sent) / seconds{clock::now() - began}.count());
    }

    /// The messages that are prefetched once an empty handler has become slow.
    void slowdown()
    {
        client::receiver_options options;
        options.adaptive_prefetch = true;
        auto const connection = container_.connect(url());
        auto const from = connection.open_receiver(address_, options);
        std::atomic<bool> slows{true};
        from.on_message([&](client::delivery const& d) {
            if (++handled_ > s_.count && slows)
                std::this_thread::sleep_for(1ms * s_.job_ms);
            d.accept();
        });
        await(s_.count + 6, clock::now() + 30s);
        // Without new credit, the handler now gets only what was prefetched.
        from.set_credit(0);
        std::this_thread::sleep_for(100ms);
        auto const before = handled_.load();
        slows = false;
        for (auto seen = before - 1; std::exchange(seen, handled_) != handled_;)
            std::this_thread::sleep_for(200ms);
        auto const held = handled_ - before;
        connection.close();
        std::printf("{\"held\": %.0f, \"taken\": %.0f}\n", static_cast<double>(held),
                    static_cast<double>(handled_));
    }

private:
    static std::string url_at(std::uint32_t port)
    {
        return "amqp://guest:guest@127.0.0.1:" + std::to_string(port);
    }
    std::string url() const { return url_at(relay_ ? relay_->port() : s_.port); }

    template <class Job>
    std::unique_ptr<worker> start(Job job)
    {
        return start_worker(container_, url(), address_, s_.prefetch, [this, job] {
            job();
            handled_.fetch_add(1, std::memory_order_relaxed);
        });
    }

    clock::time_point await(std::uint64_t count, clock::time_point deadline) const
    {
        while (handled_ < count && clock::now() < deadline) std::this_thread::sleep_for(2ms);
        return clock::now();
    }

    settings const s_;
    std::string address_;
    message const message_{bytes(s_.size)};
    std::atomic<std::uint64_t> handled_{0};
    std::optional<test::delay_relay> relay_;
    client::container container_;
};

}  // namespace
}  // namespace sluice::bench::prefetch

int main(int argc, char** argv)
try {
    using sluice::bench::prefetch::run;
    std::map<std::string, void (run::*)()> const works{{"backlog", &run::backlog},
                                                       {"workers", &run::workers},
                                                       {"changing", &run::changing},
                                                       {"fill", &run::fill},
                                                       {"slowdown", &run::slowdown}};
    if (argc < 2 || !works.contains(argv[1]))
        throw std::runtime_error{"expected backlog, workers, changing, fill or slowdown"};
    sluice::bench::prefetch::settings s;
    sluice::bench::parse_peer_options({argv + 2, argv + argc},
                                      {{"--port", &s.port},
                                       {"--queue", &s.queue},
                                       {"--prefetch", &s.prefetch},
                                       {"--round-trip-ms", &s.round_trip_ms},
                                       {"--size", &s.size},
                                       {"--add", &s.add},
                                       {"--count", &s.count},
                                       {"--limit-ms", &s.limit_ms},
                                       {"--job-ms", &s.job_ms},
                                       {"--late-ms", &s.late_ms},
                                       {"--consumers", &s.shape.consumers},
                                       {"--concurrency", &s.shape.concurrency},
                                       {"--quick", &s.shape.quick},
                                       {"--idle-ms", &s.shape.idle_ms},
                                       {"--every", &s.shape.every},
                                       {"--short-ms", &s.shape.short_ms},
                                       {"--window", &s.window}});
    run one{s};
    (one.*works.at(argv[1]))();
} catch (std::exception const& e) {
    std::fprintf(stderr, "prefetch_bench: %s\n", e.what());
    return 1;
}
