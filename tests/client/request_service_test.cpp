// Request-reply in a service that runs for long: restarts, stalls, outages and ends.
#include "support/node_rig.hpp"

#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>

#include <boost/asio/use_future.hpp>
#include <gmock/gmock.h>

#include <future>
#include <thread>

namespace sluice::test::request_service_test {
namespace {

using namespace std::chrono_literals;
using client::requester;
using client::responder;
using testing::HasSubstr;
using testing::Not;

message echo(message const& m) { return message{m.body_text().value()}; }

std::string timeout_of(requester const& service)
{
    auto const result = get(in_background([&] { return service.request(message{"x"}, 1ms); }));
    EXPECT_EQ(result.code, error::timed_out);
    return result.what;
}

/// The cause that ended() and error() agree on.
client::failure end_of(responder const& serving)
{
    auto const why = serving.ended().next(20s).value();
    EXPECT_EQ(serving.error(), why);
    return *why;
}

struct RequestService : testing::Test, node_rig {
    RequestService() { EXPECT_FALSE(broker.declare("q")); }
    ~RequestService() override { container.reset(); }

    client::connection reconnecting() const
    {
        client::connection_options options;
        options.reconnect.emplace();
        return container->connect(url, options);
    }
    /// A responder that is inside its handler until `resume` is set.
    responder stalled(client::responder_options const& options)
    {
        return responder::open(
            connection.begin(), "q",
            [this](message const& m) {
                ++handled;
                resumed.wait_for(20s);
                return echo(m);
            },
            options);
    }
    void stall()
    {
        fill("q", 1);
        EXPECT_TRUE(eventually([&] { return handled == 1; }));
    }
    /// One request stalls the handler. Of the two behind it, the second expires outside the inbox.
    int handled_after_a_stall(bool skip_expired)
    {
        client::responder_options options;
        if (!skip_expired)
            options.skip_expired = false;
        options.receiver.inbox_max = 1;
        auto const serving = stalled(options);
        stall();
        message m{"x"};
        for (auto const ttl : {600'000U, 1'000U}) {
            m.header.ttl = ttl;
            EXPECT_FALSE(broker.put("q", m));
        }
        EXPECT_TRUE(eventually([&] { return connection.counters().received.messages == 2; }));
        connection.begin().end();  // The third has arrived too.
        std::this_thread::sleep_for(1'050ms);
        resume.set_value();
        EXPECT_TRUE(eventually([&] { return length("q") == 0; }));
        return handled;
    }

    std::atomic<int> handled{0};
    std::promise<void> resume;
    std::future<void> resumed = resume.get_future();
};

TEST_F(RequestService, ARestartedRequesterDoesNotTakeTheReplyToItsPredecessor)
{
    client::requester_options options{.reply_to = "replies"};
    options.receiver.name = "fixed";
    {
        client::container earlier;
        auto const service = requester::open(earlier.connect(url).default_session(), "q", options);
        service.async_request(message{"earlier"}, [](client::error_code, message const&) {});
        ASSERT_TRUE(eventually([&] { return length("q") == 1; }));
    }
    auto const service = requester::open(session, "q", options);
    auto reply = service.async_request(message{"later"}, boost::asio::use_future);
    auto const serving = responder::open(session, "q", echo);
    EXPECT_EQ(reply.get().body_text(), "later");
    EXPECT_EQ(service.counters().unrelated, 1U);
}

TEST_F(RequestService, ARequestHasNoFieldOfAnEarlierOne)
{
    auto const service = requester::open(session, "q");
    auto const requests = session.open_receiver("q");
    auto const as_sent = [&](message const& m) {
        service.async_request(m, [](client::error_code, message const&) {});
        auto const request = requests.receive(20s);
        request.accept();
        return request.message();
    };
    message marked{"x"};
    marked.message_annotations[symbol{"x-opt-mine"}] = 1;
    marked.properties.correlation_id = "mine";
    auto const first = as_sent(message{"x"});
    auto const second = as_sent(marked);
    auto const third = as_sent(message{"x"});
    EXPECT_TRUE(second.message_annotations.contains("x-opt-jms-reply-to"));
    EXPECT_EQ(second.properties.correlation_id, value{"mine"});
    EXPECT_EQ(third.message_annotations, first.message_annotations);
    EXPECT_EQ(third.properties.correlation_id, third.properties.message_id);
    EXPECT_NE(third.properties.message_id, first.properties.message_id);
    EXPECT_EQ(third.properties.reply_to, service.reply_address());
}

TEST_F(RequestService, LargeBodiesOfEachKindArriveInBothDirections)
{
    auto const serving = responder::open(session, "q", [](message const& m) {
        message reply;
        reply.body = m.body;
        return reply;
    });
    auto const service = requester::open(session, "q");
    for (std::size_t const size : {4'096U, 4'097U, 300'000U}) {
        bytes const data(size, std::byte{7});
        for (auto const& m : {message{data}, message{value{data}}, message{std::string(size, 'x')}})
            EXPECT_TRUE(service.request(m, 20s).body == m.body) << size;
    }
}

TEST_F(RequestService, GeneratedIdsStartWithTheNameOfTheReplyLink)
{
    client::requester_options options{.reply_to = "replies"};
    options.receiver.name = "web1";
    auto const service = requester::open(session, "q", options);
    service.async_request(message{"x"}, [](client::error_code, message const&) {});
    auto const request = session.open_receiver("q").receive(20s);
    EXPECT_THAT(std::string{as_text(request.view().properties.correlation_id).value()},
                testing::StartsWith("web1-"));
}

TEST_F(RequestService, AStalledResponderWithAPrefetchOfOneLeavesRequestsToAnother)
{
    client::responder_options options;
    options.receiver.credit_window = 1;
    auto const busy = stalled(options);
    stall();
    auto const idle = responder::open(session, "q", echo, options);
    auto const service = requester::open(session, "q");
    for (auto i = 0; i < 20; ++i) service.request(message{"x"});
    EXPECT_EQ(idle.served(), 20U);
    resume.set_value();
}

TEST_F(RequestService, SkipsAnExpiredRequestIfAsked)
{
    EXPECT_EQ(handled_after_a_stall(true), 2);
    EXPECT_THAT(log.wait_for("has expired"), HasSubstr("skip_expired"));
}

TEST_F(RequestService, ServesAnExpiredRequestByDefault)
{
    EXPECT_EQ(handled_after_a_stall(false), 3);
}

TEST_F(RequestService, AResponderReportsThatItsQueueWasDeleted)
{
    auto const serving = responder::open(reconnecting().default_session(), "q", echo);
    EXPECT_EQ(serving.error(), nullptr);
    ASSERT_FALSE(broker.remove("q"));
    EXPECT_EQ(end_of(serving).error.condition, condition::resource_deleted);
    serving.close();
    EXPECT_EQ(end_of(serving).error.condition, condition::resource_deleted);
}

TEST_F(RequestService, AResponderReportsTheEndOfItsOwnReplyLink)
{
    auto const replies = session.open_sender("replies");
    auto const serving = responder::open(session, "q", echo, {.replies = replies});
    ASSERT_FALSE(broker.remove("replies"));
    ASSERT_TRUE(eventually([&] { return replies.error() != nullptr; }));
    message m{"x"};
    m.properties.reply_to = "replies";
    ASSERT_FALSE(broker.put("q", m));
    EXPECT_EQ(end_of(serving).text, replies.error()->text);
}

TEST_F(RequestService, AResponderEndsOnlyAfterItsHandlerHasReturned)
{
    auto const serving = stalled({});
    stall();
    broker.drop_connections();
    EXPECT_TRUE(eventually([&] { return serving.error() != nullptr; }));
    EXPECT_FALSE(serving.ended().next(20ms));
    resume.set_value();
    EXPECT_EQ(end_of(serving).code, error::connection_lost);
}

TEST_F(RequestService, AResponderReportsEachEndByThisSide)
{
    auto const stopped = responder::open(session, "q", echo);
    stopped.stop();
    EXPECT_EQ(end_of(stopped).code, error::closed_locally);
    auto const of_dropped = responder::open(session, "q", echo).ended();
    EXPECT_EQ(of_dropped.next(20s).value()->code, error::closed_locally);
    auto const closed = responder::open(session, "q", echo);
    connection.close();
    EXPECT_EQ(end_of(closed).code, error::closed_locally);
}

TEST_F(RequestService, ATimeoutNamesTheLostConnection)
{
    auto const line = reconnecting();
    auto const changes = line.state_changes();
    auto const temporary = requester::open(line.default_session(), "q");
    auto const fixed = requester::open(line.default_session(), "q", {.reply_to = "replies"});
    broker.stop_now();
    while (changes.next(20s).value().state != client::connection_state::recovering) {}
    for (auto const& service : {temporary, fixed})
        EXPECT_THAT(timeout_of(service),
                    testing::AllOf(HasSubstr("connection was lost"), Not(HasSubstr("responder"))));
}

// A server can reply on the link itself, so the open must not fail.
TEST(RequesterWithoutReplyAddress, WorksAndNamesThatAtATimeout)
{
    client_rig rig{{.next_outgoing_id = transfer_id{0}, .next_delivery_id = delivery_number{0}},
                   {.audit = client::audit_mode::off}};
    auto opening = requester::async_open(rig.session, "q", {}, boost::asio::use_future);
    auto const replies = rig.peer.attach_link()->handle;
    rig.peer.grant(10, 0, 2048, 0, rig.peer.attach_link()->handle);
    auto const service = get(opening);
    ASSERT_EQ(service.reply_address(), "");
    message m{"x"};
    m.properties.correlation_id = "own";
    auto reply = service.async_request(m, boost::asio::use_future);
    rig.peer.skip_to<transfer>();
    rig.peer.deliver(0, encoded(m), false, replies);
    EXPECT_EQ(get(reply).body_text(), "x");
    EXPECT_THAT(timeout_of(service), HasSubstr("gave the reply link no address"));
}

}  // namespace
}  // namespace sluice::test::request_service_test
