// The size of a prefetch that is fixed or ramps.
#pragma once

#include <algorithm>
#include <cstdint>

namespace sluice::client::detail {

/// The prefetch of a receiver whose `credit_window` is unset.
inline constexpr std::uint32_t default_prefetch = 100;

/// A *ramp* is one more than the number of messages that the application has taken, until it
/// reaches default_prefetch. A short run thus returns about as many messages as it takes. With
/// faster growth, runs that collect ten messages would reach a delivery limit of 20.
class prefetch_size {
public:
    /// @param fixed 0 for no prefetch
    constexpr prefetch_size(std::uint32_t fixed) noexcept  // NOLINT(google-explicit-constructor)
        : target_{fixed}, target_max_{fixed}
    {
    }
    static constexpr prefetch_size ramp() noexcept
    {
        prefetch_size made{default_prefetch};
        made.target_ = 1;
        return made;
    }

    constexpr std::uint32_t target() const noexcept { return target_; }
    constexpr bool is_ramping() const noexcept { return target_ < target_max_; }
    constexpr void on_taken() noexcept { target_ += is_ramping() ? 1U : 0U; }

private:
    std::uint32_t target_;
    std::uint32_t target_max_;
};

}  // namespace sluice::client::detail
