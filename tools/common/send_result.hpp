// Whether a send has succeeded, for every subcommand that sends.
#pragma once

#include "client/state/send_verdict.hpp"

#include <sluice/client/outcome.hpp>

#include <cstdint>
#include <string>

namespace sluice::tools {

/// `refused`: the peer does not have the message. `unknown`: it may have it.
enum class send_result : std::uint8_t { stored, refused, unknown };

/// Judges an unsettled send by the library's default rule. The commands turn off
/// sender_options::require_accepted only so that they can report each outcome themselves.
inline send_result result_of(client::error_code const& code, client::outcome const& o = {})
{
    using client::detail::send_verdict;
    if (code)
        return code == error::outcome_unknown ? send_result::unknown : send_result::refused;
    if (client::detail::verdict_on({.kind = o.kind()}) == send_verdict::unknown)
        return send_result::unknown;
    if (o.code())
        return send_result::refused;
    return o.accepted() ? send_result::stored : send_result::unknown;  // a state of transactions
}

/// Why a send with this outcome has failed; empty if it has not.
inline std::string fault_in(client::outcome const& o)
{
    auto const result = result_of({}, o);
    if (result == send_result::unknown)
        return "the peer settled a message without accepting it";
    return result == send_result::refused ? "a message was " + o.to_string() : "";
}

}  // namespace sluice::tools
