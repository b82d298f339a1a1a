// What is given up, closed or dropped while its link or connection is away.
#include "support/held_thread.hpp"
#include "support/hooked_stream.hpp"
#include "support/recovery_rig.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/use_future.hpp>
#include <gtest/gtest.h>

namespace sluice::test::recovery_given_up_test {
namespace {

using client::connection_state;

/// A peer that is lost when the test wants it.
struct lossy_rig : recovery_rig {
    client::notifications<client::state_change> const changes = connection.state_changes();

    /// And the client has noticed.
    void lose()
    {
        peer.reset();
        EXPECT_EQ(changes.next()->state, connection_state::recovering);
    }
    /// The link with this handle alone, which may come back.
    void lose_link(handle which)
    {
        peer.send(detach{.handle = which, .error = error_view{.condition = "amqp:internal-error"}});
        peer.skip_to<detach>();
    }
    /// What was asked for so far is done.
    void catch_up()
    {
        all_at_once(container, [] {});
    }
    /// The session comes back alone, and serves others.
    void expect_works_once_back()
    {
        come_back();
        auto opening = session.async_open_sender("next", boost::asio::use_future);
        auto const theirs = peer.expect<attach>();
        attach ours = theirs.value;
        ours.role = role::receiver;
        peer.send(ours);
        peer.grant(1, 0);
        auto const next = get(opening);
        EXPECT_EQ(theirs->name, next.name());
        auto sending = next.async_send("x", boost::asio::use_future);
        peer.skip_to<transfer>();
        peer.settle(0, 0);
        EXPECT_TRUE(get(sending).accepted());
    }
};

/// A send that can be cancelled.
struct one_send {
    boost::asio::cancellation_signal signal;
    std::promise<error_code> done;

    void start(client::sender const& s, client::send_options const& options = {})
    {
        s.async_send(client::encoded_message{data_message("x")}, options,
                     boost::asio::bind_cancellation_slot(
                         signal.slot(),
                         [this](error_code ec, client::outcome const&) { done.set_value(ec); }));
    }
    error_code answer() { return get(done.get_future()); }
};

TEST(RecoveryGivenUp, TheLastSendOfADroppedSenderMayBeCancelledMeanwhile)
{
    lossy_rig rig;
    one_send send;
    send.start(rig.sender());
    rig.lose();
    send.signal.emit(boost::asio::cancellation_type::terminal);
    EXPECT_EQ(send.answer(), error::operation_aborted);
    rig.expect_works_once_back();
}

TEST(RecoveryGivenUp, TheLastSendOfADroppedSenderMayRunOutOfTimeMeanwhile)
{
    lossy_rig rig;
    one_send send;
    send.start(rig.sender(1), {.timeout = milliseconds{500}});
    rig.peer.skip_to<transfer>();
    rig.lose();
    EXPECT_EQ(send.answer(), error::outcome_unknown);
    rig.expect_works_once_back();
}

/// Its declaration is the session's first delivery.
client::transaction begin_transaction(client_rig& rig)
{
    auto call = in_background([&] { return rig.session.begin_transaction(); });
    auto const theirs = rig.peer.attach_link();
    rig.peer.grant(100, 0, 2048, 0, theirs->handle);
    rig.peer.skip_to<transfer>();
    static bytes const id(1);
    rig.peer.settle(0, 0, encoded(delivery_state{declared{.txn_id = id}}));
    return get(call).value.value();
}

/// The last send of a sender that is dropped; in a transaction, and its link is away.
struct posted_rig : lossy_rig {
    client::transaction const in = begin_transaction(*this);
    one_send send;

