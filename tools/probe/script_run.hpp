// Runs one script against a broker, on a connection of its own.
#pragma once

#include "tools/probe/broker_connection.hpp"
#include "tools/probe/ledger.hpp"
#include "tools/probe/script.hpp"

#include <array>
#include <utility>
#include <vector>

namespace sluice::tools::probe {

class script_run {
public:
    /// @param timeout the silence after which an expected frame counts as missing
    /// @throws cannot_probe
    script_run(broker_target const& target, script const& plan, ledger messages,
               milliseconds timeout);

    /// Runs the steps, then receives every message that is left. @throws cannot_probe
    outcome execute();
    /// Removes this process's leftovers from the address.
    /// @throws cannot_probe if the address is refused or holds another message
    void purge();

    std::string product() { return connection_.wire().peer_product(); }

private:
    /// Unwinds the script. `result_` has the reason.
    struct stopped {};
    using predicate = std::function<bool()>;

    // steps
    void set_up();
    engine::session& begin_session();
    engine::sender& attach_sender(engine::session& on, bool leaves_in_mid_delivery = false);
    void attach_receiver(engine::session& on);
    engine::link_options link_options(std::string_view role);
    void perform(step s);
    sent_message& send(std::size_t link, std::uint32_t size, bool settled = false);
    std::pair<sent_message*, engine::outgoing_delivery*> send_part(engine::sender& on,
                                                                   std::uint32_t size);
    void stream(std::uint32_t size, bool split);
    void abandon(verb how, std::uint32_t size);
    void set_credit(std::uint32_t credit);
    void sync();
    void receive();
    void drain(std::uint32_t credit);
    void settle_held(bool release);
    void echo(bool on_link);
    bool answer_has_echo(bool on_link);
    void echo_two_links();
    void shut_window();
    void open_window();
    void conclude();
    void close();

    // waiting
    bool wait(predicate const& done, milliseconds silence);
    void require(predicate const& done, std::string_view what);
    bool expect(predicate const& done);
    bool mid_delivery() const;
    void accuse(own_check const& check, std::string text);
    void excuse(verdict why, std::string note);
    [[noreturn]] void stall(own_check const& check, std::string text);

    // events
    void on_event(engine::event const& e);
    void on_outcome(engine::event const& e);
    void on_delivery(engine::incoming_delivery& d);
    void on_ended(std::string_view what, amqp_error const& why, bool by_peer);

    broker_target const& target_;
    script const& plan_;
    ledger ledger_;
    milliseconds timeout_;
    outcome result_;
    sequence_diagram before_stall_;
    std::string address_;
    std::vector<std::pair<engine::incoming_delivery*, sent_message*>> held_;
    std::array<engine::sender*, 2> senders_{};
    engine::receiver* receiver_ = nullptr;
    engine::session* session_ = nullptr;
    engine::link* leaving_link_ = nullptr;
    engine::session* leaving_session_ = nullptr;
    unsigned links_ = 0;
    bool ready_ = false;  // the links are attached
    bool shut_ = false;   // the incoming window
    bool purging_ = false;
    bool closing_ = false;
    bool stopped_ = false;
    bool foreign_ = false;
    broker_connection connection_;
};

}  // namespace sluice::tools::probe
