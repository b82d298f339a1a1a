// Decides whether a thread that makes blocking calls holds a connection's loan.
#pragma once

#include "client/state/connection_loan.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>

namespace sluice::client::detail {

/// One thread's loop of blocking receives and their outcomes, on one connection. The size of the
/// messages does not count, so that a loop which waits for a round trip in each step is never fast.
///
/// Promise: the thread holds a loan only after its own outcomes would have kept one for a period,
/// and only until the second review after that. So the outcomes of any other caller wake the I/O
/// thread, also while the connection is on loan.
class caller_loop {
public:
    using time_point = std::chrono::steady_clock::time_point;

    /// Adds an outcome. @param now is called only once for each connection_loan::commands_min
    /// @returns true if the loop has just shown that it is fast
    template <class Now>
    bool add(connection_loan const& loan, Now now) noexcept
    {
        if (&loan != loan_) [[unlikely]] {
            *this = {};
            loan_ = &loan;
        }
        if (++untimed_ < connection_loan::commands_min) [[likely]]
            return false;
        untimed_ = 0;
        auto const before = std::exchange(timed_at_, now());
        if (!before || *timed_at_ - *before > connection_loan::period)
            return false;
        holds_until_ = loan.reviews() + 2;
        return true;
    }
    bool holds(connection_loan const& loan) const noexcept
    {
        return &loan == loan_ && loan.reviews() < holds_until_ && loan.is_on();
    }

    /// @returns how many outcomes wait now
    unsigned defer() noexcept { return ++deferred_; }
    unsigned take_deferred() noexcept { return std::exchange(deferred_, 0); }

private:
    /// The loan of the latest outcome's connection, only to compare. Another one resets all.
    connection_loan const* loan_ = nullptr;
    /// When the loop last completed a batch of connection_loan::commands_min outcomes.
    std::optional<time_point> timed_at_;
    /// The value of connection_loan::reviews() at which this thread stops holding the loan.
    std::uint64_t holds_until_ = 0;
    /// How many outcomes were added since timed_at_.
    unsigned untimed_ = 0;
    /// How many outcomes were deferred since take_deferred().
    unsigned deferred_ = 0;
};

}  // namespace sluice::client::detail
