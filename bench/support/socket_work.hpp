// What the programs of the socket benchmark have to do, and what they say of it.
#pragma once

#include "process_usage.hpp"

#include <sys/prctl.h>
#include <time.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

namespace sluice::bench {

/// One side's part of one run, as its process gets it on its command line.
struct socket_work {
    std::string port;  // of the side that listens, for the other
    bool presettled = false;
    std::size_t size = 64;
    std::uint64_t count = 100'000;  // messages over all links
    unsigned links = 1;
    bool serial = false;       // one message at a time, and its round trip is measured
    unsigned rate = 0;         // messages a second, each measured from when it was due; 0: no limit
    std::string through;       // the URL of a broker that both sides connect to; empty: no broker
    unsigned connections = 1;  // with a session and `links` links each
    bool body = false;         // beside them on the same session, one after another: large bodies
    bool pipelined = false;    // those bodies have 1 MiB, and our client uses a send_pipeline
    bool observed = false;     // our client has an observer that does nothing
    bool direct = false;       // our client runs I/O and handlers on one thread
    bool message = false;      // encode each send from a message object and decode each delivery
    bool properties = false;   // build each message anew, as in order_message.hpp
    bool view = false;         // our receiver reads a message in place, with delivery::view()
    bool durable = false;      // message objects have a durable header
    bool adaptive = false;     // our client's receiver has adaptive prefetch
    unsigned idle_links = 0;   // these two: opened by our client's sender, and never used
    unsigned idle_sessions = 0;
    std::string tls;              // folder with cert.pem and key.pem; empty: plain TCP
    std::uint32_t line_rate = 0;  // bytes a second that the sender's socket transmits; 0: no limit
    bool websocket = false;       // between our client and our listener
    unsigned per_commit = 1;      // sends in each transaction
    unsigned threads = 1;         // of Proton C++'s container, with several connections
    std::uint32_t credit = 1'000;
    std::uint64_t in_flight = 0;   // pending sends; 0: twice the credit, or for Proton no limit
    std::uint32_t job_us = 0;      // for how long consume() or Proton computes on each message
    std::uint32_t unsent_max = 0;  // TCP_NOTSENT_LOWAT; 0: the client's default, none for others
    bool always_limit = false;     // our client has always_limit_unsent
    bool copies_body = false;      // the engine's sender copies large bodies, as the others must
    bool blocking_reader = false;  // our receiver reads large bodies on a thread of its own
    // The client ignores the next four: it runs with its default options.
    std::uint64_t batch = 150;      // messages queued before a write
    std::uint32_t buffer = 65'536;  // maximum frame size and size of the I/O buffers, in bytes
    std::uint32_t window = 0;       // Proton-C's session window in frames; 0: unlimited
    bool eager = false;  // its poll loop queues a batch beyond its credit, and writes flows at once

    static constexpr std::size_t body_part = 65'536;  // octets written at once
    static constexpr char const* body_address = "body";
    std::size_t body_size() const noexcept { return std::size_t{pipelined ? 1U : 100U} << 20; }
    bool allows_send(std::uint64_t pending) const noexcept
    {
        return in_flight == 0 || pending < in_flight;
    }
    std::uint64_t warm_up() const noexcept { return count / 10; }
};

inline std::int64_t nanoseconds()
{
    timespec t{};
    clock_gettime(CLOCK_MONOTONIC, &t);
    return std::int64_t{t.tv_sec} * 1'000'000'000 + t.tv_nsec;
}

/// Keeps the CPU busy, because a short sleep takes much longer than it should.
inline void run_job(socket_work const& w)
{
    if (w.job_us == 0)
        return;
    auto const end = nanoseconds() + std::int64_t{w.job_us} * 1'000;
    while (nanoseconds() < end) {}
}

/// Prints one JSON object on a line, for bench/run.
inline void print_figures(std::initializer_list<std::pair<char const*, double>> figures)
{
    std::string line;
    for (auto const& [name, value] : figures)
        line.append(line.empty() ? "{\"" : ",\"")
            .append(name)
            .append("\":")
            .append(std::isnan(value) ? "NaN" : std::to_string(value));
    std::printf("%s}\n", line.c_str());
    std::fflush(stdout);
}

/// Blocks until bench/run closes standard input.
inline void wait_for_driver()
{
    while (std::getchar() != EOF) {}
}

/// Counts messages; after the warm-up time and processor are counted, too. `Counter` is atomic
/// where several threads count.
template <class Counter>
class basic_socket_meter {
public:
    explicit basic_socket_meter(socket_work const& w) : work_{w}
    {
        if (w.serial || w.rate > 0)
            trips_.reserve(w.count);
    }

    /// @returns true with the last one
    bool count()
    {
        std::uint64_t const now = ++counted_;
        if (now == work_.warm_up()) {
            before_ = usage_so_far();
            streamed_before_ = streamed_.load();
            began_ = nanoseconds();  // publishes before_
        }
        return now == work_.count;
    }
    /// Octets of large bodies.
    void streamed(std::size_t octets) { streamed_ += octets; }
    void trip(std::int64_t ns)
    {
        if (counted_ >= work_.warm_up())
            trips_.push_back(ns);
    }

