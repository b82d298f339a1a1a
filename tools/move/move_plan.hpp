// The decisions of `sluice move`, as a state machine without I/O.
#pragma once

#include "tools/common/drain_end.hpp"
#include "tools/common/growing_window.hpp"
#include "tools/common/send_result.hpp"
#include "tools/common/source_report.hpp"
#include "tools/move/loop_guard.hpp"
#include "tools/move/redelivery_watch.hpp"
#include "tools/move/route_check.hpp"

#include <sluice/client/detail/credit_renewal.hpp>

#include <chrono>
#include <cstdint>
#include <optional>

namespace sluice::tools {

/// What the user asked for.
struct move_limits {
    std::uint32_t window = 2000;  ///< messages requested or in flight
    bool doubles = true;  ///< the window grows from 1; otherwise the first stored message opens it
    std::optional<std::uint64_t> count{};  ///< unset: no limit
    bool until_empty = true;
    std::optional<std::chrono::milliseconds> timeout{};  ///< without a moved message
};

/// What is known about the source at the start.
struct source_traits {
    bool may_loop = false;  ///< the target may lead back to it
    bool has_target_name = false;
    /// The target may be this queue on another node, so a message that is back has not moved.
    bool may_route_back = false;
    bool keeps_messages = false;  ///< it is browsed, or is a stream
    bool is_topic = false;
    bool is_filtered = false;
    bool drains_early = false;  ///< it can answer a drain while it has messages
    bool reconnects = false;
    /// How long the broker may take to notice a dead connection and requeue its messages.
    std::chrono::milliseconds hold_time{60'000};
};

/// Where the messages are that were taken from the source.
struct move_totals {
    std::uint64_t moved = 0;     ///< accepted by the target, then at the source
    std::uint64_t in_both = 0;   ///< accepted by the target, but the source delivers them again
    std::uint64_t repeats = 0;   ///< in the target; a redelivery of a moved message, or its twin
    std::uint64_t returned = 0;  ///< only in the source
    std::uint64_t unknown = 0;   ///< in the source, and perhaps in the target
    std::uint64_t expired = 0;   ///< stored without their expiry time, which had passed
};

enum class move_verdict : std::uint8_t {
    complete,
    interrupted,
    failed,  ///< by a message or a link
    too_few,
    count_unsure,
    drain_unanswered,
    source_unavailable,
    target_stalled,
    withheld,
    held_by_lost_link,
    came_back,
    routed_back,
    unsearched,
    overtaken,
};

/// Decides how much to request, what to accept, and when the work is complete.
///
/// Promises, tested on generated cases in tests/tools/move_plan_test.cpp:
///  1. A message is accepted at the source only after the target has stored it.
///  2. `complete` means that the target has the requested number of distinct messages or, without
///     a count, all that were ready at the start.
///  3. No message is taken while the window is full or bytes_max are in flight.
///  4. A move until the source is empty ends even if the target leads back to the source, within
///     the limits of loop_guard and route_check. With `may_route_back` it is then not `complete`.
///  5. A queue may count each message that a failing run returns. So a run whose window doubles
///     takes at most one more than twice the number that were stored.
///  6. `too_few` means that the target has fewer distinct messages than the count, even if every
///     repeat was a message of its own.
class move_plan {
public:
    using time_point = std::chrono::steady_clock::time_point;
    static constexpr std::size_t bytes_max = std::size_t{32} << 20;

    struct action {
        /// `inspect` and `count` need on_report(). For `count`, browsing is worth its cost.
        enum class kind : std::uint8_t { none, grant, inspect, count };
        kind what = kind::none;
        std::uint32_t credit = 0;
    };
    /// A message in flight.
    struct ticket {
        std::uint64_t number = 0;
        std::size_t size = 0;
        std::uint64_t fingerprint = 0;
        bool has_expired = false;  ///< so it is sent without its expiry time
    };

    move_plan(move_limits limits, source_traits source, time_point now);

    /// Call it after events and as time passes, until it returns `none`.
    action next(time_point now);
    bool can_take() const noexcept;
    /// While it is active, tell it of each delivery.
    loop_guard& loops() noexcept { return loops_; }
    loop_guard const& loops() const noexcept { return loops_; }

