// The promises of move_plan and commit_plan, against generated brokers in virtual time.
#include "support/seed_range.hpp"
#include "tools/move/commit_plan.hpp"
#include "tools/move/move_plan.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <random>
#include <set>
#include <vector>

namespace sluice::tools::move_plan_test {
namespace {

using namespace std::chrono_literals;
using ms = std::chrono::milliseconds;
using kind = move_plan::action::kind;

constexpr std::size_t page = 40;  // what a browser sees

enum class counting : std::uint8_t { exact, browsed, none };

struct scenario {
    move_limits limits{};
    source_traits traits{};
    std::vector<std::size_t> sizes{};  // one for each message
    counting counts = counting::exact;
    bool identical = false;
    bool has_twins = false;  // the second half of the queue repeats the first
    bool loops = false;
    ms loop_delay{0};
    bool withholds = false;  // another consumer is the active one
    bool requeues_at_tail = false;
    std::optional<std::size_t> refused{};
    ms target_delay{0};
    ms pause_begin{0};
    ms pause_end{0};
    std::vector<std::size_t> cuts{};  // after this many deliveries
    ms notice_delay{0};               // until the broker notices a cut
    std::size_t produced = 0;         // the last messages, which arrive during the move
    ms produce_interval{0};
    ms round_trip{0};
};

class dice {
public:
    explicit dice(std::uint64_t seed) : engine_{seed} {}
    std::size_t below(std::size_t limit) { return static_cast<std::size_t>(engine_() % limit); }
    bool one_in(std::size_t n) { return below(n) == 0; }
    template <class T>
    T pick(std::initializer_list<T> all)
    {
        return all.begin()[below(all.size())];
    }

private:
    std::mt19937_64 engine_;
};

scenario generate(dice d)
{
    scenario s;
    s.sizes.resize(d.below(120));
    auto const large = d.pick({1u, 10u, 1000u});
    for (auto& size : s.sizes) size = d.one_in(large) ? d.below(40 << 20) : 100;
    s.limits.window = d.pick({1u, 7u, 2000u});
    if (d.one_in(3))
        s.limits.count = 1 + d.below(s.sizes.size() + 5);
    s.counts = d.pick({counting::exact, counting::exact, counting::browsed, counting::none});
    if (s.counts == counting::exact && d.one_in(3))
        s.limits.timeout = d.pick({100ms, 3000ms});
    s.limits.until_empty = !s.limits.timeout;
    s.traits = {.may_loop = s.counts == counting::browsed || d.one_in(2),
                .drains_early = d.one_in(3),
                .reconnects = d.one_in(2),
                .hold_time = 8s};
    s.round_trip = d.pick({0ms, 60ms, 400ms});
    s.identical = d.one_in(4);
    s.loops = s.traits.may_loop && s.counts != counting::none && s.limits.until_empty
              && !s.limits.count && d.one_in(3);
    s.withholds = s.counts == counting::exact && d.one_in(15);
    s.requeues_at_tail = d.one_in(3);
    if (d.one_in(8))
        s.refused = d.below(120);
    s.target_delay = d.pick({0ms, 50ms, 700ms});
    s.pause_begin = d.pick({0ms, 100ms, 1000ms});
    s.pause_end = s.pause_begin + d.pick({0ms, 2000ms});
    s.cuts.resize(s.traits.reconnects ? d.below(4) : 0);
    for (auto& cut : s.cuts) cut = 1 + d.below(s.sizes.size() + 1);
    s.notice_delay = d.pick({0ms, 6000ms});
    s.loop_delay = d.pick({0ms, 30ms, 900ms});
    // A cut duplicates messages, and loop_guard needs this hint to end a long loop of duplicates.
    s.traits.has_target_name = s.loops && (s.identical || d.one_in(2) || !s.cuts.empty());
    s.traits.may_route_back = s.counts == counting::browsed && s.loop_delay == 0ms && d.one_in(2);
    s.limits.doubles = !d.one_in(3);
    return s;
}

/// A source at the end of a line, a target, and the loop that drives the plan.
class world {
public:
    explicit world(scenario s) : s_{std::move(s)}, plan_{s_.limits, s_.traits, time()}
    {
        auto const backlog = s_.sizes.size() - s_.produced;
        for (std::size_t id = 0; id < backlog; ++id) ready_.push_back(id);
        ms due{0};
        for (auto id = backlog; id < s_.sizes.size(); ++id)
            events_.emplace(due += s_.produce_interval, [this, id] {
                ready_.push_back(id);
                dispatch();
            });
        while ((!plan_.verdict() || plan_.in_flight() != 0) && now_ < 30min) {
            advance();
            pass(10ms);
        }
        took_ = now_;
        pass(1min);
    }

