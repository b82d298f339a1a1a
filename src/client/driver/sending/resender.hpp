// Carries a sender's sends across the loss of its link. [2.6.13]
#pragma once

#include "client/driver/link_core.hpp"
#include "client/driver/send_call.hpp"
#include "client/state/send_ledger.hpp"
#include "client/state/unsettled_reader.hpp"

namespace sluice::client::detail {

/// Gathers the facts for send_recovery, which has the rules, and carries out its answers: it hands
/// a held send to the engine again, or gives it its result. Strand only.
class resender final : public recovering_sender {
public:
    resender(sender_core& link, send_ledger<send_call>& sends) noexcept : link_{link}, sends_{sends}
    {
    }

    send_recovery const& recovery() const noexcept { return recovery_; }
    /// Otherwise new sends are held, and advance() has to follow each result.
    bool is_flowing() const noexcept { return recovery_.is_flowing(); }
    /// Whether it is a requester's sender, and the link for the replies is away.
    bool waits_for_replies() const;
    void renew_reply_address(send_call& call) const;

    /// See send_recovery::on_aborted().
    void on_aborted() noexcept { recovery_.on_aborted(); }
    in_flight messages_in_flight() override;
    bool on_objection(objection const& what, failure_ptr const& why) override;
    /// Takes the sends from the engine's link, and fails those that cannot be repeated.
    void on_lost();
    /// The sends that are in doubt, as far as they fit into `room` bytes.
    bytes unsettled_map(std::size_t room, bool& incomplete);
    void on_attached();
    void on_dependency_changed() override;
    /// Tells `recovery_` how far the sends are, and carries out its answer.
    /// @param has_waited the peer has had time to grant credit
    void advance(bool has_waited = false);
    /// The engine's link goes for good.
    void stop() noexcept;

private:
    using send = send_ledger<send_call>::entry;

    failure_ptr why_not_replayable(send const& s) const;
    undecided_sends undecided();
    /// Hands over what is held or in doubt, in its original order.
    /// @param theirs the peer's unsettled map
    void resend(unsettled_reader const& theirs);
    void conclude(send& s, raw_value state);

    sender_core& link_;
    send_ledger<send_call>& sends_;
    send_recovery recovery_;
    /// How many presettled messages the link had sent at its latest attach.
    std::uint64_t presettled_before_ = 0;
    /// Runs while another sender has the connection's trial_permit.
    timer permit_poll_{[this] { advance(); }};
};

}  // namespace sluice::client::detail
