// The transitions of a close.
#include "client/state/close_sequence.hpp"

#include "io/deadline_queue.hpp"

#include <cstdlib>
#include <utility>

namespace sluice::client::detail {
namespace {

constexpr std::chrono::milliseconds optional_answer_max{1'000};

}  // namespace

close_action close_sequence::on(close_event event, close_facts const& facts) noexcept
{
    using manner = close_action::manner;
    switch (event) {
    case close_event::close: return begin(manner::in_order, facts);
    case close_event::close_with_error: return begin(manner::overtaking, facts);
    case close_event::container_destroyed: return abort(facts);
    case close_event::links_ended:
        if (state_ == close_state::ending_links)
            state_ = close_state::awaiting_detaches;
        [[fallthrough]];
    case close_event::link_removed:
        if (state_ != close_state::awaiting_detaches || facts.awaits_detach)
            return {};
        return send_frame(manner::in_order, facts);
    case close_event::given_up: return give_up();
    case close_event::timer: return on_timer(facts);
    case close_event::ended: return linger_for(io::last_words_max, facts);
    case close_event::output_written:
        return state_ == close_state::lingering ? linger_for(io::linger, facts) : close_action{};
    }
    std::abort();
}

/// An error may overtake an orderly close that is in flight.
close_action close_sequence::begin(close_action::manner how, close_facts const& facts) noexcept
{
    if (state_ >= close_state::lingering)
        return {};
    if (!facts.is_connected) {
        state_ = close_state::over;
        return {.finishes = true};
    }
    if (how == close_action::manner::overtaking) {
        auto action = send_frame(how, facts);
        action.links = how;
        return action;
    }
    if (state_ != close_state::open)
        return {};
    state_ = close_state::ending_links;
    return {.links = how};
}

close_action close_sequence::send_frame(close_action::manner how, close_facts const& facts) noexcept
{
    state_ = close_state::awaiting_answer;
    if (facts.answer_is_optional)
        return {.timer = optional_answer_max, .frame = how};
    return {.frame = how};
}

close_action close_sequence::abort(close_facts const& facts) noexcept
{
    is_aborting_ = true;
    if (facts.grace.count() == 0 || !facts.is_connected || state_ >= close_state::lingering)
        return give_up();
    auto action = begin(close_action::manner::in_order, facts);
    action.timer = facts.grace;
    return action;
}

close_action close_sequence::give_up() noexcept
{
    if (std::exchange(state_, close_state::over) >= close_state::lingering)
        return {.drops_transport = true};
    return {.frame = close_action::manner::overtaking, .drops_transport = true, .finishes = true};
}

close_action close_sequence::on_timer(close_facts const& facts) noexcept
{
    if (is_aborting_ || state_ == close_state::lingering)
        return give_up();
    if (state_ != close_state::awaiting_answer || !facts.answer_is_optional)
        return {};
    if (!facts.frame_is_written)
        return {.timer = optional_answer_max};
    state_ = close_state::over;
    return {.finishes = true};
}

/// Closing the socket at once could destroy what the peer has not read.
close_action close_sequence::linger_for(std::chrono::milliseconds time,
                                        close_facts const& facts) noexcept
{
    if (state_ == close_state::over || !facts.has_transport) {
        state_ = close_state::over;
        return {.drops_transport = true};
    }
    state_ = close_state::lingering;
    return {.timer = is_aborting_ ? std::chrono::milliseconds{0} : time};
}

}  // namespace sluice::client::detail
