// Two ends with a user each over a network that is slow, cut, reset, silent in one direction or
// read slowly, in virtual time. Each end is ticked only when it has asked for that.
//
// This is the depth of the engine; client/simulation.cpp does the same to whole clients.
#include "support/steps.hpp"

namespace sluice::prop::simulation_test {
namespace {

enum class fault { none, reset, silence, slow_reader };

constexpr std::size_t in_flight_max = 16'384;  // bytes: then a writer has to wait
/// A slow reader takes a second for a large frame, which is longer than some idle timeouts.
constexpr std::size_t slow_read_bytes = 250;
constexpr e::time_point slow_read_every{25};

struct network {
    fault what = fault::none;
    std::size_t from = 0;  // the end that is deaf, reads slowly, or closes
    unsigned latency_ms = 1;
    e::time_point fault_at{0};
    e::time_point restarts_at{0};  // when that end restarts its idle timeout
};

class simulation {
public:
    simulation(network const& net, world_options const& options)
        : it{options}, net_{net}, jitter_{options.seed}
    {
        constexpr std::array names{"no fault", "a reset", "silence towards", "slow reading by"};
        transcript::given("a network with a latency of ", net.latency_ms, " ms, and ",
                          names.at(static_cast<std::size_t>(net.what)));
        if (net.what >= fault::silence)
            transcript::detail("the ", side_name(net.from));
        if (options.faults)
            transcript::detail("at ", net.fault_at.count(), " ms");
    }

    void run(std::vector<step> const& steps)
    {
        it.open();
        for (auto const& s : steps) {
            pass(static_cast<unsigned>(s.digits >> 56) % 25);
            if (!it.objection.empty())
                return;
            it.apply(s);
            transcript::detail("at ", it.now.count(), " ms");
            is_closed_by_user_ = is_closed_by_user_ || s.what == act::close;
        }
        // The users do what they can, nothing new happens, and the connection stays: heartbeats.
        transcript::step("both: grant credit, read and settle until nothing moves");
        is_generous_ = true;
        pass_until_quiet();
        if (!it.options.faults && !is_closed_by_user_) {
            if (it.ends[0]->closed || it.ends[1]->closed)
                it.object("a connection that nobody closed has ended");
            for (auto const& [number, p] : it.parcels)
                if (p.ends == 0)
                    it.object("parcel " + std::to_string(number) + " is stuck");
            it.apply({act::close, net_.from});
            pass_until_quiet();
        }
        if (!is_over())
            it.object("the connection never ends");
        it.judge();
    }

    world it;
    bool frame_outlasted_timeout = false;

private:
    struct packet {
        e::time_point arrives;
        std::size_t size;
    };
    /// One end, and the line towards it.
    struct station {
        std::deque<packet> line;
        std::size_t on_line = 0;  // bytes
        e::time_point next_tick{0};
        e::time_point heard_at{0};
        e::time_point frame_began_at{0};
        std::size_t frames_heard = 0;
        std::optional<e::time_point> peer_leaves_at;
        bool has_lost_transport = false;
    };

    bool is_over() const { return std::ranges::all_of(stations_, &station::has_lost_transport); }

    /// A small window and a long way may need their time. The wait exceeds every idle timeout.
    void pass_until_quiet()
    {
        constexpr int quiet_max = 600;
        constexpr e::time_point time_max{1'000'000};
        auto transfers = it.books.transfers;
        for (int quiet = 0; quiet < quiet_max && !is_over() && it.objection.empty(); ++quiet) {
            pass(10);
            if (std::exchange(transfers, it.books.transfers) != it.books.transfers
                || (!it.options.faults && it.pending(net_.from) > frame_header_size))
                quiet = 0;
            if (it.now > time_max)
                it.object("the two ends never come to rest");
        }
    }

    /// Time goes on, a millisecond at a time: bytes leave and arrive, timers fire.
    void pass(unsigned milliseconds)
    {
        for (unsigned i = 0; i < milliseconds && it.objection.empty(); ++i) {
            ++it.now;
            auto const is_broken = it.now >= net_.fault_at;
            for (std::size_t side : {0u, 1u})
                if (is_broken && net_.what == fault::reset)
                    lose_transport(side);
            for (std::size_t side : {0u, 1u}) leave(side);
            for (std::size_t side : {0u, 1u})
                arrive(side, is_broken && net_.what == fault::silence && side == net_.from);
        }
    }

    void lose_transport(std::size_t side)
    {
        if (std::exchange(stations_[side].has_lost_transport, true))
            return;
        it.transport_ends(side);
        hang_up(side);
    }
    void hang_up(std::size_t side)
    {
        if (auto& there = stations_[1 - side]; !there.peer_leaves_at)
            there.peer_leaves_at = it.now + e::time_point{net_.latency_ms + 10};
    }

