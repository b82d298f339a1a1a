// One transaction's discharge_state without a connection, for generated events and kinds of peer.
#include "client/state/discharge_state.hpp"
#include "support/hard_cases.hpp"

#include <sluice/error.hpp>

#include <gtest/gtest.h>
#include <rapidcheck.h>

#include <array>
#include <optional>
#include <vector>

namespace sluice::test::discharge_properties {
namespace {

using client::detail::discharge_state;
using client::detail::discharge_step;
using client::detail::outcome_action;
using client::detail::peer_profile;
using client::detail::transaction_result;

/// The standard's coordinator, and those of Broker-J, Artemis and ActiveMQ Classic.
constexpr std::array<peer_profile, 4> peers{{
    {},
    {.rolls_back_only_accepted = true, .counts_rollback_unlike_release = true},
    {.transacts_only_accepted = true, .rolls_back_only_accepted = true},
    {.transacts_only_accepted = true,
     .rolls_back_only_accepted = true,
     .mixes_transactions = true,
     .ties_session_to_coordinator = true},
}};

enum class event : std::uint8_t {
    send,
    send_succeeds,
    send_fails,
    accept,
    reject,
    seal,
    commit,
    roll_back,
    other_discharge,  ///< begins, or is answered
    other_send,       ///< on the receiver's session, or the end of its transaction
    poll,
    release,
    time_out,
    confirm,
    refuse,
    lose,
};

/// A message that the application has settled in the transaction, as the peer sees it.
struct settled_message {
    enum class place : std::uint8_t { deferred, enlisted, locked, applied, returned };
    bool is_accept = false;
    bool is_in_time = false;
    place at = place::deferred;
    bool peer_has_accept = false;
};

/// Plays the driver and the peer. It keeps its own record of what has happened, and holds each
/// answer of the state against that.
class transaction_world {
public:
    explicit transaction_world(peer_profile const& peer) : peer_{peer} {}

    void on(event e)
    {
        switch (e) {
        case event::send: sends_ += state_.closed_to_sends() ? 0 : 1; break;
        case event::send_succeeds: end_send(false); break;
        case event::send_fails: end_send(true); break;
        case event::accept: settle(true); break;
        case event::reject: settle(false); break;
        case event::seal: state_.seal(); break;
        case event::commit: request(true); break;
        case event::roll_back: request(false); break;
        case event::other_discharge: is_other_pending_ = !is_other_pending_; break;
        case event::other_send: is_session_shared_ = !is_session_shared_; break;
        case event::poll: poll(false); break;
        case event::release: poll(true); break;
        case event::time_out: time_out(); break;
        case event::confirm: answer(true); break;
        case event::refuse: answer(false); break;
        case event::lose: lose(); break;
        }
        RC_ASSERT(state_.closed() == why_closed());
        RC_ASSERT(bool{state_.closed_to_sends()} == (why_closed() || has_begun_writing_));
        RC_ASSERT(state_.result() == result_);
        RC_ASSERT(state_.has_begun_writing() == has_begun_writing_);
        if (pending_)
            RC_ASSERT(state_.holds(*pending_) == !is_released_);
        for (auto& m : messages_) {
            if (m.at == place::deferred)
                write(m, state_.after_discharge(peer_, {.has_failed = has_failed_}));
            RC_ASSERT(m.at != place::applied || has_committed_);
        }
    }

    /// Removes every obstacle. The transaction must then end, and leave no message behind.
    void finish()
    {
        is_other_pending_ = false;
        while (sends_ > 0) on(event::send_succeeds);
        for (auto const e : {event::commit, event::release, event::release, event::confirm}) on(e);
        RC_ASSERT(!pending_.has_value());
        RC_ASSERT(state_.is_over());
        for (auto const& m : messages_)
            RC_ASSERT(m.at == (has_committed_ && m.is_in_time ? place::applied : place::returned));
    }

    void classify(prop::shares& met) const
    {
        met.met("commits outcomes", has_committed_ && !messages_.empty());
        met.met("answered after its timeout", was_overdue_);
        met.met("lost", is_lost_);
    }

private:
    using place = settled_message::place;

    std::error_code why_closed() const
    {
        if (last_discharge_ == true && is_released_)
            return make_error_code(error::invalid_state);
        return last_discharge_ == false || is_lost_
                   ? make_error_code(error::transaction_rolled_back)
                   : std::error_code{};
    }

    void end_send(bool fails)
    {
        if (sends_ == 0)
            return;
        --sends_;
        has_failed_ = has_failed_ || (fails && !state_.has_begun_commit());
    }

    void settle(bool is_accept)
    {
        messages_.push_back({.is_accept = is_accept, .is_in_time = !why_closed()});
        auto const action = state_.at_settlement(
            peer_, is_accept, true, {.has_failed = has_failed_, .awaits_sends = sends_ > 0});
        if (peer_.counts_rollback_unlike_release && !has_begun_writing_
            && (has_failed_ || sends_ > 0))
            RC_ASSERT(action != outcome_action::in_transaction);
        write(messages_.back(), action);
    }

