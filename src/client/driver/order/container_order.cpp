// Carries the decisions of link_order to the strands that they concern.
#include "client/driver/order/container_order.hpp"

namespace sluice::client::detail {
namespace {

void resume_waiters(link_order::woken const& waiters)
{
    for (auto const& each : waiters)
        if (auto const member = each.owner.lock())
            member->wake();
}

}  // namespace

order_verdict container_order::ask(order_request request)
{
    auto verdict = locked([&](link_order& order) { return order.ask(std::move(request)); });
    if (auto const member = verdict.displaced.lock())
        member->displace();
    return verdict;
}

bool container_order::is_held(order_key const& key)
{
    return locked([&](link_order& order) { return order.is_held(key); });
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

}  // namespace sluice::client::detail
