// Postpones attaches, and ends stops early.
#include "client/driver/detach_order.hpp"

#include "client/driver/link_core.hpp"

#include <algorithm>
#include <utility>

namespace sluice::client::detail {

void detach_order::on_stop_begun(link_core& receiver)
{
    stops_.push_back({receiver.shared_from_this()});
    is_active_ = true;
}

void detach_order::on_stop_ended(link_core const& receiver)
{
    auto const at =
        std::ranges::find_if(stops_, [&](stop const& s) { return s.receiver.get() == &receiver; });
    ready_.insert(ready_.end(), at->successors.begin(), at->successors.end());
    stops_.erase(at);
    if (stops_.empty() || !ready_.empty())
        owner_.post([this](connection_core&) { resume(); });
}

void detach_order::on_link_ended()
{
    if (without_name_.empty())
        return;
    for (auto& each : std::exchange(without_name_, {})) ready_.push_back(std::move(each));
    owner_.post([this](connection_core&) { resume(); });
}

void detach_order::before_attach(link_core const& link)
{
    if (!is_active_)
        return;
    for (auto const& s : std::vector{stops_})
        if (s.receiver->is_dropped() && s.receiver->refers_to() != link.refers_to())
            s.receiver->end_stop_early();
    resume();
}

/// A subscriber that was opened before the send has to get the message.
[[gnu::noinline]] void detach_order::make_way_for_send()
{
    for (auto const& s : std::vector{stops_})
        if (s.receiver->is_dropped() || !s.successors.empty())
            s.receiver->end_stop_early();
    if (!ready_.empty())
        resume();
}

bool detach_order::awaits_stop(link_core& link)
{
    auto const latest = std::find_if(stops_.rbegin(), stops_.rend(), [&](stop const& s) {
        return s.receiver->refers_to() == link.refers_to();
    });
    if (latest == stops_.rend())
        return false;
    latest->successors.push_back(link.weak_from_this());
    return true;
}

bool detach_order::awaits_name(link_core& link)
{
    auto const holds_name = [&](auto const& other) {
        return other->closing() && other->as_receiver() && other->name() == link.name();
    };
    if (!link.as_receiver() || std::ranges::none_of(link.session()->links(), holds_name))
        return false;
    without_name_.push_back(link.weak_from_this());
    return true;
}

void detach_order::resume()
{
    owner_.write_queued();  // The engine writes attaches before detaches.
    is_active_ = !stops_.empty();
    for (auto const& each : std::exchange(ready_, {}))
        if (auto const link = each.lock())
            link->attach_if_waiting();
}

}  // namespace sluice::client::detail
