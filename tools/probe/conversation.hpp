// The links of one connection to the broker, the messages on them, and the faults that they show.
#pragma once

#include "tools/probe/address_facts.hpp"
#include "tools/probe/broker_connection.hpp"
#include "tools/probe/ledger.hpp"
#include "tools/probe/script.hpp"

#include <array>
#include <utility>
#include <vector>

namespace sluice::tools::probe {

using predicate = std::function<bool()>;

/// On a named address it accepts only messages that this process sent, and releases the others.
class conversation {
public:
    /// Only a test stops at the first Ctrl-C. `browse` asks for copies of the messages.
    enum class purpose : std::uint8_t { test, inspect, browse };
    /// Thrown by any call that waits or sends. close() returns the reason.
    struct stopped {};

    /// Uses the settings of `plan`. @throws broker_unreachable
    conversation(broker_target const& target, script const& plan, ledger messages, purpose why);

    /// Attaches the receiver and the first sender.
    void set_up();
    engine::session& begin_session();
    engine::sender& attach_sender(engine::session& on, bool leaves_in_mid_delivery = false);
    /// @returns null if the broker refuses it
    engine::receiver* attach_second_receiver();
    engine::link_options link_options(std::string_view role);
    void leave(engine::sender& link, bool with_session);
    outcome close(milliseconds silence);

    audited_wire& wire() noexcept { return connection_.wire(); }
    engine::connection& engine() noexcept { return connection_.engine(); }
    engine::session& session() noexcept { return *session_; }
    engine::receiver& receiver() noexcept { return *receiver_; }
    /// Attaches the sender at its first use.
    engine::sender& sender(std::size_t link);
    ledger& messages() noexcept { return ledger_; }

    sent_message& send(std::size_t link, std::uint32_t size, bool settled = false);
    void settle_held(bool release);
    /// Accepts the held deliveries, and later ones at once. @returns whether any were held
    bool stop_holding();
    bool mid_delivery() const;
    bool all_written() const;

    /// @returns false after `silence` without a frame
    bool wait(predicate const& done, milliseconds silence);
    /// Waits for an answer that is not under test.
    void require(predicate const& done, std::string_view what);
    /// @param diagram by default the latest frames
    void accuse(own_check const& check, std::string text, sequence_diagram diagram = {});
    [[noreturn]] void stop(verdict why, std::string note);

    address_facts const& seen() const noexcept { return seen_; }
    std::uint64_t arrivals() const noexcept { return arrivals_; }
    /// Messages of this process's earlier connections that came back on this one.
    std::uint64_t leftovers_taken() const noexcept { return leftovers_taken_; }
    /// After close(): the messages of this connection that the broker may still hold.
    std::uint64_t left_behind() const noexcept { return left_behind_; }

private:
    bool named() const noexcept { return !target_.address.empty(); }
    void attach_receiver(engine::session& on);
    void return_foreign_messages(milliseconds silence);
    void excuse(verdict why, std::string note);

    void on_event(engine::event const& e);
    void on_outcome(engine::event const& e);
    void on_delivery(engine::receiver& from, engine::incoming_delivery& d);
    void on_ended(std::string_view what, amqp_error const& why, bool by_peer, bool refused = false);

    broker_target const& target_;
    script const& plan_;
    purpose purpose_;
    ledger ledger_;
    outcome result_;
    address_facts seen_;
    std::string address_;
    std::vector<std::pair<engine::incoming_delivery*, sent_message*>> held_;
    std::vector<std::pair<engine::receiver*, engine::incoming_delivery*>> foreign_;
    std::array<engine::sender*, 2> senders_{};
    engine::receiver* receiver_ = nullptr;
    engine::receiver* last_receiver_ = nullptr;  // of the latest delivery
    engine::session* session_ = nullptr;
    engine::link* leaving_link_ = nullptr;
    engine::session* leaving_session_ = nullptr;
    std::uint64_t arrivals_ = 0;
    std::uint64_t leftovers_taken_ = 0;
    std::uint64_t left_behind_ = 0;
    unsigned links_ = 0;
    bool holds_ = plan_[setting::late] != 0;
    bool ready_ = false;  // the links are attached
    bool closing_ = false;
    bool closed_cleanly_ = false;
    bool stopped_ = false;
    broker_connection connection_;
};

}  // namespace sluice::tools::probe
