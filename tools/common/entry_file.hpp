// A text file with one entry on each line, in which '#' starts a comment.
#pragma once

#include <functional>
#include <string>
#include <string_view>

namespace sluice::tools {

/// Calls `add` with each entry and its origin, such as "known.txt, line 3".
/// @throws std::invalid_argument if the file cannot be read, exceeds 1 MiB, or is not text
void for_each_entry(std::string const& file,
                    std::function<void(std::string_view, std::string_view)> const& add);

std::string_view without_blanks(std::string_view text);

}  // namespace sluice::tools
