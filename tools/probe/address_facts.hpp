// Decides whether the probe may use an address that the user named. No I/O.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace sluice::tools::probe {

struct address_facts {
    std::uint64_t messages = 0;   ///< as the broker's management reports them
    std::uint64_t consumers = 0;  ///< likewise
    bool copies = false;          ///< a stream or a topic [3.5.2]
    bool may_send_settled = false;
    bool foreign = false;        ///< it delivered somebody else's message
    bool earlier_probe = false;  ///< or one of another run of the probe
    bool foreign_consumed = false;
    bool marker_lost = false;  ///< the probe's trial message did not come back

    // These are no reasons to refuse.
    bool may_drop = false;   ///< the queue has a length limit or a time to live
    std::string spelling{};  ///< the address as the broker needs it; empty if unknown
};

/// Why the address must not be used, as the rest of a sentence about it. Any one fact is enough.
std::optional<std::string> refusal(address_facts const& facts);

}  // namespace sluice::tools::probe
