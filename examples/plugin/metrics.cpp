// The plugin's only C++23 file. One thread connects and sends, so callers never wait for the
// broker.
#include "metrics.h"

#include <sluice/client/lean.hpp>
#include <sluice/net/url.hpp>

#include <condition_variable>
#include <cstdio>
#include <deque>
#include <mutex>
#include <thread>

struct metrics {
    metrics(std::string url, std::string address, std::size_t values_max)
        : url_{std::move(url)}, address_{std::move(address)}, values_max_{values_max}
    {
    }

    void put(sluice::bytes_view value)
    {
        std::lock_guard const lock{mutex_};
        values_.emplace_back(value.begin(), value.end());
        if (values_.size() > values_max_)
            drop_oldest();
        changed_.notify_one();
    }

    std::size_t pending()
    {
        std::lock_guard const lock{mutex_};
        return values_.size();
    }

private:
    void drop_oldest()
    {
        values_.pop_front();
        ++oldest_;
        tries_ = 0;
    }

    /// It does not use `reconnect`, which would resend a value that newer ones have replaced.
    void run(std::stop_token const& stop)
    {
        while (!stop.stop_requested()) {
            try {
                auto const connection = container_.connect(url_, stop);
                sluice::client::sender_options const telemetry{.durable = false,
                                                               .require_accepted = false};
                send_values(connection.open_sender(address_, telemetry, stop), stop);
            } catch (std::exception const& e) {
                if (!stop.stop_requested())
                    std::fprintf(stderr, "metrics: %s\n", e.what());
                std::unique_lock lock{mutex_};
                changed_.wait_for(lock, stop, std::chrono::seconds{1}, [] { return false; });
            }
        }
    }

    /// A value stays queued until the broker settles it, so a lost connection can repeat it. One
    /// that fails on three connections, because it is too large for example, is dropped.
    void send_values(sluice::client::sender const& sender, std::stop_token const& stop)
    {
        std::unique_lock lock{mutex_};
        while (changed_.wait(lock, stop, [this] { return !values_.empty(); })) {
            if (++tries_ > 3) {
                drop_oldest();
                lock.unlock();
                std::fputs("metrics: dropped a value: it failed three times\n", stderr);
                lock.lock();
                continue;
            }
            sluice::message const message{values_.front()};
            auto const number = oldest_;
            lock.unlock();
            if (auto const refusal = sender.send(message, stop).code())
                std::fprintf(stderr, "metrics: dropped a value: %s\n", refusal.message().c_str());
            lock.lock();
            if (number == oldest_)
                drop_oldest();
        }
    }

    std::string const url_;
    std::string const address_;
    std::size_t const values_max_;
    std::mutex mutex_;  // guards the queue
    std::condition_variable_any changed_;
    std::deque<sluice::bytes> values_;
    std::uint64_t oldest_ = 0;  // the serial number of values_.front()
    int tries_ = 0;             // of that value
    sluice::client::container container_;
    std::jthread thread_{[this](std::stop_token const& stop) { run(stop); }};  // destroyed first
};

// No exception may reach a caller in C.

metrics* metrics_open(char const* url, char const* address, size_t values_max)
try {
    if (values_max == 0 || !sluice::net::parse_url(url))
        return nullptr;
    return new metrics{url, address, values_max};
} catch (std::exception const&) {
    return nullptr;
}

int metrics_put(metrics* m, void const* data, size_t size)
try {
    m->put({static_cast<std::byte const*>(data), size});
    return 0;
} catch (std::exception const&) {
    return -1;
}

size_t metrics_pending(metrics* m) { return m->pending(); }

void metrics_close(metrics* m) { delete m; }
