// What a receiver reports to a component that holds its prefetch.
#pragma once

#include <cstdint>

namespace sluice::client::detail {

enum class link_news : std::uint8_t {
    attached,  ///< again; the deliveries that the peer has forgotten are stale now
    resumed,   ///< a delivery is valid again
    flow,      ///< from the peer, while the link has no credit
    ended,
};

}  // namespace sluice::client::detail
