// Applies the option `redeliver` to the profile of a message's source.
#include "dispatch/redelivery_policy.hpp"

#include "client/driver/receiver_core.hpp"
#include "client/driver/receiving/give_back.hpp"

namespace sluice::dispatch::detail {

bool is_from_log(client::delivery const& d)
{
    return client::detail::return_facts_of(d).is_from_log();
}

/// A stale delivery cannot be settled, so a listener that tries to would fail for ever.
bool is_kept(redelivery choice, client::delivery const& d, bool is_waiting)
{
    return (choice == redelivery::local && (is_waiting || !d.stale())) || is_from_log(d);
}

bool is_last_copy(client::delivery const& d)
{
    auto const& held = client::detail::delivery_core::of(d);
    if (d.answered())
        return false;
    if (auto const end = held.link->end_reason())  // A server may detach after its last message.
        return end->error.empty() && end->code == error::link_detached_by_peer;
    if (is_from_log(d))
        return !held.position;  // Without one, the receiver cannot resume here.
    auto const source = held.link->remote().source;
    auto const is_subscription =
        client::detail::is_exchange(source) || client::detail::is_topic(source);
    return source.dynamic || (is_subscription && source.durable == terminus_durability::none);
}

bool needs_repeated_drains(client::receiver const& link)
{
    auto const peer = client::detail::receiver_core::of(link).core().remote();
    return client::detail::profile_of(peer).answers_drain_early;
}

client::detail::prefetch_size prefetch_for(client::receiver const& link,
                                           std::optional<std::uint32_t> asked)
{
    auto& receiver = client::detail::receiver_core::of(link);
    auto const peer = client::detail::profile_of(receiver.core().remote());
    return !asked && receiver.credit().starts_small_on(peer)
               ? client::detail::prefetch_size::ramp()
               : asked.value_or(client::detail::default_prefetch);
}

client::detail::credit_renewal renewal_for(client::receiver const& link)
{
    auto const peer = client::detail::receiver_core::of(link).core().remote();
    return client::detail::renewal_for(client::detail::profile_of(peer));
}

}  // namespace sluice::dispatch::detail
