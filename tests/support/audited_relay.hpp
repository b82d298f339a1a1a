// A TCP relay on 127.0.0.1 in this process that holds every byte of both directions against the
// standard.
//
// It is how these programs measure stale flows instead of assuming that there are none: the auditor
// shares no code with the engine, sees what is on the wire, and counts transfer frames by itself.
#pragma once

#include "relay.hpp"

#include <sluice/audit/checker.hpp>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace sluice::test {

/// What the auditor saw of all connections together.
struct audited {
    std::uint64_t connections = 0;
    std::uint64_t transfers = 0;    ///< frames from the client
    std::uint64_t flows = 0;        ///< frames from the client, each of them checked
    std::uint64_t unchecked = 0;    ///< frames of either side that could not be checked in full
    std::uint64_t stale_flows = 0;  ///< flows of the client whose next-outgoing-id was not exact
    std::uint64_t client_violations = 0;  ///< breaches by the client, stale flows included
    std::uint64_t findings = 0;           ///< of any kind, by either side
    std::uint64_t server_transfers = 0;   ///< frames from the server
    std::vector<std::string> texts;       ///< the first `texts_max` of them, one line each
};

/// Relays 127.0.0.1:port() to `host`:`port` from construction to stop() on a thread of its own.
class audited_relay {
public:
    static constexpr std::size_t texts_max = 20;

    audited_relay(std::string host, std::uint16_t port)
        : relay_{
            {.host = std::move(host), .port = port, .on_connection = [this] { return watch(); }}}
    {
    }
    audited_relay(audited_relay const&) = delete;
    audited_relay& operator=(audited_relay const&) = delete;
    ~audited_relay() { stop(); }

    std::uint16_t port() const noexcept { return relay_.port(); }

    /// Stale flows so far, from any thread.
    std::uint64_t stale_flows() const noexcept
    {
        return stale_flows_.load(std::memory_order_relaxed);
    }

    /// Waits a moment for what is being closed, then breaks off what is still connected.
    /// @returns the totals; the same ones when called again.
    audited const& stop()
    {
        auto const end = std::chrono::steady_clock::now() + std::chrono::seconds{2};
        while (live_ > 0 && std::chrono::steady_clock::now() < end)
            std::this_thread::sleep_for(std::chrono::milliseconds{1});
        relay_.stop();
        return totals_;
    }

private:
    /// Bytes are audited before they are forwarded, so that the auditor sees a cause before its
    /// effect.
    relay::hooks watch()
    {
        ++live_;
        ++totals_.connections;
        auto const checker = std::make_shared<audit::checker>();
        auto on_chunk = [this, checker](relay::origin from, std::span<std::byte const> data) {
            using audit::direction;
            auto const way =
                from == relay::origin::client ? direction::from_client : direction::from_server;
            checker->feed(way, data, now());
            collect(*checker);
            return relay::step{.forward_bytes = data.size()};
        };
        auto on_end = [this, checker](bool orderly) {
            finish(*checker, orderly ? audit::ending::complete : audit::ending::cut);
            --live_;
        };
        return {.on_chunk = on_chunk, .on_end = on_end};
    }

    void collect(audit::checker& checker)
    {
        audit::finding f;
        while (checker.poll_finding(f)) {
            ++totals_.findings;
            if (totals_.texts.size() < texts_max)
                totals_.texts.push_back(f.text());
            if (f.direction != audit::direction::from_client)
                continue;
            if (f.severity == audit::severity::violation)
                ++totals_.client_violations;
            if (f.rule != audit::rule::next_outgoing_id)
                continue;
            ++totals_.stale_flows;
            stale_flows_.fetch_add(1, std::memory_order_relaxed);
        }
    }

    void finish(audit::checker& checker, audit::ending how)
    {
        checker.finish(how);
        collect(checker);
        auto const& c = checker.totals();
        auto const& mine = c.directions[static_cast<std::size_t>(audit::direction::from_client)];
        totals_.transfers += mine.transfers;
        totals_.flows += mine.flows;
        totals_.server_transfers +=
            c.directions[static_cast<std::size_t>(audit::direction::from_server)].transfers;
        for (auto const& d : c.directions) totals_.unchecked += d.unchecked;
        totals_.findings += c.findings_dropped;
    }

    audit::time_point now() const
    {
        return std::chrono::duration_cast<audit::time_point>(std::chrono::steady_clock::now()
                                                             - started_);
    }

    std::chrono::steady_clock::time_point started_ = std::chrono::steady_clock::now();
    audited totals_;  // of the thread's until it is joined
    std::atomic<std::uint64_t> stale_flows_{0};
    std::atomic<int> live_{0};
    relay relay_;
};

}  // namespace sluice::test
