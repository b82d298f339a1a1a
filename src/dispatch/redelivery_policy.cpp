// Applies the option `redeliver` to the profile of a message's source.
#include "dispatch/redelivery_policy.hpp"

#include "client/driver/give_back.hpp"

namespace sluice::dispatch::detail {

bool is_kept_after_rollback(redelivery choice, client::delivery const& d)
{
    if (choice == redelivery::by_peer)
        return false;
    auto const facts = client::detail::return_facts_of(d);
    // A queue has taken a stale delivery back already, so keeping it would duplicate it.
    return facts.is_from_log()
           || (!d.stale() && (choice == redelivery::local || facts.source.counts_release));
}

bool is_kept_after_failure(redelivery choice, client::delivery const& d)
{
    return choice != redelivery::by_peer
           && (client::detail::return_facts_of(d).is_from_log()
               || (!d.stale() && choice == redelivery::local));
}

}  // namespace sluice::dispatch::detail
