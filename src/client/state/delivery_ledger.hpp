// Holds a receiver's deliveries until they are settled or can no longer be.
#pragma once

#include "client/state/sequence_map.hpp"

#include <cstdlib>

namespace sluice::client::detail {

enum class delivery_status : std::uint8_t {
    held,           ///< with the engine, without an outcome
    answered,       ///< with the engine; its outcome waits for the sender's settlement
    away,           ///< its link was lost, and the peer may resume it [2.6.13]
    away_answered,  ///< the same, with an outcome to repeat
    stale,          ///< the peer has forgotten it
    settled,
};

enum class delivery_event : std::uint8_t { answered, lost, resumed, forgotten, settled };

constexpr bool is_away(delivery_status status) noexcept
{
    return status == delivery_status::away || status == delivery_status::away_answered;
}
constexpr bool has_outcome(delivery_status status) noexcept
{
    return status == delivery_status::answered || status == delivery_status::away_answered;
}

constexpr delivery_status after(delivery_status now, delivery_event event) noexcept
{
    using enum delivery_status;
    if (now == stale || now == settled)
        return now;
    switch (event) {
    case delivery_event::answered: return is_away(now) ? away_answered : answered;
    case delivery_event::lost: return has_outcome(now) ? away_answered : away;
    case delivery_event::resumed: return has_outcome(now) ? answered : held;
    case delivery_event::forgotten: return stale;
    case delivery_event::settled: return settled;
    }
    std::abort();
}

/// @tparam Ref a shared reference to a delivery
template <class Ref>
class delivery_ledger {
public:
    using key = std::uint64_t;

    bool empty() const noexcept { return entries_.empty(); }
    std::size_t size() const noexcept { return entries_.size(); }
    key end_key() const noexcept { return entries_.end_key(); }

    key add(Ref delivery)
    {
        entries_.append(std::move(delivery));
        return entries_.end_key() - 1;
    }
    /// @returns an empty reference for one that is stale or settled
    Ref find(key id)
    {
        auto const* const found = entries_.find(id);
        return found ? found->delivery : Ref{};
    }
    /// A delivery that the ledger no longer holds counts as settled.
    delivery_status status(key id) noexcept
    {
        auto const* const found = entries_.find(id);
        return found ? found->status : delivery_status::settled;
    }
    bool all_have_outcomes()
    {
        auto all = true;
        entries_.for_each([&](entry const& e) { all = all && has_outcome(e.status); });
        return all;
    }
    delivery_status apply(key id, delivery_event event) noexcept
    {
        auto* const found = entries_.find(id);
        if (!found)
            return delivery_status::settled;
        auto const next = found->status = after(found->status, event);
        if (next == delivery_status::stale || next == delivery_status::settled)
            entries_.take(id);
        return next;
    }
    /// As the event `settled`. @pre the ledger holds it, and the caller has another reference
    void remove(key id) noexcept { entries_.erase(id); }
    /// Calls `f(Ref const&)` with a copy of each reference, so `f` may remove it.
    template <class F>
    void for_each(F f)
    {
        entries_.for_each([&](entry const& e) {
            if (Ref const copy = e.delivery)
                f(copy);
        });
    }

private:
    struct entry {
        Ref delivery{};
        delivery_status status = delivery_status::held;
    };
    sequence_map<entry> entries_;
};

}  // namespace sluice::client::detail
