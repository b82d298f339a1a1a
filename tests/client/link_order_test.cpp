// The order of receivers without a connection, against a model that searches every member.
#include "client/state/link_order.hpp"
#include "client/state/member_list.hpp"
#include "client/state/open_patience.hpp"
#include "client/state/receiver_stage.hpp"
#include "support/seed.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <random>

namespace sluice::client::detail::link_order_test {
namespace {

order_request receiver_on(order_id id, std::string const& source, std::string const& name)
{
    return {.id = id,
            .needs = {{wait_reason::name, name}, {wait_reason::source, source}},
            .holds = {{wait_reason::name, name}}};
}

TEST(LinkOrder, EveryStageMeetsEveryKindOfSuccessor)
{
    struct successor {
        order_request request;
        std::string waits;  // while the first is open, stopping, detaching and silent
    };
    auto impatient = receiver_on({2, 2, 2}, "q", "a");
    impatient.is_patient = false;
    for (auto const& [request, waits] :
         {successor{receiver_on({1, 1, 2}, "q", "b"), "-w--"},
          successor{receiver_on({2, 2, 2}, "q", "b"), "-ww-"},
          successor{receiver_on({1, 1, 2}, "r", "a"), "-www"},
          successor{receiver_on({2, 2, 2}, "r", "a"), "-ww-"},
          successor{receiver_on({1, 1, 2}, "r", "b"), "----"}, successor{impatient, "----"}}) {
        std::string seen;
        for (auto const stage : {order_stage::open, order_stage::stopping, order_stage::detaching,
                                 order_stage::silent}) {
            link_order order;
            order.ask(receiver_on({1, 1, 1}, "q", "a"));
            order.add_key({1, 1, 1}, {wait_reason::source, "q"}, true);
            std::ignore = order.set_stage({1, 1, 1}, stage);
            seen += order.ask(request).waits_for == wait_reason::none ? '-' : 'w';
        }
        EXPECT_EQ(seen, waits);
    }
}

TEST(LinkOrder, ASendPassesAWaitingReceiverOnlyIfItsSourceKeepsTheMessage)
{
    for (auto const keeps : {false, true}) {
        link_order order;
        order.ask(receiver_on({1, 1, 1}, "q", "a"));
        order.add_key({1, 1, 1}, {wait_reason::source, "q"}, keeps);
        order.announce_end({.connection = 1});
        EXPECT_EQ(order.ask(receiver_on({1, 1, 2}, "q", "a")).holds_sends, !keeps);
        EXPECT_TRUE(order.ask(receiver_on({1, 1, 3}, "other", "a")).holds_sends);
    }
}

TEST(LinkOrder, AReceiversStageFollowsItsObstacleUntilItsStopBegins)
{
    // One letter for each obstacle: open, stopping, detaching, quiet (silent) or committing.
    auto const stages = [](stop_state stop, bool has_written_detach) {
        using enum end_obstacle;
        std::string letters;
        for (auto const obstacle : {application, peer, overdue_peer, discharge, held_commit})
            letters += "osdqc"[static_cast<int>(stage_of(stop, obstacle, has_written_detach))];
        return letters;
    };
    for (auto const is_written : {false, true}) {
        EXPECT_EQ(stages(stop_state::running, is_written), "osqsc");
        EXPECT_EQ(stages(stop_state::awaiting_echo, is_written), "sssss");
        EXPECT_EQ(stages(stop_state::finishing_delivery, is_written), "sssss");
        EXPECT_EQ(stages(stop_state::stopped, is_written), is_written ? "ddddd" : "sssss");
        EXPECT_EQ(stages(stop_state::silent, is_written), "qqqqq");
    }
}

/// Runs random events, and checks the promises after each.
class model {
public:
    explicit model(unsigned seed) : random_{seed} {}

    void step()
    {
        auto& link = links_.at(below(links_.size()));
        if (!link.request)
            open(link, static_cast<std::uintptr_t>(&link - links_.data()) + 1);
        else if (below(4) == 0)
            end(link);
        else if (below(4) == 0)
            announce({link.request->id.connection, below(2) * link.request->id.session});
        else if (link.stage)
            resume(order_.set_stage(link.request->id,
                                    *(link.stage = static_cast<order_stage>(below(5)))));
        for (auto const& each : links_)
            if (each.request && !each.stage) {
                EXPECT_TRUE(is_blocked(each, each.reason)) << "promise 3";
                EXPECT_FALSE(each.holds_sends && each.request->blocks_commit
                             && is_blocked(each, each.reason, order_stage::committing))
                    << "promise 4";
            }
    }
    void finish()
    {
        for (auto& link : links_)
            if (link.request)
                end(link);
        EXPECT_TRUE(order_.empty());
    }

private:
    struct receiver final : order_member {
        void wake() override {}

        std::optional<order_request> request;
        std::optional<order_stage> stage;  // none while it waits
        wait_reason reason = wait_reason::none;
        bool holds_sends = false;
    };

    std::size_t below(std::size_t limit) { return random_() % limit; }

