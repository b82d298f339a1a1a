// The invariants of credit_ledger in every bounded state, and the promises of owned_prefetch.
#include "client/state/credit_ledger.hpp"
#include "support/seed_range.hpp"

#include <gtest/gtest.h>

#include <functional>
#include <random>
#include <string>
#include <vector>

namespace sluice::client::detail::credit_ledger_test {
namespace {

using kind = credit_order::kind;
constexpr std::uint32_t total = 3;

enum class credit_kind : std::uint8_t { manual, target, steered };

/// A ledger between an application, which knows what it is owed, and a link that has messages
/// whenever it has credit.
struct world {
    explicit world(credit_kind how)
        : ledger{how == credit_kind::target ? 2U : 0U},
          mode{how},
          target{how == credit_kind::target ? 2U : 0U},
          owed{how == credit_kind::steered ? total : 0}
    {
        if (how == credit_kind::steered)
            ledger.steer_within(total);
        attach();
    }

    credit_ledger::link_counts counts() const { return {credit, partial}; }
    std::uint32_t held() const { return partial + unread + unseen; }
    void renew() { credit = window > 0 ? window - std::min(window, partial + unread) : credit; }
    void write(credit_order order)
    {
        if (order.what == kind::none)
            return;
        EXPECT_TRUE(is_attached);
        window = order.what == kind::window ? order.value : 0;
        credit = order.what == kind::add ? credit + order.value : order.value;
        renew();
    }
    /// Credit that is written during a drain goes back with the rest.
    void write_outside_drain(credit_order order)
    {
        EXPECT_TRUE(!drain || order.what == kind::none);
        write(order);
    }
    void attach()
    {
        is_attached = true;
        write(ledger.on_attached(0, 0));
    }
    void request(credit_order order)
    {
        // Other requests depend on the credit that is left, of which the application knows nothing.
        is_exact = order.what == kind::set ? !drain && is_attached && partial == 0
                                           : is_exact && mode == credit_kind::manual && !drain;
        owed = order.what == kind::set ? order.value + unread + unseen : owed + order.value;
        mode = order.what == kind::window ? credit_kind::target : credit_kind::manual;
        target = order.what == kind::window ? order.value : 0;
        is_off = false;
        write_outside_drain(ledger.on_request(order));
    }
    void begin_drain(drain_purpose purpose)
    {
        EXPECT_EQ(ledger.on_drain(purpose, counts()), is_attached);
        drain = purpose;
        window = 0;
        is_off = is_off || purpose != drain_purpose::check;
        is_exact = is_exact && (purpose == drain_purpose::check || mode == credit_kind::steered);
    }
    void end_drain(bool is_answered)
    {
        credit = is_answered ? 0 : credit;
        drain.reset();
        write(ledger.on_drain_end(counts(), is_answered));
    }
    void lose()
    {
        auto left = credit + std::exchange(partial, 0);
        if (drain == drain_purpose::check) {
            drain.reset();
            left = credit_order{kind::set, left}.then(ledger.on_drain_end({left}, false)).value;
        }
        fetch_credit = drain == drain_purpose::fetch ? left : 0;
        is_attached = false;
        credit = window = 0;
        ledger.on_lost(left);
        write(ledger.on_discarded(std::exchange(unread, 0)));
        for (; unseen > 0; --unseen) {
            auto was = exemption::unseen;
            ledger.exempt(was, exemption::none);
            write(ledger.on_discarded(1));
        }
    }
    void arrive()
    {
        partial = 0;
        ++unread;
        ledger.on_arrival();
    }

    void check() const
    {
        auto const flows = is_attached && !drain;
        if (flows && is_exact && mode == credit_kind::manual) {
            EXPECT_EQ(credit + held(), owed) << "invariant 1";
        }
        if (flows && mode == credit_kind::steered) {
            auto greedy = *this;
            greedy.write(greedy.ledger.steer(100, credit));
            EXPECT_EQ(greedy.credit + held(), owed) << "invariant 2";
        }
        if (flows && mode == credit_kind::target) {
            EXPECT_EQ(window, is_off ? 0 : target) << "invariant 3";
        }
        if (is_attached && drain == drain_purpose::fetch) {
            EXPECT_GE(credit, fetch_credit) << "invariant 4";
        }
        if (window > 0 && credit > 0) {
            EXPECT_LE(credit + held(), window + unseen_max) << "invariant 5";
        }
        EXPECT_EQ(ledger.exempted(), unseen);
    }

    static constexpr std::uint32_t unseen_max = 1;

