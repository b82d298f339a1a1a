// Competing consumers whose jobs change in length.
#pragma once

#include <sluice/client/client.hpp>

#include <algorithm>
#include <atomic>
#include <string>
#include <thread>
#include <vector>

namespace sluice::bench::prefetch {

struct load_shape {
    std::uint32_t consumers = 4;
    std::uint32_t concurrency = 1;
    std::uint32_t quick = 0;    ///< messages that take no time, for the first consumer
    std::uint32_t idle_ms = 0;  ///< between those and the jobs; 0: the jobs are queued behind them
    std::uint32_t every = 1;    ///< one job in so many is long
    std::uint32_t short_ms = 0;
    std::uint32_t long_ms = 0;
    std::uint32_t late_ms = 0;  ///< from the first job until the other consumers join
    std::uint64_t jobs = 0;
};

/// The body of each message is the time of its job.
class changing_load {
public:
    /// @param connections one for each consumer
    /// @param prefetch "adaptive" or a number of messages
    changing_load(load_shape shape, client::sender const& to,
                  std::vector<client::connection> connections, std::string const& prefetch)
        : shape_{shape}, address_{to.address()}, to_{to}, connections_{std::move(connections)}
    {
        options_.concurrency = shape.concurrency;
        options_.adaptive_prefetch = prefetch == "adaptive";
        if (!options_.adaptive_prefetch)
            options_.receiver.credit_window = static_cast<std::uint32_t>(std::stoul(prefetch));
    }
    ~changing_load()
    {
        for (auto const& each : connections_) each.async_close(boost::asio::use_future).wait();
    }

    /// @returns the time for the jobs, over that with perfect sharing
    double run()
    {
        for (std::uint32_t i = 0; i < shape_.quick; ++i) to_.push("0");
        if (shape_.idle_ms == 0)
            send_jobs();
        join(1);
        await(shape_.quick);
        auto began = clock::now();
        std::this_thread::sleep_for(std::chrono::milliseconds{shape_.idle_ms + shape_.late_ms});
        join(shape_.consumers);
        if (shape_.idle_ms > 0) {
            began = clock::now();
            send_jobs();
        }
        await(shape_.quick + shape_.jobs);
        return std::chrono::duration<double, std::milli>{clock::now() - began}.count() / ideal_ms();
    }

private:
    using clock = std::chrono::steady_clock;

    std::uint32_t time_of(std::uint64_t job) const
    {
        return job % shape_.every == shape_.every / 2 ? shape_.long_ms : shape_.short_ms;
    }
    /// Each job in turn goes to the worker that is free first.
    double ideal_ms() const
    {
        std::vector<double> free_at(std::size_t{shape_.consumers} * shape_.concurrency,
                                    shape_.late_ms);
        std::fill_n(free_at.begin(), shape_.concurrency, 0);
        for (std::uint64_t i = 0; i < shape_.jobs; ++i)
            *std::ranges::min_element(free_at) += time_of(i);
        return std::max(1.0, std::ranges::max(free_at));
    }
    void send_jobs() const
    {
        for (std::uint64_t i = 0; i < shape_.jobs; ++i) to_.push(std::to_string(time_of(i)));
        to_.flush().or_throw();
    }
    void join(std::size_t count)
    {
        auto const work = [this](client::delivery const& d) {
            std::this_thread::sleep_for(
                std::chrono::milliseconds{std::stol(std::string{d.message().body_text().value()})});
            ++handled_;
        };
        while (consumers_.size() < count)
            consumers_.push_back(connections_[consumers_.size()].consume(address_, work, options_));
    }
    void await(std::uint64_t count) const
    {
        auto const deadline = clock::now() + std::chrono::seconds{120};
        for (; handled_ < count; std::this_thread::sleep_for(std::chrono::milliseconds{2}))
            if (clock::now() > deadline)
                throw std::runtime_error{"the consumers did not finish in 120 s"};
    }

    load_shape shape_;
    std::string address_;
    client::send_pipeline to_;
    client::consumer_options options_;
    std::atomic<std::uint64_t> handled_{0};
    std::vector<client::connection> connections_;
    std::vector<client::consumer> consumers_;
};

}  // namespace sluice::bench::prefetch
