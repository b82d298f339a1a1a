// Checks each begin, commit and rollback against the frames.
#pragma once

#include "support/overlap/results.hpp"

namespace sluice::test::overlap {

/// A peer ends the control link, and so all its transactions, if a commit finds a part of a
/// message [4.4.1]. Broker-J, Artemis and ActiveMQ Classic do not.
inline void check_no_partial_send(trial& t, call const& c, wire_transaction const& wire)
{
    if (t.r.peer.kind != engine::known_peer::sluice && t.r.peer.kind != engine::known_peer::unknown)
        return;
    for (auto const& d : t.r.wire.deliveries)
        if (wire.commit && d.posted_in == &wire && d.begun < wire.commit->whole)
            t.require(std::min({d.whole, d.aborted, d.on->left(), d.on->over()})
                          < wire.commit->whole,
                      "order", c, "overtakes the end of a partly written message");
}

inline void check_commit(trial& t, call const& c, wire_transaction const& wire)
{
    auto const* const sent = wire.commit;
    auto const answer = sent && sent->answered < c.ended ? sent->answer.kind : outcome_kind::none;
    auto const may_ignore_answer = [&] {
        return c.code == error::transaction_in_doubt
               && t.excuses(charge::ignored_answer,
                            {.c = &c, .transfer = sent, .at = sent->answered});
    };
    check_no_partial_send(t, c, wire);
    if (!c.code) {
        t.require(answer == outcome_kind::accepted, "truth", c,
                  "succeeds without the peer's consent");
        for (auto const* const part : c.transaction->parts)
            if (auto const transfers = is_send(part->what) ? transfers_of(t.r, *part)
                                                           : std::vector<wire_delivery const*>{};
                sent && !transfers.empty() && part->succeeded() && part->started < c.started
                && !transfers.back()->is_presettled)
                t.require(transfers.back()->answered < sent->begun, "order", c,
                          "does not wait for the outcome of a send");
    } else if (c.code == error::transaction_rolled_back) {
        t.require(!sent || answer == outcome_kind::rejected, "truth", c,
                  "reports a rollback, although the peer may have committed");
    } else if (c.code == error::transaction_in_doubt) {
        t.require(sent || t.excuses(charge::needless_doubt, {&c}), "truth", c,
                  "is in doubt, although it was not sent");
        auto const was_answered =
            sent && answer != outcome_kind::modified && sent->answered.time < c.ended.time
            && sent->answered < c.cancelled && sent->answered < sent->on->left();
        t.require(!was_answered || may_ignore_answer(), "truth", c,
                  "is in doubt, although the peer has answered");
    }
    if (sent && sent->answered < sent->on->left())
        t.require(!t.is_late(c, sent->answered) || may_ignore_answer(), "progress", c,
                  "completes late");
}

inline void check_transaction(trial& t, transaction_use const& use)
{
    auto const* const wire = on_wire(t.r, use);
    t.require(wire && wire->declare->begun > use.begin->started, "truth", *use.begin,
              "has an id that the peer has not declared");
    if (!wire || !use.end || !use.end->ended)
        return;
    auto const& end = *use.end;
    auto const& control = *wire->declare->on;
    if (auto const* const discharge = wire->discharge())
        t.require(discharge->begun > end.started
                      || is_closed_before(use.begin->session, discharge->begun),
                  "isolation", *use.begin, "is discharged unasked");
    if (end.what == operation::commit)
        return check_commit(t, end, *wire);
    t.require(!wire->commit, "truth", end, "commits");
    if (end.what == operation::rollback && !end.code && !is_closed_before(end.session, end.ended)
        && !is_lost_before(t.r, use, end.ended))
        t.require(wire->rollback && wire->rollback->answered < end.ended, "truth", end,
                  "succeeds before the peer's answer");
    if (wire->rollback && end.what == operation::rollback && control.left() > end.ended)
        t.require(!t.is_late(end, wire->rollback->answered), "progress", end, "completes late");
}

inline void check_transactions(trial& t)
{
    for (auto const& use : t.r.transactions) check_transaction(t, use);
    for (auto const& c : t.r.calls)
        if (c.what == operation::begin && c.code == error::outcome_unknown)
            t.require(std::ranges::any_of(t.r.wire.deliveries,
                                          [&](wire_delivery const& d) {
                                              return d.on->is_control && d.begun > c.started;
                                          })
                          || t.excuses(charge::needless_doubt, {&c}),
                      "truth", c, "is unknown, although it was not sent");
}

}  // namespace sluice::test::overlap
