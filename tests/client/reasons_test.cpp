// What the peer and the log learn of a rejection, a refusal or a close.
#include "support/client_rig.hpp"
#include "support/eventually.hpp"
#include "support/recorded_log.hpp"

#include <sluice/codec/value.hpp>

#include <gmock/gmock.h>

namespace sluice::test::reasons_test {
namespace {

using namespace std::chrono_literals;
using testing::EndsWith;
using testing::HasSubstr;

struct Reasons : testing::Test {
    client::connection connect(client::server_handlers handlers)
    {
        listening = server.listen("127.0.0.1", 0, {}, std::move(handlers));
        return user.connect("amqp://" + listening.address());
    }
    client::sender open_link()
    {
        connection = connect({.on_link = [this](client::link_request const& request) {
            accepted.set_value(request.accept_receiver());
        }});
        auto out = connection.open_sender("q");
        in = get(accepted.get_future());
        return out;
    }
    amqp_error heard_after_reject(client::sender const& out, amqp_error const& why) const
    {
        auto sending = in_background([&] { return out.send("x"); });
        in.receive(20s).reject(why);
        return get(sending).value.value().error();
    }
    std::string rejection_line(std::string const& product)
    {
        scripted_peer peer;
        auto const properties = encoded(value{value_map{{symbol{"product"}, product}}});
        auto opening = in_background([&] {
            return user.connect(peer.url()).consume("q", [](client::delivery const& d) {
                d.reject({.description = "not JSON"});
            });
        });
        peer.open_connection({.container_id = "peer", .properties = {properties}});
        peer.begin_session();
        peer.attach_link();
        while (peer.skip_to<flow>()->link_credit.value_or(0) == 0) {}
        auto const consuming = get(opening);
        peer.deliver(0, data_message("x"));
        auto line = log.wait_for("rejected");
        peer.shut();
        return line;
    }

    recorded_log log;
    std::promise<client::receiver> accepted;
    client::container server{client::container_options{.log = log.sink()}};
    client::container user{client::container_options{.log = log.sink()}};
    client::listener listening;
    client::connection connection;
    client::receiver in;
};

TEST_F(Reasons, ARejectionWithoutAConditionKeepsItsDescriptionAndInfo)
{
    auto const out = open_link();
    EXPECT_EQ(heard_after_reject(out, {.description = "not JSON"}).to_string(),
              "amqp:internal-error: not JSON");
    auto const info = encoded(value{value_map{{symbol{"line"}, 7}}});
    EXPECT_EQ(heard_after_reject(out, {.info = info}).info.size(), info.size());
    EXPECT_TRUE(heard_after_reject(out, {}).empty());
}

TEST_F(Reasons, ARejectionInATransactionKeepsItsDescription)
{
    client_rig rig;
    auto const from = rig.receiver();
    while (rig.peer.skip_to<flow>()->link_credit == 0u) {}
    rig.peer.deliver(0, data_message("x"));
    auto beginning = in_background([&] { return rig.session.begin_transaction(); });
    rig.peer.grant(100, 0, 2048, 0, rig.peer.attach_link()->handle);
    rig.peer.skip_to<transfer>();
    bytes const id(1);
    rig.peer.settle(0, 0, encoded(delivery_state{declared{.txn_id = id}}));
    auto const transaction = get(beginning).value.value();
    transaction.reject(from.receive(20s), {.description = "not JSON"});
    EXPECT_THAT(text_of(rig.peer.skip_to<disposition>()->state.encoded), HasSubstr("not JSON"));
    rig.peer.shut();
}

TEST_F(Reasons, ARefusalWithoutAConditionLogsItsDescription)
{
    auto const refuse = [](auto const& request) { request.refuse({.description = "not today"}); };
    for (auto const& handlers : std::vector<client::server_handlers>{
             {.on_connection = refuse}, {.on_session = refuse}, {.on_link = refuse}})
        EXPECT_THAT(get(in_background([&] { connect(handlers).begin().open_sender("q"); })).what,
                    testing::Not(HasSubstr("amqp:internal-error")));
    EXPECT_THAT(log.wait_for("refuse()"), HasSubstr("does not send its reason \"not today\""));
}

TEST_F(Reasons, ACloseWithoutAConditionStaysGracefulAndLogsItsDescription)
{
    amqp_error const why{.description = "done"};
    auto const out = open_link();
    out.close(why);
    ASSERT_TRUE(eventually([&] { return in.error() != nullptr; }));
    EXPECT_TRUE(in.error()->error.empty());
    in.close(why);
    connection.begin().end(why);
    connection.close(why);
    listening.stop(why);
    for (auto const* const call : {"sender::close()", "receiver::close()", "session::end()",
                                   "connection::close()", "listener::stop()"})
        ASSERT_THAT(log.wait_for(call), HasSubstr("does not send its reason \"done\"")) << call;
}

TEST_F(Reasons, AConsumerLogsTheDescriptionOfARejection)
{
    EXPECT_THAT(rejection_line("another"), EndsWith("not JSON; the message is rejected"));
}

TEST_F(Reasons, AConsumerLogsThatBrokerJRedeliversARejectedMessage)
{
    EXPECT_THAT(rejection_line("Apache Qpid Broker-J Core"),
                HasSubstr("; the message is rejected, but this broker redelivers it until the "
                          "queue's maximumDeliveryAttempts"));
}

}  // namespace
}  // namespace sluice::test::reasons_test
