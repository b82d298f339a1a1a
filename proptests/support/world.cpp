// The wire between two engines, and what has to be true in the end.
#include "world.hpp"

#include <ostream>

namespace sluice::prop {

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
                                            "change an option",
                                            "detach, end or close again, at once"};
    static_assert(std::size(names) == static_cast<std::size_t>(act::count_));
    auto const* const who = s.what == act::exchange ? "both" : s.n % 2 == 0 ? "client" : "server";
    out << who << ": " << names[static_cast<std::size_t>(s.what)];
    return s.n < 2 ? out : out << " (variant " << s.n / 2 << ')';
}

variety::variety(world_options const& options)
{
    auto const bits = std::uint64_t{options.seed} * 0x9e37'79b9'7f4a'7c15u >> 40;
    if (options.may_be_large && bits % 7 == 1)
        scale = 20;  // A part of a payload then exceeds payload_gaps::size_min.
    respells = bits % 3 == 1;
    pipelines = bits % 4 == 1;
    authenticates = bits % 5 == 1;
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
    transcript::given("a client (->) and a server (<-); first id ", o.first_id, ", sessions ",
                      o.sessions, ", links each way ", o.links_each_way, ", frame size ",
                      options.max_frame_size, drawn.respells ? "; frames are respelled" : "");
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
    for (unsigned s = 0; s < options.sessions; ++s) ends[0]->begin_one(0);
    if (drawn.pipelines)
        ends[0]->attach_one(512u + 4096u * random());  // a receiver
    come_to_rest(50);
    for (auto& end : ends)
        for (unsigned s = 0; s < options.sessions * options.links_each_way; ++s) {
            auto const r = random();  // a sender, in any settle mode
            end->attach_one(2u * (s % options.sessions) + 4096u * r + 16u * (r >> 20 & 3u)
                            + 256u * (r >> 22 & 1u));
        }
    come_to_rest(50);
}

void world::audit(std::size_t at, std::size_t from, bytes_view in)
{
    auto const d = from == 0 ? audit::direction::from_client : audit::direction::from_server;
    auditors_[at].feed(d, in, now);
}

/// One call of write(), and what the wire makes of its output.
bytes_view world::pull_output(std::size_t side, std::size_t room)
{
    static bytes buffer(std::size_t{128} * 1024);
    auto& engine = ends[side]->engine;
    auto const into = std::span{buffer}.first(std::min(room, buffer.size()));
    auto const wanted = engine.wants_write();
    auto const before = engine.counters().bytes_written;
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
    auto any = false;
    do {
        auto const out = pull_output(side, room);
        auto const n = out.size();
        audit(side, side, out);
        books.written(side, out);
        pipes_[1 - side].insert(pipes_[1 - side].end(), out.begin(), out.end());
        if (options.keep_octets)
            octets[side].insert(octets[side].end(), out.begin(), out.end());
        ends[side]->poll();
        any = any || n > 0;
        if (n == 0)
            break;
    } while (all);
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
        books.arrived(1 - to, piece);
        audit(to, 1 - to, in.first(piece));
        for (auto left = in.first(piece); !left.empty();) {
            auto const n = ends[to]->engine.receive(left, now);
            left = left.subspan(n);
            if (!left.empty())
                ends[to]->poll();
        }
        in = in.subspan(piece);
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
    auto const side = std::size_t{s.n & 1u};
    auto const n = s.n >> 1;
    switch (s.what) {
    case act::write_some:
        std::ignore = write(side, options.max_frame_size + n % (600 * drawn.scale), false);
        return;
    case act::write_all: std::ignore = write(side, options.write_room, true); return;
    case act::deliver_some: std::ignore = deliver(side, 1 + n % (700 * drawn.scale)); return;
    case act::deliver_all: std::ignore = deliver(side, pipes_[side].size()); return;
    case act::exchange: std::ignore = exchange_once(); return;
    default: ends[side]->act_on(s.what, n);
    }
    if (!books.objection.empty())
        object(books.objection);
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
        apply({act::detach, random()});
        if (random() % 4 == 0)
            apply({act::end, random()});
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
    for (auto& auditor : auditors_) auditor.advance(now);
    take_findings();
}

void world::take_findings()
{
    for (std::size_t at : {0u, 1u})
        for (audit::finding f; objection.empty() && auditors_[at].poll_finding(f);)
            // Users here do not always wait, and a network that is silent is no peer's fault.
            if (f.rule != audit::rule::delivery_unfinished
                && !(options.faults && f.rule == audit::rule::idle_time_out)) {
                objection = "auditor at " + std::to_string(at) + ": " + f.text();
                transcript::blame_frame_at(static_cast<std::size_t>(f.direction), f.offset,
                                           objection);
            }
}

void world::transport_ends(std::size_t side)
{
    transcript::step(side == 0 ? "client" : "server", ": the transport ends");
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
        if (p.how == "aborted" && p.arrived > 0)
            object(name + " was aborted and arrived");
    }
}

}  // namespace sluice::prop
