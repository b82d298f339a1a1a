// One end of one AMQP connection: bytes and the time go in, bytes and events come out. [2.4]
#pragma once

#include <sluice/codec/frame.hpp>
#include <sluice/codec/number_map.hpp>
#include <sluice/engine/detail/frame_reader.hpp>
#include <sluice/engine/detail/pool.hpp>
#include <sluice/engine/detail/sasl_exchange.hpp>
#include <sluice/engine/session.hpp>
#include <sluice/engine/workarounds.hpp>
#include <sluice/export.hpp>

// Qt defines `emit` as a macro.
#pragma push_macro("emit")
#undef emit

namespace sluice::engine {

/// A delivery state that arrived after its link had ended, so that no event reports it.
struct stray_frame {
    /// The peer's role. Receiver: a disposition that covers unknown deliveries [2.7.6]. Sender: a
    /// dropped transfer, of which only `state` is set.
    sluice::role role = role::receiver;
    engine::session const* session = nullptr;  ///< for comparison only
    delivery_number first{};
    delivery_number last{};
    bool settled = false;
    bytes state{};
};

/// The parts of payloads that write() has left room for instead of copying them.
struct payload_gaps {
    struct gap {
        std::size_t offset;  ///< in the output
        bytes_view payload;
    };
    /// A smaller part costs less to copy than to send separately.
    static constexpr std::size_t size_min = 8192;

    std::array<gap, 24> all;
    std::size_t count = 0;  ///< the first of `all`, in output order; later parts are copied
};

/// Sans-I/O: opens no socket, starts no thread, reads no clock, calls nothing but body sources.
///
/// The owner's loop does the first of these that is possible: handle an event from poll_event(),
/// pass input to receive(), send the output of write(), or sleep until the time that tick() names.
/// Commands, receive(), write() and tick() can all raise events, so poll again before sleeping.
/// The same calls in the same order give the same bytes.
///
/// Distinct objects: safe to use concurrently. Shared object: unsafe. Throws only std::bad_alloc.
class SLUICE_EXPORT connection {
public:
    SLUICE_DETAIL_ABI_TAG explicit connection(connection_options options);
    ~connection();
    connection(connection const&) = delete;
    connection& operator=(connection const&) = delete;

    void* context = nullptr;  ///< the owner's

    // ---- inputs

    /// Takes octets from the peer, cut anywhere. @returns how many were taken: fewer than given
    /// only while events_max events wait; poll them and hand the rest in again.
    std::size_t receive(bytes_view in, time_point now);
    /// The transport is gone, both ways. Everything ends; connection_closed follows if it has not
    /// come yet. It reports `why` even after close(), because the last frames may be lost.
    void transport_closed(std::error_code why = make_error_code(error::connection_lost));
    /// Sees to heartbeats and time-outs, and frees spare buffers. @returns when to call again at
    /// the latest; time_point::max() if never.
    time_point tick(time_point now);
    /// Restarts the idle timeout. For an owner that leaves input unread, to slow the peer down.
    void restart_idle_timeout(time_point now) noexcept { last_received_ = now; }

    // ---- outputs

    /// Fills `out` with whole frames, as many as fit. @pre out.size() >= write_size_min()
    /// @returns octets written; 0 if there is nothing to send.
    std::size_t write(std::span<std::byte> out, time_point now);
    /// For a gather write: as write(), but large parts of payloads are listed in `gaps`, and their
    /// place in `out` is not filled. Send or copy them before you free a payload.
    std::size_t write(std::span<std::byte> out, time_point now, payload_gaps& gaps);
    /// False only if write() would answer 0.
    bool wants_write() const noexcept;
    /// The next event, oldest first; false if there is none.
    bool poll_event(event& out);
    /// False only if poll_event() would return false.
    bool has_events() const noexcept { return !events_.empty(); }
    /// The stray frame that followed the events polled so far. See
    /// connection_options::report_strays.
    std::optional<stray_frame> take_stray() noexcept { return std::exchange(stray_, std::nullopt); }
    /// After the last octet of write() is sent, the transport may be shut down for sending.
    bool output_done() const noexcept;

    // ---- commands

