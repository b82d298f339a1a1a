// The transitions of a sender's recovery. [2.6.13]
#include "client/state/send_recovery.hpp"

#include <algorithm>
#include <cstdlib>
#include <utility>

namespace sluice::client::detail {

/// In mode second the peer keeps a delivery until we settle it, so it never had what its map leaves
/// out. It must have promised to keep the link: Broker-J 10.1 forgets and sends an empty map.
void send_recovery::on_attached(attach_facts facts) noexcept
{
    auto const was_kept = std::exchange(peer_keeps_, facts.peer_keeps_link);
    map_is_proof_ = was_kept && facts.sent_map && facts.maps_are_complete && facts.settles_second;
    if (facts.sent_map && facts.peer_map_is_incomplete)
        state_ = send_mode::resuming;
    else
        state_ = isolates_ ? send_mode::isolating : send_mode::flowing;
}

/// The peer does not say which message it objects to. After a first objection that may have another
/// cause, everything is sent again at full speed.
bool send_recovery::on_objection(objection what, undecided_sends sends) noexcept
{
    if (sends.count == 0) {
        trials_ = 0;
        return false;
    }
    if (std::exchange(accused_, sends.first) != sends.first) {
        strikes_ = is_suspect(sends.first) ? 1 : 0;
        trials_ = 0;
    }
    ++strikes_;
    trials_ = isolates_ && (shares_blame_ || !what.is_shared) ? trials_ + 1 : 0;
    // Other senders wait after a failed trial, but presettled messages and new links never do.
    constexpr unsigned trials_max = 4;
    auto const is_singled_out = (!what.is_shared && !sends.has_presettled) || trials_ >= trials_max;
    if (sends.count == 1 && is_singled_out && strikes_ >= what.strikes_max) {
        suspects_end_ = 0;
        set_isolation(false);
        return true;
    }
    suspects_end_ = std::max(suspects_end_, sends.last + 1);
    ends_session_ = what.ends_session;
    shares_blame_ = shares_blame_ || what.is_shared;
    if (what.strikes_max == 1 || what.is_repeated)
        set_isolation(true);
    return false;
}

send_recovery::action send_recovery::on_progress(progress now) noexcept
{
    switch (state_) {
    case send_mode::flowing: return action::none;
    case send_mode::isolating:
        if (now.engine_has_send)
            return action::none;
        set_isolation(is_suspect(now.oldest));
        return action::resend;
    case send_mode::resuming:
        return now.engine_has_send || now.settlements_wait ? action::none : action::suspend;
    case send_mode::discarding:  // A detach would lose the outcomes of earlier sends.
        return now.awaits_outcome ? action::none : action::renew;
    }
    std::abort();
}

send_recovery::resend_step send_recovery::plan_resend(bool was_whole,
                                                      peer_knows known) const noexcept
{
    if (known != peer_knows::nothing)
        return known == peer_knows::outcome ? resend_step::conclude : resend_step::resume;
    if (state_ == send_mode::resuming || state_ == send_mode::discarding)
        return resend_step::hold;
    return was_whole && !map_is_proof_ ? resend_step::send_duplicate : resend_step::send;
}

void send_recovery::set_isolation(bool on) noexcept
{
    isolates_ = on;
    shares_blame_ = shares_blame_ && on;
    if (state_ == send_mode::flowing || state_ == send_mode::isolating)
        state_ = on ? send_mode::isolating : send_mode::flowing;
}

replay_obstacle obstacle_to_replay(lost_send send) noexcept
{
    if (send.is_transactional && send.with_session)
        return replay_obstacle::transaction_lost;
    if (send.is_transactional && send.is_written)  // A link alone does not end a transaction.
        return replay_obstacle::transactional_outcome_lost;
    if (send.is_streamed && send.is_written)
        return replay_obstacle::streamed_outcome_lost;
    return send.is_streamed && send.has_begun ? replay_obstacle::stream_interrupted
                                              : replay_obstacle::none;
}

bool trial_permit::take(void const* sender, clock_time now) noexcept
{
    if (holder_ && holder_ != sender && now - taken_at_ < hold_max)
        return false;
    holder_ = sender;
    taken_at_ = now;
    return true;
}

void trial_permit::give_back(void const* sender) noexcept
{
    if (holder_ == sender)
        holder_ = nullptr;
}

}  // namespace sluice::client::detail
