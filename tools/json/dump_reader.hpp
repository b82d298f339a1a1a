// Messages read back from the JSON dump that `sluice recv` writes.
#pragma once

#include "tools/json/tree.hpp"

#include <sluice/codec/message.hpp>

namespace sluice::tools {

struct dumped_message {
    message content{};
    std::uint32_t format = 0;   ///< the transfer's message-format
    bool was_received = false;  ///< it has a delivery_tag, so it has passed through a broker
};

/// Reads one object per message. An object may span lines. Blank lines and the summary of
/// `recv --json` are skipped. Not thread-safe.
class dump_reader {
public:
    /// Bytes of one object: room for a message of 1 GiB in base64.
    static constexpr std::size_t object_max = std::size_t{2} << 30;

    /// @returns the message that `line` completes, if any
    /// @throws std::invalid_argument that names the member and what is wrong with it
    std::optional<dumped_message> add_line(std::string_view line);
    /// @throws std::invalid_argument if the input ended inside an object
    void finish() const;

private:
    json_parser parser_;
    std::size_t pending_bytes_ = 0;
};

}  // namespace sluice::tools
