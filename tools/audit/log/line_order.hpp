// Notices a log that has its newest line first, as log viewers export it.
#pragma once

#include "tools/audit/log/format.hpp"
#include "tools/audit/report/frame.hpp"

#include <array>
#include <cstdint>
#include <optional>
#include <string>

namespace sluice::tools::frame_log {

/// Counts the steps of the clock and of the protocol that go forward and back. Single steps prove
/// nothing, because clocks are set back and processes share logs. No I/O.
class line_order {
public:
    void add_time(audit::time_point time) noexcept;
    void add_frame(frame_line const& line, traced_frame const& frame);

    /// Whether at least two steps, and more than two thirds of all, go back.
    bool is_reversed() const noexcept { return clock_.goes_back() || all_.goes_back(); }

private:
    struct steps {
        void add(bool is_back) noexcept { ++(is_back ? back : forward); }
        bool goes_back() const noexcept { return back >= 2 && back > 2 * forward; }

        std::uint64_t forward = 0;
        std::uint64_t back = 0;
    };
    /// Consecutive frames of one direction on one channel.
    struct run {
        std::string connection{};
        std::optional<std::uint16_t> channel{};
        line_kind kind = line_kind::unreadable;
        std::optional<std::uint32_t> delivery_id{};
    };

    steps clock_;
    steps all_;
    audit::time_point time_{};
    std::array<run, 2> runs_;  // received, sent
};

}  // namespace sluice::tools::frame_log