    move_plan const& plan() const { return plan_; }
    ms took() const { return took_; }
    std::size_t stored() const { return target_.size(); }
    std::size_t deliveries() const { return sent_; }

private:
    using step = std::function<void()>;

    move_plan::time_point time() const { return move_plan::time_point{now_}; }
    std::uint64_t fingerprint(std::size_t id) const
    {
        return s_.identical ? 1 : (s_.has_twins ? id % (s_.sizes.size() / 2) : id) + 1;
    }
    bool is_paused(ms at) const { return at >= s_.pause_begin && at < s_.pause_end; }
    ms awake(ms at) const { return is_paused(at) ? s_.pause_end : at; }

    void pass(ms length)
    {
        auto const until = now_ + length;
        while (!events_.empty() && events_.begin()->first <= until) {
            auto const event = events_.extract(events_.begin());
            now_ = event.key();
            event.mapped()();
        }
        now_ = until;
    }

    /// A frame, which a cut loses.
    void carry(ms at, step const& what)
    {
        events_.emplace(at, [this, what, link = link_] {
            if (link == link_)
                what();
        });
    }
    void to_broker(step const& what) { carry(awake(now_ + s_.round_trip / 2), what); }
    void to_client(step const& what) { carry(now_ + s_.round_trip / 2, what); }

    void dispatch()
    {
        for (; credit_ != 0 && !ready_.empty() && !s_.withholds; --credit_, ++sent_) {
            held_.insert(ready_.front());
            to_client([this, id = ready_.front()] { inbox_.push_back(id); });
            ready_.pop_front();
        }
    }

    void grant(std::uint64_t more)
    {
        to_broker([this, more] {
            credit_ += more;
            dispatch();
        });
    }

    void cut()
    {
        ++link_;
        ++lost_links_;
        credit_ = 0;
        inbox_.clear();
        events_.emplace(now_ + s_.notice_delay, [this, held = std::exchange(held_, {})] {
            ready_.insert(s_.requeues_at_tail ? ready_.end() : ready_.begin(), held.begin(),
                          held.end());
            --lost_links_;
            dispatch();
        });
        is_connected_ = false;
        plan_.on_connection(false);
        plan_.on_source_lost(false, time());
        carry(now_ + 200ms, [this] {
            is_connected_ = true;
            plan_.on_connection(true);
            grant(requested_);
            if (is_asking_)
                ask();
        });
    }

    bool accept(std::size_t id, unsigned link)
    {
        EXPECT_TRUE(target_.contains(id)) << "message " << id << " is in neither queue";
        if (link == link_)
            to_broker([this, id] { held_.erase(held_.find(id)); });
        return link == link_;
    }

    void take(std::size_t id)
    {
        --requested_;
        is_asking_ = false;
        EXPECT_LT(bytes_, move_plan::bytes_max);
        EXPECT_LT(in_flight_++, s_.limits.window);
        bytes_ += s_.sizes[id];
        plan_.loops().on_taken(fingerprint(id));
        auto const ticket = plan_.on_delivery(s_.sizes[id], fingerprint(id), time());
        auto const on_outcome = [this, id, ticket, link = link_] {
            --in_flight_;
            bytes_ -= s_.sizes[id];
            auto const failure = id % 2 == 0 ? send_result::refused : send_result::unknown;
            if (id != s_.refused)
                target_.insert(id);
            plan_.on_outcome(ticket, id == s_.refused ? failure : send_result::stored, time(),
                             [&] { return accept(id, link); });
            if (s_.loops && id != s_.refused)
                events_.emplace(now_ + s_.loop_delay, [this, id] {
                    ready_.push_back(id);
                    dispatch();
                });
        };
        events_.emplace(now_ + s_.target_delay, on_outcome);
        if (std::ranges::count(s_.cuts, ticket.number) != 0)
            cut();
    }

    source_report browse() const
    {
        source_listing seen{.is_whole = ready_.size() < page};
        for (std::size_t i = 0; i < std::min(ready_.size(), page); ++i)
            seen.fingerprints.push_back(fingerprint(ready_[i]));
        return {.ready = seen.fingerprints.size(), .is_estimate = true, .listing = seen};
    }

