// What a channel costs, beside its floor: the round trip of an echo on the same connection, and a
// plain sender and receiver through the node, in the same run, in rounds that take turns.
//
//   channel_bench [VALUES] [ROUNDS]
//   channel_bench workers [JOBS_EACH]      counts what a job costs Redis; any build will do
//
// On Redis, the baseline is a PING. The output is Markdown.
#include "../tests/support/redis_server.hpp"

#include <sluice/channel/channel.hpp>
#include <sluice/client/client.hpp>
#include <sluice/node/node.hpp>
#include <sluice/redis/connection.hpp>

#include <boost/asio/use_future.hpp>
#include <malloc.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <future>
#include <memory>
#include <string_view>
#include <thread>
#include <vector>

namespace {

namespace client = sluice::client;
using clock_type = std::chrono::steady_clock;
using sluice::channel;
using sluice::channels::store;

constexpr std::uint32_t batch = 64;
std::string const text(64, 'x');

double seconds_of(std::function<void()> const& f)
{
    auto const began = clock_type::now();
    f();
    return std::chrono::duration<double>(clock_type::now() - began).count();
}

double median(std::vector<double> all)
{
    std::ranges::sort(all);
    return all[all.size() / 2];
}

/// What each takes of the floor beside it, and not of another moment's: whether two threads share a
/// processor changes both by half.
double median_ratio(std::vector<double> const& all, std::vector<double> const& floor)
{
    std::vector<double> ratios;
    for (std::size_t i = 0; i < all.size(); ++i) ratios.push_back(all[i] / floor[i]);
    return median(std::move(ratios));
}

/// Prints a table row.
void report(char const* what, std::vector<double> const& all, std::vector<double> const& floor)
{
    std::printf("| %s | %.1f µs | %.2f round trips |\n", what, median(all) * 1e6,
                median_ratio(all, floor));
}

struct rig {
    sluice::node::node node;
    client::container container;
    client::connection connection = connect();

