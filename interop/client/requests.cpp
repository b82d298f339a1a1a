// The requester, the responder and structs with other libraries, through a broker. Runs under
// interop/with-broker.
#include "support/eventually.hpp"
#include "support/recorded_log.hpp"

#include <sluice/client/client.hpp>
#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>
#include <sluice/client/structs.hpp>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <cstdlib>
#include <future>
#include <stdexcept>
#include <string>

namespace sluice::test::requests {

enum class size : std::uint8_t { small, large };
BOOST_DESCRIBE_ENUM(size, small, large)

struct line {
    std::string item{};
    int count = 0;
    friend bool operator==(line const&, line const&) = default;
};
BOOST_DESCRIBE_STRUCT(line, (), (item, count))

struct order {
    std::uint64_t id = 0;
    std::string customer{};
    bool express = false;
    double total = 0;
    float weight = 0;
    std::uint32_t table = 0;
    size cup = size::small;
    std::optional<std::string> note{};
    std::chrono::sys_time<std::chrono::milliseconds> placed{};
    bytes token{};
    std::optional<std::vector<line>> lines{};
    friend bool operator==(order const&, order const&) = default;
};
BOOST_DESCRIBE_STRUCT(order, (),
                      (id, customer, express, total, weight, table, cup, note, placed, token,
                       lines))

namespace {

using namespace std::chrono_literals;

message answer(message const& request)
{
    return message{"re: " + request.body_text().value_or("")};
}

// NOLINTBEGIN(concurrency-mt-unsafe): nothing changes the environment
struct rig {
    int run_peer(std::string const& language, std::string const& role, int count = 3) const
    {
        auto const command = R"(python3 -B "$REQUEST_PEER" "$CLIENTS" )" + language + ' ' + host
                             + ' ' + role + ' ' + queue.name + ' ' + std::to_string(count);
        return std::system(command.c_str());
    }

