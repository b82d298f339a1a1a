// What the Azure layer needs of a receiver, because the service's locks expire.
#pragma once

#include <sluice/client/connection.hpp>
#include <sluice/client/detail/spawn.hpp>

#include <vector>

namespace sluice::client::detail {

/// Turns on the switches for Service Bus, for the links that are opened from now on.
void expect_azure(connection const& on);
/// Whether the peer's SASL mechanisms show that it is Azure. Its open names no product.
bool has_azure_login(connection const& on);

/// From now on `link` requests only the messages that a call or a handler waits for.
/// @pre it has no credit, and no other thread uses it
composed<> request_on_demand(receiver link, std::uint32_t unsettled_max, milliseconds round_trip);

/// A receiver's unsettled deliveries, prefetched ones included. It does not keep the link open.
/// Thread-safe.
class held_deliveries {
public:
    /// Keys ascend in the order of arrival.
    using key = std::uint64_t;
    struct arrival {
        key id = 0;
        bytes tag{};
        bytes message_annotations{};  ///< encoded; empty if there are none
    };
    struct listing {
        std::vector<key> all{};
        std::vector<arrival> added{};
    };

    explicit held_deliveries(receiver const& of);

    /// Lists those without an outcome. @param first_new the lowest key that counts as added
    /// @pre this object outlives the task
    composed<listing> list(key first_new) const;
    /// Makes a delivery stale and logs `warning`, unless it has an outcome by now.
    void drop(key id, std::string warning) const;
    void warn(std::string const& text) const;
    remote_attach remote() const;

private:
    std::shared_ptr<receiver_core> link_;
};

/// Each later consumer of a queue on `on` keeps a result of `make` until it ends. `make` must not
/// block, or keep the receiver. @pre no other thread uses the connection
void attach_to_consumers(
    connection const& on,
    std::function<std::shared_ptr<void>(connection const&, receiver const&)> make);

}  // namespace sluice::client::detail
