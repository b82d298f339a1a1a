// Programs whose calls overlap, against a real broker behind a relay that delays and stalls.
// tests/support/overlap/runner.hpp has the promises.
#include "broker.hpp"
#include "support/overlap/generator.hpp"
#include "support/overlap/runner.hpp"
#include "support/overlap/text.hpp"
#include "support/relay.hpp"
#include "support/seed_range.hpp"

#include <atomic>
#include <iostream>
#include <thread>

namespace sluice::test::broker_model::overlapping {
namespace {

bool is_classic() { return variable("BROKER_NAME") == "activemq"; }

/// ActiveMQ Classic allows one connection for a container id, so no other one could read a named
/// subscription. It also takes the address of an anonymous send for a queue. On Broker-J, a durable
/// subscription needs that same limit.
overlap::program program_for(unsigned seed)
{
    auto program = overlap::generator{seed, false}.next();
    for (auto& t : program.tasks)
        if (is_classic() && t.subscribes()) {
            t.source = overlap::source_kind::plain;
            if (t.sends == overlap::route::anonymous)
                t.sends = overlap::route::to_source;
        } else if (variable("BROKER_NAME") == "broker-j"
                   && t.source == overlap::source_kind::durable) {
            t.source = overlap::source_kind::shared;
        }
    return program;
}

class real_peer final : public overlap::peer {
public:
    overlap::peer_settings settings() const
    {
        using enum engine::known_peer;
        auto const name = variable("BROKER_NAME");
        auto const kind = name == "broker-j"  ? broker_j
                          : name == "artemis" ? artemis
                          : is_classic()      ? activemq_classic
                                              : sluice;
        return {.traits = {.kind = kind, .tick = 1ms, .slow = 9s, .timeout = 20s},
                .url = url_at(line_.port()),
                .connection = {.outgoing_frame_max = 4'096},
                .prefix = unique_name(),
                .exchange = kind == broker_j ? "amq.direct/" : "",
                .long_body = 5'000};
    }
    void prepare(unsigned connection, client::connection_options& options) override
    {
        next_ = connection;
        if (is_classic())
            options.container_id = unique_name() + std::to_string(connection);
    }
    void tick() override { std::this_thread::sleep_for(1ms); }
    void stall(unsigned connection, overlap::milliseconds duration) override
    {
        stalled_until_.at(connection) = clock::now() + duration;
    }

private:
    using clock = std::chrono::steady_clock;

    relay::hooks next_hooks()
    {
        return {.on_chunk = [&until = stalled_until_.at(next_)](auto, auto chunk) {
            return clock::now() < until.load() ? relay::step{.pause = 2ms}
                                               : relay::step{.forward_bytes = chunk.size()};
        }};
    }

    std::array<std::atomic<clock::time_point>, 3> stalled_until_{};
    std::atomic<unsigned> next_ = 0;  // the connection that is being made
    relay line_{{.port = broker_port(), .round_trip = 2ms, .on_connection = [this] {
                     return next_hooks();
                 }}};
};

/// Every seed runs, so that two releases can be compared. A race may not repeat, so a failing
/// program is printed whole.
TEST(OverlappingCalls, MakeProgressHarmNoOtherAndReportTheTruth)
{
    auto const seeds = seeds_from_environment(20);
    overlap::excuse_counts counts;
    for (auto seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
        auto const program = program_for(static_cast<unsigned>(seed));
        real_peer peer;
        overlap::runner run{peer, peer.settings(), counts};
        client::container container{quiet()};
        run.run(container, program);
        if (!run.log().faults.empty())
            ADD_FAILURE() << run.log().faults << "SLUICE_SEED=" << seed << " replays this.\n"
                          << text_of(program) << "It ran like this:\n"
                          << overlap::history{run.log()}.text();
    }
    counts.print(std::cout);
}

/// Whether the program breaks a promise in one of so many tries, if the excuse `row` is withheld.
bool fails_without(std::string const& row, std::string const& text, int tries)
{
    for (overlap::excuse_counts counts{row}; tries > 0; --tries) {
        real_peer peer;
        overlap::runner run{peer, peer.settings(), counts};
        client::container container{quiet()};
        run.run(container, overlap::parse_program(text));
        if (!run.log().faults.empty())
            return true;
    }
    return false;
}

/// In mode second, Broker-J omits the accept if the detach precedes the commit.
TEST(OverlappingCommits, AreWholeOrFailAfterACancelledClose)
{
    auto const* const program = R"steps(
task 0: own session, from a known queue, to its source, prefetch 6, settles second
    open the receiver
    receive
    begin
    close the receiver, cancelled, not awaited
    settle in the transaction
    commit
)steps";
    EXPECT_FALSE(fails_without("", program, 20));
}

TEST(BrokerJExcuses, ACommitFailsAfterItsSubscriptionHasEnded)
{
    auto const* const program = R"steps(
task 0: from a plain subscription, to its source
    open the receiver
    begin
    send in the transaction
    close the receiver
    commit
)steps";
    EXPECT_TRUE(fails_without("failure: subscription_ended_on_broker_j", program, 1));
    EXPECT_FALSE(fails_without("", program, 1));
}

TEST(BrokerJExcuses, AnOpenCanMeetTheEndOfASharedSubscription)
{
    std::string first = "task 0: from a shared subscription\n";
    std::string second = "task 1: connection 1, from a shared subscription\n";
    for (int i = 0; i < 12; ++i) {
        first += "    open the receiver\n    close the receiver\n";
        second += "    open the receiver\n    close the receiver\n    pause, 1\n";
    }
    EXPECT_TRUE(fails_without("failure: shared_subscription_ending", first + second, 1'000));
    EXPECT_FALSE(fails_without("", first + second, 20));
}

}  // namespace
}  // namespace sluice::test::broker_model::overlapping
