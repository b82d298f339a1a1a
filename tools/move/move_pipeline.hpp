// Forwards deliveries from a receiver to a sender.
#pragma once

#include <sluice/client/connection.hpp>
#include <sluice/client/receiver.hpp>
#include <sluice/client/sender.hpp>

#include <boost/asio/io_context.hpp>

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace sluice::tools {

struct move_limits {
    std::uint32_t window = 2000;         ///< messages in flight, and the largest prefetch
    std::optional<std::uint64_t> count;  ///< unset: no limit
    bool until_empty = true;
};

/// Where the messages are that the pipeline has sent.
struct move_totals {
    std::uint64_t moved = 0;     ///< accepted by the target, then at the source
    std::uint64_t in_both = 0;   ///< accepted by the target after the source's link was lost
    std::uint64_t returned = 0;  ///< only in the source
    std::uint64_t unknown = 0;   ///< in the source, and perhaps in the target
};

/// Accepts a delivery only after the target has accepted its copy, and stops taking deliveries at
/// the first failure. Not thread-safe: everything happens on the thread that runs `context`, which
/// must not run once this object is destroyed.
class move_pipeline {
public:
    /// No receive starts while this many bytes are in flight.
    static constexpr std::size_t bytes_max = std::size_t{32} << 20;

    /// @pre `from` has adaptive prefetch, or no credit if `limits` has a count
    move_pipeline(boost::asio::io_context& context, client::connection source,
                  client::receiver from, client::sender to, move_limits limits);

    /// Starts what can be started. Call it after running handlers.
    void advance();
    /// Takes no more deliveries. Those in flight are still completed.
    void stop();
    /// Stops, and releases the deliveries that the target did not accept.
    void release_source();

    bool stopped() const noexcept { return stopped_; }
    std::size_t in_flight() const noexcept { return in_flight_; }
    /// Messages in flight count as unknown.
    move_totals totals() const noexcept;
    /// The first failure, or empty.
    std::string const& problem() const noexcept { return problem_; }
    /// The first failure was the outcome `released`.
    bool was_released() const noexcept { return was_released_; }

private:
    using clock = std::chrono::steady_clock;
    enum class drain_state : std::uint8_t { none, running, ended };

    std::uint64_t wanted() const noexcept;
    void grant();
    void receive();
    void on_silence(bool after_drain);
    void start_drain();
    bool drain_shows_empty();
    void forward(client::delivery d);
    void on_outcome(client::delivery d, client::error_code code, client::outcome const& outcome);
    void fail(std::string what);

    boost::asio::io_context& context_;
    client::connection source_;
    client::receiver from_;
    client::sender to_;
    move_limits limits_;
    client::notifications<client::state_change> source_changes_;
    bool source_away_ = false;
    move_totals totals_;
    std::vector<client::delivery> refused_;  // held, or the broker would deliver them again
    std::size_t in_flight_ = 0;
    std::size_t bytes_ = 0;     // in flight
    std::uint64_t credit_ = 0;  // with a count: granted and not yet received
    bool receiving_ = false;
    bool stopped_ = false;
    drain_state drain_ = drain_state::none;
    client::error_code drain_error_;
    bool arrived_ = false;          // since the drain began
    std::uint64_t reconnects_ = 0;  // of the source, at the last silence
    std::optional<clock::time_point> empty_since_;
    std::string problem_;
    bool was_released_ = false;
};

}  // namespace sluice::tools
