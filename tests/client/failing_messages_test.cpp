// What a program sees of failing messages: runs of bad ones, long tries, the log, and brokers that
// take a delivery back.
#include "support/node_rig.hpp"
#include "support/scripted_broker.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <mutex>

namespace sluice::test::failing_messages_test {
namespace {

using namespace std::chrono_literals;
using client::delivery;
using testing::HasSubstr;

int number(delivery const& d) { return std::stoi(d.message().body_text().value()); }

void fail_if(bool condition)
{
    if (condition)
        throw std::runtime_error{"not\npossible"};
}

message order(int n, std::optional<std::string> group = {})
{
    message m{std::to_string(n)};
    m.properties.message_id = "order-" + std::to_string(n) + ".";
    m.properties.group_id = std::move(group);
    return m;
}

/// Gives each of the first `bad` messages up at its third try.
void give_up_below(int bad, delivery const& d)
{
    if (number(d) < bad && d.attempts() >= 2)
        return d.reject();
    fail_if(number(d) < bad);
    d.accept();
}

struct FailingMessages : testing::Test, node_rig {
    void fill_orders(int count, std::optional<std::string> const& group = {})
    {
        for (int n = 0; n < count; ++n) ASSERT_FALSE(broker.put("q", order(n, group)));
    }
};

TEST_F(FailingMessages, ARunOfBadOnesInAGroupIsRejectedAtItsOwnPace)
{
    fill_orders(40, "a");
    auto const consuming = connection.consume("q", [](delivery const& d) { give_up_below(30, d); },
                                              {.concurrency = 8});
    EXPECT_TRUE(eventually([&] { return consuming.status().accepted == 10; }, 40s));
    consuming.stop();
}

TEST_F(FailingMessages, ARunOfBadOnesReachesAttemptsMaxAtItsOwnPace)
{
    fill_orders(110);
    auto const consuming = connection.consume(
        "q", [](delivery const& d) { fail_if(number(d) < 100); }, {.attempts_max = 1});
    EXPECT_TRUE(eventually([&] { return consuming.status().accepted == 10; }, 40s));
    consuming.stop();
}

TEST_F(FailingMessages, ALoopUntilTheQueueIsEmptyFinishesARunOfBadOnes)
{
    fill_orders(60);
    auto const from = session.open_receiver("q");
    auto const end = std::chrono::steady_clock::now() + 40s;
    for (auto is_empty = false; !is_empty && std::chrono::steady_clock::now() < end;) {
        try {
            auto const d = from.receive_unless_empty();
            is_empty = !d;
            if (d)
                give_up_below(50, d);
        } catch (std::runtime_error const& e) {
            ASSERT_THAT(e.what(), HasSubstr("possible"));
        }
    }
    EXPECT_EQ(length("q"), 0U);
}

TEST_F(FailingMessages, AHandlerThatHangsStallsItsConsumerAndIsLogged)
{
    fill_orders(10);
    std::atomic<bool> hangs{true};
    auto const consuming = connection.consume("q", [&](delivery const&) { hangs.wait(true); },
                                              {.concurrency = 2, .retry_for = 100ms});
    EXPECT_TRUE(eventually([&] { return consuming.status().stalled; }));
    EXPECT_THAT(log.wait_for("order-1."), HasSubstr("has been running for"));
    hangs = false;
    hangs.notify_all();
    EXPECT_TRUE(eventually([&] { return length("q") == 0 && !consuming.status().stalled; }));
    consuming.stop();
}

TEST_F(FailingMessages, TheLogNamesEachOneOnALineWithoutThePeersControlCharacters)
{
    fill_orders(50);
    auto const from = session.open_receiver("q");
    from.on_message([](delivery const&) { fail_if(true); });
    for (int n = 0; n < 50; ++n)
        ASSERT_THAT(log.wait_for("order-" + std::to_string(n) + "."), HasSubstr("'q'"));
    EXPECT_THAT(log.lines(), testing::Each(testing::Not(HasSubstr("\n"))));
    EXPECT_LE(log.lines().size(), 40U);
    from.close();
}

TEST_F(FailingMessages, RetriesOfALoopWaitForAsLongAsTheFailedOneHasLasted)
{
    fill_orders(4);
    auto const from = session.open_receiver("q");
    auto const fail_after = [](delivery d, std::chrono::milliseconds time) {
        EXPECT_THROW(
            {
                auto const last = std::move(d);
                std::this_thread::sleep_for(time);
                fail_if(true);
            },
            std::runtime_error);
    };
    std::vector<delivery> all;
    while (all.size() < 4) all.push_back(from.receive(10s));
    for (auto& each : all) fail_after(std::move(each), 0ms);
    std::this_thread::sleep_for(100ms);  // All four retries are ready.
    auto const began = std::chrono::steady_clock::now();
    fail_after(from.receive(10s), 200ms);
    from.receive(10s).accept();
    EXPECT_GE(std::chrono::steady_clock::now() - began, 390ms);
    for (int i = 0; i < 3; ++i) from.receive(10s).accept();
}

// ---- a broker that takes single deliveries back

void take_back(scripted_peer& peer, std::uint32_t id)
{
    auto const state = encoded(delivery_state{released{}});
    peer.send(disposition{.role = role::sender, .first = delivery_number{id}, .state = {state}});
    EXPECT_EQ(peer.skip_to<disposition>()->first, delivery_number{id});
}

TEST(TakenBackMessage, KeepsItsAttemptsInALoop)
{
    scripted_broker broker{scripted_broker::standard, {.failure_backoff_max = 1ms}};
    broker.deliver(encoded(order(0)));
    for (int i = 0; i < 3; ++i)
        EXPECT_THROW(fail_if(broker.from.receive(10s).valid()), std::runtime_error);
    auto const held = broker.from.receive(10s);
    take_back(broker.peer, 0);
    broker.deliver(encoded(order(0)));
    EXPECT_EQ(broker.from.receive(10s).attempts(), 3U);
}

/// A consumer of a scripted peer, on the second session.
struct scripted_consumer : client_rig {
    template <class Handler>
    scripted_consumer(bytes const& properties, std::string const& address, Handler handler)
        : client_rig{from_zero(), strict(), {.container_id = "peer", .properties = {properties}}}
    {
        client::consumer_options options{.concurrency = 2, .adaptive_prefetch = false};
        options.receiver.credit_window = 100;
        auto opening = in_background([&] { return connection.consume(address, handler, options); });
        auto const begun = peer.next();
        peer.send(begin{.remote_channel = begun.header.channel,
                        .incoming_window = 2'048,
                        .outgoing_window = 2'048},
                  1);
        auto const theirs = peer.expect<attach>();
        auto answer = theirs.value;
        answer.role = role::sender;
        answer.initial_delivery_count = sequence_number{0};
        peer.send(answer, 1);
        consuming = get(opening).value.value();
        peer.skip_to<flow>();
    }
    void deliver(message const& m)
    {
        auto const tag = octets(std::to_string(sent));
        peer.send(transfer{.delivery_id = delivery_number{sent++},
                           .delivery_tag = tag,
                           .message_format = 0},
                  1, encoded(m));
    }
    void take_back(std::uint32_t id)
    {
        auto const state = encoded(delivery_state{released{}});
        peer.send(disposition{.role = role::sender, .first = delivery_number{id}, .state = {state}},
                  1);
        EXPECT_EQ(peer.skip_to<disposition>()->first, delivery_number{id});
    }

    client::consumer consuming;
    std::uint32_t sent = 0;
};

bytes product(std::string_view name)
{
    return encoded(value{value_map{{symbol{"product"}, name}, {symbol{"version"}, "6.4.1"}}});
}

TEST(TakenBackMessage, KeepsItsPlaceInItsGroupAsDoThoseBehindIt)
{
    std::atomic<bool> is_down{true};
    std::mutex mutex;
    std::string handled;
    scripted_consumer rig{product("RabbitMQ"), "q", [&](delivery const& d) {
                              fail_if(number(d) == 0 && is_down);
                              std::lock_guard const lock{mutex};
                              handled += std::to_string(number(d));
                          }};
    auto const await_waiting = [&](std::size_t count) {
        ASSERT_TRUE(eventually([&] { return rig.consuming.status().waiting_for_group == count; }));
    };
    for (int n = 0; n < 3; ++n) rig.deliver(order(n, "a"));
    await_waiting(2);
    rig.take_back(0);
    rig.take_back(1);
    rig.deliver(order(3, "a"));
    for (int n = 0; n < 2; ++n) {
        auto again = order(n, "a");
        again.header.first_acquirer = false;
        rig.deliver(again);
    }
    await_waiting(3);
    is_down = false;
    EXPECT_TRUE(eventually([&] { return rig.consuming.status().accepted == 4; }));
    std::lock_guard const lock{mutex};
    EXPECT_EQ(handled, "0123");
}

/// A refusal would delete it from a dead-letter queue, whatever that is called.
TEST(ExpiredMessage, IsHandledOnActiveMqClassic)
{
    std::atomic<bool> is_first{true};
    scripted_consumer rig{product("ActiveMQ"), "failed.orders",
                          [&](delivery const&) { fail_if(is_first.exchange(false)); }};
    auto m = order(0);
    m.header.ttl = 40;  // It runs out during the first pause.
    rig.deliver(m);
    EXPECT_EQ(engine::kind_of(rig.peer.skip_to<disposition>()->state),
              client::outcome_kind::accepted);
}

}  // namespace
}  // namespace sluice::test::failing_messages_test
