// What an owner may set before a connection, session or link begins. Plain structs with defaults.
#pragma once

#include <sluice/codec/detail/formatter.hpp>
#include <sluice/codec/messaging.hpp>
#include <sluice/engine/condition.hpp>

#include <chrono>
#include <string>
#include <vector>

namespace sluice::engine {

/// The time, as the owner reads it from a clock of its choice; only differences matter.
using time_point = std::chrono::milliseconds;

/// What to do about a flow whose next-outgoing-id is not the number of transfer frames seen
/// [2.5.6], and about a delivery-id that is out of sequence [2.7.5]. Reusing the id of an unsettled
/// delivery ends the session with either policy. Except in a listener, `tolerant` also lets the
/// peer finish a delivery beyond the incoming window.
enum class flow_policy : std::uint8_t {
    tolerant,  ///< take the peer's value, report event_kind::flow_mismatch, count it
    strict,    ///< end that session with amqp:session:window-violation; also minds flows with a
               ///< link's fields and no handle, a sender's flow without delivery-count, deliveries
               ///< without a tag, and those against the sender's settle mode
};

enum class sasl_mode : std::uint8_t {
    none,      ///< no SASL layer; as listener: a SASL header is refused
    required,  ///< a SASL layer comes first
    accepted,  ///< listener only: with or without, as the peer begins
};

struct connection_options {
    /// Required unless `listener`. No other running program may use it, because a peer gives a link
    /// to whoever attaches last under the same container id and link name. [2.6.1]
    std::string container_id{};
    std::string hostname{};  ///< sent in open if not empty
    bool listener = false;   ///< the peer begins
    sasl_mode sasl = sasl_mode::none;
    std::uint32_t max_frame_size = 65536;  ///< octets we accept; at least 512
    std::uint32_t outgoing_frame_max =
        65536;  ///< octets we send at most, below the peer's limit; at least 512
    std::uint16_t channel_max = 255;  ///< the highest channel number, both ways
    std::uint32_t idle_timeout_ms =
        60'000;  ///< silence after which we give up (half is announced); 0: never
    std::uint32_t handshake_timeout_ms =
        30'000;                       ///< from the first tick to the peer's open; 0: never
    std::uint32_t events_max = 1024;  ///< receive() pauses while this many events wait
    /// The owner calls write() whenever receive() has not taken all. receive() then pauses, too,
    /// while the peer's next link or session would find no handle or channel of ours free though
    /// one is as soon as the answers to its detach or end are written; and while a SASL event waits
    /// for the owner's answer, for what a peer pipelines after it is to be read in that light.
    bool writes_between = false;
    std::vector<std::string> offered_capabilities{};
    std::vector<std::string> desired_capabilities{};
    encoded_map properties{};
    /// With `writes_between`: receive() pauses after a stray_frame until the owner has called
    /// connection::take_stray().
    bool report_strays = false;
    /// Bytes of buffers that are kept for later large deliveries. connection::tick() frees those
    /// that have not been used for one to two seconds. 0: none are kept.
    std::size_t spare_bytes_max = 16u << 20;
    /// Sets the switches of workarounds_for() when the peer's open arrives. Turn it off to examine
    /// a broker's faults, or to set each switch yourself.
    bool applies_workarounds = true;
};

struct session_options {
    transfer_id next_outgoing_id{0};
    delivery_number next_delivery_id{0};
    std::uint32_t incoming_window = 2048;  ///< transfer frames; the inbox's room
    std::uint32_t outgoing_window =
        2147483647;                   ///< announced only: what we send waits here, not at the peer
    std::uint32_t handle_max = 1023;  ///< the highest handle, both ways
    std::size_t buffered_bytes_max = 8u
                                     << 20;  ///< payload held for the user before first frames wait
    flow_policy policy = flow_policy::tolerant;
    std::vector<std::string> offered_capabilities{};
    std::vector<std::string> desired_capabilities{};
    encoded_map properties{};
    /// Not 0: while streamed deliveries arrive, the window is narrowed to this many bytes plus
    /// three round trips of traffic, so that other links do not wait behind them in socket buffers.
    /// As many frames as before may wait unread. Not for a peer that miscounts or oversteps the
    /// window.
    std::size_t stream_window_bytes = 0;
    /// For a peer that queues all that the window allows ahead of its answers. If not 0, flows
    /// state a window of one frame for each message of credit, plus this many bytes, plus twice
    /// what has arrived in the last second. `incoming_window` still decides which frames are
    /// accepted. The peer may skip the delivery-ids that it had queued for a detached link.
    std::size_t line_window_bytes = 0;
};

struct link_options {
    std::string name{};
    bytes source{};  ///< encoded (append(bytes, sluice::source)), or empty: null
    bytes target{};  ///< encoded target or coordinator, or empty: null
    sender_settle_mode snd_settle_mode = sender_settle_mode::mixed;
    receiver_settle_mode rcv_settle_mode = receiver_settle_mode::first;
    std::uint64_t max_message_size =
        0;  ///< octets of a message we take (receiver) or announce; 0: no limit
    sequence_number initial_delivery_count{0};  ///< sender
    bytes unsettled{};                          ///< an encoded map, or empty: null [2.6.13]
    bool incomplete_unsettled = false;
    std::vector<std::string> offered_capabilities{};
    std::vector<std::string> desired_capabilities{};
    encoded_map properties{};

    // receiver only
    std::uint32_t credit_window =
        0;  ///< 0: manual credit; else held + outstanding deliveries are kept at this
    bool streamed = false;  ///< deliveries are announced at their first frame and read in parts
    std::size_t stream_buffer_max =
        1u << 20;  ///< octets unread of a streamed body before its frames wait

    // sender only
    bool auto_settle =
        true;  ///< settle when the peer states an outcome without settling (mode second)
    bool manual_drain =
        false;  ///< a drain waits for sender::drained(): the owner has more than it has queued
    /// For a peer that mishandles `aborted`: no such frame is written. The delivery ends with
    /// event_kind::aborted as usual, and the link sends nothing more (sender::needs_detach()).
    bool aborts_by_detach = false;

    // receiver only
    /// For a peer that answers a drain before it has written all its deliveries, and holds the rest
    /// back until it has new credit. The drain is repeated until one brings no delivery.
    bool repeats_drain = false;
    /// Raises event_kind::link_state and event_kind::delivery_withdrawn.
    bool reports_sender_state = false;

    // sender only
    /// Writes a flow between a presettled delivery and an unsettled one, in either order.
    bool separates_presettled = false;

    // receiver only
    /// With `streamed`: frames are kept apart instead of being joined, which saves copying them.
    /// body() is then only the first unread part, and receiver::consume() brings up the next.
    bool streams_in_parts = false;
    /// Also raises event_kind::link_state for each flow that arrives while the link has no credit
    /// and is not draining, such as the echo that confirms a stop. [2.6.10]
    bool reports_echoes = false;

    // sender only
    /// For a peer that needs deliveries to end in the order in which they began: other links of
    /// the session wait until this link's delivery is written, or until its body source pauses.
    bool keeps_turn = false;

    // receiver only
    /// For a peer that ends a drain when the session window is used up. Such a drain is repeated,
    /// and the messages that it has brought are buffered beyond `buffered_bytes_max`.
    bool drain_needs_window = false;
};

}  // namespace sluice::engine

namespace sluice::detail {
template <>
struct format_traits<engine::flow_policy> : by_enumerator {};
template <>
struct format_traits<engine::sasl_mode> : by_enumerator {};
}  // namespace sluice::detail
