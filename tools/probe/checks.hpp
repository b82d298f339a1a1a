// The checks, with their grades and rules.
#pragma once

#include "tools/probe/result.hpp"

#include <set>

namespace sluice::tools::probe {

/// A check that the auditor does not make, because it needs the messages or a clock.
struct own_check {
    std::string_view name;
    probe::evidence evidence;
    std::string_view rule;
    probe::verdict verdict = verdict::failed;
    std::string_view section{};
};

namespace checks {
inline constexpr own_check content{"content", evidence::frames,
                                   "a message's id and body are delivered unchanged",
                                   verdict::must_broken, "3.2"};
inline constexpr own_check aborted{
    "aborted-delivered", evidence::frames,
    "a receiver discards a delivery that was abandoned before its last frame", verdict::must_broken,
    "2.6.14"};
/// Whether a wrong count is ahead or behind depends only on the initial one, so this stands for
/// both of the auditor's rules.
inline constexpr own_check receiver_count{
    "receiver-delivery-count", evidence::frames,
    "a receiver states the sender's last known delivery-count, which starts at the "
    "initial-delivery-count of the sender's attach",
    verdict::must_broken, "2.7.4"};
inline constexpr own_check drain{
    "drain-unanswered", evidence::silence,
    "a draining sender without messages uses up its credit and sends a flow", verdict::must_broken,
    "2.6.7"};
inline constexpr own_check echo{"echo-unanswered", evidence::silence,
                                "a flow with echo is answered with a flow", verdict::should_broken,
                                "2.7.4"};
inline constexpr own_check echo_loop{"echo-repeated", evidence::behaviour,
                                     "the answer to an echo does not ask for another echo",
                                     verdict::should_broken, "2.7.4"};
inline constexpr own_check order{
    "order", evidence::behaviour,
    "a queue delivers one link's messages in the order in which they were sent"};
inline constexpr own_check duplicate{"duplicate", evidence::behaviour,
                                     "a queue delivers a message again only after it was returned"};
inline constexpr own_check partial{
    "delivery-stalled", evidence::silence,
    "a sender finishes a delivery that it has begun, if the window is open"};
inline constexpr own_check missing{"no-delivery", evidence::silence,
                                   "a broker delivers its messages to a receiver that has credit"};
inline constexpr own_check outcome{"no-outcome", evidence::silence,
                                   "a broker gives each complete, unsettled delivery an outcome"};
inline constexpr own_check settlement{
    "no-settlement", evidence::silence,
    "with rcv-settle-mode second, a sender settles a delivery that has an outcome"};
inline constexpr own_check answer{"no-answer", evidence::silence,
                                  "a peer answers each begin, detach, end and close"};
inline constexpr own_check refused{
    "legal-frames-refused", evidence::ending,
    "legal frames do not make a peer fail, or end its link, session or connection"};
inline constexpr own_check lost{"connection-lost", evidence::ending,
                                "a peer keeps its connection until it has sent a close frame"};
inline constexpr own_check illegal{
    "illegal-frame", evidence::behaviour,
    "a peer sends only frames that are well formed and allowed in the current state"};
}  // namespace checks

inline constexpr std::array own_checks{
    checks::content, checks::aborted,   checks::receiver_count, checks::drain,
    checks::echo,    checks::echo_loop, checks::order,          checks::duplicate,
    checks::partial, checks::missing,   checks::outcome,        checks::settlement,
    checks::answer,  checks::refused,   checks::lost,           checks::illegal};

using check_names = std::set<std::string, std::less<>>;

/// Whether the probe reports faults under this name.
bool is_check(std::string_view name);

fault fault_of(own_check const& check, std::string text, sequence_diagram diagram);
/// The result has no diagram.
fault fault_of(audit::finding const& finding);

/// Removes the faults of ignored checks. A test that had no others becomes unsupported.
void drop_ignored(outcome& result, check_names const& ignored);

/// Whether an error condition says that the frames were wrong, or that the peer failed on them.
bool blames_frames(std::string_view name);
/// Whether it reports a limit, a permission or an operator's action.
bool is_policy(std::string_view name);

}  // namespace sluice::tools::probe
