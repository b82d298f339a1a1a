// One text for each cause.
#include "tools/audit/report/stall_text.hpp"

#include "tools/common/progress.hpp"

#include <fmt/format.h>

namespace sluice::tools {
namespace {

std::string explain_no_credit(link_stall const& stall, bool consumer)
{
    if (!consumer)
        return "The server granted no credit. Brokers apply this backpressure when a queue is full "
               "or memory or disk is low.";
    if (stall.unsettled != 0)
        return fmt::format(
            "The client held {} and granted no more credit. Its prefetch is probably full: settle "
            "messages sooner, or raise the prefetch.",
            counted(static_cast<std::uint64_t>(stall.unsettled), "unsettled message"));
    return stall.deliveries == 0 ? "The client granted no credit, so the server could not send. "
                                   "Check that the consumer was started."
                                 : "The client had nothing left to settle, but granted no more "
                                   "credit. Check that it renews credit.";
}

}  // namespace

stall_label label_of(stall_cause cause) noexcept
{
    switch (cause) {
    case stall_cause::sender_idle: return {"Sender idle", "idle"};
    case stall_cause::attach_pending: return {"No reply to attach", "failed"};
    case stall_cause::tcp_window: return {"TCP window closed", "window"};
    case stall_cause::session_window: return {"Session window closed", "window"};
    case stall_cause::no_credit: return {"No link credit", "credit"};
    case stall_cause::partial_delivery: return {"Unfinished delivery", "failed"};
    case stall_cause::unknown: break;
    }
    return {"Unknown", "idle"};
}

std::string explain_stall(link_stall const& stall, audit::direction d)
{
    bool const consumer = d == audit::direction::from_server;
    auto const* const sending = consumer ? "server" : "client";
    auto const* const receiving = consumer ? "client" : "server";
    switch (stall.cause) {
    case stall_cause::sender_idle:
        return fmt::format("The {} had a credit of {} and sent nothing.{}", sending,
                           grouped(static_cast<std::uint64_t>(stall.credit)),
                           consumer ? " The queue may be empty, or a selector or another consumer "
                                      "may leave no messages for this link."
                                    : "");
    case stall_cause::attach_pending:
        return "One side attached the link, and the other had not replied.";
    case stall_cause::tcp_window:
        return fmt::format(
            "The {} stopped reading from its socket. This blocks the whole connection.", receiving);
    case stall_cause::session_window:
        return fmt::format("The {}'s incoming-window was used up. This blocks every link on which "
                           "it receives in the session, even with credit.",
                           receiving);
    case stall_cause::no_credit: return explain_no_credit(stall, consumer);
    case stall_cause::partial_delivery:
        return fmt::format("The {} sent part of a message and then stopped. Later messages on the "
                           "link wait behind it.",
                           sending);
    case stall_cause::unknown: break;
    }
    return {};
}

}  // namespace sluice::tools
