// Whether the source of `recv` or `move` is really empty, as a state machine without I/O.
#pragma once

#include "tools/common/source_report.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>

namespace sluice::tools {

/// A queue only looks empty while the broker keeps messages for another consumer, or for a link
/// whose cut it has not noticed.
///
/// Promises, tested on generated cases in tests/tools/drain_end_test.cpp:
///  1. `empty` needs an answered report without ready messages. Its drain began after the broker
///     had ended every cut link, which a broker that counts no consumers must do in `hold_time`.
///  2. It comes with the second such report after the last other consumer's end, or for such a
///     broker after `hold_time`.
///  3. `withheld` means that no report was clean, and no message came, for withheld_for_max. Ready
///     messages do not count while a cut link may own them, as the consumer of their group.
///  4. No wait for cut links lasts longer than twice `hold_time`. A further cut starts that time
///     again only if a message has come since the cut before it.
class drain_end {
public:
    using time_point = std::chrono::steady_clock::time_point;
    /// Messages that have only just arrived are no failure, so they get this time to be delivered.
    static constexpr std::chrono::seconds withheld_for_max{3};

    enum class ruling : std::uint8_t {
        empty,
        drain_again,
        await_requeue,
        withheld,
        held_by_cut_link,
    };

    explicit drain_end(std::chrono::milliseconds hold_time) : hold_time_{hold_time} {}

    void on_message() noexcept
    {
        withheld_since_.reset();
        has_delivered_ = true;
    }
    void on_cut(time_point now) noexcept
    {
        cut_at_ = now;
        if (std::exchange(has_delivered_, false))
            waits_since_.reset();
    }
    /// The cut links hold nothing that could come back.
    void on_links_ended() noexcept
    {
        cut_at_.reset();
        waits_since_.reset();
    }
    bool has_cut_links() const noexcept { return cut_at_.has_value(); }

    /// @param report requested after a drain that found nothing
    ruling on_report(source_report const& report, time_point now) noexcept
    {
        if (!report.answered || (report.ready > 0u && !cut_at_)) {
            withheld_since_ = withheld_since_.value_or(now);
            return now - *withheld_since_ > withheld_for_max ? ruling::withheld
                                                             : ruling::drain_again;
        }
        withheld_since_.reset();
        if (!cut_at_)
            return ruling::empty;
        if (auto const& others = report.other_consumers;
            others ? *others == 0 : now - *cut_at_ >= hold_time_) {
            on_links_ended();
            return ruling::drain_again;
        }
        waits_since_ = waits_since_.value_or(now);
        return now - *waits_since_ > 2 * hold_time_ ? ruling::held_by_cut_link
                                                    : ruling::await_requeue;
    }

private:
    std::chrono::milliseconds hold_time_;
    std::optional<time_point> withheld_since_;
    std::optional<time_point> cut_at_;
    std::optional<time_point> waits_since_;  // for the cut links
    bool has_delivered_ = false;             // since the latest cut
};

}  // namespace sluice::tools
