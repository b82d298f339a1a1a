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

credit_order credit_plan::on_request(credit_order order) noexcept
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
    fetches_ = purpose == drain_purpose::fetch || (fetches_ && is_draining());
    if (!fetches_)
        manual_credit_ = 0;
    else if (state_ == detached && window_ > 0)
        manual_credit_ = window_;
    window_ = 0;
    after_drain_ = {};
    if (state_ != stopped)
        state_ = state_ == detached || state_ == detached_draining ? detached_draining : draining;
    return state_ != detached_draining;
}

credit_order credit_plan::on_drain_end() noexcept
{
    if (!is_draining())
        return {};
    state_ = state_ == credit_state::draining ? credit_state::flowing : credit_state::detached;
    return on_request(std::exchange(after_drain_, {}));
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
    window_ = manual_credit_ = 0;
}

}  // namespace sluice::client::detail
