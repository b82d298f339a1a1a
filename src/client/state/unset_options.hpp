// The values of the options `next_outgoing_id`, `next_delivery_id` and `audit` if they are unset.
#pragma once

#include <sluice/export.hpp>

#include <cstdint>

namespace sluice::client::detail {

struct unset_option_values {
    std::uint32_t first_id = 0;
    bool audits = false;
};

/// Only the test programs change this, while no container exists, so that every connection of
/// theirs crosses the wrap of its ids and is audited.
SLUICE_EXPORT inline constinit unset_option_values unset_options{};

}  // namespace sluice::client::detail
