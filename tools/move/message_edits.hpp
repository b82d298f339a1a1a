// What `sluice move` reads from an encoded message, and the changes that it makes.
#pragma once

#include <sluice/client/remote.hpp>
#include <sluice/codec/message.hpp>
#include <sluice/codec/message_view.hpp>
#include <sluice/codec/types.hpp>

#include <optional>
#include <string_view>

namespace sluice::tools {

/// Whether its absolute-expiry-time has passed.
bool has_expired(std::optional<timestamp> expiry);

/// Whether it has the application property `name`. True if it cannot be decoded.
bool may_have_property(bytes_view content, std::string_view name);

/// Artemis drops a message if its address has had one with the same value.
inline constexpr std::string_view duplicate_id_property = "_AMQ_DUPL_ID";

struct kept_entries {
    bool duplicate_id = false;
    bool delivery_counts = true;  ///< those in annotations
};

/// Removes what routed, scheduled or deduplicated a message on its last hop, by the lists of
/// delivery::for_next_hop(). Unlike that call, it keeps the `kept_entries`, a delivery time that is
/// still to come, and the kind of the destination if the target ignores it.
class last_hop_filter {
public:
    last_hop_filter() = default;
    last_hop_filter(client::remote_open const& target, kept_entries kept);

    /// Everything else stays byte for byte as it is, even invalid text.
    /// @pre `view` is of `whole`, and `front` is a copy of that up to the body or beyond
    void apply(bytes& front, bytes_view whole, message_view const& view) const;
    /// @param was_received false for a message that somebody wrote, which loses only a delivery
    /// time that has passed and the mark of a compressed body
    void apply(message& m, bool was_received) const;

private:
    bool removes_annotation(std::string_view name, raw_value content, bool was_received) const;
    bool removes_property(std::string_view name, bool was_received) const;

    bool removes_kind_ = false;
    kept_entries kept_;
};

/// These leave the other sections byte for byte as they are. The last two throw
/// std::invalid_argument if the message cannot be decoded.
void reset_delivery_count(bytes& content);  ///< in the header
/// Removes the absolute-expiry-time, and the ttl, of which a broker may have left nothing.
/// @pre the message has properties
void remove_expiry(bytes& content);
/// Does nothing if the message lacks the application property `name`.
void replace_property(bytes& content, std::string_view name, std::string_view text);

}  // namespace sluice::tools
