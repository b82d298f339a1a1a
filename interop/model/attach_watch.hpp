// Which links of a connection are attached since it last opened.
#pragma once

#include <sluice/client/client.hpp>
#include <sluice/client/observer.hpp>

#include <cstdint>
#include <mutex>
#include <set>
#include <string>
#include <utility>

namespace sluice::test::broker_model {

class attach_watch final : public client::observer {
public:
    /// Whether a sender and a receiver of `address` have attached after that many reconnects.
    bool has_pair(std::string const& address, std::uint64_t reconnects) const
    {
        std::lock_guard const lock{mutex_};
        return opens_ == reconnects + 1 && attached_.contains({role::sender, address})
               && attached_.contains({role::receiver, address});
    }

private:
    void on_connection_state(client::observed_connection const&,
                             client::state_change const& to) override
    {
        std::lock_guard const lock{mutex_};
        attached_.clear();
        if (to.state == client::connection_state::open)
            ++opens_;
    }
    void on_link_attached(client::observed_link const& at) override
    {
        std::lock_guard const lock{mutex_};
        attached_.emplace(at.role, at.address);
    }

    mutable std::mutex mutex_;
    std::uint64_t opens_ = 0;
    std::set<std::pair<role, std::string>> attached_;
};

}  // namespace sluice::test::broker_model
