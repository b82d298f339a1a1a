// The wire between two engines, and what has to be true in the end.
#include "world.hpp"

#include <ostream>

namespace sluice::prop {
namespace {

/// An auditor suspects an answer that takes 30 s, which a slow line or an idle user can cause.
e::time_point auditors_time(e::time_point now) { return std::min(now, e::time_point{25'000}); }

}  // namespace

std::ostream& operator<<(std::ostream& out, step const& s)
{
    static constexpr char const* names[] = {"send",
                                            "send presettled",
                                            "send a streamed body",
                                            "streamed bodies are ready",
                                            "cancel a send",
                                            "settle as the sender",
                                            "change the credit",
                                            "set a credit window",
                                            "drain",
                                            "request a link flow",
                                            "request a session flow",
                                            "settle",
                                            "update a delivery's state",
                                            "read a body",
                                            "write once",
                                            "write everything",
                                            "read some bytes",
                                            "read everything",
                                            "write and read everything",
                                            "begin a session",
                                            "end a session",
                                            "attach",
                                            "detach",
                                            "close",
                                            "tune",
                                            "detach, end or close again, at once",
                                            "grant credit, read, settle and tell the peer",
                                            "time passes"};
    static_assert(std::size(names) == static_cast<std::size_t>(act::count_));
    auto const is_of_both = s.what == act::exchange || s.what == act::pass_time;
    return out << (is_of_both ? "both" : side_name(s.side)) << ": "
               << names[static_cast<std::size_t>(s.what)];
}

variety::variety(world_options const& options)
{
    choices c{std::uint64_t{options.seed} * 0x9e37'79b9'7f4a'7c15u >> 32};
    if (c.one_in(7))
        scale = 20;  // A part of a payload then exceeds payload_gaps::size_min.
    respells = c.one_in(3);
    pipelines = c.one_in(4);
    authenticates = c.one_in(5);
    crosses_begins = c.one_in(2) && options.sessions == 2 && !pipelines;
    for (std::size_t writer : {0u, 1u}) {
        auto const larger = c.below(3);  // The smaller of the two limits is in use.
        accepts_more[1 - writer] = respells ? respelling::growth_max : larger == 1 ? 700u : 0u;
        would_write_more[writer] = !respells && larger == 2 ? 700u : 0u;
    }
}

world::world(world_options o)
    : drawn{o},
      options{o},
      respellings_{respelling{o.seed}, respelling{~o.seed}},
      random_{o.seed | 1u},
      cut_random_{o.seed}
{
    options.max_frame_size *= drawn.scale;
    options.write_room *= drawn.scale;
    tuned.ample_message_size *= drawn.scale;
    tuned.tight_message_size = o.streams_fail ? 1500u * drawn.scale : tuned.ample_message_size;
    transcript::restart();
    transcript::given("a client (->) and a server (<-) with frames of ", options.max_frame_size,
                      " bytes", drawn.respells ? "; frames are respelled" : "",
                      o.cut == cutting::as_they_come ? "" : "; input comes in small pieces",
                      o.forgets_early ? "; ended links are forgotten at once" : "");
    for (std::size_t side : {0u, 1u}) ends[side] = std::make_unique<world_end>(*this, side);
}

void world::object(std::string what)
{
    // A wrong frame comes first, because it explains what the users see afterwards.
    if (objection.empty())
        objection = books.objection;
    take_findings();
    transcript::blame_no_frame(what);
    if (objection.empty())
        objection = std::move(what);
}

void world::open()
{
    std::ignore = ends[0]->engine.open();
    if (drawn.crosses_begins)
        come_to_rest(50);
    for (unsigned s = 0; s < options.sessions; ++s) {
        auto const side = drawn.crosses_begins ? s : 0;
        auto c = some_choices();
        say(side, "begin a session");
        ends[side]->begin_one(c);
    }
    auto const attach = [this](std::size_t side, std::size_t session, role as) {
        auto const& sessions = ends[side]->sessions;
        auto c = some_choices();
        say(side, "attach");
        ends[side]->attach_new(*sessions[session % sessions.size()], as, c);
    };
    if (drawn.pipelines)
        attach(0, 0, role::receiver);
    come_to_rest(50);
    for (std::size_t side : {0u, 1u})
        for (unsigned s = 0; s < options.sessions * options.links_each_way; ++s)
            if (!ends[side]->sessions.empty())
                attach(side, s, role::sender);
    come_to_rest(50);
    is_open_ = true;
}

/// A third of the links share their name with one of the other direction. [2.6.1]
std::string world::some_name(std::size_t sending_side, choices& c)
{
    if (auto& free = free_names_[sending_side]; c.one_in(3) && !free.empty()) {
        auto name = std::move(free.back());
        free.pop_back();
        return name;
    }
    return free_names_[1 - sending_side].emplace_back("L" + std::to_string(next_name_++));
}

/// Transfer-ids, delivery-ids and delivery-counts start apart, so that none can pass for another.
std::uint32_t world::some_start(char const* name, choices& c) const
{
    constexpr std::array offsets{0u, 0u, 1u, 2u, 0u - 1u, 0u - 3u, 0x8000'0000u};
    return choices::shown(name, options.first_id + offsets[c.below(offsets.size())]);
}

void world::audit(std::size_t at, std::size_t from, bytes_view in)
{
    auto const d = from == 0 ? audit::direction::from_client : audit::direction::from_server;
    auditors_[at].feed(d, in, auditors_time(now));
}

/// One call of write(), and what the wire makes of its output.
bytes_view world::pull_output(std::size_t side, std::size_t room)
{
    static bytes buffer(std::size_t{128} * 1024);
    auto& engine = ends[side]->engine;
    auto const into = std::span{buffer}.first(std::min(room, buffer.size()));
    auto const wanted = engine.wants_write();
    auto const before = engine.counters().bytes_written;
    if (wanted)
        ends[side]->note_who_can_send();
    e::payload_gaps gaps;
    auto const gathers = side == 0 && drawn.scale > 1;
    bytes_view const out =
        into.first(gathers ? engine.write(into, now, gaps) : engine.write(into, now));
    for (auto const& gap : std::span{gaps.all}.first(gaps.count))
        std::ranges::copy(gap.payload, into.subspan(gap.offset).begin());
    if (!out.empty() && !wanted)
        object("written unasked");
    if (engine.opened() && engine.counters().bytes_written != before + out.size())
        object("the written bytes are miscounted");
    return drawn.respells ? respellings_[side](out) : out;
}

bool world::write(std::size_t side, std::size_t room, bool all)
{
    auto const write_once = [&] {
        auto const out = pull_output(side, room);
        audit(side, side, out);
        books.written(side, out);
        if (!out.empty())
            ends[side]->check_renewals();
        pipes_[1 - side].insert(pipes_[1 - side].end(), out.begin(), out.end());
        if (options.keep_octets)
            octets[side].insert(octets[side].end(), out.begin(), out.end());
        return !out.empty();
    };
    // The user reacts only when nothing more comes, so that `room` changes nothing.
    auto any = false;
    for (auto wrote = true; wrote; wrote = all && wrote) {
        wrote = write_once();
        any = any || wrote;
        while (all && wrote && write_once()) {}
        ends[side]->poll();
    }
    return any;
}

std::size_t world::next_piece_size()
{
    if (options.cut == cutting::as_they_come)
        return SIZE_MAX;
    if (options.cut == cutting::one_by_one && drawn.scale == 1)
        return 1;
    cut_random_ = cut_random_ * 1664525u + 1013904223u;
    auto const is_long = drawn.scale > 1 && cut_random_ >> 30 != 0;
    return 1 + (cut_random_ >> 8) % (is_long ? 3000 : 40);
}

bool world::deliver(std::size_t to, std::size_t count)
{
    auto& pipe = pipes_[to];
    count = std::min(count, pipe.size() - taken_[to]);
    if (count == 0)
        return false;
    bytes_view in{pipe.data() + taken_[to], count};
    taken_[to] += count;
    while (!in.empty()) {
        auto const piece = std::min(in.size(), next_piece_size());
        auto const changes_model = books.arrived(1 - to, piece);
        audit(to, 1 - to, in.first(piece));
        for (auto left = in.first(piece); !left.empty();) {
            auto const n = ends[to]->engine.receive(left, now);
            left = left.subspan(n);
            if (!left.empty())
                ends[to]->poll();
        }
        in = in.subspan(piece);
        if (changes_model || in.empty())
            ends[to]->check_allowances();
    }
    if (options.forgets_early)
        ends[to]->forget_ended_links();
    ends[to]->poll();
    if (taken_[to] == pipe.size()) {
        pipe.clear();
        taken_[to] = 0;
    }
    return true;
}

void world::apply(step const& s)
{
    transcript::step(s);
    choices c{s.digits};
    auto const frame = options.max_frame_size;
    switch (s.what) {
    case act::write_some:
        write(s.side, c.number("room", frame, frame + 600 * drawn.scale), false);
        break;
    case act::write_all: write(s.side, options.write_room, true); break;
    case act::deliver_some: deliver(s.side, c.number("bytes", 1, 700 * drawn.scale)); break;
    case act::deliver_all: deliver(s.side, pending(s.side)); break;
    case act::exchange: exchange_once(); break;
    case act::grant: grant(s.side); break;
    case act::pass_time: pass_time(c); break;
    default: ends[s.side]->act_on(s.what, c);
    }
    if (!books.objection.empty())
        object(books.objection);
}

void world::grant(std::size_t side)
{
    deliver(side, pending(side));
    ends[side]->be_generous();
    write(side, options.write_room, true);
    deliver(1 - side, pending(1 - side));
}

/// Narrow windows and spare buffers change after one and two seconds.
void world::pass_time(choices& c)
{
    now += e::time_point{c.one_of("ms", {1, 5, 30, 1100, 2100})};
    for (auto& end : ends) {
        if (end->engine.tick(now) <= now)
            object("tick() asks to be called in the past");
        end->poll();
    }
}

void world::run(std::vector<step> const& steps)
{
    for (auto const& s : steps) {
        apply(s);
        for (auto& end : ends)
            for (auto* x : end->senders)
                books.met.window_shut =
                    books.met.window_shut
                    || (x->queued() > 0 && x->session().state() == e::session_state::mapped
                        && x->session().remote_incoming_window() == 0);
        if (!objection.empty())
            return;
    }
}

bool world::exchange_once()
{
    auto moved = false;
    for (std::size_t side : {0u, 1u}) moved = write(side, options.write_room, true) || moved;
    for (std::size_t side : {0u, 1u}) moved = deliver(side, pipes_[side].size()) || moved;
    return moved;
}

std::size_t world::come_to_rest(std::size_t rounds_max)
{
    for (std::size_t round = 0;; ++round) {
        auto moved = false;
        auto const pulls = pulls_;
        for (auto& end : ends) moved = end->be_generous() || moved;
        moved = exchange_once() || moved || pulls_ != pulls;
        if (!moved)
            return round;
        if (round >= rounds_max) {
            object("nothing comes to rest in " + std::to_string(round) + " rounds");
            return round;
        }
    }
}

void world::conclude()
{
    transcript::step("both: grant credit, read and settle until nothing moves");
    auto rounds_max = std::size_t{60};
    for (auto const& [number, p] : parcels)
        rounds_max += 4 + p.size.value_or(8000 * drawn.scale) / (options.max_frame_size / 2);
    come_to_rest(rounds_max);
    for (auto& [number, p] : parcels)
        if (p.ends == 0 && !ends[0]->closed)
            object("parcel " + std::to_string(number) + " on " + p.link + " is stuck");
    if (!ends[0]->closing && !ends[1]->closing) {
        check_at_rest();
        apply({act::detach, random() % 2, random()});
        if (random() % 4 == 0)
            apply({act::end, random() % 2, random()});
        come_to_rest(rounds_max);
    }
    transcript::step("client: close");
    std::ignore = ends[0]->engine.close();
    ends[0]->closing = true;
    come_to_rest(rounds_max);
    judge();
}

void world::check_at_rest()
{
    for (auto const& [number, p] : parcels)
        if (p.arrived == 0 && !p.refused_half && p.how != "aborted" && !p.sender->is_ending)
            object("parcel " + std::to_string(number) + " on " + p.link + " has not arrived");
    for (std::size_t side : {0u, 1u}) {
        ends[side]->check_at_rest();
        auto const& counted = ends[side]->engine.counters();
        object_if(first_unmet("at rest, a connection",
                              {{counted.frames_received == books.frames_of(1 - side)
                                    && counted.bytes_received == books.bytes_of(1 - side),
                                "has miscounted its input"},
                               {drawn.respells || counted.frames_written == books.frames_of(side),
                                "has miscounted its frames"}}));
    }
}

void world::collect_findings()
{
    for (auto& auditor : auditors_) auditor.advance(auditors_time(now));
    take_findings();
}

void world::take_findings()
{
    for (std::size_t at : {0u, 1u})
        for (audit::finding f; objection.empty() && auditors_[at].poll_finding(f);)
            // Users here do not always wait, and a network that is silent is no peer's fault.
            if (f.rule != audit::rule::delivery_unfinished
                && !((options.faults || options.is_congested)
                     && f.rule == audit::rule::idle_time_out)) {
                objection = "auditor at " + std::to_string(at) + ": " + f.text();
                transcript::blame_frame_at(static_cast<std::size_t>(f.direction), f.offset,
                                           objection);
            }
}

void world::transport_ends(std::size_t side)
{
    say(side, "the transport ends");
    ends[side]->engine.transport_closed();
    ends[side]->poll();
}

void world::judge()
{
    if (!books.objection.empty())
        object(books.objection);
    for (auto& auditor : auditors_)
        auditor.finish(options.faults ? audit::ending::cut : audit::ending::complete);
    collect_findings();
    for (std::size_t side : {0u, 1u}) {
        if (!ends[side]->closed)
            object("end " + std::to_string(side) + " never heard of its connection's close");
        if (ends[side]->engine.state() != e::connection_state::ended)
            object("end " + std::to_string(side) + " is in connection state "
                   + std::to_string(static_cast<int>(ends[side]->engine.state())));
    }
    for (auto const& [number, p] : parcels) {
        auto const name = "parcel " + std::to_string(number) + " on " + p.link;
        if (p.ends != 1)
            object(name + " has ended " + std::to_string(p.ends) + " times, last: " + p.how);
        if (p.arrived > 1)
            object(name + " has arrived " + std::to_string(p.arrived) + " times");
        auto const told = p.how == "outcome";
        if (told && p.heard != p.said)
            object(name + " has another outcome than its receiver stated");
        if (told && p.arrived == 0 && !p.refused_half)
            object(name + " was answered and never arrived");
        if (p.was_told_of_sending && !p.was_told_of_end && p.arrived == 0 && !p.refused_half
            && !options.faults && !ends[1 - p.side]->abandoned_.contains(p.link))
            object(name + " was sent whole, and its receiver was not told of it");
        if (p.how == "aborted" && p.arrived > 0)
            object(name + " was aborted and arrived");
    }
}

}  // namespace sluice::prop
