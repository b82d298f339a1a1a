// Opening and closing, both roles, and what a peer may get wrong about it. [2.2, 2.4]
#include "support/engine_peer.hpp"

#include <sluice/codec/writer.hpp>
#include <sluice/engine/connection.hpp>

#include <gtest/gtest.h>

namespace sluice::test::connection_test {
namespace {

e::connection_options listening() { return {.listener = true}; }

amqp_error not_found()
{
    return {.condition = condition::not_found, .description = "no such thing", .info = {}};
}

TEST(Connection, SendsItsHeaderAndPipelinesItsOpen)
{
    engine_peer peer;
    EXPECT_FALSE(peer.engine.open());
    EXPECT_EQ(peer.wire(), "AMQP open(sluice)");
    EXPECT_EQ(peer.engine.state(), e::connection_state::open_pipe);
    peer.send_header();
    EXPECT_EQ(peer.engine.state(), e::connection_state::open_sent);
    peer.send(open{.container_id = "peer"});
    EXPECT_EQ(peer.events(), "connection_opened()");
    EXPECT_TRUE(peer.engine.opened());
    EXPECT_EQ(peer.engine.remote_open().container_id, "peer");
    EXPECT_EQ(peer.wire(), "");
}

TEST(Connection, AnswersAsListenerWithItsHeaderAndWaitsForItsOwnerToAccept)
{
    engine_peer peer{listening()};
    EXPECT_EQ(peer.engine.open(), error::invalid_state) << "there is nothing to accept yet";
    EXPECT_EQ(peer.wire(), "");
    peer.send_header();
    EXPECT_EQ(peer.wire(), "AMQP");
    peer.send(open{.container_id = "peer"});
    EXPECT_EQ(peer.events(), "connection_requested()");
    EXPECT_EQ(peer.wire(), "");
    EXPECT_FALSE(peer.engine.open());
    EXPECT_EQ(peer.wire(), "open(sluice)");
    EXPECT_EQ(peer.events(), "connection_opened()");
}

TEST(Connection, OpensOnceOnly)
{
    engine_peer peer;
    peer.open();
    EXPECT_EQ(peer.engine.open(), error::invalid_state);
    peer.send(open{.container_id = "peer"});
    EXPECT_EQ(peer.wire(), "close(amqp:illegal-state)");
    EXPECT_EQ(peer.events(), "connection_closed(out_of_state amqp:illegal-state)");
}

TEST(Connection, ClosesWhenItsOwnerAsksAndEndsWithTheAnswer)
{
    engine_peer peer;
    peer.open();
    EXPECT_FALSE(peer.engine.close());
    EXPECT_EQ(peer.engine.close(), error::invalid_state) << "closing already";
    EXPECT_EQ(peer.wire(), "close()");
    EXPECT_EQ(peer.events(), "");
    EXPECT_TRUE(peer.engine.output_done());
    peer.send(close{});
    EXPECT_EQ(peer.events(), "connection_closed()");
    EXPECT_EQ(peer.engine.state(), e::connection_state::ended);
    EXPECT_EQ(peer.wire(), "");
    EXPECT_FALSE(peer.engine.closed_by_peer());
}

TEST(Connection, EndsItsSessionsBeforeACloseWithoutError)
{
    engine_peer peer;
    peer.open_session();
    std::ignore = peer.engine.close();
    EXPECT_EQ(peer.wire(), "end() close()");
}

TEST(Connection, ClosesAtOnceWithAnError)
{
    engine_peer peer;
    peer.open_session();
    std::ignore = peer.engine.close(not_found());
    EXPECT_EQ(peer.wire(), "close(amqp:not-found)");
}

TEST(Connection, AnswersAPeersCloseAndReportsItsError)
{
    engine_peer peer;
    auto& s = peer.open_session();
    peer.send(close{
        .error = error_view{.condition = "amqp:connection:forced", .description = "going down"}});
    EXPECT_EQ(peer.events(), "session_ended(closed_by_peer amqp:connection:forced) "
                             "connection_closed(closed_by_peer amqp:connection:forced)");
    EXPECT_EQ(peer.wire(), "close()");
    EXPECT_TRUE(peer.engine.output_done());
    EXPECT_TRUE(peer.engine.closed_by_peer());
    EXPECT_EQ(peer.engine.error().description, "going down");
    EXPECT_EQ(s.error().description, "going down");
    EXPECT_EQ(peer.engine.begin().error(), error::connection_not_open);
}

TEST(Connection, FailsItsOpenWithTheReasonOfAPeerThatClosesInsteadOfOpening)
{
    engine_peer peer;
    std::ignore = peer.engine.open();
    peer.forget_so_far();
    peer.send_header();
    peer.send(open{.container_id = "peer"});
    peer.send(close{.error = error_view{.condition = "amqp:unauthorized-access"}});
    EXPECT_EQ(peer.events(),
              "connection_opened() connection_closed(closed_by_peer amqp:unauthorized-access)");
    EXPECT_EQ(peer.wire(), "close()");
}

TEST(Connection, AnswersWithOpenAndCloseIfItsOwnerRefusesAPeersOpen)
{
    engine_peer peer{listening()};
    peer.send_header();
    peer.send(open{.container_id = "peer"});
    peer.send(begin{});
    peer.send(attach{.name = "L", .role = role::receiver});
    peer.send(flow{.handle = handle{0}, .link_credit = 10u});
    EXPECT_EQ(peer.events(),
              "connection_requested() session_requested() link_requested(L) credit(L 10)");
    EXPECT_FALSE(peer.engine.close(not_found()));
    EXPECT_EQ(peer.wire(), "AMQP open(sluice) close(amqp:not-found)");
    peer.send(close{});
    auto const events = peer.events();
    EXPECT_EQ(events.find("connection_opened"), std::string::npos) << events;
    EXPECT_NE(events.find("connection_closed("), std::string::npos) << events;
}

bytes refused_in_the_open()
{
    bytes map;
    map_writer{map}.add(symbol{"amqp:connection-establishment-failed"}, true).finish();
    return map;
}

// Clients of JMS do not take a connection for open that is about to be closed.
TEST(Connection, SaysInItsOpenThatItRefusesThePeers)
{
    engine_peer peer{listening()};
    peer.send_header();
    peer.send(open{.container_id = "peer"});
    std::ignore = peer.engine.close(not_found());
    auto const frames = peer.frames();
    ASSERT_EQ(frames.size(), 3u);
    EXPECT_TRUE(same_bytes(frames[1].as<open>().properties.encoded, refused_in_the_open()));
}

// ActiveMQ Artemis and Broker-J refuse and redirect in this way.
TEST(Connection, IsNeverOpenForItsOwnerWhereThePeersOpenSaysThatACloseFollows)
{
    engine_peer peer{{.handshake_timeout_ms = 1'000}};
    std::ignore = peer.engine.open();
    peer.send_header();
    auto const properties = refused_in_the_open();
    peer.send(open{.container_id = "peer", .properties = {properties}});
    EXPECT_EQ(peer.events(), "");
    peer.now += e::time_point{100};
    peer.send(close{.error = error_view{.condition = "amqp:connection:redirect"}});
    EXPECT_EQ(peer.events(), "connection_closed(closed_by_peer amqp:connection:redirect)");

    engine_peer silent{{.handshake_timeout_ms = 1'000}};
    std::ignore = silent.engine.open();
    silent.send_header();
    silent.send(open{.container_id = "peer", .properties = {properties}});
    silent.now += e::time_point{1'000};
    std::ignore = silent.engine.tick(silent.now);
    EXPECT_NE(silent.events().find("connection_closed("), std::string::npos);
}

TEST(Connection, DropsWhatComesAfterItsOwnClose)
{
    engine_peer peer;
    peer.open_session();
    std::ignore = peer.engine.close(not_found());
    EXPECT_EQ(peer.wire(), "close(amqp:not-found)");
    peer.forget_so_far();
    peer.send(begin{}, {}, 7);
    peer.send(transfer{.handle = handle{99}}, "lost");
    peer.send_hex("0000000c 02000000 00539945");
    EXPECT_EQ(peer.wire() + peer.events(), "");
    peer.send(close{});
    EXPECT_EQ(peer.engine.state(), e::connection_state::ended);
}

TEST(Connection, TakesNoticeOfNothingAfterThePeersClose)
{
    engine_peer peer;
    peer.open();
    peer.send(close{});
    EXPECT_EQ(peer.wire(), "close()");
    peer.forget_so_far();
    peer.send(begin{});
    peer.send(open{.container_id = "again"});
    EXPECT_EQ(peer.wire() + peer.events(), "");
}

TEST(Connection, RefusesAFrameBeforeThePeersOpen)
{
    engine_peer peer;
    std::ignore = peer.engine.open();
    peer.forget_so_far();
    peer.send_header();
    peer.send(begin{});
    EXPECT_EQ(peer.wire(), "close(amqp:illegal-state)");
    EXPECT_EQ(peer.events(), "connection_closed(out_of_state amqp:illegal-state)");
}

TEST(Connection, RefusesAPeersMaxFrameSizeBelow512)
{
    engine_peer peer;
    std::ignore = peer.engine.open();
    peer.forget_so_far();
    peer.send_header();
    peer.send(open{.container_id = "peer", .max_frame_size = 511});
    EXPECT_EQ(peer.wire(), "close(amqp:invalid-field)");
    EXPECT_NE(peer.engine.error().description.find("511"), std::string::npos);
}

TEST(Connection, SaysWhatItReceivedInsteadOfAProtocolHeader)
{
    engine_peer peer;
    std::ignore = peer.engine.open();
    peer.forget_so_far();
    peer.send_octets(octets_of("HTTP/1.1 400 Bad Request"));
    EXPECT_EQ(peer.events(), "connection_closed(header amqp:connection:framing-error)");
    EXPECT_NE(peer.engine.error().description.find("485454502f312e31"), std::string::npos)
        << peer.engine.error().description;
    EXPECT_EQ(peer.wire(), "") << "a peer that speaks another protocol is told nothing";
    EXPECT_TRUE(peer.engine.output_done());
}

// Some answers are shorter than a protocol header, and nothing comes after them.
TEST(Connection, NoticesAnotherProtocolBeforeEightOctetsHaveCome)
{
    struct {
        std::string_view hex;
        char const* advice;
    } const answers[] = {
        {"15 0301 0002 0246", "amqps://"},  // TLS: protocol_version
        {"16 0303", "amqps://"},
        {"4854 5450", "ws://"},
        {"2d45 5252 0d0a", "not an AMQP 1.0 protocol header"},
        {"00", "not an AMQP 1.0 protocol header"},
    };
    for (auto const& [hex, advice] : answers) {
        auto const all = octets_of_hex(hex);
        engine_peer peer;
        std::ignore = peer.engine.open();
        peer.forget_so_far();
        peer.send_octets(all);
        EXPECT_EQ(peer.events(), "connection_closed(header amqp:connection:framing-error)") << hex;
        EXPECT_NE(peer.engine.error().description.find(advice), std::string::npos)
            << peer.engine.error().description;

        engine_peer in_pieces;
        std::ignore = in_pieces.engine.open();
        in_pieces.forget_so_far();
        for (auto const& octet : all) in_pieces.send_octets({&octet, 1});
        EXPECT_EQ(in_pieces.events(), "connection_closed(header amqp:connection:framing-error)")
            << hex;
    }
}

TEST(Connection, SaysWhichOtherAmqpItsPeerSpeaks)
{
    struct {
        std::string_view hex;
        char const* advice;
    } const answers[] = {
        {"414d5150 00000901", "0-9-1"},     // RabbitMQ 3 without its plugin
        {"414d5150 0101000a", "0-9-1"},     // 0-10
        {"414d5150 02010000", "amqps://"},  // TLS within AMQP [5.2.1]
    };
    for (auto const& [hex, advice] : answers) {
        engine_peer peer;
        std::ignore = peer.engine.open();
        peer.send_hex(hex);
        EXPECT_NE(peer.engine.error().description.find(advice), std::string::npos)
            << peer.engine.error().description;
    }
}

TEST(Connection, AnswersAWrongHeaderAsListenerWithTheOneThatItSpeaks)
{
    engine_peer peer{listening()};
    peer.send_hex("414d5150 00010001");
    EXPECT_EQ(peer.wire(), "AMQP");
    EXPECT_TRUE(peer.engine.output_done());
    EXPECT_EQ(peer.events(), "connection_closed(header amqp:connection:framing-error)");
}

TEST(Connection, ReportsALostTransportOnceAndSaysSoToSessionsAndLinks)
{
    engine_peer peer;
    auto& s = peer.open_session();
    auto& l = peer.open_sender();
    peer.engine.transport_closed();
    EXPECT_EQ(peer.events(), "session_ended(connection_lost) connection_closed(connection_lost)");
    peer.engine.transport_closed();
    EXPECT_EQ(peer.events(), "");
    EXPECT_EQ(peer.wire(), "");
    EXPECT_EQ(s.state(), e::session_state::ended);
    EXPECT_EQ(l.state(), e::link_state::ended);
    EXPECT_EQ(l.send({}).error(), error::link_not_attached);
    EXPECT_EQ(peer.engine.tick(peer.now), e::time_point::max());
}

TEST(Connection, ReportsALostTransportUntilThePeerHasConfirmedItsClose)
{
    for (auto const is_written : {false, true}) {
        engine_peer peer;
        peer.open();
        std::ignore = peer.engine.close();
        if (is_written)
            peer.forget_so_far();
        peer.engine.transport_closed();
        EXPECT_EQ(peer.events(), "connection_closed(connection_lost)") << is_written;
    }
    engine_peer peer;
    peer.open();
    std::ignore = peer.engine.close();
    peer.forget_so_far();
    peer.send(close{});
    peer.engine.transport_closed();
    EXPECT_EQ(peer.events(), "connection_closed()");
}

TEST(Connection, DoesNotConnectWithoutAContainerId)
{
    e::connection nameless{{}};
    EXPECT_EQ(nameless.open(), error::container_id_missing);
    EXPECT_FALSE(nameless.wants_write());
    e::event end;
    ASSERT_TRUE(nameless.poll_event(end));
    EXPECT_EQ(end.kind, e::event_kind::connection_closed);
    EXPECT_EQ(end.code, error::container_id_missing);
}

TEST(Connection, EndsInEveryStateWhenTheTransportGoes)
{
    using script = std::function<void(engine_peer&)>;
    std::vector<std::pair<char const*, script>> const scripts{
        {"start", [](engine_peer&) {}},
        {"header sent", [](engine_peer& p) { p.forget_so_far(); }},
        {"open sent", [](engine_peer& p) { std::ignore = p.engine.open(), p.forget_so_far(); }},
        {"header received", [](engine_peer& p) { std::ignore = p.engine.open(), p.send_header(); }},
        {"open", [](engine_peer& p) { p.open(); }},
        {"begin sent",
         [](engine_peer& p) { p.open(), std::ignore = p.engine.begin(), p.forget_so_far(); }},
        {"session", [](engine_peer& p) { p.open_session(); }},
        {"end sent",
         [](engine_peer& p) { std::ignore = p.open_session().end(), p.forget_so_far(); }},
        {"close queued", [](engine_peer& p) { p.open_session(), std::ignore = p.engine.close(); }},
        {"close sent",
         [](engine_peer& p) { p.open(), std::ignore = p.engine.close(), p.forget_so_far(); }},
        {"close received", [](engine_peer& p) { p.open(), p.send(close{}); }},
    };
    for (auto const& [name, play] : scripts) {
        engine_peer peer;
        std::string heard;
        peer.on_event = [&](e::event const& v) { heard += text_of(v) + " "; };
        play(peer);
        peer.engine.transport_closed();
        peer.forget_so_far();
        EXPECT_EQ(peer.engine.state(), e::connection_state::ended) << name;
        auto const at = heard.find("connection_closed(");
        ASSERT_NE(at, std::string::npos) << name;
        EXPECT_EQ(heard.find("connection_closed(", at + 1), std::string::npos)
            << name << ": " << heard;
        EXPECT_FALSE(peer.engine.wants_write()) << name;
        EXPECT_EQ(peer.wire(), "") << name;
    }
}

TEST(Connection, RaisesLimitsThatAreTooLowToWork)
{
    engine_peer peer{{.max_frame_size = 0, .outgoing_frame_max = 0, .events_max = 0}};
    ASSERT_EQ(peer.engine.options().events_max, 1u);
    peer.open();
    EXPECT_TRUE(peer.engine.opened());
    EXPECT_EQ(peer.engine.options().max_frame_size, 512u);
    EXPECT_EQ(peer.engine.outgoing_frame_max(), 512u);
}

TEST(Connection, BeginsNoSessionOnceItIsClosing)
{
    engine_peer peer;
    peer.open();
    EXPECT_FALSE(peer.engine.close());
    EXPECT_EQ(peer.engine.begin().error(), error::connection_not_open);
    engine_peer lost;
    lost.open();
    lost.engine.transport_closed();
    EXPECT_EQ(lost.engine.begin().error(), error::connection_not_open);
}

TEST(Connection, AnswersAPeersCloseWithoutTheErrorThatItHadNotWritten)
{
    engine_peer peer;
    peer.open();
    EXPECT_FALSE(peer.engine.close({.condition = "test:error", .description = {}, .info = {}}));
    peer.send(close{});
    EXPECT_FALSE(peer.engine.output_done());
    EXPECT_EQ(peer.wire(), "close()");
    EXPECT_TRUE(peer.engine.output_done());
}

TEST(Connection, CountsHeartbeatsAndItsCloseAsFramesWritten)
{
    engine_peer peer;
    peer.open({.container_id = "peer", .idle_time_out = 100u});
    std::ignore = peer.engine.tick(peer.now += e::time_point{50});
    EXPECT_EQ(peer.wire(), "heartbeat");
    EXPECT_FALSE(peer.engine.close());
    EXPECT_EQ(peer.wire(), "close()");
    EXPECT_EQ(peer.engine.counters().frames_written, 3u);
}

TEST(Connection, TakesACallWithoutInputForSilence)
{
    engine_peer peer{{.idle_timeout_ms = 100}};
    peer.open();
    EXPECT_EQ(peer.engine.receive({}, e::time_point{99}), 0u);
    std::ignore = peer.engine.tick(e::time_point{100});
    EXPECT_EQ(peer.events(), "connection_closed(idle_timeout amqp:resource-limit-exceeded)");
}

// Broker-J 10.1 refuses a connection in this way.
TEST(Connection, WaitsForTheReasonBehindAnOpenWithoutLimitsUntilTheHandshakeTimesOut)
{
    for (auto const gives_reason : {true, false}) {
        engine_peer peer{{.handshake_timeout_ms = 100}};
        EXPECT_FALSE(peer.engine.open());
        std::ignore = peer.frames();
        peer.send_header();
        peer.send(open{.container_id = "peer", .max_frame_size = 0, .channel_max = 0});
        EXPECT_EQ(peer.events(), "");
        if (gives_reason)
            peer.send(close{.error = error_view{.condition = std::string_view{"test:full"}}});
        std::ignore = peer.engine.tick(e::time_point{100});
        EXPECT_EQ(peer.events(),
                  gives_reason
                      ? "connection_closed(closed_by_peer test:full)"
                      : "connection_closed(handshake_timeout amqp:resource-limit-exceeded)");
    }
}

TEST(Connection, SaysWhatIsWrongWithAFrameThatFitsNowhere)
{
    auto const complaint = [](std::string_view hex) {
        engine_peer peer;
        peer.open_session();
        peer.send_hex(hex);
        return peer.engine.error().description;
    };
    EXPECT_EQ(complaint("0000000c 02000000 00530f45"), "descriptor 15 names no performative [2.7]");
    EXPECT_EQ(complaint("0000000c 02000000 00531945"), "descriptor 25 names no performative [2.7]");
    EXPECT_EQ(complaint("00000009 02000000 45"), "frame body without a descriptor [2.3.2]");
    EXPECT_EQ(complaint("00000008 02010000"), "frame of type 1; expected 0, AMQP [2.3.1]");

    engine_peer listener{{.listener = true}};
    listener.send_header();
    listener.send(open{.container_id = "peer"}, {}, 1);
    EXPECT_EQ(listener.engine.error().description,
              "open on channel 1; it must use channel 0 [2.4.1]");
}

}  // namespace
}  // namespace sluice::test::connection_test