    /// Opens (initiator) or accepts the peer's open (listener). With a SASL layer, open waits for
    /// its outcome.
    /// @returns error::invalid_state if it was called before, or the peer's open was refused;
    /// error::too_large if our open does not fit the 512 octets that every peer takes (listener:
    /// what this peer takes; then the connection has ended); error::container_id_missing, which
    /// also ends the connection.
    std::error_code open();
    /// Closes. Without an error, sessions are ended first, each after the deliveries that it has
    /// begun and its dispositions; with one, or `overtake`, at once. Refuses a peer's open that
    /// waits for its answer.
    /// @returns error::invalid_state if it is closed or closing already (harmless).
    std::error_code close(amqp_error why = {}, bool overtake = false);
    /// Begins a session. @returns error::connection_not_open after the end,
    /// error::channel_max_exceeded, error::too_large (its begin fits no frame of the peer's).
    result<session*> begin(session_options options = {});
    /// Gives a session and its links back after event_kind::session_ended; what is left of it goes
    /// as soon as the peer has answered.
    void forget(session& s);
    /// Takes back a buffer of receiver::take_body() at any later time, so that a large delivery
    /// needs no fresh memory. A buffer that is small or exceeds
    /// connection_options::spare_bytes_max is freed.
    void recycle(bytes spent) noexcept;
    /// Frees the spare buffers now, for an owner that is short of memory.
    void free_spare() noexcept;
    /// Ignores flows on channel 65535 while it has no session, instead of closing the connection.
    /// Proton-J uses that channel if it answers a drain after the session has ended.
    void ignore_late_flows() noexcept { ignores_late_flows_ = true; }

    // SASL [5.3]: each answers the event of its name in event.hpp; error::invalid_state out of
    // turn.
    std::error_code sasl_init(std::string_view mechanism,
                              std::optional<bytes_view> initial_response,
                              std::string_view hostname = {});
    std::error_code sasl_response(bytes_view response);
    /// Listener, before the first octet is received: what to offer. Default: ANONYMOUS.
    void sasl_offer(std::vector<std::string> mechanisms);
    std::error_code sasl_challenge(bytes_view challenge);
    std::error_code sasl_outcome(sasl_code code, bytes_view additional = {});

    // ---- getters

    connection_state state() const noexcept { return state_; }
    connection_options const& options() const noexcept { return options_; }
    /// Both opens are through and no close is.
    bool opened() const noexcept { return state_ == connection_state::opened; }
    /// The peer's open; refers to memory of this connection. @pre the peer has opened
    sluice::open const& remote_open() const noexcept { return remote_; }
    bool has_remote_open() const noexcept { return !remote_bytes_.empty(); }
    /// Why the connection ended: the peer's error if it named one, else ours.
    amqp_error const& error() const noexcept { return error_; }
    bool closed_by_peer() const noexcept { return closed_by_peer_; }
    std::vector<std::string> const& sasl_mechanisms() const noexcept { return sasl_.mechanisms(); }
    std::string const& sasl_mechanism() const noexcept { return sasl_.mechanism(); }
    bytes const& sasl_bytes() const noexcept { return sasl_.data(); }
    connection_counters const& counters() const noexcept { return counters_; }
    /// Attaches and dispositions of all sessions that wait to be written.
    std::size_t answers_waiting() const noexcept
    {
        std::size_t count = 0;
        for (auto* s = active_.front(); s; s = session::active_list::after(s))
            count += s->control_.size();
        return count;
    }
    /// Bytes that count towards connection_options::spare_bytes_max.
    std::size_t spare_bytes() const noexcept;
    /// Octets of a frame that we may send.
    std::uint32_t outgoing_frame_max() const noexcept { return outgoing_frame_max_; }
    /// Lets an attach, which cannot be split, exceed connection_options::outgoing_frame_max: up to
    /// `size` bytes and the peer's limit. @pre has_remote_open()
    void allow_attach_size(std::uint32_t size) noexcept
    {
        attach_size_max_ = (std::min)(size, remote_.max_frame_size);
    }
    std::uint32_t attach_size_max() const noexcept
    {
        return (std::max)(frame_size_max(), attach_size_max_);
    }
    /// The room that write() needs. Only allow_attach_size() lets it exceed outgoing_frame_max().
    std::uint32_t write_size_min() const noexcept
    {
        return (std::max)(outgoing_frame_max_, largest_attach_);
    }

    template <class F>
    void for_each_session(F f)
    {
        for (std::size_t i = 0; i < sessions_.size(); ++i)
            if (!sessions_[i]->gone_)
                f(*sessions_[i]);
    }

private:
    friend class session;
    friend class link;
    friend class sender;
    friend class receiver;
    friend class detail::control_writer;
    friend class detail::transfer_writer;
    friend class delivery_inbox;
    friend struct detail::workaround_switches;

    enum class layer : std::uint8_t { header, sasl_header, sasl, amqp };

