// Decodes received messages whose metadata has invalid text. RabbitMQ passes on whatever an AMQP
// 0-9-1 client puts into a property or header, and such a message must still reach the application.
#pragma once

#include <sluice/codec/message.hpp>

namespace sluice {

/// As decode(). Outside the body, a string that is not UTF-8 or a symbol that is not ASCII gets its
/// bytes above 127 percent-encoded, so that the message is valid and can be sent again.
std::error_code decode_leniently(bytes_view encoded, message& out, decode_fault* fault = nullptr);

/// As decode(). A view cannot change text, so a field of `properties` with invalid text is unset.
std::error_code decode_leniently(bytes_view encoded, message_view& out,
                                 decode_fault* fault = nullptr) noexcept;

/// The same message with valid text outside its body, or nothing if it is malformed otherwise.
std::optional<bytes> with_valid_text(bytes_view encoded);

}  // namespace sluice
