// What a receiver's counters and a consumer's status say about a retry_queue.
#pragma once

#include "client/retries/retry_queue.hpp"

namespace sluice::client::detail {

inline std::optional<message_slot> oldest_failed(retry_queue const& of) noexcept
{
    auto const& failed = of.held().failed();
    return failed.empty() ? std::nullopt : std::optional{failed.first()};
}

/// From when a limit or a failed message makes it stalled, unless an event comes first.
inline clock_time stalls_at(retry_queue const& of) noexcept
{
    if (of.is_full())
        return {};
    auto const& failed = of.held().failed();
    return failed.empty() ? never_due : failed.first_time() + of.rules().retry_for;
}

struct retry_status {
    std::size_t retrying = 0;
    std::size_t set_aside = 0;  ///< `retry_for` has passed since their first failure
    std::size_t waiting_for_group = 0;
    bool is_stalled = false;
};

/// It looks at every slot.
inline retry_status status_of(retry_queue const& of, clock_time now) noexcept
{
    using enum held_messages::stage;
    auto const retry_for = of.rules().retry_for;
    retry_status out{.is_stalled = now >= stalls_at(of)};
    for (message_slot message = 0; message < of.held().end_slot(); ++message) {
        auto const at = of.held().stage_of(message);
        auto const& past = of.history(message);
        if (of.is_running(message) && now - past.first_try > retry_for)
            out.is_stalled = true;
        if (at == behind || at == ready)
            ++out.waiting_for_group;
        else if (at == pausing || at == retrying || (at == awaited && past.failures > 0))
            ++(now - past.first_failure >= retry_for ? out.set_aside : out.retrying);
    }
    return out;
}

}  // namespace sluice::client::detail
