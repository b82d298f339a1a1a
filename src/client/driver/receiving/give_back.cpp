// Gathers the facts of a return, and carries out its plan.
#include "client/driver/receiving/give_back.hpp"

#include "client/driver/receiver_core.hpp"
#include "client/state/returned_messages.hpp"

namespace sluice::client::detail {

return_facts return_facts_of(client::delivery const& d)
{
    auto& source = delivery_core::of(d).link->source();
    return_facts const facts{source.profile(), read_returned(d.body(), d.settled())};
    if (facts.source.kind == source_kind::queue_or_stream && facts.message.stream_offset)
        source.ask_for_kind();
    return facts;
}

bool give_back(client::delivery const& d, return_cause cause)
{
    if (d.settled())
        return false;
    auto& core = delivery_core::of(d);
    auto const how =
        plan_return(cause, core.link->source().profile(), read_returned(d.body(), false));
    return how != way_back::keep && !core.give_back(how);
}

bool loss_returns_messages(receiver_core const& link)
{
    auto const source = link.remote().source;
    return profile_of(link.core().remote()).resumes_no_deliveries
           || (source.timeout == 0 && source.expiry_policy != "never");
}

}  // namespace sluice::client::detail
