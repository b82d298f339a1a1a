// Decides how long a new receiver waits for other connections and for commits.
#pragma once

#include "client/state/io_names.hpp"

#include <algorithm>

namespace sluice::client::detail {

/// Without I/O or a clock. Promises that the wait takes at most half the time of the open. It also
/// takes at most `send_wait_max` of each send behind it, or half of that send's time, unless a
/// stolen link would cost a subscription its backlog.
class open_patience {
public:
    /// The end of a receiver takes two round trips, which this allows between continents.
    static constexpr std::chrono::milliseconds send_wait_max{750};

    void on_wait(clock_time now, std::chrono::milliseconds timeout, bool is_exclusive) noexcept
    {
        for_open_ = std::min(for_open_, now + timeout / 2);
        yields_to_sends_ = !is_exclusive;
    }
    /// @param deadline max() if the send has none
    void on_send_held(clock_time now, clock_time deadline) noexcept
    {
        for_sends_ = std::min({for_sends_, now + (deadline - now) / 2, now + send_wait_max});
    }
    clock_time due() const noexcept
    {
        return yields_to_sends_ ? std::min(for_open_, for_sends_) : for_open_;
    }

private:
    /// When the wait must end for the sake of the open. It only moves earlier.
    clock_time for_open_ = clock_time::max();
    /// When it must end for the sake of the sends behind it. It only moves earlier.
    clock_time for_sends_ = clock_time::max();
    /// Whether for_sends_ applies, which it does unless the latest wait is exclusive.
    bool yields_to_sends_ = false;
};

}  // namespace sluice::client::detail
