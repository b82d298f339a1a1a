// How a simulated broker differs from the standard, or from other brokers.
#pragma once

#include <sluice/engine/workarounds.hpp>

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

namespace sluice::prop {

struct broker_manners {
    /// It serves one connection at a time. Otherwise a link's messages return when it ends.
    bool resumes_links = true;
    std::string product{};
    std::string version{};

    // ---- flow control

    std::uint32_t frame_size = 512;
    std::uint32_t credit = 0;  ///< for each sender; 0: between 1 and 6
    std::uint32_t session_window = 2'048;
    std::uint32_t idle_timeout_ms = 0;
    /// For each message that a link sends or stores. Unset: a random number of steps.
    std::optional<std::chrono::microseconds> time_per_message{};
    /// It queues all that credit and the session window allow ahead of its answers, and reads
    /// nothing until that is written. Otherwise it stops sending at a full socket buffer.
    bool queues_ahead = false;
    bool ends_drain_at_closed_window = false;
    bool overruns_window = false;  ///< to finish the message that it has begun
    bool asks_for_window = true;   ///< with an echo, when the client's session window runs low
    bool answers_echo = true;
    /// It closes the connection for a delivery of more frames. 0: no limit.
    std::size_t delivery_frames_max = 0;
    std::uint64_t max_message_size = 0;  ///< 0: no limit

    // ---- outcomes and endings

    bool redelivers_rejected = false;
    bool stalls_after_abort = false;  ///< that link's later messages get no outcome
    /// After a detach that neither closes nor has an error, until the session ends.
    bool locks_after_detach = false;
    /// At a sender's detach, or its session's end, settles the open deliveries without a state.
    bool settles_at_detach = false;

    // ---- transactions

    bool reuses_ids = false;  ///< gives a transaction the lowest free id of its connection
    /// Otherwise the transactions of a control link stay open until the connection ends.
    bool rolls_back_with_link = true;
    bool rolls_back_only_accepted = false;  ///< other messages stay locked
    bool transacts_only_accepted = false;   ///< other messages stay locked, even after a commit
    bool settles_at_discharge = false;      ///< a transactional outcome in settle mode `second`
    /// An end of the link that returns its messages also undoes those unsettled outcomes.
    bool undoes_unsettled = false;
    /// A session's first transactional work ties it to that control link, whose next discharge
    /// applies to all the session's accepts. A receiver's detach undoes its accepts.
    bool ties_sessions = false;
};

/// A broker of that kind, with limits like those of its default configuration.
inline broker_manners stock_broker(engine::known_peer kind)
{
    broker_manners m{.resumes_links = false,
                     .frame_size = 128U << 10U,
                     .credit = 1'000,
                     .session_window = 8'192,
                     .time_per_message = std::chrono::microseconds{20},
                     .asks_for_window = false};
    switch (kind) {
    case engine::known_peer::sluice:
        m.product = "sluice";
        m.settles_at_discharge = true;
        break;
    case engine::known_peer::broker_j:
        m.product = "Apache Qpid Broker-J Core";
        m.version = "10.1.0";
        m.frame_size = 256U << 10U;
        m.credit = 20'000;
        m.queues_ahead = m.ends_drain_at_closed_window = m.overruns_window = true;
        m.delivery_frames_max = 262'144;
        m.redelivers_rejected = m.locks_after_detach = true;
        m.reuses_ids = m.rolls_back_only_accepted = true;
        m.settles_at_discharge = m.undoes_unsettled = true;
        break;
    case engine::known_peer::artemis:
        m.product = "apache-activemq-artemis";
        m.settles_at_detach = true;
        m.answers_echo = false;
        m.delivery_frames_max = 65'535;
        m.rolls_back_with_link = false;
        m.transacts_only_accepted = true;
        break;
    case engine::known_peer::activemq_classic:
        m.product = "ActiveMQ";
        m.answers_echo = false;
        m.delivery_frames_max = 65'535;
        m.stalls_after_abort = true;
        m.rolls_back_with_link = false;
        m.transacts_only_accepted = m.ties_sessions = true;
        break;
    case engine::known_peer::rabbitmq3:
    case engine::known_peer::rabbitmq4:
        m.product = "RabbitMQ";
        m.version = kind == engine::known_peer::rabbitmq3 ? "3.13.7" : "4.2.0";
        m.credit = 170;
        m.session_window = 400;
        m.queues_ahead = true;
        break;
    case engine::known_peer::unknown:
        m.product = "another broker";
        m.reuses_ids = m.asks_for_window = true;
        break;
    }
    return m;
}

}  // namespace sluice::prop
