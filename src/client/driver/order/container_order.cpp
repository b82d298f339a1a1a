// Carries the decisions of link_order to the strands that they concern.
#include "client/driver/order/container_order.hpp"

#include "client/driver/receiver_core.hpp"

namespace sluice::client::detail {
namespace {

void resume_waiters(link_order::woken const& waiters)
{
    for (auto const& [id, weak] : waiters) {
        auto const owner = weak.lock();
        if (owner && id.link == 0) {
            static_cast<connection_core*>(owner.get())->post([](connection_core& on) {
                on.order().resume_connect();
            });
        } else if (auto const link = std::static_pointer_cast<link_core>(owner)) {
            link->core().post([link](connection_core&) { link->as_receiver()->end().resume(); });
        }
    }
}

}  // namespace

order_verdict container_order::ask(order_request request)
{
    auto verdict = locked([&](link_order& order) { return order.ask(std::move(request)); });
    if (auto const link = std::static_pointer_cast<link_core>(verdict.displaced.lock()))
        link->core().post([link](connection_core&) { link->yield_subscription(); });
    return verdict;
}

void container_order::add_key(order_id id, order_key key, bool keeps_messages)
{
    locked([&](link_order& order) { order.add_key(id, std::move(key), keeps_messages); });
}

void container_order::announce_end(order_id scope) noexcept
{
    locked([&](link_order& order) { order.announce_end(scope); });
}

void container_order::set_stage(order_id id, order_stage stage)
{
    resume_waiters(locked([&](link_order& order) { return order.set_stage(id, stage); }));
}

void container_order::remove(order_id id)
{
    resume_waiters(locked([&](link_order& order) { return order.remove(id); }));
}

void container_order::wait_for_marker(order_id id, std::weak_ptr<void> owner)
{
    locked([&](link_order& order) { order.wait_for_marker(id, std::move(owner)); });
}

std::vector<std::shared_ptr<link_core>> container_order::end_marker_wait(std::uintptr_t connection)
{
    auto const woken = locked([&](link_order& order) { return order.end_marker_wait(connection); });
    std::vector<std::shared_ptr<link_core>> links;
    for (auto const& each : woken)
        if (auto link = std::static_pointer_cast<link_core>(each.owner.lock()))
            links.push_back(std::move(link));
    return links;
}

}  // namespace sluice::client::detail
