// Two engines with a user each, a wire between them that carries octets when a step says so, and an
// auditor at either end. Everything follows from the steps and one seed.
#pragma once

#include "books.hpp"
#include "choices.hpp"
#include "expectations.hpp"
#include "parcels.hpp"
#include "respelling.hpp"
#include "support/encoded_termini.hpp"
#include "tuning.hpp"

#include <sluice/audit/checker.hpp>
#include <sluice/engine/connection.hpp>

#include <iosfwd>
#include <vector>

namespace sluice::prop {

/// One thing that an end's user does, or that happens to the wire.
enum class act : std::uint8_t {
    send,
    send_settled,
    stream,
    body_ready,
    cancel,
    sender_settle,
    credit,
    credit_window,
    drain,
    flow_link,
    flow_session,
    settle,
    update,
    read_body,
    write_some,
    write_all,
    deliver_some,
    deliver_all,
    exchange,
    begin,
    end,
    attach,
    detach,
    close,
    tune,
    hurry,
    grant,
    pass_time,
    count_
};

struct step {
    act what = act::write_some;
    std::size_t side = 0;
    std::uint64_t digits = 0;  // for its choices
};
std::ostream& operator<<(std::ostream& out, step const& s);
inline char const* side_name(std::size_t side) { return side == 0 ? "client" : "server"; }

/// How octets are handed to their receiver: nothing may depend on it.
enum class cutting : std::uint8_t { as_they_come, one_by_one, at_random };

struct world_options {
    std::uint32_t first_id = 0;  // everything that counts starts near it, or opposite
    unsigned seed = 1;
    cutting cut = cutting::as_they_come;
    std::size_t write_room = 128 * 1024;  // of one call, where all is written
    std::uint32_t max_frame_size = 512;
    unsigned sessions = 1;
    unsigned links_each_way = 2;  // in each session
    bool refusals = false;        // the acceptor refuses some sessions and links
    bool streams_fail = true;
    bool keep_octets = false;  // for a replay
    std::array<std::uint32_t, 2> idle_timeout_ms{};
    bool faults = false;  // the network breaks: what that does to a connection is no objection
    bool is_congested = false;  // so the auditors may miss heartbeats
    unsigned tuning_seed = 0;
    bool forgets_early = false;  // an ended link, before its events are polled
};

/// What differs between runs in every family. It follows from the seed, so no family can omit it.
struct variety {
    explicit variety(world_options const& options);

    std::uint32_t scale = 1;  // of frames, bodies and buffers
    bool respells = false;
    bool pipelines = false;  // the client attaches before it has the server's open
    bool authenticates = false;
    bool crosses_begins = false;  // each end begins one of two sessions, so their channels differ
    /// By side: what it accepts and what it would write beyond the frame size in use.
    std::array<std::uint32_t, 2> accepts_more{};
    std::array<std::uint32_t, 2> would_write_more{};
};

class world;

/// One end and its user.
class world_end {
public:
    world_end(world& w, std::size_t side);

    e::connection engine;
    std::vector<e::session*> sessions;  // not ended, and nobody has asked for it
    std::vector<e::sender*> senders;    // the same
    std::vector<e::receiver*> receivers;
    std::vector<e::sender*> leaving;    // senders that finish what they have begun
    std::vector<e::receiver*> parting;  // receivers of a session whose end waits for that
    std::vector<e::link*> detaching;    // by this user, and not ended yet
    std::vector<e::session*> ending;    // the same
    bool closed = false;                // connection_closed was heard
    bool closing = false;

    void act_on(act what, choices& c);
    void poll();
    /// Does what lets the other side go on: grants, reads, settles. @returns whether it has read or
    /// settled anything
    bool be_generous();

private:
    friend class world;
    void send(choices& c, bool settled);
    void start_stream(choices& c);
    void enqueue(e::sender& s, parcel& p, choices& c);
    void wake_sources();
    void cancel(choices& c);
    void settle_first(choices& c);
    void change_credit(choices& c);
    void settle(choices& c);
    void update(choices& c);
    void read_body(choices& c);
    void tune(choices& c);
    void begin_one(choices& c);
    e::session_options some_session_options(choices& c);
    void attach_one(choices& c);
    void attach_new(e::session& s, role as, choices& c);
    void attach(e::session& s, role as, e::link_options o);
    e::link_options completed(e::link_options o, std::string const& name, role as);
    void attach_again(e::link const& ended);
    void hurry(choices& c);
    void hurry(e::link& l, amqp_error const& why);
    void hurry(e::session& s, amqp_error const& why);
    void detach_one(choices& c);
    void end_one(choices& c);
    void close_one(choices& c);
    void ask_flow(e::link* l, e::session* s, bool within_frame, bool echo);
    /// @returns null if there is none
    template <class Link>
    Link* pick(std::vector<Link*> const& from, choices& c) const;
    e::session* pick_session(choices& c) const;
    std::string label(e::link const& l) const
    {
        return wire_books::label(l.name(), side_, l.role());
    }
    void note_who_can_send();
    void note_ending(e::session& s, bool is_hurried);
    void note_ending(e::link& l, bool is_hurried);
    void note_if_abandoned(e::link const& l);
    void check_allowances();
    void check_renewals();

