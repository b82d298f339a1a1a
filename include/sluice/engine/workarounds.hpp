// The engine's switches for the faults of known brokers.
#pragma once

#include <sluice/codec/detail/formatter.hpp>
#include <sluice/codec/detail/toolchain.hpp>
#include <sluice/export.hpp>

#include <cstdint>
#include <string_view>
#include <system_error>

namespace sluice::engine {

class connection;

enum class known_peer : std::uint8_t {
    unknown,
    sluice,
    broker_j,
    artemis,
    activemq_classic,
    rabbitmq3,
    rabbitmq4,  ///< 4.0 or later
};

/// Recognises a peer by the properties `product` and `version` of its open.
SLUICE_EXPORT known_peer identify_peer(std::string_view product, std::string_view version) noexcept;

/// The switches that a peer needs. A peer that follows the standard needs none.
struct workarounds {
    bool separates_presettled = false;     ///< link_options::separates_presettled
    bool aborts_by_detach = false;         ///< link_options::aborts_by_detach
    bool repeats_drain = false;            ///< link_options::repeats_drain
    bool expects_overruns = false;         ///< receiver::expect_overruns()
    bool separates_session_flows = false;  ///< session::separate_session_flows(), with a receiver
    bool ignores_late_flows = false;       ///< connection::ignore_late_flows()
    bool keeps_turn = false;               ///< link_options::keeps_turn
    bool drain_needs_window = false;       ///< link_options::drain_needs_window
    bool awaits_drain_answer = false;      ///< receiver::repeat_drain() does nothing
};

/// The one table of these switches. Sluice's client takes them from here too.
SLUICE_EXPORT workarounds workarounds_for(known_peer peer) noexcept;

/// Turns on the switches that the peer of `c` needs, for its present and future links. It turns
/// none off. Unless connection_options::applies_workarounds is off, the engine does so itself.
/// @returns error::invalid_state, with no change, if the peer's open has not arrived.
SLUICE_EXPORT std::error_code apply_workarounds(connection& c);

}  // namespace sluice::engine

namespace sluice::detail {
template <>
struct format_traits<engine::known_peer> : by_enumerator {};
}  // namespace sluice::detail
