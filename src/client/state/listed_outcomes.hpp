// Decides which outcomes a sender's attach lists, and what a rejection then means. [3.5.3]
#pragma once

#include "client/state/peer_profile.hpp"

#include <sluice/client/options.hpp>
#include <sluice/client/outcome.hpp>
#include <sluice/codec/codec.hpp>

namespace sluice::client::detail {

/// A peer may use only the outcomes that the source lists, so a sender lists all four by default.
/// Without that list, Broker-J refuses a message with a detach, which also fails its transaction.
/// With it, Broker-J rejects instead, and its memory store drops a presettled durable message in
/// silence. A send with a hidden outcome is presettled for its caller, but unsettled on the wire.
///
/// Promise: the default list hides no refusal. Every refusal fails the send's transaction. Where
/// a rejection replaces the detach, it also fails the link of a presettled message.
class listed_outcomes {
public:
    /// The sender carries out the members in their order, and then reports the outcome.
    struct effects {
        bool dooms_transaction = false;  ///< if the send has one
        bool refuses_link = false;       ///< as if the peer had detached it
    };

    listed_outcomes(sender_options const& asked, bool is_server, peer_profile const& peer) noexcept
        : peer_{peer},
          is_default_{asked.source.outcomes.empty() && asked.source.default_outcome.empty()
                      && asked.encoded_target.empty() && !is_server
                      && asked.snd_settle_mode != sender_settle_mode::settled}
    {
    }

    /// The source for an attach.
    /// @param frame_max the smaller of the connection's two frame sizes
    terminus source_for_attach(terminus asked, std::size_t frame_max) const
    {
        constexpr std::size_t roomy_frame = 1'024;  // In smaller ones, the address needs the room.
        if (replaces_detach() || (is_default_ && frame_max >= roomy_frame))
            asked.outcomes = {"amqp:accepted:list", "amqp:rejected:list", "amqp:released:list",
                              "amqp:modified:list"};
        return asked;
    }
    void on_attached() noexcept { stores_durable_ = false; }
    /// Whether a rejection replaces the detach. A send in a transaction then needs its outcome.
    bool replaces_detach() const noexcept { return peer_.rejects_only_if_listed && is_default_; }
    /// Whether a send that its caller has presettled gets a hidden outcome.
    [[gnu::noinline]] bool hides(sender_settle_mode mode, bool is_streamed,
                                 bytes_view payload) const
    {
        if (!replaces_detach() || stores_durable_ || mode != sender_settle_mode::mixed)
            return false;
        sluice::header first;
        return is_streamed || (!decode(payload, first) && first.is_durable());
    }
    effects on_outcome(outcome const& given, bool is_hidden, bool is_streamed) noexcept
    {
        stores_durable_ = stores_durable_ || (is_hidden && given.accepted() && !is_streamed);
        return {.dooms_transaction = static_cast<bool>(given.code()),
                .refuses_link = given.rejected() && is_hidden};
    }

private:
    peer_profile const& peer_;
    /// The application leaves the list to the client. A sender in mode `settled` lists nothing,
    /// because the detach is its only report.
    bool is_default_;
    /// Set when the peer accepts a message that is known to be durable, until the next attach.
    bool stores_durable_ = false;
};

}  // namespace sluice::client::detail