    /// An end gives up exactly when it has heard nothing for its idle timeout.
    void tick(std::size_t side)
    {
        auto& end = *it.ends[side];
        auto& here = stations_[side];
        e::time_point const timeout{it.options.idle_timeout_ms[side]};
        if (side == net_.from && it.now == net_.restarts_at) {
            transcript::step(side_name(side), ": restart the idle timeout at ", it.now.count(),
                             " ms");
            end.engine.restart_idle_timeout(it.now);
            here.heard_at = it.now;
        }
        auto const is_due = timeout.count() != 0 && it.now - here.heard_at >= timeout;
        if (auto const was_closed = end.closed; it.now >= here.next_tick) {
            here.next_tick = end.engine.tick(it.now);
            end.poll();
            if (end.closed && !was_closed && !is_due)
                it.object("an end gives up although bytes have arrived within its idle timeout");
        }
        if (is_due && !end.closed)
            it.object("an end that hears nothing has not given up");
    }

    void leave(std::size_t side)
    {
        if (stations_[side].has_lost_transport)
            return;
        tick(side);
        auto& end = *it.ends[side];
        auto& there = stations_[1 - side];
        if (is_generous_ && it.now.count() % 10 == 0)
            std::ignore = end.be_generous();
        if (end.engine.wants_write() && it.pending(1 - side) < in_flight_max)
            std::ignore = it.write(side, it.options.max_frame_size + 1500, false);
        if (auto const size = it.pending(1 - side) - there.on_line; size > 0) {
            auto const at = it.now + e::time_point{net_.latency_ms + jitter_() % 10};
            there.line.push_back(
                {there.line.empty() ? at : std::max(at, there.line.back().arrives), size});
            there.on_line += size;
        }
        if (end.closed && end.engine.output_done())
            hang_up(side);
    }

    /// Bytes arrive in the order they left, some of a packet first and the rest later.
    void arrive(std::size_t to, bool is_silent)
    {
        auto& here = stations_[to];
        auto room = is_silent || here.has_lost_transport ? 0 : SIZE_MAX;
        if (net_.what == fault::slow_reader && to == net_.from && room != 0)
            room = it.now % slow_read_every == e::time_point{0} ? slow_read_bytes : 0;
        while (room > 0 && !here.line.empty() && here.line.front().arrives <= it.now) {
            auto& p = here.line.front();
            auto const is_whole = jitter_() % 3 != 0;
            auto const n = std::min<std::size_t>(room, is_whole ? p.size : 1 + jitter_() % p.size);
            hear(to, n);
            room -= n;
            if ((p.size -= n) == 0)
                here.line.pop_front();
            if (!is_whole)
                break;
        }
        if (here.peer_leaves_at && *here.peer_leaves_at <= it.now
            && (here.line.empty() || is_silent))
            lose_transport(to);
    }

    void hear(std::size_t to, std::size_t count)
    {
        auto& here = stations_[to];
        std::ignore = it.deliver(to, count);
        here.on_line -= count;
        here.heard_at = it.now;
        e::time_point const timeout{it.options.idle_timeout_ms[to]};
        auto const frames =
            static_cast<std::size_t>(it.ends[to]->engine.counters().frames_received);
        if (std::exchange(here.frames_heard, frames) != frames)
            here.frame_began_at = it.now;
        else if (timeout.count() != 0 && it.now - here.frame_began_at > timeout)
            frame_outlasted_timeout = true;
    }

    network net_;
    std::minstd_rand jitter_;
    std::array<station, 2> stations_;
    bool is_generous_ = false;
    bool is_closed_by_user_ = false;
};

TEST(Simulation, EveryDeliveryEndsOnceAndEveryConnectionEndsWhateverTheNetworkDoes)
{
    // The network moves the bytes and the clock.
    auto const w =
        without(usual_weights(), {act::write_some, act::write_all, act::deliver_some,
                                  act::deliver_all, act::exchange, act::grant, act::pass_time})
        + weights{{20, act::send}};
    shares met;
    shares rarely_met;
    for_all(met, [&] {
        network const net{.what = static_cast<fault>(any_below(4)),
                          .from = any_below(2),
                          .latency_ms = 1 + any_below(40),
                          .fault_at = e::time_point{any_below(1500)},
                          .restarts_at = e::time_point{any_below(3000)}};
        auto options = some_options();
        options.faults = net.what == fault::reset || net.what == fault::silence;
        options.is_congested = net.what == fault::slow_reader;
        constexpr std::array timeouts{2000U, 400U, 400U, 0U};
        for (std::size_t side : {0u, 1u})  // Only a timeout ends a silence.
            options.idle_timeout_ms[side] =
                timeouts[any_below(net.what == fault::silence && side == net.from ? 3 : 4)];
        simulation s{net, options};
        s.run(*steps_of(w, 2.5));
        met.met("has no fault", net.what == fault::none);
        met.met("is reset", net.what == fault::reset);
        met.met("falls silent in one direction", net.what == fault::silence);
        met.met("has a slow reader", net.what == fault::slow_reader);
        met.met("loses deliveries", std::ranges::any_of(s.it.parcels, [](auto const& p) {
                    return p.second.how == "lost with its link";
                }));
        rarely_met.met("has a frame that outlasts the idle timeout", s.frame_outlasted_timeout);
        rarely_met.one_case();
        if (!s.it.objection.empty())
            RC_FAIL(s.it.objection);
    });
    met.expect_each(10);
    rarely_met.expect_each(0.5);
}

}  // namespace
}  // namespace sluice::prop::simulation_test
