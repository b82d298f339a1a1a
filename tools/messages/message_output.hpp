// The forms in which `sluice recv` writes a message.
#pragma once

#include "tools/json/checked_message.hpp"
#include "tools/json/text.hpp"

#include <sluice/client/delivery.hpp>

#include <cstdint>
#include <string>

namespace sluice::tools {

/// `raw` goes to standard output, and `file` is the same for a file of its own.
enum class output_format : std::uint8_t { text, json, raw, none, file };

/// Writes a message that has arrived whole as one line, in parts and without a copy of it.
/// @pre not raw, not file
/// @throws boost::system::system_error for a malformed message, before it writes anything
void write_line(client::delivery const& d, output_format format, text_sink const& out);

/// The body as people read it: text as it is, octets that are none in hexadecimal, other values as
/// a trace shows them.
void write_body_for_people(text_sink const& out, checked_message const& m);

}  // namespace sluice::tools
