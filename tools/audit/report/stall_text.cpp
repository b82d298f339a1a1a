// One text for each cause.
#include "tools/audit/report/stall_text.hpp"

#include "tools/audit/report/subject.hpp"
#include "tools/common/progress.hpp"

#include <format>

namespace sluice::tools {
namespace {

std::string unsettled_text(link_stall const& stall)
{
    return counted(static_cast<std::uint64_t>(stall.unsettled), "unsettled message");
}

std::string explain_no_credit(link_stall const& stall, bool consumer)
{
    if (!consumer)
        return "The server granted no credit. Brokers apply this backpressure when a queue is full "
               "or memory or disk is low.";
    if (stall.unsettled != 0)
        return std::format(
            "The client held {}{} and granted no more credit. Its prefetch is probably full: "
            "settle messages sooner, or raise the prefetch.",
            unsettled_text(stall), stall.whole_history ? "" : ", not counting any earlier ones,");
    if (!stall.whole_history)
        return "The client granted no more credit. The report cannot tell whether it held "
               "unsettled messages, because frames are missing.";
    return stall.deliveries == 0 ? "The client granted no credit, so the server could not send. "
                                   "Check that the consumer was started."
                                 : "The client had nothing left to settle, but granted no more "
                                   "credit. Check that it renews credit.";
}

std::string explain_unknown(link_stall const& stall)
{
    if (!stall.in_flight)
        return "The report cannot tell why, because the recording lacks earlier frames.";
    return std::format("The link had {} and a credit of {}. The report cannot tell why it waited, "
                       "because TCP had not acknowledged its last frames.",
                       unsettled_text(stall),
                       stall.credit < 0 ? "unknown size"
                                        : grouped(static_cast<std::uint64_t>(stall.credit)));
}

std::string explain_outage(link_stall const& stall)
{
    auto const* const sending = sender_name(stall.outage_direction);
    auto const* const receiving = sender_name(audit::opposite(stall.outage_direction));
    if (stall.cause == stall_cause::tcp_window)
        return std::format("The {} stopped reading from its socket, and its TCP window closed. "
                           "This blocks the whole connection.",
                           receiving);
    if (stall.cause == stall_cause::unacknowledged)
        return std::format("The {}'s data was not acknowledged, although TCP retransmitted it. The "
                           "network drops packets, or the {}'s host is down.",
                           sending, receiving);
    return std::format("The proxy could not write to the {}. It cannot tell whether that side "
                       "stopped reading or the network is down.",
                       receiving);
}

}  // namespace

stall_label label_of(stall_cause cause) noexcept
{
    switch (cause) {
    case stall_cause::sender_idle: return {"Sender idle", "idle", "sender-idle"};
    case stall_cause::drained: return {"Credit drained", "idle", "drained"};
    case stall_cause::attach_pending: return {"No reply to attach", "failed", "attach-unanswered"};
    case stall_cause::session_window: return {"Session window closed", "window", "session-window"};
    case stall_cause::no_credit: return {"No link credit", "credit", "no-credit"};
    case stall_cause::partial_delivery:
        return {"Unfinished delivery", "failed", "delivery-unfinished"};
    case stall_cause::tcp_window: return {"TCP window closed", "window", "tcp-window"};
    case stall_cause::unacknowledged: return {"Data not acknowledged", "failed", "unacknowledged"};
    case stall_cause::write_blocked: return {"Proxy cannot write", "window", "write-blocked"};
    case stall_cause::unknown: break;
    }
    return {"Cause unknown", "idle", "unknown"};
}

std::string explain_stall(link_stall const& stall, audit::direction d)
{
    bool const consumer = d == audit::direction::from_server;
    auto const* const sending = sender_name(d);
    auto const* const receiving = sender_name(audit::opposite(d));
    switch (stall.cause) {
    case stall_cause::sender_idle:
        return std::format("The {} had a credit of {} and sent nothing.{}", sending,
                           grouped(static_cast<std::uint64_t>(stall.credit)),
                           consumer ? " The queue may be empty, or a selector or another consumer "
                                      "may leave no messages for this link."
                                    : "");
    case stall_cause::drained:
        return std::format("The {} drained its credit, and no message was available. The {} "
                           "cannot send until it gets new credit.",
                           receiving, sending);
    case stall_cause::attach_pending:
        return "One side attached the link, and the other had not replied.";
    case stall_cause::session_window:
        return std::format("The {}'s incoming-window was used up. This blocks every link on which "
                           "it receives in the session, even with credit.",
                           receiving);
    case stall_cause::no_credit: return explain_no_credit(stall, consumer);
    case stall_cause::partial_delivery:
        return std::format("The {} sent part of a message and then stopped. Later messages on the "
                           "link wait behind it.",
                           sending);
    case stall_cause::tcp_window:
    case stall_cause::unacknowledged:
    case stall_cause::write_blocked: return explain_outage(stall);
    case stall_cause::unknown: break;
    }
    return explain_unknown(stall);
}

}  // namespace sluice::tools
