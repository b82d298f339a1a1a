#include <sluice/test/engine_pair.hpp>

#include <gtest/gtest.h>

#include <string>
#include <system_error>

namespace sluice::test::engine_pair_test {
namespace {

struct EnginePair : testing::Test {
    engine::sender& open_sender()
    {
        engines.server_link_options.credit_window = 10'000;
        engines.on_server_event = [this](engine::event const& event) {
            if (event.kind == engine::event_kind::delivery) {
                received += event.incoming->body().size();
                EXPECT_FALSE(event.incoming->link().settle(*event.incoming));
            }
            return false;
        };
        engines.on_client_event = [this](engine::event const& event) {
            outcomes += event.kind == engine::event_kind::outcome ? 1 : 0;
        };
        return engines.open_sender(engines.open_session(), {.name = "out"});
    }

    bytes body = bytes(100);
    engine_pair engines;
    std::size_t received = 0;
    int outcomes = 0;
};

TEST_F(EnginePair, CarriesMessagesAndTheirOutcomes)
{
    auto& sender = open_sender();
    for (int i = 0; i < 5'000; ++i) ASSERT_TRUE(sender.send(engine::payload{body}));
    engines.run();
    EXPECT_EQ(received, 500'000U);
    EXPECT_EQ(outcomes, 5'000);
    EXPECT_FALSE(engines.step());
}

TEST_F(EnginePair, AStepWritesOnlyTheFramesThatFit)
{
    auto& sender = open_sender();
    for (int i = 0; i < 20; ++i) ASSERT_TRUE(sender.send(engine::payload{body}));
    std::size_t written = 0;
    engines.on_client_bytes = [&](bytes_view frames) { written += frames.size(); };
    EXPECT_TRUE(engines.step(600));
    EXPECT_GT(received, 0U);
    EXPECT_LE(written, 600U);
    engines.run();
    EXPECT_EQ(received, 2'000U);
}

TEST(EnginePairs, CarryFramesOfAnySize)
{
    constexpr std::uint32_t frame_size = 1U << 20U;
    bytes const body(frame_size / 2);
    engine_pair engines{{.outgoing_frame_max = frame_size}, {.max_frame_size = frame_size}};
    engines.server_link_options.credit_window = 1;
    auto& sender = engines.open_sender(engines.open_session(), {.name = "out"});
    std::size_t received = 0;
    engines.on_server_event = [&](engine::event const& event) {
        if (event.kind == engine::event_kind::delivery)
            received = event.incoming->body().size();
        return false;
    };
    ASSERT_TRUE(sender.send(engine::payload{body}));
    engines.run();
    EXPECT_EQ(received, body.size());
}

TEST_F(EnginePair, LeavesARequestThatTheTestHasAnswered)
{
    engines.on_server_event = [](engine::event const& event) {
        if (event.kind != engine::event_kind::link_requested)
            return false;
        EXPECT_FALSE(event.link->refuse({.condition = condition::not_found}));
        return true;
    };
    auto const& receiver = engines.open_receiver(engines.open_session(), {.name = "in"});
    EXPECT_EQ(receiver.error().condition, condition::not_found);
    EXPECT_EQ(engines.server_link, nullptr);
}

TEST_F(EnginePair, ThrowsIfTheServersOptionsAreUnusable)
{
    engines.server_session_options.offered_capabilities = {std::string(100'000, 'x')};
    EXPECT_THROW(engines.open_session(), std::system_error);
}

TEST_F(EnginePair, AnswersAClientThatHasClosedAlready)
{
    ASSERT_FALSE(engines.client.open());
    ASSERT_TRUE(engines.client.begin({}));
    engines.step();
    engines.client.close();
    auto is_closed = false;
    engines.on_client_event = [&](engine::event const& event) {
        is_closed = is_closed || event.kind == engine::event_kind::connection_closed;
    };
    engines.run();
    EXPECT_TRUE(is_closed);
}

}  // namespace
}  // namespace sluice::test::engine_pair_test
