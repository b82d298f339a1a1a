// The credit state machine.
#include "client/state/credit_plan.hpp"

#include <algorithm>
#include <limits>
#include <utility>

namespace sluice::client::detail {
namespace {

std::uint32_t saturated_sum(std::uint32_t a, std::uint32_t b) noexcept
{
    return a + std::min(b, std::numeric_limits<std::uint32_t>::max() - a);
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

bool credit_plan::is_draining() const noexcept
{
    return state_ == credit_state::draining || state_ == credit_state::detached_draining;
}

std::uint32_t credit_plan::prefetch() const noexcept
{
    return after_drain_.what == credit_order::kind::window ? after_drain_.value
                                                           : std::max(window_, paused_window_);
}

void credit_plan::start_small() noexcept
{
    if (std::exchange(may_ramp_, false))
        window_ = ramp_ = 1;
}

credit_order credit_plan::on_handed_out() noexcept
{
    if (ramp_ == 0 || state_ == credit_state::backlogged)
        return {};
    auto const grown = ramp_ + 1;
    ramp_ = grown < default_prefetch ? grown : 0;
    return apply({credit_order::kind::window, grown});
}

credit_order credit_plan::on_request(credit_order order) noexcept
{
    if (order.what != credit_order::kind::none) {
        may_ramp_ = is_drained_ = false;
        ramp_ = paused_window_ = 0;
    }
    return apply(order);
}

credit_order credit_plan::resume() noexcept
{
    if (paused_window_ == 0 || is_draining())
        return {};
    return on_request({credit_order::kind::window, paused_window_});
}

credit_order credit_plan::before_fetch() noexcept
{
    return is_ramping() ? on_request({credit_order::kind::window, default_prefetch}) : resume();
}

credit_order credit_plan::apply(credit_order order) noexcept
{
    using enum credit_order::kind;
    if (order.what == none || state_ == credit_state::stopped)
        return {};
    if (is_draining()) {  // The peer would give it back with the rest.
        after_drain_ = after_drain_.then(order);
        return {};
    }
    window_ = order.what == window ? order.value : 0;
    if (state_ != credit_state::detached) {
        state_ = credit_state::flowing;
        return order;
    }
    manual_credit_ = order.what == window ? 0 : credit_order{set, manual_credit_}.then(order).value;
    return {};
}

bool credit_plan::on_drain(drain_purpose purpose) noexcept
{
    using enum credit_state;
    auto const prefetch =
        after_drain_.what == credit_order::kind::window ? after_drain_.value : window_;
    fetches_ = purpose == drain_purpose::fetch || (fetches_ && is_draining());
    is_drained_ = is_drained_ || fetches_;
    if (!fetches_)
        manual_credit_ = 0;
    else if (state_ == detached && window_ > 0)
        manual_credit_ = window_;
    window_ = 0;
    after_drain_ = {};
    if (prefetch > 0 && purpose == drain_purpose::check) {
        after_drain_ = {credit_order::kind::window, prefetch};
    } else if (prefetch > 0) {
        paused_window_ = prefetch;
        ramp_ = 0;
    }
    if (state_ != stopped)
        state_ = state_ == detached || state_ == detached_draining ? detached_draining : draining;
    return state_ != detached_draining;
}

credit_order credit_plan::on_drain_end(std::uint32_t unused) noexcept
{
    if (!is_draining())
        return {};
    state_ = state_ == credit_state::draining ? credit_state::flowing : credit_state::detached;
    auto const refund = unused > 0 ? credit_order{credit_order::kind::add, unused} : credit_order{};
    return apply(refund.then(std::exchange(after_drain_, {})));
}

void credit_plan::on_lost(std::uint32_t remaining, std::uint32_t returned) noexcept
{
    if (state_ == credit_state::stopped)
        return;
    if (restores())
        manual_credit_ = remaining;
    if (window_ == 0)
        manual_credit_ = saturated_sum(manual_credit_, returned);
    state_ = is_draining() ? credit_state::detached_draining : credit_state::detached;
}

credit_order credit_plan::on_attached(std::uint32_t resumed, std::size_t unread) noexcept
{
    using enum credit_order::kind;
    may_ramp_ = false;
    if (state_ != credit_state::stopped)
        state_ = is_draining() ? credit_state::draining : credit_state::flowing;
    auto const credit = saturated_sum(std::exchange(manual_credit_, 0), resumed);
    if (window_ > 0 && unread < window_)
        return {window, window_};
    if (window_ > 0)  // Presettled messages outlive a loss, so each loss would add a window.
        state_ = credit_state::backlogged;
    return credit > 0 || window_ > 0 ? credit_order{set, credit} : credit_order{};
}

credit_order credit_plan::on_taken(std::size_t unread) noexcept
{
    if (state_ != credit_state::backlogged || unread >= window_)
        return {};
    state_ = credit_state::flowing;
    return {credit_order::kind::window, window_};
}

void credit_plan::stop() noexcept
{
    state_ = credit_state::stopped;
    window_ = manual_credit_ = ramp_ = paused_window_ = 0;
}

}  // namespace sluice::client::detail
