// A network in virtual time for whole clients and listeners: latency, octets cut anywhere, resets,
// silence in one direction, slow readers. The auditor reads all that is written. One thread.
#pragma once

#include <sluice/audit/checker.hpp>
#include <sluice/client/listener.hpp>
#include <sluice/net/tcp_listener.hpp>

#include <algorithm>
#include <deque>
#include <random>

namespace sluice::prop {

enum class network_fault { reset, silence, slow_reader };

class simulated_network final : public net::tcp_listener {
public:
    using milliseconds = std::chrono::milliseconds;

    explicit simulated_network(unsigned seed) : random_{seed}, latency_{1 + random_() % 20} {}

    /// For connection_options::connector. It reaches whoever has start()ed this.
    client::connector connector();
    /// Tells those who wait for what is due by now.
    void advance_to(milliseconds now);
    /// One way. Call it before the first connection.
    void set_latency(milliseconds latency) noexcept { latency_ = latency; }
    /// To one direction of the newest connection.
    void inflict(network_fault what);

    bool all_closed() const
    {
        return std::ranges::none_of(cables_, [](cable const& c) { return c.ends[0] || c.ends[1]; });
    }
    /// The auditor's, a line each.
    std::string const& violations() const noexcept { return violations_; }
    /// Of every octet written, and its time.
    std::size_t digest() const noexcept { return digest_; }

    void start(std::function<void(std::unique_ptr<net::byte_stream>)> taken) override
    {
        taken_ = std::move(taken);
    }
    void pause() override {}
    void resume() override {}
    void close() noexcept override { taken_ = nullptr; }
    std::uint16_t port() const noexcept override { return 1; }
    std::string address() const override { return "simulated:1"; }

private:
    class stream;
    struct packet {
        milliseconds due;
        bytes octets;  // none: the end
    };
    struct way {
        std::deque<packet> packets;
        milliseconds slow_until{0};
        bool silent = false;
    };
    struct cable {
        std::array<way, 2> ways;  // from the client, from the server
        std::array<stream*, 2> ends{};
        audit::checker auditor;
        bool reset = false;
    };
    void record(cable& on, std::size_t from, bytes_view octets);

    std::mt19937 random_;
    milliseconds latency_;
    milliseconds now_{0};
    std::deque<cable> cables_;
    std::function<void(std::unique_ptr<net::byte_stream>)> taken_;
    std::string violations_;
    std::size_t digest_ = 0;
};

}  // namespace sluice::prop
