// Decides when a durable subscription may attach to a broker that may still hold an earlier
// connection of this client.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace sluice::client::detail {

/// A marker is a temporary queue that the broker deletes with the connection that created it.
/// This is a state machine without I/O. Promises:
///  1. No subscription attaches while the broker has the marker of an earlier connection.
///  2. No subscription attaches before its own connection has a marker.
///  3. Only a refusal by the broker suspends these rules, and it never blocks a subscription.
class connection_markers {
public:
    /// Beyond this, the oldest marker is forgotten.
    static constexpr std::size_t brokers_max = 64;

    enum class step : std::uint8_t {
        wait,     ///< a request is in flight
        look_up,  ///< ask the broker for previous()
        create,
        retry,  ///< the subscriptions back off, and then ask again
        attach,
    };

    /// @param broker its container id
    void on_connected(std::string broker);
    /// A subscription wants to attach.
    step on_request();
    /// The request in flight, or step::wait if there is none.
    step in_flight() const noexcept { return in_flight_; }
    /// @pre a look-up is in flight
    std::string const& previous() const;

    // The answers to the request in flight.
    step on_gone();
    step on_created(std::string address);
    /// The marker still exists, or the broker could not say.
    step on_not_yet() noexcept;
    /// @param for_good the broker has closed the connection, and would do so each time
    step on_refused(bool for_good);

private:
    struct marker {
        std::string broker;
        std::string address;
    };
    void forget_previous();

    /// The latest marker on each broker, oldest first. One is forgotten when the broker says that
    /// it is gone, or refuses a request.
    std::vector<marker> markers_;
    /// The container id of the current connection's broker.
    std::string broker_;
    /// The request that awaits its answer: `look_up` or `create`, or else `wait`.
    step in_flight_ = step::wait;
    /// Whether subscriptions may attach on this connection: it has its marker, or was refused one.
    bool is_clear_ = false;
    /// Set once a broker has refused for good. Later connections then use no markers.
    bool is_off_ = false;
};

}  // namespace sluice::client::detail
