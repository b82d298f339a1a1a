// The plan for a link's end without a connection: every phase meets every cause.
#include "client/state/link_end.hpp"

#include <gtest/gtest.h>

#include <array>
#include <string>

namespace sluice::client::detail::link_end_test {
namespace {

constexpr auto causes = static_cast<unsigned>(end_cause::orphaned) + 1;
constexpr auto phases = static_cast<unsigned>(phase::ended) + 1;

std::string text_of(end_plan const& plan)
{
    constexpr std::array unseen{"", " release", " release_and_drop", " skip_handler", " drop"};
    constexpr std::array pending{"",        " suspended", " stopped",     " closing",
                                 " failed", " freed",     " unsubscribed"};
    constexpr std::array detach{"", " when_idle", " close", " detach"};
    constexpr std::array link{"", " waits", " fails", " ends"};
    auto const name = [](auto const& names, auto value) {
        return std::string{names.at(static_cast<std::size_t>(value))};
    };
    auto const text = name(unseen, plan.unseen) + name(pending, plan.pending)
                      + name(detach, plan.detach) + (plan.overtakes ? "!" : "")
                      + name(link, plan.link);
    return text.empty() ? "-" : text.substr(1);
}

TEST(LinkEnd, EveryPhaseMeetsEveryCause)
{
    // Phases: opening, postponed (without an engine's link), open, recovering, closing, ended.
    using row = std::array<char const*, phases>;
    auto const always = [](char const* plan) { return row{plan, plan, plan, plan, plan, plan}; };
    constexpr auto orderly = "closing close waits";
    constexpr auto abrupt = "closing close! waits";
    constexpr auto withdrawn = "close! fails";
    std::array<row, causes> const rows{
        always("suspended"),
        always("release_and_drop stopped when_idle"),
        always("release_and_drop when_idle"),
        row{orderly, "ends", "release closing close waits", withdrawn, orderly, "-"},
        row{abrupt, "ends", abrupt, withdrawn, abrupt, "-"},
        row{"closing", "closing", "release closing", "closing", "closing", "closing"},
        always("closing"),
        row{withdrawn, "ends", withdrawn, withdrawn, withdrawn, "-"},
        row{withdrawn, "ends", withdrawn, withdrawn, withdrawn, "-"},
        always("skip_handler"),
        always("failed"),
        always("freed"),
        always("drop unsubscribed")};
    for (unsigned cause = 0; cause < causes; ++cause)
        for (unsigned at = 0; at < phases; ++at) {
            end_facts link{.phase = static_cast<phase>(at), .is_receiver = true};
            link.has_engine_link = link.phase != phase::postponed;
            EXPECT_EQ(text_of(plan_end(static_cast<end_cause>(cause), link, {})), rows[cause][at])
                << "cause " << cause << ", phase " << at;
        }
}

TEST(LinkEnd, ASessionEndDetachesAReceiverOnlyToProtectItsMessages)
{
    end_facts link{.phase = phase::open, .is_receiver = true, .has_engine_link = true};
    peer_profile const counts_failures{.fails_prefetch_without_detach = true};
    auto const plan = [&](peer_profile const& peer) {
        return text_of(plan_end(end_cause::session_end, link, peer));
    };
    EXPECT_EQ(plan(counts_failures), "release closing close waits");
    link.is_reserving = true;
    EXPECT_EQ(plan({}), "release closing close waits");
    link.is_durable = true;
    EXPECT_EQ(plan(counts_failures), "release closing detach waits");
}

TEST(LinkEnd, ASessionEndWaitsForAReceiversDetachWhereThePeerCouldHang)
{
    peer_profile const fragile{.fails_on_end_with_detach = true};
    end_facts const link{.phase = phase::open, .is_receiver = true, .has_engine_link = true};
    EXPECT_EQ(text_of(plan_end(end_cause::session_end, link, fragile)),
              "release closing close waits");
}

/// @returns the number of the promise that the plan breaks, or 0
int broken_promise(end_cause cause, end_facts const& link, peer_profile const& peer)
{
    using enum end_cause;
    auto const plan = plan_end(cause, link, peer);
    auto const closes = plan.detach == end_plan::frame::closing;
    auto const releases = plan.unseen == end_plan::messages::release;
    if (link.is_durable && closes && !link.unsubscribes)
        return 1;
    if ((closes || releases || plan.detach == end_plan::frame::non_closing)
        && !link.has_engine_link)
        return 2;
    auto const works = link.phase == phase::open && link.has_engine_link && !link.is_detached
                       && !link.reason_is_late;
    if (works && (cause == close || cause == session_end) && releases == link.is_server)
        return 3;
    auto const is_orderly = cause == close || cause == session_end;
    if ((is_orderly || cause == attach_given_up) && peer.fails_on_end_with_detach
        && link.is_receiver && link.phase == phase::recovering && link.awaits_attach
        && plan.detach != end_plan::frame::none && !plan.detach_awaits_attach)
        return 8;
    if (works && cause == session_end && peer.drops_frames_at_end
        && plan.link != end_plan::result::awaits_peer)
        return 5;
    if (plan.detach == end_plan::frame::non_closing && (!link.is_durable || link.unsubscribes))
        return 6;
    auto const must_stop = works && is_orderly && link.is_receiver && !link.is_server
                           && peer.fails_crossing_messages
                           && !(closes && (link.is_durable || link.is_dynamic));
    if (plan.awaits_stop ? !is_orderly || plan.detach != end_plan::frame::none : must_stop)
        return 7;
    auto const drops = plan.unseen == end_plan::messages::drop
                       || plan.unseen == end_plan::messages::release_and_drop;
    return drops && cause != stop && cause != last_handle && cause != orphaned ? 4 : 0;
}

TEST(LinkEnd, KeepsItsPromisesForAllFacts)
{
    for (unsigned cause = 0; cause < causes; ++cause)
        for (unsigned bits = 0; bits < phases << 15; ++bits) {
            auto const bit = [&](unsigned n) { return (bits >> n & 1) != 0; };
            end_facts link{static_cast<phase>(bits >> 15),
                           bit(0),
                           bit(1),
                           bit(2),
                           bit(3),
                           bit(4),
                           bit(5),
                           bit(6),
                           bit(7),
                           bit(8),
                           bit(11),
                           bit(12)};
            peer_profile peer{.fails_prefetch_without_detach = bit(9)};
            peer.drops_frames_at_end = bit(10);
            peer.fails_crossing_messages = bit(13);
            peer.fails_on_end_with_detach = link.awaits_attach = bit(14);
            ASSERT_EQ(broken_promise(static_cast<end_cause>(cause), link, peer), 0)
                << "cause " << cause << ", facts " << bits;
        }
}

}  // namespace
}  // namespace sluice::client::detail::link_end_test