    /// @param fingerprint a hash of the content; needed only if the source reconnects
    ticket on_delivery(std::size_t size, std::uint64_t fingerprint, time_point now);
    /// @param accept accepts the message at the source, and returns whether its link still exists
    template <class Accept>
    void on_outcome(ticket const& message, send_result result, time_point now, Accept accept)
    {
        record(message, result, result == send_result::stored && accept(), now);
    }
    /// Whether the backlog was counted in a queue where new messages can overtake it.
    bool watches_priorities() const noexcept { return watches_priorities_; }
    /// Of each delivery, while watches_priorities().
    void on_priority(std::uint8_t priority) noexcept;
    /// Part of a message has arrived.
    void on_traffic(time_point now);
    /// Whether the next receive is to end if the source is empty, which on_empty() then reports.
    bool begin_receive() noexcept;
    /// @param is_confirmed otherwise the source has not answered
    void on_empty(bool is_confirmed);
    void on_report(source_report const& report, time_point now);
    /// @param by_peer the broker ended the link itself, so it has requeued its messages
    void on_source_lost(bool by_peer, time_point now);
    void on_connection(bool is_open) noexcept { connected_ = is_open; }
    void on_interrupt();
    void on_failure();
    /// Whether it ended because the source delivered nothing more.
    bool ran_dry() const noexcept { return ran_dry_ || verdict_ == move_verdict::withheld; }
    /// The source is longer than the part that the broker reads for this move. @pre ran_dry()
    void on_unsearched() noexcept { verdict_ = move_verdict::unsearched; }

    /// Once it is set, nothing more is taken. A message in flight can still make it `failed`.
    std::optional<move_verdict> verdict() const noexcept { return verdict_; }
    bool has_moved_count() const noexcept { return totals_.moved == limits_.count; }
    bool ends_when_empty() const noexcept { return limits_.until_empty; }
    /// Messages in flight count as unknown.
    move_totals totals() const noexcept;
    std::size_t in_flight() const noexcept { return in_flight_; }
    /// How many messages it expects to move in all, if that is known.
    std::optional<std::uint64_t> goal() const noexcept;
    bool waits_for_requeue() const noexcept { return waits_for_requeue_; }

private:
    std::uint64_t wanted() const noexcept;
    bool is_late(time_point now) const noexcept;
    void check_limits(time_point now);
    std::uint32_t renew_credit() noexcept;
    void record(ticket const& message, send_result result, bool accepted, time_point now);
    void on_unanswered(time_point now);
    bool is_conclusive(source_report const& report, time_point now);
    void renew_quota(source_report const& report, time_point now);
    bool may_be_overtaken(source_report const& report) const noexcept;
    void on_exhausted();
    void end(move_verdict verdict);

    move_limits limits_;
    source_traits source_;
    std::optional<move_verdict> verdict_;
    move_totals totals_;

    std::uint64_t taken_ = 0;
    std::size_t in_flight_ = 0;
    std::size_t bytes_ = 0;          // in flight
    std::size_t expected_size_ = 0;  // of the next messages
    time_point progress_;            // for the timeout
    growing_window window_{limits_.window};
    client::detail::owned_prefetch prefetch_;
    /// Traffic or a loss makes it `unknown`, so that no older answer counts.
    enum class emptiness : std::uint8_t { unknown, asked, confirmed };
    emptiness empty_ = emptiness::unknown;

    std::optional<std::uint64_t> quota_;  // against loops: the most to move before a new count
    bool quota_is_current_ = false;
    bool watches_priorities_ = false;
    std::optional<std::uint8_t> last_priority_;
    bool has_mixed_priorities_ = false;
    bool has_priority_rise_ = false;
    loop_guard loops_{{.loop_is_likely = source_.has_target_name,
                       .has_count = limits_.count.has_value(),
                       .drains_early = source_.drains_early}};
    route_check route_;
    bool ran_dry_ = false;
    drain_end end_{source_.hold_time};
    std::optional<time_point> unanswered_since_;
    time_point report_due_;

    bool connected_ = true;
    std::uint64_t taken_before_loss_ = 0;
    redelivery_watch redeliveries_;
    bool count_is_unsure_ = false;
    bool waits_for_requeue_ = false;
};

}  // namespace sluice::tools
