// Full queues that withhold credit: messages wait in order, within a bound, and none is lost.
#include "support/conversation.hpp"
#include "support/seed.hpp"

#include <sluice/client/client.hpp>

#include <boost/asio/use_future.hpp>

#include <algorithm>
#include <array>
#include <atomic>
#include <deque>
#include <future>
#include <random>

namespace sluice::test::backpressure_test {
namespace {

using testing::HasSubstr;
using testing::Not;
constexpr auto withhold = node::when_full::withhold;

/// The queue "q" is full, and the link "s" uses credit that it was granted before.
struct full_queue : conversation {
    explicit full_queue(node::node_options options = {}) : conversation{std::move(options)}
    {
        EXPECT_FALSE(node.declare("q", {.length_max = 3, .full = withhold}));
        sender("s");
        controller();
        for (int i = 0; i < 3; ++i) EXPECT_FALSE(node.put("q", message{"old"}));
    }

    std::string consume_after_the_old()
    {
        receiver("r");
        take("r", 3);
        c->settle(0, 2, accepted{});
        said();
        EXPECT_TRUE(node.read("q"));  // The line has advanced when this returns.
        return take("r");
    }
};

/// The node's view of a link that has sent `sent` messages.
std::uint32_t ask_credit(conversation const& t, std::string const& link, std::uint32_t sent)
{
    t.said();
    auto f = t.c->exact_flow();
    f.handle = t.c->handle_of(link);
    f.delivery_count = sequence_number{sent};
    f.echo = true;
    t.c->send(f);
    t.c->until("flow");
    return t.c->last<flow>().link_credit.value();
}

std::string send_to(conversation const& t, std::string const& link, std::string const& address,
                    std::size_t size = 1)
{
    message m{std::string(size, 'x')};
    m.properties.to = address;
    t.c->deliver(link, encoded(m));
    return t.said();
}

/// Random clients of one queue or subscription, beside a model of it.
class generated_run : public conversation {
public:
    explicit generated_run(unsigned seed) : random_{seed}
    {
        EXPECT_FALSE(is_topic_ ? node.declare_topic("q", limits_) : node.declare("q", limits_));
        receiver("r");
        sender("idle");
        sender("anonymous", "");
        for (auto& name : links_) attach_anew(name);
    }

    void run()
    {
        for (int step = 0; step < 50 && !testing::Test::HasFailure(); ++step) {
            auto& link = links_[below(links_.size())];
            auto const choice = below(10);
            if (choice < 4 && credit_of(link) > 0) {
                publish(link);
            } else if (choice == 4) {
                publish("anonymous");
            } else if (choice == 5) {
                leave(link, below(2) == 0);
                attach_anew(link);
            } else if (choice > 6 && !stored_.empty()) {
                consume();
            }
            compare();
        }
        while (!stored_.empty() && !testing::Test::HasFailure()) {
            consume();
            compare();
        }
        EXPECT_EQ(node.stats().accepted, sent_);
        EXPECT_EQ(node.stats().waiting_bytes, 0U);
    }

    bool has_waited = false;

private:
    struct item {
        std::string body;
        std::size_t size;
        bool may_lack_outcome;
    };

    std::size_t below(std::size_t n) { return random_() % n; }
    std::size_t stored_bytes() const
    {
        std::size_t sum = 0;
        for (auto const& one : stored_) sum += one.size;
        return sum;
    }
    void attach_anew(std::string& name)
    {
        name = "s" + std::to_string(counts_.size());
        counts_[name] = 0;
        sender(name);
    }
    std::uint32_t credit_of(std::string const& link)
    {
        return ask_credit(*this, link, counts_[link]);
    }
    void publish(std::string const& link)
    {
        auto const body = std::to_string(sent_++);
        message m{body};
        m.properties.to = "q";
        m.properties.subject = std::string(below(*limits_.bytes_max - 50), 'x');
        c->deliver(link, encoded(m), [&](transfer& t) { t.settled = below(2) == 0; });
        ++counts_[link];
        waiting_.push_back({body, encoded(m).size(), link == "anonymous"});
    }
    void consume()
    {
        EXPECT_EQ(take("r", 1), "'" + stored_.front().body + "'");
        c->settle(taken_, taken_, accepted{});
        ++taken_;
        stored_.pop_front();
    }
    void compare()
    {
        for (; !waiting_.empty() && stored_.size() < limits_.length_max
               && stored_bytes() + waiting_.front().size <= *limits_.bytes_max;
             waiting_.pop_front())
            stored_.push_back(waiting_.front());
        has_waited = has_waited || !waiting_.empty();
        said();
        auto const stats = node.stats();
        EXPECT_EQ(stats.messages, stored_.size());
        EXPECT_EQ(stats.waiting, waiting_.size());
        EXPECT_EQ(stats.refused, 0U);
        auto const late = std::ranges::count_if(waiting_, &item::may_lack_outcome);
        EXPECT_GE(stats.received + static_cast<std::uint64_t>(late), sent_)
            << "every other message is accepted at once";
        EXPECT_LE(stats.received, sent_);
        if (waiting_.empty() && stored_.size() < limits_.length_max
            && stored_bytes() < *limits_.bytes_max) {
            EXPECT_GT(credit_of(links_[below(links_.size())]), 0U);
        }
    }

