// The frames that can occur twice, and those that cannot.
#include "tools/audit/log/repeated_frames.hpp"

#include "tools/audit/log/frame_encoder.hpp"
#include "tools/audit/log/logged_connection.hpp"

#include <algorithm>
#include <utility>

namespace sluice::tools::frame_log {

void repeated_frames::add(frame_line const& line)
{
    clock_.read(line.prefix, {});
    has_handshake_ |= line.kind == line_kind::sasl_header || line.kind == line_kind::amqp_header
                      || line.kind == line_kind::open || is_sasl_frame(line.kind);
    if (line.kind < line_kind::begin || line.kind > line_kind::close)
        return;
    auto encoding = encode_logged_frame(line, line.sent);
    if (!encoding)
        return;
    logged_frame const logged{.encoding = std::move(*encoding), .at = {}};
    auto const frame = logged.decoded();
    auto const channel = frame.header.channel;
    if (auto const* const t = std::get_if<transfer>(&frame.content); t != nullptr && t->more)
        has_message_part_ = true;
    else if (auto const* const a = std::get_if<attach>(&frame.content))
        ++endpoints_[{line.sent, channel, a->handle.value}];
    else if (auto const* const d = std::get_if<detach>(&frame.content))
        --endpoints_[{line.sent, channel, d->handle.value}];
    else if (line.kind == line_kind::begin || line.kind == line_kind::end)
        endpoints_[{line.sent, channel, -1}] += line.kind == line_kind::begin ? 1 : -1;
    else if (line.kind == line_kind::flow)
        ++flows_;
    else
        has_unique_frame_ = true;
}

bool repeated_frames::is_copy(bool follows_doubled_line) const
{
    if (clock_.now() != audit::time_point{})  // the repetition goes back in time
        return true;
    if (has_handshake_)
        return clock_.has_times() && (follows_doubled_line || !clock_.has_whole_seconds());
    if (std::ranges::any_of(
            endpoints_, [](auto const& e) { return std::get<2>(e.first) == -1 && e.second == 0; }))
        return false;
    if (has_unique_frame_)
        return true;
    if (!endpoints_.empty())
        return std::ranges::any_of(endpoints_, [](auto const& e) { return e.second != 0; });
    return flows_ + (has_message_part_ ? 1 : 0) > (follows_doubled_line ? 0 : 1);
}

}  // namespace sluice::tools::frame_log