    void on_event(e::event const& ev);
    void accept(e::event const& ev);
    void finish(e::outgoing_delivery& d, std::string how);
    void read(e::incoming_delivery& d, std::size_t count);
    void note_outcome(e::incoming_delivery& d, bytes const& state);
    void note(e::event const& ev);
    void authenticate(e::event const& ev);
    void on_attached(e::link& l);
    void on_arrival(e::event const& ev);
    void on_detached(e::event const& ev);
    void on_ended(e::event const& ev);
    void forget(e::link& l);
    void forget_ended_links();
    void check_at_rest();
    void expect(bool holds, char const* otherwise);
    world_end& peer() const;
    e::session* peer_of(e::session const& s) const;
    e::link* peer_of(e::link const& l) const;
    parcel* parcel_of(e::incoming_delivery const& d) const;
    void on_sent(e::event const& ev);
    void on_aborted(e::event const& ev);
    void on_outcome(e::event const& ev);
    void settle_one(e::incoming_delivery& d, bytes const& state);
    void lose(e::link& l);
    void drop(e::session& s);
    void blame(amqp_error const& why, std::string const& what);

    world& world_;
    std::size_t side_;
    bool polling_ = false;
    bool hurries_close_ = false;
    std::set<std::string> abandoned_;  // names of receivers that this user has ended or forgotten
    std::optional<amqp_error> peer_closes_with_;
    unsigned challenges_left_ = 0;
};

class world {
public:
    explicit world(world_options options);

    /// Both ends open, with sessions and links as the options say, everything at rest.
    void open();
    void apply(step const& s);
    void run(std::vector<step> const& steps);

    /// Both ends grant and settle until nothing moves. @returns the rounds that it took
    std::size_t come_to_rest(std::size_t rounds_max);
    /// Comes to rest, closes, and judges: the auditors, every parcel, both ends.
    void conclude();

    std::string objection;  // the first thing that is wrong
    void object(std::string what);

    void object_if(std::string fault)
    {
        if (!fault.empty())
            object(std::move(fault));
    }

    variety drawn;
    world_options options;  // with the frame size scaled
    tuning tuned{options.tuning_seed};
    std::array<std::unique_ptr<world_end>, 2> ends;
    wire_books books;
    std::map<std::uint32_t, parcel> parcels;
    std::map<std::uint32_t, std::unique_ptr<parcel_source>> sources;
    std::array<bytes, 2> octets;  // all that each side has written, if kept
    std::string log;              // events and frames in order, if kept
    e::time_point now{0};

    bool write(std::size_t side, std::size_t room, bool all);
    bool deliver(std::size_t to, std::size_t count);
    void audit(std::size_t at, std::size_t from, bytes_view in);
    void collect_findings();
    /// Octets on their way to an end.
    std::size_t pending(std::size_t to) const { return pipes_[to].size() - taken_[to]; }
    /// The transport is gone for this end.
    void transport_ends(std::size_t side);
    /// What was promised of every parcel, and of both ends.
    void judge();
    unsigned random() { return (random_ = random_ * 1664525u + 1013904223u) >> 8; }
    /// For what the users do unasked, and for the setup.
    choices some_choices()
    {
        std::uint64_t digits = 0;
        for (int i = 0; i < 4; ++i) digits = digits << 16 | random() >> 8;
        return choices{digits};
    }

private:
    friend class world_end;
    template <class LinkOrSession>
    user_notes& notes_of(LinkOrSession& owner)
    {
        if (!owner.context)
            owner.context = &notes_.emplace_back();
        return *static_cast<user_notes*>(owner.context);
    }
    /// Begins a line of the transcript.
    void say(std::size_t side, auto const&... words) const
    {
        if (is_open_)
            transcript::step(side_name(side), ": ", words...);
        else
            transcript::given(side_name(side), ": ", words...);
    }
    std::string some_name(std::size_t sending_side, choices& c);
    std::uint32_t some_start(char const* name, choices& c) const;
    void pass_time(choices& c);
    void grant(std::size_t side);
    bytes_view pull_output(std::size_t side, std::size_t room);
    std::size_t next_piece_size();
    void check_at_rest();
    bool exchange_once();
    void take_findings();

    std::array<bytes, 2> pipes_;  // towards side i
    std::array<std::size_t, 2> taken_{};
    std::array<audit::checker, 2> auditors_;
    std::array<respelling, 2> respellings_;
    std::deque<user_notes> notes_;
    unsigned random_;
    unsigned cut_random_;
    std::uint32_t next_parcel_ = 1;
    unsigned next_name_ = 1;
    std::array<std::vector<std::string>, 2> free_names_;  // by sending side; in use the other way
    bool is_open_ = false;
    std::size_t pulls_ = 0;  // of body sources
};

}  // namespace sluice::prop
