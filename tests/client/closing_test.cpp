// Closing during an outage, with sends in flight, and by the container's destructor.
#include "support/eventually.hpp"
#include "support/recorded_log.hpp"
#include "support/recovery_rig.hpp"

#include <boost/asio/use_future.hpp>
#include <gtest/gtest.h>

#include <chrono>
#include <future>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>

namespace sluice::test::closing_test {
namespace {

using namespace std::chrono_literals;
using asio::use_future;

TEST(Closing, AStopDuringAnOutageEndsWithTheLastOutcome)
{
    for (auto const stops_first : {false, true}) {
        recovery_rig rig;
        auto const from = rig.receiver();
        auto const changes = rig.connection.state_changes();
        rig.peer.skip_to<flow>();
        rig.peer.deliver(0, data_message("a"));
        rig.peer.deliver(1, data_message("b"));
        auto const first = from.receive();
        auto const second = from.receive();
        auto stopping = stops_first ? from.async_stop(20s, use_future) : std::future<void>{};
        rig.peer.reset();
        ASSERT_TRUE(changes.next(20s));
        if (!stops_first)
            stopping = from.async_stop(20s, use_future);
        first.accept();
        rig.connection.async_sleep(5ms, use_future).get();
        EXPECT_EQ(stopping.wait_for(0s), std::future_status::timeout);
        second.accept();
        ASSERT_NO_THROW(stopping.get());
    }
}

/// A sender with credit for one message.
struct sending_rig {
    explicit sending_rig(char const* product = "a broker")
    {
        auto const properties =
            encoded(value{value_map{{symbol{"product"}, product}, {symbol{"version"}, "3.10.8"}}});
        auto opening = in_background([&] {
            connection = container->connect(peer.url(), strict());
            session = connection.begin(from_zero());
            to = session.open_sender("q");
        });
        peer.open_connection({.container_id = "peer", .properties = {properties}});
        peer.begin_session();
        peer.attach_link();
        peer.grant(1, 0);
        EXPECT_TRUE(get(opening).value);
    }
    /// A slow close spreads them over several lines.
    int logged_sends()
    {
        constexpr std::string_view prefix = "sender to 'q': ";
        int sum = 0;
        for (auto const& line : log.lines())
            if (line.starts_with(prefix))
                sum += std::stoi(line.substr(prefix.size()));
        return sum;
    }

    recorded_log log;
    std::optional<client::container> container{std::in_place,
                                               client::container_options{.log = log.sink()}};
    client::connection connection;
    client::session session;
    client::sender to;
    scripted_peer peer;
};

TEST(Closing, LogsTheSendsThatItFailsWhateverTheirToken)
{
    for (std::string_view const closed : {"link", "session", "connection", "container"}) {
        SCOPED_TRACE(closed);
        sending_rig rig;
        std::ignore = rig.to.async_send("written", use_future);
        rig.peer.skip_to<transfer>();
        std::ignore = rig.to.async_send("future", use_future);
        rig.to.async_send("callback", [](error_code, client::outcome const&) {});
        rig.to.async_send("detached", asio::detached);
        if (closed == "link") {
            rig.to.async_close(asio::detached);
            rig.peer.send(rig.peer.skip_to<detach>().value);
        } else if (closed == "session") {
            rig.session.async_end(asio::detached);
            rig.peer.send(rig.peer.skip_to<end>().value);
        } else if (closed == "connection") {
            rig.connection.async_close(asio::detached);
            rig.peer.send(rig.peer.skip_to<close>().value);
        } else {
            rig.container.reset();
        }
        EXPECT_TRUE(eventually([&] { return rig.logged_sends() >= 4; }));
        EXPECT_EQ(rig.logged_sends(), 4);
    }
}

TEST(Closing, TheContainerDetachesBeforeItClosesIfThePeerWouldDropPresettledMessages)
{
    sending_rig rig{"RabbitMQ"};
    rig.to.send("x", {.settled = true});
    rig.peer.skip_to<transfer>();
    auto const destroying = in_background([&] { rig.container.reset(); });
    EXPECT_EQ(rig.peer.next().descriptor(), descriptor_of<detach>);
    rig.peer.shut();
}

}  // namespace
}  // namespace sluice::test::closing_test
