// The auditor's text layout for a terminal of 80 columns.
#pragma once

#include "tools/audit/report/history.hpp"
#include "tools/common/terminal.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace sluice::tools {

inline constexpr std::size_t audit_columns = 80;

/// Escapes control characters and wraps at spaces. Lines after the first are indented.
/// @returns the lines joined by newlines.
std::string fit_columns(std::string_view text, std::size_t indent = 3);

/// Passes each line of `text` to `out.result` or `out.note`.
void write_lines(line_output& out, void (line_output::*write)(std::string), std::string_view text);

double in_seconds(audit::time_point time) noexcept;

/// "1.250000 client->server frame 7 channel 1 flow"
std::string finding_location(audit::finding const& f);

/// The lines of a sequence diagram, each ending in a newline.
std::string diagram_text(sequence_diagram const& rows);

}  // namespace sluice::tools
