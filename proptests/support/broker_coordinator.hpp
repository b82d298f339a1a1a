// The transactions of one connection of the simulated broker. [4]
#pragma once

#include "broker_manners.hpp"
#include "broker_queue.hpp"

#include <sluice/engine/connection.hpp>

#include <functional>

namespace sluice::prop {

/// What the broker has seen on all its connections.
struct broker_history {
    std::set<std::string> committed;  ///< transaction ids
    int resumed_by_client = 0;
    int resumed_by_broker = 0;
    int unknown_discharges = 0;
    std::size_t delivery_frames_max = 0;  ///< the most that a client has used for one
    std::size_t waits_for_window = 0;     ///< a message had credit, but no session window
    unsigned last_id = 0;                 ///< of tags and transactions
};

class broker_coordinator {
public:
    broker_coordinator(broker_manners const& manners, broker_history& history)
        : manners_{manners}, history_{history}
    {
    }

    /// @returns the encoded answer to a declare or discharge
    bytes control(engine::incoming_delivery const& request);
    /// @returns false if the transaction is unknown
    bool post(std::string const& id, engine::link const& on, broker_queue& to, std::size_t number);
    void settle(std::string const& id, engine::link const& on, taken_message message,
                engine::outcome_kind how, bool is_settled);
    bool is_open(std::string const& id) const { return transactions_.contains(id); }
    /// For broker_manners::undoes_unsettled.
    void undo_unsettled(engine::link const& on);
    void on_detach(engine::link const& link);
    void on_disconnect();

    /// The next declare is rejected.
    void refuse_declare() noexcept { refuses_declare_ = true; }
    /// A commit of `id` gets this encoded answer, and takes effect only if `commits`.
    void answer_commit(std::string const& id, bytes answer, bool commits);
    /// The work of the open transactions is undone, and their discharge will fail.
    void expire();
    /// @returns the control link of an open transaction for the broker to close, or null
    engine::link const* orphan_some();
    /// Those that the client could have discharged. An empty one may have crossed its session's
    /// end.
    std::size_t open_transactions() const;

private:
    struct settlement {
        engine::link const* on;
        taken_message message;
        engine::outcome_kind how;
        bool is_settled;
    };
    struct transaction {
        engine::link const* controller = nullptr;
        std::vector<std::pair<broker_queue*, std::size_t>> posted{};
        std::vector<settlement> settled{};
        bytes commit_answer{};
        bool may_commit = true;
        bool has_link = true;
        bool is_expired = false;
        bool is_orphaned = false;  // the broker has closed its control link
    };
    /// For broker_manners::ties_sessions.
    struct tied_session {
        engine::link const* controller = nullptr;
        std::vector<settlement> accepted{};
    };

    bytes declare_transaction(engine::link const& controller);
    void end(std::string const& id, bool commits);
    void tie(engine::link const& on, transaction const& to);
    void apply(settlement const& s, bool commits) const;

    broker_manners const& manners_;
    broker_history& history_;
    std::map<std::string, transaction> transactions_;
    std::map<engine::session const*, tied_session> sessions_;
    std::vector<taken_message> locked_;  // until the connection ends
    bool refuses_declare_ = false;
};

}  // namespace sluice::prop
