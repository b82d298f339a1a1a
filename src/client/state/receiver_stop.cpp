// The transitions of a receiver's stop.
#include "client/state/receiver_stop.hpp"

#include <cstdlib>

namespace sluice::client::detail {

stop_action receiver_stop::on(stop_event event) noexcept
{
    using enum stop_state;
    auto const awaits_peer = is_stopping() || state_ == stopped;
    switch (event) {
    case stop_event::stop:
        return is_stopping() ? stop_action{} : enter(awaiting_echo, {.withdraws_credit = true});
    case stop_event::detach:
        is_cut_short_ = is_cut_short_ || is_stopping();
        return state_ == running ? enter(stopped, {}) : stop_action{};
    case stop_event::arrival:
        return awaits_peer ? enter(state_, {.reviews = state_ == finishing_delivery})
                           : stop_action{};
    case stop_event::echo:
        is_confirmed_ = is_confirmed_ || is_stopping();
        return is_stopping() ? enter(finishing_delivery, {.reviews = true}) : stop_action{};
    case stop_event::nothing_partial:
        return state_ == finishing_delivery ? enter(stopped, {.finishes = true}) : stop_action{};
    case stop_event::busy_period:
        if (awaits_peer && ++busy_periods_ < busy_periods_max)
            return {.restarts_timer = true};
        [[fallthrough]];
    case stop_event::silent_period: return awaits_peer ? give_up() : stop_action{};
    case stop_event::link_gone: *this = {}; return {};
    }
    std::abort();
}

stop_action receiver_stop::enter(stop_state next, stop_action action) noexcept
{
    state_ = next;
    busy_periods_ = 0;
    action.restarts_timer = true;
    return action;
}

stop_action receiver_stop::give_up() noexcept
{
    auto const was_stopping = is_stopping();
    state_ = stop_state::silent;
    return {.warns = was_stopping, .finishes = was_stopping};
}

}  // namespace sluice::client::detail
