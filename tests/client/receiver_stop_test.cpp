// A receiver's stop without a connection: every state meets every event.
#include "client/state/receiver_stop.hpp"
#include "support/seed.hpp"

#include <gtest/gtest.h>

#include <array>
#include <random>
#include <string>

namespace sluice::client::detail::receiver_stop_test {
namespace {

constexpr auto events = static_cast<unsigned>(stop_event::link_gone) + 1;
constexpr auto states = static_cast<unsigned>(stop_state::silent) + 1;

receiver_stop stop_in(stop_state wanted)
{
    receiver_stop made;
    for (auto const next : {stop_event::stop, stop_event::echo, stop_event::nothing_partial,
                            stop_event::silent_period})
        if (made.state() != wanted)
            std::ignore = made.on(next);
    return made;
}

TEST(ReceiverStop, EveryStateMeetsEveryEvent)
{
    constexpr std::array names{"running", "awaiting", "finishing", "stopped", "silent"};
    using row = std::array<char const*, states>;
    constexpr auto begins = "awaiting withdraw timer";
    constexpr auto gives_up = "silent warn finish";
    std::array<row, events> const rows{
        row{begins, "awaiting", "finishing", begins, begins},
        row{"stopped timer", "awaiting", "finishing", "stopped", "silent"},
        row{"running", "awaiting timer", "finishing timer review", "stopped timer", "silent"},
        row{"running", "finishing timer review", "finishing timer review", "stopped", "silent"},
        row{"running", "awaiting", "stopped timer finish", "stopped", "silent"},
        row{"running", "awaiting timer", "finishing timer", "stopped timer", "silent"},
        row{"running", gives_up, gives_up, "silent", "silent"},
        row{"running", "running", "running", "running", "running"}};
    for (unsigned event = 0; event < events; ++event)
        for (unsigned at = 0; at < states; ++at) {
            auto stop = stop_in(static_cast<stop_state>(at));
            auto const action = stop.on(static_cast<stop_event>(event));
            auto const text = std::string{names.at(static_cast<std::size_t>(stop.state()))}
                              + (action.withdraws_credit ? " withdraw" : "")
                              + (action.restarts_timer ? " timer" : "")
                              + (action.reviews ? " review" : "") + (action.warns ? " warn" : "")
                              + (action.finishes ? " finish" : "");
            EXPECT_EQ(text, rows.at(event).at(at)) << "event " << event << ", state " << at;
        }
}

TEST(ReceiverStop, HasStoppedAfterADetachInEveryState)
{
    for (unsigned at = 0; at < states; ++at) {
        auto stop = stop_in(static_cast<stop_state>(at));
        EXPECT_EQ(stop.has_stopped(), stop.state() >= stop_state::stopped) << at;
        std::ignore = stop.on(stop_event::detach);
        EXPECT_TRUE(stop.has_stopped()) << at;
        std::ignore = stop.on(stop_event::link_gone);
        EXPECT_FALSE(stop.has_stopped()) << at;
    }
}

TEST(ReceiverStop, FinishesOnlyAfterTheEchoOrWithAWarningAndTimersAloneFinishIt)
{
    std::mt19937 random{test::test_seed()};
    for (int run = 0; run < 2'000; ++run) {
        receiver_stop stop;
        auto has_echo = false;
        auto is_confirmed = false;
        for (auto steps = random() % 20; steps > 0; --steps) {
            auto const event = static_cast<stop_event>(random() % events);
            auto const was_stopping = stop.is_stopping();
            auto const action = stop.on(event);
            has_echo = was_stopping && (has_echo || event == stop_event::echo);
            is_confirmed = (is_confirmed || has_echo) && event != stop_event::link_gone;
            ASSERT_EQ(stop.is_confirmed(), is_confirmed);
            ASSERT_EQ(action.finishes,
                      was_stopping && !stop.is_stopping() && event != stop_event::link_gone);
            ASSERT_TRUE(!action.finishes || action.warns
                        || (has_echo && event == stop_event::nothing_partial));
        }
        for (unsigned period = 0; period < receiver_stop::busy_periods_max; ++period) {
            auto const action = stop.on(stop_event::busy_period);
            ASSERT_TRUE(action.restarts_timer || !stop.is_stopping());
        }
        ASSERT_FALSE(stop.is_stopping());
    }
}

}  // namespace
}  // namespace sluice::client::detail::receiver_stop_test
