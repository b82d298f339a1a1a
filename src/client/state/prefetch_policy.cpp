// Compares a receiver's stock with what the application has taken.
#include "client/state/prefetch_policy.hpp"

#include <algorithm>
#include <utility>

namespace sluice::client::detail {
namespace {

std::uint64_t taken_in_all(engine::prefetch_observation const& o) noexcept
{
    return o.arrived - std::min<std::uint64_t>(o.arrived, o.queued);
}

}  // namespace

void prefetch_policy::on_attached(link_facts link) noexcept
{
    link_ = link;
    controller_.restart(link.round_trip);
    stage_ = stage::flowing;
    mark_.reset();
}

void prefetch_policy::on_application_drain() noexcept
{
    controller_.on_drain();
    stage_ = stage::flowing;
    mark_.reset();
}

void prefetch_policy::on_drained() noexcept
{
    if (stage_ == stage::draining)
        stage_ = stage::drained;
}

void prefetch_policy::keep_messages(bool keeps) noexcept
{
    if (!std::exchange(keeps_, keeps) || keeps)
        return;
    controller_.restart();  // The pause says nothing about the application's rate.
    stage_ = stage::flowing;
    mark_.reset();
}

std::optional<prefetch_policy::duration> prefetch_policy::next_review() const noexcept
{
    // An application that waits may be waiting for a network that has become slower.
    constexpr duration unconfirmed_trip_max = std::chrono::seconds{1};
    constexpr int trips = 4;
    if (!mark_ || stage_ != stage::flowing)
        return std::nullopt;
    auto const unconfirmed =
        queued_since_ ? duration{} : std::min(controller_.credit_cycle(), unconfirmed_trip_max);
    auto const trip = std::max(controller_.round_trip(), unconfirmed);
    return mark_->time + std::max<duration>(review_interval_min, trips * trip);
}

prefetch_policy::actions prefetch_policy::update(engine::prefetch_observation const& o) noexcept
{
    actions due;
    if (o.queued == 0)
        queued_since_.reset();
    if (stage_ != stage::flowing)
        due = end_drain(o);
    else if (mark_ && o.now >= next_review())
        due = review(o);
    if (o.queued > 0 && !queued_since_)
        queued_since_ = o.now;
    if (due.drain || due.release)
        return due;
    if (!due.credit)
        due.credit = controller_.update(o);
    if (!link_.tops_up && due.credit > o.credit
        && (o.credit > 0 || o.queued > controller_.window() / 2)) {
        due.credit.reset();
        if (o.credit == 0)
            controller_.on_drain();  // No grant is on its way, so there is none to time.
    }
    auto const stock = std::uint64_t{due.credit.value_or(o.credit)} + o.queued;
    if (stock <= stock_min())
        mark_.reset();
    else if (!mark_ || taken_since_mark(o) >= mark_->stock)
        mark_ = mark{.time = o.now, .taken = taken_in_all(o), .stock = stock};
    return due;
}

prefetch_policy::actions prefetch_policy::review(engine::prefetch_observation const& o) noexcept
{
    auto const most = justified(o);
    if (std::min(mark_->stock, std::uint64_t{o.credit} + o.queued) <= most) {
        mark_.reset();
        return {};
    }
    // Messages that have only just arrived do not show that the application is slow.
    auto const is_behind = queued_since_ && 2 * (o.now - *queued_since_) >= o.now - mark_->time;
    release_due_ = is_behind && o.queued > most && o.arrived != examined_ && !keeps_
                   && link_.releases != releasing::never;
    // The surplus goes in one step: a quorum queue would put a second, older part behind the first.
    controller_.shrink_to(release_due_ ? 0 : need(o));
    auto const room = controller_.window() - std::min(controller_.window(), o.queued);
    auto const withdraws = o.credit > room;
    if (link_.drains && (withdraws || release_due_)) {
        stage_ = stage::draining;
        return {.drain = true};
    }
    actions due{.release = claim_release(o, false)};
    if (withdraws)
        due.credit = room;
    mark_.reset();
    return due;
}

prefetch_policy::actions prefetch_policy::end_drain(engine::prefetch_observation const& o) noexcept
{
    auto const drained = std::exchange(stage_, stage::flowing) == stage::drained;
    actions const due{.release = claim_release(o, drained)};
    mark_.reset();
    return due;
}

/// A message that is still in flight would overtake the released ones.
bool prefetch_policy::claim_release(engine::prefetch_observation const& o, bool drained) noexcept
{
    if (!release_due_ || keeps_ || o.queued <= justified(o)
        || (link_.releases == releasing::in_order && !drained))
        return false;
    examined_ = o.arrived;
    return true;
}

std::vector<std::size_t> prefetch_policy::surplus(std::vector<bool> const& releasable) const
{
    std::vector<std::size_t> chosen;
    for (std::size_t i = std::max(controller_.window(), controller_.workers());
         i < releasable.size(); ++i) {
        if (releasable[i])
            chosen.push_back(i);
        else if (link_.releases == releasing::in_order)
            chosen.clear();
    }
    return chosen;
}

std::uint64_t prefetch_policy::taken_since_mark(
    engine::prefetch_observation const& o) const noexcept
{
    return std::max(taken_in_all(o), mark_->taken) - mark_->taken;
}

/// What the application has taken for each round trip.
double prefetch_policy::need(engine::prefetch_observation const& o) const noexcept
{
    return static_cast<double>(taken_since_mark(o))
           * static_cast<double>(controller_.round_trip().count())
           / static_cast<double>((o.now - mark_->time).count());
}

std::uint64_t prefetch_policy::justified(engine::prefetch_observation const& o) const noexcept
{
    constexpr double trips_max = 10;  // the largest window that the controller leaves unchanged
    return stock_min()
           + std::max(taken_since_mark(o), static_cast<std::uint64_t>(trips_max * need(o)));
}

prefetch_policy::link_facts prefetch_facts(surplus_release asked, source_profile const& source,
                                           peer_profile const& peer) noexcept
{
    auto releases = prefetch_policy::releasing::never;
    if (source.is_shared && asked == surplus_release::any_order)
        releases = prefetch_policy::releasing::any_order;
    if (source.is_shared && asked == surplus_release::in_order && source.keeps_order
        && peer.completes_drains)
        releases = prefetch_policy::releasing::in_order;
    return {.drains = peer.completes_drains,
            .releases = releases,
            .tops_up = !peer.ignores_delivery_count};
}

}  // namespace sluice::client::detail