    /// A property of an open behind which a close with the reason comes: brokers and clients of the
    /// JMS mapping know it.
    static constexpr std::string_view failed_open = "amqp:connection-establishment-failed";

    // input, step by step
    std::size_t take(bytes_view in);
    std::size_t take_any(bytes_view in);
    void stage_transfer(std::size_t size);
    void refuse_size(std::size_t size);
    std::size_t take_staged(bytes_view in);
    detail::body_assembler& bodies();
    void discard_large_body(incoming_delivery& d) noexcept;
    [[gnu::cold]] void unstage(incoming_delivery& d);
    time_point tick_protocol(time_point now);
    bool awaits_header() const noexcept
    {
        return layer_in_ == layer::header || layer_in_ == layer::sasl_header;
    }
    std::uint32_t frame_size_limit() const noexcept;
    /// What comes next cannot be taken yet: see connection_options::writes_between.
    bool must_wait() const noexcept
    {
        return must_write_first_ || stray_.has_value()
               || (layer_in_ == layer::sasl && options_.writes_between && sasl_.waits_for_owner());
    }
    bool channels_are_used_up() const noexcept;
    bool numbers_are_used_up() const noexcept;
    void answer_next();
    void pause_if_numbers_are_used_up(session const* s) noexcept;
    void on_protocol_header(bytes_view header);
    void on_sasl_header();
    void on_amqp_header();
    void refuse_header(std::string text,
                       sluice::error code = sluice::error::invalid_protocol_header);
    void on_frame(bytes_view frame);
    void on_sasl_frame(bytes_view body);
    std::error_code count_sasl_frame(bool queued) noexcept;
    void on_amqp_frame(std::uint16_t channel, bytes_view body);
    void on_open(bytes_view body);
    void tell_opened();
    void on_begin(std::uint16_t channel, bytes_view body);
    void on_close(bytes_view body);
    session* find_remote(std::uint16_t channel) const noexcept
    {
        return remote_channels_.get(channel);
    }

    /// Closes because the peer broke a rule.
    void fail(sluice::error code, std::string_view condition, std::string text);
    void finish(std::error_code code);
    void emit(event const& e) { events_.next_slot() = e; }
    void emit_delivery(event_kind kind, engine::session& s, engine::link& l, outgoing_delivery* out,
                       incoming_delivery* in, bool final)
    {
        auto& e = events_.next_slot();  // field by field: what a delivery's event does not use
                                        // stays as it is
        e.kind = kind;
        e.final = final;
        e.code = {};
        e.session = &s;
        e.link = &l;
        e.outgoing = out;
        e.incoming = in;
    }
    bool step(connection_event on) noexcept;

    // output, step by step
    void start_output();
    bytes open_frame() const;
    /// Octets of a frame that we may ask to be sent, as far as that is known.
    std::uint32_t frame_size_max() const noexcept
    {
        return has_remote_open() ? outgoing_frame_max_ : options_.outgoing_frame_max;
    }
    bool admit_attach(std::size_t size) noexcept
    {
        if (size > attach_size_max())
            return false;
        if (size > frame_size_max())
            largest_attach_ = (std::max)(largest_attach_, static_cast<std::uint32_t>(size));
        return true;
    }
    void end_output(sluice::error code, std::string text,
                    std::string_view condition = condition::resource_limit_exceeded);
    std::size_t write_preamble(std::span<std::byte> out);
    std::size_t write_open(std::span<std::byte> out);
    bool open_is_due() const noexcept;
    bool close_is_due() const noexcept;
    std::size_t write_close(std::span<std::byte> out);
    std::size_t write_sessions(std::span<std::byte> out);
    template <class Performative>
    std::size_t put(frame_type type, std::uint16_t channel, Performative const& p,
                    std::span<std::byte> out);
    void queue_header(protocol_id id);
    bool may_write_sessions() const noexcept;

    void activate(session& s) noexcept;
    bool bind_channel(session& s);
    bool has_channel(session const& s) const noexcept;
    void release_local_channel(session& s) noexcept;
    void release_remote_channel(session& s) noexcept;
    void unmap(session& s) noexcept;
    void recycle_final() noexcept;
    [[gnu::cold]] bool is_of_use(event const& e) noexcept;
    [[gnu::cold]] void purge(incoming_delivery const& d) noexcept;
    session& keep(std::unique_ptr<session> made);
    void free(session& s);
    void free(engine::link& l);
    void free_gone();

