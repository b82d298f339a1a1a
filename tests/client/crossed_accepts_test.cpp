// A commit after the embedded broker has detached a receiver that accepted in the transaction.
#include "support/node_rig.hpp"
#include "support/stalling_line.hpp"

#include <gtest/gtest.h>

namespace sluice::test::crossed_accepts_test {
namespace {

using namespace std::chrono_literals;

struct CrossedAccept : testing::Test, node_rig {
    CrossedAccept() { fill("in", 2); }

    /// The broker detaches a link whose name is attached again. [2.6.1]
    void steal_link() const
    {
        client::receiver_options options;
        options.name = from.name();
        options.credit_window = 0;
        container->connect(url, {.container_id = mover.id()}).open_receiver("in", options).close();
    }
    void accept_across_detach(bool is_encoded = false)
    {
        auto const d = from.receive(20s);
        line.set_stalled(true);
        steal_link();
        auto const written = remote.counters().frames_written;
        is_encoded ? d.answer(tx.state(client::delivery::accepted_state())) : tx.accept(d);
        EXPECT_TRUE(eventually([&] { return remote.counters().frames_written > written; }));
        line.set_stalled(false);
    }
    void expect_commit(error_code result, std::uint64_t moved)
    {
        ASSERT_TRUE(eventually([this] { return from.error() != nullptr; }));
        EXPECT_EQ(get(in_background([this] { tx.commit(); })).code, result);
        remote.close();
        EXPECT_EQ(length("out"), moved);
        EXPECT_EQ(length("in"), 2 - moved);
    }
    void send() const { to.send("result", tx.posting()).or_throw(); }

    stalling_line line{broker.listen("127.0.0.1", 0).value(), relay::origin::server};
    client::container mover{client::container_options{.log_threshold = client::log_level::off}};
    client::connection remote = mover.connect("amqp://127.0.0.1:" + std::to_string(line.port()));
    client::receiver from = remote.open_receiver("in");
    client::sender to = remote.open_sender("out");
    client::transaction tx = remote.default_session().begin_transaction();
};

TEST_F(CrossedAccept, RollsTheCommitBack)
{
    send();
    accept_across_detach();
    expect_commit(make_error_code(error::transaction_rolled_back), 0);
}

TEST_F(CrossedAccept, RollsTheCommitBackIfTheApplicationHasEncodedIt)
{
    send();
    accept_across_detach(true);
    expect_commit(make_error_code(error::transaction_rolled_back), 0);
}

TEST_F(CrossedAccept, RollsTheCommitBackAlthoughAnEarlierAcceptHasArrived)
{
    tx.accept(from.receive(20s));
    send();
    accept_across_detach();
    expect_commit(make_error_code(error::transaction_rolled_back), 0);
}

TEST_F(CrossedAccept, RollsTheCommitBackIfTheClientEndsTheSessionWithAnError)
{
    from.close();
    auto const other = remote.begin();
    from = other.open_receiver("in");
    send();
    tx.accept(from.receive(20s));
    other.end({.condition = "amqp:internal-error"});
    expect_commit(make_error_code(error::transaction_rolled_back), 0);
}

TEST_F(CrossedAccept, IsRuledOutByTheOutcomeOfALaterSend)
{
    tx.accept(from.receive(20s));
    send();
    steal_link();
    expect_commit({}, 1);
}

TEST_F(CrossedAccept, IsRuledOutByALaterSendOnAnotherSession)
{
    to = remote.begin().open_sender("out");
    tx.accept(from.receive(20s));
    remote.begin().end();
    send();
    steal_link();
    expect_commit({}, 1);
}

TEST_F(CrossedAccept, IsRuledOutByALaterSendOfTheSameHandler)
{
    auto const sent = std::make_shared<std::promise<void>>();
    from.on_message([this, sent](client::delivery const& d) {
        from.on_message({});
        tx.accept(d);
        send();
        sent->set_value();
    });
    get(sent->get_future());
    steal_link();
    expect_commit({}, 1);
}

TEST_F(CrossedAccept, IsRuledOutIfTheClientDetaches)
{
    send();
    tx.accept(from.receive(20s));
    from.close();
    expect_commit({}, 1);
}

}  // namespace
}  // namespace sluice::test::crossed_accepts_test
