// What `sluice send` does once its command line is read.
#pragma once

#include "tools/common/peer_options.hpp"
#include "tools/common/send_window.hpp"
#include "tools/common/terminal.hpp"
#include "tools/messages/outgoing_message.hpp"

#include <optional>

namespace sluice::tools {

enum class body_origin : std::uint8_t { text, size, lines, file };

struct send_settings {
    peer_options peer;
    body_origin origin = body_origin::text;
    std::string text;                    ///< a body, or the name of a file ("-": standard input)
    std::uint64_t size = 0;              ///< octets of a body that has no content of its own
    std::optional<std::uint64_t> count;  ///< unset: 1, or as many as there are lines
    outgoing_sections sections;
    bool settled = false;
    double rate = 0;                    ///< messages a second; 0: as fast as they go
    std::optional<std::size_t> window;  ///< unset: it follows the round trip
    std::optional<double> timeout;      ///< seconds for each message, until its outcome
    std::string lines_file;             ///< empty: standard input
    bool json = false;
    bool dump = false;       ///< the lines are a JSON dump
    bool unchecked = false;  ///< dumped messages are not validated
    bool raw_lines = false;
    bool unspooled = false;  ///< a file is sent as it is read, one data section per part
};

/// Connects, sends, and prints the summary. @returns 0 if every message was accepted, 1 if not
/// @throws std::exception if it could not begin
int run_send(send_settings const& s);

}  // namespace sluice::tools
