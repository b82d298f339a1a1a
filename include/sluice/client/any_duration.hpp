// The type of every timeout parameter.
#pragma once

#include <sluice/export.hpp>
#include <sluice/net/never.hpp>

#include <chrono>
#include <ratio>
#include <type_traits>

namespace sluice::client {

namespace detail {
[[noreturn]] SLUICE_EXPORT void throw_duration_is_nan();
}

/// Milliseconds that any std::chrono::duration converts to, such as `1.5s` or `deadline - now()`.
///
/// A fraction is rounded away from zero, so a wait is never shorter than requested, and only zero
/// becomes zero, which selects a default in some calls. A hundred years or more become no_timeout.
class any_duration : public std::chrono::milliseconds {
public:
    constexpr any_duration() noexcept : duration{0} {}

    /// @throws boost::system::system_error with error::invalid_argument if `time` is not a number
    template <class Rep, class Period>
    // NOLINTNEXTLINE(google-explicit-constructor): as between durations
    constexpr any_duration(std::chrono::duration<Rep, Period> const& time) : duration{rounded(time)}
    {
    }

    /// For a type that stands for milliseconds, such as a std::atomic of them.
    template <class Time>
        requires std::is_convertible_v<Time const&, std::chrono::milliseconds>
    constexpr any_duration(Time const& time)  // NOLINT(google-explicit-constructor): as above
        : duration{rounded<rep, period>(time)}
    {
    }

private:
    template <class Rep, class Period>
    static constexpr rep rounded(std::chrono::duration<Rep, Period> time)
    {
        // A wider type would turn the error in a value such as 0.1s into a further millisecond.
        using real = std::conditional_t<std::is_floating_point_v<Rep>, Rep, long double>;
        auto const exact = std::chrono::duration<real, std::milli>{time}.count();
        constexpr auto limit = static_cast<real>(net::never.count());
        if (exact >= limit)
            return (max)().count();
        if (exact <= -limit)
            return -net::never.count();
        if (!(exact < limit))
            detail::throw_duration_is_nan();
        auto const whole = static_cast<rep>(exact);
        if (static_cast<real>(whole) < exact)
            return whole + 1;
        return static_cast<real>(whole) > exact ? whole - 1 : whole;
    }
};

}  // namespace sluice::client
