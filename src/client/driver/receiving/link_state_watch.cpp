// Decodes link-state properties and publishes their changes.
#include "client/driver/receiving/link_state_watch.hpp"

#include "client/threads/subscription.hpp"

#include <sluice/codec/codec.hpp>

namespace sluice::client::detail {

value_map link_state_watch::current() const
{
    std::lock_guard const lock{mutex_};
    return current_;
}

std::shared_ptr<notice_channel<link_state_change>> link_state_watch::subscribe(
    failure_ptr const& end, std::shared_ptr<completion_queue> queue)
{
    constexpr std::size_t kept = 16;
    return detail::subscribe(changes_, end, std::move(queue), kept);
}

void link_state_watch::set(raw_value properties)
{
    link_state_change change;
    value decoded;
    auto in = properties.encoded;
    if (auto* const map = decode(in, decoded) ? nullptr : decoded.get_if<value_map>())
        change.properties = std::move(*map);
    {
        std::lock_guard const lock{mutex_};
        if (current_ == change.properties)
            return;
        current_ = change.properties;
    }
    changes_.publish(change);
}

}  // namespace sluice::client::detail
