// Messages in flight, at most so many, and what became of all of them.
#pragma once

#include "client/state/pipeline_limits.hpp"
#include "tools/common/number_ranges.hpp"

#include <sluice/client/sender.hpp>

#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>

namespace sluice::tools {

struct send_totals {
    std::uint64_t sent = 0;  ///< given to the library; the sum of all below once all is over
    std::uint64_t accepted = 0;
    std::uint64_t settled = 0;  ///< sent presettled
    std::uint64_t rejected = 0;
    std::uint64_t released = 0;
    std::uint64_t modified = 0;
    std::uint64_t unknown = 0;   ///< the peer may have them
    std::uint64_t not_sent = 0;  ///< the peer does not have them
    std::string problem;         ///< the first that was not as wanted, as a sentence; or empty
    bool timed_out = false;      ///< a send ran out of time
    std::uint64_t possible_duplicates = 0;  ///< of those with an outcome: resent after a loss

    std::uint64_t done() const noexcept
    {
        return accepted + settled + rejected + released + modified + unknown + not_sent;
    }
    bool all_good() const noexcept { return accepted + settled == sent; }

    void count(client::outcome const& o, bool is_presettled);
    /// A send that ended without an outcome.
    void count(client::error_code const& why, std::string const& text);
};

/// The lines of the input that a message came from; 0 if it came from none.
struct input_lines {
    std::uint64_t first = 0;
    std::uint64_t last = 0;
};

/// Thread-safe. Has to outlive the container of its sender, whose threads call it.
class send_window {
public:
    using clock_function = std::chrono::steady_clock::time_point (*)();

    /// No send starts while this many bytes are in flight.
    static constexpr std::size_t bytes_max = std::size_t{64} << 20;

    /// @param in_flight_max unset: the limit grows while it is less than two round trips
    explicit send_window(std::optional<std::size_t> in_flight_max,
                         clock_function now = std::chrono::steady_clock::now)
        : now_{now},
          limits_{{in_flight_max.value_or(1000), bytes_max},
                  {in_flight_max.value_or(64'000), bytes_max}}
    {
    }

    /// @pre !full()
    void send(client::sender const& to, bytes message, client::send_options options,
              input_lines lines);
    /// A message whose outcome is known already.
    void add(client::outcome const& o, bool is_presettled);
    void add(client::error_code const& why, std::string const& text, input_lines lines = {});

    /// Waits at most `patience` for room. @returns whether there is some
    bool wait_for_room(std::chrono::milliseconds patience);
    /// Waits at most `patience` for the last outcome. @returns whether none is missing
    bool wait_for_all(std::chrono::milliseconds patience);
    /// Waits until then, or until wake().
    void wait_until(std::chrono::steady_clock::time_point then);
    void wake();

    /// A send failed for a reason that the next one will share.
    bool broken() const;
    send_totals totals() const;
    /// The lines of the messages that were not accepted.
    number_ranges failed_lines() const;

private:
    std::size_t in_flight() const noexcept
    {
        return static_cast<std::size_t>(totals_.sent - totals_.done());
    }

    bool has_room() const noexcept { return !limits_.is_full({in_flight(), bytes_}); }

    clock_function now_;        // times round trips
    mutable std::mutex mutex_;  // of what follows
    std::condition_variable changed_;
    client::detail::pipeline_limits limits_;
    send_totals totals_;
    number_ranges failed_lines_;
    std::size_t bytes_ = 0;   // in flight
    std::size_t wanted_ = 0;  // somebody waits until so many or fewer are in flight
    bool waiting_ = false;
    bool broken_ = false;
    bool woken_ = false;
};

}  // namespace sluice::tools
