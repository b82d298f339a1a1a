// An open that a lost connection interrupts, and a request that a close interrupts.
#include "support/eventually.hpp"
#include "support/node_rig.hpp"
#include "support/recovery_rig.hpp"

#include <sluice/client/responder.hpp>

#include <boost/asio/use_future.hpp>
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <string>
#include <thread>

namespace sluice::test::interrupted_calls_test {
namespace {

using namespace std::chrono_literals;
using boost::asio::use_future;

struct broker_rig {
    broker_rig(char const* product, char const* version)
        : properties{
              encoded(value{value_map{{symbol{"product"}, product}, {symbol{"version"}, version}}})}
    {
        auto options = recovering();
        options.timeout = 10min;
        auto c = in_background([&] { return container.connect(peer.url(), options); });
        accept_connection();
        connection = get(c).value.value();
        auto s = in_background([&] { return connection.begin(from_zero()); });
        peer.begin_session();
        session = get(s).value.value();
    }
    broker_rig(broker_rig const&) = delete;
    broker_rig& operator=(broker_rig const&) = delete;
    ~broker_rig() { peer.shut(); }

    void accept_connection()
    {
        peer.open_connection({.container_id = "peer", .properties = {properties}});
    }

    bytes properties;
    scripted_peer peer;
    client::container container{client::container_options{.log_threshold = client::log_level::off}};
    client::connection connection;
    client::session session;
};

TEST(InterruptedCall, AnOpenThatBrokerJLeavesUnansweredAfterAReconnectGetsANewConnection)
{
    broker_rig rig{"Apache Qpid Broker-J Core", "10.1.0"};
    auto opening = rig.session.async_open_sender("q", use_future);
    rig.peer.skip_to<attach>();
    rig.peer.reset();
    rig.accept_connection();
    rig.peer.begin_session();
    rig.peer.skip_to<attach>();
    rig.peer.read_to_end();
    rig.peer.shut();
    rig.accept_connection();
    rig.peer.begin_session();
    rig.peer.attach_link();
    EXPECT_EQ(get(opening).error(), nullptr);
    EXPECT_EQ(rig.connection.reconnects(), 2u);
}

TEST(InterruptedCall, ARequestInProgressIsAnsweredAndAcceptedBeforeAnOrderlyEnd)
{
    for (std::string const end : {"session", "connection", "container"}) {
        SCOPED_TRACE(end);
        std::atomic<bool> started{false};
        node_rig rig;
        // A large reply is still on its way when the handler has returned.
        message request{std::string(1 << 20, 'x')};
        request.properties.reply_to = "replies";
        rig.fill("replies", 1);
        rig.session.open_sender("requests").send(request).or_throw();
        auto const serving =
            client::responder::open(rig.session, "requests", [&](message const& m) {
                started = true;
                std::this_thread::sleep_for(50ms);
                return m;
            });
        ASSERT_TRUE(eventually([&] { return started.load(); }));
        if (end == "session")
            rig.session.end();
        else if (end == "connection")
            rig.connection.close();
        else
            rig.container.reset();
        EXPECT_EQ(serving.undelivered(), 0u);
        EXPECT_EQ(rig.length("replies"), 2u);
        EXPECT_TRUE(eventually([&] { return rig.length("requests") == 0; }));
    }
}

}  // namespace
}  // namespace sluice::test::interrupted_calls_test
