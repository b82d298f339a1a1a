// The link_order of a container, for the threads of all its connections.
#pragma once

#include "client/state/link_order.hpp"

#include <mutex>

namespace sluice::client::detail {

/// Thread-safe. It calls each order_member outside its lock.
class container_order {
public:
    /// Also tells a receiver that is displaced.
    order_verdict ask(order_request request);
    bool is_held(order_key const& key);
    void add_key(order_id id, order_key key, bool keeps_messages);
    /// Called on the application's thread, so that its next call finds the end on any connection.
    void announce_end(order_id scope) noexcept;
    void set_stage(order_id id, order_stage stage);
    void remove(order_id id);

private:
    template <class Change>
    auto locked(Change change)
    {
        std::lock_guard const lock{mutex_};
        return change(order_);
    }

    std::mutex mutex_;
    link_order order_;
};

}  // namespace sluice::client::detail
