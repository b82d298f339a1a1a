// The locked messages of Azure Service Bus.
#pragma once

#include <sluice/client/connection.hpp>
#include <sluice/client/receiver.hpp>

#include <functional>
#include <memory>
#include <string>

namespace sluice::tools {

/// Renews the locks of a receiver's unsettled messages while it exists, and confirms their accepts.
/// The service refuses an accept if it throttles the namespace, or if the lock has expired.
class service_bus_source {
public:
    /// Gets the cause if the service may deliver the message again, and otherwise an empty string.
    using completion = std::function<void(std::string const&)>;

    /// For a receiver from `address`. Service Bus reports a refusal only in mode `second`, in which
    /// other peers might never settle.
    static receiver_settle_mode settle_mode(client::connection const& on,
                                            std::string const& address);
    /// @param start the encoded message, or its beginning
    static bool is_locked(client::delivery const& d, bytes_view start);

    service_bus_source(client::connection const& on, client::receiver const& link);

    /// A refused accept is repeated for up to a minute, unless the lock is lost.
    /// @param done is called on a thread of the container
    void accept(client::delivery d, completion done) const;

private:
    struct entity;

    std::shared_ptr<entity> entity_;
    std::shared_ptr<void> locks_;
};

}  // namespace sluice::tools
