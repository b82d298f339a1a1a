// What docs/internals/state-machines says beside the tables: what each state and event means, in
// the order of the enumerations of sluice/engine/states.hpp.
#pragma once

#include <span>
#include <string_view>

namespace sluice::house {

struct named {
    std::string_view name;
    std::string_view text;
    bool in_diagram = true;
};

struct heading {
    std::string_view name;
    std::string_view section;
    std::string_view title;
    std::string_view text;
    std::string_view otherwise;
    std::string_view indeterminate;
};

inline constexpr std::string_view introduction =
    R"(# State machines of an AMQP 1.0 endpoint

`./dev docs` generates this page and `state-machines.json` from the engine's tables
(`include/sluice/engine/states.hpp`), and a test checks that they match. The JSON file also has
the meaning of every state and event, and the action and result of every transition. Other AMQP
libraries can reuse both as a specification.
Numbers in brackets are sections of the AMQP 1.0 standard.

Each machine describes one end. The event `send_X` writes the frame X, and `receive_X` is its
arrival. A state change and the frame that announces it are one atomic step.

Whatever the order of frames, even if both peers close at once, each arriving
frame is handled and both peers can finish. A close, end or detach needs nothing from the peer but its response.

These rules apply to all machines:

- **Input continues during shutdown.** Frames that the peer sent before it saw our detach, end or
  close are not violations. Transfer frames count even when they are dropped [2.5.6].
- **Shutdown cascades** from connection to sessions, links and deliveries. Each pending call gets
  the original reason, once.
- **Numbers are freed by both ends.** A channel or handle can be reused only after both end frames,
  or both detach frames, have been exchanged.
- **A refusal is one event.** A peer refuses a link with an attach followed by a detach, and a session
  or connection likewise. The user sees only the failure.

)";

inline constexpr heading about_connection{
    "connection",
    "2.4.6",
    "Connection [2.4.6]",
    "Each end sends its header, open and close in that order. It may pipeline all three before it "
    "has received anything.",
    "close with `amqp:illegal-state`. If the peer has "
    "not sent its open yet, end the transport instead. In "
    "`header_received`, input waits until our header is written. `close_sent` and `discarding` "
    "drop every frame except close; `ended` drops all.",
    "after an open times out, the peer's state is unknown, so close the connection. When the "
    "transport is lost, every unconfirmed operation is in doubt."};
inline constexpr named connection_states[] = {
    {"start", "nothing sent or received"},
    {"header_received", "header received; ours is sent next"},
    {"header_sent", "header sent"},
    {"header_exchanged", "headers exchanged"},
    {"open_pipe", "header and open sent; nothing received"},
    {"open_close_pipe", "header, open and close sent; nothing received"},
    {"open_received", "the peer has opened and waits for our open"},
    {"open_sent", "we have opened and wait for the peer's open"},
    {"close_pipe", "open and close sent; waiting for the peer's open"},
    {"opened", "opens exchanged; sessions may begin"},
    {"close_received", "the peer has closed: our close is due, nothing else is sent"},
    {"close_sent", "we have closed and wait for the peer's close"},
    {"discarding", "close sent with an error; input is dropped until the peer's close"},
    {"ended", "closes exchanged, or the transport is lost"}};
inline constexpr named connection_events[] = {
    {"send_header", "write the protocol header [2.2]"},
    {"receive_header", "the peer's protocol header arrives"},
    {"send_open", "write open, once"},
    {"receive_open", "the peer's open arrives"},
    {"send_close", "write close without an error"},
    {"send_close_with_error", "write close with an error"},
    {"receive_close", "the peer's close arrives"},
    {"transport_lost", "the transport ends or fails, in either direction", false}};

inline constexpr heading about_session{
    "session",
    "2.5.5",
    "Session [2.5.5]",
    "One end begins a session. The other accepts it with a begin, or refuses it with a begin and "
    "an end.",
    "close the connection with `amqp:illegal-state`. In `discarding` and `end_received`, frames "
    "are dropped instead. Only the peer's end, or a begin that was in flight, is still processed.",
    "after a begin or end times out, the peer's state is unknown, so end the session. Its channel "
    "stays in use until the peer's end arrives."};
inline constexpr named session_states[] = {
    {"unmapped", "no begin was sent or received"},
    {"begin_sent", "begin sent; frames that depend on the peer's limits wait for its begin"},
    {"begin_received", "the peer has begun and waits for our begin"},
    {"mapped", "begins exchanged; links may attach"},
    {"end_sent", "end sent; input is processed until the peer's end"},
    {"end_received", "the peer has ended: our end is due, nothing else is sent"},
    {"discarding", "end sent with an error; input is dropped until the peer's end"},
    {"ended", "end frames exchanged, or the connection is lost; the channel is free"}};
inline constexpr named session_events[] = {
    {"send_begin", "write begin, once"},
    {"receive_begin", "the peer's begin arrives"},
    {"send_end", "write end without an error"},
    {"send_end_with_error", "write end with an error"},
    {"receive_end", "the peer's end arrives"},
    {"connection_lost", "the connection has ended, whoever closed it", false}};

