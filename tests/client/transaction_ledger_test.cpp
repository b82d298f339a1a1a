// A session's transactions without a connection, against a coordinator that reuses ids.
#include "client/state/transaction_ledger.hpp"
#include "support/seed.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <utility>

namespace sluice::client::detail::transaction_ledger_test {
namespace {

/// Runs random events, and checks the promises after each.
class model {
public:
    explicit model(unsigned seed) : random_{seed} {}

    void step()
    {
        auto& t = slots_.at(below(slots_.size()));
        if (!ledger_.contains(t.key))
            begin(t);
        else if (below(8) == 0)
            lose(t);
        else if (t.pending == control_message::none)
            discharge(t);
        else if (below(3) == 0)
            give_up(t);
        else
            t.is_written ? answer(t) : write(t);
    }

private:
    struct slot {
        transaction_ledger::key key = 0;
        control_message call = control_message::none;  // that has no report yet
        control_message pending = control_message::none;
        bool is_written = false;
        std::optional<bytes> id{};  // while it is open at the peer
        std::vector<bytes> strays{};
        bool is_begun = false;
        bool has_committed = false;
        bool is_called_rolled_back = false;
        int awaited_conclusions = 0;
    };

    std::size_t below(std::size_t limit) { return random_() % limit; }

    void begin(slot& t)
    {
        EXPECT_EQ(t.call, control_message::none) << "promise 1";
        EXPECT_FALSE(t.is_called_rolled_back && t.has_committed) << "promise 2";
        EXPECT_FALSE(t.id) << "promise 3";
        EXPECT_EQ(t.awaited_conclusions, 0);
        t = {.key = ledger_.begin(),
             .call = control_message::declare,
             .pending = control_message::declare};
    }
    void discharge(slot& t)
    {
        t.call = below(2) == 0 ? control_message::commit : control_message::rollback;
        t.awaited_conclusions = 1;
        carry_out(t, ledger_.discharge(t.key, t.call == control_message::commit));
    }
    void give_up(slot& t)
    {
        carry_out(
            t, ledger_.give_up(t.key, {.is_timeout = below(2) == 0, .is_written = t.is_written}));
        EXPECT_EQ(t.call, control_message::none) << "promise 1";
    }
    void lose(slot& t)
    {
        if (!t.id)
            return;
        auto const id = *std::exchange(t.id, std::nullopt);
        EXPECT_EQ(ledger_.lose(t.key) == id, t.is_begun);
        ledger_.on_id_lost(id);
        for (auto& other : slots_)
            if (other.pending == control_message::declare)
                other.strays.push_back(id);
        if (t.pending != control_message::none)
            carry_out(t, ledger_.on_answer(t.key, control_answer::unsent));
    }
    void write(slot& t)
    {
        t.is_written = true;
        if (t.pending == control_message::declare)
            return;
        EXPECT_TRUE(std::exchange(t.id, std::nullopt)) << "promise 3";
        t.has_committed = t.pending == control_message::commit && below(4) != 0;
    }
    void answer(slot& t)
    {
        if (below(5) == 0)
            return carry_out(t, ledger_.on_answer(t.key, control_answer::unknown));
        if (t.pending != control_message::declare) {
            auto const is_done = t.has_committed || t.pending == control_message::rollback;
            return carry_out(t, ledger_.on_answer(t.key, is_done ? control_answer::done
                                                                 : control_answer::refused));
        }
        bytes id(1);
        while (std::ranges::count(slots_, std::optional{id}, &slot::id) > 0) id.emplace_back();
        t.id = id;
        t.pending = control_message::none;
        auto const action = ledger_.on_declared(t.key, id);
        t.is_begun = action.reports == transaction_report::success;
        EXPECT_EQ(t.is_begun, std::ranges::count(std::exchange(t.strays, {}), id) == 0
                                  && t.call != control_message::none)
            << "promise 4";
        carry_out(t, action);
    }
    void carry_out(slot& t, transaction_action const& action)
    {
        if (action.withdraws) {
            EXPECT_FALSE(t.is_written);
            return carry_out(t, ledger_.on_answer(t.key, control_answer::unsent));
        }
        if (action.sends != control_message::none) {
            t.pending = action.sends;
            t.is_written = false;
        }
        t.awaited_conclusions -= action.concludes ? 1 : 0;
        EXPECT_TRUE(t.has_committed || action.concludes != true);
        if (action.reports == transaction_report::none)
            return;
        auto const call = std::exchange(t.call, control_message::none);
        EXPECT_NE(call, control_message::none) << "promise 1";
        EXPECT_TRUE(t.has_committed || call != control_message::commit
                    || action.reports != transaction_report::success)
            << "promise 2";
        t.is_called_rolled_back = action.reports == transaction_report::rolled_back;
    }

    std::mt19937 random_;
    std::vector<slot> slots_ = std::vector<slot>(4);
    transaction_ledger ledger_;
};

TEST(TransactionLedger, KeepsItsPromisesOnGeneratedEvents)
{
    model world{test::test_seed()};
    for (int step = 0; step < 50'000 && !HasFailure(); ++step) world.step();
}

}  // namespace
}  // namespace sluice::client::detail::transaction_ledger_test
