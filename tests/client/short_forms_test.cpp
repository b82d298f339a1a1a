// The calls that take less typing: texts as arguments, optional arguments, and until_empty().
#include "support/node_rig.hpp"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_future.hpp>
#include <gmock/gmock.h>

#include <memory>
#include <ranges>
#include <string>
#include <vector>

namespace sluice::test::short_forms_test {
namespace {

using namespace std::chrono_literals;
namespace asio = boost::asio;
using asio::use_future;
using testing::ElementsAre;

struct ShortForms : testing::Test, node_rig {};

std::string body_of(message const& m) { return std::string{m.body_text().value_or("")}; }
message echo(message const& request) { return message{"re: " + body_of(request)}; }

TEST(ShortRejections, ATextIsTheDescription)
{
    std::promise<client::receiver> accepted;
    client::container container;
    auto const listener =
        container.listen("127.0.0.1", 0, {}, {.on_link = [&](client::link_request const& r) {
                             accepted.set_value(r.accept_receiver());
                         }});
    auto const connection = container.connect("amqp://" + listener.address());
    auto const to = connection.open_sender("q", any_outcome());
    auto const from = get(accepted.get_future());
    auto const reason_after = [&](auto reject) {
        auto sent = to.async_send("x", use_future);
        reject(from.receive(10s));
        return get(sent).error().to_string();
    };
    using client::delivery;
    EXPECT_EQ(reason_after([](delivery const& d) { d.reject("why"); }), "amqp:internal-error: why");
    EXPECT_EQ(reason_after([](delivery const& d) { d.try_reject(std::string{"so"}); }),
              "amqp:internal-error: so");
    EXPECT_EQ(reason_after([](delivery const& d) { d.reject({"app:bad", "both"}); }),
              "app:bad: both");
    EXPECT_EQ(reason_after([](delivery const& d) { d.reject({"app:bad"}); }), "app:bad");
}

TEST_F(ShortForms, ATransactionAndARequestAreRejectedWithAText)
{
    auto const from = prefetched("orders", 1);
    auto const work = session.begin_transaction();
    work.reject(from.receive(10s), "invalid");
    work.commit();
    EXPECT_TRUE(eventually([&] { return length("orders") == 0; }));

    auto const serving = connection.open_responder(
        "prices", [](client::incoming_request const& request) { request.reject("unknown item"); });
    fill("prices", 1);
    EXPECT_TRUE(eventually([&] { return length("prices") == 0; }));
}

TEST_F(ShortForms, AConnectionOpensRequestersAndResponders)
{
    auto const serving = connection.open_responder("echo", echo);
    auto const service = connection.open_requester(client::queue_address("echo"), {.timeout = 10s});
    EXPECT_EQ(body_of(service.request("a")), "re: a");
    EXPECT_EQ(body_of(service.request(std::string{"b"}, 9.5s)), "re: b");
    EXPECT_EQ(body_of(service.request(std::string_view{"c"}, std::stop_token{})), "re: c");
    EXPECT_EQ(body_of(get(service.async_request("d", use_future))), "re: d");
    EXPECT_EQ(body_of(get(service.async_request("e", 9.5s, use_future))), "re: e");
}

TEST_F(ShortForms, AStopRequestCancelsTheOpeningOfARequesterOrResponder)
{
    std::stop_source source;
    auto const stop = source.get_token();
    auto const serving = connection.open_responder("echo", echo, stop);
    EXPECT_EQ(body_of(connection.open_requester("echo", stop).request("a")), "re: a");
    source.request_stop();
    EXPECT_EQ(get(in_background([&] { return connection.open_requester("echo", stop); })).code,
              error::operation_aborted);
    EXPECT_EQ(
        get(in_background([&] { return connection.open_responder("echo", echo, stop); })).code,
        error::operation_aborted);
}

TEST_F(ShortForms, ATokenMayStandInPlaceOfAnOptionalArgument)
{
    auto const serving = get(connection.async_open_responder("echo", echo, use_future));
    auto const service = get(connection.async_open_requester("echo", use_future));
    EXPECT_EQ(body_of(service.request("a")), "re: a");
    get(serving.async_stop(use_future));
    auto const again = get(client::responder::async_open(session, "echo", echo, use_future));
    EXPECT_EQ(body_of(get(client::requester::async_open(session, "echo", use_future)).request("b")),
              "re: b");

    auto const to = session.open_sender("orders");
    to.send("first");
    EXPECT_TRUE(get(to.async_try_send("second", use_future)).accepted());
    auto const from = session.open_receiver("orders");
    EXPECT_EQ(get(from.async_receive_batch(1, use_future)).size(), 1U);
    get(from.async_stop(use_future));
    auto const consumer =
        get(connection.async_consume("orders", [](client::delivery const&) {}, use_future));
    EXPECT_TRUE(eventually([&] { return length("orders") == 0; }));
    get(consumer.async_stop(use_future));
    auto const listener = container->listen("127.0.0.1", 0);
    get(listener.async_stop(use_future));
}

asio::awaitable<std::string> ask_with_defaults(client::connection connection)
{
    auto const ignore = [](client::delivery const&) {};
    client::consumer_options const two{.concurrency = 2};
    auto const plain = co_await connection.async_consume("a", ignore);
    auto const braced = co_await connection.async_consume("a", ignore, {});
    auto const named = co_await connection.async_consume("a", ignore, two);
    co_await plain.async_stop();
    co_await braced.async_stop(9.5s);
    auto const serving = co_await connection.async_open_responder("echo", echo);
    auto const service = co_await connection.async_open_requester("echo");
    auto const reply = co_await service.async_request("a");
    co_await serving.async_stop();
    co_return body_of(reply);
}

TEST_F(ShortForms, ACoroutineMayLeaveOutOptionsAndToken)
{
    asio::io_context context;
    auto reply = asio::co_spawn(context, ask_with_defaults(connection), use_future);
    context.run();
    EXPECT_EQ(get(reply), "re: a");
}

TEST_F(ShortForms, UntilEmptyReadsAQueueInOrder)
{
    fill("orders", 3);
    std::vector<std::string> bodies;
    for (auto const& d : session.open_receiver("orders", {.credit_window = 1}).until_empty()) {
        bodies.push_back(body_of(d.message()));
        d.accept();
    }
    EXPECT_THAT(bodies, ElementsAre("0", "1", "2"));
    EXPECT_TRUE(eventually([&] { return length("orders") == 0; }));
    EXPECT_EQ(std::ranges::distance(session.open_receiver("orders").until_empty()), 0);
}

TEST_F(ShortForms, UntilEmptyTakesNoMessageThatTheLoopDoesNotSee)
{
    auto const from = prefetched("orders", 4);
    for (auto const& d : from.until_empty() | std::views::take(2)) d.accept();
    std::vector<client::delivery> rest;
    for (auto& d : from.until_empty()) rest.push_back(std::move(d));
    ASSERT_EQ(rest.size(), 2U);
    EXPECT_EQ(body_of(rest[0].message()), "2");
    EXPECT_EQ(from.counters().released, 0U);
}

TEST_F(ShortForms, UntilEmptyThrowsWhenTheLinkEnds)
{
    auto const from = prefetched("orders", 1);
    auto const reading = [&] {
        for (auto const& d : from.until_empty()) {
            d.accept();
            from.close();
        }
    };
    EXPECT_EQ(get(in_background(reading)).code, error::closed_locally);
}

TEST(ShortReconnectSteps, MayBeMoveOnly)
{
    std::atomic<int> seen{0};
    std::optional<node::node> broker{std::in_place};
    auto const port = broker->listen("127.0.0.1", 0).value();
    client::container container{{.log_threshold = client::log_level::off}};
    auto const connection =
        container.connect("amqp://127.0.0.1:" + std::to_string(port), {.reconnect = {}});
    auto const step =
        connection.on_reconnect([&seen, owned = std::make_unique<int>(7)](
                                    client::reconnect_step const&) { seen = *owned; });
    broker.emplace();
    ASSERT_TRUE(broker->listen("127.0.0.1", port));
    EXPECT_TRUE(eventually([&] { return seen == 7; }));
}

}  // namespace
}  // namespace sluice::test::short_forms_test
