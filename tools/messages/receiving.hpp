// What `sluice recv` does once its command line is read.
#pragma once

#include "tools/common/peer_options.hpp"
#include "tools/messages/message_output.hpp"
#include "tools/messages/received_file.hpp"
#include "tools/messages/settlements.hpp"
#include "tools/messages/source_selection.hpp"

#include <optional>

namespace sluice::tools {

struct recv_settings {
    peer_options peer;
    std::optional<std::uint64_t> count;  ///< unset: until something else ends it
    std::optional<std::uint32_t> credit;
    answer ack = answer::accept;
    output_format format = output_format::text;
    file_names files;
    source_selection selection;
    bool drain = false;
    std::optional<double> timeout;  ///< seconds without a message
    bool json = false;
    std::uint64_t max_message_size = 0;  ///< bytes; 0: the client's default
};

/// Connects, receives, and prints the summary. @returns 0 if it did what was asked for, 1 if not
/// @throws std::exception if it could not begin
int run_recv(recv_settings const& s);

}  // namespace sluice::tools