    client::connection connect()
    {
        client::connection_options o;
        o.audit = client::audit_mode::off;
        static auto const port = node.listen("127.0.0.1", 0).value();
        return container.connect("amqp://127.0.0.1:" + std::to_string(port), o);
    }
};

/// Seconds of one message to a queue of the node and back.
double echo(rig& r, unsigned count)
{
    auto const out = r.connection.open_sender("echo", {.durable = false});
    auto const in = r.connection.open_receiver("echo");
    sluice::message const m{text};
    auto const took = seconds_of([&] {
        for (unsigned i = 0; i < count; ++i) {
            out.send(m, {.settled = true});
            in.receive().accept();
        }
    });
    out.close();
    in.close();
    return took / count;
}

/// Seconds of a send and a receive, one after the other on one thread.
double buffered(store const& on, unsigned count)
{
    auto const c = channel<std::string>::open(on, "buffered", {.capacity = 1});
    return seconds_of([&] {
               for (unsigned i = 0; i < count; ++i) {
                   c.send(text);
                   c.recv();
               }
           })
           / count;
}

/// Seconds of a send that is picked up by a receiver that waits, and of its next receive.
double rendezvous(store const& on, unsigned count)
{
    auto const c = channel<std::string>::open(on, "rendezvous");
    auto const other = channel<std::string>::open(on, "rendezvous");
    std::jthread const receiver{[&] {
        for (unsigned i = 0; i < count; ++i) other.recv();
    }};
    return seconds_of([&] {
               for (unsigned i = 0; i < count; ++i) c.send(text);
           })
           / count;
}

/// Waits for so many answers.
class countdown {
public:
    explicit countdown(unsigned n) : left_{n} {}
    void done()
    {
        if (left_.fetch_sub(1) == 1)
            over_.set_value();
    }
    void wait() { over_.get_future().wait(); }

private:
    std::atomic<unsigned> left_;
    std::promise<void> over_;
};

/// Messages a second of a sender and a receiver with a queue between them.
double plain(rig& r, unsigned count)
{
    auto const sends = r.connect();
    auto const receives = r.connect();
    auto const out = sends.open_sender("plain", {.durable = false});
    client::receiver_options window;
    window.credit_window = 500;
    auto const in = receives.open_receiver("plain", window);
    sluice::message const m{text};
    countdown sent{count};
    countdown got{count};
    in.on_message([&](client::delivery const& d) {
        d.accept();
        got.done();
    });
    auto const took = seconds_of([&] {
        for (unsigned i = 0; i < count; ++i)
            out.async_send(m, [&](client::error_code, client::outcome const&) { sent.done(); });
        sent.wait();
        got.wait();
    });
    return count / took;
}

/// Receives in batches, two asked for at any time: one is on its way while the other is handed out.
class batch_reader : public std::enable_shared_from_this<batch_reader> {
public:
    batch_reader(channel<std::string> from, unsigned count) : from_{std::move(from)}, left_{count}
    {
    }
    void ask()
    {
        from_.async_recv_batch(
            batch, [this, self = shared_from_this()](client::error_code ec,
                                                     std::vector<std::string> const& values) {
                if (left_ == 0)
                    return;
                left_ -= ec ? left_ : std::min<std::size_t>(left_, values.size());
                if (left_ == 0)
                    return over_.set_value();
                ask();
            });
    }
    void wait()
    {
        over_.get_future().wait();
        from_.stop();  // the other one is still asked for
    }

private:
    channel<std::string> from_;
    std::size_t left_;
    std::promise<void> over_;
};

/// Values a second of a channel: sends go ahead, receives in batches, acknowledged in the
/// background.
double pipelined(store const& sends, store const& receives, unsigned count)
{
    sluice::channels::options const o{.capacity = 512, .async_ack = true};
    auto const out = channel<std::string>::open(sends, "pipelined", o);
    auto const in =
        std::make_shared<batch_reader>(channel<std::string>::open(receives, "pipelined", o), count);
    countdown sent{count};
    auto const took = seconds_of([&] {
        in->ask();
        in->ask();
        for (unsigned i = 0; i < count; ++i)
            out.async_send(text, [&](client::error_code) { sent.done(); });
        sent.wait();
        in->wait();
    });
    return count / took;
}

double heap_in_use()
{
    auto const now = ::mallinfo2();
    return static_cast<double>(now.uordblks + now.hblkhd);
}

/// Octets of a channel, both halves, node and client being one process here.
double octets_a_channel(rig& r, unsigned count)
{
    std::vector<channel<std::string>> all;
    auto const before = heap_in_use();
    for (unsigned i = 0; i < count; ++i)
        all.push_back(
            channel<std::string>::open(r.connection, "many-" + std::to_string(i), {.capacity = 1}));
    return (heap_in_use() - before) / count;
}

void measure_node(unsigned count, int rounds)
{
    auto const serial = std::max(count / 100, 1U);
    rig r;
    echo(r, serial);
    std::vector<double> trip, one, zero, rate, piped;
    for (int i = 0; i < rounds; ++i) {
        for (int k = 0; k < 8; ++k) {
            trip.push_back(echo(r, serial));
            one.push_back(buffered(r.connection, serial));
            zero.push_back(rendezvous(r.connection, serial));
        }
        rate.push_back(plain(r, count));
        piped.push_back(pipelined(r.connect(), r.connect(), count));
    }
    std::printf("| On the node | Result | Ratio |\n|---|---|---|\n");
    std::printf("| Echo through a queue | %.1f µs | 1 round trip |\n", median(trip) * 1e6);
    report("Send and receive, capacity 1", one, trip);
    report("Rendezvous", zero, trip);
    std::printf("| Plain sender and receiver | %.0f messages/s | 100 %% |\n", median(rate));
    std::printf("| Batches of 64, background acknowledgements | %.0f values/s | %.0f %% |\n",
                median(piped), 100 * median_ratio(piped, rate));
    std::printf("| Heap per idle channel, node and client | %.0f bytes | |\n",
                octets_a_channel(r, 1'000));
}

#ifdef SLUICE_HAVE_REDIS
double seconds_each(unsigned count, std::function<void()> const& f)
{
    return seconds_of([&] {
               for (unsigned i = 0; i < count; ++i) f();
           })
           / count;
}

void measure_redis(unsigned count, int rounds)
{
    auto const serial = std::max(count / 50, 1U);
    sluice::test::redis_server const server;
    sluice::test::loopback_socket socket;
    socket.connect(server.port());
    client::container container;
    auto const first = sluice::redis::connect(container, server.url());
    auto const second = sluice::redis::connect(container, server.url());
    std::vector<double> bare, ping, one, zero, piped;
    for (int i = 0; i < 5 * rounds; ++i) {
        bare.push_back(seconds_each(serial, [&] { socket.exchange("PING\r\n", "\n"); }));
        one.push_back(buffered(first, serial));
        ping.push_back(seconds_each(serial, [&] { first.ping(); }));
        zero.push_back(rendezvous(first, serial));
        piped.push_back(1 / pipelined(first, second, 10 * serial));
    }
    std::printf("\n| On one Redis server, without persistence | Result | Ratio |\n|---|---|---|\n");
    std::printf("| Blocking `PING` on the same connection | %.1f µs | 1 round trip |\n",
                median(ping) * 1e6);
    report("`PING` on a bare socket, with no I/O thread", bare, ping);
    report("Send and receive, capacity 1", one, ping);
    report("Rendezvous", zero, ping);
    report("Batches of 64, background acknowledgements", piped, ping);

    auto const before = server.statistic("connected_clients:");
    auto const third = sluice::redis::connect(container, server.url());
    std::vector<channel<std::string>> idle;
    while (idle.size() < 1'000)
        idle.push_back(channel<std::string>::open(third, std::to_string(idle.size())));
    std::printf("| 1,000 idle channels | %.0f connections | |\n",
                server.statistic("connected_clients:") - before);
}

/// Prints what a job of one second costs the server. Each worker has its own connection.
void count_commands(unsigned workers, unsigned jobs_each)
{
    using namespace std::chrono_literals;
    sluice::test::redis_server const server;
    client::container container;
    auto const jobs = workers * jobs_each;
    std::vector<channel<std::string>> handles;
    while (handles.size() < workers)
        handles.push_back(channel<std::string>::open(
            sluice::redis::connect(container, server.url()), "jobs", {.capacity = jobs}));
    server.command("CONFIG RESETSTAT");
    for (unsigned i = 0; i < jobs; ++i) handles.front().send(text);
    std::vector<std::thread> threads;
    for (unsigned i = 0; i < workers; ++i)
        threads.emplace_back([&, i] {
            std::this_thread::sleep_for(1'000ms * i / workers);
            for (unsigned k = 0; k < jobs_each; ++k) {
                auto job = handles[i].recv_ack();
                std::this_thread::sleep_for(1s);
                job->ack();
            }
        });
    for (auto& t : threads) t.join();
    std::printf("| %u | %.1f | %.1f |\n", workers,
                server.statistic("total_commands_processed:") / jobs,
                server.statistic("cmdstat_evalsha:calls=") / jobs);
}
#endif

}  // namespace

int main(int argc, char** argv)
{
#ifdef SLUICE_HAVE_REDIS
    if (argc > 1 && std::string_view{argv[1]} == "workers") {
        std::printf("| Workers | Commands for each job | Scripts (round trips) |\n|---|---|---|\n");
        for (auto const workers : {10U, 100U, 400U})
            count_commands(workers, argc > 2 ? static_cast<unsigned>(std::stoul(argv[2])) : 5);
        return 0;
    }
#endif
    auto const count = static_cast<unsigned>(argc > 1 ? std::atoi(argv[1]) : 20'000);
    auto const rounds = argc > 2 ? std::atoi(argv[2]) : 5;
    std::printf("Values have 64 bytes. Times are per value. Each ratio is the median over rounds "
                "that alternate\nwith the baseline.\n\n");
    measure_node(count, rounds);
#ifdef SLUICE_HAVE_REDIS
    if (!sluice::test::redis_server::program().empty()) {
        measure_redis(count, rounds);
        return 0;
    }
#endif
    std::printf("\nRedis was not measured: it needs SLUICE_REDIS and redis-server.\n");
    return 0;
}
