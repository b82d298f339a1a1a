// Asks the broker what is in the source of a move.
#pragma once

#include "tools/move/move_plan.hpp"

#include <sluice/client/connection.hpp>
#include <sluice/client/receiver.hpp>

#include <functional>
#include <string>

namespace sluice::tools {

/// Its calls block. Not thread-safe.
class source_inspector {
public:
    struct source {
        client::connection connection;
        std::string address;
        bool is_browsed = false;     ///< by the move itself
        bool may_be_target = false;  ///< both have the same name
        bool can_peek = false;       ///< it is a queue, and only a browser shows what is left in it
        /// Opens a receiver without credit that leaves the selected messages in the source.
        std::function<client::receiver(bool is_stream)> open_browser;
        std::function<bool()> is_interrupted;
    };

    explicit source_inspector(source s) : source_{std::move(s)} {}

    /// @param must_count browse if the broker has no count and a loop is likely
    /// @pre the move has a receiver on the source
    /// @throws std::exception if browsing is refused or interrupted
    source_report report(bool must_count);

private:
    source_report ask(bool& is_stream) const;
    source_report peek() const;
    source_report browse(bool is_stream);

    source source_;
    std::uint64_t first_ = 0;    // a fingerprint from an earlier count
    std::uint64_t counted_ = 0;  // at the previous count
    std::uint64_t rounds_ = 0;
};

}  // namespace sluice::tools
