// The JSON dump of a message, as `sluice recv` writes it. docs/reference/cli.md defines the format.
#pragma once

#include "tools/json/checked_message.hpp"
#include "tools/json/text.hpp"

namespace sluice::tools {

/// The members of add_sections(), followed by "json" if the body is JSON, and by "types" if
/// dump_reader needs it to restore the message exactly.
void add_dump(json_members& line, checked_message const& m);

}  // namespace sluice::tools
