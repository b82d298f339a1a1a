// An error cannot be sent without a condition. [2.8.14]
#pragma once

#include <sluice/engine/condition.hpp>

namespace sluice::engine {

/// Whether `why` has a description or info, but no condition.
inline bool lacks_condition(amqp_error const& why) noexcept
{
    return why.empty() && !(why.description.empty() && why.info.empty());
}

/// For a rejection, which the peer takes as a failure with or without an error.
inline void supply_condition(amqp_error& why)
{
    if (lacks_condition(why))
        why.condition = condition::internal_error;
}

}  // namespace sluice::engine
