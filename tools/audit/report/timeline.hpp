// The flow control history of one link, and the periods in which it transferred nothing.
#pragma once

#include "tools/audit/report/history.hpp"
#include "tools/audit/report/series.hpp"

#include <string>
#include <vector>

namespace sluice::tools {

enum class stall_cause : std::uint8_t {
    unknown,
    sender_idle,
    attach_pending,
    tcp_window,
    session_window,
    no_credit,
    partial_delivery,
};

struct link_stall {
    stall_cause cause = stall_cause::unknown;
    audit::time_point from{};
    audit::time_point to{};
    std::int64_t credit = 0;     ///< at its end
    std::int64_t unsettled = 0;  ///< when the pause became a stall
    std::int64_t deliveries = 0;
    bool to_the_end = false;

    audit::time_point length() const noexcept { return to - from; }
    /// Something prevented a transfer, as opposed to a sender with nothing to send.
    bool blocked() const noexcept { return cause > stall_cause::sender_idle; }
};

/// The state of a link at one moment.
struct link_sample {
    stall_cause cause = stall_cause::unknown;  ///< of a stall, if no transfer follows
    std::int64_t credit = 0;
    std::int64_t unsettled = 0;
    std::int64_t deliveries = 0;
};

struct link_description {
    std::string connection{};
    std::string name{};
    std::string address{};
    audit::direction direction{};  ///< of its transfers
    bool estimated = false;        ///< frames are missing
    std::string ending{};
    bool failed = false;  ///< it ended with an error
};

class link_timeline {
public:
    static constexpr std::size_t stalls_max = 50;  ///< the most significant are kept

    link_timeline(audit::time_point start, audit::time_point stall_min)
        : from{start}, to{start}, stall_min_{stall_min}, current_{.from = start}
    {
    }

    /// @param progress a transfer frame was sent
    void update(audit::time_point now, link_sample const& sample, bool progress);
    /// Frames are missing, so the time since the last update is not known to be a stall.
    void interrupt(audit::time_point known_until);
    /// @param still_open the recording ends, not the link
    void finish(audit::time_point now, bool still_open);

    link_description about;
    audit::time_point from;
    audit::time_point to;
    time_series deliveries;
    time_series credit;
    time_series unsettled;
    frame_history history{frame_history::rows_max};
    std::vector<link_stall> stalls;  ///< the most significant first
    std::uint64_t stall_count = 0;
    sequence_diagram before_main_stall;

private:
    void close_period(audit::time_point now, bool however_short = false);

    audit::time_point stall_min_;
    link_stall current_;
};

}  // namespace sluice::tools