    char const* const port = std::getenv("BROKER_PORT");
    std::string const host =
        std::string{"127.0.0.1:"} + (port ? port : throw std::runtime_error{"use with-broker"});
    std::atomic<int> failures{0};
    recorded_log log;
    client::container container{client::container_options{.log = log.sink()}};
    client::connection connection = container.connect("amqp://guest:guest@" + host);
    client::typed_address const queue = client::queue_address("test.requests." + container.id());
};
// NOLINTEND(concurrency-mt-unsafe)

struct JmsBodies : rig, testing::Test {};

TEST_F(JmsBodies, AnAnnotationMakesAMapMessageOrAStreamMessage)
{
    auto const seen = connection.open_receiver(client::queue_address(queue.name + ".seen"));
    auto const to = connection.open_sender(queue);
    auto const send = [&](message m, std::optional<std::int8_t> type, value const& n) {
        if (type)
            m.message_annotations["x-opt-jms-msg-type"] = *type;
        m.application_properties["n"] = n;
        to.send(m).or_throw();
    };
    send(message{value_map{{"cups", 2}}}, std::nullopt, std::uint64_t{7});
    send(message{value_map{{"cups", 2}}}, std::int8_t{2}, std::int64_t{7});
    send(message{value_list{"tea", 2}}, std::int8_t{4}, std::int64_t{7});
    ASSERT_EQ(run_peer("java", "bodies"), 0);
    for (auto const& expected :
         {value_list{"ObjectMessage {cups=2}", "n is unreadable"},
          value_list{"MapMessage 2", "n=7"}, value_list{"StreamMessage tea 2", "n=7"}}) {
        auto const reply = seen.receive(30s);
        reply.accept();
        auto const content = reply.message();
        auto const* const sections = std::get_if<sequence_body>(&content.body);
        ASSERT_NE(sections, nullptr);
        EXPECT_THAT(sections->sections, testing::ElementsAre(expected));
    }
}

struct RequestReply : rig, testing::TestWithParam<char const*> {};
INSTANTIATE_TEST_SUITE_P(With, RequestReply, testing::Values("python", "javascript", "java"),
                         [](auto const& each) { return std::string{each.param}; });

TEST_P(RequestReply, TheRequesterGetsRepliesWithEitherIdOrOnRequestWithNone)
{
    auto const usual = client::requester::open(connection.begin(), queue);
    auto const lenient =
        client::requester::open(connection.begin(), queue, {.match_uncorrelated = true});
    auto server = std::async(std::launch::async, [this] { return run_peer(GetParam(), "server"); });
    EXPECT_EQ(usual.request(message{"message-id"}, 120s).body_text(), "re: message-id");
    EXPECT_EQ(usual.request(message{"correlation-id"}).body_text(), "re: correlation-id");
    EXPECT_EQ(lenient.request(message{"none"}).body_text(), "re: none");
    EXPECT_EQ(server.get(), 0);
}

TEST_P(RequestReply, TheResponderAnswersTheirRequests)
{
    auto const serving = client::responder::open(connection.begin(), queue, answer);
    EXPECT_EQ(run_peer(GetParam(), "client"), 0);
    EXPECT_EQ(serving.served(), 3u);
}

struct Structs : rig, testing::TestWithParam<char const*> {};
INSTANTIATE_TEST_SUITE_P(With, Structs, testing::Values("python", "javascript", "java"),
                         [](auto const& each) { return std::string{each.param}; });

TEST_P(Structs, MakeTheRoundTripAsJsonAndAsAMap)
{
    order expected{.id = std::uint64_t{1} << 40,
                   .customer = "Zo\xc3\xab \"Z\"",
                   .express = true,
                   .total = 12.5,
                   .weight = 0.1F,
                   .table = UINT32_MAX,
                   .cup = size::large,
                   .placed = std::chrono::sys_days{2026y / 1 / 31} + 12h + 123ms,
                   .token = {std::byte{0}, std::byte{255}},
                   .lines = std::vector<line>{{"tea", 2}}};
    auto const seen = connection.open_receiver(client::queue_address(queue.name + ".seen"));
    auto const to = connection.open_sender(queue);
    to.send(expected);
    to.send(client::as_map(expected));
    ASSERT_EQ(run_peer(GetParam(), "structs", 2), 0);

    ++expected.id;
    for (auto const is_map : {false, true}) {
        auto const reply = seen.receive(30s);
        reply.accept();
        if (is_map && GetParam() == std::string_view{"java"})
            expected.lines.reset();
        EXPECT_EQ(type_of(reply.view().value()) == value_type::map, is_map) << reply.message();
        EXPECT_TRUE(reply.as<order>() == expected) << reply.message();
    }
}

struct BrokerJResponder : rig, testing::Test {
    /// More bad requests than the prefetch holds are ahead of a good one.
    template <class Serve>
    void expect_backoff_and_progress(Serve serve)
    {
        constexpr int bad = 8;
        auto const to = connection.open_sender(queue);
        for (int i = 0; i < bad; ++i) to.send("bad").or_throw();
        client::responder_options options;
        options.receiver.credit_window = 4;
        auto const serving = client::responder::open(connection.begin(), queue, serve, options);
        auto const service = client::requester::open(connection.begin(), queue);
        for (int i = 0; i < 50; ++i)
            ASSERT_EQ(service.request(message{"good"}).body_text(), "re: good");
        serving.stop();
        EXPECT_EQ(failures, bad);
    }
};

TEST_F(BrokerJResponder, LogsAnExceptionAndBacksOffWhileItServesOthers)
{
    expect_backoff_and_progress(client::responder::function{[this](message const& m) {
        if (m.body_text() == "good")
            return answer(m);
        ++failures;
        throw std::runtime_error{"no such tea"};
    }});
    EXPECT_THAT(log.wait_for("no such tea"), testing::HasSubstr(queue.name));
}

TEST_F(BrokerJResponder, BacksOffWhenItsHandlerRejects)
{
    expect_backoff_and_progress(client::responder::handler{[this](auto const& request) {
        if (request.message().body_text() == "good")
            return request.reply(answer(request.message()));
        ++failures;
        request.reject({.condition = condition::not_allowed});
    }});
}

TEST_F(BrokerJResponder, ServesAGoodRequestWithoutWaitingForTheRepeatsOfBadOnes)
{
    constexpr int bad = 300;
    auto const to = connection.open_sender(queue);
    for (int i = 0; i < bad; ++i) to.send("bad " + std::to_string(i));
    std::atomic<std::uint32_t> received{0};
    to.send("good");
    auto const serving =
        client::responder::open(connection.begin(), queue, [&](client::incoming_request const& r) {
            if (r.message().body_text() != "good")
                return r.reject({.condition = condition::not_allowed});
            received = r.delivery().id().value();
            r.reply({});
        });
    EXPECT_TRUE(eventually([&] { return received > 0; }, 120s));
    EXPECT_LT(received, 20U * bad) << "the broker's deliveries before it";
    serving.stop();
}

struct BrokerJRejections : rig, testing::Test {};

TEST_F(BrokerJRejections, DoNotStarveAReceiverOfAQueueWithoutADeliveryLimit)
{
    auto const to = connection.open_sender(queue);
    for (int i = 0; i < 8; ++i) to.send("bad").or_throw();
    to.send("good").or_throw();
    auto const from = connection.open_receiver(queue, {.credit_window = 4});
    for (int calls = 0; calls < 5'000; ++calls) {
        auto const d = from.receive(30s);
        if (d.message().body_text() == "good")
            return d.accept();
        d.reject();
    }
    FAIL() << "only the rejected messages came";
}

}  // namespace
}  // namespace sluice::test::requests
