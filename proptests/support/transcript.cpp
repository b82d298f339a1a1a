// Collects the lines of a case, and chooses those that lead to its failure.
#include "transcript.hpp"

#include <algorithm>
#include <cstdlib>

namespace sluice::prop {

void transcript::add(kind what, std::string const& text)
{
    record_.lines.push_back({.what = what, .text = text + '\n'});
}

void transcript::extend(std::string const& word)
{
    auto const latest = std::find_if(record_.lines.rbegin(), record_.lines.rend(),
                                     [](line const& one) { return one.what != kind::frame; });
    if (latest != record_.lines.rend())
        latest->text.insert(latest->text.size() - 1, ' ' + word);
}

void transcript::add_frames(std::size_t side, bytes_view written)
{
    for (auto const& octet : written) {
        std::string text;
        record_.traces[side].feed({&octet, 1}, text);
        auto const offset = ++record_.offsets[side];
        if (!text.empty())
            record_.lines.push_back({.text = text, .side = side, .end_offset = offset});
    }
}

void transcript::locate(std::string_view reason, std::size_t lines, bool is_frame)
{
    auto& known = record_.locations;
    if (!reason.empty() && std::ranges::count(known, reason, &location::reason) == 0)
        known.push_back({std::string{reason}, lines, is_frame});
}

void transcript::blame_frame_at(std::size_t side, std::uint64_t offset, std::string_view reason)
{
    if (!current)
        return;
    auto const& lines = current->record_.lines;
    for (std::size_t i = 0; i < lines.size(); ++i)
        if (lines[i].side == side && lines[i].end_offset > offset)
            return current->locate(reason, i + 1, true);
}

std::size_t transcript::frames_to_omit(std::size_t lines) const
{
    if (std::getenv("SLUICE_TRACE"))  // NOLINT(concurrency-mt-unsafe)
        return 0;
    auto const all = std::span{record_.lines}.first(lines);
    auto const frames_before = [&](auto end) {
        return static_cast<std::size_t>(
            std::ranges::count(all.begin(), end, kind::frame, &line::what));
    };
    auto const first_step = std::ranges::find(all, kind::step, &line::what);
    auto const setup = first_step == all.end() ? 0 : frames_before(first_step);
    return std::max(frames_before(all.end()), setup + frames_max) - frames_max;
}

std::string transcript::text(std::string_view failure) const
{
    auto const known = std::ranges::find_if(
        record_.locations, [&](location const& one) { return failure.ends_with(one.reason); });
    auto const end = known != record_.locations.end()
                         ? *known
                         : location{std::string{failure}, record_.lines.size()};
    auto const omitted = frames_to_omit(end.lines);
    std::string givens;
    std::string events;
    std::size_t frames = 0;
    for (std::size_t i = 0; i < end.lines; ++i) {
        auto const& one = record_.lines[i];
        if (one.what == kind::given)
            givens += "given  " + one.text;
        else if (one.what == kind::step)
            events += "step   " + one.text;
        else if (++frames > omitted)
            events += (end.is_frame && i + 1 == end.lines ? "WRONG    " : "         ") + one.text;
    }
    if (omitted > 0)
        givens += "       (the first " + std::to_string(omitted)
                  + " frames are omitted; SLUICE_TRACE=frames shows them)\n";
    return givens + events + "Reason: " + end.reason + '\n';
}

}  // namespace sluice::prop
