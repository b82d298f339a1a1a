// The steps that show a log's direction.
#include "tools/audit/log/line_order.hpp"

namespace sluice::tools::frame_log {
namespace {

/// Whether `second` can directly follow `first` on a channel, but never precede it directly.
bool must_precede(line_kind first, line_kind second) noexcept
{
    switch (first) {
    case line_kind::open: return second == line_kind::begin;
    case line_kind::begin: return second == line_kind::attach;
    case line_kind::end: return second == line_kind::close;
    case line_kind::flow:
    case line_kind::transfer:
    case line_kind::disposition:
    case line_kind::detach: return second == line_kind::end || second == line_kind::close;
    default: return false;
    }
}

}  // namespace

void line_order::add_time(audit::time_point time) noexcept
{
    if (time == time_)
        return;
    clock_.add(time < time_);
    all_.add(time < time_);
    time_ = time;
}

void line_order::add_frame(frame_line const& line, traced_frame const& frame)
{
    auto& last = runs_[line.sent ? 1 : 0];
    if (last.connection != line.connection || last.channel != line.channel)
        last = {.connection = std::string{line.connection}, .channel = line.channel};
    if (bool const is_back = must_precede(line.kind, last.kind);
        is_back || must_precede(last.kind, line.kind))
        all_.add(is_back);
    last.kind = line.kind;
    if (auto const* const t = std::get_if<transfer>(&frame.content);
        t != nullptr && t->delivery_id) {
        auto const id = t->delivery_id->value();
        if (last.delivery_id && *last.delivery_id != id)
            all_.add(*last.delivery_id == id + 1);
        last.delivery_id = id;
    }
}

}  // namespace sluice::tools::frame_log
