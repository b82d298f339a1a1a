// Translates between a consumer's deliveries and the terms of its policy.
#pragma once

#include "client/driver/receiver_core.hpp"
#include "client/driver/receiving/give_back.hpp"
#include "client/state/consumer_policy.hpp"

#include <sluice/client/consumer.hpp>

namespace sluice::client::detail {

/// Empty if the message is malformed, which the handler finds out for itself.
message_view sections_of(delivery const& d) noexcept;
/// The message id, or else the stream offset or the delivery id, as printable text.
std::string message_label(delivery const& d);
bool can_expire(message_view const& sections) noexcept;
/// Whether its `ttl` has run out while this client held it.
bool has_expired(delivery const& d);
/// Logs such a message, and returns it as plan_expiry() says.
void skip_expired(delivery const& d);
/// What a handler has done with its delivery.
enum class handling : std::uint8_t {
    none,
    accepted,
    rejected,
    refused,      ///< it has given the message back, and will not get it again
    returned,     ///< with release() or modify()
    rolled_back,  ///< whatever the outcome in the transaction was
};
/// In a transaction that is undecided, the outcome counts as given.
handling handling_of(delivery const& d);
bool is_in_undecided_transaction(delivery const& d) noexcept;
/// Where the message is after a failed try.
consumer_policy::custody custody_of(delivery const& d);
/// The reason, for the log. @pre handling_of() is `rejected`
std::string rejection_by_handler(delivery const& d);
/// Whether the broker has taken the message back, to deliver it again.
inline bool is_taken_back(delivery const& d) noexcept { return d.stale() && !d.settled(); }

/// Applies what is known about the broker and the source to a consumer's messages. Thread-safe.
class consumer_source {
public:
    consumer_source(receiver_core& link, consumer_options const& options);

    message_identity identify(delivery const& d, message_view const& sections) const;
    /// Whether it may go to another instance, as a surplus would. One that can expire stays,
    /// because the broker would delete it.
    bool is_releasable(delivery const& d) const;
    peer_profile const& peer() const noexcept { return peer_; }
    /// See consumer_rules::hold_max.
    clock_time hold_max() const noexcept;
    /// The cause with which such a message is released.
    return_cause sharing_cause() const;
    /// Returns a failed message at the consumer's end.
    void hand_over(delivery const& d) const;

private:
    receiver_core& link_;
    peer_profile const peer_;
    bool const may_count_unseen_;
    bool const shares_;
};

}  // namespace sluice::client::detail
