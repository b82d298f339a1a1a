#include "tools/probe/request_frames.hpp"

#include "tools/probe/setup_frames.hpp"

namespace sluice::tools::probe {

void request_frames::add(traced_frame const& frame)
{
    auto const keep = [&](kind is, delivery_number first = {}, delivery_number last = {}) {
        entries_.push_front({is, frame.header.channel, first, last, lone_row(frame)});
        if (entries_.size() > frames_max)
            entries_.pop_back();
    };
    if (auto const* const f = std::get_if<flow>(&frame.content)) {
        if (f->link_credit && !f->available)  // only the engine's senders state `available`
            keep(kind::credit);
        if (f->drain)
            keep(kind::drain);
        if (f->echo)
            keep(kind::echo);
    } else if (auto const* const t = std::get_if<transfer>(&frame.content); t && t->delivery_id) {
        keep(kind::transfer, *t->delivery_id, *t->delivery_id);
    } else if (auto const* const d = std::get_if<disposition>(&frame.content); d && !d->settled) {
        keep(kind::disposition, d->first, d->last.value_or(d->first));
    } else if (frame.name == "begin" || frame.name == "detach" || frame.name == "end") {
        keep(kind::endpoint);
    }
}

sequence_diagram request_frames::with_request(sequence_diagram rows, request const& wanted) const
{
    int room = wanted.is == kind::echo ? 2 : 1;
    for (auto const& e : entries_) {
        auto const id = wanted.id.value_or(e.first);
        if (e.is == wanted.is && e.channel == wanted.channel.value_or(e.channel)
            && !precedes(id, e.first) && !precedes(e.last, id) && room-- > 0)
            show_row(rows, e.row);
    }
    return rows;
}

}  // namespace sluice::tools::probe
