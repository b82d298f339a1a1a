// When a move within a broker stops: its state machines, on generated queues in use.
#include "support/seed_range.hpp"
#include "tools/messages/browse_check.hpp"
#include "tools/messages/rewind_check.hpp"
#include "tools/move/loop_guard.hpp"

#include <gtest/gtest.h>

#include <array>
#include <deque>
#include <map>
#include <random>
#include <set>

namespace sluice::tools::queue_in_use_test {
namespace {

using namespace std::chrono_literals;
using span = std::chrono::microseconds;
using kind = loop_guard::ruling::kind;

constexpr std::uint32_t window = 256;
constexpr std::uint32_t round_credit = 2500;

struct scenario {
    std::size_t backlog = 0;
    std::uint32_t frames = 1;  // of a message of the backlog
    bool identical = false;
    bool drains_early = false;  // as Artemis; otherwise a drain ends at the window, as on Broker-J
    bool overtakes = false;     // the producer has a higher priority
    span interval{0};           // of the producer
    span round_trip{0};
    span send_time{0};  // that the target needs for a message
};

scenario generate(std::mt19937_64& random)
{
    auto const pick = [&](std::initializer_list<unsigned> all) {
        return all.begin()[random() % all.size()];
    };
    auto const backlog_max = pick({3, 100, 100, 3000});
    return {.backlog = static_cast<std::size_t>(random() % backlog_max),
            .frames = pick({1, 1, 7, 300}),
            .identical = random() % 3 == 0,
            .drains_early = random() % 2 == 0,
            .overtakes = random() % 2 == 0,
            .interval = 1ms * pick({30, 100, 300, 5000}),
            .round_trip = 1ms * pick({1, 20, 200}),
            .send_time = 1ms * pick({0, 0, 5, 40})};
}

/// A queue of two priorities with a producer that never stops, in virtual time.
class world {
public:
    explicit world(std::uint64_t seed) : random_{seed}, s_{generate(random_)}, left_{s_.backlog}
    {
        for (std::size_t n = 0; n < s_.backlog; ++n)
            queue_[1].push_back({s_.identical ? 0 : ++ids_, s_.frames, true});
    }

    scenario const& given() const { return s_; }
    std::size_t left() const { return left_; }
    std::uint64_t cuts() const { return cuts_; }

    /// @returns `take` if the move does not end
    kind move()
    {
        loop_guard guard{{.drains_early = s_.drains_early}};
        for (int listings = 0; listings < 40; ++listings) {
            auto const ruling = guard.on_listing(list());
            if (ruling.what != kind::take)
                return ruling.what;
            pass(s_.round_trip);
            for (auto n = std::max<std::uint64_t>(ruling.count, 1); n != 0; --n) {
                while (queue_[0].empty() && queue_[1].empty()) pass(s_.interval);
                auto& level = queue_[queue_[0].empty() ? 1 : 0];
                guard.on_taken(level.front().fingerprint);
                left_ -= level.front().is_backlog ? 1U : 0U;
                level.pop_front();
                pass(s_.send_time);
            }
        }
        return kind::take;
    }

private:
    struct entry {
        std::uint64_t fingerprint;
        std::uint32_t frames;
        bool is_backlog;
    };

    browse_check::time_point time() const { return browse_check::time_point{now_}; }

    void pass(span length)
    {
        for (now_ += length; produced_ + s_.interval <= now_; produced_ += s_.interval)
            queue_[s_.overtakes ? 0 : 1].push_back({s_.identical ? 1 : ++ids_, 1, false});
    }

    /// The broker's response to one drain. @returns the number of messages
    std::uint32_t answer(std::uint32_t credit)
    {
        pass(s_.round_trip);
        auto const before = total_;
        auto const room = window / 2 + random_() % (window / 2);
        std::uint32_t sent = 0;
        for (std::size_t level = 0; level < 2; ++level)
            while (cursor_[level] < queue_[level].size() && sent < credit
                   && (s_.drains_early ? total_.bytes - before.bytes < 65'536
                                       : total_.transfers - before.transfers < room)) {
                auto const& next = queue_[level][cursor_[level]++];
                if (level == 0 && !s_.drains_early)  // Broker-J's browser goes back.
                    cursor_[1] = 0;
                reached_ = std::max(reached_, cursor_[1]);
                seen_.fingerprints.push_back(next.fingerprint);
                rewinds_.on_message(level == 0 ? 9 : 4);
                total_.transfers += next.frames;
                total_.bytes += 100 + std::uint64_t{next.frames - 1} * 16'384;
                ++sent;
            }
        ++total_.flows;
        return sent;
    }

