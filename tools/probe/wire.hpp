// An engine on a byte stream, with the auditor on both directions. Driven by one thread.
#pragma once

#include "tools/probe/checks.hpp"
#include "tools/probe/request_frames.hpp"
#include "tools/probe/setup_frames.hpp"

#include <sluice/audit/checker.hpp>
#include <sluice/engine/connection.hpp>
#include <sluice/net/byte_stream.hpp>

#include <boost/asio/io_context.hpp>

#include <chrono>
#include <functional>
#include <memory>
#include <optional>

namespace sluice::tools::probe {

class audited_wire {
public:
    using handler = std::function<void(engine::event const&)>;

    audited_wire(boost::asio::io_context& io, std::unique_ptr<net::byte_stream> stream,
                 engine::connection_options options, handler on_event);
    ~audited_wire();
    audited_wire(audited_wire const&) = delete;
    audited_wire& operator=(audited_wire const&) = delete;

    engine::connection& engine() noexcept { return engine_; }
    net::byte_stream& stream() noexcept { return *stream_; }

    /// Neither call blocks. Both pass events to the handler.
    void read();
    void write();
    /// Makes the I/O context wake up when the stream is ready.
    void arm();
    /// Whether there is nothing more to exchange.
    bool finished() const noexcept
    {
        return lost_ || (closed_ && output_.empty() && engine_.output_done());
    }

    struct tally {
        std::uint64_t frames = 0;  ///< of both directions, without heartbeats
        std::uint64_t peer_transfers = 0;
        std::uint64_t peer_flows = 0;
        std::uint64_t peer_link_flows = 0;
        std::uint64_t peer_echoes = 0;
    };
    /// Later flows state this incoming window instead of the engine's, which is never reduced and
    /// never above 2^31 - 1.
    void override_window(std::optional<std::uint32_t> window) noexcept { window_ = window; }
    tally const& seen() const noexcept { return seen_; }
    /// The peer's product and version, as its open states them.
    std::string peer_product() const;
    sequence_diagram diagram() const { return history_.diagram(); }
    /// As diagram(), with the attach frames that state a settle mode.
    sequence_diagram settlement_diagram() const { return setup_.with_settle_modes(diagram()); }
    /// Empty in a listener.
    request_frames const& requests() const noexcept { return requests_; }
    /// The peer's first violation of each rule. If the probe itself broke a rule, the outcome is
    /// inconclusive and the peer's later frames are not held against it.
    outcome const& audited() const noexcept { return audited_; }

private:
    struct waiter;

    engine::time_point now() const;
    void on_frame(audit::observed_frame const& frame);
    void collect_findings();
    void dispatch();
    void lose();

    boost::asio::io_context& io_;
    std::unique_ptr<net::byte_stream> stream_;
    std::shared_ptr<waiter> waiter_;
    engine::connection engine_;
    handler on_event_;
    audit::direction peer_;
    audit::checker checker_{audit::options{.credit_reduction_needs_flow = true}};
    setup_frames setup_;
    request_frames requests_;
    frame_history history_{64};
    probe_clock::time_point started_ = probe_clock::now();
    bytes buffer_;
    bytes output_;  // audited, but not yet accepted by the stream
    tally seen_;
    outcome audited_;
    std::optional<std::uint32_t> window_;
    bool closed_ = false;
    bool lost_ = false;
};

}  // namespace sluice::tools::probe
