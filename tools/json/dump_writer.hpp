// The JSON dump of a message, as `sluice recv` writes it. docs/reference/cli.md defines the format.
#pragma once

#include "tools/json/text.hpp"

#include <sluice/codec/message.hpp>

#include <string>

namespace sluice::tools {

/// The members of add_sections(), followed by "json" if the body is JSON, and by "types" if
/// dump_reader needs it to restore the message exactly.
std::string dump_line(message const& m, json_object first = {});

}  // namespace sluice::tools
