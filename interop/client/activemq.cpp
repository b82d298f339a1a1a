// The client on ActiveMQ Classic with default settings. Runs under interop/with-broker, in the
// build folder.
#include "support/chaos_proxy.hpp"
#include "support/recorded_log.hpp"

#include <sluice/client/client.hpp>
#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>
#include <sluice/client/send_pipeline.hpp>
#include <sluice/client/source_filters.hpp>

#include <boost/asio/use_future.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <cstdlib>
#include <fstream>
#include <future>
#include <memory>
#include <set>
#include <thread>
#include <vector>

namespace sluice::test::activemq {
namespace {

using namespace std::chrono_literals;

struct ActiveMqClassic : testing::Test {
    static std::string take(client::receiver const& from)
    {
        auto const d = from.receive(30s);
        d.accept();
        return d.message().body_text().value_or("");
    }

    // NOLINTNEXTLINE(concurrency-mt-unsafe): nothing changes the environment
    char const* const port_text = std::getenv("BROKER_PORT");
    std::string const port = port_text ? port_text : throw std::runtime_error{"use with-broker"};
    std::string const url = "amqp://127.0.0.1:" + port;
    std::string const queue = testing::UnitTest::GetInstance()->current_test_info()->name();
    client::container container{client::container_options{.log_threshold = client::log_level::off}};
    client::connection connection = container.connect(url);
};

TEST_F(ActiveMqClassic, RunsTheExampleOfTheGuide)
{
    // NOLINTNEXTLINE(concurrency-mt-unsafe): nothing changes the environment
    EXPECT_EQ(std::system(("examples/activemq_classic " + url).c_str()), 0);
}

TEST_F(ActiveMqClassic, ASecondConnectionNeedsItsOwnContainerId)
{
    EXPECT_THAT([&] { container.connect(url).begin(); },
                testing::ThrowsMessage<std::exception>(
                    testing::ContainsRegex("already connected.*connection_options::container_id")));
    container.connect(url, {.container_id = "second"}).open_sender(queue).send("x").or_throw();
    EXPECT_EQ(take(connection.open_receiver(queue)), "x");
}

TEST_F(ActiveMqClassic, AMessageThatMakesTheBrokerCloseFailsAlone)
{
    // NOLINTNEXTLINE(concurrency-mt-unsafe): nothing changes the environment
    std::ifstream log{std::string{std::getenv("BROKER_DIR")} + "/broker.log"};
    std::string line;
    while (std::getline(log, line) && !line.starts_with("limited_port=")) {}
    client::connection_options options{.reconnect = client::reconnect_options{.max_delay = 500ms}};
    options.container_id = "limited";
    auto const limited =
        container.connect("amqp://127.0.0.1:" + line.substr(line.find('=') + 1), options);
    auto const to = limited.open_sender(queue);
    auto const from = limited.open_receiver(queue);
    for (auto const size : {2'000'000u, 20'000'000u}) {
        EXPECT_THAT(
            [&] { to.send(std::string(size, 'x')); },
            testing::ThrowsMessage<std::exception>(testing::HasSubstr("amqp:decode-error")));
        to.send("small").or_throw();
        EXPECT_EQ(take(from), "small");
    }
}

TEST_F(ActiveMqClassic, ALongSelectorNeedsOnlyTheOptionThatTheErrorsName)
{
    client::receiver_options options;
    options.source.filter = client::source_filters{.selector = "tile IS NULL OR tile = '"
                                                               + std::string(100'000, 'x') + "'"}
                                .encoded();
    auto const names_option = testing::ThrowsMessage<std::exception>(
        testing::HasSubstr("raise connection_options::max_frame_size"));
    EXPECT_THAT([&] { connection.open_receiver(queue, options); }, names_option);
    auto const half =
        container.connect(url, {.outgoing_frame_max = 131'072, .container_id = "half"});
    EXPECT_THAT([&] { half.open_receiver("elsewhere", options); }, names_option);
    connection.open_sender(queue).send("x").or_throw();
    auto const wide = container.connect(url, {.max_frame_size = 131'072, .container_id = "wide"});
    EXPECT_EQ(take(wide.open_receiver(queue, options)), "x");
}

TEST_F(ActiveMqClassic, ReconnectsWhileTheBrokerStillHoldsTheContainerId)
{
    chaos_proxy proxy{static_cast<std::uint16_t>(std::stoi(port))};
    auto const refused = std::make_shared<std::atomic<bool>>(false);
    client::reconnect_options again{.max_delay = 200ms};
    again.policy = [refused](client::failed_attempt const& attempt) {
        *refused = *refused || attempt.why->error.condition == condition::invalid_field;
        return attempt.next_delay;
    };
    auto const to = container
                        .connect("amqp://127.0.0.1:" + std::to_string(proxy.port()),
                                 {.reconnect = again, .container_id = "half-open"})
                        .open_sender(queue);
    proxy.reset_clients(3s);
    while (proxy.counts().resets == 0) std::this_thread::sleep_for(1ms);
    EXPECT_TRUE(to.send("x").accepted());
    EXPECT_TRUE(*refused);
}

TEST_F(ActiveMqClassic, AppliesASelectorAndNamesABadOne)
{
    auto const to = connection.open_sender(queue);
    for (auto const* const colour : {"red", "green"}) {
        message m{colour};
        m.application_properties["colour"] = colour;
        to.send(m).or_throw();
    }
    client::receiver_options options;
    options.source.filter = client::source_filters{.selector = "colour = 'green'"}.encoded();
    EXPECT_EQ(take(connection.open_receiver(queue, options)), "green");
    options.source.filter = client::source_filters{.selector = "colour ="}.encoded();
    EXPECT_THAT([&] { connection.open_receiver(queue, options); },
                testing::ThrowsMessage<std::exception>(testing::HasSubstr("colour =")));
}

TEST_F(ActiveMqClassic, AQueueIsNotCalledEmptyWhileItsFirstPageHidesMessages)
{
    client::sender_options quick;
    quick.durable = false;
    auto const paged = "kinds.plain." + queue;  // Only a queue with a policy limits its browsers.
    client::send_pipeline const to{connection.open_sender(paged, quick)};
    auto const fill = [&](int first, int end) {
        for (auto i = first; i < end; ++i) {
            message m{std::to_string(i)};
            m.application_properties["number"] = i;
            to.push(m);
        }
        to.flush().or_throw();
    };
    // Returns how many messages came before "empty", or -1 if the call refused to say so.
    auto const count = [&](client::receiver_options const& options) {
        auto const from = connection.open_receiver(paged, options);
        int taken = 0;
        try {
            for (; auto const d = from.receive_unless_empty(); ++taken) d.accept();
        } catch (boost::system::system_error const& e) {
            EXPECT_EQ(e.code(), make_error_code(error::precondition_failed)) << e.what();
            taken = -1;
        }
        from.close();
        return taken;
    };
    client::receiver_options browser, selective;
    browser.source.distribution_mode = "copy";
    selective.source.filter =
        client::source_filters{.selector = "number = 1 OR number = 899"}.encoded();

    fill(0, 10);
    EXPECT_EQ(count(browser), 10);
    fill(10, 900);
    EXPECT_THAT(count(browser), testing::AnyOf(900, -1));
    EXPECT_THAT(count(selective), testing::AnyOf(2, -1));
    EXPECT_GE(count({}), 898);
}

TEST_F(ActiveMqClassic, CarriesTwentyMebibytes)
{
    std::string const body(20u << 20, 'x');
    connection.open_sender(queue).send(body).or_throw();
    EXPECT_TRUE(take(connection.open_receiver(queue)) == body);
}

TEST_F(ActiveMqClassic, DeliversOnlyWhatWasCommitted)
{
    auto const session = connection.begin();
    auto const to = session.open_sender(queue);
    auto const undone = session.begin_transaction();
    to.send("undone", undone.posting());
    undone.rollback();
    auto const done = session.begin_transaction();
    to.send("done", done.posting());
    done.commit();
    EXPECT_EQ(take(session.open_receiver(queue)), "done");
}

struct ActiveMqClassicTransactions : ActiveMqClassic {
    using texts = std::vector<std::string>;

    /// Empties a queue that has no other receiver. A marker shows where it ends.
    texts take_all(std::string const& address) const
    {
        connection.open_sender(address).send("marker").or_throw();
        auto const from = connection.open_receiver(address);
        texts found;
        for (std::string text; (text = take(from)) != "marker";) found.push_back(text);
        from.close();
        return found;
    }
    void fill(texts const& bodies) const
    {
        auto const to = connection.open_sender(queue);
        for (auto const& body : bodies) to.send(body).or_throw();
    }

    std::string const results = queue + ".results";
    recorded_log log;
    client::container working{client::container_options{.log = log.sink()}};
    client::connection worker = working.connect(url);
};

TEST_F(ActiveMqClassicTransactions, OfTwoSessionsStayApartOnTheLinksOfAThird)
{
    for (auto const order : {"bA", "Ba", "aB", "Ab", "BA", "ba"}) {  // A capital letter commits.
        SCOPED_TRACE(order);
        fill({"a", "b"});
        auto const shared = worker.begin();
        auto const from = shared.open_receiver(queue);
        auto const to = shared.open_sender(results);
        std::vector<client::transaction> jobs;
        for (int i = 0; i < 2; ++i) {
            auto const& job = jobs.emplace_back(worker.begin().begin_transaction());
            auto const d = from.receive(30s);
            job.accept(d);
            to.send(d.message(), job.posting()).or_throw();
        }
        texts done;
        texts undone;
        for (auto const letter : std::string_view{order}) {
            auto const is_first = letter == 'a' || letter == 'A';
            auto const commits = letter == 'A' || letter == 'B';
            auto const& job = jobs.at(is_first ? 0 : 1);
            auto const is_other_open = done.empty() && undone.empty();
            if (!commits)
                job.rollback();
            else if (!is_other_open)
                job.commit();
            else
                EXPECT_THAT([&] { job.commit(); },
                            testing::ThrowsMessage<boost::system::system_error>(
                                testing::HasSubstr("begin all transactions on one session")));
            (commits && !is_other_open ? done : undone).emplace_back(is_first ? "a" : "b");
            worker.begin().end();  // The rollback of a failed commit has its answer.
        }
        from.close();
        EXPECT_THAT(take_all(results), testing::UnorderedElementsAreArray(done));
        EXPECT_THAT(take_all(queue), testing::UnorderedElementsAreArray(undone));
    }
}

TEST_F(ActiveMqClassicTransactions, ACommitHasItsAcceptAfterAnotherSessionEndedInATransaction)
{
    fill({"job"});
    auto const shared = worker.begin();
    auto const from = shared.open_receiver(queue);
    auto const ending = worker.begin();
    auto const unfinished = ending.begin_transaction();
    shared.open_sender(results).send("undone", unfinished.posting()).or_throw();
    ending.end();
    auto const job = shared.begin_transaction();
    job.accept(from.receive(30s));
    job.commit();
    from.close();
    EXPECT_EQ(take_all(queue), texts{});
    EXPECT_EQ(take_all(results), texts{});
}

/// Whether the detach overtakes the commit is a race, so each ending has several rounds.
TEST_F(ActiveMqClassicTransactions, ACommitBesideTheEndOfItsReceiverIsAllOrNothing)
{
    using boost::asio::use_future;
    for (int round = 0; round < 32; ++round) {
        SCOPED_TRACE(round);
        fill({"job"});
        auto const session = worker.begin();
        auto const from = session.open_receiver(queue);
        auto const job = session.begin_transaction();
        auto const d = from.receive(30s);
        session.open_sender(results).send("result", job.posting()).or_throw();
        std::future<void> ended;
        if (round % 4 < 2)
            ended =
                round % 4 == 0 ? from.async_stop(30s, use_future) : from.async_close(use_future);
        try {
            job.accept(d);
        } catch (boost::system::system_error const&) {  // The close has made it stale.
            job.rollback();
            ended.get();
            EXPECT_EQ(take_all(queue), texts{"job"});
            continue;
        }
        auto committed = job.async_commit(use_future);
        if (!ended.valid())
            ended = round % 4 == 2 ? from.async_close(use_future) : session.async_end(use_future);
        ended.get();
        committed.wait();
        auto const has_result = take_all(results) == texts{"result"};
        EXPECT_EQ(take_all(queue), has_result ? texts{} : texts{"job"});
        if (auto const why = job.error(); !why || why->code != error::transaction_in_doubt) {
            EXPECT_EQ(has_result, !why);
        }
    }
}

TEST_F(ActiveMqClassic, AnswersARequest)
{
    auto const serving = client::responder::open(connection.begin(), queue,
                                                 [](message const&) { return message{"reply"}; });
    auto const other = container.connect(url, {.container_id = "requester"});
    EXPECT_EQ(client::requester::open(other.begin(), queue).request(message{"x"}).body_text(),
              "reply");
}

TEST_F(ActiveMqClassic, LosesNothingAcrossReconnects)
{
    chaos_proxy proxy{static_cast<std::uint16_t>(std::stoi(port))};
    auto const fragile = container.connect(
        "amqp://127.0.0.1:" + std::to_string(proxy.port()),
        {.reconnect = client::reconnect_options{.max_delay = 200ms}, .container_id = "fragile"});
    auto const to = fragile.open_sender(queue);
    auto const from = fragile.open_receiver(queue);
    for (int i = 0; i < 100; ++i) {
        if (i % 20 == 10)
            proxy.reset_all();
        to.send(std::to_string(i)).or_throw();
    }
    for (std::set<std::string> received; received.size() < 100;) {
        auto const d = from.receive(30s);
        received.insert(d.message().body_text().value());
        d.try_accept();
    }
    EXPECT_GE(fragile.reconnects(), 1u);
}

}  // namespace
}  // namespace sluice::test::activemq
