// A session's recovery without a connection: every state meets every event.
#include "client/state/session_recovery.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <string>

namespace sluice::client::detail::session_recovery_test {
namespace {

using event = session_recovery::event;
using action = session_recovery::timer_action;

struct machine {
    reconnect_options options{.jitter = 0};
    session_recovery session;
    clock_time now{0};

    session_recovery::decision end(std::string_view condition,
                                   std::vector<link_evidence> const& links = {})
    {
        failure why;
        why.code = make_error_code(error::session_ended_by_peer);
        why.error.condition = condition;
        return session.on_ended(options, {.why = std::make_shared<failure const>(why)}, links, now);
    }
    /// @returns the name of the action
    char const* apply(event e)
    {
        constexpr std::array actions{" begin", " begin_elsewhere", " reconnect", " give_up"};
        switch (e) {
        case event::begin: session.on_begin(); break;
        case event::begun: session.on_begun(now); break;
        case event::ended: end({}); break;
        case event::timer: return actions.at(static_cast<std::size_t>(session.on_timer()));
        case event::lost: session.on_lost(); break;
        }
        return "";
    }
    machine& go_to(session_stage state)
    {
        for (auto const e : {event::lost, event::begin, event::begun, event::ended})
            if (session.state() != state)
                apply(e);
        return *this;
    }
    machine& begun() { return go_to(session_stage::begun); }
};

TEST(SessionRecovery, EveryStateMeetsEveryEvent)
{
    // Events: begin, begun, ended, timer, lost.
    constexpr std::array states{"waiting", "backing_off", "beginning", "begun"};
    std::vector<std::array<char const*, static_cast<std::size_t>(event::lost) + 1>> const rows{
        {"beginning", "-", "-", "-", "waiting"},
        {"-", "-", "-", "waiting begin", "waiting"},
        {"-", "begun", "-", "beginning reconnect", "waiting"},
        {"-", "-", "backing_off", "-", "waiting"}};
    for (std::size_t state = 0; state < states.size(); ++state)
        for (std::size_t e = 0; e < rows[state].size(); ++e) {
            machine m;
            std::string result = "-";
            if (m.go_to(static_cast<session_stage>(state)).session.accepts(static_cast<event>(e))) {
                auto const* const done = m.apply(static_cast<event>(e));
                result = std::string{states.at(static_cast<std::size_t>(m.session.state()))} + done;
            }
            EXPECT_EQ(result, rows[state][e]) << states[state] << ", event " << e;
        }
}

TEST(SessionRecovery, RepeatedEndsGrowTheBackoffAndLeadToAnotherHost)
{
    machine m;
    for (auto const delay : {100, 200, 400}) {
        EXPECT_EQ(m.begun().end("x:invented").attempt.next_delay, milliseconds{delay});
        EXPECT_EQ(m.session.on_timer(), delay < 400 ? action::begin : action::begin_elsewhere);
    }
    m.begun().now += stable_after;
    EXPECT_EQ(m.end("x:invented").attempt.next_delay, milliseconds{100});
}

TEST(SessionRecovery, WithoutLinksDeniedAccessAndARepeatedRefusalAreFinal)
{
    EXPECT_FALSE(machine{}.begun().end(condition::unauthorized_access).attempt.next_delay);
    machine m;
    EXPECT_TRUE(m.begun().end(condition::not_allowed).attempt.next_delay);
    EXPECT_FALSE(m.begun().end(condition::not_allowed).attempt.next_delay);
}

TEST(SessionRecovery, SilenceCostsALimitedNumberOfConnections)
{
    machine m;
    for (unsigned i = 1; i <= unanswered_max; ++i) {
        m.session.on_begin();
        EXPECT_EQ(m.session.on_timer(), i < unanswered_max ? action::reconnect : action::give_up);
        m.session.on_lost();
    }
}

TEST(SessionRecovery, BlamesTheOldestAttachUnlessTheErrorIsAboutTheSession)
{
    using enum link_verdict;
    std::vector<link_evidence> const links{{.unanswered_attach = 2}, {.unanswered_attach = 1}, {}};
    auto const verdicts = [&](std::string_view why) {
        return machine{}.begun().end(why, links).links;
    };
    EXPECT_EQ(verdicts(condition::not_found), (std::vector{lost, blamed, lost}));
    EXPECT_EQ(verdicts(condition::window_violation), (std::vector{lost, suspect, lost}));
    EXPECT_EQ(verdicts({}), (std::vector{lost, lost, lost}));
}

TEST(SessionRecovery, KeepsItsPromisesForAllEvidenceOfThreeLinks)
{
    for (unsigned bits = 0; bits < 1u << 15; ++bits) {
        std::vector<link_evidence> links;
        for (unsigned i = 0; i < 3; ++i) {
            auto const bit = [&](unsigned n) { return (bits >> (5 * i + n) & 1) != 0; };
            links.push_back({std::nullopt, bit(0), bit(1), bit(2), bit(3)});
            if (bit(4))
                links.back().unanswered_attach = i;
        }
        auto const decided = machine{}.begun().end(condition::unauthorized_access, links);
        ASSERT_TRUE(decided.attempt.next_delay) << bits;
        ASSERT_LE(std::ranges::count(decided.links, link_verdict::blamed), 1) << bits;
        auto const is_alone = std::ranges::count(decided.links, link_verdict::suspect) == 0;
        for (std::size_t i = 0; i < links.size(); ++i) {
            auto const& l = links[i];
            auto const may_be_blamed =
                (is_alone || l.was_suspect) && (l.unanswered_attach || l.message_is_refused);
            ASSERT_TRUE(decided.links[i] != link_verdict::blamed || may_be_blamed) << bits;
            ASSERT_EQ(decided.links[i] == link_verdict::unaffected, l.has_private_session) << bits;
        }
    }
}

}  // namespace
}  // namespace sluice::client::detail::session_recovery_test
