// Credit, counting, and the evidence that ends a move.
#include "tools/move/move_plan.hpp"

#include <algorithm>
#include <limits>
#include <utility>

namespace sluice::tools {
namespace {

using namespace std::chrono_literals;

constexpr auto report_interval = 250ms;
constexpr auto unavailable_patience = 30'000ms;
constexpr auto withheld_patience = 3s;
constexpr std::size_t markers_max = 64;

}  // namespace

move_plan::move_plan(move_limits limits, source_traits source, time_point now)
    : limits_{limits},
      source_{source},
      progress_{now},
      report_due_{now},
      redeliveries_{limits.window}
{
    if (source.may_loop && limits.until_empty)
        quota_ = 0;
}

move_totals move_plan::totals() const noexcept
{
    auto out = totals_;
    out.unknown += in_flight_;
    return out;
}

std::optional<std::uint64_t> move_plan::goal() const noexcept
{
    if (!quota_)
        return limits_.count;
    auto const live = *quota_ - std::min(*quota_, skipped_);
    return std::min(live, limits_.count.value_or(live));
}

std::uint64_t move_plan::wanted() const noexcept
{
    return goal().value_or(std::numeric_limits<std::uint64_t>::max()) - totals_.moved - in_flight_;
}

bool move_plan::can_take() const noexcept
{
    return !verdict_ && wanted() != 0 && in_flight_ < limits_.window && bytes_ < bytes_max;
}

bool move_plan::is_late(time_point now) const noexcept
{
    return limits_.timeout && now - progress_ > *limits_.timeout;
}

move_plan::action move_plan::next(time_point now)
{
    using enum action::kind;
    check_limits(now);
    if (verdict_ || !connected_)
        return {};
    if (in_flight_ == 0 && now >= report_due_) {
        if (wanted() == 0)
            return {count};
        if (empty_ == emptiness::confirmed || is_late(now))
            return {inspect};
    }
    auto const more = can_take() ? renew_credit() : 0;
    return {more != 0 ? grant : none, more};
}

bool move_plan::begin_receive() noexcept
{
    auto const asks = limits_.until_empty && in_flight_ == 0 && prefetch_.requested() != 0
                      && empty_ != emptiness::confirmed;
    if (asks)
        empty_ = emptiness::asked;
    return asks;
}

void move_plan::check_limits(time_point now)
{
    if (totals_.moved == limits_.count)
        end(count_is_unsure_ ? move_verdict::count_unsure : move_verdict::complete);
    else if (source_.keeps_messages && quota_is_current_ && passed() == quota_
             && !has_mixed_priorities_)
        on_exhausted();
    else if (prefetch_.requested() == 0 && in_flight_ == 0 && room_for_old() == 0)
        end(move_verdict::too_many_expired);
    else if (is_late(now) && in_flight_ != 0)
        end(move_verdict::target_stalled);
    else if (is_late(now) && !connected_)
        end(move_verdict::source_unavailable);
}

std::uint64_t move_plan::room_for_old() const noexcept
{
    auto const is_bridge = !limits_.until_empty && !limits_.count && !limits_.timeout;
    if (!source_.limits_deliveries || old_ == 0 || is_bridge)
        return std::numeric_limits<std::uint64_t>::max();
    auto const allowed = totals_.moved + old_max + 1;
    return allowed - std::min(allowed, old_);
}

/// Credit is exact, because a surplus message would count as a delivery attempt. For the same
/// reason, the target has to earn its window.
std::uint32_t move_plan::renew_credit() noexcept
{
    auto const stored = totals_.moved + totals_.in_both;
    std::uint64_t window = limits_.window;
    if (limits_.doubles || stored == 0)
        window = std::min(window, 1 + stored + skipped_);
    auto const room = window - std::min<std::uint64_t>(window, in_flight_);
    auto const fitting = (bytes_max - bytes_) / (expected_size_ + 1) + (in_flight_ == 0 ? 1 : 0);
    return prefetch_.renew(
        {.target = std::min<std::uint64_t>({wanted(), room, fitting, room_for_old()})},
        client::detail::renewal_step::quarter);
}

void move_plan::on_priority(std::uint8_t priority) noexcept
{
    auto const before = last_priority_.value_or(priority);
    last_priority_ = priority;
    has_mixed_priorities_ = has_mixed_priorities_ || priority != before;
    has_priority_rise_ = has_priority_rise_ || priority > before;
}

/// Whether new messages may have used up the count. @pre the counted number has been taken
bool move_plan::may_be_overtaken(source_report const& report) const noexcept
{
    if (!has_mixed_priorities_ || limits_.count)
        return false;
    return source_.keeps_messages ? has_priority_rise_ || report.ready > quota_ : report.ready > 0u;
}

void move_plan::on_traffic(time_point now)
{
    empty_ = emptiness::unknown;
    if (in_flight_ == 0)
        progress_ = now;
    doubt_.reset();
}

move_plan::ticket move_plan::on_delivery(std::size_t size, std::uint64_t fingerprint,
                                         bool is_redelivery, time_point now)
{
    on_traffic(now);
    prefetch_.on_arrival();
    ++in_flight_;
    bytes_ += size;
    expected_size_ = std::max(size, expected_size_ - expected_size_ / 8);
    auto const is_distinct = std::exchange(last_fingerprint_, fingerprint) != fingerprint;
    marker_ = is_distinct && taken_ != 0 ? fingerprint : 0;
    if (lost_at_) {
        auto const seen = redeliveries_.on_delivery(fingerprint);
        if (seen == redelivery_watch::verdict::unsure)
            count_is_unsure_ = true;
        else if (is_redelivery)  // The queue may also have a twin of the marker.
            markers_.erase(fingerprint);
        if (seen == redelivery_watch::verdict::repeated) {
            --totals_.moved;
            ++totals_.in_both;
        }
    }
    return {.number = ++taken_, .size = size, .fingerprint = fingerprint};
}

void move_plan::record(ticket const& message, send_result result, bool accepted, time_point now)
{
    --in_flight_;
    bytes_ -= message.size;
    progress_ = now;
    if (result == send_result::expired)
        return skip(message);
    if (result != send_result::stored) {
        ++(result == send_result::refused ? totals_.returned : totals_.unknown);
        return on_failure();
    }
    ++(accepted ? totals_.moved : totals_.in_both);
    if (accepted && source_.reconnects)
        redeliveries_.on_done(message.fingerprint, message.number <= taken_before_loss_);
}

void move_plan::skip(ticket const& message)
{
    ++skipped_;
    ++totals_.returned;
    ++totals_.expired;
    old_ += message.is_old ? 1 : 0;
    if (!source_.keeps_messages)
        expired_bytes_ += message.size + delivery_bytes;
    if (expired_bytes_ > expired_bytes_max)
        end(move_verdict::too_many_expired);
}

void move_plan::on_empty(bool is_confirmed)
{
    if (!is_confirmed)
        end(move_verdict::drain_unanswered);
    else if (empty_ == emptiness::asked)
        empty_ = emptiness::confirmed;
}

void move_plan::on_source_lost(bool by_peer, time_point now)
{
    lost_at_ = now;
    taken_before_loss_ = taken_ + 1;  // One delivery can be on its way to on_delivery().
    redeliveries_.on_lost();
    doubt_.reset();
    if (!source_.keeps_messages) {
        quota_is_current_ = requeued_ = false;
        totals_.returned -= std::exchange(totals_.expired, 0);  // They come again.
        expired_bytes_ = 0;
        old_ = 0;
        if (!by_peer && (taken_ != 0 || prefetch_.requested() != 0))  // Else it can hold nothing.
            markers_.insert(markers_.size() < markers_max ? marker_ : 0);
    }
    marker_ = 0;
    empty_ = emptiness::unknown;
}

void move_plan::on_report(source_report const& report, time_point now)
{
    auto const at_quota = wanted() == 0;
    if (empty_ == emptiness::confirmed)
        empty_ = emptiness::unknown;
    else if (!at_quota && !is_late(now))
        return;  // Something has happened since the request.
    report_due_ = now + report_interval;
    if (!report.answered) {
        if (!source_.reconnects || limits_.timeout)
            doubt(move_verdict::source_unavailable, limits_.timeout ? 0ms : unavailable_patience,
                  now);
    } else if (!has_requeued(report, now)) {
        return;
    } else if (at_quota
               && (!quota_is_current_ || report.listing || loops_.is_active()
                   || source_.may_route_back)) {
        report_due_ = now;
        renew_quota(report, now);
    } else if (!at_quota && report.ready > 0u && !source_.keeps_messages
               && (!source_.is_filtered || report.is_estimate)) {
        doubt(move_verdict::withheld, withheld_patience, now);
    } else if (at_quota && may_be_overtaken(report)) {
        end(move_verdict::overtaken);
    } else {
        on_exhausted();
    }
}

void move_plan::renew_quota(source_report const& report, time_point now)
{
    using kind = loop_guard::ruling::kind;
    if (!std::exchange(quota_is_current_, true)) {
        loops_.forget_taken();
        route_ = {};
    }
    watches_priorities_ = report.orders_by_priority;
    auto count = report.ready;
    if (report.listing && report.listing->is_whole && source_.may_route_back) {
        auto const ruling = route_.on_listing(*report.listing, now);
        if (ruling == route_check::ruling::routed_back)
            return end(move_verdict::routed_back);
        if (ruling == route_check::ruling::pause) {
            report_due_ = route_.pause_end(now);
            return;
        }
    } else if (report.listing) {
        route_ = {};
        auto const ruling = loops_.on_listing(*report.listing);
        if (ruling.what != kind::take && source_.may_route_back)
            return end(move_verdict::routed_back);
        if (ruling.what == kind::overtaken)
            return end(move_verdict::overtaken);
        if (ruling.what != kind::take)
            return ruling.what == kind::finished ? on_exhausted() : end(move_verdict::came_back);
        count = ruling.count;
    }
    quota_.reset();
    if (count)  // A count of 0 is confirmed by a drain.
        quota_ = passed() + std::max<std::uint64_t>(*count, 1);
}

/// A broker that has not noticed a lost connection still holds its messages, so the source only
/// looks empty. The first report after their return is not used, because it may be older.
bool move_plan::has_requeued(source_report const& report, time_point now)
{
    auto const waited = now - lost_at_.value_or(now);
    auto const& others = report.other_consumers;
    if (!lost_at_)
        usual_consumers_ = others;
    waits_for_requeue_ = !markers_.empty() && (others ? *others != 0 : waited < source_.hold_time);
    // In a loop, a marker also comes back while its link is alive.
    if (!requeued_ && quota_ && usual_consumers_ && others > usual_consumers_)
        waits_for_requeue_ = true;
    if (waits_for_requeue_ && (limits_.timeout || waited > 2 * source_.hold_time))
        end(move_verdict::held_by_lost_link);
    return std::exchange(requeued_, !waits_for_requeue_) && requeued_;
}

/// Ends with `verdict` once reports have suggested it for `patience`.
void move_plan::doubt(move_verdict verdict, std::chrono::milliseconds patience, time_point now)
{
    if (!doubt_ || doubt_->first != verdict)
        doubt_ = {verdict, now};
    if (now - doubt_->second >= patience)
        end(verdict);
}

void move_plan::on_exhausted()
{
    // In a loop, a marker comes back although its link still holds messages.
    if (lost_at_ && loops_.has_untaken())
        return end(move_verdict::held_by_lost_link);
    ran_dry_ = ran_dry_ || !verdict_;
    end(limits_.count   ? move_verdict::too_few
        : skipped_ != 0 ? move_verdict::left_expired
                        : move_verdict::complete);
}

/// Ctrl-C is the normal end of a move that waits for new messages.
void move_plan::on_interrupt()
{
    end(limits_.until_empty || limits_.count ? move_verdict::interrupted : move_verdict::complete);
}

void move_plan::on_failure()
{
    if (verdict_ == move_verdict::complete)
        verdict_.reset();
    end(move_verdict::failed);
}

void move_plan::end(move_verdict verdict)
{
    if (verdict == move_verdict::complete && source_.limits_deliveries && skipped_ != 0)
        verdict = move_verdict::left_expired;
    verdict_ = verdict_.value_or(verdict);
}

}  // namespace sluice::tools
