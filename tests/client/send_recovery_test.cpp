// A sender's recovery without a connection: every state meets every event.
#include "client/state/send_recovery.hpp"
#include "support/seed.hpp"

#include <gtest/gtest.h>

#include <array>
#include <functional>
#include <random>
#include <set>
#include <string>
#include <vector>

namespace sluice::client::detail::send_recovery_test {
namespace {

using step = send_recovery::resend_step;
using knows = send_recovery::peer_knows;

constexpr undecided_sends two{.count = 2, .first = 1, .last = 2};
constexpr undecided_sends one{.count = 1, .first = 1, .last = 1};
constexpr send_recovery::attach_facts incomplete{.sent_map = true, .peer_map_is_incomplete = true};

send_recovery in_state(std::size_t number)
{
    send_recovery m;
    switch (static_cast<send_mode>(number)) {
    case send_mode::flowing: break;
    case send_mode::isolating: m.on_objection({}, two); break;
    case send_mode::resuming: m.on_attached(incomplete); break;
    case send_mode::discarding: m.on_aborted(); break;
    }
    EXPECT_EQ(m.state(), static_cast<send_mode>(number));
    return m;
}

/// Returns the name of its action.
using event = std::function<char const*(send_recovery&)>;

event attached(send_recovery::attach_facts facts)
{
    return [=](send_recovery& m) { return m.on_attached(facts), ""; };
}
event objected(unsigned strikes_max, undecided_sends sends)
{
    return [=](send_recovery& m) { return m.on_objection({strikes_max}, sends) ? " blame" : ""; };
}
event progressed(send_recovery::progress now)
{
    return [=](send_recovery& m) {
        return std::array{"", " resend", " renew", " suspend"}.at(
            static_cast<std::size_t>(m.on_progress(now)));
    };
}

TEST(SendRecovery, EveryStateMeetsEveryEvent)
{
    // The states by their initials: flowing, isolating, resuming, discarding.
    std::vector<std::pair<event, std::string>> const rows{
        {attached({}), "F, I, F, F"},
        {attached(incomplete), "R, R, R, R"},
        {[](send_recovery& m) { return m.on_aborted(), ""; }, "D, D, D, D"},
        {objected(1, {}), "F, I, R, D"},
        {objected(1, one), "F blame, F blame, R blame, D blame"},
        {objected(1, two), "I, I, R, D"},
        {objected(2, one), "F, F blame, R, D"},
        {objected(2, two), "F, I, R, D"},
        {progressed({}), "F, F resend, R suspend, D renew"},
        {progressed({.oldest = 2}), "F, I resend, R suspend, D renew"},
        {progressed({.settlements_wait = true}), "F, F resend, R, D renew"},
        {progressed({.oldest = 2, .engine_has_send = true}), "F, I, R, D renew"},
        {progressed({.oldest = 2, .engine_has_send = true, .awaits_outcome = true}), "F, I, R, D"}};
    for (auto const& [apply, expected] : rows) {
        std::string results;
        for (std::size_t state = 0; state <= static_cast<std::size_t>(send_mode::discarding);
             ++state) {
            auto m = in_state(state);
            auto const* const action = apply(m);
            results.append(", ")
                .append(1, "FIRD"[static_cast<std::size_t>(m.state())])
                .append(action);
        }
        EXPECT_EQ(results.substr(2), expected);
    }
}

TEST(SendRecovery, OnlyWhatThePeerKnowsGoesInEveryState)
{
    for (std::size_t state = 0; state < 4; ++state) {
        auto const m = in_state(state);
        EXPECT_EQ(m.plan_resend(true, knows::outcome), step::conclude);
        EXPECT_EQ(m.plan_resend(true, knows::delivery), step::resume);
        EXPECT_EQ(m.plan_resend(true, knows::nothing),
                  state < 2 ? step::send_duplicate : step::hold);
        EXPECT_EQ(m.plan_resend(false, knows::nothing), state < 2 ? step::send : step::hold);
    }
}

TEST(SendRecovery, ARepeatedSendIsAPossibleDuplicateWithoutFullProof)
{
    for (unsigned bits = 0; bits < 16; ++bits) {
        send_recovery m;
        m.on_attached({.peer_keeps_link = (bits & 1) != 0});
        m.on_attached({.sent_map = (bits & 2) != 0,
                       .maps_are_complete = (bits & 4) != 0,
                       .settles_second = (bits & 8) != 0});
        EXPECT_EQ(m.plan_resend(true, knows::nothing),
                  bits == 15 ? step::send : step::send_duplicate);
    }
}

TEST(SendRecovery, BlamesExactlyTheSendsThatThePeerAlwaysObjectsTo)
{
    constexpr std::uint64_t count = 30;
    std::mt19937_64 random{test::test_seed()};
    for (int run = 0; run < 1'000; ++run) {
        std::set<std::uint64_t> const bad{random() % count, random() % count, random() % count};
        objection what{.strikes_max = 1 + static_cast<unsigned>(random() % 5)};
        send_recovery m;
        std::set<std::uint64_t> blamed;
        unsigned objections = 0;
        for (std::uint64_t next = 0; next < count;) {
            m.on_progress({.oldest = next});
            auto const last = m.is_flowing() ? next + random() % (count - next) : next;
            auto const hit = bad.lower_bound(next);
            if (hit == bad.end() || *hit > last) {
                next = last + 1;
                continue;
            }
            ASSERT_LE(++objections, 7 * bad.size()) << "run " << run;
            next += random() % (*hit - next + 1);  // Some outcomes come before the objection.
            what.is_repeated = m.is_suspect(next);
            what.is_shared = run % 2 == 0;
            if (m.on_objection(what, {static_cast<std::size_t>(last - next + 1), next, last}))
                blamed.insert(next++);
            m.on_attached({});
        }
        ASSERT_EQ(blamed, bad) << "run " << run;
    }
}

TEST(SendRecovery, OnlyTransactionsAndBegunStreamsAreNotReplayed)
{
    using enum replay_obstacle;
    EXPECT_EQ(obstacle_to_replay({.has_begun = true, .is_written = true, .with_session = true}),
              none);
    EXPECT_EQ(obstacle_to_replay({.is_streamed = true, .with_session = true}), none);
    EXPECT_EQ(obstacle_to_replay({.is_streamed = true, .has_begun = true}), stream_interrupted);
    EXPECT_EQ(obstacle_to_replay({.is_streamed = true, .is_written = true}), streamed_outcome_lost);
    EXPECT_EQ(obstacle_to_replay({.is_transactional = true, .has_begun = true}), none);
    EXPECT_EQ(obstacle_to_replay({.is_transactional = true, .is_written = true}),
              transactional_outcome_lost);
    EXPECT_EQ(obstacle_to_replay({.is_transactional = true, .with_session = true}),
              transaction_lost);
}

TEST(TrialPermit, PassesWhenItIsGivenBackOrHeldTooLong)
{
    trial_permit permit;
    EXPECT_TRUE(permit.take(&one, {}));
    permit.give_back(&two);
    EXPECT_FALSE(permit.take(&two, {}));
    EXPECT_TRUE(permit.take(&two, trial_permit::hold_max));
    permit.give_back(&two);
    EXPECT_TRUE(permit.take(&one, trial_permit::hold_max));
}

}  // namespace
}  // namespace sluice::client::detail::send_recovery_test
