// What reading and writing a struct share: the path of a field, and the form of a time.
#pragma once

#include <sluice/error.hpp>
#include <sluice/export.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace sluice::detail::structs {

/// Levels of arrays and objects in JSON. An AMQP map has decode_depth_max.
inline constexpr unsigned json_depth_max = 256;

/// Where a value is in the body. The nodes live on the stack, and become text only for an error.
struct field_path {
    field_path const* parent = nullptr;  ///< null for the whole body
    unsigned depth = 0;
    std::string_view name{};  ///< has no data() for an element of a list
    std::size_t index = 0;

    field_path child(std::size_t position = 0) const noexcept
    {
        return {.parent = this, .depth = depth + 1, .index = position};
    }
};

/// Throws boost::system::system_error with a text such as "items[2].count: `what`".
[[noreturn]] SLUICE_EXPORT void fail(error code, field_path const& at, std::string_view what);

/// The length of a tick: whole seconds, or a fraction of a second that is whole nanoseconds.
struct time_unit {
    std::int64_t seconds = 1;
    std::int64_t per_second = 1;
};

template <class Duration>
constexpr time_unit unit_of() noexcept
{
    using period = Duration::period;
    static_assert(
        std::is_integral_v<typename Duration::rep>
            && (period::den == 1 || (period::num == 1 && std::nano::den % period::den == 0)),
        "a time point in a body must count whole units, from nanoseconds to days");
    return {.seconds = period::num, .per_second = period::den};
}

}  // namespace sluice::detail::structs
