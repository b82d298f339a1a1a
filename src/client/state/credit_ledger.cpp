// The credit that follows from requests, drains, losses and discarded deliveries.
#include "client/state/credit_ledger.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

namespace sluice::client::detail {
namespace {

template <class T>
T saturated_sum(T a, T b) noexcept
{
    return a + std::min(b, static_cast<T>(~a));
}

}  // namespace

credit_order credit_order::then(credit_order next) const noexcept
{
    if (next.what == kind::none)
        return *this;
    if (next.what != kind::add || what == kind::none)
        return next;
    return {what == kind::add ? kind::add : kind::set, saturated_sum(value, next.value)};
}

std::uint32_t credit_ledger::unused(std::uint64_t less) const noexcept
{
    auto const left = granted_ - std::min(granted_, arrived_ + less);
    return static_cast<std::uint32_t>(std::min<std::uint64_t>(left, UINT32_MAX));
}

/// Passes `order` on, or keeps it until the account no longer pauses.
credit_order credit_ledger::owe(credit_order order) noexcept
{
    using enum credit_order::kind;
    owed_ = owed_.then(order);
    if (drain_ || owed_.what == none)  // The peer would give it back with the rest.
        return {};
    auto const due = std::exchange(owed_, {});
    is_backlogged_ = false;
    if (is_attached_)
        return due;
    granted_ = arrived_ + (due.what == window ? 0 : credit_order{set, unused()}.then(due).value);
    return {};
}

// ---- what the owner wants

void credit_ledger::start_small() noexcept
{
    if (std::exchange(may_ramp_, false))
        size_ = prefetch_size::ramp();
}

credit_order credit_ledger::steer(std::uint64_t wanted, std::uint32_t credit) noexcept
{
    auto const begun = arrived_ + unused(credit);  // Messages also arrive on lowered credit.
    auto const total = total_.value_or(0);
    auto const next = static_cast<std::uint32_t>(std::min(wanted, total - std::min(total, begun)));
    if (next == credit)
        return {};
    granted_ = begun + next;
    return {credit_order::kind::set, next};
}

credit_order credit_ledger::on_request(credit_order order) noexcept
{
    if (order.what == credit_order::kind::none || is_stopped_)
        return {};
    may_ramp_ = is_drained_ = is_off_ = false;
    size_ = order.what == credit_order::kind::window ? order.value : 0;
    total_.reset();
    if (order.what != credit_order::kind::add)
        lent_at_.reset();
    return owe(order);
}

credit_order credit_ledger::resume() noexcept
{
    return is_off_ && !drain_ ? on_request({credit_order::kind::window, target()}) : credit_order{};
}

credit_order credit_ledger::before_fetch() noexcept
{
    return is_ramping() ? on_request({credit_order::kind::window, default_prefetch}) : resume();
}

credit_order credit_ledger::lend() noexcept
{
    lent_at_ = arrived_;
    return {credit_order::kind::add, 1};
}

bool credit_ledger::on_drain(drain_purpose purpose, link_counts link) noexcept
{
    if (is_stopped_)
        return true;
    auto const renewed = window();
    drain_ = std::max(purpose, drain_.value_or(purpose));
    is_drained_ = is_drained_ || drain_ == drain_purpose::fetch;
    is_backlogged_ = false;
    owed_ = {};
    if (!is_attached_ && (renewed > 0 || drain_ != drain_purpose::fetch))
        granted_ = arrived_ + (drain_ == drain_purpose::fetch ? renewed : 0);
    if (drain_ != drain_purpose::check) {
        is_off_ = target() > 0;
        size_ = target();  // It ramps no further.
    } else if (!total_) {
        auto const open = std::uint64_t{link.credit} + link.partial;
        granted_ = arrived_ + open - (lent_at_ == arrived_ && open > 0 ? 1 : 0);
    }
    return is_attached_;
}

/// A check sets the credit anew, so that a late answer to it takes none.
credit_order credit_ledger::on_drain_end(link_counts link, bool is_answered) noexcept
{
    auto const was_check = std::exchange(drain_, std::nullopt) == drain_purpose::check;
    if (was_check && window() > 0) {
        owed_ = {credit_order::kind::window, window()};
    } else if (was_check && !total_ && target() == 0 && unused(link.partial) > 0) {
        owed_ = credit_order{credit_order::kind::set, unused(link.partial)}.then(owed_);
        lent_at_.reset();
    }
    if (is_answered && is_attached_) {
        granted_ = arrived_ + link.credit;
        lent_at_.reset();
    }
    return owe({});
}

void credit_ledger::stop() noexcept
{
    is_stopped_ = true;
    is_backlogged_ = is_off_ = false;
    size_ = 0;
    owed_ = {};
    drain_.reset();
}

// ---- deliveries

credit_order credit_ledger::on_handed_out() noexcept
{
    if (!is_ramping() || is_backlogged_)
        return {};
    size_.on_taken();
    return drain_ ? credit_order{} : owe({credit_order::kind::window, target()});
}

credit_order credit_ledger::on_discarded(std::uint32_t count, bool is_link_over) noexcept
{
    if (is_stopped_ || window() > 0)
        return {};
    on_released(count);
    auto const keeps_credit = !drain_ || (is_link_over && drain_ == drain_purpose::fetch);
    if (keeps_credit || !is_attached_ || !total_)  // Otherwise the next steer() grants it.
        granted_ += count;
    return is_attached_ && keeps_credit ? credit_order{credit_order::kind::add, count}
                                        : credit_order{};
}

void credit_ledger::on_released(std::uint32_t count) noexcept
{
    if (total_)
        total_ = saturated_sum<std::uint64_t>(*total_, count);
}

std::size_t credit_ledger::limit_of(exemption reason) const noexcept
{
    switch (reason) {
    case exemption::kept: return failed_max;
    case exemption::refused:
    case exemption::retried: return retried_max;
    case exemption::unseen: return unseen_max_;
    case exemption::committing:  // The application has answered it, and may need more to commit.
    case exemption::none: break;
    }
    return SIZE_MAX;
}

bool credit_ledger::exempt(exemption& current, exemption wanted) noexcept
{
    auto const count_of = [this](exemption reason) -> std::size_t& {
        return exempted_[static_cast<std::size_t>(reason) - 1];
    };
    if (wanted != current && wanted != exemption::none && count_of(wanted) >= limit_of(wanted))
        return false;
    if (current != exemption::none)
        --count_of(current);
    if (wanted != exemption::none)
        ++count_of(wanted);
    current = wanted;
    return true;
}

std::size_t credit_ledger::exempted() const noexcept
{
    return std::reduce(exempted_.begin(), exempted_.end());
}

// ---- the link

void credit_ledger::on_lost(std::uint32_t credit) noexcept
{
    auto const keeps_credit = drain_ ? drain_ == drain_purpose::fetch : window() == 0;
    auto const is_lent = std::exchange(lent_at_, std::nullopt) == arrived_ && credit > 0 && !drain_;
    if (std::exchange(is_attached_, false))
        granted_ = arrived_ + (keeps_credit ? credit - (is_lent ? 1 : 0) : 0);
    is_backlogged_ = false;
}

credit_order credit_ledger::on_attached(std::uint32_t resumed, std::size_t unread) noexcept
{
    auto const was_attached = std::exchange(is_attached_, true);
    auto const credit = saturated_sum(was_attached || is_stopped_ ? 0 : unused(), resumed);
    may_ramp_ = false;
    // Presettled messages outlive a loss, so each loss would add a prefetch.
    is_backlogged_ = window() > 0 && unread >= window();
    if (window() > 0 && !is_backlogged_)
        return {credit_order::kind::window, window()};
    return credit > 0 || is_backlogged_ ? credit_order{credit_order::kind::set, credit}
                                        : credit_order{};
}

credit_order credit_ledger::on_taken(std::size_t unread) noexcept
{
    return is_backlogged_ && unread < window() ? owe({credit_order::kind::window, window()})
                                               : credit_order{};
}

}  // namespace sluice::client::detail
