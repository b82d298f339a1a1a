// Postpones attaches, and resumes them after the detaches.
#include "client/driver/attach_order.hpp"

#include "client/driver/link_core.hpp"

#include <algorithm>
#include <utility>

namespace sluice::client::detail {

bool attach_order::admits(link_core& receiver)
{
    auto const holds_name = [&](auto const& other) {
        return other->closing() && other->as_receiver() && other->name() == receiver.name();
    };
    if (stopping_ == 0 && std::ranges::none_of(receiver.session()->links(), holds_name))
        return true;
    waiting_.push_back(receiver.weak_from_this());
    return false;
}

void attach_order::on_stop_ended()
{
    owner_.post([this](connection_core&) {
        --stopping_;
        resume();
    });
}

void attach_order::on_link_ended()
{
    if (!waiting_.empty())
        owner_.post([this](connection_core&) { resume(); });
}

void attach_order::resume()
{
    if (stopping_ > 0)
        return;
    owner_.write_queued();  // The engine writes attaches before detaches.
    for (auto const& each : std::exchange(waiting_, {}))
        if (auto const link = each.lock())
            link->attach_if_waiting();
}

}  // namespace sluice::client::detail