    void browse_round(browse_check& check, bool is_asleep)
    {
        check.begin_round(round_credit, total_, time());
        for (auto credit = round_credit; credit != 0;) {
            auto const sent = answer(is_asleep ? 0 : credit);
            if (check.on_traffic(total_, time()) && check.is_at_end())
                return;
            credit = s_.drains_early && sent != 0 ? credit - sent : 0;
        }
        pass(100ms);
        check.end_round(total_);
    }

    source_listing list()
    {
        browse_check check{{.drains_early = s_.drains_early, .window = window}};
        seen_ = {};
        cursor_ = {};
        reached_ = 0;
        rewinds_.begin_listing();
        auto const asleep = s_.drains_early ? random_() % 5 : 0;
        auto const confirm = [this](rewind_check::queue_start start) {
            return !s_.drains_early && start.messages <= queue_[0].size();
        };
        for (std::uint64_t round = 0; round < 100'000 && !check.is_at_end(); ++round) {
            browse_round(check, round < asleep);
            if (!check.is_near_end() && rewinds_.is_rewound(confirm))
                break;
        }
        seen_.is_whole = check.is_at_end();
        rewinds_.cut(seen_, confirm);
        EXPECT_LE(seen_.fingerprints.size() + seen_.allowance,
                  queue_[0].size() + queue_[1].size() + (cuts_ + 1) * rewind_check::allowance_step);
        cuts_ += seen_.allowance != 0 ? 1U : 0U;
        EXPECT_TRUE(seen_.is_whole || seen_.allowance != 0) << "the listing does not end";
        EXPECT_TRUE(!seen_.is_whole || reached_ >= left_)
            << "the listing misses part of the backlog";
        return seen_;
    }

    std::mt19937_64 random_;
    scenario s_;
    std::size_t left_;
    std::array<std::deque<entry>, 2> queue_;
    std::array<std::size_t, 2> cursor_{};
    std::size_t reached_ = 0;  // the furthest cursor_[1] of this listing
    rewind_check rewinds_;
    std::uint64_t cuts_ = 0;
    source_listing seen_;
    browse_check::traffic total_;
    std::uint64_t ids_ = 0;
    span now_{0};
    span produced_{0};
};

TEST(MoveFromAQueueInUse, EndsAndSucceedsOnlyWithTheWholeBacklog)
{
    auto const seeds = test::seeds_from_environment(400);
    unsigned long_backlogs = 0;
    unsigned overtaken = 0;
    unsigned rewound = 0;
    for (auto seed = seeds.first; seed < seeds.first + seeds.count && !HasFailure(); ++seed) {
        SCOPED_TRACE("SLUICE_SEED=" + std::to_string(seed));
        world w{seed};
        auto const& s = w.given();
        auto const end = w.move();
        ASSERT_NE(end, kind::take) << "the move does not end";
        if (end == kind::finished) {
            EXPECT_EQ(w.left(), 0U);
            long_backlogs += s.backlog * s.frames > window ? 1U : 0U;
            overtaken += s.overtakes ? 1U : 0U;
            rewound += w.cuts() != 0 ? 1U : 0U;
        } else {
            // A new message that equals a moved one looks like a loop.
            auto const has_cause = end == kind::unsure ? s.identical : s.interval < s.send_time;
            EXPECT_TRUE(s.overtakes && has_cause)
                << "it gives up with " << w.left() << " of " << s.backlog << " left";
        }
    }
    EXPECT_TRUE(HasFailure() || seeds.count < 400
                || (long_backlogs > 50 && overtaken > 50 && rewound > 5));
}

/// A queue whose browser shows only the first page, as on ActiveMQ Classic.
struct paged_queue {
    std::size_t page = 0;
    std::size_t backlog = 0;
    std::size_t per_listing = 0;  // messages that a producer adds while the move browses
    bool overtakes = false;       // they have a higher priority
    bool loops = false;           // each moved message comes back
    bool is_never_short = false;  // the producer refills the page before each listing

    std::deque<std::uint64_t> ready{};  // the backlog has the numbers below `backlog`
    std::map<std::uint64_t, unsigned> moves{};
    std::size_t listings = 0;

