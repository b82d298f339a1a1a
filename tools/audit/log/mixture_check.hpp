// Notices that the frames under one name are not those of one connection.
#pragma once

#include "tools/audit/report/frame.hpp"

#include <sluice/audit/checker.hpp>

#include <optional>

namespace sluice::tools::frame_log {

/// For a connection whose handshake does not show that it has its name to itself. Looks for what
/// a second logger or process explains better than a fault: a frame that is logged twice, an
/// endpoint that is opened twice or used after its end, and a count that goes back. No I/O.
class mixture_check {
public:
    /// @param other_processes whether they could use the name; otherwise only repetitions count
    explicit mixture_check(bool other_processes);

    /// Lines are missing here.
    void forget();
    /// @returns whether the frame contradicts the earlier ones in such a way.
    bool contradicts(traced_frame const& frame, bytes const& encoding, audit::direction d);

private:
    std::optional<audit::checker> checker_;
    bytes previous_;
    audit::direction previous_direction_{};
};

}  // namespace sluice::tools::frame_log
