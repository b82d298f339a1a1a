// One-pass decoding of the messages that nearly everybody writes. [3.2]
#pragma once

#include <sluice/codec/message.hpp>

#include <algorithm>

namespace sluice::detail {

/// Calls `f` with each field in the order of the wire, until it returns false. [3.2.4]
template <class Properties, class F>
inline bool all_fields(Properties& p, F f)
{
    return f(p.message_id) && f(p.user_id) && f(p.to) && f(p.subject) && f(p.reply_to)
           && f(p.correlation_id) && f(p.content_type) && f(p.content_encoding)
           && f(p.absolute_expiry_time) && f(p.creation_time) && f(p.group_id)
           && f(p.group_sequence) && f(p.reply_to_group_id);
}

/// The content-encoding that says nothing, and must not be sent. [3.2.4]
inline bool is_identity_encoding(std::string_view encoding) noexcept
{
    return std::ranges::equal(encoding, std::string_view{"identity"}, {},
                              [](char c) { return static_cast<char>(c | 0x20); });
}

/// @returns false at anything unusual or malformed. Then `out` is unspecified, and the general
///     decoder has to decide.
bool decode_usual_message(bytes_view encoded, message& out);

}  // namespace sluice::detail
