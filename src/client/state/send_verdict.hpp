// Decides whether a send has succeeded, once the peer has stated an outcome or settled it.
#pragma once

#include <sluice/engine/outcome_kind.hpp>

#include <cstdint>

namespace sluice::client::detail {

/// A send that went out unsettled, and for which its caller expects an outcome.
struct answered_send {
    engine::outcome_kind kind = engine::outcome_kind::none;
    bool requires_accepted = true;  ///< sender_options::require_accepted
    bool is_link_ending = false;    ///< this side has asked for a detach, an end or a close
};

enum class send_verdict : std::uint8_t {
    stands,   ///< the caller gets the outcome, which fails the send if it is a refusal
    unknown,  ///< the send fails with error::outcome_unknown
};

/// Promise: by default, a send stands only if the peer has said what became of its message. Without
/// `requires_accepted`, a settlement without an outcome stands too, but not on a link that is
/// ending: Artemis then settles every delivery, before it has routed or stored the message.
constexpr send_verdict verdict_on(answered_send send) noexcept
{
    using enum engine::outcome_kind;
    auto const says_nothing = send.kind == none || send.kind == received;
    auto const is_foreign = send.kind == unknown || send.kind == declared;
    auto const is_doubtful =
        send.requires_accepted ? says_nothing || is_foreign : says_nothing && send.is_link_ending;
    return is_doubtful ? send_verdict::unknown : send_verdict::stands;
}

}  // namespace sluice::client::detail
