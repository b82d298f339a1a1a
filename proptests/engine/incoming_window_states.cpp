// Explores every reachable state of a session's incoming window, breadth first. See "Checks of the
// incoming window" in proptests/README.md.
#include <sluice/engine/detail/incoming_window.hpp>

#include <gtest/gtest.h>

#include <array>
#include <deque>
#include <iostream>
#include <unordered_set>

namespace sluice::prop::incoming_window_states {
namespace {

using engine::detail::incoming_window;

/// The peer's frames lie on both sides of the wrap.
constexpr transfer_id first{0xffff'fffd};
constexpr std::size_t frame_size = 512;

struct bounds {
    engine::session_options options;
    int transfers = 8;
    bool reserves = false;
    bool miscounts = false;

    bool narrows() const { return options.line_window_bytes + options.stream_window_bytes != 0; }
};

/// The steps before `write_due_flow` are free choices. The others happen sooner or later.
enum class act : std::uint8_t {
    reserve,
    end_reservation,
    pause,
    write_link_flow,
    write_separate_link_flow,
    write_drain,
    send_whole,
    send_part,
    skip_an_id,
    skip_many_ids,
    repeat_an_id,
    arrive_and_wait,
    write_due_flow,
    peer_reads,
    arrive,
    take,
};
constexpr std::array act_names{"reserve",
                               "end the reservation",
                               "two seconds pass",
                               "write a link's flow",
                               "write a separate link's flow",
                               "write a drain",
                               "the peer sends a last frame",
                               "the peer sends a part",
                               "the peer skips an id",
                               "the peer skips many ids",
                               "the peer repeats an id",
                               "a frame arrives and waits",
                               "write the due flow",
                               "the peer reads",
                               "a frame arrives",
                               "a frame leaves the inbox"};

enum class incoming : std::uint8_t { nothing, begin, whole, part, flow };

/// Ids are relative to `first`.
struct state {
    incoming_window window;
    std::uint32_t reserved = 0;
    std::size_t waiting = 0;
    engine::time_point now{0};
    bool is_flow_due = false;
    bool is_mid_delivery = false;
    int edge = 0;                  // of the latest begin or flow that was written
    std::optional<int> to_peer{};  // the edge that is on its way
    incoming to_us = incoming::begin;
    int sent = 0;
    int arrived = 0;
    int miscount = 0;  // the peer's count less `sent`
    int peer_edge = 0;

    bool operator==(state const&) const = default;
};

struct hash_of {
    std::size_t operator()(state const& s) const
    {
        std::size_t hash = 0;
        auto const add = [&](auto... parts) {
            ((hash = hash * 31 + static_cast<std::size_t>(parts)), ...);
        };
        add(s.window.edge().value(), s.reserved, s.waiting, s.now.count(), s.is_flow_due,
            s.is_mid_delivery, s.edge, s.to_peer.value_or(-1), s.to_us, s.sent, s.miscount,
            s.peer_edge);
        return hash;
    }
};

/// One step, with the checks of the invariants.
class step {
public:
    step(bounds const& within, state const& from) : next{from}, bounds_{within} {}

    /// @returns false if it is impossible now
    bool take(act a)
    {
        switch (a) {
        case act::reserve: return next.reserved == 0 && reserve(3);
        case act::end_reservation: return next.reserved != 0 && reserve(0);
        case act::pause: return bounds_.narrows() && std::exchange(next.now, pause) != pause;
        case act::write_link_flow: return write_for({.credit = 1});
        case act::write_separate_link_flow:
            return write_for({.other_credit = 2, .is_separate = true});
        case act::write_drain: return write_for({.credit = 1, .drains = true});
        case act::send_whole: return send(incoming::whole);
        case act::send_part: return bounds_.narrows() && send(incoming::part);
        case act::skip_an_id: return miscount(1);
        case act::skip_many_ids: return miscount(9);
        case act::repeat_an_id: return miscount(-1);
        case act::arrive_and_wait: return has_transfer() && on_transfer(1);
        case act::write_due_flow: return next.is_flow_due && write_due_flow();
        case act::peer_reads: return next.to_peer && peer_reads();
        case act::arrive: return has_transfer() ? on_transfer(0) : on_control_frame();
        case act::take: return next.waiting != 0 && take_from_inbox();
        }
        return false;
    }

    void check_at_rest()
    {
        expect(next.sent + next.miscount < next.peer_edge, "4: the peer is left without a window");
    }

    state next;
    char const* violation = nullptr;

private:
    static constexpr engine::time_point pause{2000};

    void expect(bool holds, char const* otherwise)
    {
        if (!holds && !violation)
            violation = otherwise;
    }
    incoming_window::situation now() const { return {.waiting = next.waiting, .now = next.now}; }
    bool has_transfer() const
    {
        return next.to_us == incoming::whole || next.to_us == incoming::part;
    }
    int room() const
    {
        auto const capacity = bounds_.options.incoming_window + next.reserved;
        return std::max(0, static_cast<int>(capacity) - static_cast<int>(next.waiting));
    }

    bool reserve(std::uint32_t frames)
    {
        next.reserved = next.window.reserve(next.reserved, frames);
        return bounds_.reserves;
    }

    /// As control_writer::window_for_flow() chooses.
    bool write_for(incoming_window::receiver_flow const& link)
    {
        if (next.to_peer)
            return false;
        incoming_window::statement written;
        if (next.window.follows_credit() || link.drains)
            written = next.window.write_for_receiver(link, now());
        else
            written.window = link.is_separate ? next.window.stated() : next.window.write(now());
        next.is_flow_due = written.flow || (next.is_flow_due && link.is_separate);
        put(written.window, link.drains ? std::max(room(), 1) : room());
        expect(!link.drains || next.miscount != 0 || next.arrived < next.edge,
               "2: a drain has no window");
        return true;
    }

    bool write_due_flow()
    {
        if (next.to_peer)
            return false;
        next.is_flow_due = false;
        put(next.window.write_for_session(1, now()), room());
        return true;
    }

    void put(std::uint32_t window, int room)
    {
        auto const start = distance(first, next.window.next_incoming_id().value_or(first));
        auto const edge = start + static_cast<int>(window);
        if (next.miscount == 0) {
            expect(start == next.arrived, "next-incoming-id is not exact");
            expect(edge >= next.edge, "1: the edge moves back");
            expect(edge <= std::max(next.edge, next.arrived + room), "2: it exceeds the room");
        }
        next.to_peer = next.edge = edge;
    }

    bool peer_reads()
    {
        next.peer_edge = std::exchange(next.to_peer, std::nullopt).value_or(0);
        return true;
    }

    bool send(incoming what)
    {
        if (next.to_us != incoming::nothing || next.sent == bounds_.transfers
            || next.sent + next.miscount >= next.peer_edge)
            return false;
        ++next.sent;
        next.to_us = what;
        return true;
    }

    /// The peer's count jumps, and it says so in a flow.
    bool miscount(int by)
    {
        if (!bounds_.miscounts || next.miscount != 0 || next.to_us != incoming::nothing
            || next.to_peer || (by < 0 && next.waiting != 0))
            return false;
        next.miscount = by;
        next.to_us = incoming::flow;
        return true;
    }

    bool on_control_frame()
    {
        auto const what = std::exchange(next.to_us, incoming::nothing);
        if (what == incoming::begin)
            next.window.on_begin(first);
        else if (what == incoming::flow)
            request(next.window.on_flow(first + static_cast<unsigned>(next.sent + next.miscount)));
        check_next_frame();
        return what != incoming::nothing;
    }

    bool on_transfer(std::size_t waits)
    {
        auto const more = std::exchange(next.to_us, incoming::nothing) == incoming::part;
        auto const continues = std::exchange(next.is_mid_delivery, more);
        auto const verdict = next.window.on_transfer(
            {.size = frame_size, .more = more, .continues = continues}, now());
        // A peer that miscounts can claim more than was meant, so a full inbox may refuse it.
        if (!verdict.accepted && next.miscount != 0 && room() == 0)
            return false;
        expect(verdict.accepted, "3: a frame within the window is refused");
        request(verdict.flow);
        ++next.arrived;
        next.waiting += waits;
        if (more)
            next.window.on_streamed(frame_size, next.now);
        renew();
        check_next_frame();
        return true;
    }

    bool take_from_inbox()
    {
        --next.waiting;
        renew();
        return true;
    }

    void renew()
    {
        auto const is_due = next.window.check_renewal(now());
        expect(!is_due || next.miscount != 0 || next.arrived + room() > next.edge,
               "5: a flow is requested without room");
        request(is_due);
    }
    void request(incoming_window::needs_flow flow) { next.is_flow_due = next.is_flow_due || flow; }

    /// Tries a frame on a copy, whether or not the peer may send it.
    void check_next_frame()
    {
        if (bounds_.options.policy != engine::flow_policy::strict
            || bounds_.options.line_window_bytes != 0 || next.to_us != incoming::nothing)
            return;
        auto copy = next.window;
        expect(copy.on_transfer({.continues = true}, now()).accepted == (next.arrived < next.edge),
               "3: a strict session's limit is not the edge");
    }

    bounds const& bounds_;
};

class exploration {
public:
    explicit exploration(bounds const& within)
    {
        state fresh{.window{within.options, {.max_frame_size = frame_size}}};
        fresh.to_peer = fresh.edge = static_cast<int>(fresh.window.write({}));  // our begin
        reach(fresh, nullptr, {});
        for (std::size_t at = 0; at < visits_.size() && violation.empty(); ++at)
            expand(within, visits_[at]);
    }

    std::size_t states() const { return visits_.size(); }

    std::string violation;  // with its shortest trace
    std::size_t closed_windows = 0;

private:
    struct visit {
        state const* reached;
        visit const* from;
        act by;
    };

    void reach(state const& s, visit const* from, act by)
    {
        if (auto const [kept, is_new] = known_.insert(s); is_new)
            visits_.push_back({&*kept, from, by});
    }

    void expand(bounds const& within, visit const& here)
    {
        closed_windows += here.reached->arrived >= here.reached->edge ? 1U : 0U;
        auto rests = true;
        for (std::size_t i = 0; i < act_names.size(); ++i) {
            auto const a = static_cast<act>(i);
            step one{within, *here.reached};
            if (!one.take(a))
                continue;
            if (one.violation)
                return report(one.violation, {nullptr, &here, a});
            rests = rests && a < act::write_due_flow;
            reach(one.next, &here, a);
        }
        step none{within, *here.reached};
        if (rests)
            none.check_at_rest();
        if (none.violation)
            report(none.violation, here);
    }

    void report(char const* what, visit const& last)
    {
        for (auto const* v = &last; v->from; v = v->from)
            violation.insert(0,
                             std::string{"\n  "} + act_names.at(static_cast<std::size_t>(v->by)));
        violation.insert(0, what);
    }

    std::unordered_set<state, hash_of> known_;
    std::deque<visit> visits_;
};

void explore(bounds const& within)
{
    exploration const all{within};
    std::cout << all.states() << " states\n";
    ASSERT_TRUE(all.violation.empty())
        << "incoming_window " << within.options.incoming_window << ", invariant " << all.violation;
    EXPECT_GT(all.closed_windows, 0U);
}

constexpr auto strict = engine::flow_policy::strict;

TEST(IncomingWindowStates, AllKeepTheInvariants)
{
    for (auto const window : {1U, 2U, 3U, 4U})
        explore({.options{.incoming_window = window, .policy = strict}});
}
TEST(IncomingWindowStates, AlsoWithAReservation)
{
    for (auto const window : {1U, 2U})
        explore({.options{.incoming_window = window, .policy = strict}, .reserves = true});
}
TEST(IncomingWindowStates, AlsoWithALineWindow)
{
    explore({.options{.incoming_window = 4, .line_window_bytes = 1}, .transfers = 5});
}
TEST(IncomingWindowStates, AlsoWithAStreamWindow)
{
    explore({.options{.incoming_window = 3, .policy = strict, .stream_window_bytes = 1},
             .transfers = 5});
}
TEST(IncomingWindowStates, AlsoIfThePeerMiscounts)
{
    for (auto const window : {1U, 2U, 4U})
        explore({.options{.incoming_window = window}, .miscounts = true});
}

}  // namespace
}  // namespace sluice::prop::incoming_window_states
