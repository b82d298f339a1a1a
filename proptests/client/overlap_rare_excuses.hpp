// A program for each excuse that generated programs almost never need.
#pragma once

#include <array>

namespace sluice::test::overlap {

struct rare_excuse {
    char const* row;  ///< of `excuse_table`, as a run prints it
    char const* program;
};

inline constexpr auto stop_before_commit = R"steps(
reconnects
task 0: from a known queue, settles second
    open the receiver
    receive
    begin
    settle in the transaction
    stop the receiver
)steps";

// clang-format off
inline constexpr std::array rare_excuses{
rare_excuse{"failure: stop_awaits_commit", stop_before_commit},
rare_excuse{"long_wait: stop_awaits_commit", stop_before_commit},
rare_excuse{"failure: other_stop_given_up", R"steps(
task 0: from a known queue
    open the receiver
    stop the receiver, keeping the handle, not awaited
    stop the receiver, with a short timeout, 0
)steps"},
rare_excuse{"failure: shared_session_on_classic", R"steps(
task 0: from a known queue
    begin
    send in the transaction
task 1: own session for transactions, from a known queue
    open the receiver
    receive
    begin
    settle in the transaction
    commit
)steps"},
rare_excuse{"overtaking_open: short_open", R"steps(
task 0: from a known queue
    open the receiver
    (the line stalls)
    close the receiver
task 1: connection 1, from a known queue, without an address
    open the sender
    open the receiver, with a short timeout, 5
)steps"},
rare_excuse{"overtaking_open: send_shortens_wait", R"steps(
task 0: from a plain name with a link name
    open the receiver
    pause, 10
    drop the receiver
task 1: connection 1, from a plain name with a link name, without an address
    open the sender
    pause, 13
    open the receiver, not awaited
    send, with a short timeout
)steps"},
rare_excuse{"overtaking_open: commit_needs_send", R"steps(
task 0: from a plain name, without an address
    open the receiver
    receive
    begin
    settle in the transaction
    commit, not awaited
    open the receiver, not awaited
    send in the transaction
)steps"},
rare_excuse{"needless_doubt: outcomes_written_on_broker_j", R"steps(
task 0: own session for links, from a known queue
    open the receiver
    receive
    begin
    settle in the transaction, released
    commit, cancelled
    (the peer closes a control link)
)steps"},
};
// clang-format on

}  // namespace sluice::test::overlap
