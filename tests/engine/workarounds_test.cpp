// The engine sets the switches of the broker that the peer's open names.
#include "support/engine_peer.hpp"

#include <sluice/codec/writer.hpp>
#include <sluice/engine/workarounds.hpp>

#include <gtest/gtest.h>

namespace sluice::test::workarounds_test {
namespace {

void open_as(engine_peer& peer, std::string_view product, std::string_view version = "1")
{
    bytes properties;
    map_writer map{properties};
    map.add(symbol{"product"}, product);
    map.add(symbol{"version"}, version);
    map.finish();
    peer.open({.container_id = "peer", .properties = {properties}});
}

/// The switches in force. Those without a getter are recognised by their effect.
std::string switches_of(engine_peer& peer, e::receiver& r, e::sender const& s)
{
    std::string on;
    on += s.options().separates_presettled ? "presettled " : "";
    on += s.options().aborts_by_detach ? "abort " : "";
    on += s.options().keeps_turn ? "turn " : "";
    on += r.options().repeats_drain ? "drain " : "";
    r.set_credit(1);
    peer.forget_so_far();
    peer.send(engine_peer::first_frame(0), "x");
    r.request_flow();
    on += peer.wire().find("iw=2048 noi=0 h0") == std::string::npos ? "flows " : "";
    peer.send(engine_peer::first_frame(1), "without credit");
    on += r.over() ? "" : "overruns ";
    return on;
}

struct broker {
    std::string_view product;
    std::string_view version;
    std::string_view switches;
};

constexpr broker brokers[] = {{"Apache Qpid Broker-J Core", "10.1.0", "presettled flows "},
                              {"qpid", "9.2.0", "presettled flows "},
                              {"apache-activemq-artemis", "2.40.0", "abort drain overruns "},
                              {"ActiveMQ", "6.1.7", "abort drain overruns "},
                              {"RabbitMQ", "3.10.8", "abort turn overruns "},
                              {"RabbitMQ", "4.2.0", "abort "},
                              {"sluice", "", ""},
                              {"qpid-dispatch-router", "1.19.0", ""}};

TEST(Workarounds, ApplyToLinksThatAttachLater)
{
    for (auto const& b : brokers) {
        engine_peer peer;
        open_as(peer, b.product, b.version);
        peer.open_session();
        auto& r = peer.open_receiver();
        EXPECT_EQ(switches_of(peer, r, peer.open_sender()), b.switches) << b.product;
    }
}

TEST(Workarounds, ApplyToLinksThatWereAttachedBeforeThePeersOpen)
{
    engine_peer peer;
    auto const& early = **(*peer.engine.begin())->attach_sender(link_named("s"));
    open_as(peer, "qpid");
    EXPECT_TRUE(early.options().separates_presettled);
}

TEST(Workarounds, CanBeTurnedOnLaterForExistingLinks)
{
    for (auto const& b : brokers) {
        engine_peer peer{{.applies_workarounds = false}};
        open_as(peer, b.product, b.version);
        peer.open_session();
        auto& r = peer.open_receiver();
        auto const& s = peer.open_sender();
        ASSERT_FALSE(e::apply_workarounds(peer.engine));
        EXPECT_EQ(switches_of(peer, r, s), b.switches) << b.product;
    }
}

TEST(Workarounds, ApplyToLinksThatThePeerAttaches)
{
    engine_peer peer{{.listener = true}};
    open_as(peer, "RabbitMQ");
    peer.open_session();
    peer.send(attach{.name = "r", .role = role::receiver});
    ASSERT_FALSE(peer.link->attach(link_named("r")));
    EXPECT_TRUE(peer.link->options().aborts_by_detach);
}

TEST(Workarounds, CanBeTurnedOff)
{
    for (auto const& b : brokers) {
        engine_peer peer{{.applies_workarounds = false}};
        EXPECT_EQ(e::apply_workarounds(peer.engine), error::invalid_state);
        open_as(peer, b.product, b.version);
        peer.open_session();
        auto& r = peer.open_receiver();
        EXPECT_EQ(switches_of(peer, r, peer.open_sender()), "") << b.product;
    }
}

TEST(Workarounds, KeepTheOwnersSwitchesForAPeerWithoutProperties)
{
    engine_peer peer;
    peer.open_session();
    auto options = link_named("L");
    options.separates_presettled = options.aborts_by_detach = options.repeats_drain = true;
    auto& r = peer.open_receiver(options);
    EXPECT_EQ(switches_of(peer, r, peer.open_sender(options)), "presettled abort drain ");
}

TEST(Workarounds, RepeatAnUnansweredDrainOnArtemisButNotOnActiveMqClassic)
{
    for (std::string_view const product : {"apache-activemq-artemis", "ActiveMQ"}) {
        engine_peer peer;
        open_as(peer, product);
        peer.open_session();
        auto& r = peer.open_receiver();
        r.set_credit(3);
        r.drain();
        peer.forget_so_far();
        r.repeat_drain();
        EXPECT_EQ(peer.wire().contains("drain"), product != "ActiveMQ") << product;
    }
}

/// Whether the connection is still open after this frame.
template <class Performative>
bool survives(std::string_view product, bool applied, Performative const& frame,
              std::uint16_t channel, std::uint16_t channel_max = 255)
{
    engine_peer peer{{.channel_max = channel_max, .applies_workarounds = applied}};
    open_as(peer, product);
    peer.open_session();
    peer.send(frame, {}, channel);
    return peer.engine.error().condition.empty();
}

TEST(Workarounds, IgnoreALateFlowOnlyFromBrokersThatUseProtonJ)
{
    flow const late{.delivery_count = sequence_number{100}, .link_credit = 0u, .drain = true};
    for (auto const& b : brokers) {
        auto const proton_j = b.product == "ActiveMQ" || b.product.ends_with("artemis");
        EXPECT_EQ(survives(b.product, true, late, 65535), proton_j) << b.product;
        EXPECT_EQ(survives(b.product, true, late, 65535, 65535), proton_j) << b.product;
        EXPECT_FALSE(survives(b.product, false, late, 65535)) << b.product;
        EXPECT_FALSE(survives(b.product, true, late, 1)) << b.product;
        EXPECT_FALSE(survives(b.product, true, engine_peer::first_frame(0), 65535)) << b.product;
    }
}

TEST(Workarounds, KeepTheFlowsOfASessionOnTheLastChannel)
{
    engine_peer peer{{.channel_max = 65535}};
    open_as(peer, "apache-activemq-artemis");
    ASSERT_TRUE(peer.engine.begin());
    peer.forget_so_far();
    peer.send(begin{.remote_channel = std::uint16_t{0}}, {}, 65535);
    peer.forget_so_far();
    peer.send(flow{.next_incoming_id = transfer_id{0}, .echo = true}, {}, 65535);
    EXPECT_TRUE(peer.wire().starts_with("flow("));
}

}  // namespace
}  // namespace sluice::test::workarounds_test
