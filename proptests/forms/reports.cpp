// A failing program shrinks, a hang keeps its history, and a seed replays its schedule.
#include "forms/record.hpp"
#include "forms/world.hpp"

#include <gtest/gtest.h>

#include <thread>

namespace sluice::prop::forms::reports {
namespace {

TEST(FormsReports, ShowTheSmallestProgramThatBreaksTheSamePromise)
{
    auto const program = [] {
        number("irrelevant", 0, 1'000);
        auto const size = number("size", 0, 1'000'000);
        require(size > 0, "It is not empty");
        require(size < 17, "It is small", size);
    };
    auto const smallest = shrink({1}, run_program({1}, program), program);
    EXPECT_EQ(smallest.broken_promise, "It is small");
    EXPECT_EQ(smallest.details, "17");
    EXPECT_EQ(smallest.draws.at(0).label, "0");
}

TEST(FormsReports, KeepTheHistoryOfAHang)
{
    auto const hung = run_program({1}, [] {
        note("sleeps");
        sleep(1h);
    });
    EXPECT_EQ(hung.broken_promise, "The program ends");
    EXPECT_EQ(hung.history, std::vector<std::string>{"0.000 ms  [0] sleeps"});
}

void send_through_a_cut()
{
    world w;
    client::container container{drawn_container("client")};
    auto const connection = container.connect(w.url(), drawn_connection("client", true));
    auto const from = connection.open_receiver("q");
    from.on_message(
        [](client::delivery const& d) { note("got ", id_of(d.message()), ": ", d.try_accept()); });
    auto const to = connection.open_sender("q");
    std::jthread const cutter{[&] { w.cut(50ms); }};
    for (unsigned id = 0; id < 5; ++id) note("sent ", id, ": ", to.send(numbered(id)).code());
}

TEST(FormsReports, ReplayTheSameHistoryForASeed)
{
    for (std::uint64_t seed = 1; seed <= 10; ++seed) {
        auto const first = run_program({seed}, send_through_a_cut);
        ASSERT_EQ(first.broken_promise, "") << first.details;
        EXPECT_NE(run_program({seed, 1}, send_through_a_cut).history_hash, first.history_hash);
        EXPECT_EQ(run_program({seed}, send_through_a_cut).history, first.history);
    }
}

}  // namespace
}  // namespace sluice::prop::forms::reports
