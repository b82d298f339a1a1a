#include "tools/probe/setup_frames.hpp"

#include <algorithm>
#include <format>

namespace sluice::tools::probe {
namespace {

std::string link_terms_text(attach const& a)
{
    auto out = std::format(" snd-settle-mode={} rcv-settle-mode={}",
                           a.snd_settle_mode == sender_settle_mode::mixed     ? "mixed"
                           : a.snd_settle_mode == sender_settle_mode::settled ? "settled"
                                                                              : "unsettled",
                           a.rcv_settle_mode == receiver_settle_mode::second ? "second" : "first");
    if (a.max_message_size.value_or(0) != 0)
        out += std::format(" max-message-size={}", *a.max_message_size);
    return out;
}

}  // namespace

sequence_row lone_row(traced_frame const& frame)
{
    return {.time = frame.time,
            .direction = frame.direction,
            .frames = std::to_string(frame.number),
            .title = std::format("{}, channel {}", frame.name, frame.header.channel),
            .fields = frame.fields(),
            .omission_follows = true};
}

void show_row(sequence_diagram& rows, sequence_row const& row)
{
    auto const same = std::ranges::find_if(rows, [&](auto const& r) {
        return r.direction == row.direction && r.frames == row.frames;
    });
    if (same != rows.end())
        same->fields = row.fields;
    else
        rows.insert(std::ranges::lower_bound(rows, row.time, {}, &sequence_row::time), row);
}

void setup_frames::add(traced_frame const& frame)
{
    if (frame.name != "open" && frame.name != "begin" && frame.name != "attach")
        return;
    entry added{.row = lone_row(frame), .name = frame.name, .channel = frame.header.channel};
    if (auto const* const b = std::get_if<begin>(&frame.content)) {
        added.remote_channel = b->remote_channel;
        added.row.fields += std::format(" handle-max={}", b->handle_max.value);
    } else if (auto const* const a = std::get_if<attach>(&frame.content)) {
        auto const to_server =
            (a->role == role::sender) == (frame.direction == audit::direction::from_client);
        added.handle = a->handle.value;
        added.link = std::hash<std::string_view>{}(a->name) + (to_server ? 1U : 0U);
        added.initial_delivery_count =
            a->initial_delivery_count.value_or(sequence_number{0}).value();
        added.settles_second = a->rcv_settle_mode == receiver_settle_mode::second;
        added.row.fields += link_terms_text(*a);
    }
    entries_.push_front(std::move(added));
    if (entries_.size() > frames_max)
        entries_.pop_back();
}

setup_frames::entry const* setup_frames::latest(audit::direction from,
                                                std::function<bool(entry const&)> const& is) const
{
    auto const found = std::ranges::find_if(
        entries_, [&](entry const& e) { return e.row.direction == from && is(e); });
    return found == entries_.end() ? nullptr : &*found;
}

std::array<setup_frames::entry const*, 2> setup_frames::grounds_of(
    audit::finding const& finding) const
{
    auto const other = audit::opposite(finding.direction);
    if (finding.rule == audit::rule::frame_size)
        return {nullptr, latest(other, [](entry const& e) { return e.name == "open"; })};
    auto const of_session =
        finding.rule <= audit::rule::session_window || finding.rule == audit::rule::handle_max;
    auto const* const own = latest(finding.direction, [&](entry const& e) {
        return e.channel == finding.channel
               && (of_session ? e.name == "begin" : e.handle && e.handle == finding.handle);
    });
    if (own == nullptr)
        return {};
    return {own, latest(other, [&](entry const& e) {
                return e.name == own->name
                       && (of_session ? e.remote_channel == own->channel
                                            || e.channel == own->remote_channel
                                      : e.link == own->link);
            })};
}

sequence_diagram setup_frames::with_grounds(sequence_diagram rows,
                                            audit::finding const& finding) const
{
    if (finding.rule == audit::rule::receiver_settled_first)
        return with_settle_modes(std::move(rows));
    for (auto const* const e : grounds_of(finding))
        if (e != nullptr)
            show_row(rows, e->row);
    return rows;
}

sequence_diagram setup_frames::with_settle_modes(sequence_diagram rows) const
{
    int room = 6;
    for (auto const& e : entries_)
        if (e.settles_second && room-- > 0)
            show_row(rows, e.row);
    return rows;
}

std::uint32_t setup_frames::initial_delivery_count(audit::finding const& finding) const
{
    auto const* const sender = grounds_of(finding)[1];
    return sender != nullptr ? sender->initial_delivery_count : 0;
}

}  // namespace sluice::tools::probe
