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
using testing::Not;

amqp_error unreadable() { return {.condition = "amqp:decode-error", .description = "bad \xff"}; }
constexpr char unreadable_as_sent[] = "amqp:decode-error: bad ?";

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
        auto out = connection.open_sender("q", any_outcome());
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

TEST_F(Reasons, ARejectionMayQuoteBytesThatAreNotUtf8)
{
    EXPECT_EQ(heard_after_reject(open_link(), unreadable()).to_string(), unreadable_as_sent);
}

TEST_F(Reasons, ARefusalMayQuoteBytesThatAreNotUtf8)
{
    auto const refuse = [](auto const& request) { request.refuse(unreadable()); };
    for (auto const& handlers : std::vector<client::server_handlers>{
             {.on_connection = refuse}, {.on_session = refuse}, {.on_link = refuse}})
        EXPECT_THAT(get(in_background([&] { connect(handlers).begin().open_sender("q"); })).what,
                    HasSubstr(unreadable_as_sent));
}

TEST_F(Reasons, ACloseMayQuoteBytesThatAreNotUtf8)
{
    using close = std::function<void(client::sender const&)>;
    for (auto const& end : std::vector<close>{[&](auto const& out) { out.close(unreadable()); },
                                              [&](auto const&) { in.close(unreadable()); },
                                              [&](auto const&) { connection.close(unreadable()); },
                                              [&](auto const&) { listening.stop(unreadable()); }}) {
        accepted = {};
        auto const out = open_link();
        end(out);
        EXPECT_TRUE(eventually([&] {
            return std::ranges::any_of(std::array{in.error(), out.error()}, [](auto const& why) {
                return why && why->error.to_string() == unreadable_as_sent;
            });
        }));
    }
    client_rig rig;
    auto const ending = in_background([&] { rig.session.end(unreadable()); });
    auto const heard = rig.peer.skip_to<sluice::end>();
    EXPECT_EQ(amqp_error::from(heard->error).to_string(), unreadable_as_sent);
    rig.peer.shut();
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
    transaction.reject(from.receive(20s), {.description = "not JSON: \xff"});
    EXPECT_THAT(text_of(rig.peer.skip_to<disposition>()->state.encoded), HasSubstr("not JSON: ?"));
    rig.peer.shut();
}

TEST_F(Reasons, ARefusalWithoutAConditionLogsItsDescription)
{
    auto const refuse = [](auto const& request) { request.refuse({.description = "not today"}); };
    for (auto const& handlers : std::vector<client::server_handlers>{
             {.on_connection = refuse}, {.on_session = refuse}, {.on_link = refuse}})
        EXPECT_THAT(get(in_background([&] { connect(handlers).begin().open_sender("q"); })).what,
                    Not(HasSubstr("amqp:internal-error")));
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

ended<bool> open_answered_without_terminus(role ours, client::milliseconds timeout)
{
    auto const sends = ours == role::sender;
    client_rig rig;
    client::sender_options to;
    client::receiver_options from;
    to.timeout = from.timeout = timeout;
    auto opening = in_background([&] {
        sends ? void(rig.session.open_sender("q", to)) : void(rig.session.open_receiver("q", from));
    });
    auto answer = rig.peer.skip_to<attach>();
    answer.value.role = sends ? role::receiver : role::sender;
    answer.value.initial_delivery_count.emplace();
    (sends ? answer.value.target : answer.value.source) = {};
    rig.peer.send(answer.value);
    return get(opening);
}

TEST_F(Reasons, AnAttachWithoutATerminusOrADetachIsNotCalledUnanswered)
{
    for (auto const ours : {role::sender, role::receiver}) {
        auto result = open_answered_without_terminus(ours, 500ms);
        if (result.what.starts_with("no answer"))  // as on a busy machine
            result = open_answered_without_terminus(ours, 5s);
        EXPECT_EQ(result.code, error::timed_out);
        EXPECT_THAT(result.what,
                    HasSubstr(ours == role::sender ? "without a target and did not detach"
                                                   : "without a source and did not detach"));
        EXPECT_THAT(result.what, Not(HasSubstr("more time")));
    }
}

TEST_F(Reasons, AnOrderlyEndByThePeerDoesNotReferToACondition)
{
    auto const check = [](auto const& frame, error code) {
        client_rig rig;
        auto const out = rig.sender();
        rig.peer.send(frame);
        ASSERT_TRUE(eventually([&] { return out.error() != nullptr; }));
        auto const result = get(in_background([&] { out.send("x"); }));
        EXPECT_EQ(result.code, code);
        EXPECT_THAT(result.what, HasSubstr(" by the peer without an error ["));
    };
    check(detach{.closed = true}, error::link_detached_by_peer);
    check(sluice::end{}, error::session_ended_by_peer);
    check(sluice::close{}, error::connection_closed_by_peer);
}

// The frames are those of Broker-J 10.1 when a transfer crosses the detach of a deleted queue.
TEST_F(Reasons, LinksThatEndBecauseOfAnotherNameTheFirstCause)
{
    amqp_error const deleted{.condition = condition::resource_deleted};
    amqp_error const errant{.condition = condition::errant_link};
    for (auto const arrives_at_once : {true, false}) {
        client_rig rig;
        auto const out = rig.sender();
        auto const healthy = rig.receiver();
        auto frames = scripted_peer::encoded(
            detach{.handle = handle{0}, .closed = true, .error = deleted.view()});
        auto const add = [&](auto const& frame) {
            std::ranges::copy(scripted_peer::encoded(frame), std::back_inserter(frames));
        };
        add(detach{.handle = handle{1}, .closed = true, .error = errant.view()});
        if (!arrives_at_once) {
            rig.peer.send_octets(std::exchange(frames, {}));
            ASSERT_TRUE(eventually([&] { return healthy.error() != nullptr; }));
        }
        add(sluice::end{.error = errant.view()});
        rig.peer.send_octets(frames);
        ASSERT_TRUE(
            eventually([&] { return out.error() && healthy.error() && rig.session.error(); }));
        for (auto const& why : {out.error(), healthy.error(), rig.session.error()})
            EXPECT_THAT(
                why->text,
                testing::StartsWith("sender to 'q' detached by the peer: amqp:resource-deleted"));
        EXPECT_EQ(healthy.error()->error.condition, errant.condition);
    }
}

TEST_F(Reasons, ABrokersLimitComesWithItsRemedy)
{
    auto const advice_for = [](amqp_error const& why) {
        client_rig rig;
        rig.peer.send(sluice::close{.error = why.view()});
        EXPECT_TRUE(eventually([&] { return rig.connection.error() != nullptr; }));
        return rig.connection.error() ? rig.connection.error()->text : "";
    };
    EXPECT_THAT(advice_for({.condition = condition::connection_forced,
                            .description = "Requested idle timeout of 750 is too low. The minimum "
                                           "supported timeout is1000"}),
                HasSubstr("idle_timeout to at least 2 s"));
    EXPECT_THAT(advice_for({.condition = condition::decode_error,
                            .description = "failed to parse message: "
                                           "{too_many_message_sections,10000,{position,90000}}"}),
                HasSubstr("64 KiB"));
}

}  // namespace
}  // namespace sluice::test::reasons_test