    credit_ledger ledger;
    // The application.
    credit_kind mode;
    std::uint32_t target;
    std::uint32_t owed;  // messages that it has yet to take
    bool is_exact = true;
    bool is_off = false;
    std::optional<drain_purpose> drain;
    std::uint32_t fetch_credit = 0;  // that a loss has interrupted
    // The link.
    bool is_attached = false;
    std::uint32_t credit = 0;
    std::uint32_t window = 0;
    std::uint32_t partial = 0;
    std::uint32_t unread = 0;
    std::uint32_t unseen = 0;  // unread and exempt
};

struct step {
    char const* name;
    std::function<bool(world const&)> is_possible;
    std::function<void(world&)> take;
};

std::vector<step> steps()
{
    using enum drain_purpose;
    auto const always = [](world const&) { return true; };
    auto const flows = [](world const& w) { return w.is_attached && !w.drain; };
    auto const steers = [=](world const& w) { return flows(w) && w.mode == credit_kind::steered; };
    auto const can_drain = [](world const& w) { return !w.drain || w.drain == check; };
    auto const has_unread = [](world const& w) { return w.unread > 0; };
    return {
        {"add", always, [](world& w) { w.request({kind::add, 2}); }},
        {"set", always, [](world& w) { w.request({kind::set, 1}); }},
        {"window", always, [](world& w) { w.request({kind::window, 2}); }},
        {"steer", steers, [](world& w) { w.write(w.ledger.steer(2, w.credit)); }},
        {"lower", steers, [](world& w) { w.write(w.ledger.steer(0, w.credit)); }},
        {"check", [=](world const& w) { return flows(w) && w.credit + w.partial > 0; },
         [](world& w) { w.begin_drain(check); }},
        {"withdraw", can_drain, [](world& w) { w.begin_drain(withdraw); }},
        {"fetch", can_drain, [](world& w) { w.begin_drain(fetch); }},
        {"answer", [](world const& w) { return w.drain && w.is_attached && w.partial == 0; },
         [](world& w) { w.fetch_credit = 0, w.end_drain(true); }},
        {"give up", [](world const& w) { return w.drain.has_value(); },
         [](world& w) { w.fetch_credit = 0, w.end_drain(false); }},
        {"begin", [](world const& w) { return w.credit > 0 && w.partial == 0; },
         [](world& w) { --w.credit, w.partial = 1, w.fetch_credit = 0; }},
        {"arrive", [](world const& w) { return w.partial > 0; }, [](world& w) { w.arrive(); }},
        {"take", has_unread,
         [](world& w) {
             --w.unread, --w.owed;
             w.renew();
         }},
        {"discard", has_unread,
         [](world& w) {
             --w.unread;
             w.write_outside_drain(w.ledger.on_discarded(1));
             w.renew();
         }},
        {"exempt", has_unread,
         [](world& w) {
             auto was = exemption::none;
             w.ledger.allow_unseen(world::unseen_max);
             if (w.ledger.exempt(was, exemption::unseen))
                 --w.unread, ++w.unseen;
             w.renew();
         }},
        {"lose", [](world const& w) { return w.is_attached; }, [](world& w) { w.lose(); }},
        {"attach", [](world const& w) { return !w.is_attached; }, [](world& w) { w.attach(); }},
    };
}

/// @returns the number of states
std::size_t search(world const& from, std::vector<step> const& all, int depth, std::string& path)
{
    std::size_t states = 1;
    from.check();
    for (auto const& each : all) {
        if (depth == 0 || testing::Test::HasFailure() || !each.is_possible(from))
            continue;
        auto const length = path.size();
        auto next = from;
        path.append(each.name).append("; ");
        each.take(next);
        states += search(next, all, depth - 1, path);
        if (!testing::Test::HasFailure())
            path.resize(length);
    }
    return states;
}

TEST(CreditLedger, KeepsItsInvariantsAfterEverySequenceOfEvents)
{
    auto const all = steps();
    for (auto const how : {credit_kind::manual, credit_kind::target, credit_kind::steered})
        // With a message here and another on its way, few further steps reach the hard cases.
        for (auto const has_traffic : {false, true}) {
            world start{how};
            if (has_traffic) {
                start.write(how == credit_kind::steered ? start.ledger.steer(3, 0)
                                                        : credit_order{});
                if (how == credit_kind::manual)
                    start.request({kind::add, 3});
                start.credit -= 2;
                start.arrive();
                start.partial = 1;
            }
            std::string path;
            EXPECT_GT(search(start, all, 6, path), 10'000U);
            ASSERT_FALSE(HasFailure())
                << "kind " << static_cast<int>(how) << ", traffic " << has_traffic << ": " << path;
        }
}

credit_ledger attached(std::optional<std::uint32_t> window)
{
    credit_ledger made{window};
    made.on_attached(0, 0);
    return made;
}

TEST(CreditLedger, ACheckDoesNotRestoreTheCreditThatWasLentToACall)
{
    auto ledger = attached(0);
    ledger.lend();
    ledger.on_request({kind::add, 2});
    ledger.on_drain(drain_purpose::check, {.credit = 3});
    EXPECT_EQ(ledger.on_drain_end({}, true), (credit_order{kind::set, 2}));

    ledger.lend();
    ledger.on_request({kind::set, 4});
    ledger.on_drain(drain_purpose::check, {.credit = 4});
    EXPECT_EQ(ledger.on_drain_end({}, true), (credit_order{kind::set, 4}));
}

TEST(CreditLedger, AnAttachDoesNotRestoreTheCreditThatWasLentToACall)
{
    for (auto const added : {0U, 1U, 3U}) {
        auto ledger = attached(0);
        ledger.lend();
        ledger.on_request({kind::add, added});
        ledger.on_lost(1 + added);
        EXPECT_EQ(ledger.on_attached(0, 0).value, added);
    }
}

TEST(CreditLedger, AnAttachAddsTheCreditForResumedDeliveries)
{
    auto ledger = attached(0);
    ledger.on_lost(4);
    ledger.on_lost(0);
    EXPECT_EQ(ledger.on_attached(3, 0), (credit_order{kind::set, 7}));
    ledger.on_lost(4);
    ledger.stop();
    EXPECT_EQ(ledger.on_request({kind::add, 1}), credit_order{});
    EXPECT_EQ(ledger.on_attached(2, 0), (credit_order{kind::set, 2}));
}

TEST(CreditLedger, APrefetchFullOfPresettledMessagesWaitsUntilOneIsTaken)
{
    credit_ledger ledger{10};
    EXPECT_EQ(ledger.on_attached(0, 10), (credit_order{kind::set, 0}));
    EXPECT_EQ(ledger.on_taken(10), credit_order{});
    EXPECT_EQ(ledger.on_taken(9), (credit_order{kind::window, 10}));
    EXPECT_EQ(ledger.on_taken(8), credit_order{});
}

TEST(CreditLedger, ADrainOfADetachedLinkFetchesThePrefetchUnlessItIsTakenBack)
{
    credit_ledger ledger{10};
    ledger.on_drain(drain_purpose::fetch, {});
    auto taken_back = ledger;
    EXPECT_EQ(ledger.on_attached(0, 0), (credit_order{kind::set, 10}));

    taken_back.on_request({kind::set, 0});
    taken_back.on_drain_end({}, false);
    EXPECT_EQ(taken_back.on_attached(0, 0), credit_order{});
}

TEST(CreditLedger, CreditThatIsRequestedDuringADrainFollowsIt)
{
    auto ledger = attached(10);
    ledger.on_drain(drain_purpose::withdraw, {});
    ledger.on_request({kind::set, 0xffff'fffe});
    ledger.on_request({kind::add, 5});
    EXPECT_EQ(ledger.on_drain_end({}, true), (credit_order{kind::set, 0xffff'ffff}));
}

TEST(CreditLedger, EachExemptionHasItsOwnLimit)
{
    auto ledger = attached(10);
    auto const count_allowed = [&](exemption reason) {
        std::size_t count = 0;
        for (auto was = exemption::none; count < 100'000 && ledger.exempt(was, reason); ++count)
            was = exemption::none;
        return count;
    };
    EXPECT_EQ(count_allowed(exemption::unseen), 0U);
    EXPECT_EQ(count_allowed(exemption::kept), 1'024U);
    EXPECT_EQ(count_allowed(exemption::refused), 65'536U);
    EXPECT_EQ(count_allowed(exemption::retried), 65'536U);
    auto one = exemption::kept;
    EXPECT_FALSE(ledger.exempt(one, exemption::refused));
    EXPECT_TRUE(ledger.exempt(one, exemption::committing));
    EXPECT_EQ(count_allowed(exemption::kept), 1U);
}

TEST(OwnedPrefetch, RequestsWhatFitsAndRemainsAndNeverStalls)
{
    std::mt19937_64 random{test::test_seed()};
    for (auto run = 0; run < 2'000; ++run) {
        auto const step = static_cast<renewal_step>(random() % 4);
        owned_prefetch prefetch;
        owned_prefetch::need now{.remaining = 1 + random() % 40};
        for (std::uint64_t credit = 0; now.remaining > 0;) {
            now.target = random() % 4 == 0 ? random() % 12 : now.target;
            auto const more = prefetch.renew(now, step);
            credit += more;
            ASSERT_TRUE(more == 0 || credit + now.counted <= now.target);
            ASSERT_LE(credit, now.remaining);
            ASSERT_TRUE(credit > 0 || now.counted > 0 || now.target == 0);
            if (credit > 0 && random() % 2 == 0) {
                prefetch.on_arrival();
                --credit, --now.remaining, ++now.counted;
            } else if (now.counted > 0) {
                --now.counted;
            }
        }
    }
}

}  // namespace
}  // namespace sluice::client::detail::credit_ledger_test