    /// The line that the parent reads.
    void report()
    {
        auto const ended = static_cast<double>(nanoseconds()) * 1e-9;
        auto const began = static_cast<double>(began_) * 1e-9;
        auto const used = usage_so_far();
        auto const n = static_cast<double>(work_.count - work_.warm_up());
        std::sort(trips_.begin(), trips_.end());
        auto const at = [this](double p) {
            if (trips_.empty())
                return 0.0;
            auto const i = static_cast<std::size_t>(p * static_cast<double>(trips_.size()));
            return static_cast<double>(trips_[std::min(i, trips_.size() - 1)]) * 1e-3;
        };
        print_figures({{"messages", n},
                       {"began", began},
                       {"ended", ended},
                       {"cpu_ns", (used.cpu_seconds - before_.cpu_seconds) / n * 1e9},
                       {"context_switches", (used.context_switches - before_.context_switches) / n},
                       {"system_calls", (used.system_calls - before_.system_calls) / n},
                       {"page_faults", (used.page_faults - before_.page_faults) / n},
                       {"p50_us", at(0.5)},
                       {"p99_us", at(0.99)},
                       {"streamed_bytes", static_cast<double>(streamed_ - streamed_before_)}});
    }

private:
    socket_work const& work_;
    Counter counted_{0};
    std::atomic<std::int64_t> began_{0};
    process_usage before_;
    std::atomic<std::uint64_t> streamed_{0};
    std::atomic<std::uint64_t> streamed_before_{0};
    std::vector<std::int64_t> trips_;
};
using socket_meter = basic_socket_meter<std::uint64_t>;

/// When each message is due. What comes late for want of a processor counts as late, too.
class socket_pace {
public:
    explicit socket_pace(socket_work const& w)
        : step_{1'000'000'000 / std::max(w.rate, 1u)}, count_{w.count}
    {
    }
    std::int64_t due_at(std::uint64_t i) const noexcept
    {
        return began_ + step_ * static_cast<std::int64_t>(i);
    }
    /// Until the message is due.
    void wait_for(std::uint64_t i) const
    {
        auto const at = due_at(i);
        timespec const t{.tv_sec = at / 1'000'000'000, .tv_nsec = at % 1'000'000'000};
        while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &t, nullptr) != 0) {}
    }
    /// Sleeps of this thread end on time.
    static void be_punctual() { prctl(PR_SET_TIMERSLACK, 1UL, 0UL, 0UL, 0UL); }
    std::uint64_t count() const noexcept { return count_; }

private:
    std::int64_t const step_;
    std::uint64_t const count_;
    std::int64_t const began_ = nanoseconds() + 10'000'000;
};

/// For loops that others wake: a thread that calls `wake` whenever one more message is due.
class socket_clock {
public:
    socket_clock(socket_work const& w, std::function<void()> wake)
        : pace_{w}, wake_{std::move(wake)}, thread_{[this] { run(); }}
    {
    }
    ~socket_clock()
    {
        over_.store(true);
        thread_.join();
    }
    std::uint64_t due() const noexcept { return due_.load(std::memory_order_acquire); }
    std::int64_t due_at(std::uint64_t i) const noexcept { return pace_.due_at(i); }

private:
    void run()
    {
        socket_pace::be_punctual();
        for (std::uint64_t i = 0; i < pace_.count() && !over_.load(); ++i) {
            pace_.wait_for(i);
            due_.store(i + 1, std::memory_order_release);
            wake_();
        }
    }

    socket_pace pace_;
    std::function<void()> wake_;
    std::atomic<std::uint64_t> due_{0};
    std::atomic<bool> over_{false};
    std::thread thread_;
};

/// amqp://[user:password@]host:port[/address]
struct socket_broker {
    std::string user, password, host_port, address = "bench";

    explicit socket_broker(std::string url)
    {
        if (auto const at = url.find("://"); at != std::string::npos)
            url.erase(0, at + 3);
        if (auto const at = url.rfind('@'); at != std::string::npos) {
            auto const colon = std::min(url.find(':'), at);
            user = url.substr(0, colon);
            password = colon < at ? url.substr(colon + 1, at - colon - 1) : std::string{};
            url.erase(0, at + 1);
        }
        if (auto const at = url.find('/'); at != std::string::npos) {
            if (at + 1 < url.size())
                address = url.substr(at + 1);
            url.erase(at);
        }
        host_port = url;
    }
    /// Without the address.
    std::string url() const
    {
        return "amqp://" + (user.empty() ? "" : user + ":" + password + "@") + host_port;
    }
};

inline void say_port(std::string_view port)
{
    std::printf("port %.*s\n", static_cast<int>(port.size()), port.data());
    std::fflush(stdout);
}

/// Octets of one transfer frame that carries the message, nearly: header, performative, data
/// section.
inline std::size_t frame_size(socket_work const& w) { return w.size + 36; }

}  // namespace sluice::bench