    bool is_blocked(receiver const& asker, wait_reason kind,
                    std::optional<order_stage> by = {}) const
    {
        auto const& asked = *asker.request;
        std::size_t const key = kind == wait_reason::name ? 0 : 1;
        return std::ranges::any_of(links_, [&](receiver const& other) {
            if (&other == &asker || other.stage.value_or(order_stage::open) == order_stage::open
                || other.request->needs[key] != asked.needs[key] || (by && other.stage != by))
                return false;
            if (other.stage == order_stage::committing && kind == wait_reason::source)
                return asked.is_patient && !asked.blocks_commit;
            if (other.request->id.connection == asked.id.connection)
                return kind == wait_reason::name || other.stage == order_stage::stopping;
            auto const would_steal = asked.is_exclusive && kind == wait_reason::name;
            return other.stage == order_stage::silent ? asked.is_patient && would_steal
                                                      : asked.is_patient || would_steal;
        });
    }
    void open(receiver& link, std::uintptr_t number)
    {
        auto const session = below(6);
        link.request = receiver_on({session / 2 + 1, session + 1, number}, std::to_string(below(2)),
                                   std::to_string(below(4)));
        link.request->owner = std::shared_ptr<order_member>{alive_, &link};
        link.request->is_exclusive = below(2) == 0;
        link.request->is_patient = below(4) != 0;
        link.request->blocks_commit = below(3) == 0;
        ask(link);
    }
    void ask(receiver& link)
    {
        auto const verdict = order_.ask(*link.request);
        if (auto const displaced = std::static_pointer_cast<receiver>(verdict.displaced.lock())) {
            EXPECT_TRUE(is_rival(link, *displaced));
            displaced->stage = order_stage::stopping;
        }
        link.reason = verdict.waits_for;
        link.holds_sends = verdict.holds_sends;
        if (verdict.waits_for != wait_reason::none)
            return;
        EXPECT_FALSE(is_blocked(link, wait_reason::name) || is_blocked(link, wait_reason::source))
            << "promise 1";
        for (auto const& other : links_) {
            EXPECT_FALSE(is_rival(link, other)) << "promise 2";
        }
        link.stage = order_stage::open;
        order_.add_key(link.request->id, link.request->needs[1], true);
    }
    static bool is_rival(receiver const& asker, receiver const& other)
    {
        return other.stage == order_stage::open && asker.request->is_exclusive
               && other.request->is_exclusive && other.request->holds == asker.request->holds
               && other.request->id.session != asker.request->id.session;
    }
    void announce(order_id scope)
    {
        order_.announce_end(scope);
        for (auto& link : links_)
            if (link.stage == order_stage::open && link.request->id.connection == scope.connection
                && (scope.session == 0 || link.request->id.session == scope.session))
                link.stage = order_stage::stopping;
    }
    void end(receiver& link)
    {
        auto const id = link.request->id;
        link = {};
        resume(order_.remove(id));
    }
    void resume(link_order::woken const& woken)
    {
        for (auto const& each : woken) ask(links_.at(each.id.link - 1));
    }

    std::mt19937 random_;
    std::shared_ptr<int> alive_ = std::make_shared<int>();
    std::vector<receiver> links_ = std::vector<receiver>(8);
    link_order order_;
};

TEST(LinkOrder, KeepsItsPromisesOnGeneratedEvents)
{
    for (unsigned run = 0; run < 200 && !HasFailure(); ++run) {
        SCOPED_TRACE(run);
        model world{test::test_seed() * 1'000 + run};
        for (int step = 0; step < 100; ++step) world.step();
        world.finish();
    }
}

TEST(OpenPatience, LeavesEachCallHalfOfItsTimeAndRisksNoBacklog)
{
    std::mt19937 random{test::test_seed()};
    auto const any_time = [&] { return clock_time{2 * (random() % 5'000)}; };
    for (int run = 0; run < 1'000; ++run) {
        auto const is_exclusive = run % 3 == 0;
        auto const timeout = any_time();
        open_patience patience;
        std::vector<clock_time> limits{timeout / 2};
        for (clock_time now{0}; now < timeout; now += any_time()) {
            patience.on_wait(now, timeout, is_exclusive);
            ASSERT_EQ(patience.due(), is_exclusive ? timeout / 2 : std::ranges::min(limits));
            auto const allowed = any_time();
            patience.on_send_held(now, run % 5 == 0 ? clock_time::max() : now + allowed);
            if (run % 5 != 0)
                limits.push_back(now + allowed / 2);
            limits.push_back(now + open_patience::send_wait_max);
        }
    }
}

TEST(MemberList, AskingAfterEachRemovalVisitsEachMemberAFewTimes)
{
    struct member {
        bool delays = false;
        list_place<member> place{};
    };
    constexpr std::size_t count = 1'000;
    member_list<member> list;
    for (std::size_t i = 0; i < count; ++i)
        list.add(std::make_shared<member>(member{.delays = i >= count / 2}));
    std::size_t visits = 0;
    auto const delays = [&](member const& m) {
        ++visits;
        return m.delays;
    };
    for (auto const& each : list.snapshot())
        if (each->delays) {
            EXPECT_TRUE(list.any(delays));
            list.remove(*each);
        }
    EXPECT_FALSE(list.any(delays));
    EXPECT_EQ(list.size(), count / 2);
    EXPECT_LE(visits, 2 * count);
}

}  // namespace
}  // namespace sluice::client::detail::link_order_test