    void inspect(bool must_count)
    {
        source_report report;
        auto const before = inbox_.size();
        pass(s_.round_trip / 2);
        if (s_.counts == counting::exact && is_paused(now_))
            report = {.answered = false, .ready = 0};
        else if (s_.counts == counting::exact)
            report = {.ready = ready_.size(), .other_consumers = lost_links_};
        else if (s_.counts == counting::browsed && must_count)
            report = browse();
        pass(s_.round_trip / 2);
        if (inbox_.size() != before)
            plan_.on_traffic(time());
        plan_.on_report(report, time());
    }

    /// As receive_unless_empty(): a message that is sent before the answer ends the call first.
    void ask()
    {
        auto const answer = [this, question = ++questions_] {
            if (question == questions_ && inbox_.empty() && std::exchange(is_asking_, false))
                plan_.on_empty(true);
        };
        if (is_connected_)
            carry(now_ + (s_.traits.drains_early ? 1100ms : 10ms),
                  [=, this] { to_broker([=, this] { to_client(answer); }); });
    }

    void advance()
    {
        while (plan_.can_take() && !inbox_.empty()) {
            auto const id = inbox_.front();
            inbox_.pop_front();
            take(id);
        }
        if (plan_.can_take() && !is_asking_ && plan_.begin_receive()) {
            is_asking_ = true;
            ask();
        }
        auto const action = plan_.next(time());
        requested_ += action.credit;
        if (action.what == kind::grant)
            grant(action.credit);
        else if (action.what != kind::none)
            inspect(action.what == kind::count);
    }

