// A received message that is known to be valid, without a decoded copy.
#pragma once

#include "tools/json/encoded_value.hpp"
#include "tools/json/text.hpp"

#include <sluice/codec/message_view.hpp>

namespace sluice::tools {

/// It accepts, repairs and refuses what delivery::message() does. The encoded message must outlive
/// it, and is copied only if its metadata has invalid text.
class checked_message {
public:
    /// How much of some bytes may be passed on, if more follow.
    using cut = std::size_t (*)(std::string_view);

    /// @throws boost::system::system_error if the message is malformed
    explicit checked_message(bytes_view encoded);
    checked_message(checked_message const&) = delete;
    checked_message& operator=(checked_message const&) = delete;

    message_view const& sections() const noexcept { return view_; }
    /// Null unless the body is one value.
    encoded_value const& body_value() const noexcept { return value_; }

    /// Whether message::body_bytes() has a result.
    bool has_bytes() const noexcept
    {
        return view_.body == body_kind::data || value_.type() == value_type::binary;
    }
    /// Whether message::body_text() has a result.
    bool has_text() const;
    /// Passes on the bytes or the text of the body. Several data sections are joined, and divided
    /// again where `usable` allows it.
    void for_each_part(cut usable, text_sink const& take) const;

private:
    std::error_code read(bytes_view encoded);

    bytes repaired_;
    message_view view_;
    encoded_value value_{raw_value{}};
};

}  // namespace sluice::tools
