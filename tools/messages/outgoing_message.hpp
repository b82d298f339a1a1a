// The messages that `sluice send` sends: everything but where their bodies come from.
#pragma once

#include <sluice/codec/message.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace sluice::tools {

/// What each message has beside its body. "{}" in the message id is replaced by the message's
/// number, from 1.
struct outgoing_sections {
    header head{};
    message_properties properties{};
    std::string message_id{};
    std::vector<std::pair<std::string, value>> application_properties{};
    bool text_as_data = false;
    std::vector<std::pair<std::string, value>> annotations{};
};

/// Encodes messages with the same sections. Not thread-safe.
class outgoing_encoder {
public:
    explicit outgoing_encoder(outgoing_sections sections);

    /// The sections before the body of message `number`, encoded.
    bytes head(std::uint64_t number) const;
    /// A message whose body is a string, or one data section if text_as_data is set.
    /// @pre a string is UTF-8
    bytes with_text(std::uint64_t number, std::string_view text) const;
    bytes with_data(std::uint64_t number, bytes_view data) const;
    /// Sets the fields that the sections give, and keeps the others.
    void apply_to(message& m, std::uint64_t number) const;

private:
    bytes encode(std::uint64_t number) const;

    outgoing_sections sections_;
    bytes same_;  // the head, if it is the same for all
};

/// As encode(), but a message without a body gets no body section.
bytes encode_sections(message m);

}  // namespace sluice::tools
