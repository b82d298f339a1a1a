#include "tools/probe/address_facts.hpp"

#include <format>

namespace sluice::tools::probe {

std::optional<std::string> refusal(address_facts const& facts)
{
    if (facts.foreign_consumed)
        return "is not empty, and a message was consumed: the broker sent it settled, although it "
               "had agreed to send unsettled";
    if (facts.copies)
        return "is a stream or a topic: the probe could not take its messages back";
    if (facts.foreign)
        return "is not empty; its message was released";
    if (facts.earlier_probe)
        return "is not empty: it holds a message from an earlier probe, or from one that is still "
               "running";
    if (facts.consumers > 0)
        return "has a consumer, which would get the probe's messages";
    if (facts.messages > 0)
        return std::format("is not empty: its message count is {}, and the probe took no delivery. "
                           "A message whose id starts with 'probe-' is from an earlier probe",
                           facts.messages);
    if (facts.may_send_settled)
        return "may deliver settled messages, so the probe could consume somebody else's";
    if (facts.marker_lost)
        return "did not return a trial message; it may have another consumer";
    return std::nullopt;
}

}  // namespace sluice::tools::probe
