// What `sluice move` does once its command line is read.
#pragma once

#include "tools/common/peer_options.hpp"
#include "tools/messages/source_selection.hpp"
#include "tools/move/move_pipeline.hpp"

namespace sluice::tools {

struct move_settings {
    peer_options source;
    peer_options target;
    source_selection selection;
    move_limits limits;
    move_edits edits;
    bool json = false;
};

/// Connects, moves, and prints the summary. @returns 0 if it did what was asked for, 1 if not
/// @throws std::exception if it could not begin; no message has been taken then
int run_move(move_settings const& s);

}  // namespace sluice::tools