inline constexpr heading about_link{
    "link",
    "2.6.3",
    "Link [2.6.3 - 2.6.6]",
    "Either end may attach, or both at once: attaches with the same name and opposite roles form "
    "one link. A link is refused by an attach with a null terminus, followed by a detach.",
    "end the session with `amqp:session:unattached-handle`. In `detach_sent`, flows and transfers "
    "are dropped instead. A dropped transfer still uses a transfer-id. Dispositions are still "
    "processed.",
    "after an attach or detach times out, the peer's state is unknown. Detach with closed=true, "
    "unless you have already sent a detach. "
    "The handle stays in use until the peer's detach arrives."};
inline constexpr named link_states[] = {
    {"detached", "no attach was sent or received"},
    {"attach_sent", "attach sent"},
    {"attach_received", "the peer has attached and waits for our attach"},
    {"attached", "attaches exchanged; flows and transfers are allowed"},
    {"detach_sent", "detach sent; waiting for the peer's"},
    {"detach_received", "the peer has detached: our detach is due, nothing else is sent"},
    {"ended", "detaches exchanged, or the session has ended; the handle is free"}};
inline constexpr named link_events[] = {
    {"send_attach", "write attach, once"},
    {"receive_attach", "the peer's attach of this name arrives"},
    {"send_detach", "write detach, closed or not, with or without an error"},
    {"receive_detach", "the peer's detach arrives"},
    {"session_lost", "the session has ended, whoever ended it", false}};

inline constexpr heading about_outgoing{
    "outgoing-delivery",
    "2.6.12",
    "Outgoing delivery [2.6.12 - 2.6.14]",
    "Writing a delivery's first frame assigns its delivery-id, uses one credit and advances the "
    "delivery-count. Every frame, even an aborted one, uses one transfer-id.",
    "either the event cannot occur, or it concerns a settled delivery and is ignored.",
    "if the link is lost, an `unsettled` delivery may or may not have been accepted, and is "
    "reported as `outcome unknown`. A `queued`, `begun` or `aborting` delivery was not delivered."};
inline constexpr named outgoing_states[] = {
    {"queued", "waits for credit, the session window and its link's turn to write"},
    {"begun", "partly sent"},
    {"unsettled", "fully sent; no outcome yet"},
    {"answered", "the receiver has stated an outcome, but has not settled"},
    {"aborting", "cancelled after its first frame; the abort is not yet written"},
    {"settled", "its outcome is known, or will never be"},
    {"aborted", "discarded by an aborted frame or by the end of the link"},
    {"withdrawn", "cancelled, or its link was lost, before any frame was written"}};
inline constexpr named outgoing_events[] = {
    {"first_frame", "write a transfer with more=true"},
    {"last_frame", "write a transfer with more=false"},
    {"last_frame_settled", "write a transfer with more=false of a delivery sent settled"},
    {"outcome", "the receiver's disposition with settled=false arrives"},
    {"settle", "the receiver's disposition with settled=true arrives, or we settle"},
    {"cancel", "the user cancels it, or its body source fails"},
    {"abort_frame", "write a transfer with aborted=true"},
    {"link_lost", "its link has ended, whoever ended it", false}};

inline constexpr heading about_incoming{
    "incoming-delivery",
    "2.6.12",
    "Incoming delivery [2.6.12 - 2.6.14]",
    "In settle mode `first`, the receiver settles with its outcome. In mode `second`, it states "
    "the outcome and keeps the delivery until the sender settles. An outcome for a partial "
    "delivery applies to all of it, and the remaining frames are dropped. AMQP's delivery state "
    "`received` only reports progress, and causes no transition.",
    "either the event cannot occur, or it concerns a settled delivery and is ignored.",
    "if the link is lost, the sender may not have settled an `answered` delivery, and may "
    "redeliver it."};
inline constexpr named incoming_states[] = {
    {"none", "no frame received"},
    {"partial", "partly received"},
    {"complete", "fully received; no outcome yet"},
    {"answered", "an outcome is stated, and the sender has to settle"},
    {"settled", "the delivery is finished and forgotten"},
    {"aborted", "discarded before it was complete"}};
inline constexpr named incoming_events[] = {
    {"frame_more", "a transfer with more=true arrives"},
    {"frame_last", "a transfer with more=false arrives"},
    {"frame_aborted", "a transfer with aborted=true arrives"},
    {"answer", "the user states an outcome without settling"},
    {"settle", "the user states an outcome and settles"},
    {"peer_settles", "the sender's disposition with settled=true arrives"},
    {"link_lost", "its link has ended, whoever ended it", false}};

inline constexpr std::string_view rules_of_writing = R"(## Frame order

The machines define which frames may be written. The
[write rules](architecture.md#write-rules-w1-to-w7) define when, so that flow state is exact.
In addition:

- A flow has no `next-incoming-id` before the peer's begin. A receiver's flow has no
  `delivery-count` before the sender's attach [2.7.4].
- A detach after an error or a timeout aborts the delivery in progress and
  withdraws the queued ones.
- A disposition whose `last` serially precedes its `first` is an error. Unknown ids in a valid range
  are ignored [2.7.6].
)";

}  // namespace sluice::house