    posted_rig()
    {
        auto const sender = this->sender(1);
        lose_link(handle{1});
        send.start(sender, in.posting());
    }
};

TEST(RecoveryGivenUp, TheLastSendOfADroppedSenderMayLoseItsTransactionWithTheConnection)
{
    posted_rig rig;
    rig.catch_up();
    rig.lose();
    EXPECT_EQ(rig.send.answer(), error::transaction_rolled_back);
    rig.expect_works_once_back();
}

TEST(RecoveryGivenUp, TheLastSendOfADroppedSenderMayBeRolledBackMeanwhile)
{
    posted_rig rig;
    auto rolling_back = rig.in.async_rollback(boost::asio::use_future);
    EXPECT_EQ(rig.send.answer(), error::transaction_rolled_back);
    rig.peer.skip_to<transfer>();
    rig.peer.settle(1, 1);
    get(rolling_back);
    rig.lose();
    rig.expect_works_once_back();
}

// Nobody could use it, and nobody would end it.
TEST(RecoveryGivenUp, ASessionThatRunsOutOfTimeMeanwhileIsNotBegunLater)
{
    lossy_rig rig;
    rig.lose();
    auto const begun =
        get(in_background([&] { return rig.connection.begin({.timeout = milliseconds{100}}); }));
    EXPECT_EQ(begun.code, error::timed_out);
    rig.expect_works_once_back();
    EXPECT_EQ(rig.connection.reconnects(), 1u);
}

client::delivery take_one(client_rig& rig, client::receiver const& from)
{
    rig.peer.deliver(0, data_message("x"));
    return get(in_background([&] { return from.receive(); })).value.value();
}

TEST(RecoveryGivenUp, AReceiverThatIsClosedMeanwhileWithADeliveryInHandLetsItsConnectionGo)
{
    lossy_rig rig;
    {
        auto const receiver = rig.receiver();
        auto const held = take_one(rig, receiver);
        rig.lose();
        EXPECT_TRUE(get(in_background([&] { receiver.close(); })).value);
    }
    rig.come_back();
    rig.session = {};
    rig.connection = {};
    rig.peer.skip_to<close>();
}

TEST(RecoveryGivenUp, AReceiverThatIsClosedBeforeItIsAttachedAgainLetsItsConnectionGo)
{
    auto options = recovering();
    options.reconnect->initial_delay = options.reconnect->max_delay = milliseconds{600'000};
    client_rig rig{from_zero(), options};
    {
        auto const receiver = rig.receiver();
        auto const held = take_one(rig, receiver);
        auto const detached = receiver.detached();
        rig.peer.send(
            detach{.handle = handle{0}, .error = error_view{.condition = "amqp:internal-error"}});
        EXPECT_TRUE(detached.next(milliseconds{30'000})->comes_back);
        EXPECT_TRUE(get(in_background([&] { receiver.close(); })).value);
    }
    rig.session = {};
    rig.connection = {};
    rig.peer.skip_to<close>();
}

// Whoever looks at it for a reason to stop would stop for good.
TEST(RecoveryGivenUp, ASessionLeavesNoErrorAtAConnectionThatComesBack)
{
    struct {
        client::connection connection{};
        std::atomic<bool> armed{false};
        std::atomic<int> errors{0};
    } seen;
    client_rig rig{from_zero(), hooked(after_reads([&seen] {
                                           if (seen.armed && seen.connection.error())
                                               ++seen.errors;
                                       }),
                                       recovering())};
    boost::asio::cancellation_signal signal;
    std::promise<error_code> begun;
    rig.connection.async_begin(boost::asio::bind_cancellation_slot(
        signal.slot(), [&](error_code ec, client::session const&) { begun.set_value(ec); }));
    rig.peer.skip_to<begin>();
    signal.emit(boost::asio::cancellation_type::terminal);
    EXPECT_EQ(get(begun.get_future()), error::operation_aborted);
    seen.connection = rig.connection;
    seen.armed = true;
    rig.peer.send(close{.error = error_view{.condition = "amqp:connection:forced"}});
    rig.peer.read_to_end();
    rig.peer.shut();
    rig.peer.open_connection();
    rig.peer.begin_session();
    EXPECT_EQ(seen.errors, 0);
}

}  // namespace
}  // namespace sluice::test::recovery_given_up_test