    /// @returns `take` if the move does not end
    kind move()
    {
        std::uint64_t ids = 0;
        while (ids < backlog) ready.push_back(ids++);
        loop_guard guard{{.drains_early = true}};
        std::set<std::uint64_t> previous;
        while (++listings < 6 * backlog + 10) {  // The move tries five times to get any further.
            while (is_never_short && ready.size() < page) ready.push_back(ids++);
            auto const length = static_cast<std::ptrdiff_t>(std::min(page, ready.size()));
            source_listing seen{.fingerprints = {ready.begin(), ready.begin() + length},
                                .is_whole = true};
            auto const is_old = [&](auto id) {
                return id < backlog && !moves.contains(id) && !previous.contains(id);
            };
            seen.has_old = listings > 2 && std::ranges::any_of(seen.fingerprints, is_old);
            previous = {seen.fingerprints.begin(), seen.fingerprints.end()};
            auto const ruling = guard.on_listing(seen);
            if (ruling.what != kind::take)
                return ruling.what;
            for (std::size_t n = 0; n < per_listing; ++n)
                ready.insert(overtakes ? ready.begin() : ready.end(), ids++);
            for (auto n = ruling.count; n != 0 && !ready.empty(); --n) {
                guard.on_taken(ready.front());
                ++moves[ready.front()];
                if (loops)
                    ready.push_back(ready.front());
                ready.pop_front();
            }
        }
        return kind::take;
    }
};

TEST(MoveFromAQueueInUse, TakesTheWholeBacklogAndEndsWhateverTheSizeOfAListing)
{
    auto const seeds = test::seeds_from_environment(400);
    unsigned multiples = 0;
    unsigned refilled = 0;
    unsigned never_short = 0;
    for (auto seed = seeds.first; seed < seeds.first + seeds.count && !HasFailure(); ++seed) {
        SCOPED_TRACE("SLUICE_SEED=" + std::to_string(seed));
        std::mt19937_64 random{seed};
        auto const pick = [&](std::initializer_list<std::size_t> all) {
            return all.begin()[random() % all.size()];
        };
        paged_queue q{.page = pick({1, 2, 7, 100, 199})};
        auto const pages = pick({0, 1, 2, 3, 6, 9, 30});
        q.backlog = pages * q.page + pick({0, 0, 1, q.page - 1});
        q.loops = random() % 4 == 0;
        q.per_listing = q.loops ? 0 : pick({0, 0, 1, 2, q.page, q.backlog % 300, 300, 1000});
        // Within two pages, nothing shows that the listings are cut, so the command only warns.
        q.overtakes = pages >= 2 && q.per_listing < q.page && random() % 2 == 0;
        q.is_never_short = !q.loops && random() % 2 == 0;
        ASSERT_EQ(q.move(), kind::finished);
        EXPECT_EQ(std::ranges::distance(q.moves.begin(), q.moves.lower_bound(q.backlog)),
                  static_cast<std::ptrdiff_t>(q.backlog));
        EXPECT_TRUE(std::ranges::all_of(q.moves, [](auto one) { return one.second == 1; }));
        if (q.backlog != 0 && !q.overtakes) {
            auto const taken = std::max<std::size_t>((q.backlog + q.page - 1) / q.page, 2);
            EXPECT_LE(q.listings, taken + 1);
            EXPECT_LE(q.moves.size(), taken * q.page);
        }
        multiples += pages > 2 && q.backlog % q.page == 0 ? 1U : 0U;
        refilled += pages != 0 && q.per_listing >= q.page ? 1U : 0U;
        never_short += q.is_never_short ? 1U : 0U;
    }
    EXPECT_TRUE(HasFailure() || seeds.count < 400
                || (multiples > 50 && refilled > 50 && never_short > 25));
}

TEST(MoveFromAQueueInUse, TakesNewMessagesOnceUnlessItHasACount)
{
    for (auto const has_count : {false, true}) {
        loop_guard guard{{.has_count = has_count}};
        for (auto const id : {1U, 2U}) {
            ASSERT_EQ(guard.on_listing({{id}, true}).count, 1U);
            guard.on_taken(id);
        }
        EXPECT_EQ(guard.on_listing({{3}, true}).what, has_count ? kind::take : kind::finished);
    }
}

}  // namespace
}  // namespace sluice::tools::queue_in_use_test
