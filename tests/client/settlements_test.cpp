// What settle() and a streamed read report if the sender acts first, or the link ends.
#include "support/scripted_broker.hpp"

#include <boost/asio/error.hpp>
#include <gtest/gtest.h>

#include <array>
#include <string>
#include <vector>

namespace sluice::test::settlements_test {
namespace {

using asio::use_future;

constexpr auto standard = scripted_broker::standard;
constexpr auto artemis = scripted_broker::artemis;

error_code const success;
error_code const overruled = make_error_code(error::already_settled);

std::future<void> settle(client::delivery const& d, delivery_state const& state = accepted{})
{
    return d.async_settle(encoded(state), use_future);
}

/// The text of one read, or the message of its error.
std::string read(client::delivery const& d, std::size_t size_max = 64)
{
    bytes into(size_max);
    try {
        return text_of(bytes_view{into}.first(get(d.async_read_some(into, use_future))));
    } catch (boost::system::system_error const& e) {
        return e.code() == asio::error::eof ? "end" : e.code().message();
    }
}

// ---- the sender has the last word

rejected rejection(std::string_view condition)
{
    return {.error = error_view{.condition = symbol{condition}}};
}

struct verdict {
    delivery_state ours;
    delivery_state theirs;
    error_code result;
};

std::vector<verdict> verdicts()
{
    return {{accepted{}, accepted{}, success},
            {accepted{}, released{}, overruled},
            {accepted{}, modified{}, overruled},
            {accepted{}, rejected{}, overruled},
            {released{}, modified{}, success},
            {rejection("app:bad"), rejected{}, success},
            {rejection("app:bad"), rejection("app:bad"), success},
            {rejection("app:bad"), rejection("com.microsoft:message-lock-lost"), overruled}};
}

std::string describe(verdict const& v)
{
    return to_string(raw_value{encoded(v.ours)}) + " and "
           + to_string(raw_value{encoded(v.theirs)});
}

TEST(SendersOutcome, DecidesTheResultOfSettleInModeSecond)
{
    scripted_broker broker{standard, {.rcv_settle_mode = receiver_settle_mode::second}};
    for (auto const& v : verdicts()) {
        auto const d = broker.receive();
        auto settling = settle(d, v.ours);
        broker.synchronise();
        broker.settle(d, v.theirs);
        EXPECT_EQ(error_of(std::move(settling)), v.result) << describe(v);
    }
}

TEST(SendersOutcome, DecidesTheResultOfSettleIfItComesWithAResumedTransfer)
{
    for (auto const& v : verdicts()) {
        scripted_broker broker{
            standard, {.rcv_settle_mode = receiver_settle_mode::second}, recovering()};
        auto const d = broker.receive();
        auto settling = settle(d, v.ours);
        broker.seen();
        broker.cut();
        broker.come_back();
        broker.resume(d, true, encoded(v.theirs));
        EXPECT_EQ(error_of(std::move(settling)), v.result) << describe(v);
        EXPECT_EQ(broker.seen(), "");
    }
}

// The sender restates an outcome that differs from the receiver's. [3.4.6]
TEST(SendersOutcome, DecidesTheResultOfSettleInModeFirstIfAResumedTransferStatesIt)
{
    for (auto const& v : verdicts()) {
        scripted_broker broker{standard, {}, recovering()};
        auto const d = broker.receive();
        broker.cut();
        auto settling = settle(d, v.ours);
        broker.come_back();
        broker.resume(d, false, encoded(v.theirs));
        EXPECT_EQ(error_of(std::move(settling)), v.result) << describe(v);
    }
}

TEST(SendersOutcome, DecidesTheResultOfASettleThatFollowsTheResumedTransfer)
{
    for (auto const& v : verdicts()) {
        scripted_broker broker{standard, {}, recovering()};
        auto const d = broker.receive();
        broker.cut();
        broker.come_back();
        broker.resume(d, false, encoded(v.theirs));
        broker.synchronise();
        EXPECT_EQ(error_of(settle(d, v.ours)), v.result) << describe(v);
    }
}

TEST(SendersOutcome, DecidesTheResultOfASettleThatWaitsForTheLastFrame)
{
    scripted_broker broker{artemis, {.streamed = true}};
    for (auto const& v : verdicts()) {
        auto const d = broker.receive_start();
        auto settling = settle(d, v.ours);
        broker.synchronise();
        broker.send_transfer({.settled = true, .state = {encoded(v.theirs)}}, octets("end"));
        EXPECT_EQ(error_of(std::move(settling)), v.result) << describe(v);
        EXPECT_EQ(broker.seen(), "");
    }
}

TEST(SendersOutcome, FailsALaterSettleThatContradictsIt)
{
    scripted_broker broker{standard};
    for (auto const& theirs : {delivery_state{rejected{}}, delivery_state{modified{}}}) {
        auto const d = broker.receive();
        broker.settle(d, theirs);
        broker.synchronise();
        EXPECT_EQ(error_of(settle(d)), overruled);
    }
    EXPECT_EQ(broker.seen(), "");
}

TEST(SendersOutcome, DoesNotFailASettleWithoutAnOutcome)
{
    scripted_broker broker{standard};
    auto const d = broker.receive();
    broker.settle(d, rejected{});
    broker.synchronise();
    EXPECT_EQ(error_of(d.async_settle({}, use_future)), success);
}

// ---- outcomes that the peer cannot take

TEST(RefusedOutcome, LeavesTheDeliveryOpenIfRabbitMq3WouldEndTheSessionForIt)
{
    scripted_broker broker{scripted_broker::old_rabbitmq};
    auto const d = broker.receive();
    EXPECT_EQ(error_of(settle(d, modified{})), error::invalid_state);
    d.release();
    EXPECT_EQ(broker.seen(), "0 released");
}

bytes extension_outcome(std::size_t size)
{
    return encoded(value{described_value{.descriptor = value{symbol{"example:outcome"}},
                                         .content = value{std::string(size, 'x')}}});
}

TEST(ExtensionOutcome, BecomesAReleaseIfItFitsNoFrame)
{
    scripted_broker broker{standard};
    auto const tx = broker.begin_transaction();
    broker.receive().answer(extension_outcome(70'000));
    broker.receive().answer(tx.state(extension_outcome(70'000)));
    EXPECT_EQ(broker.seen(), "0 released, 1 released in transaction");
}

TEST(ExtensionOutcome, DoesNotConfirmASend)
{
    client_rig rig;
    auto const to = rig.sender(1);
    auto sending = to.async_send("job", use_future);
    rig.peer.skip_to<transfer>();
    rig.peer.settle(0, 0, extension_outcome(1));
    EXPECT_EQ(error_of(std::move(sending)), error::outcome_unknown);
}

// ---- resumption

struct ResumedDelivery : testing::Test {
    scripted_broker broker{standard, {}, recovering()};
    client::delivery held = broker.receive();
};

TEST_F(ResumedDelivery, CompletesASettleFromTheOutage)
{
    broker.cut();
    auto settling = settle(held, rejected{});
    broker.come_back();
    broker.resume(held);
    EXPECT_EQ(error_of(std::move(settling)), success);
    EXPECT_EQ(broker.seen(), "0 rejected");
}

TEST_F(ResumedDelivery, IsStaleIfTheSenderHasSettledItBeforeTheApplication)
{
    broker.cut();
    broker.come_back();
    broker.resume(held, true);
    EXPECT_EQ(broker.seen(), "");
    EXPECT_EQ(held.try_accept(), error::stale_delivery);
    EXPECT_FALSE(broker.from.try_receive());
}

TEST_F(ResumedDelivery, MayBeMissingFromAnIncompleteMap)
{
    auto const empty = encoded(value{value_map{}});
    broker.cut();
    broker.come_back([&](attach& answer) {
        answer.unsettled = {empty};
        answer.incomplete_unsettled = true;
    });
    broker.resume(held);
    EXPECT_EQ(error_of(settle(held)), success);
    EXPECT_EQ(broker.seen(), "0 accepted");
}

TEST_F(ResumedDelivery, IsNotAffectedByTheAbortOfAnUnknownOne)
{
    auto const tag = octets("unknown");
    broker.cut();
    broker.come_back();
    broker.start_delivery({.delivery_tag = bytes_view{tag}, .resume = true, .aborted = true});
    broker.resume(held);
    EXPECT_EQ(error_of(settle(held)), success);
    EXPECT_EQ(broker.seen(), "1 accepted");
}

TEST_F(ResumedDelivery, NeedsATag)
{
    broker.start_delivery({.delivery_tag = bytes_view{}}, data_message("job"));
    auto const nameless = broker.from.receive(scripted_broker::patience);
    broker.cut();
    broker.come_back();
    EXPECT_TRUE(nameless.stale());
    EXPECT_FALSE(held.stale());
}

TEST(ResumedDeliveryInModeSecond, GetsItsOutcomeAgainAndAwaitsTheSendersSettlement)
{
    scripted_broker broker{
        standard, {.rcv_settle_mode = receiver_settle_mode::second}, recovering()};
    auto const d = broker.receive();
    auto settling = settle(d);
    EXPECT_EQ(broker.seen(), "0 accepted");
    broker.cut();
    broker.come_back();
    broker.resume(d);
    EXPECT_EQ(broker.seen(), "0 accepted");
    broker.settle(d, released{});
    EXPECT_EQ(error_of(std::move(settling)), overruled);
}

// ---- an outcome before the last frame

TEST(EarlyOutcomeOnArtemis, AwaitsTheSendersSettlementInModeSecond)
{
    scripted_broker broker{artemis,
                           {.rcv_settle_mode = receiver_settle_mode::second, .streamed = true}};
    auto const d = broker.receive_start();
    auto settling = settle(d);
    broker.synchronise();
    broker.send_transfer({}, octets("end"));
    EXPECT_EQ(broker.seen(), "0 accepted");
    broker.settle(d, released{});
    EXPECT_EQ(error_of(std::move(settling)), overruled);
}

TEST(EarlyOutcomeOnArtemis, CompletesItsSettleWithTheLastFrame)
{
    scripted_broker broker{artemis, {.streamed = true}};
    auto const d = broker.receive_start();
    auto settling = settle(d, rejected{});
    EXPECT_EQ(broker.seen(), "");
    EXPECT_EQ(settling.wait_for(milliseconds{0}), std::future_status::timeout);
    EXPECT_EQ(read(d), overruled.message());
    broker.send_transfer({}, octets("end"));
    EXPECT_EQ(error_of(std::move(settling)), success);
    EXPECT_EQ(broker.seen(), "0 rejected");
}

TEST(EarlyOutcomeOnArtemis, PrecedesTheDetachOfAClose)
{
    scripted_broker broker{artemis, {.streamed = true}};
    broker.receive_start().reject();
    EXPECT_EQ(broker.seen(), "");
    auto closing = broker.from.async_close(use_future);
    EXPECT_EQ(broker.seen_until("detach"), "0 rejected, detach");
    get(closing);
}

TEST(EarlyOutcomeOnArtemis, FailsItsSettleIfTheBrokerDetaches)
{
    scripted_broker broker{artemis, {.streamed = true}};
    auto settling = settle(broker.receive_start());
    broker.synchronise();
    broker.detach_receiver();
    EXPECT_EQ(error_of(std::move(settling)), error::stale_delivery);
    EXPECT_EQ(broker.seen(), "");
}

// ---- streamed reads

struct StreamedRead : testing::Test {
    scripted_broker broker{standard, {.credit_window = 1, .streamed = true}};
    std::array<std::byte, 16> into{};
};

TEST_F(StreamedRead, IsRefusedWhileAnotherWaitsAndDoesNotDisturbIt)
{
    auto const d = broker.receive_start("ab");
    EXPECT_EQ(read(d), "ab");
    auto waiting = d.async_read_some(into, use_future);
    broker.synchronise();
    EXPECT_EQ(read(d), make_error_code(error::invalid_state).message());
    broker.send_transfer({}, octets("cde"));
    EXPECT_EQ(get(waiting), 3u);
}

TEST_F(StreamedRead, FreesTheCreditOfAPresettledDeliveryWithItsLastByte)
{
    broker.deliver(octets("ab"), true, true);
    auto const d = broker.from.receive(scripted_broker::patience);
    EXPECT_EQ(read(d), "ab");
    broker.send_transfer({}, octets("cd"));
    EXPECT_EQ(read(d, 1), "c");
    EXPECT_EQ(broker.credit(), 0u);
    EXPECT_EQ(read(d), "d");
    EXPECT_EQ(broker.credit(), 1u);
    EXPECT_EQ(read(d), "end");
}

TEST_F(StreamedRead, GetsTheRestOfACompleteDeliveryAfterTheConnectionHasEnded)
{
    auto const d = broker.receive_start("ab");
    broker.send_transfer({}, octets("cd"));
    broker.synchronise();
    EXPECT_EQ(read(d, 1), "a");
    auto const ended = broker.session.ended();
    broker.peer.shut();
    ASSERT_TRUE(ended.next(scripted_broker::patience));
    broker.connection.async_close(use_future).wait();
    EXPECT_EQ(read(d, 2), "bc");
    EXPECT_EQ(read(d), "d");
    EXPECT_EQ(read(d), "end");
}

TEST_F(StreamedRead, ReportsTheDetachInsteadOfTheEndOfAnIncompleteDelivery)
{
    auto const d = broker.receive_start("ab");
    EXPECT_EQ(read(d), "ab");
    auto waiting = d.async_read_some(into, use_future);
    broker.synchronise();
    broker.detach_receiver();
    EXPECT_EQ(error_of(std::move(waiting)), error::link_detached_by_peer);
}

TEST_F(StreamedRead, ThatWaitsEndsWithAnOutcome)
{
    auto const d = broker.receive_start("ab");
    EXPECT_EQ(read(d), "ab");
    auto waiting = d.async_read_some(into, use_future);
    broker.synchronise();
    d.reject();
    EXPECT_EQ(error_of(std::move(waiting)), error::already_settled);
    EXPECT_EQ(broker.seen(), "0 rejected");
}

TEST(StreamedReads, OfTwoDeliveriesGetTheirOwnBytes)
{
    scripted_broker broker{standard, {.streamed = true}};
    auto const first = broker.receive_start("ab");
    broker.send_transfer({}, octets("cd"));
    auto const second = broker.receive_start("x");
    EXPECT_EQ(read(second), "x");
    std::array<std::byte, 16> into{};
    auto waiting = second.async_read_some(into, use_future);
    EXPECT_EQ(read(first), "abcd");
    first.accept();
    EXPECT_EQ(broker.seen(), "0 accepted");
    EXPECT_EQ(read(first), overruled.message());
    broker.send_transfer({}, octets("yz"));
    EXPECT_EQ(text_of(bytes_view{into}.first(get(waiting))), "yz");
}

}  // namespace
}  // namespace sluice::test::settlements_test
