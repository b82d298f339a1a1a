// Removes from a received message what applied only to its last queue.
#pragma once

#include <sluice/codec/message_view.hpp>

namespace sluice::client::detail {

/// Appends the header and the message annotations that the next hop gets.
///
/// Promise: `head` and the result together are the same message, without its delivery count, its
/// delivery annotations, and the annotations that delay it or count its deliveries.
/// @pre `sections` is the view of `whole`
/// @returns the bare message and the footer, within `whole` [3.2]
bytes_view write_next_hop_head(bytes_view whole, message_view const& sections, bytes& head);

}  // namespace sluice::client::detail
