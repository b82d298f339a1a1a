// `sluice bench`: how fast a peer is, with this client on both sides of it.
#include "tools/bench/pairs.hpp"
#include "tools/command.hpp"
#include "tools/common/option_text.hpp"

#include <cstdio>
#include <memory>

namespace sluice::tools {

void add_bench(CLI::App& program, action& chosen)
{
    auto s = std::make_shared<bench_settings>();
    auto size = std::make_shared<std::string>("100");
    auto& app = *program.add_subcommand(
        "bench", "Measure the throughput and latency of a broker\n"
                 "Runs pairs of a sender and a receiver, each pair on its own queue. "
                 "It stops at a message that it did not send, and leaves it in the queue.\n"
                 "Exit status: 0 every message was accepted and received; 1 some were not; 2 could "
                 "not run.");
    s->peer.add_to(app);
    app.add_flag("--embedded", s->embedded, "use an embedded broker instead of a URL");
    app.add_option("--pairs", s->pairs, "number of sender and receiver pairs")
        ->check(CLI::Range(1, 10'000))
        ->capture_default_str();
    app.add_option("--connections", s->connections, "connections shared by the pairs")
        ->check(CLI::Range(1, 10'000))
        ->capture_default_str();
    app.add_option("-s,--size", *size, "body size in bytes; measuring latency needs at least 8")
        ->capture_default_str();
    app.add_flag("--settled", s->settled, "send presettled");
    app.add_flag("--durable", s->durable, "send durable messages");
    app.add_option("--prefetch", s->credit, "messages that each receiver requests ahead")
        ->check(CLI::Range(1, 1'000'000))
        ->default_str("adaptive");
    app.add_option("--window", s->window, "messages in flight per sender")
        ->check(CLI::Range(1, 1'000'000))
        ->capture_default_str();
    app.add_option("--seconds", s->seconds, "how long to measure, after a warm-up")
        ->check(CLI::Range(0.1, 86400.0))
        ->capture_default_str();
    app.add_option("--rate", s->rate,
                   "total messages per second; set it to measure latency without queueing "
                   "(default: unlimited)")
        ->check(above_zero());
    app.add_option("--idle-connections", s->idle_connections,
                   "instead, open this many connections with a session and two links each; "
                   "--embedded also reports the broker's heap per connection")
        ->check(CLI::Range(1, 100'000));
    s->peer.add_capability_to(app)->excludes("--idle-connections");
    app.add_flag("--json", s->json, "print the result as JSON");
    app.callback([s, size, &chosen] {
        chosen = [s, size] {
            constexpr auto size_max = std::uint64_t{64} << 20;
            s->size = parse_size(*size);
            if (s->size > size_max)
                throw std::invalid_argument{"bench: --size is limited to 64MiB"};
            if (!s->peer.link_name.empty())
                std::fputs("warning: --link-name has no effect; bench names its links\n", stderr);
            return run_bench(*s);
        };
    });
}

}  // namespace sluice::tools
