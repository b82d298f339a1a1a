// Converts between the ticks of a time point and an instant, without rounding.
#pragma once

#include "codec/instant.hpp"

#include <sluice/client/detail/struct_field.hpp>

namespace sluice::detail::structs {

/// Nothing if the seconds overflow.
inline std::optional<instant> instant_of(std::int64_t ticks, time_unit unit) noexcept
{
    auto whole = ticks / unit.per_second;
    auto part = ticks % unit.per_second;
    if (part < 0) {
        --whole;
        part += unit.per_second;
    }
    instant out{.nanoseconds = part * (std::nano::den / unit.per_second)};
    if (__builtin_mul_overflow(whole, unit.seconds, &out.seconds))
        return std::nullopt;
    return out;
}

/// Nothing if `when` is not a whole number of units, or if they overflow.
inline std::optional<std::int64_t> ticks_of(instant when, time_unit unit) noexcept
{
    auto const tick = std::nano::den / unit.per_second;
    if (!when.is_exact || when.nanoseconds % tick != 0 || when.seconds % unit.seconds != 0)
        return std::nullopt;
    auto whole = when.seconds / unit.seconds;
    auto part = when.nanoseconds / tick;
    if (whole < 0 && part != 0) {  // The product alone overflows for the earliest times.
        ++whole;
        part -= unit.per_second;
    }
    std::int64_t out = 0;
    if (__builtin_mul_overflow(whole, unit.per_second, &out)
        || __builtin_add_overflow(out, part, &out))
        return std::nullopt;
    return out;
}

}  // namespace sluice::detail::structs
