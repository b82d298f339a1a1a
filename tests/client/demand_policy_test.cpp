// The promises of demand_policy, on generated histories of a receiver without a connection.
#include "client/state/demand_policy.hpp"
#include "support/seed.hpp"

#include <gtest/gtest.h>

#include <array>
#include <deque>
#include <random>
#include <string>

namespace sluice::client::detail::demand_policy_test {
namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;

/// Applies the policy as the driver does, to random calls, arrivals and settlements.
class history {
public:
    explicit history(unsigned seed) : random_{seed} {}

    void step()
    {
        switch (draw(6)) {
        case 0: receive(); break;
        case 1: time_out(); break;
        case 2: settle(); break;
        default: transfer(); break;
        }
        for (; !calls_.empty() && buffered_ > 0
               && !demand_policy::keeps_gathering(waiting(), buffered_);
             calls_.pop_front())
            take(calls_.size() == 1 ? calls_.front().batch : 1);
        credit_ = policy_.credit(status_, {.awaited = demand_policy::messages_awaited(waiting()),
                                           .buffered = buffered_,
                                           .held = held(),
                                           .is_mid_delivery = partial_ > 0});
    }

    void check() const
    {
        EXPECT_LE(credit_ + held(), limit_) << "credit exceeds the room after" << steps_;
        std::size_t wanted = 0;
        for (auto const& c : calls_) wanted += c.batch;
        wanted = std::max<std::size_t>(wanted, status_.has_open_request ? 1 : 0);
        auto const coming = credit_ + buffered_ + partial_;
        EXPECT_TRUE(status_.keeps_window || credit_ == 0 || coming <= wanted)
            << "it prefetches after" << steps_;
        EXPECT_TRUE(calls_.size() < 2 || buffered_ == 0) << "a call is held up after" << steps_;
        EXPECT_TRUE(coming >= calls_.size() || credit_ + held() == limit_)
            << "nothing is requested for a call after" << steps_;
        EXPECT_TRUE(is_presettled_ || !status_.keeps_window) << "locks age after" << steps_;
    }

private:
    struct call {
        std::size_t batch = 1;
        std::size_t gathers = 1;
        milliseconds timeout{};
    };

    std::uint32_t draw(std::uint32_t bound)
    {
        return static_cast<std::uint32_t>(random_() % bound);
    }
    std::uint32_t held() const { return buffered_ + partial_ + in_hand_; }
    demand_policy::waiting_calls waiting() const
    {
        return {calls_.size(), calls_.empty() ? 1 : calls_.front().gathers};
    }
    void take(std::size_t batch)
    {
        auto const count = static_cast<std::uint32_t>(std::min<std::size_t>(batch, buffered_));
        buffered_ -= count;
        in_hand_ += is_presettled_ ? 0 : count;
    }
    void receive()
    {
        std::size_t const batch = draw(2) == 0 ? 1 : 2 + draw(15);
        auto const timeout = std::array{0ms, 150ms, 5'000ms}[draw(3)];
        steps_ +=
            " receive(" + std::to_string(batch) + ", " + std::to_string(timeout.count()) + ")";
        if (calls_.empty() && buffered_ > 0 && !policy_.opens_window(status_, batch))
            return take(batch);
        auto const plan = policy_.plan_wait(status_, batch, timeout, calls_.empty());
        status_.keeps_window = status_.keeps_window || plan.opens_window;
        calls_.push_back({batch, plan.gathers, timeout});
    }
    void time_out()
    {
        if (calls_.empty())
            return;
        auto const index = draw(static_cast<std::uint32_t>(calls_.size()));
        steps_ += " timeout(" + std::to_string(index) + ")";
        auto const ended = calls_[index];
        calls_.erase(calls_.begin() + index);
        if (ended.gathers > 1)
            calls_.push_back({ended.batch, 1, ended.timeout});
        else
            status_.has_open_request = demand_policy::leaves_request_open(ended.timeout);
    }
    void settle()
    {
        if (in_hand_ == 0)
            return;
        steps_ += " settle";
        --in_hand_;
    }
    void transfer()
    {
        if (partial_ == 0 && credit_ == 0)
            return;
        partial_ = draw(3) == 0 ? 1 : 0;
        steps_ += partial_ > 0 ? " frame" : " message";
        if (partial_ > 0)
            return;
        ++buffered_;
        status_.has_open_request = false;
    }

    std::mt19937 random_;
    std::uint32_t limit_ = 1 + draw(12);
    bool is_presettled_ = draw(2) == 0;
    demand_policy policy_{limit_, 50ms, is_presettled_};
    demand_status status_;
    std::deque<call> calls_;
    std::uint32_t credit_ = 0;
    std::uint32_t partial_ = 0;
    std::uint32_t buffered_ = 0;
    std::uint32_t in_hand_ = 0;
    std::string steps_ =
        " open(" + std::to_string(limit_) + (is_presettled_ ? ", presettled)" : ")");
};

TEST(DemandPolicy, KeepsItsPromisesInGeneratedHistories)
{
    for (unsigned run = 0; run < 2'000 && !HasFailure(); ++run) {
        history receiver{test::test_seed() + run};
        for (int step = 0; step < 60 && !HasFailure(); ++step) {
            receiver.step();
            receiver.check();
        }
    }
}

TEST(DemandPolicy, APollWaitsForThePeersAnswerUnlessItsMessageIsRequested)
{
    auto const poll = [](milliseconds round_trip, demand_status status) {
        return demand_policy{11, round_trip, false}.plan_wait(status, 1, 0ms, true).time;
    };
    for (auto const round_trip : {0ms, 1ms, 100ms, 400ms, 900ms, 60'000ms}) {
        auto const waits = poll(round_trip, {});
        EXPECT_GE(waits, std::clamp(2 * round_trip, 100ms, 1'000ms)) << round_trip.count();
        EXPECT_LE(waits, 1s) << round_trip.count();
    }
    EXPECT_EQ(poll(100ms, {.has_open_request = true}), 0ms);
    EXPECT_EQ(poll(100ms, {.is_on = false}), 0ms);
    EXPECT_TRUE(demand_policy::leaves_request_open(999ms));
    EXPECT_FALSE(demand_policy::leaves_request_open(1s));
}

TEST(DemandPolicy, OnlyTheFirstPresettledBatchWaitsForItsWindow)
{
    demand_policy const policy{11, 100ms, true};
    auto const first = policy.plan_wait({}, 3, 5s, true);
    EXPECT_TRUE(first.opens_window);
    EXPECT_EQ(first.gathers, 11U);
    EXPECT_GT(first.time, 100ms);
    EXPECT_LE(first.time, 1s);
    EXPECT_EQ(first.time + policy.time_after_gathering(5s), 5s);
    EXPECT_EQ(policy.plan_wait({.keeps_window = true}, 3, 5s, true).gathers, 1U);
    EXPECT_EQ(policy.credit({.keeps_window = true}, {}), 11U);
    EXPECT_EQ(policy.credit({.keeps_window = true}, {.has_waiting_frames = true}), 0U);
}

TEST(DemandPolicy, AnEndHandsOutOnlyMessagesThatCannotGoBack)
{
    EXPECT_TRUE(demand_policy(11, 50ms, true).hands_out_at_end(1));
    EXPECT_FALSE(demand_policy(11, 50ms, true).hands_out_at_end(0));
    EXPECT_FALSE(demand_policy(11, 50ms, false).hands_out_at_end(1));
}

}  // namespace
}  // namespace sluice::client::detail::demand_policy_test
