// Decides from the peer's profile whether returning a message to it is safe.
#pragma once

#include "client/state/peer_profile.hpp"

#include <sluice/dispatch/options.hpp>

#include <cstdint>
#include <optional>

namespace sluice::dispatch::detail {

/// A RabbitMQ quorum queue counts every returned message against its delivery limit, even one that
/// was only prefetched. A RabbitMQ stream never redelivers. The attach does not name the queue
/// type, so redelivery::automatic keeps the messages of every RabbitMQ source.
class redelivery_policy {
public:
    explicit redelivery_policy(client::remote_open const& peer)
        : peer_{client::detail::profile_of(peer)}
    {
    }

    bool supports_modified() const noexcept { return !peer_.refuses_modified; }
    bool keeps_after_rollback(redelivery choice, client::delivery const& d) const;
    /// A queue gets a failed message back, so that its delivery limit and dead-lettering apply.
    bool keeps_after_failure(redelivery choice, client::delivery const& d) const;
    /// The position of `d` if it comes from a RabbitMQ stream.
    std::optional<std::int64_t> stream_offset(client::delivery const& d) const;

private:
    client::detail::peer_profile peer_;
};

}  // namespace sluice::dispatch::detail
