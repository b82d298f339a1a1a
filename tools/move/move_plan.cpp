// Credit, counting, and the evidence that ends a move.
#include "tools/move/move_plan.hpp"

#include <algorithm>
#include <limits>
#include <utility>

namespace sluice::tools {
namespace {

using namespace std::chrono_literals;

constexpr auto report_interval = 250ms;
constexpr auto unavailable_patience = 30s;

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
    return quota_ ? std::min(*quota_, limits_.count.value_or(*quota_)) : limits_.count;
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
            return {end_.has_cut_links() ? inspect : count};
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
    else if (source_.keeps_messages && quota_is_current_ && totals_.moved == quota_
             && !has_mixed_priorities_)
        on_exhausted();
    else if (is_late(now) && in_flight_ != 0)
        end(move_verdict::target_stalled);
    else if (is_late(now) && !connected_)
        end(move_verdict::source_unavailable);
}

/// Credit is exact, because a surplus message would count as a delivery attempt.
std::uint32_t move_plan::renew_credit() noexcept
{
    auto const fitting = (bytes_max - bytes_) / (expected_size_ + 1) + (in_flight_ == 0 ? 1 : 0);
    return prefetch_.renew(
        {.target = std::min<std::uint64_t>({wanted(), window_.room(in_flight_), fitting})},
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
    unanswered_since_.reset();
    end_.on_message();
}

move_plan::ticket move_plan::on_delivery(std::size_t size, std::uint64_t fingerprint,
                                         time_point now)
{
    on_traffic(now);
    prefetch_.on_arrival();
    ++in_flight_;
    bytes_ += size;
    expected_size_ = std::max(size, expected_size_ - expected_size_ / 8);
    auto const seen = redeliveries_.on_delivery(fingerprint);
    if (seen == redelivery_watch::verdict::unsure)
        count_is_unsure_ = true;
    if (seen == redelivery_watch::verdict::repeated) {
        --totals_.moved;
        ++totals_.repeats;
    }
    return {.number = ++taken_, .size = size, .fingerprint = fingerprint};
}

void move_plan::record(ticket const& message, send_result result, bool accepted, time_point now)
{
    --in_flight_;
    bytes_ -= message.size;
    progress_ = now;
    if (result != send_result::stored) {
        ++(result == send_result::refused ? totals_.returned : totals_.unknown);
        return on_failure();
    }
    ++(accepted ? totals_.moved : totals_.in_both);
    totals_.expired += message.has_expired ? 1U : 0U;
    limits_.doubles ? window_.on_confirmed(1) : window_.open_fully();
    if (accepted && source_.reconnects)
        redeliveries_.on_done(message.fingerprint, message.number <= taken_before_loss_);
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
    taken_before_loss_ = taken_ + 1;  // One delivery can be on its way to on_delivery().
    redeliveries_.on_lost();
    unanswered_since_.reset();
    if (!source_.keeps_messages) {
        quota_is_current_ = false;
        auto const may_hold = !source_.is_topic && (taken_ != 0 || prefetch_.requested() != 0);
        if (!by_peer && may_hold)
            end_.on_cut(now);
    }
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
    if (!report.answered)
        return on_unanswered(now);
    unanswered_since_.reset();
    if (!is_conclusive(report, now))
        return;
    if (at_quota
        && (!quota_is_current_ || report.listing || loops_.is_active() || source_.may_route_back)) {
        report_due_ = now;
        renew_quota(report, now);
    } else if (at_quota && may_be_overtaken(report)) {
        end(move_verdict::overtaken);
    } else {
        on_exhausted();
    }
}

void move_plan::on_unanswered(time_point now)
{
    unanswered_since_ = unanswered_since_.value_or(now);
    if (limits_.timeout
        || (!source_.reconnects && now - *unanswered_since_ >= unavailable_patience))
        end(move_verdict::source_unavailable);
}

/// Whether the report shows all that is left: no cut link holds messages, and none are withheld.
bool move_plan::is_conclusive(source_report const& report, time_point now)
{
    using enum drain_end::ruling;
    auto const expects_none =
        wanted() != 0 && !source_.keeps_messages && (!source_.is_filtered || report.is_estimate);
    auto const ruling = end_.on_report(
        {.ready = expects_none ? report.ready : 0, .other_consumers = report.other_consumers}, now);
    waits_for_requeue_ = ruling == await_requeue;
    if (ruling == withheld)
        end(move_verdict::withheld);
    if (ruling == held_by_cut_link || (waits_for_requeue_ && limits_.timeout))
        end(move_verdict::held_by_lost_link);
    return ruling == empty;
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
        quota_ = totals_.moved + std::max<std::uint64_t>(*count, 1);
}

void move_plan::on_exhausted()
{
    ran_dry_ = ran_dry_ || !verdict_;
    if (!limits_.count)
        end(move_verdict::complete);
    else if (totals_.moved + totals_.repeats < *limits_.count)
        end(move_verdict::too_few);
    else
        end(move_verdict::count_unsure);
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

void move_plan::end(move_verdict verdict) { verdict_ = verdict_.value_or(verdict); }

}  // namespace sluice::tools
