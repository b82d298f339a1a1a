// Recording frames and choosing those of a diagram.
#include "tools/audit/report/history.hpp"

#include <algorithm>
#include <format>
#include <utility>

namespace sluice::tools {
namespace {

constexpr std::string_view gap_title = "(missing from the recording)";

bool is_about_transfer_ids(audit::rule r) noexcept
{
    using enum audit::rule;
    return r == next_outgoing_id || r == next_incoming_id_ahead || r == next_incoming_id_back
           || r == next_incoming_id_missing || r == session_window;
}

}  // namespace

void frame_history::add(traced_frame const& frame)
{
    constexpr std::size_t deferred_bytes_max = 128;
    auto const name = frame.name;
    entry added{.time = frame.time,
                .direction = frame.direction,
                .name = name,
                .first = frame.number,
                .last = frame.number};
    bool const frequent = name == "transfer" || name == "disposition" || name == "flow";
    if (frame.in_session())
        added.channel = frame.header.channel;
    if (frequent && frame.performative.size() <= deferred_bytes_max) {
        added.performative = std::move(spare_);
        added.performative.assign(frame.performative.begin(), frame.performative.end());
    } else {
        added.fields = frame.fields();
    }
    auto& next_ids = next_ids_[static_cast<std::size_t>(frame.direction)];
    if (auto const* const t = std::get_if<transfer>(&frame.content)) {
        added.handle = t->handle.value;
        if (auto const next = next_ids.find(frame.header.channel); next != next_ids.end())
            added.id = std::exchange(next->second, next->second + 1);
    }
    if (auto const* const b = std::get_if<begin>(&frame.content))
        next_ids[frame.header.channel] = b->next_outgoing_id;
    if (name == "end")
        next_ids.erase(frame.header.channel);
    if (auto const* const b = std::get_if<begin>(&frame.content); b && b->remote_channel) {
        if (frame.direction == audit::direction::from_server)
            channels_[frame.header.channel] = *b->remote_channel;
        else
            channels_[*b->remote_channel] = frame.header.channel;
    }
    push(std::move(added));
}

void frame_history::add_gap(audit::direction d, audit::time_point time)
{
    next_ids_[static_cast<std::size_t>(d)].clear();
    push({.time = time, .direction = d, .name = gap_title});
}

/// The latest frame joins its run only when the next one arrives: it may be the one at fault.
void frame_history::merge_latest()
{
    if (entries_.size() < 2)
        return;
    auto& latest = entries_.back();
    auto run = entries_.end() - 2;
    if (latest.name == "heartbeat") {  // the two directions alternate on an idle connection
        if (run->name == latest.name && run->direction != latest.direction && entries_.size() > 2)
            --run;
    } else if (latest.name != "transfer" && latest.name != "disposition"
               && latest.name != gap_title) {
        return;
    }
    if (run->name != latest.name || run->direction != latest.direction
        || run->channel != latest.channel || run->handle != latest.handle)
        return;
    latest.first = run->first;
    latest.count += run->count;
    spare_ = std::move(run->performative);
    if (&*run != &entries_[entries_.size() - 2]) {
        entries_.erase(run);
        return;
    }
    *run = std::move(latest);  // much cheaper than erase()
    entries_.pop_back();
}

void frame_history::push(entry added)
{
    merge_latest();
    entries_.push_back(std::move(added));
    if (entries_.size() <= entries_max_)
        return;
    if (auto& oldest = entries_.front(); oldest.name == "flow") {
        std::erase_if(older_flows_,
                      [&](entry const& e) { return e.direction == oldest.direction; });
        older_flows_.push_back(std::move(oldest));
    } else {
        spare_ = std::move(oldest.performative);
    }
    entries_.pop_front();
}

bool frame_history::concerns(entry const& e, audit::finding const* finding) const
{
    if (finding == nullptr || !finding->channel || !e.channel)
        return true;
    if (e.direction == finding->direction)
        return e.channel == finding->channel;
    bool const of_server = e.direction == audit::direction::from_server;
    auto const pair = channels_.find(of_server ? *e.channel : *finding->channel);
    return pair == channels_.end() || pair->second == (of_server ? *finding->channel : *e.channel);
}

sequence_row frame_history::row_of(entry const& e, audit::finding const* finding)
{
    sequence_row row{
        .time = e.time, .direction = e.direction, .title = std::string{e.name}, .fields = e.fields};
    if (!e.performative.empty())
        row.fields = traced_frame{{.number = e.last, .body = e.performative}}.fields();
    if (e.id && finding != nullptr && is_about_transfer_ids(finding->rule)) {
        auto const first = e.id->value() - static_cast<std::uint32_t>(e.count - 1);
        auto const run = e.count == 1 ? "" : std::format(" (first: {})", first);
        row.fields.insert(0, std::format("transfer-id={}{} ", e.id->value(), run));
    }
    if (e.last != 0)
        row.frames = std::to_string(e.last);
    if (e.first != e.last) {
        row.frames = std::format("{}-{}", e.first, e.last);
        row.title += std::format(" x{}", e.count);
        if (!row.fields.empty())
            row.fields.insert(0, "latest: ");
    }
    if (e.channel)
        row.title += std::format(", channel {}", *e.channel);
    row.at_fault = finding != nullptr && finding->direction == e.direction
                   && finding->frame == e.last
                   && (finding->performative == e.name || e.name == "unreadable frame"
                       || e.name == "unknown header");
    return row;
}

sequence_diagram frame_history::diagram(audit::finding const* finding) const
{
    sequence_diagram rows;
    std::array<bool, 2> flow_shown{};
    bool omitted = false;
    auto const consider = [&](entry const& e, bool evicted) {
        if (!concerns(e, finding))
            return;
        bool const latest_flow =
            e.name == "flow"
            && !std::exchange(flow_shown[static_cast<std::size_t>(e.direction)], true);
        if (!latest_flow && (evicted || rows.size() >= rows_max)) {
            omitted = true;
            return;
        }
        rows.push_back(row_of(e, finding));
        rows.back().omission_follows = std::exchange(omitted, false) || evicted;
    };
    for (auto e = entries_.rbegin(); e != entries_.rend(); ++e) consider(*e, false);
    for (auto e = older_flows_.rbegin(); e != older_flows_.rend(); ++e) consider(*e, true);
    std::reverse(rows.begin(), rows.end());
    return rows;
}

}  // namespace sluice::tools
