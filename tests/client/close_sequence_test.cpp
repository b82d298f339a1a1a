// The promises of close_sequence, for every event and all facts in every reachable state.
#include "client/state/close_sequence.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <functional>
#include <set>
#include <tuple>
#include <vector>

namespace sluice::client::detail::close_sequence_test {
namespace {

using manner = close_action::manner;

/// A sequence, and what its owner has been told so far.
struct history {
    close_sequence sequence{};
    bool has_ended_links = false;
    bool has_sent_frame = false;
    bool has_timer = false;
    bool is_finished = false;

    close_action apply(close_event event, close_facts const& facts)
    {
        auto const action = sequence.on(event, facts);
        has_ended_links |= action.links != manner::none;
        has_sent_frame |= action.frame != manner::none;
        has_timer = action.timer.has_value() || (has_timer && event != close_event::timer);
        is_finished |= action.finishes || event == close_event::ended;
        return action;
    }
    auto key() const
    {
        return std::tuple{sequence.state(), sequence.is_aborting(),
                          has_ended_links,  has_sent_frame,
                          has_timer,        is_finished};
    }
};

struct transition {
    history from{};
    close_event event{};
    close_facts facts{};
    close_action action{};
    history to{};
};

void for_each_transition(std::function<void(transition const&)> const& check)
{
    std::vector<history> pending(1);
    std::set<decltype(history{}.key())> seen;
    std::set<close_state> states;
    while (!pending.empty() && !testing::Test::HasFailure()) {
        auto const from = pending.back();
        pending.pop_back();
        states.insert(from.sequence.state());
        for (int event = 0; event <= static_cast<int>(close_event::output_written); ++event)
            for (int bits = 0; bits < 64; ++bits) {
                transition t{.from = from,
                             .event = static_cast<close_event>(event),
                             .facts = {.is_connected = (bits & 1) != 0,
                                       .has_transport = (bits & 2) != 0,
                                       .awaits_detach = (bits & 4) != 0,
                                       .answer_is_optional = (bits & 8) != 0,
                                       .frame_is_written = (bits & 16) != 0,
                                       .grace = std::chrono::milliseconds{bits & 32}},
                             .to = from};
                t.action = t.to.apply(t.event, t.facts);
                check(t);
                if (seen.insert(t.to.key()).second)
                    pending.push_back(t.to);
            }
    }
    EXPECT_EQ(states.size(), static_cast<std::size_t>(close_state::over) + 1);
}

TEST(CloseSequence, OnlyMovesForwardAndFinishesOnce)
{
    for_each_transition([](transition const& t) {
        EXPECT_GE(t.to.sequence.state(), t.from.sequence.state());
        EXPECT_EQ(t.to.is_finished, t.to.sequence.state() >= close_state::lingering);
        EXPECT_FALSE(t.from.is_finished && (t.action.finishes || t.action.frame != manner::none));
    });
}

TEST(CloseSequence, SendsItsFrameInOrderOnceNoDetachIsAwaited)
{
    for_each_transition([](transition const& t) {
        auto const is_ready = t.from.has_ended_links && !t.from.has_sent_frame
                              && !t.from.is_finished && !t.facts.awaits_detach;
        auto const is_asked = t.event == close_event::links_ended
                              || (t.event == close_event::link_removed
                                  && t.from.sequence.state() != close_state::ending_links);
        EXPECT_EQ(t.action.frame == manner::in_order, is_ready && is_asked);
    });
}

TEST(CloseSequence, WaitsForTheAnswerUnlessItGivesUpOrNeedsNone)
{
    for_each_transition([](transition const& t) {
        auto const is_late = t.event == close_event::timer;
        auto const gives_up =
            t.event == close_event::given_up || !t.facts.is_connected
            || (t.event == close_event::container_destroyed && t.facts.grace.count() == 0)
            || (is_late && t.from.sequence.is_aborting());
        auto const needs_none = is_late && t.from.has_sent_frame && t.facts.answer_is_optional
                                && t.facts.frame_is_written;
        EXPECT_TRUE(!t.action.finishes || gives_up || needs_none);
    });
}

TEST(CloseSequence, ATimerEndsALingerOrAnAbort)
{
    for_each_transition([](transition const& t) {
        auto next = t.to.sequence;
        if (next.state() == close_state::over
            || (next.state() != close_state::lingering && !next.is_aborting()))
            return;
        EXPECT_TRUE(t.to.has_timer);
        EXPECT_TRUE(next.on(close_event::timer, t.facts).drops_transport);
        EXPECT_EQ(next.state(), close_state::over);
    });
}

}  // namespace
}  // namespace sluice::client::detail::close_sequence_test
