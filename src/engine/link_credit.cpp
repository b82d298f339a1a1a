// A receiver's credit arithmetic.
#include <sluice/engine/detail/link_credit.hpp>

#include <algorithm>
#include <utility>

namespace sluice::engine::detail {

// ---- commands

void link_credit::use_window(std::uint32_t window) noexcept
{
    window_ = std::min(window, credit_max);
    renew_at_ = window_ - std::min(window_, std::max(1U, window_ / 2));
}

void link_credit::supersede_drain() noexcept
{
    if (current_.may_return_credit() && !late_.may_return_credit())
        offered_ = credit_;
    late_.merge(std::exchange(current_, {}));
}

void link_credit::set(std::uint32_t credit) noexcept
{
    credit_ = offered_ = 0;
    add(credit);
}

void link_credit::add(std::uint32_t more) noexcept
{
    supersede_drain();
    use_window(0);
    more = std::min(more, credit_max);
    // At the limit the new credit replaces old credit, so a late answer must not take it.
    offered_ = std::min(offered_, credit_max - more);
    credit_ = std::min(credit_ + more, credit_max);
}

void link_credit::set_window(std::uint32_t window) noexcept
{
    set(0);
    use_window(window);
    renew();
}

link_credit::needs_flow link_credit::drain(situation now) noexcept
{
    use_window(0);
    drain_ = tracks_drains_ = true;
    progressed_ = false;
    auto const peer_may_send = granted_ > surplus_;
    // Such a peer does not answer once the credit is used, so it never confirms a lower limit.
    if (now.answers_early && peer_may_send)
        credit_ = std::max(credit_, granted_ - surplus_);
    return credit_ > 0 || peer_may_send;
}

link_credit::needs_flow link_credit::stop_drain() noexcept
{
    supersede_drain();
    paused_ = owes_round_ = progressed_ = false;
    return std::exchange(drain_, false);
}

link_credit::needs_flow link_credit::repeat_drain(situation now) const noexcept
{
    return drain_ && granted_ > surplus_ && !now.mid_delivery
           && (now.answers_early || (credit_ == 0 && has_reached_limit()));
}

// ---- inputs

link_credit::needs_flow link_credit::on_attached(sequence_number first) noexcept
{
    auto const shift = first.value() - std::exchange(count_, first).value();
    limit_ += shift;
    hidden_limit_ += shift;
    knows_count_ = true;
    return credit_ > 0 && granted_ == 0;
}

/// The peer's count runs ahead of ours by the credit that it has given back. [2.6.7]
std::uint32_t link_credit::returned_by(flow_state const& peer) const noexcept
{
    return static_cast<std::uint32_t>(std::max(0, distance(count_, peer.count.value_or(count_))));
}

link_credit::reaction link_credit::on_flow(flow_state const& peer, situation now) noexcept
{
    reaction next;
    auto const wanted = credit_;
    auto const progressed = progressed_;
    auto const is_answer = peer.drain && peer.credit == 0U;
    if (auto const returned = returned_by(peer))
        next.flow = on_returned(returned);
    if (peer.count && peer.credit && *peer.count + *peer.credit == limit_)
        on_limit_known(peer);
    if (now.answers_early && is_answer)
        next.flow |= on_early_answer(wanted, progressed, now.mid_delivery);
    if (drain_ && credit_ == 0 && wanted != 0 && now.cut_short) {
        credit_ = wanted;
        progressed_ = false;
        owes_round_ = next.repeats_cut_drain = true;
    }
    // The peer may still have credit that was taken back.
    if (is_answer && has_reached_limit() && repeat_drain(now))
        next.flow = true;
    return next;
}

link_credit::needs_flow link_credit::on_returned(std::uint32_t returned) noexcept
{
    auto const is_late = late_.take(returned);
    if (!is_late)
        late_ = {};  // The peer has read on.
    count_ += returned;
    granted_ -= std::min(granted_, returned);
    auto taken = std::min(credit_, returned - std::exchange(surplus_, std::uint8_t{0}));
    if (is_late)
        taken = std::min(taken, offered_);
    else if (drain_ && current_.take(returned))  // The answer to its latest flow decides.
        taken = has_reached_limit() ? credit_ : 0;
    credit_ -= taken;
    offered_ -= std::min(offered_, taken);
    advance_drains(returned);
    // A drain asks for the rest when it reaches its limit.
    return is_late && !drain_ && credit_ > 0 && count_ + credit_ != limit_;
}

void link_credit::advance_drains(std::uint32_t by) noexcept
{
    current_.advance(by, granted_);
    late_.advance(by, granted_);
    if (!late_.may_return_credit())
        offered_ = 0;
    tracks_drains_ = drain_ || !current_.empty() || !late_.empty();
}

[[gnu::noinline]] void link_credit::on_delivery_beside_drains() noexcept
{
    progressed_ = drain_;
    offered_ -= std::min(offered_, 1U);
    advance_drains(1);
}

/// The peer names our latest limit, so what was granted beyond it is void. But it may mean an
/// earlier flow with the same limit, and still read a higher one that came between them. An answer
/// that only the current drain can have caused leaves no such doubt.
void link_credit::on_limit_known(flow_state const& peer) noexcept
{
    auto const is_current = peer.drain && peer.credit == 0U && late_.empty() && !current_.empty();
    if (hides_limit_ && distance(limit_, hidden_limit_) >= 0 && !is_current)
        return;
    // Its count is ours, unless it is behind what it has sent.
    auto const behind = static_cast<std::uint32_t>(std::max(0, distance(*peer.count, count_)));
    granted_ = std::min(*peer.credit - std::min(*peer.credit, behind), credit_max);
    hides_limit_ = false;
    hidden_limit_ = count_;
    advance_drains(0);
}

/// Qpid Proton-J gives all credit back at once, and then has none for the deliveries that it has
/// queued. It spends credit at the last frame of a delivery, so an interrupted one costs again.
/// @param wanted the credit before the answer
link_credit::needs_flow link_credit::on_early_answer(std::uint32_t wanted, bool progressed,
                                                     bool interrupted) noexcept
{
    auto const repeats = drain_ && (interrupted || (progressed && wanted > 0));
    if (!interrupted && !repeats)
        return false;
    if (interrupted)
        surplus_ = 1;
    if (repeats) {
        credit_ = wanted;
        progressed_ = false;
        paused_ = interrupted;
    }
    granted_ = std::max(granted_, credit_with_surplus());
    return true;
}

bool link_credit::admit_overrun(std::uint32_t overruns_max) noexcept
{
    if (overruns_ == overruns_max)
        return false;
    ++overruns_;
    granted_ = 1;
    return true;
}

link_credit::needs_flow link_credit::on_between_deliveries() noexcept
{
    if (std::exchange(paused_, false) && granted_ > surplus_)
        return true;
    return drain_ && credit_ > 0 && has_reached_limit() && !is_round_over();
}

// ---- outputs

/// A count that has passed the limit leaves a difference that wraps, and so exceeds granted_.
bool link_credit::has_reached_limit() const noexcept
{
    auto const left = limit_.value() - count_.value();
    return left <= surplus_ || left > granted_;
}

std::uint32_t link_credit::credit_with_surplus() const noexcept
{
    return std::min(credit_ + surplus_, credit_max);
}

link_credit::flow_state link_credit::write() noexcept
{
    owes_round_ = false;
    if (window_ != 0 && !drain_)
        renew();
    // Credit that was taken back may have been used all the same. Qpid Proton says so only to a
    // drain that brings some.
    auto const written = drain_ && credit_ == 0 ? granted_ : credit_with_surplus();
    if (precedes(limit_, count_ + written)) {
        auto const highest = count_ + granted_;
        if (!hides_limit_ || precedes(hidden_limit_, highest))
            hidden_limit_ = highest;
        hides_limit_ = true;
    }
    if (credit_ > 0)
        overruns_ = 0;
    granted_ = std::max(granted_, written);
    if (drain_ && !paused_)
        current_.merge({written, granted_});
    limit_ = count_ + written;
    return {knows_count_ ? std::optional{count_} : std::nullopt, written, drain_ && !paused_};
}

bool link_credit::is_round_over() const noexcept
{
    // Credit that is neither granted nor kept for the next round is yet to be written.
    return drain_ && granted_ <= surplus_ && (credit_ == 0 || owes_round_);
}

bool link_credit::end_round() noexcept
{
    drain_ = owes_round_;
    progressed_ = false;
    return !drain_;
}

/// A late answer to a drain is no echo: the peer may still use credit that was granted since. It
/// has lost its drain flag if the peer wrote it after that grant.
bool link_credit::confirms_stop(flow_state const& peer) const noexcept
{
    auto const has_credit = peer.credit > 0U && peer.credit <= granted_;
    return credit_ == 0 && !drain_ && !has_credit && !(peer.drain && granted_ > 0);
}

}  // namespace sluice::engine::detail
