// Programs whose calls overlap, against the simulated broker. tests/support/overlap_runner.hpp has
// the promises. SLUICE_SEED=n replays a program, and SLUICE_TRACE=frames shows its frames.
#include "simulation_base.hpp"
#include "support/broker.hpp"
#include "support/overlap_runner.hpp"
#include "support/seed_range.hpp"

#include <gtest/gtest.h>

#include <optional>

namespace sluice::prop::client_simulation_test::overlapping {
namespace {

namespace overlap = test::overlap;

#ifdef NDEBUG
constexpr unsigned programs_in_ci = 2'000;
#else
constexpr unsigned programs_in_ci = 200;
#endif

broker_manners manners_for(unsigned seed)
{
    std::array<broker_manners, 4> const all{
        {{.product = "sluice"},
         {.product = "Apache Qpid Broker-J", .reuses_ids = true, .rolls_back_only_accepted = true},
         {.product = "apache-activemq-artemis", .rolls_back_with_link = false},
         {.product = "another broker", .reuses_ids = true}}};
    auto chosen = all.at(seed % all.size());
    chosen.resumes_links = false;
    return chosen;
}

class overlap_simulation final : public simulation_base, private overlap::peer {
public:
    overlap_simulation(unsigned seed, overlap::program program)
        : simulation_base{seed}, program_{std::move(program)}
    {
        run(below(2) == 0 ? threading::direct : threading::io_thread);
    }
    std::string const& history() const { return runner_->history(); }

private:
    void play(client::container& container) override
    {
        network_->set_latency(5ms * (1 + below(2)));
        network_->start([this](auto stream) { broker_.accept(std::move(stream)); });
        overlap::peer_settings settings{.url = "amqp://simulated:1",
                                        .connection = {.sasl = client::sasl_choice::none,
                                                       .output_buffer_size = 2'048,
                                                       .input_buffer_size = 2'048,
                                                       .audit = client::audit_mode::off},
                                        .prefix = "test",
                                        .tick = 5ms,
                                        .slow = 700ms,
                                        .timeout = 4s};
        settings.keeps_locks_if_end_is_given_up =
            !manners_for(seed_).rolls_back_with_link || manners_for(seed_).rolls_back_only_accepted;
        settings.connection.max_frame_size = 512;
        settings.connection.connector = network_->connector();
        runner_.emplace(static_cast<peer&>(*this), std::move(settings));
        runner_->run(container, program_);
        faults_ += runner_->faults();
        step_until([&] { return network_->all_closed(); }, "no socket is left");
        broker_.disconnect();
        expect(broker_.history().unknown_discharges == 0, "only open transactions are discharged");
    }
    void step() override
    {
        broker_.step(time_->elapsed());
        simulation_base::step();
    }

    void tick() override { step(); }
    void stall(unsigned connection, overlap::milliseconds duration) override
    {
        broker_.stall(connection, time_->elapsed() + duration);
    }
    void close_control_link(unsigned on) override { broker_.close_control_link(on); }
    void expire_transactions(unsigned on) override { broker_.expire_transactions(on); }
    std::size_t open_transactions() const override { return broker_.open_transactions(); }

    overlap::program program_;
    simulated_broker broker_{seed_, manners_for(seed_)};
    std::optional<overlap::runner> runner_;
};

std::string promise_of(std::string const& faults) { return faults.substr(0, faults.find(':')); }

/// @returns false after reporting the smallest program that breaks the same promise
bool keeps_promises(unsigned seed)
{
    std::string broken;
    std::string report;
    auto const fails = [&](overlap::program const& program) {
        overlap_simulation const run{seed, program};
        if (run.faults().empty() || (!broken.empty() && promise_of(run.faults()) != broken))
            return false;
        broken = promise_of(run.faults());
        report = run.faults() + "The peer is " + manners_for(seed).product
                 + ". SLUICE_SEED=" + std::to_string(seed) + " replays this.\n" + text_of(program)
                 + "It ran like this:\n" + run.history();
        return true;
    };
    auto const program = overlap::generator{seed, true}.next();
    if (!fails(program))
        return true;
    overlap::shrink(program, fails);
    ADD_FAILURE() << report;
    return false;
}

TEST(OverlappingCalls, MakeProgressHarmNoOtherAndReportTheTruth)
{
    auto const seeds = test::seeds_from_environment(programs_in_ci);
    for (auto seed = seeds.first; seed < seeds.first + seeds.count; ++seed)
        if (!keeps_promises(static_cast<unsigned>(seed)))
            return;
}

TEST(OverlappingCalls, AnEndWaitsForTheCreditThatItsRollbacksNeed)
{
    EXPECT_TRUE(keeps_promises(766713030));
}

TEST(OverlappingCalls, ACommitDoesNotLetAnOpenPassAnUnrelatedReceiver)
{
    EXPECT_TRUE(keeps_promises(766724579));
}

TEST(OverlappingCalls, ASendThatWaitsDoesNotFollowItsCommit)
{
    EXPECT_TRUE(keeps_promises(766724753));
}

TEST(OverlappingCalls, AnOpenWaitsForAReceiverThatSettlesJustBeforeTheCommit)
{
    EXPECT_TRUE(keeps_promises(766733854));
}

TEST(OverlappingCalls, ATransactionThatIsDeclaredAgainIsAlive)
{
    EXPECT_TRUE(keeps_promises(766735591));
}

TEST(OverlappingCalls, ACommitThatAnEndingSessionRefusesStopsItsSends)
{
    EXPECT_TRUE(keeps_promises(766740137));
}

TEST(OverlappingCalls, AStopEndsWhenOnlyDeferredOutcomesAreLeft)
{
    EXPECT_TRUE(keeps_promises(802666598));
}

TEST(OverlappingCalls, ADeclareThatPassesTheDetachOfAnotherControlLinkGetsNoStraySend)
{
    EXPECT_TRUE(keeps_promises(349080703));
}

}  // namespace
}  // namespace sluice::prop::client_simulation_test::overlapping
