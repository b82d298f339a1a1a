// Connections that do nothing but be there: how fast they come, what the node keeps for each.
#include "tools/bench/pairs.hpp"
#include "tools/common/plain_text.hpp"
#include "tools/common/progress.hpp"
#include "tools/json/text.hpp"
#include "tools/platform/platform.hpp"

#include <sluice/node/node.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/use_future.hpp>

#include <array>
#include <atomic>
#include <chrono>
#include <format>
#include <future>
#include <print>
#include <stdexcept>
#include <system_error>
#include <vector>

#ifdef __GLIBC__
#include <malloc.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#endif

namespace sluice::tools {
namespace {

using clock = std::chrono::steady_clock;

void raise_descriptor_limit(std::uint64_t wanted)
{
    auto const limit = platform::raise_descriptor_limit();
    constexpr std::uint64_t others = 64;
    if (limit < wanted + others)
        throw std::runtime_error{std::format(
            "{} connections need as many file descriptors, but {} are allowed; raise the "
            "limit (ulimit -n), or open fewer",
            wanted, limit)};
}

/// Opens connections with a session and two links each, and keeps them until it is destroyed.
class opener {
public:
    opener(bench_settings const& s, std::string url)
        : s_{s}, url_{std::move(url)}, container_{s.peer.container()}
    {
    }

    /// @returns seconds @throws std::runtime_error with the cause of a failure
    double open_all()
    {
        auto const began = clock::now();
        std::vector<std::future<void>> running;
        for (auto& lane : lanes_)
            running.push_back(boost::asio::co_spawn(container_->get_executor(), open_in_turn(lane),
                                                    boost::asio::use_future));
        for (auto const& one : running) one.wait();
        for (auto& one : running) one.get();
        return std::chrono::duration<double>{clock::now() - began}.count();
    }

private:
    struct idle_connection {
        client::connection connection;
        client::session session;
        client::sender sender;
        client::receiver receiver;
    };

    boost::asio::awaitable<void> open_in_turn(std::vector<idle_connection>& opened)
    try {
        for (auto number = started_++; number < s_.idle_connections; number = started_++) {
            auto const address = std::format("idle.{}", number % 100);
            auto& one = opened.emplace_back();
            one.connection = co_await container_->async_connect(url_, options_);
            one.session = co_await one.connection.async_begin();
            one.sender = co_await one.session.async_open_sender(address);
            one.receiver = co_await one.session.async_open_receiver(address);
            ++done_;
        }
    } catch (boost::system::system_error const& e) {
        started_ = s_.idle_connections;  // stops the other lanes
        throw std::runtime_error{
            std::format("after {} connections: {}", done_.load(), plain_text(e))};
    }

    bench_settings const& s_;
    std::string url_;
    client::connection_options options_ = s_.peer.connection();
    std::atomic<std::uint64_t> started_ = 0;
    std::atomic<std::uint64_t> done_ = 0;
    std::array<std::vector<idle_connection>, 32> lanes_;  // Each opens one connection at a time.
    std::unique_ptr<client::container> container_;
};

void report(bench_settings const& s, double seconds, std::optional<double> heap)
{
    auto const rate = static_cast<double>(s.idle_connections) / seconds;
    if (s.json) {
        json_object o;
        o.add("connections", s.idle_connections).add("seconds", seconds);
        o.add("connections_per_second", rate);
        if (heap)
            o.add("node_heap_per_connection", *heap);
        std::print("{}\n", json_object{}.add_json("summary", o.text()).text());
        return;
    }
    std::print("{} connections, each with a session and two links, in {}: {}/s\n",
               grouped(s.idle_connections), duration_text(std::chrono::duration<double>{seconds}),
               grouped(static_cast<std::uint64_t>(rate)));
    if (heap)
        std::print("broker heap per idle connection: {} bytes\n",
                   grouped(static_cast<std::uint64_t>(*heap)));
}

#ifdef __GLIBC__

/// Octets of the heap in use, of all arenas.
std::uint64_t heap_in_use()
{
    auto const m = ::mallinfo2();
    return m.uordblks + m.hblkhd;
}

/// The client's side in a process of its own, so that the heap of this one is the node's alone.
/// What it was that failed, the child has said itself.
int run_embedded(bench_settings const& s)
{
    std::array<int, 2> ends{};
    if (::socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()) != 0)
        throw std::system_error{errno, std::generic_category(), "cannot make a pair of sockets"};
    auto const child = ::fork();  // before there is any thread
    if (child < 0)
        throw std::system_error{errno, std::generic_category(), "cannot start a process"};
    platform::close_file(ends[child == 0 ? 0 : 1]);
    platform::file_guard const other_process{ends[child == 0 ? 1 : 0]};
    auto const put = [&](auto const& v) {
        std::ignore = platform::write_file(other_process.descriptor, &v, sizeof v);
    };
    auto const get = [&](auto& v) {  // false once the other process has closed its end
        return platform::read_file(other_process.descriptor, &v, sizeof v) == sizeof v;
    };
    if (child == 0) {
        try {
            std::uint16_t port = 0;
            if (!get(port))
                ::_exit(2);
            opener all{s, std::format("amqp://127.0.0.1:{}", port)};
            put(all.open_all());
            std::ignore = get(port);  // keeps the connections until the parent has measured
        } catch (std::exception const& e) {
            std::print(stderr, "sluice bench: {}\n", plain_text(e));
            ::_exit(1);
        }
        ::_exit(0);
    }
    node::node_options options;
    options.connections_max = s.idle_connections + 16;
    node::node node{options};
    std::string fault;
    auto const port = node.listen("127.0.0.1", 0, &fault);
    if (!port)
        throw std::runtime_error{fault};
    auto const before = heap_in_use();
    put(*port);
    double seconds = 0;
    if (get(seconds)) {
        auto const heap =
            static_cast<double>(heap_in_use() - before) / static_cast<double>(s.idle_connections);
        report(s, seconds, heap);
    }
    ::shutdown(other_process.descriptor, SHUT_WR);
    int status = 0;
    ::waitpid(child, &status, 0);
    node.stop();
    return WIFEXITED(status) ? WEXITSTATUS(status) : 1;
}

#else

int run_embedded(bench_settings const&)
{
    throw std::runtime_error{"measuring the embedded broker's heap needs glibc; start `sluice "
                             "node` and pass its URL instead"};
}

#endif

}  // namespace

int run_idle_bench(bench_settings const& s)
{
    raise_descriptor_limit(s.idle_connections);
    if (s.embedded)
        return run_embedded(s);
    opener all{s, s.peer.endpoint()};
    report(s, all.open_all(), std::nullopt);
    return 0;
}

}  // namespace sluice::tools
