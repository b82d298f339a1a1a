// A caller that has a connection on loan delays it by at most two periods, and any other not at
// all.
#include "schedules/scheduler.hpp"
#include "support/looping_caller.hpp"
#include "support/seed_range.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <iostream>
#include <string>
#include <thread>

namespace sluice::test::schedules::caller_loans_test {
namespace {

using namespace std::chrono_literals;

/// The hard case is a step that has to wait for the review which ends the loan.
void run_seeds(looping_caller::form loop)
{
    constexpr auto polls = 300us;
    auto const seeds = seeds_from_environment(100);
    std::uint64_t hard = 0;
    for (auto seed = seeds.first; seed - seeds.first < seeds.count; ++seed) {
        auto const result = run_schedule(~seed, [&]() -> std::string {
            run_at_full_speed();
            keep_exact_deadlines();
            return looping_caller{seed, loop, {idle_time, 2ms + polls}}.run() > polls ? "hard" : "";
        });
        if (result.faults == "hard")
            ++hard;
        else
            EXPECT_EQ(result.faults, "") << "SLUICE_SEED=" << seed << " replays this";
    }
    std::cout << hard << " of " << seeds.count << " waited for a review\n";
    EXPECT_GE(hard, seeds.count / 100);
}

TEST(ScheduledCallerLoans, EndAfterALoopOfReceives) { run_seeds(looping_caller::form::receives); }

TEST(ScheduledCallerLoans, EndAfterALoopOfReads) { run_seeds(looping_caller::form::reads); }

std::string make_slow_calls()
{
    constexpr unsigned count = 300;
    keep_exact_deadlines();
    node::node broker;
    std::ignore = broker.listen("127.0.0.1", 0);
    client::container container;
    auto const connection = container.connect(broker.url());
    client::send_pipeline const pipeline{connection.open_sender("jobs"), {.messages_max = 4}};
    auto const has_depth = [&](unsigned expected, std::chrono::microseconds after) {
        std::this_thread::sleep_for(after);
        return broker.read("jobs")->length == expected;
    };
    for (unsigned i = 1; i <= count; ++i) {  // The first ones fill the window.
        pipeline.push(message{bytes(40'000)});
        if (i > 4 && !has_depth(i, 200us))
            return "a push was held back";
    }
    auto const from = connection.open_receiver("jobs");
    for (unsigned i = 1; i <= count; ++i) {
        from.receive().accept();
        if (!has_depth(count - i, 20us))
            return "an accept was held back";
    }
    connection.close();
    return "";
}

TEST(ScheduledCallerLoans, DoNotDelayASlowerLoop)
{
    EXPECT_EQ(run_without_preemption(make_slow_calls).faults, "");
}

}  // namespace
}  // namespace sluice::test::schedules::caller_loans_test
