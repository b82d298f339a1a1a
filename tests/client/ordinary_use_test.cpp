// Everyday use with default options: no message is lost, nothing spins, nothing is ignored.
#include "support/client_rig.hpp"
#include "support/eventually.hpp"
#include "support/recorded_log.hpp"

#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>
#include <sluice/client/source_filters.hpp>
#include <sluice/node/node.hpp>

#include <boost/asio/use_future.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <csignal>

namespace sluice::test::ordinary_use_test {
namespace {

using namespace std::chrono_literals;
using boost::asio::use_future;
using testing::HasSubstr;

void expect_error(error code, char const* text, std::function<void()> call)
{
    auto const result = get(call_in_background(std::move(call)));
    EXPECT_EQ(result.code, make_error_code(code)) << result.what;
    EXPECT_THAT(result.what, HasSubstr(text));
}

struct OrdinaryUse : testing::Test {
    node::node broker;
    std::string url = "amqp://127.0.0.1:" + std::to_string(broker.listen("127.0.0.1", 0).value());
    recorded_log log;
    client::container container{client::container_options{.log = log.sink()}};
    client::connection connection = container.connect(url, strict());
    client::session session = connection.default_session();
    client::sender to = connection.open_sender(client::queue_address("q"));
};

TEST_F(OrdinaryUse, AnAcceptSurvivesAnExitWithoutClose)
{
    for (int run = 0; run < 40; ++run) {
        to.send("x").or_throw();
        {
            client::container exiting;
            exiting.connect(url).open_receiver("q").receive(10s).accept();
        }
        ASSERT_EQ(broker.read("q")->length, 0u) << "run " << run;
    }
}

TEST_F(OrdinaryUse, AHandlerOnATemporaryReceiverIsCalled)
{
    auto const got = std::make_shared<std::promise<std::string>>();
    auto text = got->get_future();
    session.open_receiver("q").on_message([got](client::delivery const& d) {
        d.accept();
        got->set_value(d.message().body_text().value());
    });
    to.send("x").or_throw();
    EXPECT_EQ(get(text), "x");
}

TEST_F(OrdinaryUse, AHandlerThatThrowsGetsTheMessageAgainAfterABackoff)
{
    auto const done = std::make_shared<std::promise<void>>();
    auto finished = done->get_future();
    auto const begin = std::chrono::steady_clock::now();
    auto const from = session.open_receiver("q");
    from.on_message([done, calls = 0](client::delivery const& d) mutable {
        EXPECT_EQ(d.message().header.prior_deliveries(), 0u);
        if (++calls <= 5)
            throw std::runtime_error{"bad \x1b[31m json"};
        d.accept();
        done->set_value();
    });
    to.send("x").or_throw();
    get(finished);
    EXPECT_GE(std::chrono::steady_clock::now() - begin, 300ms);  // 10 + 20 + 40 + 80 + 160
    EXPECT_THAT(log.wait_for("the handler threw"),
                testing::AllOf(HasSubstr("json"), testing::Not(HasSubstr("\x1b"))));
}

void fail_to_process(client::delivery const&) { throw std::runtime_error{"bad"}; }

TEST_F(OrdinaryUse, AnExceptionInAReceiveLoopCostsNoDeliveryAttempt)
{
    to.send("x");
    auto const from = session.open_receiver("q");
    for (int i = 0; i < 3; ++i)
        EXPECT_THROW(fail_to_process(from.receive(10s)), std::runtime_error);
    auto const again = from.receive_unless_empty();
    ASSERT_TRUE(again);
    EXPECT_EQ(again.message().body_text(), "x");
    EXPECT_EQ(from.counters().messages, 1u);
    again.accept();
    EXPECT_TRUE(eventually([&] { return broker.read("q")->length == 0; }));
}

TEST_F(OrdinaryUse, AnExceptionThatEndsTheReceiverCostsNoDeliveryAttempt)
{
    to.send("x");
    for (int i = 0; i < 3; ++i) {
        auto const from = session.open_receiver("q");
        EXPECT_THROW(fail_to_process(from.receive(10s)), std::runtime_error);
        i == 0 ? from.close() : from.stop();
    }
    EXPECT_EQ(session.open_receiver("q").receive(10s).message().header.prior_deliveries(), 0u);
}

TEST_F(OrdinaryUse, AnExceptionReturnsAStreamedMessageAsFailed)
{
    to.send("x");
    client::receiver_options streamed;
    streamed.streamed = true;
    auto const from = session.open_receiver("q", streamed);
    EXPECT_THROW(fail_to_process(from.receive(10s)), std::runtime_error);
    ASSERT_TRUE(eventually([&] { return from.counters().messages == 2; }));
    from.close();
    EXPECT_EQ(session.open_receiver("q").receive(10s).message().header.delivery_count, 1u);
}

TEST_F(OrdinaryUse, EverySendRefusesAForbiddenMessage)
{
    message bad{"x"};
    bad.properties.subject = "caf\xe9";
    constexpr auto invalid = error::invalid_argument;
    expect_error(invalid, "UTF-8", [&] { to.send("caf\xe9"); });
    expect_error(invalid, "UTF-8", [&] { to.try_send("caf\xe9"); });
    expect_error(invalid, "subject", [&] { to.send(bad); });
    expect_error(invalid, "subject", [&] { to.try_send(bad); });
    expect_error(invalid, "", [&] { to.async_send(bad, use_future).get(); });
    expect_error(invalid, "", [&] { to.async_try_send(bad, {}, use_future).get(); });
    expect_error(invalid, "subject", [&] { client::requester::open(session, "q").request(bad); });
    EXPECT_EQ(broker.read("q")->length, 0u);
    EXPECT_TRUE(to.send("fine").accepted());
}

TEST_F(OrdinaryUse, ARefusedAsynchronousSendRollsItsTransactionBack)
{
    auto const tx = session.begin_transaction();
    to.send("first", tx.posting()).or_throw();
    std::ignore = to.async_send("caf\xe9", tx.posting(), use_future);
    expect_error(error::transaction_rolled_back, "UTF-8", [&] { tx.commit(); });
    EXPECT_EQ(broker.read("q")->ready, 0u);
}

TEST_F(OrdinaryUse, RequireAcceptedTurnsARejectionIntoAnError)
{
    ASSERT_FALSE(broker.declare("one", {.length_max = 1}));
    client::sender_options options;
    options.require_accepted = true;
    auto const checked = session.open_sender("one", options);
    checked.send("1");
    expect_error(error::rejected, "resource-limit-exceeded", [&] { checked.send("2"); });
    EXPECT_EQ(checked.outstanding(), 0u);
}

TEST_F(OrdinaryUse, ADurableSenderMarksEveryMessageAndKeepsItsHeader)
{
    client::sender_options options;
    options.durable = true;
    auto const durable = session.open_sender("q", options);
    auto const from = session.open_receiver("q");
    message m{"x"};
    m.header.priority = 7;
    durable.send(m).or_throw();
    durable.send("text").or_throw();
    durable.send(client::encoded_message{data_message("raw")}).or_throw();
    for (std::string const body : {"x", "text", "raw"}) {
        auto const d = from.receive(10s);
        d.accept();
        EXPECT_TRUE(d.message().header.is_durable());
        EXPECT_EQ(d.message().body_text(), body);
        EXPECT_EQ(d.message().header.effective_priority(), body == "x" ? 7 : 4);
    }
    expect_error(error::invalid_argument, "durable",
                 [&] { durable.stream({.message_format = 1}); });
}

TEST_F(OrdinaryUse, TextAsDataChangesOnlyAStringBody)
{
    client::sender_options options;
    options.text_as_data = true;
    options.durable = false;
    auto const as_data = session.open_sender("q", options);
    auto const from = session.open_receiver("q");
    auto const sent = [&](message const& m) {
        as_data.send(m).or_throw();
        auto const d = from.receive(10s);
        d.accept();
        return d.message();
    };
    message m{"tea"};
    m.properties.subject = "order";
    m.footer[symbol{"x-opt-sum"}] = 1;
    auto expected = m;
    expected.body = data_body{{octets("tea")}};
    EXPECT_EQ(sent(m), expected);
    EXPECT_EQ(sent(message{value{5}}), message{value{5}});
    expect_error(error::invalid_argument, "text_as_data", [&] { as_data.stream(); });
    expect_error(error::invalid_argument, "text_as_data",
                 [&] { as_data.send("x", {.message_format = 1}); });
}

TEST_F(OrdinaryUse, OptionsTakeAValueMapAndAnOutcomePrints)
{
    auto options = strict();
    options.properties = value_map{{"product", "shop"}};
    auto const from = container.connect(url, options).open_receiver("q");
    EXPECT_EQ(testing::PrintToString(to.send("x")), "accepted");
    from.receive(10s).modify({.message_annotations = value_map{{"x-opt-reason", "late"}}});
    EXPECT_EQ(from.receive(10s).message().message_annotations.at("x-opt-reason"), value{"late"});
}

TEST_F(OrdinaryUse, ARequestMayHaveItsOwnIds)
{
    auto const serving = client::responder::open(
        session, "echo", [](message const& m) { return message{*m.body_text()}; });
    auto const service = client::requester::open(session, "echo");
    message m{"x"};
    m.properties.message_id = 42;
    EXPECT_EQ(service.request(m, 10s).body_text(), "x");
    m.properties.correlation_id = "mine";
    EXPECT_EQ(service.request(m, 10s).properties.correlation_id, value{"mine"});
    EXPECT_EQ(service.request(m, 10s).body_text(), "x");
}

TEST_F(OrdinaryUse, AStalledReceiverNamesTheOneThatFillsTheWindow)
{
    auto const narrow = connection.begin({.incoming_window = 4, .buffered_bytes_max = 1});
    auto const fill = session.open_sender("big");
    for (int i = 0; i < 6; ++i) fill.send(message{bytes(600'000)}).or_throw();
    auto const unread = narrow.open_receiver("big");
    auto const waiting = narrow.open_receiver("q");
    expect_error(error::timed_out, "window is closed by unread messages from 'big'",
                 [&] { waiting.receive(2s); });
    waiting.on_message([](client::delivery const&) {});
    EXPECT_THAT(log.wait_for("'q' is stalled"), HasSubstr("'big'"));
}

TEST_F(OrdinaryUse, ADurableSubscriptionNeedsAFixedContainerId)
{
    auto const options = client::subscribe({.name = "audit", .durable = true});
    recorded_log quiet;
    client::container{client::container_options{.id = "fixed", .log = quiet.sink()}}
        .connect(url)
        .open_receiver("news", options);
    EXPECT_THAT(quiet.lines(), testing::IsEmpty());
    expect_error(error::precondition_failed, "container_options::id",
                 [&] { session.open_receiver("news", options); });
}

TEST_F(OrdinaryUse, TheLogIsRateLimitedByTopic)
{
    recorded_log limited;
    {
        client::container logging{client::container_options{.log = limited.sink()}};
        auto const on = logging.connect(url).begin();
        for (int i = 0; i < 100; ++i) on.log(client::log_level::warning, "flood", "again");
        on.log(client::log_level::info, "other", "below the threshold");
        on.log(client::log_level::error, "other", "once");
    }
    std::vector<std::string> expected(10, "again");
    expected.emplace_back("once");
    expected.emplace_back("90 more lines suppressed: flood");
    EXPECT_EQ(limited.lines(), expected);
}

TEST_F(OrdinaryUse, ProtectionThatCannotApplyIsRefused)
{
    constexpr auto invalid = error::invalid_argument;
    expect_error(invalid, "amqps://",
                 [&] { container.connect(url, {.tls = {.ca_file = "ca.pem"}}); });
    expect_error(invalid, "sasl_mechanisms", [&] {
        container.connect(url + "?sasl=plain", {.sasl_mechanisms = {"SCRAM-SHA-256"}});
    });
    client::listener_options server;
    server.connection.tls.cert_file = "cert.pem";
    expect_error(invalid, "listener_options::tls",
                 [&] { std::ignore = container.listen("127.0.0.1", 0, server); });
    client::connection_options plain;
    plain.connector = [](auto on, auto const& host, auto port, auto done) {
        return net::connect_tcp(on, host, port, {}, std::move(done));
    };
    expect_error(error::tls_setup_failed, "connector",
                 [&] { container.connect("amqps" + url.substr(4), plain); });
}

#ifndef _WIN32
TEST_F(OrdinaryUse, HandlerAndIoThreadsBlockAsynchronousSignals)
{
    auto const blocked = [] {
        sigset_t mask;
        ::pthread_sigmask(SIG_BLOCK, nullptr, &mask);
        return sigismember(&mask, SIGTERM) == 1 && sigismember(&mask, SIGINT) == 1;
    };
    EXPECT_TRUE(
        get(boost::asio::post(session.get_executor(), std::packaged_task<bool()>{blocked})));
    auto on_io_thread = false;
    client::connection_options options;
    options.connector = [&](auto on, auto const& host, auto port, auto done) {
        on_io_thread = blocked();
        return net::connect_tcp(on, host, port, {}, std::move(done));
    };
    container.connect(url, options).close();
    EXPECT_TRUE(on_io_thread);
    EXPECT_FALSE(blocked());
}
#endif

TEST_F(OrdinaryUse, LinkOptionsTakeDesignatedInitialisers)
{
    to = connection.open_sender("q", {.name = "to", .text_as_data = true});
    auto const from =
        connection.async_open_receiver("q", {.name = "from", .credit_window = 1}, use_future).get();
    EXPECT_EQ(to.name(), "to");
    EXPECT_EQ(from.name(), "from");
    to.send("first");
    to.send("second");
    auto const held = from.receive(10s);
    EXPECT_EQ(held.message().kind(), body_kind::data);
    EXPECT_EQ(connection.open_receiver("q").receive(10s).message().body_text(), "second");
}

TEST(ScriptedUse, ThePeersOpenAndAttachAreReadable)
{
    auto const properties =
        encoded(value{value_map{{symbol{"product"}, "Broker"}, {symbol{"version"}, "1.2"}}});
    client_rig rig{{}, strict(), {.container_id = "peer", .properties = {properties}}};
    EXPECT_EQ(rig.connection.remote().product, "Broker");
    EXPECT_EQ(rig.connection.remote().version, "1.2");
    client::receiver_options options;
    options.offered_capabilities = {"echoed"};
    auto const theirs = rig.receiver(options).remote();
    EXPECT_EQ(theirs.source.address, "q");
    EXPECT_TRUE(theirs.offers("echoed"));
    EXPECT_GT(theirs.max_message_size, 0u);
}

void expect_refusal_before_credit(client::receiver_options options)
{
    auto with_id = strict();
    with_id.container_id = "app";
    options.name = "audit";
    client_rig rig{{}, with_id};
    auto opening = in_background([&] { return rig.session.open_receiver("q", options); });
    auto const asked = rig.peer.expect<attach>();
    auto const consuming = encoded(source{});
    auto answer = asked.value;
    answer.role = role::sender;
    answer.initial_delivery_count = sequence_number{0};
    answer.source = {consuming};
    rig.peer.send(answer);
    EXPECT_EQ(get(opening).code, make_error_code(error::precondition_failed));
    EXPECT_FALSE(rig.peer.expect<detach>()->closed) << "closing deletes a durable subscription";
}

TEST(ScriptedUse, BrowsingThatIsNotGrantedIsRefusedBeforeAnyCredit)
{
    client::receiver_options options;
    options.source = {.durable = terminus_durability::unsettled_state,
                      .expiry_policy = "never",
                      .distribution_mode = "copy"};
    expect_refusal_before_credit(options);
}

TEST(ScriptedUse, ASubscriptionThatIsNotGrantedDoesNotOpen)
{
    expect_refusal_before_credit(client::subscribe({.name = "audit", .durable = true}));
}

TEST(ScriptedUse, AContentTypeThatIsNotAsciiDoesNotHideTheBody)
{
    client_rig rig;
    auto const from = rig.receiver();
    rig.peer.skip_to<flow>();
    message m{octets("tea")};
    m.properties.content_type = "\xc3\xb6";
    rig.peer.deliver(0, encoded(m));
    auto const d = from.receive(10s);
    EXPECT_EQ(d.message().body_text(), "tea");
    EXPECT_EQ(text_of(d.view().data()), "tea");
}

TEST(ScriptedUse, ModifiedAnnotationsGetSymbolKeys)
{
    client_rig rig;
    auto const from = rig.receiver();
    rig.peer.skip_to<flow>();
    rig.peer.deliver(0, data_message("x"));
    auto const d = from.receive(10s);
    auto const with_key = [](value key) {
        return encoded(value{value_map{{std::move(key), "no"}}});
    };
    expect_error(error::invalid_argument, "reserved",
                 [&] { d.modify({.message_annotations = with_key("why")}); });
    auto const strings = with_key("x-opt-why");
    expect_error(error::invalid_argument, "message_annotations", [&] {
        d.answer(encoded(delivery_state{modified{.message_annotations = {strings}}}));
    });
    d.modify({.message_annotations = strings});
    auto const sent = rig.peer.skip_to<disposition>();
    delivery_state state;
    ASSERT_FALSE(decode(sent->state, state));
    EXPECT_TRUE(same_bytes(std::get<modified>(state).message_annotations.encoded,
                           with_key(symbol{"x-opt-why"})));
}

TEST(ScriptedUse, OutstandingBytesApplyBackpressure)
{
    client_rig rig;
    client::sender_options options;
    options.outstanding_bytes_max = 1'000;
    auto const to = rig.sender(0, options);
    std::string const body(2'000, 'x');
    auto first = to.async_send(body, use_future);
    expect_error(error::queue_full, "", [&] { to.async_send(body, use_future).get(); });
    expect_error(error::timed_out, "outcomes", [&] { to.wait_for_room(20ms); });
    auto room = to.async_wait_for_room(use_future);
    rig.peer.grant(1, 0);
    rig.peer.skip_to<transfer>();
    rig.peer.settle(0, 0);
    get(room);
    EXPECT_EQ(to.outstanding_bytes(), 0u);

    std::ignore = to.async_send(body, use_future);
    room = to.async_wait_for_room(use_future);
    rig.peer.reset();
    expect_error(error::connection_lost, "", [&] { room.get(); });
}

TEST(ScriptedUse, ASendNamesTheDetachAndNotTheEndThatItCaused)
{
    client_rig rig;
    auto const to = rig.sender(1);
    auto sending = in_background([&] { return to.send("x"); });
    rig.peer.skip_to<transfer>();
    auto both = scripted_peer::encoded(detach{
        .closed = true,
        .error = error_view{.condition = "amqp:precondition-failed", .description = "no store"}});
    auto const last =
        scripted_peer::encoded(end{.error = error_view{.condition = "amqp:session:errant-link"}});
    both.insert(both.end(), last.begin(), last.end());
    rig.peer.send_octets(both);
    EXPECT_THAT(get(sending).what, HasSubstr("no store"));
    EXPECT_EQ(to.error()->error.condition, "amqp:precondition-failed");
}

}  // namespace
}  // namespace sluice::test::ordinary_use_test
