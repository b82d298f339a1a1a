// Tells the layers above the client that a receiver is opened or has ended.
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

namespace sluice::client::detail {

class source_watcher {
public:
    /// Lists the addresses of the connection's remaining receivers, including those that open.
    using address_list = std::function<std::vector<std::string>()>;

    /// These two run on the connection's strand, and must neither block nor keep `remaining`.
    virtual void on_receiver_opening(std::string const& address) = 0;
    virtual void on_receiver_ended(std::string const& address, bool was_attached,
                                   address_list const& remaining) = 0;

protected:
    ~source_watcher() = default;
};

/// Thread-safe. A watcher is notified until it is destroyed.
class source_watchers {
public:
    void add(std::weak_ptr<source_watcher> watcher)
    {
        std::lock_guard const lock{mutex_};
        std::erase_if(all_, [](auto const& w) { return w.expired(); });
        all_.push_back(std::move(watcher));
    }

    void on_receiver_opening(std::string const& address)
    {
        std::lock_guard const lock{mutex_};
        for (auto const& weak : all_)
            if (auto const watcher = weak.lock())
                watcher->on_receiver_opening(address);
    }

    /// Allocates nothing while there is no watcher.
    template <class Receiver, class Sessions>
    void on_receiver_ended(Receiver const& ended, Sessions const& sessions)
    {
        auto const remaining = [&] {
            std::vector<std::string> addresses;
            for (auto const& session : sessions)
                for (auto const& link : session->links())
                    if (link->is_receiver() && !link->ended())
                        addresses.push_back(static_cast<Receiver const&>(*link).asked_source());
            return addresses;
        };
        std::lock_guard const lock{mutex_};
        for (auto const& weak : all_)
            if (auto const watcher = weak.lock())
                watcher->on_receiver_ended(ended.asked_source(), ended.comes_back(), remaining);
    }

private:
    std::mutex mutex_;
    std::vector<std::weak_ptr<source_watcher>> all_;  // guarded
};

}  // namespace sluice::client::detail
