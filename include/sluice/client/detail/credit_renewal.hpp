// When the free places of a prefetch become credit.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

namespace sluice::client::detail {

/// The part of a prefetch that has to be free before it is worth a flow.
enum class renewal_step : std::uint8_t { any, quarter, half, all_credit };

/// The client's only rules for the time of a renewal. The engine renews a fixed prefetch by halves.
struct credit_renewal {
    /// The fewest outcomes in one write that take new credit with them.
    static constexpr std::uint32_t early_outcomes_min = 32;

    bool miscounts_in_flight = false;    ///< the peer sends too much if credit changes meanwhile
    bool miscounts_small_steps = false;  ///< it reserves messages for steps of less than half
    bool is_costly = false;              ///< it syncs its disk at each flow

    /// For an owner that must not get more messages than it has requested.
    renewal_step exact_step() const noexcept
    {
        return miscounts_in_flight ? renewal_step::all_credit : renewal_step::half;
    }
    /// After a commit or rollback, so that the next batch does not wait for credit.
    renewal_step step_after_batch(bool has_credit) const noexcept
    {
        return miscounts_small_steps && has_credit ? renewal_step::half : renewal_step::any;
    }
    /// With renewals by halves, a fast consumer and its peer would take turns. So a write that
    /// settles an eighth of the prefetch carries a flow at once.
    bool is_early_due(std::uint32_t outcomes, std::uint32_t prefetch) const noexcept
    {
        return !miscounts_in_flight && !is_costly
               && outcomes >= (std::max)(early_outcomes_min, prefetch / 8);
    }
    /// A loop that settles quickly writes after this many outcomes, so that the peer refills one
    /// half of the prefetch while the loop works on the other.
    static std::uint32_t outcomes_per_write(std::uint32_t prefetch) noexcept
    {
        return prefetch / 2;
    }
    /// The same for handlers, if that many are worth a write of their own; else 0.
    std::uint32_t handlers_per_write(std::uint32_t prefetch) const noexcept
    {
        auto const half = outcomes_per_write(prefetch);
        return is_costly || half < early_outcomes_min ? 0 : half;
    }
};

/// A prefetch whose owner says itself which deliveries still count. It grants manual credit, which
/// the receiver keeps exact across losses, aborted deliveries and checks for an empty source.
///
/// Promises, tested in tests/client/credit_ledger_test.cpp:
///  1. After a renewal, the requested and the counted messages together fit the target.
///  2. No more messages are requested than remain.
///  3. If no message is requested or counts, a target that is not 0 gets credit.
class owned_prefetch {
public:
    struct need {
        std::uint64_t target = 0;
        std::uint64_t counted = 0;             ///< messages that have arrived and still count
        std::uint64_t remaining = UINT64_MAX;  ///< how many more the owner wants in all
    };

    /// @returns the credit to add
    std::uint32_t renew(need now, renewal_step step) noexcept
    {
        auto const free = now.target - (std::min)(now.target, now.counted + requested_);
        auto const parts = step == renewal_step::half ? 2U : 4U;
        if (step == renewal_step::all_credit
                ? requested_ != 0
                : step != renewal_step::any && free * parts < now.target)
            return 0;
        auto const wanted = now.remaining - (std::min<std::uint64_t>)(now.remaining, requested_);
        auto const more = static_cast<std::uint32_t>(
            (std::min<std::uint64_t>)({free, wanted, credit_max - requested_}));
        requested_ += more;
        return more;
    }
    void on_arrival() noexcept { requested_ -= requested_ > 0 ? 1 : 0; }
    /// The peer has no credit any more. @returns whether some was unused
    bool on_drained() noexcept { return std::exchange(requested_, 0) > 0; }
    /// How many messages have credit, and have not reached the owner.
    std::uint32_t requested() const noexcept { return requested_; }

private:
    static constexpr std::uint32_t credit_max = 0x7fff'ffff;  // as in the engine

    std::uint32_t requested_ = 0;
};

}  // namespace sluice::client::detail
