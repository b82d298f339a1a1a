// The dispatcher's promises, with every combination of a few faults at every point of a run; and
// its state machines under every short sequence of events.
#include "dispatch/outage_model.hpp"

#include <gtest/gtest.h>

#include <array>
#include <random>

namespace sluice::test::outages {
namespace {

constexpr int fault_kinds = static_cast<int>(fault::count_);
constexpr int steps_max = 2'000;

struct injection {
    int step = 0;
    int kind = 0;
};
using plan = std::vector<injection>;

/// @returns the number of steps; 0 if a fault was impossible and `strict` is set
int play(situation is, plan const& faults, bool strict)
{
    constexpr std::array names{"cut",       "restore",  "deadline",      "refusal",
                               "exception", "rollback", "register again"};
    outage_model model{is};
    std::string story;
    auto next = faults.begin();
    auto steps = 0;
    do {
        for (; next != faults.end() && next->step == steps; ++next) {
            if (model.inject(static_cast<fault>(next->kind)))
                story.append(names.at(static_cast<std::size_t>(next->kind)))
                    .append(" at ")
                    .append(std::to_string(steps))
                    .append("; ");
            else if (strict)
                return 0;
        }
    } while (++steps < steps_max && model.step());
    EXPECT_EQ(steps < steps_max ? model.verdict() : "it never ends", "")
        << story << "batch " << is.batch << ", fast network " << is.fast_network << ", local "
        << is.local;
    return steps;
}

/// Each cut is followed by a restoration: as a fault, or once nothing else can happen.
/// @returns the number of runs
int search(situation is, plan& faults)
{
    auto const steps = play(is, faults, true);
    auto runs = steps > 0 ? 1 : 0;
    // The second fault strikes during the recovery from the first.
    auto const end = faults.empty() ? steps : std::min(steps, faults.back().step + 12);
    for (auto at = faults.empty() ? 0 : faults.back().step; faults.size() < 2 && at < end; ++at)
        for (auto kind = 0; kind < fault_kinds && !testing::Test::HasFailure(); ++kind) {
            faults.push_back({at, kind});
            runs += search(is, faults);
            faults.pop_back();
        }
    return runs;
}

void expect_promises(situation is)
{
    std::mt19937 random{1};
    for (auto const batch : {1, 2})
        for (auto const fast_network : {false, true}) {
            is.batch = batch;
            is.fast_network = fast_network;
            plan faults;
            EXPECT_GT(search(is, faults), 500);
            for (auto run = 0; run < 200 && !testing::Test::HasFailure(); ++run) {
                faults.clear();
                for (auto at = 0; at < 100; at += static_cast<int>(random() % 6))
                    faults.push_back({at, static_cast<int>(random() % (run % 2 == 0 ? 7U : 6U))});
                play(is, faults, false);
            }
        }
}

TEST(DispatcherOutages, APeerThatForgetsLinks) { expect_promises({}); }
TEST(DispatcherOutages, APeerThatResumesLinks) { expect_promises({.resumes_links = true}); }
TEST(DispatcherOutages, APeerThatSendsAfterADrain) { expect_promises({.sends_after_drain = true}); }
TEST(DispatcherOutages, APeerThatDoesNotDrain) { expect_promises({.ignores_drain = true}); }
TEST(DispatcherOutages, ResumedLinksWithLocalRedelivery)
{
    expect_promises({.resumes_links = true, .local = true});
}
TEST(DispatcherOutages, KeptMessagesWaitForOneWhoseAcceptWasLost)
{
    expect_promises({.resumes_links = true, .local = true, .loses_accepts = true});
}
TEST(DispatcherOutages, ALastValueQueueWithLocalRedelivery)
{
    expect_promises({.sends_after_drain = true, .deletes_released = true, .local = true});
}
TEST(DispatcherOutages, AListenerThatAcceptsInTheTransaction)
{
    expect_promises({.sends_after_drain = true, .accepts_itself = true});
    expect_promises({.local = true, .accepts_itself = true});
    expect_promises({.deletes_released = true, .local = true, .accepts_itself = true});
}

TEST(DispatcherOutages, KeptMessagesWaitOnAPeerThatDoesNotDrain)
{
    expect_promises({.ignores_drain = true, .local = true, .accepts_itself = true});
}

TEST(LinkStop, BecomesQuietOnlyByAnAnswerOfItsOwn)
{
    using enum link_stop::state;
    constexpr int events = 10;
    time_point const deadline{std::chrono::seconds{1}};
    std::set<std::pair<link_stop::state, int>> met;
    for (auto sequence = 0; sequence < 10'000; ++sequence) {
        link_stop stop;
        for (auto rest = sequence, i = 0; i < 4; ++i, rest /= events) {
            auto const before = stop.at();
            auto const event = rest % events;
            auto const was_stopping = stop.is_stopping();
            auto is_due = before == quiet;
            met.emplace(before, event);
            switch (event) {
            case 0: stop.begin(deadline); break;
            case 1:
                stop.on_drain_end(stop.round(), true);
                is_due |= was_stopping;
                break;
            case 2: stop.on_drain_end(stop.round() - 1, true); break;
            case 3: stop.on_time(deadline, true); break;
            case 4:
                stop.on_time(deadline, false);
                is_due |= was_stopping;
                break;
            case 5:
                stop.on_echo();
                is_due |= before == awaiting_echo;
                break;
            case 6:
                ASSERT_EQ(stop.on_restored(deadline) == link_stop::action::drain, was_stopping);
                break;
            case 7: is_due &= !stop.ask_for_stand_in(); break;
            case 8:
                stop.on_stand_in(true);
                is_due |= before == awaiting_stand_in;
                break;
            default: stop.resume(); is_due = false;
            }
            ASSERT_EQ(stop.is_quiet(), is_due) << sequence;
        }
    }
    EXPECT_EQ(met.size(), 50U);
}

TEST(CurrentTransaction, ReportsSuccessOnlyForAConfirmedCommitOfAllItsWork)
{
    using ending = current_transaction::ending;
    constexpr int events = 8;
    std::set<std::pair<current_transaction::state, int>> met;
    for (auto sequence = 0; sequence < 1 << 18; ++sequence) {
        current_transaction t;
        auto has_work = false, lost_work = false, may_succeed = false, succeeded = true;
        for (auto rest = sequence, i = 0; i < 6; ++i, rest /= events) {
            auto const event = rest % events;
            auto const was_discharging = t.at() == current_transaction::state::discharging;
            if (sequence < 1 << 9)
                met.emplace(t.at(), event);
            switch (event) {
            case 0:
                t.on_use(false);
                has_work = true;
                break;
            case 1:
                lost_work |= has_work && t.is_open();
                t.on_lost(false);
                break;
            case 2: t.begin_declare(); break;
            case 3:
            case 4: t.on_declared(event == 3); break;
            case 5:
                t.on_discharged({});
                succeeded |= may_succeed;
                break;
            default:
                auto const is_sent =
                    t.begin_discharge(event == 6 ? ending::commit : ending::rollback);
                if (was_discharging)
                    break;
                may_succeed = is_sent && event == 6 && !lost_work;
                has_work = lost_work = succeeded = false;
            }
            ASSERT_EQ(!t.result(), succeeded) << sequence;
        }
    }
    EXPECT_EQ(met.size(), 40U);
}

TEST(RedeliveryOrder, KeepsWaitingWhileEverySecondDrainBringsTheNextMessage)
{
    std::array<item, 4> returned;
    item newer;
    redelivery_order order;
    for (std::size_t i = 0; i < returned.size(); ++i) order.note({.fingerprint = i, .arrival = i});
    order.begin(10);
    order.add(newer, 99);
    for (std::size_t i = 0; i < returned.size(); ++i) {
        order.on_source_empty();
        ASSERT_EQ(order.next(), nullptr) << i;
        order.add(returned[i], i);
        ASSERT_EQ(order.next(), &returned[i]) << i;
    }
    EXPECT_EQ(order.next(), &newer);
}

TEST(RedeliveryOrder, StopsWaitingForAMessageThatWentElsewhere)
{
    for (auto const is_source_empty : {false, true}) {
        std::array<item, 3> arrivals;
        redelivery_order order;
        order.note({.fingerprint = 5, .arrival = 0, .is_awaited = false});
        order.note({.fingerprint = 1, .arrival = 1});
        order.note({.fingerprint = 2, .arrival = 2});
        order.begin(2);
        order.add(arrivals[0], 3);
        order.add(arrivals[1], 2);
        order.on_source_empty();
        EXPECT_EQ(order.next(), nullptr);
        is_source_empty ? order.on_source_empty() : order.add(arrivals[2], 4);
        EXPECT_EQ(order.next(), &arrivals[1]);
        EXPECT_EQ(order.next(), &arrivals[0]);
    }
}

}  // namespace
}  // namespace sluice::test::outages