    connection_options options_;
    connection_state state_ = connection_state::start;
    layer layer_in_ = layer::header;
    bool output_started_ = false;
    bool header_sent_ = false;
    bool open_sent_ = false;
    bool open_wanted_ = false;
    bool close_wanted_ = false;
    bool close_overtakes_ = false;
    bool close_sent_ = false;
    bool reported_ = false;
    bool closed_by_peer_ = false;
    bool close_announced_ = false;  // by the peer's open
    bool output_ended_ = false;
    bool heartbeat_due_ = false;
    bool must_write_first_ = false;
    bool ignores_late_flows_ = false;
    workarounds workarounds_;  // for every link
    amqp_error close_error_;  // ours, to be sent
    amqp_error error_;
    sluice::open remote_;
    bytes remote_bytes_;
    std::uint32_t outgoing_frame_max_ = 512;
    std::uint32_t attach_size_max_ = 0;
    std::uint32_t largest_attach_ = 0;
    std::uint16_t channel_max_ = 0;

    detail::sasl_exchange sasl_;
    bytes preamble_;  // protocol headers and SASL frames to send

    detail::frame_reader reader_;
    std::unique_ptr<detail::body_assembler> bodies_;  // created for the first large body
    detail::ring<event> events_;
    struct {  // of the last event given out: to be recycled with the next
        engine::session* session = nullptr;
        outgoing_delivery* outgoing = nullptr;
        incoming_delivery* incoming = nullptr;
    } final_;
    bool unsure_ = false;  // an event that waits may refer to what is forgotten
    engine::link* gone_links_ = nullptr;
    engine::session* gone_sessions_ = nullptr;
    connection_counters counters_;

    bool clock_started_ = false;
    time_point started_{};
    time_point last_received_{};
    time_point last_written_{};
    std::uint32_t heartbeat_ms_ = 0;  // largest gap we leave; 0: none

    std::vector<std::unique_ptr<session>> sessions_;
    std::uint64_t next_serial_ = 0;  // for sessions and links
    std::vector<session*> local_channels_;
    std::size_t lowest_free_channel_ = 0;  // none below it is
    std::size_t unanswered_ = 0;           // sessions that the peer has ended: no channel is free
    number_map<session*> remote_channels_;
    session::active_list active_;
    session* writing_ = nullptr;    // the one that is writing a frame
    payload_gaps* gaps_ = nullptr;  // during a gather write, with the start of its output
    std::byte const* gaps_origin_ = nullptr;
    detail::pool<outgoing_delivery> outgoing_pool_;
    detail::pool<incoming_delivery> incoming_pool_;
    std::optional<stray_frame> stray_;
};

// Inline, for they are run once a message: a call each would cost more than they do.

inline void session::emit(event const& e) { connection_.emit(e); }
inline void session::wake() noexcept { connection_.activate(*this); }

inline void connection::activate(session& s) noexcept
{
    if (s.active_)
        return;
    s.active_ = true;
    active_.push_back(s);
}

inline void session::release(outgoing_delivery& d) noexcept
{
    d.source_ = nullptr;
    d.sent_ = 0;
    d.failure_ = error::operation_aborted;
    d.state_ = outgoing_state::queued;
    d.outcome_ = outcome_kind::none;
    d.indexed_ = false;
    d.source_ready_ = true;
    d.remotely_settled_ = false;
    d.local_state_.clear();
    d.remote_state_.clear();
    connection_.outgoing_pool_.release(d);
}

inline void session::release(incoming_delivery& d) noexcept
{
    d.context = nullptr;
    if (d.body_.capacity() > detail::small_body_max || !d.later_parts_.empty()) [[unlikely]]
        connection_.discard_large_body(d);
    d.body_.clear();
    d.consumed_ = 0;
    d.received_ = 0;
    d.state_ = incoming_state::none;
    d.complete_ = false;
    d.announced_ = false;
    d.dropped_ = false;
    d.noted_ = false;
    d.excluded_ = false;
    d.indexed_ = false;
    d.remote_state_.clear();
    connection_.incoming_pool_.release(d);
}

inline void receiver::discard_body(incoming_delivery& d)
{
    if (d.staged_ != 0) [[unlikely]]
        session_->connection_.unstage(d);
    auto const size =
        d.later_parts_.empty() ? d.body_.size() - d.consumed_ : consume_parts(d, SIZE_MAX);
    d.body_.clear();  // keeps its capacity for the next delivery
    d.consumed_ = 0;
    if (size == 0)
        return;
    unread_ -= size;
    session_->inbox_.buffered_ -= size;
    session_->inbox_.on_room(*this);
}

}  // namespace sluice::engine

#pragma pop_macro("emit")
