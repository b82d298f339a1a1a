// Translates between a consumer's deliveries and the terms of its policy.
#pragma once

#include "client/driver/receiver_core.hpp"
#include "client/state/consumer_policy.hpp"

namespace sluice::client::detail {

/// Empty if the message is malformed, which the handler finds out for itself.
message_view sections_of(delivery const& d) noexcept;
/// The message id, or else the stream offset or the delivery id, as printable text.
std::string message_label(delivery const& d);
bool has_expired(delivery const& d);
/// Also one that was given in a transaction. `none` if the handler has not settled the delivery.
outcome_kind outcome_given(delivery const& d);
/// The reason, for the log. @pre outcome_given() is `rejected`
std::string rejection_by_handler(delivery const& d);
/// Whether the broker has taken the message back, to deliver it again.
inline bool is_taken_back(delivery const& d) noexcept { return d.stale() && !d.settled(); }

/// Knows how the broker treats a message that is returned to this source. Thread-safe.
class consumer_source {
public:
    consumer_source(receiver_core& link, receiver_options const& options);

    message_identity identify(delivery const& d, message_view const& sections) const;
    bool redelivers_rejected() const noexcept { return peer_.redelivers_rejected; }
    bool withholds_rolled_back() const noexcept { return peer_.withholds_rolled_back; }
    /// After the handler has thrown.
    consumer_policy::custody custody_of(delivery const& d, message_view const& sections) const;
    /// Returns it as a failed delivery.
    void give_back(delivery const& d) const;
    /// Returns an expired message so that it does not come again.
    /// @param came_back an ordinary return has not made the broker expire it
    /// @returns false, and does nothing, if the broker may have no outcome for that
    bool try_refuse(delivery const& d, bool came_back) const;

private:
    enum class queue_kind : std::uint8_t { unknown, stream, queue };
    bool is_from_stream(message_view const& sections) const;

    receiver_core& link_;
    std::string const address_;
    peer_profile const peer_;
    bool const peer_is_anonymous_;
    bool const modifies_;
    bool const is_log_;
    std::shared_ptr<std::atomic<queue_kind>> const kind_ =
        std::make_shared<std::atomic<queue_kind>>(queue_kind::unknown);
};

}  // namespace sluice::client::detail
