// A message in two parts: a head that the client may change, and a tail that it only reads.
#pragma once

#include "client/state/leading_header.hpp"

#include <sluice/client/encoded_message.hpp>

#include <algorithm>

namespace sluice::client::detail {

/// Copying a body of up to this size costs less than keeping track of it.
inline constexpr std::size_t copied_body_max = 4'096;

/// More than a header section takes in any encoding. [3.2.1]
inline constexpr std::size_t head_size_min = 64;

inline void join(bytes& head, message_tail& tail)
{
    head.insert(head.end(), tail.shared.begin(), tail.shared.end());
    tail = {};
}

/// Promise: `head` and `tail.shared` then have the same bytes as the parts had before. Either the
/// tail is empty, or the head has the whole header, wherever the message was cut.
inline void arrange(bytes& head, message_tail& tail)
{
    if (!tail.moved.empty())
        tail.shared = tail.moved;
    if (tail.shared.size() <= copied_body_max)
        return join(head, tail);
    auto const missing = tail.shared.first(head_size_min - std::min(head_size_min, head.size()));
    head.insert(head.end(), missing.begin(), missing.end());
    tail.shared = tail.shared.subspan(missing.size());
}

/// The engine takes two parts, so a message with a tail gets its header as a part of its head.
inline void insert_header(bytes& head, leading_header header)
{
    auto const added = header.added();
    head.insert(head.begin() + header.skipped, added.begin(), added.end());
    head.erase(head.begin(), head.begin() + header.skipped);
}

}  // namespace sluice::client::detail
