// Gathers the evidence of several links for their state machines.
#include "client/driver/blame.hpp"

#include "client/driver/link_core.hpp"

namespace sluice::client::detail {

bool blame_a_call(std::span<std::shared_ptr<link_core> const> links, failure_ptr const& why)
{
    // The peer repeats an attach in its answer, which may then exceed this side's frame size.
    if (why->code == error::frame_too_large)
        return std::ranges::any_of(links, [&](auto const& l) { return l->blame_long_attach(why); });
    objection what{.strikes_max = strikes_to_blame(*why),
                   .ends_session = why->code == error::session_ended_by_peer};
    if (what.strikes_max == 0)
        return false;
    std::size_t involved = 0;
    for (auto const& l : links) {
        auto const messages = l->messages_in_flight();
        what.is_repeated = what.is_repeated || messages == in_flight::suspects;
        if (messages != in_flight::nothing || l->unanswered_attach())
            ++involved;
    }
    what.is_shared = involved > 1;
    return std::ranges::any_of(links, [&](auto const& l) {
        auto* const sends = l->sender_recovery();
        return l->blame_open(what, why) || (sends && sends->on_objection(what, why));
    });
}

}  // namespace sluice::client::detail
