// The probe's frames that a broker must answer. The trace of a stall shows the unanswered one.
#pragma once

#include "tools/audit/report/history.hpp"

#include <cstdint>
#include <deque>
#include <optional>

namespace sluice::tools::probe {

class request_frames {
public:
    /// Beyond this, the oldest are forgotten.
    static constexpr std::size_t frames_max = 16'384;

    enum class kind : std::uint8_t { credit, drain, echo, transfer, disposition, endpoint };
    struct request {
        kind is{};
        std::optional<std::uint16_t> channel{};
        std::optional<delivery_number> id{};  ///< of a transfer or disposition
    };

    void add(traced_frame const& frame);
    /// Adds the latest such frame to `rows`; for echoes, which can come in pairs, the latest two.
    sequence_diagram with_request(sequence_diagram rows, request const& wanted) const;

private:
    struct entry {
        kind is{};
        std::uint16_t channel = 0;
        delivery_number first{};
        delivery_number last{};
        sequence_row row{};
    };

    std::deque<entry> entries_;  // the latest first
};

}  // namespace sluice::tools::probe
