// Runs the steps of one script, and decides when the broker has stalled.
#pragma once

#include "tools/probe/campaign.hpp"
#include "tools/probe/conversation.hpp"

namespace sluice::tools::probe {

class script_run {
public:
    script_run(conversation& broker, script const& plan, run_limits const& limits)
        : broker_{broker}, plan_{plan}, limits_{limits}
    {
    }

    /// Runs the steps, receives every message that is left, and closes the connection.
    outcome execute();

private:
    void perform(step s);
    std::pair<sent_message*, engine::outgoing_delivery*> send_part(engine::sender& on,
                                                                   std::uint32_t size);
    void stream(std::uint32_t size, bool split);
    void abandon(verb how, std::uint32_t size);
    void sync();
    void receive();
    void drain(std::uint32_t credit);
    void echo(bool on_link);
    bool answer_has_echo(bool on_link);
    void echo_two_links();
    void shut_window();
    void open_window();
    void conclude();

    void await_room(predicate const& written);
    bool consume_until(predicate const& done);
    bool arrives(own_check const& check, predicate const& done);
    request_frames::request unanswered(own_check const& check);
    [[noreturn]] void stall(own_check const& check, std::string const& text);

    conversation& broker_;
    script const& plan_;
    run_limits const& limits_;
    sequence_diagram before_stall_;
    probe_clock::time_point silent_since_;
    milliseconds slowest_answer_{};
    bool shut_ = false;  // the incoming window
    bool needs_queue_ = false;
};

}  // namespace sluice::tools::probe
