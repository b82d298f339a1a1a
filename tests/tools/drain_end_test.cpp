// The promises of drain_end, against a generated broker that notices cuts late.
#include "support/seed_range.hpp"
#include "tools/common/drain_end.hpp"
#include "tools/messages/source_inspector.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace sluice::tools::drain_end_test {
namespace {

using namespace std::chrono_literals;
using time_point = drain_end::time_point;
using ruling = drain_end::ruling;

constexpr std::chrono::milliseconds hold_time = 10s;

/// A queue that a command drains again and again.
class drained_queue {
public:
    explicit drained_queue(std::uint64_t seed) : random_{seed} {}

    ruling step()
    {
        if (one_in(10))
            cut();
        if (one_in(12))
            trouble_until_ = now_ + up_to(8s);
        if (one_in(6)) {
            end_.on_message();
            troubled_since_.reset();
            has_delivered_ = true;
        }
        auto const held_at_drain = cut_links();
        now_ += up_to(2s);
        source_report report;
        if (counts_)
            report = {.ready = 0, .other_consumers = neighbours_ + cut_links()};
        if (now_ < trouble_until_ && one_in(2))
            report = {.answered = false};
        else if (now_ < trouble_until_)
            report.ready = 1;
        auto const may_be_owned = report.answered && end_.has_cut_links();
        auto const result = end_.on_report(report, now_);
        EXPECT_FALSE(result == ruling::empty && now_ < trouble_until_);
        if (now_ < trouble_until_ && !may_be_owned)
            check_troubled(result);
        else
            check_clean(result, held_at_drain);
        return result;
    }

private:
    bool one_in(unsigned n) { return random_() % n == 0; }
    std::chrono::milliseconds up_to(std::chrono::milliseconds most)
    {
        return std::chrono::milliseconds{random_() % static_cast<unsigned>(most.count())};
    }
    std::uint64_t cut_links() const
    {
        return static_cast<std::uint64_t>(
            std::ranges::count_if(link_ends_, [this](time_point end) { return end > now_; }));
    }

    void cut()
    {
        link_ends_.push_back(now_ + up_to(counts_ ? 3 * hold_time : hold_time));
        all_noticed_by_ = now_ + hold_time;
        end_.on_cut(now_);
        is_empty_due_ = false;
        if (std::exchange(has_delivered_, false))
            waits_since_.reset();
    }

    void check_troubled(ruling result)
    {
        troubled_since_ = troubled_since_.value_or(now_);
        EXPECT_EQ(result, now_ - *troubled_since_ > 3s ? ruling::withheld : ruling::drain_again);
    }

    void check_clean(ruling result, std::uint64_t held_at_drain)
    {
        troubled_since_.reset();
        EXPECT_NE(result, ruling::withheld);
        EXPECT_TRUE(result == ruling::empty ? held_at_drain == 0 : !is_empty_due_);
        auto const waited = now_ - waits_since_.value_or(now_);
        if (result == ruling::held_by_cut_link) {
            EXPECT_GT(waited, 2 * hold_time);
        } else if (result == ruling::await_requeue) {
            EXPECT_LE(waited, 2 * hold_time);
            waits_since_ = waits_since_.value_or(now_);
        } else {
            waits_since_.reset();
        }
        is_empty_due_ =
            is_empty_due_ || (counts_ ? neighbours_ + cut_links() == 0 : now_ >= all_noticed_by_);
    }

    std::mt19937_64 random_;
    bool counts_ = one_in(2);  // its consumers
    std::uint64_t neighbours_ = random_() % 2;
    drain_end end_{hold_time};
    time_point now_;
    std::vector<time_point> link_ends_;  // when the broker notices each cut
    time_point all_noticed_by_;
    time_point trouble_until_;  // It withholds messages, or does not answer.
    std::optional<time_point> troubled_since_;
    std::optional<time_point> waits_since_;
    bool is_empty_due_ = true;
    bool has_delivered_ = false;  // since the latest cut
};

TEST(DrainEnd, FindsAQueueEmptyOnlyIfNothingIsWithheldOrHeldByACutLink)
{
    auto const seeds = test::seeds_from_environment(500);
    std::set<ruling> seen;
    for (auto seed = seeds.first; seed < seeds.first + seeds.count && !HasFailure(); ++seed) {
        SCOPED_TRACE("SLUICE_SEED=" + std::to_string(seed));
        drained_queue queue{seed};
        for (int step = 0; step < 60; ++step) seen.insert(queue.step());
    }
    EXPECT_TRUE(seeds.count < 500 || seen.size() == 5) << "a ruling does not occur";
}

TEST(DrainEnd, WaitsForACutLinkThatIsTheOnlyActiveConsumer)
{
    drain_end end{hold_time};
    end.on_cut({});
    for (auto const waited : {0s, 4s, 8s})
        EXPECT_EQ(end.on_report({.ready = 5, .other_consumers = 1}, time_point{waited}),
                  ruling::await_requeue);
}

/// RabbitMQ 3 counts no consumers. It announces 60 s, and drops a silent client after 360 s.
TEST(DrainEnd, OutlastsACutLinkOfRabbitMQ3)
{
    client::remote_open broker;
    broker.product = "RabbitMQ";
    broker.version = "3.10.8";
    broker.idle_timeout = 60s;
    drain_end end{hold_time_of(broker)};
    end.on_cut({});
    EXPECT_EQ(end.on_report({}, time_point{360s}), ruling::await_requeue);
    EXPECT_EQ(end.on_report({}, time_point{370s}), ruling::drain_again);
    EXPECT_EQ(end.on_report({}, time_point{371s}), ruling::empty);
}

}  // namespace
}  // namespace sluice::tools::drain_end_test