    scenario s_;
    ms now_{0};
    ms took_{0};
    move_plan plan_;
    std::multimap<ms, step> events_;
    std::deque<std::size_t> ready_;
    std::multiset<std::size_t> held_;
    std::deque<std::size_t> inbox_;
    std::set<std::size_t> target_;
    std::uint64_t credit_ = 0;
    std::size_t sent_ = 0;
    std::size_t in_flight_ = 0;
    std::size_t bytes_ = 0;
    std::uint64_t requested_ = 0;  // The receiver grants it again after a loss.
    unsigned questions_ = 0;
    unsigned link_ = 0;
    unsigned lost_links_ = 0;
    bool is_connected_ = true;
    bool is_asking_ = false;
};

/// Whether nothing in the scenario justifies a failure.
bool must_succeed(scenario const& s)
{
    auto const is_countable = !s.identical || s.cuts.empty();
    auto const hides_its_end =
        s.loops && s.counts == counting::browsed
        && (s.sizes.size() >= page || !s.cuts.empty() || s.traits.may_route_back);
    return !hides_its_end && !s.refused && !s.withholds && !s.limits.timeout
           && (!s.limits.count || (*s.limits.count <= s.sizes.size() && is_countable));
}

TEST(MovePlan, LosesNothingAndSucceedsOnlyWithEveryRequestedMessageInTheTarget)
{
    auto const seeds = test::seeds_from_environment(2000);
    std::set<move_verdict> seen;
    for (auto seed = seeds.first; seed < seeds.first + seeds.count && !HasFailure(); ++seed) {
        SCOPED_TRACE("SLUICE_SEED=" + std::to_string(seed));
        auto const s = generate(dice{seed});
        world const w{s};
        ASSERT_TRUE(w.plan().verdict()) << "it does not end";
        seen.insert(*w.plan().verdict());
        if (w.plan().verdict() == move_verdict::complete) {
            EXPECT_GE(w.stored(), s.limits.count.value_or(s.sizes.size()));
            EXPECT_FALSE(s.loops && s.traits.may_route_back && !s.sizes.empty());
        } else {
            EXPECT_FALSE(must_succeed(s)) << static_cast<int>(*w.plan().verdict());
        }
        if (w.plan().verdict() == move_verdict::too_few) {
            EXPECT_LT(w.stored(), s.limits.count);
        }
        if (s.limits.count && s.cuts.empty()) {
            EXPECT_LE(w.deliveries(), *s.limits.count);
        }
        if (s.loops && s.cuts.empty() && s.sizes.size() < page) {
            EXPECT_LE(w.deliveries(), (s.traits.may_route_back ? 3u : 1u) * s.sizes.size());
        }
        if (s.limits.doubles && !s.loops && s.cuts.empty()) {
            EXPECT_LE(w.deliveries(), 2 * w.stored() + 1);
        }
        if (!s.identical && !s.loops) {
            EXPECT_LE(w.plan().totals().moved, w.stored());
        }
    }
    EXPECT_TRUE(seeds.count < 1000 || seen.size() >= 7) << "too few kinds of ending occur";
}

TEST(MovePlan, WaitsForACutLinkWhateverMessagesComeMeanwhile)
{
    auto const seeds = test::seeds_from_environment(300);
    for (auto seed = seeds.first; seed < seeds.first + seeds.count && !HasFailure(); ++seed) {
        dice d{seed};
        auto const count = 2 * (2 + d.below(60));
        world const w{{.traits = {.reconnects = true, .hold_time = 8s},
                       .sizes = std::vector<std::size_t>(count, 100),
                       .counts = d.pick({counting::exact, counting::none}),
                       .has_twins = true,
                       .cuts = {1 + d.below(count)},
                       .notice_delay = 6s}};
        EXPECT_EQ(w.plan().verdict(), move_verdict::complete) << "SLUICE_SEED=" << seed;
        EXPECT_EQ(w.stored(), count) << "SLUICE_SEED=" << seed;
    }
}

TEST(MovePlan, CallsTheSourceShortOnlyIfNoIdenticalMessageCanMakeUpTheCount)
{
    auto const verdict_for = [](std::uint64_t count) {
        world const w{{.limits = {.count = count},
                       .traits = {.reconnects = true, .hold_time = 8s},
                       .sizes = std::vector<std::size_t>(30, 100),
                       .identical = true,
                       .cuts = {2}}};
        EXPECT_EQ(w.stored(), 30u);
        return w.plan().verdict();
    };
    EXPECT_EQ(verdict_for(30), move_verdict::count_unsure);
    EXPECT_EQ(verdict_for(31), move_verdict::too_few);
}

TEST(MovePlan, CountsOnlyTheExpiredMessagesThatTheTargetHasStored)
{
    move_plan plan{{}, {}, {}};
    for (auto const& [has_expired, result] : {std::pair{true, send_result::stored},
                                              {false, send_result::stored},
                                              {true, send_result::refused}}) {
        auto ticket = plan.on_delivery(1, 1, {});
        ticket.has_expired = has_expired;
        plan.on_outcome(ticket, result, {}, [] { return true; });
    }
    EXPECT_EQ(plan.totals().moved, 2u);
    EXPECT_EQ(plan.totals().expired, 1u);
}

TEST(MovePlan, DoesNotWaitForACutLinkOfATopic)
{
    world const w{{.traits = {.is_topic = true, .reconnects = true},
                   .sizes = std::vector<std::size_t>(10, 100),
                   .counts = counting::none,
                   .cuts = {5}}};
    EXPECT_EQ(w.plan().verdict(), move_verdict::complete);
    EXPECT_LT(w.took(), 5s);
}

TEST(MovePlan, DoesNotTakeAProducerOfIdenticalMessagesForARouteBack)
{
    for (std::uint64_t seed = 0; seed < 300; ++seed) {
        dice d{seed};
        auto const backlog = d.pick({1u, 2u, 30u, 100u});
        auto const produced = d.below(40);
        world const w{{.traits = {.may_loop = true, .may_route_back = true, .drains_early = true},
                       .sizes = std::vector<std::size_t>(backlog + produced, 100),
                       .counts = counting::browsed,
                       .identical = true,
                       .target_delay = d.pick({0ms, 700ms, 5000ms}),
                       .produced = produced,
                       .produce_interval = d.pick({10ms, 300ms, 700ms, 1500ms, 5000ms}),
                       .round_trip = d.pick({0ms, 60ms, 400ms})}};
        ASSERT_EQ(w.plan().verdict(), move_verdict::complete) << "seed " << seed;
        ASSERT_GE(w.stored(), backlog) << "seed " << seed;
    }
}

TEST(MovePlan, MovesAWindowInEachRoundTripAtAnyDistance)
{
    for (auto const distance : {60ms, 120ms, 600ms}) {
        scenario s{.sizes = std::vector<std::size_t>(20'000, 100), .round_trip = distance};
        constexpr int doublings = 10;  // until the target has earned the window
        EXPECT_EQ(world{s}.stored(), 20'000u);
        EXPECT_LT(world{s}.took(), (16 + doublings) * (distance + 20ms));
        s.limits.doubles = false;
        EXPECT_LT(world{s}.took(), 16 * (distance + 20ms));
    }
}

TEST(MovePlan, RequestsOnlyAsManyLargeMessagesAsFitTheByteLimit)
{
    world const w{{.limits = {.doubles = false, .count = 30},
                   .sizes = std::vector<std::size_t>(30, 10 << 20),
                   .refused = 1,
                   .target_delay = 5s}};
    EXPECT_EQ(w.deliveries(), 5u);
}

TEST(MovePlan, AFullTargetCostsOnlyOneMessageADeliveryAttempt)
{
    world const w{{.sizes = std::vector<std::size_t>(100, 1), .refused = 0, .target_delay = 1s}};
    EXPECT_EQ(w.deliveries(), 1u);
}

TEST(MovePlan, FailsIfTheSourceNeverAnswers)
{
    world const w{{.traits = {.may_loop = true}, .sizes = {1}, .pause_end = 1h}};
    EXPECT_EQ(w.plan().verdict(), move_verdict::source_unavailable);

    move_plan::time_point const start;
    move_plan plan{{}, {}, start};
    ASSERT_EQ(plan.next(start).what, kind::grant);
    ASSERT_TRUE(plan.begin_receive());
    plan.on_empty(false);
    EXPECT_EQ(plan.verdict(), move_verdict::drain_unanswered);
}

TEST(MovePlan, AnInterruptedFollowSucceedsUnlessAMessageInFlightFails)
{
    move_plan plan{{.until_empty = false}, {}, {}};
    auto const ticket = plan.on_delivery(1, 1, {});
    plan.on_interrupt();
    EXPECT_EQ(plan.verdict(), move_verdict::complete);
    plan.on_outcome(ticket, send_result::refused, {}, [] { return true; });
    EXPECT_EQ(plan.verdict(), move_verdict::failed);
}

TEST(MoveLoopGuard, DoesNotFinishWhileReturnedMessagesOvertakeAListedOne)
{
    loop_guard guard{loop_guard::rules{}};
    ASSERT_EQ(guard.on_listing({{1, 2}, true}).count, 2u);
    guard.on_taken(1);
    guard.on_taken(1);
    EXPECT_EQ(guard.on_listing({{1, 2}, true}).what, loop_guard::ruling::kind::unsure);
}

TEST(MoveLoopGuard, DoesNotFinishAtIdenticalMessagesThatAPageMayHaveHidden)
{
    loop_guard guard{loop_guard::rules{}};
    source_listing const twins{.fingerprints = {1, 1}, .is_whole = true, .may_be_cut = true};
    ASSERT_EQ(guard.on_listing(twins).count, 2u);
    guard.on_taken(1);
    guard.on_taken(1);
    EXPECT_EQ(guard.on_listing(twins).what, loop_guard::ruling::kind::unsure);
}

TEST(MoveLoopGuard, PassesAProducersDuplicateAndTakesWhatTheBrowserMissed)
{
    loop_guard guard{loop_guard::rules{}};
    auto const take = [&](source_listing const& listing) {
        auto const count = guard.on_listing(listing).count;
        for (std::size_t i = 0; i < count; ++i) guard.on_taken(listing.fingerprints[i]);
        return count;
    };
    EXPECT_EQ(take({{1, 2, 3}, false}), 3u);
    EXPECT_EQ(take({{3, 4}, true}), 2u);
    EXPECT_EQ(take({{5, 1, 6}, true}), 1u);
    EXPECT_EQ(guard.on_listing({{1, 6}, true}).what, loop_guard::ruling::kind::finished);
}

TEST(MoveCommitPlan, StopsAtTheFirstDuplicateAndNeverCallsAStoredMessageRefused)
{
    using ending = commit_plan::ending;
    dice d{test::test_seed()};
    for (int run = 0; run < 500; ++run) {
        auto const total = 1 + d.below(3000);
        auto const duplicate = d.below(total);
        auto const cut_at = d.below(12);
        commit_plan plan;
        std::size_t done = 0;
        std::size_t stored = 0;
        for (std::size_t attempt = 0;; ++attempt) {
            ASSERT_LT(attempt, 60u);
            auto const size = std::min(plan.batch_max(), total - done);
            auto const commits = stored == done && done + size <= duplicate;
            stored += commits ? size : 0;
            auto const how = attempt == cut_at ? ending::in_doubt
                             : commits         ? ending::committed
                                               : ending::rolled_back;
            done += how == ending::committed ? size : 0;
            if (!plan.on_end(size, how))
                break;
        }
        ASSERT_TRUE(done == stored ? done == duplicate
                                   : plan.result_of(stored - done - 1) == send_result::unknown);
    }
}

}  // namespace
}  // namespace sluice::tools::move_plan_test
