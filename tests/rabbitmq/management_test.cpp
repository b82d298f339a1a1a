#include "fake_broker.hpp"
#include "support/recorded_log.hpp"

#include <sluice/rabbitmq/management.hpp>
#include <sluice/rabbitmq/token_renewal.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/io_context.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <future>
#include <thread>

namespace sluice::rabbitmq::management_test {
namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;
using testing::AllOf;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

std::string text_of(error expected, std::function<void()> const& call)
{
    try {
        call();
    } catch (boost::system::system_error const& e) {
        EXPECT_EQ(e.code(), make_error_code(expected)) << e.what();
        return e.what();
    }
    return "no error";
}

struct RabbitMqManagement : testing::Test {
    /// Returns when the steps of the reconnect are complete.
    void reconnect()
    {
        auto const done = std::make_shared<std::promise<void>>();
        auto const last =
            connection.on_reconnect([done](client::reconnect_step const&) { done->set_value(); });
        broker.disconnect();
        ASSERT_EQ(done->get_future().wait_for(60s), std::future_status::ready)
            << testing::PrintToString(log.lines());
    }

    fake_broker broker;
    test::recorded_log log;
    client::container container{client::container_options{.log = log.sink()}};
    client::connection connection = container.connect(
        broker.url(), {.reconnect = client::reconnect_options{.initial_delay = 1ms}});
    management admin = management::open(connection);
};

TEST_F(RabbitMqManagement, RefusesOtherBrokers)
{
    fake_broker old{"3.13.7"};
    auto const other = container.connect(old.url());
    EXPECT_THAT(text_of(error::precondition_failed, [&] { management::open(other); }),
                HasSubstr("RabbitMQ 3.13.7"));
    EXPECT_THAT(text_of(error::precondition_failed,
                        [&] { token_renewal{other, [] { return access_token{}; }}; }),
                HasSubstr("needs RabbitMQ 4"));
}

TEST_F(RabbitMqManagement, ChecksARequestBeforeSendingIt)
{
    auto const fault = [](auto call) { return text_of(error::invalid_argument, call); };
    EXPECT_THAT(fault([&] { admin.declare_queue({}); }), HasSubstr("queue name is empty"));
    EXPECT_THAT(fault([&] { admin.delete_exchange(".."); }), HasSubstr("exchange name is '..'"));
    EXPECT_THAT(fault([&] { admin.bind({.source = "x"}); }), HasSubstr("to_queue or to_exchange"));
    exchange const with_uuid{.name = "x", .arguments = {{"id", uuid{}}}};
    EXPECT_THAT(fault([&] { admin.declare_exchange(with_uuid); }), HasSubstr("argument 'id'"));
    EXPECT_THAT(fault([&] { admin.set_token(""); }), HasSubstr("token is empty"));
    EXPECT_THAT(fault([&] {
                    admin.declare_queue({.name = "q",
                                         .type = queue_type::quorum,
                                         .arguments = {{"x-queue-type", "stream"}}});
                }),
                HasSubstr("x-queue-type"));
    EXPECT_THAT(fault([&] { admin.async_get_queue("", asio::use_future).get(); }),
                HasSubstr("queue name is empty"));
    EXPECT_THAT(broker.requests(), IsEmpty());
}

TEST_F(RabbitMqManagement, ReportsTheBrokersReasonAsPlainText)
{
    broker.plan("PUT /queues/q", "409");
    broker.plan("PUT /queues/q", "nonsense");
    EXPECT_THAT(text_of(error::precondition_failed, [&] { admin.declare_queue({.name = "q"}); }),
                HasSubstr("cannot declare the queue 'q': status 409; a reason\\n"));
    EXPECT_THAT(text_of(error::rejected,
                        [&] { admin.async_declare_queue({.name = "q"}, asio::use_future).get(); }),
                HasSubstr("a reason"));
    EXPECT_EQ(admin.async_purge_queue("q", asio::use_future).get(), 3u);
}

TEST_F(RabbitMqManagement, ACancelledCallCompletesOnItsHandlersExecutor)
{
    broker.plan("GET /queues/q", "");
    asio::io_context io;
    asio::cancellation_signal cancel;
    std::exception_ptr result;
    admin.async_get_queue("q", asio::bind_executor(io, asio::bind_cancellation_slot(
                                                           cancel.slot(), [&](std::exception_ptr e,
                                                                              queue_info const&) {
                                                               result = std::move(e);
                                                           })));
    broker.requests(1);
    cancel.emit(asio::cancellation_type::terminal);
    io.run();
    ASSERT_TRUE(result);
    EXPECT_THAT(text_of(error::operation_aborted, [&] { std::rethrow_exception(result); }),
                HasSubstr("inspect the queue 'q'"));
}

TEST_F(RabbitMqManagement, UntilStoppedBlocksACallUntilItsResultOrAStop)
{
    broker.plan("GET /queues/q", "");
    std::stop_source source;
    client::until_stopped const token{source.get_token()};
    std::jthread const stopper{[&] {
        broker.requests(1);
        source.request_stop();
    }};
    EXPECT_THAT(text_of(error::operation_aborted, [&] { admin.async_get_queue("q", token); }),
                HasSubstr("inspect the queue 'q'"));
    EXPECT_THAT(text_of(error::operation_aborted, [&] { admin.async_delete_exchange("x", token); }),
                HasSubstr("a stop was requested"));
    EXPECT_EQ(admin.async_purge_queue("q", client::until_stopped{}), 3u);
}

TEST_F(RabbitMqManagement, WorksAgainAfterATimeoutThatRevealsNoToken)
{
    broker.plan("PUT /auth/tokens hush", "");
    EXPECT_THAT(text_of(error::timed_out, [&] { admin.set_token("hush", 50ms); }),
                AllOf(HasSubstr("replace the token"), testing::Not(HasSubstr("hush"))));
    EXPECT_EQ(admin.async_delete_queue("q", asio::use_future).get(), 3u);
}

TEST_F(RabbitMqManagement, LimitsTheDeclarationsThatItKeeps)
{
    auto const limited = management::open(connection, {.declarations_max = 1});
    limited.declare_queue({.name = "a"});
    limited.declare_queue({.name = "a"});
    EXPECT_THAT(
        text_of(error::resource_limit_exceeded, [&] { limited.declare_queue({.name = "b"}); }),
        HasSubstr("declarations_max"));
    limited.delete_queue("a");
    limited.declare_queue({.name = "b"});
}

TEST_F(RabbitMqManagement, RestoresWhatWasNotDeletedInDependencyOrder)
{
    for (auto const* const name : {"kept", "deleted"}) {
        admin.declare_queue({.name = name, .exclusive = true});
        admin.declare_exchange({.name = "x"});
        admin.bind({.source = "x", .to_queue = name});
    }
    admin.bind({.source = "x", .to_queue = "kept", .key = "unbound"});
    admin.unbind({.source = "x", .to_queue = "kept", .key = "unbound"});
    admin.delete_queue("deleted");
    auto const forgetful = management::open(connection, {.restore_topology = false});
    forgetful.declare_exchange({.name = "once"});
    reconnect();
    EXPECT_THAT(broker.requests(),
                ElementsAre("PUT /exchanges/x", "PUT /queues/kept", "POST /bindings"));
}

TEST_F(RabbitMqManagement, RestorationOverlapsItsRequestsAndMayOutlastTheConnectionsTimeout)
{
    connection.close();  // The fake broker keeps only its latest connection.
    connection = container.connect(
        broker.url(),
        {.timeout = 3s, .reconnect = client::reconnect_options{.initial_delay = 1ms}});
    admin = management::open(connection, {.timeout = 60s});
    for (int i = 0; i < 200; ++i) admin.declare_exchange({.name = std::to_string(i)});
    broker.set_round_trip(450ms);  // 8 rounds take 3.6 s; one at a time they would take 90 s.
    reconnect();
    EXPECT_EQ(broker.requests().size(), 200u);
}

TEST_F(RabbitMqManagement, ARequestWithoutAReplyIsRepeatedWhenTheBrokerAnswersAgain)
{
    admin = management::open(connection, {.timeout = 2s});
    admin.declare_exchange({.name = "x"});
    broker.plan("PUT /exchanges/x", "");
    reconnect();
    EXPECT_THAT(broker.requests(),
                ElementsAre("PUT /exchanges/x", HasSubstr("GET /bindings"), "PUT /exchanges/x"));
}

TEST_F(RabbitMqManagement, ARefusalDuringRestorationIsLoggedAndSkipped)
{
    admin.declare_exchange({.name = "changed"});
    admin.declare_exchange({.name = "x"});
    broker.plan("PUT /exchanges/changed", "409");
    reconnect();
    EXPECT_THAT(broker.requests(), ElementsAre("PUT /exchanges/changed", "PUT /exchanges/x"));
    EXPECT_THAT(log.wait_for("after a reconnect"), HasSubstr("exchange 'changed'"));
}

TEST_F(RabbitMqManagement, AnAutoDeleteQueueIsForgottenWithItsLastReceiver)
{
    for (auto const* const name : {"a b", "unread"}) {
        admin.declare_queue({.name = name, .exclusive = true, .auto_delete = true});
        admin.bind({.source = "amq.fanout", .to_queue = name});
    }
    admin.declare_queue({.name = "lasting", .exclusive = true});
    connection.open_receiver("/queues/lasting").close();
    auto const last = connection.begin().open_receiver("a b");
    connection.open_receiver("/queues/a%20b").close();
    reconnect();
    EXPECT_THAT(broker.requests(), testing::Contains("PUT /queues/a%20b"));
    last.close();
    reconnect();
    EXPECT_THAT(broker.requests(),
                ElementsAre("PUT /queues/unread", "PUT /queues/lasting", "POST /bindings"));
}

TEST_F(RabbitMqManagement, AnAutoDeleteQueueIsRestoredForAReceiverThatHasReplacedItsLastOne)
{
    admin.declare_queue({.name = "shared", .exclusive = true, .auto_delete = true});
    admin.bind({.source = "amq.fanout", .to_queue = "shared"});
    connection.open_receiver("/queues/shared").close();
    auto const next = connection.open_receiver("/queues/shared");
    reconnect();
    EXPECT_THAT(broker.requests(), testing::IsSupersetOf({"PUT /queues/shared", "POST /bindings"}));
    next.close();
    reconnect();
    EXPECT_THAT(broker.requests(), testing::Not(testing::Contains("PUT /queues/shared")));
}

TEST_F(RabbitMqManagement, AnAutoDeleteQueueIsRestoredForAReceiverThatIsReplacedDuringTheOutage)
{
    std::promise<void> replaced;
    client::receiver from;
    std::future<client::receiver> next;
    auto const replace = [&](client::failed_attempt const&) {
        from = {};
        next = connection.async_open_receiver("/queues/mine", asio::use_future);
        replaced.set_value();
        return 1ms;
    };
    connection.close();
    connection = container.connect(broker.url(),
                                   {.reconnect = client::reconnect_options{.policy = replace}});
    admin = management::open(connection);
    admin.declare_queue({.name = "mine", .exclusive = true, .auto_delete = true});
    from = connection.open_receiver("/queues/mine");
    reconnect();
    replaced.get_future().wait();
    EXPECT_TRUE(next.get());
    EXPECT_THAT(broker.requests(), testing::Contains("PUT /queues/mine"));
    connection.close();
}

TEST_F(RabbitMqManagement, RestorationIsRepeatedIfAnEndOfABindingHasJustGone)
{
    admin.declare_exchange({.name = "x", .auto_delete = true});
    admin.declare_queue({.name = "mine", .exclusive = true});
    admin.bind({.source = "x", .to_queue = "mine"});
    std::vector<std::string> const pass{"PUT /exchanges/x", "PUT /queues/mine", "POST /bindings"};
    for (auto const refusals : {1U, 3U}) {
        std::vector<std::string> expected;
        for (auto i = 0U; i < refusals; ++i) broker.plan("POST /bindings", "400");
        for (auto i = 0U; i < std::min(refusals + 1, 3U); ++i)
            expected.insert(expected.end(), pass.begin(), pass.end());
        reconnect();
        EXPECT_EQ(broker.requests(), expected);
        // Another thread writes the log, in order.
        auto const last_line = std::to_string(refusals) + " refusals done";
        connection.default_session().log(client::log_level::error, "test", last_line);
        ASSERT_EQ(log.wait_for(last_line), last_line);
        EXPECT_THAT(log.lines(),
                    testing::Contains(HasSubstr("cannot bind")).Times(refusals == 3 ? 1 : 0));
    }
}

TEST_F(RabbitMqManagement, ALockedExclusiveQueueIsDeclaredAtTheNextAttempt)
{
    admin.declare_queue({.name = "mine", .exclusive = true});
    broker.plan("PUT /queues/mine", "400");
    reconnect();
    EXPECT_THAT(broker.requests(), ElementsAre("PUT /queues/mine", "PUT /queues/mine"));
}

TEST_F(RabbitMqManagement, AQueueThatDoesNotRespondDelaysRestorationOnce)
{
    for (auto const* const name : {"down", "also-down"}) {
        admin.declare_queue({.name = name});
        broker.plan(std::string{"GET /queues/"} + name, "");
    }
    admin.declare_queue({.name = "mine", .exclusive = true});
    reconnect();
    EXPECT_THAT(broker.requests(), AllOf(testing::Contains("PUT /queues/mine"),
                                         testing::Each(testing::Not(HasSubstr("also-down")))));
}

TEST_F(RabbitMqManagement, TokenRenewalOutlastsAFailingProviderAndAReconnect)
{
    token_renewal const renewal{connection, [calls = 0]() mutable {
                                    if (++calls == 1)
                                        throw std::runtime_error{"provider is down"};
                                    return access_token{"t", calls == 2 ? 0ms : 1s};
                                }};
    EXPECT_THAT(log.wait_for("provider is down"), HasSubstr("token renewal"));
    EXPECT_THAT(log.wait_for("expired token"), HasSubstr("expires_in"));
    auto const renewed =
        AllOf(testing::SizeIs(testing::Ge(2u)), testing::Each("PUT /auth/tokens t"));
    EXPECT_THAT(broker.requests(2), renewed);
    reconnect();
    EXPECT_THAT(broker.requests(2), renewed);
}

TEST_F(RabbitMqManagement, TokenRenewalEndsWithItsHandle)
{
    auto released = std::make_unique<std::promise<void>>();  // makes the provider move-only
    auto const gone = released->get_future();
    {
        token_renewal const renewal{
            connection, [held = std::move(released)] { return access_token{"t", 24h}; }};
        broker.requests(1);
    }
    EXPECT_EQ(gone.wait_for(60s), std::future_status::ready);  // a broken promise
}

TEST_F(RabbitMqManagement, AHandlerMayWaitForAFuture)
{
    auto const purge = [&] { return admin.async_purge_queue("q", asio::use_future).get(); };
    EXPECT_EQ(asio::post(admin.get_executor(), asio::use_future(purge)).get(), 3u);
}

TEST(RabbitMqOnABlockedLoop, CallsRestorationAndTokenRenewalGoOn)
{
    fake_broker broker;
    asio::io_context never_run;
    client::container container{{.handler_executor = never_run.get_executor()}};
    auto const connection = container.connect(
        broker.url(), {.reconnect = client::reconnect_options{.initial_delay = 1ms}});
    auto const admin = management::open(connection);
    admin.declare_exchange({.name = "x"});
    EXPECT_THAT(broker.requests(1), ElementsAre("PUT /exchanges/x"));
    broker.disconnect();
    EXPECT_THAT(broker.requests(1), ElementsAre("PUT /exchanges/x"));
    EXPECT_EQ(admin.purge_queue("q"), 3u);
    token_renewal const renewal{connection, [] { return access_token{"t", 1s}; }};
    EXPECT_THAT(broker.requests(4), testing::Contains("PUT /auth/tokens t").Times(testing::Ge(2)));
    connection.close();
}

TEST_F(RabbitMqManagement, ClosingWaitsForTheTokenProviderAndStartsNoOther)
{
    std::promise<void> entered;
    std::atomic<int> started = 0, finished = 0;
    token_renewal const renewal{connection, [&] {
                                    if (++started == 1)
                                        entered.set_value();
                                    std::this_thread::sleep_for(200ms);
                                    ++finished;
                                    return access_token{"t", 1ms};
                                }};
    entered.get_future().wait();
    connection.close();
    auto const at_close = finished.load();
    EXPECT_EQ(started, at_close);
    std::this_thread::sleep_for(300ms);
    EXPECT_EQ(started, at_close);
}

TEST_F(RabbitMqManagement, EveryCallCompletesOnceWhenTheContainerIsDestroyed)
{
    constexpr int rounds = 20;
    std::atomic<int> completed = 0;
    auto const count = [&](std::exception_ptr const&, auto&&...) { ++completed; };
    std::optional<client::container> brief{std::in_place};
    auto const on = brief->connect(broker.url());
    auto const doomed = management::open(on);
    broker.set_round_trip(1h);
    auto future = doomed.async_get_queue("q", asio::use_future);
    auto blocked = std::async(std::launch::async, [&] { doomed.get_queue("q"); });
    binding const b{.source = "x", .to_queue = "q"};
    for (int i = 0; i < rounds; ++i) {
        doomed.async_declare_queue({.name = "q"}, count);
        doomed.async_get_queue("q", count);
        doomed.async_purge_queue("q", count);
        doomed.async_delete_queue("q", count);
        doomed.async_declare_exchange({.name = "x"}, count);
        doomed.async_delete_exchange("x", count);
        doomed.async_bind(b, count);
        doomed.async_unbind(b, count);
        doomed.async_set_token("t", count);
        management::async_open(on, count);
    }
    brief.reset();
    EXPECT_EQ(completed, 10 * rounds);
    EXPECT_THROW(future.get(), boost::system::system_error);
    EXPECT_THROW(blocked.get(), boost::system::system_error);
    EXPECT_THROW(doomed.get_queue("q"), boost::system::system_error);
    EXPECT_THROW(doomed.async_get_queue("q", asio::use_future).get(), boost::system::system_error);
}

}  // namespace
}  // namespace sluice::rabbitmq::management_test
