// What `sluice move` reads from an encoded message, and the changes that it makes.
#pragma once

#include <sluice/codec/message_view.hpp>
#include <sluice/codec/types.hpp>

#include <optional>
#include <string_view>

namespace sluice::tools {

/// Whether its absolute-expiry-time has passed.
bool has_expired(std::optional<timestamp> expiry, timestamp now);

/// Whether it has the application property `name`. True if it cannot be decoded.
bool may_have_property(bytes_view content, std::string_view name);

/// A copy in which everything else stays byte for byte as it is, even invalid text.
/// @pre `view` is of `content`, and has the message annotation `name`
bytes without_annotation(bytes_view content, message_view const& view, std::string_view name);

/// Artemis drops a message if its address has had one with the same value.
inline constexpr std::string_view duplicate_id_property = "_AMQ_DUPL_ID";

/// Broker-J reads either as the time before which it must not deliver a message.
inline constexpr std::string_view delivery_time_annotations[] = {"x-opt-delivery-time",
                                                                 "x-qpid-not-valid-before"};

/// A copy without its delivery_time_annotations.
/// @returns nullopt unless it has one, and all of them have passed
std::optional<bytes> without_passed_delivery_time(bytes_view content, timestamp now);

/// These leave the other sections byte for byte as they are.
/// @throws std::invalid_argument if the message cannot be decoded
void reset_delivery_count(bytes& content);
/// Removes the absolute-expiry-time, and the ttl, of which a broker may have left nothing.
void remove_expiry(bytes& content);
/// Does nothing if the message lacks the application property `name`.
void replace_property(bytes& content, std::string_view name, std::string_view text);

}  // namespace sluice::tools
