// The warning for a close, end, stop or refusal whose error has no condition.
#pragma once

#include "client/driver/container_core.hpp"
#include "engine/default_condition.hpp"

#include <sluice/codec/printable.hpp>

namespace sluice::client::detail {

/// Supplying a condition would abandon a close's pending sends, and change how the peer recovers.
/// So the reason goes to the log instead.
inline void warn_if_unsent(amqp_error const& why, container_core const& container, char const* call)
{
    constexpr std::size_t description_max = 1'200;
    if (engine::lacks_condition(why))
        container.log()->write(log_level::warning, "errors without a condition",
                               std::string{call} + " does not send its reason \""
                                   + printable(why.description, description_max)
                                   + "\"; set amqp_error::condition to close with an error");
}

}  // namespace sluice::client::detail
