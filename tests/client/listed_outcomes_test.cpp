// The outcomes that a sender lists, and what a rejection then means, without a connection.
#include "client/state/listed_outcomes.hpp"

#include <gtest/gtest.h>

#include <array>

namespace sluice::client::detail::listed_outcomes_test {
namespace {

constexpr peer_profile standard_peer{};
constexpr peer_profile detaching_peer{.rejects_only_if_listed = true};
constexpr auto mixed = sender_settle_mode::mixed;

bytes header_of(bool is_durable) { return encoded(sluice::header{.durable = is_durable}); }

/// The options with which the application, and not the client, decides the list.
std::array<sender_options, 4> own_choices()
{
    std::array<sender_options, 4> all{};
    all[0].source.outcomes = {"amqp:accepted:list"};
    all[1].source.default_outcome = encoded(released{});
    all[2].encoded_target = encoded(coordinator{});
    all[3].snd_settle_mode = sender_settle_mode::settled;
    return all;
}

TEST(ListedOutcomes, AreAllFourUnlessTheAddressNeedsTheRoom)
{
    auto const count = [](peer_profile const& peer, std::size_t frame_max) {
        return listed_outcomes{{}, false, peer}.source_for_attach({}, frame_max).outcomes.size();
    };
    EXPECT_EQ(count(standard_peer, 1'024), 4U);
    EXPECT_EQ(count(standard_peer, 1'023), 0U);
    EXPECT_EQ(count(detaching_peer, 512), 4U);
}

TEST(ListedOutcomes, ChangeNothingForAServerOrTheApplicationsOwnChoice)
{
    auto const expect_unchanged = [](sender_options const& asked, bool is_server) {
        listed_outcomes listed{asked, is_server, detaching_peer};
        EXPECT_EQ(listed.source_for_attach(asked.source, 4'096).outcomes, asked.source.outcomes);
        EXPECT_FALSE(listed.hides(mixed, true, {}));
    };
    expect_unchanged({}, true);
    for (auto const& asked : own_choices()) expect_unchanged(asked, false);
}

TEST(ListedOutcomes, GiveARejectionTheEffectsOfTheDetachThatItReplaces)
{
    using enum outcome_kind;
    for (auto const kind : {accepted, rejected, released, modified})
        for (auto const is_hidden : {false, true}) {
            listed_outcomes listed{{}, false, detaching_peer};
            auto const effects = listed.on_outcome(outcome{kind}, is_hidden, false);
            EXPECT_EQ(effects.dooms_transaction, kind != accepted);
            EXPECT_EQ(effects.refuses_link, kind == rejected && is_hidden);
        }
    listed_outcomes elsewhere{{}, false, standard_peer};
    EXPECT_TRUE(elsewhere.on_outcome(outcome{rejected}, false, false).dooms_transaction);
    EXPECT_FALSE(elsewhere.hides(mixed, true, {}));
}

TEST(ListedOutcomes, AreHiddenOnlyForAMessageThatMayBeDurable)
{
    listed_outcomes const listed{{}, false, detaching_peer};
    EXPECT_TRUE(listed.hides(mixed, false, header_of(true)));
    EXPECT_TRUE(listed.hides(mixed, true, {}));
    EXPECT_FALSE(listed.hides(mixed, false, header_of(false)));
    EXPECT_FALSE(listed.hides(sender_settle_mode::settled, false, header_of(true)));
}

TEST(ListedOutcomes, AreHiddenUntilThePeerHasStoredADurableMessageOnThisAttachment)
{
    outcome const stored{outcome_kind::accepted};
    listed_outcomes listed{{}, false, detaching_peer};
    auto const hides = [&] { return listed.hides(mixed, false, header_of(true)); };
    listed.on_outcome(stored, false, false);
    listed.on_outcome(stored, true, true);
    listed.on_outcome(outcome{outcome_kind::released}, true, false);
    EXPECT_TRUE(hides());
    listed.on_outcome(stored, true, false);
    EXPECT_FALSE(hides());
    listed.on_attached();
    EXPECT_TRUE(hides());
}

}  // namespace
}  // namespace sluice::client::detail::listed_outcomes_test