    std::mt19937 random_;
    bool is_topic_ = below(3) == 0;
    node::queue_options limits_{
        .length_max = 1 + below(6), .bytes_max = 200 + below(800), .full = withhold};
    std::array<std::string, 3> links_;
    std::map<std::string, std::uint32_t> counts_;
    std::deque<item> stored_;
    std::deque<item> waiting_;
    std::uint32_t sent_ = 0;
    std::uint32_t taken_ = 0;
};

TEST(NodeBackpressure, StoresEveryMessageInOrderAsSoonAsItFits)
{
    unsigned waited = 0;
    for (unsigned i = 0; i < 15 && !HasFailure(); ++i) {
        SCOPED_TRACE(i);
        generated_run one{test_seed() * 1'000 + i};
        one.run();
        waited += one.has_waited ? 1U : 0U;
    }
    EXPECT_GT(waited, 7U);
}

TEST(NodeBackpressure, TakesUnusedCreditBackWhenTheQueueOrTopicIsFull)
{
    for (auto const is_topic : {false, true})
        for (std::string const filler : {"busy", "anonymous", "put"}) {
            SCOPED_TRACE(filler);
            conversation t;
            node::queue_options const limits{.length_max = 2, .full = withhold};
            ASSERT_FALSE(is_topic ? t.node.declare_topic("q", limits)
                                  : t.node.declare("q", limits));
            t.receiver("r");
            t.sender("busy");
            t.sender("idle");
            t.sender("anonymous", "");
            for (int i = 0; i < 2; ++i) {
                EXPECT_GT(ask_credit(t, "idle", 0), 0U);
                if (filler == "put")
                    ASSERT_FALSE(t.node.put("q", message{"a"}));
                else
                    send_to(t, filler, "q");
            }
            EXPECT_EQ(ask_credit(t, "idle", 0), 0U);
        }
}

TEST(NodeBackpressure, AnIdleSenderDoesNotGetAFlowForEachMessageOfTheOthers)
{
    conversation t{{.queue = {.length_max = 1, .full = withhold}}};
    auto const idle = t.client("idle");
    idle->sender("s");
    idle->wire();
    t.sender("s");
    t.receiver("r");
    auto const start = std::chrono::steady_clock::now();
    for (std::uint32_t i = 0; i < 100; ++i) {
        t.send("s", {"a"});
        t.take("r", 1);
        t.c->settle(i, i, accepted{});
        t.said();
    }
    t.send("s", {"a"});
    auto const frames = idle->wire();
    auto const sweeps = (std::chrono::steady_clock::now() - start) / std::chrono::milliseconds{250};
    EXPECT_LE(std::ranges::count(frames, '('), 4 + 2 * sweeps) << frames;
    EXPECT_THAT(frames.ends_with("lc=0)") ? frames : idle->until("flow"),
                testing::EndsWith("lc=0)"));
}

TEST(NodeBackpressure, ALinkWithoutAnAddressGetsItsOutcomeWhenTheMessageFits)
{
    full_queue t{{.credit = 4}};
    t.sender("anonymous", "");
    EXPECT_THAT(send_to(t, "anonymous", "q"), Not(HasSubstr("accepted")));
    EXPECT_THAT(send_to(t, "anonymous", "other"), HasSubstr("1 settled accepted"));
    EXPECT_EQ(t.node.purge("q").value(), 3U);
    EXPECT_THAT(t.c->until("disposition"), HasSubstr("0 settled accepted"));
    EXPECT_EQ(t.node.read("q")->length, 1U);
}

TEST(NodeBackpressure, ALinkWithoutAnAddressLearnsThatTheQueueWasDeleted)
{
    full_queue t;
    t.sender("anonymous", "");
    send_to(t, "anonymous", "q");
    ASSERT_FALSE(t.node.remove("q"));
    EXPECT_THAT(t.c->until("disposition"), HasSubstr("rejected:amqp:resource-deleted"));
}

TEST(NodeBackpressure, ALinkWithoutAnAddressWaitsForCreditBeforeItsSendsTimeOut)
{
    node_rig n{{.queue = {.length_max = 1, .full = withhold}, .credit = 4}};
    client::container container;
    auto const connection = container.connect(n.node.url());
    auto const out = connection.open_sender("");
    message m{"a"};
    m.properties.to = "q";
    auto const since = std::chrono::steady_clock::now();
    std::vector<std::future<client::outcome>> sends(8);
    for (auto& one : sends)  // The timeout leaves room for a stall of this machine.
        one = out.async_send(m, {.timeout = 2 * client::default_timeout}, boost::asio::use_future);
    for (std::size_t i = 0; i < 4; ++i) EXPECT_TRUE(sends[i].get().accepted());
    EXPECT_GT(std::chrono::steady_clock::now() - since, client::default_timeout / 2);
    EXPECT_LE(n.node.stats().waiting, 4U);
    auto const in = connection.open_receiver("q");
    for (std::size_t i = 0; i < sends.size(); ++i) in.receive(std::chrono::seconds{30}).accept();
    EXPECT_TRUE(sends.back().get().accepted());
}

TEST(NodeBackpressure, ACommitWaitsForTheOutcomesOfALinkWithoutAnAddress)
{
    for (auto const& [commits, presettled] :
         {std::pair{true, false}, {true, true}, {false, false}}) {
        full_queue t;
        t.sender("anonymous", "");
        auto const id = t.declare();
        message m{"a"};
        m.properties.to = "q";
        auto const state = encoded(delivery_state{transactional_state{.txn_id = id}});
        t.c->deliver("anonymous", encoded(m), [&, settled = presettled](transfer& sent) {
            sent.state = {state};
            sent.settled = settled;
        });
        if (!commits) {
            EXPECT_THAT(t.roll_back(id), HasSubstr("rejected:amqp:transaction:rollback"));
            continue;
        }
        EXPECT_THAT(t.commit(id), Not(HasSubstr("accepted")));
        t.node.purge("q").value();
        EXPECT_TRUE(t.comes_to([&] { return t.node.read("q")->length == 1; }));
        t.receiver("r");
        EXPECT_EQ(t.take("r"), "'a'");
    }
}

TEST(NodeBackpressure, ALinkWithoutAnAddressLosesItsCreditBeforeTheNodeRunsShort)
{
    full_queue t{{.buffered_max = 800'000}};
    t.sender("anonymous", "");
    std::uint32_t sent = 0;
    for (; sent < 20 && ask_credit(t, "anonymous", sent) > 0; ++sent)
        send_to(t, "anonymous", "q", 30'000);
    EXPECT_EQ(sent, 4U);
    t.node.purge("q").value();
    EXPECT_GT(ask_credit(t, "anonymous", sent), 0U);
}

TEST(NodeBackpressure, ALinkWithoutAnAddressDoesNotTakeAllTheRoom)
{
    full_queue t;
    t.sender("anonymous", "");
    for (int i = 0; i < 10; ++i) send_to(t, "anonymous", "q");
    EXPECT_EQ(ask_credit(t, "s", 0), 0U);
    t.receiver("r");
    std::uint32_t taken = 0;
    EXPECT_TRUE(t.comes_to([&] {  // A sweep may take the credit back.
        send_to(t, "anonymous", "q");
        t.take("r", 1);
        t.c->settle(taken, taken, accepted{});
        ++taken;
        return ask_credit(t, "s", 0) == 1;
    }));
}

// Like a script that runs `sluice send` for each message.
TEST(NodeBackpressure, ShortLivedSendersDoNotLengthenTheLine)
{
    conversation t{{.queue = {.length_max = 1, .full = withhold}}};
    t.receiver("r");
    std::array<std::string, 3> links{"a", "b", "c"};
    for (auto const& link : links) t.sender(link);
    for (std::uint32_t round = 0; round < 12; ++round) {
        std::vector<std::string*> ready;
        for (auto& link : links)
            if (ask_credit(t, link, 0) > 0)
                ready.push_back(&link);
        for (auto* const link : ready) {
            t.send(*link, {"a"});
            t.leave(*link, true);
            t.sender(*link += 'x');
        }
        EXPECT_LT(t.node.stats().waiting, links.size());
        EXPECT_EQ(t.take("r", 1), "'a'");
        t.c->settle(round, round, accepted{});
    }
}

TEST(NodeBackpressure, AThousandProducersWaitForCreditAndNotForAnOutcome)
{
    constexpr std::size_t producers = 1'000;
    node_rig n{{.queue = {.length_max = 200, .full = withhold}}};
    client::container container;
    auto const connection = container.connect(n.node.url());
    std::vector<std::future<client::sender>> opening;
    for (std::size_t i = 0; i < producers; ++i)
        opening.push_back(connection.async_open_sender("q", boost::asio::use_future));
    std::vector<client::sender> senders;
    for (auto& one : opening) senders.push_back(one.get());
    std::atomic<std::size_t> completed{0};
    for (auto const& out : senders)
        for (int i = 0; i < 2; ++i)
            out.async_send(message{"a"}, [&](client::error_code code, client::outcome const& o) {
                completed += !code && o.accepted() ? 1U : 0U;
            });
    ASSERT_TRUE(n.node.wait_for("q", [](auto const& q) { return q.length == 200; }));
    EXPECT_TRUE(n.comes_to([&] {
        auto const stats = n.node.stats();
        return completed == stats.messages + stats.waiting;
    }));
    auto const in = connection.open_receiver("q");
    for (std::size_t i = 0; i < 2 * producers; ++i) in.receive(std::chrono::seconds{30}).accept();
    EXPECT_TRUE(n.comes_to([&] { return completed == 2 * producers; }));
    connection.close();
}

TEST(NodeBackpressure, TheMessagesOfACommitKeepTheirPlacesInLine)
{
    for (unsigned variant = 0; variant < 4; ++variant) {
        full_queue t;
        auto const id = t.declare();
        auto const presettled = (variant & 1U) != 0;
        EXPECT_EQ(t.send("s", {"a", "b"}, presettled, id).empty(), presettled);
        t.send("s", {"c"});
        if ((variant & 2U) != 0)
            t.leave("s", true);
        EXPECT_EQ(t.commit(id), "disposition(receiver 4 settled accepted)");
        EXPECT_EQ(t.consume_after_the_old(), "'a' 'b' 'c'");
    }
}

TEST(NodeBackpressure, ACommitStoresItsWaitingMessagesUnlessTheyWouldPassTheirLinksOwn)
{
    for (auto const is_behind : {false, true}) {
        full_queue t;
        auto const id = t.declare();
        if (is_behind)
            t.send("s", {"first"});
        t.send("s", {"a", "b"}, false, id);
        t.commit(id);
        EXPECT_EQ(t.node.read("q")->length, is_behind ? 3U : 5U);
        t.receiver("r");
        t.take("r", 3);
        t.c->settle(0, 2, accepted{});
        t.said();
        EXPECT_TRUE(t.node.read("q"));
        EXPECT_EQ(t.take("r"), is_behind ? "'first' 'a' 'b'" : "'a' 'b'");
    }
}

TEST(NodeBackpressure, APurgeLeavesTheMessagesOfAnOpenTransaction)
{
    full_queue t;
    auto const id = t.declare();
    t.send("s", {"accepted"});
    t.send("s", {"posted"}, false, id);
    EXPECT_EQ(t.node.purge("q").value(), 4U);
    t.commit(id);
    t.receiver("r");
    EXPECT_EQ(t.take("r"), "'posted'");
}

TEST(NodeBackpressure, ACommitWaitsForMessagesThatTheNodeHasNotRead)
{
    for (auto const detaches : {false, true}) {
        conversation t{{.connection_buffered_max = 2U << 20, .buffered_max = 1'280U << 10}};
        ASSERT_FALSE(t.node.declare("q", {.length_max = 20, .full = withhold}));
        t.sender("s");
        t.controller();
        for (int i = 0; i < 20; ++i) ASSERT_FALSE(t.node.put("q", message{"old"}));
        auto const id = t.declare();
        std::string const large(30'000, 'x');
        t.send("s", std::vector(10, large));
        t.send("s", {"last"}, true, id);
        EXPECT_LT(t.node.stats().waiting, 10U);
        EXPECT_EQ(t.commit(id), "");
        if (detaches)
            t.leave("s", true);
        t.receiver("r");
        t.take("r", 20);
        t.c->settle(0, 19, accepted{});
        t.said();
        ASSERT_TRUE(t.node.wait_for("q", [](auto const& q) { return q.ready == 11; }));
        EXPECT_EQ(t.node.peek("q").value().back().body_text(), "last");
    }
}

/// Transactions that each fit the queue or subscription send in random turns, beside a plain
/// sender.
void interleave_transactions(unsigned seed)
{
    std::mt19937 random{seed};
    node::queue_options limits{.full = withhold};
    if ((seed & 1U) != 0)
        limits.length_max = 4;
    else
        limits.bytes_max = 4'500;
    node_rig n;
    ASSERT_FALSE((seed & 2U) != 0 ? n.node.declare_topic("q", limits)
                                  : n.node.declare("q", limits));
    client::container container;
    auto const connection = container.connect(n.node.url());
    auto const in = connection.open_receiver("q");
    auto const session = connection.begin();
    auto const ignore = [](client::error_code, client::outcome const&) {};
    message const m{std::string(1'000, 'x')};
    std::vector<client::sender> senders;
    std::vector<client::transaction> open;
    for (int i = 0; i < 3; ++i) {
        senders.push_back(session.open_sender("q"));
        open.push_back(session.begin_transaction());
        senders.back().send(m, open.back().posting()).or_throw();
    }
    auto const plain = session.open_sender("q");
    plain.async_send(message{std::string(4'000, 'x')}, ignore);
    std::array<std::size_t, 9> turns{0, 0, 0, 1, 1, 1, 2, 2, 2};
    std::ranges::shuffle(turns, random);
    for (auto const i : turns) senders[i].async_send(m, open[i].posting(), ignore);
    for (auto const& one : open) one.async_commit([](client::error_code) {});
    for (int i = 0; i < 13; ++i) {
        auto const d = in.receive(std::chrono::seconds{20});
        EXPECT_LE(n.node.stats().messages, 8U);
        d.accept();
    }
    EXPECT_EQ(n.node.stats().refused, 0U);
}

TEST(NodeBackpressure, TransactionsThatFillAQueueTogetherAllCommit)
{
    for (unsigned i = 0; i < 12 && !HasFailure(); ++i) {
        SCOPED_TRACE(i);
        interleave_transactions(test_seed() * 1'000 + i);
    }
}

TEST(NodeBackpressure, RejectsAMessageThatCannotFitBesideItsOwnTransaction)
{
    for (auto const& options :
         {node::node_options{.queue = {.bytes_max = 5'000, .full = withhold}},
          node::node_options{.queue = {.full = withhold}, .stored_max = 5'000}}) {
        conversation const t{options};
        t.sender("s");
        t.controller();
        t.send("s", std::vector(3, std::string(1'000, 'x')), false, t.declare());
        EXPECT_EQ(t.node.stats().refused, 1U);
        EXPECT_EQ(t.node.stats().waiting, 0U);
    }
}

TEST(NodeBackpressure, LargeWaitingMessagesDoNotHoldUpTheirSession)
{
    conversation t{{.connection_buffered_max = 2U << 20}};
    ASSERT_FALSE(t.node.declare("q", {.bytes_max = 100'000, .full = withhold}));
    t.sender("s");
    t.sender("forward", "other");
    t.controller();
    t.send("s", std::vector(12, std::string(30'000, 'x')));
    EXPECT_EQ(t.node.stats().waiting, 11U);
    auto const id = t.declare();
    t.send("forward", {"a"}, false, id);
    EXPECT_THAT(t.commit(id), HasSubstr("settled accepted"));
}

TEST(NodeBackpressure, ARollbackDiscardsOnlyItsOwnMessages)
{
    full_queue t;
    auto const id = t.declare();
    t.send("s", {"kept"});
    t.send("s", {"undone"}, false, id);
    t.roll_back(id);
    EXPECT_EQ(t.node.read("q")->waiting, 1U);
    EXPECT_EQ(t.consume_after_the_old(), "'kept'");
}

TEST(NodeBackpressure, ATransactionTimeoutDiscardsItsWaitingMessages)
{
    full_queue t{{.transaction_timeout = std::chrono::milliseconds{200}}};
    auto const id = t.declare();
    t.send("s", {"a"}, true, id);
    EXPECT_TRUE(t.comes_to([&] { return t.node.stats().waiting == 0; }));
    EXPECT_THAT(t.commit(id), HasSubstr("amqp:transaction:timeout"));
}

TEST(NodeBackpressure, DeletingTheQueueDropsWhatWaits)
{
    full_queue t;
    auto const id = t.declare();
    t.send("s", {"a"});
    t.send("s", {"b"}, false, id);
    ASSERT_FALSE(t.node.remove("q"));
    EXPECT_THAT(t.commit(id), HasSubstr("3 settled rejected:amqp:transaction:rollback"));
    EXPECT_EQ(t.node.stats().dropped, 4U);
    EXPECT_EQ(t.node.stats().waiting_bytes, 0U);
}

TEST(NodeBackpressure, WhatWaitsIsBoundedAndCanBePurgedAfterItsConnection)
{
    full_queue t{{.buffered_max = 10'000}};
    std::string const body(900, 'x');
    t.send("s", {body, body});
    EXPECT_EQ(t.send("s", {body}),
              "disposition(receiver 2 settled rejected:amqp:resource-limit-exceeded)");
    t.c->bye();
    EXPECT_EQ(t.node.read("q")->waiting, 2U);
    EXPECT_LE(t.node.stats().waiting_bytes, 5'000U);
    EXPECT_EQ(t.node.purge("q").value(), 5U);
    EXPECT_EQ(t.node.stats().waiting_bytes, 0U);
}

// The link's first credit covers all of these messages.
TEST(NodeBackpressure, ClosesTheWindowBeforeASenderExceedsItsBufferLimit)
{
    node_rig n{
        {.incoming_window = 8, .connection_buffered_max = 4U << 20, .buffered_max = 8U << 20}};
    ASSERT_FALSE(n.node.declare("q", {.bytes_max = 2U << 20, .full = withhold}));
    client::container container;
    auto const connection = container.connect(n.node.url());
    auto const out = connection.open_sender("q");
    std::vector<std::future<client::outcome>> outcomes;
    for (std::size_t i = 0; i < 12; ++i) {
        message m;
        m.body = data_body{{bytes(1'000'000 + i)}};
        outcomes.push_back(out.async_send(std::move(m), boost::asio::use_future));
    }
    ASSERT_TRUE(n.node.wait_for("q", [](auto const& q) { return q.waiting > 0; }));
    auto const in = connection.open_receiver("q");
    for (std::size_t i = 0; i < outcomes.size(); ++i) {
        auto const d = in.receive(std::chrono::seconds{30});
        EXPECT_EQ(d.message().body_bytes()->size(), 1'000'000 + i);
        d.accept();
        outcomes[i].get().or_throw();
    }
}

TEST(NodeStop, GrantsNoMoreCredit)
{
    conversation t{{.handle_max = 65'535, .credit = 4, .stop_timeout = std::chrono::seconds{30}}};
    ASSERT_FALSE(t.node.put("q", message{"held"}));
    t.sender("s");
    t.receiver("r");
    t.take("r", 1);
    auto stopping = std::async(std::launch::async, [&] { t.node.stop(); });
    int late = 0;
    EXPECT_TRUE(t.comes_to([&] {
        t.c->sender("late" + std::to_string(++late));
        return t.c->wire().find("flow") == std::string::npos;
    }));
    for (int i = 0; i < 4; ++i) t.c->deliver("s", "on old credit");
    EXPECT_THAT(t.said(), HasSubstr("3 settled accepted"));
    EXPECT_EQ(t.c->last<flow>().link_credit, 0U);
    t.c->shut();
    stopping.get();
}

}  // namespace
}  // namespace sluice::test::backpressure_test