    void write(settled_message& m, outcome_action action)
    {
        switch (action) {
        case outcome_action::defer: return;
        case outcome_action::outside_transaction: m.at = place::applied; return;
        case outcome_action::release:
        case outcome_action::return_as_failed: m.at = place::returned; return;
        case outcome_action::in_transaction: m.peer_has_accept = m.is_accept; break;
        case outcome_action::accept_in_transaction:
            RC_ASSERT(pending_ == false);
            RC_ASSERT(!has_failed_ || !peer_.counts_rollback_unlike_release);
            m.peer_has_accept = true;
        }
        RC_ASSERT(!is_lost_ && !is_released_);
        RC_ASSERT(!is_session_shared_ || !peer_.ties_session_to_coordinator);
        RC_ASSERT(has_begun_writing_ || !peer_.mixes_transactions);
        m.at =
            m.peer_has_accept || !peer_.transacts_only_accepted ? place::enlisted : place::locked;
    }

    void request(bool commits)
    {
        RC_ASSERT(state_.request(commits) == !last_discharge_.has_value());
        if (last_discharge_)
            return;
        if (!commits)
            result_ = transaction_result::failed;
        hold(commits);
    }

    void hold(bool commits)
    {
        state_.hold(commits);
        pending_ = last_discharge_ = commits;
        is_released_ = false;
    }

    /// @param releases the outcomes leave at once, so the discharge can follow
    void poll(bool releases)
    {
        if (!pending_ || is_released_)
            return;
        auto const commits = *pending_;
        auto const is_taken = is_other_pending_ && peer_.mixes_transactions;
        auto const step = state_.next_step(
            {.has_failed = has_failed_, .awaits_sends = sends_ > 0, .is_other_pending = is_taken});
        auto const is_doomed = is_lost_ || (commits && has_failed_);
        auto const is_early = (commits && sends_ > 0) || (is_taken && !has_begun_writing_);
        RC_ASSERT((step == discharge_step::write) == (!is_doomed && !is_early));
        RC_ASSERT(step != discharge_step::fail || is_doomed);
        if (step == discharge_step::fail)
            return withdraw();
        if (step != discharge_step::write)
            return;
        state_.begin_writing();
        has_begun_writing_ = true;
        for (auto& m : messages_) {
            if (m.at != place::deferred)
                continue;
            write(m, state_.before_discharge(peer_, m.is_accept, is_session_shared_,
                                             {.has_failed = has_failed_}));
            if (m.at == place::enlisted && !m.peer_has_accept)
                state_.set_irrevocable();
        }
        if (releases)
            state_.release();
        is_released_ = releases;
    }

    /// The discharge is not written. A rollback takes the place of a commit.
    void withdraw()
    {
        pending_.reset();
        conclude(false);
        if (!is_lost_)
            hold(false);
    }

    void time_out()
    {
        if (pending_ == true && !is_released_ && !state_.is_irrevocable())
            return withdraw();
        if (!pending_ || state_.is_over())
            return;
        state_.on_overdue();
        result_ = transaction_result::failed;
        was_overdue_ = true;
    }

    void answer(bool confirms)
    {
        if (!pending_ || !is_released_)
            return;
        auto const commits = *pending_;
        has_committed_ = commits && confirms && !is_lost_;
        for (auto& m : messages_) {
            auto const stays = !commits && peer_.rolls_back_only_accepted && !m.peer_has_accept;
            if (m.at == place::enlisted)
                m.at = has_committed_ ? place::applied : stays ? place::locked : place::returned;
        }
        pending_.reset();
        conclude(has_committed_);
    }

    void conclude(bool committed)
    {
        state_.on_concluded(committed);
        result_ = committed ? transaction_result::committed : transaction_result::failed;
    }

    void lose()
    {
        if (last_discharge_ && !pending_)
            return;
        state_.on_lost();
        is_lost_ = true;
        for (auto& m : messages_)
            if (m.at == place::enlisted)
                m.at = place::returned;
    }

    peer_profile peer_;
    discharge_state state_;
    std::vector<settled_message> messages_;
    std::optional<bool> last_discharge_;  // true: a commit
    std::optional<bool> pending_;         // the same, until it is answered or withdrawn
    transaction_result result_ = transaction_result::undecided;
    int sends_ = 0;
    bool has_failed_ = false;
    bool is_other_pending_ = false;
    bool is_session_shared_ = false;
    bool has_begun_writing_ = false;
    bool is_released_ = false;
    bool is_lost_ = false;
    bool was_overdue_ = false;
    bool has_committed_ = false;
};

rc::Gen<event> any_event()
{
    return rc::gen::weightedElement<event>({{2, event::send},
                                            {3, event::send_succeeds},
                                            {1, event::send_fails},
                                            {3, event::accept},
                                            {3, event::reject},
                                            {1, event::seal},
                                            {5, event::commit},
                                            {1, event::roll_back},
                                            {2, event::other_discharge},
                                            {2, event::other_send},
                                            {4, event::poll},
                                            {10, event::release},
                                            {3, event::time_out},
                                            {4, event::confirm},
                                            {1, event::refuse},
                                            {1, event::lose}});
}

TEST(DischargeState, KeepsItsPromisesOnGeneratedEvents)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        // Without some work first, the discharge would mostly end an empty transaction.
        auto events = *rc::gen::resize(4, rc::gen::container<std::vector<event>>(rc::gen::element(
                                              event::accept, event::reject, event::other_send)));
        for (auto const e :
             *rc::gen::resize(60, rc::gen::container<std::vector<event>>(any_event())))
            events.push_back(e);
        for (auto const& peer : peers) {
            transaction_world world{peer};
            for (auto const e : events) {
                world.on(e);
                auto ending_here = world;
                ending_here.finish();
            }
            if (peer.mixes_transactions)
                world.classify(met);
        }
    });
}

}  // namespace
}  // namespace sluice::test::discharge_properties
