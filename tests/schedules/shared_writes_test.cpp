// The accepts of many links share their writes, and the loan that allows it delays them little.
#include "schedules/scheduler.hpp"

#include <sluice/client/client.hpp>
#include <sluice/dispatch/dispatcher.hpp>
#include <sluice/node/node.hpp>

#include <boost/asio/detached.hpp>
#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <thread>
#include <vector>

namespace sluice::test::schedules::shared_writes_test {
namespace {

using namespace std::chrono_literals;

constexpr unsigned link_count = 100;

/// In virtual time, a sleep ends only when all other threads wait.
void let_others_finish() { std::this_thread::sleep_for(10ms); }

void accept(client::delivery const& d) { d.accept(); }

std::string queue_name(unsigned number) { return "q" + std::to_string(number); }

std::vector<client::sender> open_senders(client::session const& on, unsigned count)
{
    std::vector<client::sender> senders;
    senders.reserve(count);
    for (unsigned i = 0; i != count; ++i) senders.push_back(on.open_sender(queue_name(i)));
    return senders;
}

/// The messages leave in one write.
void send_on_each(std::vector<client::sender> const& senders)
{
    let_others_finish();
    for (auto const& to : senders) to.async_send("m", boost::asio::detached);
}

/// Consecutive accepts form one disposition if they share a write.
std::string judge(std::uint64_t accepted, std::uint64_t dispositions)
{
    if (accepted == link_count && dispositions <= link_count / 20)
        return "";
    return std::to_string(accepted) + " accepts took " + std::to_string(dispositions) + " writes";
}

struct queues {
    explicit queues(unsigned count) : senders{open_senders(producers.connect(url).begin(), count)}
    {
        for (unsigned i = 0; i != count; ++i)
            receivers.push_back(session.open_receiver(queue_name(i)));
    }
    std::string judge_one_message_each() const
    {
        send_on_each(senders);
        let_others_finish();
        auto const counted = session.counters();
        return judge(counted.received.accepted, counted.dispositions_written);
    }

    node::node broker;
    std::string url = "amqp://127.0.0.1:" + std::to_string(broker.listen("127.0.0.1", 0).value());
    client::container producers;
    client::container consumers;
    client::session session = consumers.connect(url).begin();
    std::vector<client::sender> senders;
    std::vector<client::receiver> receivers;
};

TEST(ScheduledAccepts, OfHandlersOnManyLinksShareAWrite)
{
    auto const program = [] {
        queues const all{link_count};
        for (auto const& from : all.receivers) from.on_message(accept);
        return all.judge_one_message_each();
    };
    EXPECT_EQ(run_without_preemption(program).faults, "");
}

TEST(ScheduledAccepts, OfADispatcherWithManyConsumersShareAWrite)
{
    auto const program = [] {
        queues const all{link_count};
        dispatch::dispatcher listeners{all.session, {.mode = dispatch::acknowledge::automatic}};
        for (auto const& from : all.receivers)
            listeners.register_consumer(from, {}, [](client::delivery const&) {});
        listeners.start();
        return all.judge_one_message_each();
    };
    EXPECT_EQ(run_without_preemption(program).faults, "");
}

TEST(ScheduledAccepts, OfAListenerWithManyLinksShareAWrite)
{
    auto const program = [] {
        std::vector<client::receiver> receivers;
        client::container server;
        auto const on_link = [&](client::link_request const& request) {
            receivers.emplace_back(request.accept_receiver()).on_message(accept);
        };
        auto const listener = server.listen("127.0.0.1", 0, {}, {.on_link = on_link});
        client::container user;
        auto const session = user.connect("amqp://" + listener.address()).begin();
        auto const senders = open_senders(session, link_count);
        send_on_each(senders);
        let_others_finish();
        auto const counted = session.counters();
        return judge(counted.sent.accepted, counted.dispositions_received);
    };
    EXPECT_EQ(run_without_preemption(program).faults, "");
}

/// Each of `links` links gets one message. The first handler accepts its own, and then works on.
std::string check_delay_of_accept(unsigned links, std::chrono::microseconds delay_max)
{
    keep_exact_deadlines();
    queues const all{links};
    std::string fault = "no handler has run";
    all.receivers.front().on_message([&](client::delivery const& d) {
        d.accept();
        std::this_thread::sleep_for(delay_max);
        fault = all.broker.read(queue_name(0))->length == 0 ? "" : "the accept was held back";
    });
    for (unsigned i = 1; i != links; ++i) all.receivers[i].on_message(accept);
    send_on_each(all.senders);
    let_others_finish();
    return fault;
}

TEST(ScheduledAccepts, OfALoneMessageLeaveAtOnce)
{
    EXPECT_EQ(run_without_preemption([] { return check_delay_of_accept(1, 20us); }).faults, "");
}

TEST(ScheduledAccepts, WaitOnePeriodForASlowHandlerBesideOthers)
{
    EXPECT_EQ(run_without_preemption([] { return check_delay_of_accept(2, 1'020us); }).faults, "");
}

}  // namespace
}  // namespace sluice::test::schedules::shared_writes_test
