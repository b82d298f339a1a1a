// Translates between a consumer's deliveries and the terms of its policy.
#pragma once

#include "client/driver/receiver_core.hpp"
#include "client/driver/receiving/give_back.hpp"
#include "client/retries/retry_queue.hpp"

#include <sluice/client/consumer.hpp>

namespace sluice::client::detail {

/// Empty if the message is malformed, which the handler finds out for itself.
message_view sections_of(delivery const& d) noexcept;
/// The message id, or else the stream offset or the delivery id, as printable text.
std::string message_label(delivery const& d);
/// Whether its `ttl` has run out while this client held it, and a release lets the broker expire
/// it.
bool has_expired(delivery const& d);
/// Logs such a message, and releases it.
void skip_expired(delivery const& d);
/// What a handler has done with its delivery.
enum class handling : std::uint8_t {
    none,
    accepted,
    rejected,
    refused,  ///< it has given the message back, and will not get it again
    released,
    modified,
    rolled_back,  ///< whatever the outcome in the transaction was
};
/// In a transaction that is undecided, the outcome counts as given.
handling handling_of(delivery const& d);
bool is_in_undecided_transaction(delivery const& d) noexcept;
/// Where the message is after a failed try.
custody custody_of(delivery const& d);
/// The reason, for the log. @pre handling_of() is `rejected`
std::string rejection_by_handler(delivery const& d);
/// Whether the broker has taken the message back, to deliver it again.
inline bool is_taken_back(delivery const& d) noexcept { return d.stale() && !d.settled(); }

/// Whether its handler or the broker may have ended the delivery, so that it can come again.
inline bool may_have_left(delivery const& d) noexcept { return d.answered() || d.stale(); }

/// Applies what is known about the broker and the source to a consumer's messages. Thread-safe.
class consumer_source {
public:
    consumer_source(receiver_core& link, consumer_options const& options);

    message_identity identify(delivery const& d) const
    {
        return identity_of(d.body(), peer_, may_count_unseen_);
    }
    /// Whether `arrived` is the redelivery of a message whose handler still runs.
    bool repeats(delivery const& running, message_identity const& arrived) const;
    peer_profile const& peer() const noexcept { return peer_; }

private:
    peer_profile const peer_;
    bool const may_count_unseen_;
};

}  // namespace sluice::client::detail
