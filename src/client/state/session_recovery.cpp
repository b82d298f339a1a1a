// The transitions of a session's recovery.
#include "client/state/session_recovery.hpp"

#include <algorithm>
#include <cassert>
#include <cstdlib>

namespace sluice::client::detail {
namespace {

/// The links whose frames the peer may have refused. It handles attaches in order, so only the
/// oldest unanswered one counts; that link comes first.
std::vector<std::size_t> suspects_among(std::span<link_evidence const> links)
{
    std::vector<std::size_t> found;
    auto attaching = links.size();
    for (std::size_t i = 0; i < links.size(); ++i) {
        auto const& number = links[i].unanswered_attach;
        if (links[i].has_private_session)
            continue;
        if (number && (attaching == links.size() || number < links[attaching].unanswered_attach))
            attaching = i;
        if (!number && links[i].has_undecided_messages)
            found.push_back(i);
    }
    if (attaching != links.size())
        found.insert(found.begin(), attaching);
    return found;
}

/// Some brokers refuse an attach or a message by ending the session.
std::vector<link_verdict> judge_links(std::span<link_evidence const> links, failure const& why)
{
    std::vector<link_verdict> verdicts;
    for (auto const& l : links)
        verdicts.push_back(l.has_private_session ? link_verdict::unaffected : link_verdict::lost);
    if (why.code != error::session_ended_by_peer || why.error.empty())
        return verdicts;
    auto const is_about_session = why.error.condition.starts_with("amqp:session:");
    auto const suspects = suspects_among(links);
    for (auto const i : suspects) verdicts[i] = link_verdict::suspect;
    auto const culprit = std::ranges::find_if(suspects, [&](std::size_t i) {
        return (suspects.size() == 1 || links[i].was_suspect)
               && (links[i].unanswered_attach ? !is_about_session : links[i].message_is_refused);
    });
    if (culprit != suspects.end())
        verdicts[*culprit] = link_verdict::blamed;
    return verdicts;
}

}  // namespace

bool session_recovery::accepts(event e) const noexcept
{
    using enum session_stage;
    switch (e) {
    case event::begin: return state_ == waiting;
    case event::begun: return state_ == beginning;
    case event::ended: return state_ == begun;
    case event::timer: return state_ == backing_off || state_ == beginning;
    case event::lost: return true;
    }
    std::abort();
}

void session_recovery::on_begin() noexcept
{
    assert(accepts(event::begin));
    state_ = session_stage::beginning;
}

void session_recovery::on_begun(clock_time now) noexcept
{
    assert(accepts(event::begun));
    state_ = session_stage::begun;
    begun_at_ = now;
    unanswered_ = 0;
}

session_recovery::decision session_recovery::on_ended(reconnect_options const& options,
                                                      failed_attempt attempt,
                                                      std::span<link_evidence const> links,
                                                      clock_time now)
{
    using proposal = retry_schedule::proposal;
    assert(accepts(event::ended));
    auto const& why = *attempt.why;
    auto verdicts = judge_links(links, why);
    // A blamed link has its own backoff.
    if (std::ranges::count(verdicts, link_verdict::blamed) > 0 || now - begun_at_ >= stable_after)
        schedule_.reset();
    // With links, their attaches show which of them the error is final for. A refused begin looks
    // like any other end, so it is recognised by its repetition.
    auto const is_over = links.empty() && is_refusal(why.error) && is_final(why, failures() == 0);
    schedule_.decide(options, attempt, is_over ? proposal::give_up : proposal::back_off, now);
    state_ = attempt.next_delay ? session_stage::backing_off : session_stage::waiting;
    return {std::move(attempt), std::move(verdicts)};
}

session_recovery::timer_action session_recovery::on_timer() noexcept
{
    assert(accepts(event::timer));
    if (state_ == session_stage::beginning)
        return ++unanswered_ < unanswered_max ? timer_action::reconnect : timer_action::give_up;
    state_ = session_stage::waiting;
    return failures() >= refusals_per_host ? timer_action::begin_elsewhere : timer_action::begin;
}

}  // namespace sluice::client::detail
