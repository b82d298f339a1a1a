// Wrapping and sequence diagrams.
#include "tools/audit/report/text.hpp"

#include <sluice/codec/printable.hpp>

#include <algorithm>
#include <format>

namespace sluice::tools {
namespace {

std::string_view utf8_prefix(std::string_view text, std::size_t size) noexcept
{
    while (size > 1 && size < text.size()
           && (static_cast<unsigned char>(text[size]) & 0xc0) == 0x80)
        --size;
    return text.substr(0, size);
}

/// Removes one line from `text`. It counts bytes, which are never fewer than columns.
std::string_view take_wrapped_line(std::string_view& text, std::size_t width)
{
    auto line = utf8_prefix(text, width);
    auto const space = text.rfind(' ', width);
    if (text.size() > width && space != std::string_view::npos
        && space > text.find_first_not_of(' '))
        line = text.substr(0, space);
    text.remove_prefix(std::min(text.find_first_not_of(' ', line.size()), text.size()));
    return line;
}

}  // namespace

std::string fit_columns(std::string_view text, std::size_t indent)
{
    auto const escaped = printable(text, std::string::npos);
    text = escaped;
    std::string out{take_wrapped_line(text, audit_columns)};
    while (!text.empty())
        out.append("\n")
            .append(indent, ' ')
            .append(take_wrapped_line(text, audit_columns - indent));
    return out;
}

void write_lines(line_output& out, void (line_output::*write)(std::string), std::string_view text)
{
    for (std::size_t from = 0; from <= text.size();) {
        auto const to = std::min(text.find('\n', from), text.size());
        (out.*write)(std::string{text.substr(from, to - from)});
        from = to + 1;
    }
}

double in_seconds(audit::time_point time) noexcept
{
    return std::chrono::duration<double>{time}.count();
}

std::string finding_location(audit::finding const& f)
{
    auto const line = f.text();
    return line.substr(0, line.find(": "));
}

std::string diagram_text(sequence_diagram const& rows)
{
    std::size_t time_width = 4;
    std::size_t frame_width = 5;
    for (auto const& row : rows) {
        time_width = std::max(time_width, std::formatted_size("{:.6f}", in_seconds(row.time)));
        frame_width = std::max(frame_width, row.frames.size());
    }
    auto const margin = 3 + time_width + 1 + frame_width + 1;
    auto const inner = audit_columns - margin - 2;
    auto out = std::format("   {:>{}} {:>{}} client{:>{}}\n", "time", time_width, "frame",
                           frame_width, "server", inner - 4);
    auto const between_lifelines = [&](std::string_view line) {
        out += std::format("{:{}}|   {:{}}|\n", "", margin, line, inner - 3);
    };
    for (auto const& row : rows) {
        bool const rightward = row.direction == audit::direction::from_client;
        auto arrow = std::format("{}- {} ", rightward ? '-' : '<', row.title);
        arrow.resize(inner - 1, '-');
        out += std::format("{:3}{:>{}.6f} {:>{}} |{}{}|\n", row.at_fault ? ">>" : "",
                           in_seconds(row.time), time_width, row.frames, frame_width, arrow,
                           rightward ? '>' : '-');
        for (std::string_view fields = row.fields; !fields.empty();)
            between_lifelines(take_wrapped_line(fields, inner - 4));
        if (row.omission_follows)
            between_lifelines("...");
    }
    return out;
}

}  // namespace sluice::tools
