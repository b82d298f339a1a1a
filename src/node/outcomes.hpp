// Delivery states as this node says them, encoded. [3.4]
#pragma once

#include <sluice/codec/codec.hpp>
#include <sluice/engine/condition.hpp>
#include <sluice/engine/receiver.hpp>

#include <tuple>

namespace sluice::node::detail {

/// The transaction that a delivery state names, if any.
inline std::optional<transactional_state> as_transactional(raw_value state)
{
    if (state.empty())
        return std::nullopt;
    delivery_state decoded;
    auto const* const t =
        decode(state, decoded) ? nullptr : std::get_if<transactional_state>(&decoded);
    return t ? std::optional{*t} : std::nullopt;
}

inline bytes to_bytes(bytes_view view) { return {view.begin(), view.end()}; }

inline bytes encoded_released() { return encoded(delivery_state{released{}}); }

}  // namespace sluice::node::detail
