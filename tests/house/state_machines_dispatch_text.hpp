// What docs/internals/state-machines says of the dispatcher's machines, in the order of the
// enumerations of sluice/dispatch/states.hpp.
#pragma once

#include "state_machines_text.hpp"

namespace sluice::house {

inline constexpr heading about_lifecycle{
    "dispatcher-lifecycle",
    "",
    "Dispatcher: lifecycle",
    "A dispatcher delivers one session's messages to its consumers, one at a time. It serves "
    "requests (rollback, commit, close) in every state except `closed`. It delivers only in "
    "`running`, while the machine in the next section is `idle` and no request is waiting. The "
    "tables are in `include/sluice/dispatch/states.hpp`.",
    "the dispatcher is closed, and refuses the call.",
    "none, because these states are local."};
inline constexpr named lifecycle_states[] = {
    {"created", "no thread yet; messages are buffered"},
    {"stopped", "messages are buffered; requests are served"},
    {"running", "messages are delivered; requests are served before any message"},
    {"closed", "all messages were returned, or the session has ended"}};
inline constexpr named lifecycle_events[] = {
    {"start", "start()"},
    {"start_stopped", "start(true): starts the thread without delivering"},
    {"stop", "stop(); does not wait for a running listener"},
    {"close", "a close has completed"},
    {"lost", "the session has ended, or a deadline has ended it", false}};

inline constexpr heading about_service{
    "dispatcher-service",
    "4.4",
    "Dispatcher: rollback, commit, close [2.6.7, 3.4, 4.3, 4.4]",
    "A rollback stops delivery, drains the links, and then returns all unacknowledged messages in "
    "arrival order, including those of unregistered consumers. Two kinds of message stay in the "
    "dispatcher: presettled ones, which cannot be returned, and those that it will redeliver "
    "itself. A consumer that only browses has its messages settled without an outcome. A close is "
    "a rollback that does not resume delivery. Without a transaction, the states `discharging` and "
    "`declaring` below complete immediately.",
    "the event is a late response, and is ignored.",
    "a commit whose response was lost is reported as `in doubt`. A rollback that times out may be "
    "incomplete, so the session ends and the peer redelivers everything. With `reconnect`, the "
    "rollback finishes later instead."};
inline constexpr named service_states[] = {
    {"idle", "messages are delivered if the dispatcher is running and no request waits"},
    {"draining", "the peer has been asked to use or return the credit of every link"},
    {"discharging", "nothing can arrive any more; the transaction is being rolled back"},
    {"releasing", "all held messages are returned in one step"},
    {"committing", "delivered messages are accepted; the transaction is being committed"},
    {"declaring", "the next transaction is being declared"},
    {"ended", "closed, or the session is gone"}};
inline constexpr named service_events[] = {
    {"rollback", "a rollback, recover or close starts"},
    {"commit", "a commit starts"},
    {"quiet", "every link has drained or ended"},
    {"discharged", "the peer has confirmed the rollback"},
    {"released", "every returned message is settled"},
    {"released_for_good", "the same, for a close"},
    {"committed", "the peer has accepted the discharge"},
    {"refused", "the commit failed or is in doubt"},
    {"declared", "the declare has succeeded or failed"},
    {"late", "the waiting call has timed out, in a close or without `reconnect`"},
    {"lost", "the session has ended", false},
    {"discard", "a listener has thrown, and its sends are the transaction's only work"},
    {"interrupted", "the connection was lost, and will be restored"}};

}  // namespace sluice::house
