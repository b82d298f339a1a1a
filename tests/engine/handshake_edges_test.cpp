// Opens and closes that are refused, repeated, too large or out of turn. [2.2, 2.4]
#include "support/engine_peer.hpp"

#include <sluice/codec/writer.hpp>
#include <sluice/engine/workarounds.hpp>

#include <gmock/gmock.h>

namespace sluice::test::handshake_edges_test {
namespace {

using testing::HasSubstr;

open const refusal_of_broker_j{.container_id = "peer", .max_frame_size = 0, .channel_max = 0};

TEST(HandshakeEdges, AListenerTellsATlsOrHttpClientWhichUrlToUse)
{
    for (auto const& [start, advice] : {std::pair{"16030100 c6010000", "use amqp:// or ws://"},
                                        std::pair{"47455420 2f204854", "HTTP"}}) {
        engine_peer peer{{.listener = true}};
        peer.send_hex(start);
        EXPECT_THAT(peer.engine.error().description, HasSubstr(advice));
        EXPECT_FALSE(peer.engine.output_done());
        EXPECT_EQ(peer.wire(), "AMQP");
        EXPECT_TRUE(peer.engine.output_done());
    }
}

TEST(HandshakeEdges, AnOpenWithLimitsOfZeroIsARefusalWhoseCloseHasTheReason)
{
    engine_peer peer;
    peer.open(refusal_of_broker_j);
    peer.send(close{.error = error_view{.condition = {"amqp:not-found"}}});
    EXPECT_EQ(peer.events(), "connection_closed(closed_by_peer amqp:not-found)");
}

TEST(HandshakeEdges, AnOpenWithLimitsOfZeroAdmitsNoSession)
{
    engine_peer peer;
    peer.open(refusal_of_broker_j);
    peer.send(engine_peer::usual_begin());
    EXPECT_EQ(peer.wire(), "close(amqp:invalid-field)");
}

TEST(HandshakeEdges, AFrameSizeOfZeroAloneIsInvalid)
{
    engine_peer peer;
    peer.open({.container_id = "peer", .max_frame_size = 0});
    EXPECT_EQ(peer.engine.error().condition, condition::invalid_field);
}

TEST(HandshakeEdges, AConnectionThatThePeerHasRefusedIsNeverReportedAsOpen)
{
    bytes properties;
    map_writer{properties}.add(symbol{"amqp:connection-establishment-failed"}, true).finish();
    engine_peer peer;
    ASSERT_FALSE(peer.engine.open());
    std::ignore = peer.frames();
    peer.send_header();
    peer.send(open{.container_id = "peer", .properties = {properties}});
    EXPECT_EQ(peer.events(), "");
}

TEST(HandshakeEdges, ARefusalLeavesOutWhatDoesNotFitThePeersFrames)
{
    for (auto const& [name_size, frames] : {std::pair{470u, 3u}, std::pair{600u, 1u}}) {
        engine_peer peer{{.container_id = std::string(name_size, 'x'), .listener = true}};
        peer.send_header();
        peer.send(open{.container_id = "peer", .max_frame_size = 512});
        ASSERT_FALSE(peer.engine.close({.condition = "no"}));
        auto const written = peer.frames();
        EXPECT_EQ(written.size(), frames);
        for (auto const& frame : written) EXPECT_LE(frame.octets.size(), 512u);
        EXPECT_TRUE(peer.engine.output_done());
    }
}

TEST(HandshakeEdges, AListenerWritesNothingBeforeItsOpenIsDue)
{
    engine_peer peer{{.listener = true}};
    peer.send_header();
    peer.send(open{.container_id = "peer", .idle_time_out = 100u});
    EXPECT_EQ(peer.wire(), "AMQP");
    std::ignore = peer.engine.tick(peer.now += e::time_point{500});
    EXPECT_EQ(peer.wire(), "");  // no heartbeat

    engine_peer silent{{.listener = true}};
    ASSERT_FALSE(silent.engine.close());
    EXPECT_EQ(silent.wire(), "");
    silent.send_header();
    EXPECT_EQ(silent.wire(), "AMQP open(sluice) close()");
}

TEST(HandshakeEdges, WithoutATimeoutTheyWaitForEver)
{
    engine_peer peer{{.handshake_timeout_ms = 0}};
    EXPECT_EQ(peer.engine.tick(e::time_point{0}), e::time_point::max());
    EXPECT_EQ(peer.engine.tick(e::time_point{1'000'000}), e::time_point::max());
    EXPECT_EQ(peer.events(), "");
}

TEST(HandshakeEdges, ASecondOpenIsAnErrorOnAnyChannel)
{
    engine_peer peer{{.listener = true}};
    peer.open();
    peer.send(open{.container_id = "peer"}, {}, 1);
    EXPECT_EQ(peer.wire(), "close(amqp:illegal-state)");
}

TEST(HandshakeEdges, ASecondCloseIsIgnored)
{
    engine_peer peer;
    peer.open();
    peer.send(close{});
    peer.send(close{});
    EXPECT_EQ(peer.events(), "connection_closed(closed_by_peer)");
    EXPECT_EQ(peer.wire(), "close()");
}

TEST(HandshakeEdges, ACloseThatFindsNoRoomIsWrittenByTheNextCall)
{
    engine_peer peer{{.container_id = std::string(200, 'n'), .outgoing_frame_max = 512}};
    ASSERT_FALSE(peer.engine.close({.condition = "no", .description = std::string(410, 'x')}));
    EXPECT_EQ(peer.wire_once(512), "AMQP open(" + std::string(200, 'n') + ")");
    EXPECT_EQ(peer.wire_once(512), "close(no)");
}

TEST(HandshakeEdges, AnErrorsTextCannotSteerATerminal)
{
    EXPECT_EQ((amqp_error{.condition = "c", .description = "a\x7f\x1b[0m"}.to_string()),
              "c: a  [0m");
    EXPECT_TRUE(amqp_error::from(std::nullopt).empty());
}

TEST(HandshakeEdges, AClientDoesNotRepeatItsHeaderWhenItRefusesThePeers)
{
    engine_peer peer{{.sasl = e::sasl_mode::required}};
    std::array const plain{symbol{"PLAIN"}};
    peer.send_header(protocol_id::sasl);
    peer.send_sasl(sasl_mechanisms{.sasl_server_mechanisms = {plain}});
    ASSERT_FALSE(peer.engine.sasl_init("PLAIN", std::nullopt));
    peer.send_sasl(sluice::sasl_outcome{});
    peer.send_header(protocol_id::sasl);
    EXPECT_EQ(peer.wire(), "SASL init(PLAIN) AMQP");
    EXPECT_EQ(peer.engine.error().condition, condition::framing_error);
}

TEST(HandshakeEdges, ACloseWaitsForASessionWhoseLinksWaitForThePeersBegin)
{
    engine_peer peer;
    peer.open();
    auto& s = **peer.engine.begin();
    for (auto const* const name : {"A", "B"}) ASSERT_TRUE(s.attach_sender(link_named(name)));
    ASSERT_FALSE(peer.engine.close());
    EXPECT_EQ(peer.wire(), "begin(noi=0 iw=2048) attach(A h0 sender)");
    peer.send(begin{.remote_channel = std::uint16_t{0}});
    EXPECT_EQ(peer.wire(), "attach(B h1 sender) end() close()");
}

TEST(HandshakeEdges, AnErrorLosesTheInfoAndTheConditionsEndThatDoNotFit)
{
    bytes info;
    map_writer{info}.add(symbol{"k"}, std::string_view{std::string(400, 'x')}).finish();
    engine_peer peer{{.outgoing_frame_max = 512}};
    peer.open();
    ASSERT_FALSE(
        peer.engine.close({.condition = std::string(600, 'c'), .description = "d", .info = info}));
    auto const frames = peer.frames();
    auto const written = amqp_error::from(frames.at(0).as<close>().error);
    EXPECT_EQ(written.to_string(), std::string(128, 'c') + ": d");
    EXPECT_TRUE(written.info.empty());
}

TEST(HandshakeEdges, APeerIsRecognisedByItsProductAndVersion)
{
    EXPECT_EQ(e::identify_peer("sluice", "1.0.0"), e::known_peer::sluice);
    EXPECT_EQ(e::identify_peer("qpid", "7.0.0"), e::known_peer::broker_j);
    EXPECT_EQ(e::identify_peer("RabbitMQ", "13.0.0"), e::known_peer::rabbitmq4);
    EXPECT_EQ(e::identify_peer("another", "3.0.0"), e::known_peer::unknown);
}

}  // namespace
}  // namespace sluice::test::handshake_edges_test
