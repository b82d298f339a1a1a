// Credit on demand, at the limit of failed messages, and while a drain is held up.
#include "client/driver/receiver_core.hpp"
#include "client/state/credit_ledger.hpp"
#include "client/state/prefetch_policy.hpp"
#include "support/held_thread.hpp"
#include "support/scripted_broker.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <exception>
#include <functional>
#include <future>
#include <vector>

namespace sluice::test::credit_limits_test {
namespace {

using namespace std::chrono_literals;
using asio::use_future;
using client::detail::credit_ledger;
using client::detail::credit_order;
using client::detail::drain_purpose;
using client::detail::exemption;

constexpr auto standard = scripted_broker::standard;
constexpr auto patience = scripted_broker::patience;

// ---- credit on demand

/// Its receiver may have three messages unsettled.
struct CreditOnDemand : testing::Test, scripted_broker {
    CreditOnDemand() : scripted_broker{standard, with_credit(0)}
    {
        all_at_once(container,
                    [&] { client::detail::receiver_core::of(from).request_on_demand(3, 1ms); });
    }
    client::delivery request()
    {
        auto receiving = from.async_receive(use_future);
        await_credit();
        EXPECT_EQ(credit(), 1u);
        deliver(data_message("job"));
        return get(receiving);
    }
};

TEST_F(CreditOnDemand, IsGrantedOnlyForACallThatWaits)
{
    EXPECT_EQ(credit(), 0u);
    request().accept();
    EXPECT_EQ(credit(), 0u);
}

TEST_F(CreditOnDemand, WaitsForASettlementAtTheLimit)
{
    std::vector const held{request(), request(), request()};
    auto receiving = from.async_receive(use_future);
    EXPECT_EQ(credit(), 0u);
    held.front().accept();
    await_credit();
    deliver(data_message("job"));
    EXPECT_TRUE(get(receiving));
}

TEST_F(CreditOnDemand, RisesToTheLimitForADrain)
{
    auto draining = from.async_drain(use_future);
    EXPECT_EQ(credit(), 3u);
    deliver(data_message("job"));
    answer_drain();
    EXPECT_EQ(error_of(std::move(draining)), error_code{});
    EXPECT_TRUE(from.try_receive());
}

TEST_F(CreditOnDemand, NeedsMoreThanOneDrainToFindTheQueueEmpty)
{
    auto receiving = from.async_receive_unless_empty(use_future);
    seen_until("drain");
    answer_drain();
    synchronise();
    await_credit();
    deliver(data_message("job"));
    EXPECT_TRUE(get(receiving));
}

// ---- the limit of failed messages

struct work_failure : std::exception {};

TEST(AdaptiveReceiver, RequestsNothingForADrainAtItsLimitOfFailedMessages)
{
    scripted_broker broker{standard,
                           {.adaptive_prefetch = true, .prefetch_max = 1, .prefetch_bytes_max = 1}};
    broker.await_credit();
    EXPECT_THROW(
        {
            auto const first = broker.receive();
            auto second = broker.from.async_receive(patience, use_future);
            broker.await_credit();
            broker.deliver(data_message("job"));
            auto const other = get(second);
            throw work_failure{};
        },
        work_failure);
    auto const kept = std::pair{broker.from.receive(patience), broker.from.receive(patience)};
    if (broker.credit() > 0)  // It was granted before the failure.
        broker.receive().accept();
    auto const draining = broker.from.async_drain(use_future);
    EXPECT_EQ(broker.credit(), 0u);
}

// ---- a check for an empty queue that is held up

/// Runs `attempt` on a receiver with a short timeout, and with longer ones until it returns true.
bool with_some_timeout(std::function<bool(scripted_peer&, client::receiver const&)> const& attempt)
{
    for (auto timeout = 100ms; timeout < 4s; timeout *= 3) {
        client_rig rig;
        auto options = with_credit(5);
        options.timeout = timeout;
        auto opening = in_background([&] { return rig.session.open_receiver("q", options); });
        rig.peer.attach_link();
        auto const from = get(opening).value;
        if (from && attempt(rig.peer, *from))
            return true;
    }
    return false;
}

void await_flow(scripted_peer& peer, bool drain)
{
    while (peer.skip_to<flow>()->drain != drain) {}
}

TEST(UnansweredCheck, GoesOnWhileTheFramesOfALargeMessageArrive)
{
    EXPECT_TRUE(with_some_timeout([](scripted_peer& peer, client::receiver const& from) {
        auto const whole = data_message("a large message");
        auto receiving = from.async_receive_unless_empty(client::no_timeout, use_future);
        await_flow(peer, true);
        peer.deliver(0, bytes_view{whole}.first(8), false, {}, true);
        await_flow(peer, false);
        peer.send(transfer{}, 0, bytes_view{whole}.subspan(8));
        try {
            return static_cast<bool>(get(receiving));
        } catch (boost::system::system_error const&) {
            return false;
        }
    }));
}

TEST(UnansweredCheck, TimesOutOnceALargeMessageHasStalled)
{
    EXPECT_TRUE(with_some_timeout([](scripted_peer& peer, client::receiver const& from) {
        peer.skip_to<flow>();
        peer.deliver(0, bytes_view{data_message("a large message")}.first(8), false, {}, true);
        return error_of(from.async_receive_unless_empty(client::no_timeout, use_future))
               == error::timed_out;
    }));
}

TEST(AnsweredCheck, DoesNotFindTheQueueEmptyWhileAMessageIsIncomplete)
{
    auto const whole = data_message("a large message");
    scripted_broker broker{standard, with_credit(5)};
    auto receiving = broker.from.async_receive_unless_empty(use_future);
    broker.seen_until("drain");
    broker.deliver(bytes_view{whole}.first(8), true);
    broker.answer_drain();
    broker.synchronise();
    broker.send_transfer({}, bytes_view{whole}.subspan(8));
    EXPECT_TRUE(get(receiving));
}

TEST(AnsweredCheck, IsRepeatedWhileAnotherReceiverKeepsTheSessionWindowClosed)
{
    auto narrow = from_zero();
    narrow.incoming_window = 2;
    narrow.buffered_bytes_max = 1;
    client_rig rig{narrow};
    auto const from = rig.receiver(with_credit(5));
    rig.peer.skip_to<flow>();
    auto const unread = rig.receiver({.credit_window = 100, .inbox_max = 1});
    std::uint32_t sent = 0;
    for (auto is_closed = false; !is_closed;) {
        unread.request_flow();
        auto const theirs = rig.peer.skip_to<flow>();
        auto const limit = theirs->next_incoming_id.value().value() + theirs->incoming_window;
        is_closed = limit == sent && theirs->incoming_window == 0;
        if (theirs->handle == handle{1})
            for (; sent < limit; ++sent)
                rig.peer.deliver(sent, data_message("job"), false, handle{1});
    }

    auto const receiving = from.async_receive_unless_empty(use_future);
    await_flow(rig.peer, true);
    rig.peer.send(flow{.next_incoming_id = transfer_id{0},
                       .incoming_window = 100,
                       .next_outgoing_id = transfer_id{sent},
                       .outgoing_window = 100,
                       .handle = handle{0},
                       .delivery_count = sequence_number{5},
                       .link_credit = 0,
                       .drain = true});
    await_flow(rig.peer, false);
    await_flow(rig.peer, true);
    EXPECT_EQ(receiving.wait_for(0s), std::future_status::timeout);
}

// ---- adaptive prefetch

TEST(AdaptivePolicy, GrantsOnlyWhenNoCreditIsLeftIfThePeerNeedsThat)
{
    client::detail::prefetch_policy policy;
    policy.on_attached({.round_trip = 20ms, .tops_up = false});
    engine::prefetch_observation link;
    std::chrono::microseconds arrival{};
    for (; link.now < 2s; link.now += 1ms) {
        auto const arrived = link.now >= arrival ? std::min(link.credit, 3u) : 0u;
        link.credit -= arrived;
        link.arrived += arrived;
        link.queued += arrived;
        link.waiting = link.queued == 0;
        if (auto const credit = policy.update(link).credit.value_or(link.credit);
            credit > link.credit) {
            ASSERT_EQ(link.credit, 0u);
            ASSERT_LE(link.queued, policy.controller().window() / 2);
            link.credit = credit;
            arrival = link.now + 20ms;
        }
        link.queued -= std::min(link.queued, 1u);
    }
    EXPECT_GT(link.arrived, 500u);
}

TEST(AdaptivePolicy, ReleasesNoSurplusIfTheApplicationHasMeanwhileAskedToKeepIt)
{
    using client::detail::prefetch_policy;
    for (auto const keeps : {false, true}) {
        prefetch_policy policy;
        policy.on_attached(
            {.round_trip = 1ms, .drains = true, .releases = prefetch_policy::releasing::in_order});
        engine::prefetch_observation link{.arrived = 100, .queued = 100};
        while (!policy.update(link).drain) ASSERT_LT(link.now += 100ms, 1min);
        policy.keep_messages(keeps);
        policy.on_drained();
        EXPECT_EQ(policy.update(link).release, !keeps);
    }
}

// ---- the ledger

constexpr credit_order set_to(std::uint32_t credit) { return {credit_order::kind::set, credit}; }

credit_ledger with_lent_credit()
{
    credit_ledger ledger{0};
    ledger.on_attached(0, 0);
    ledger.lend();
    return ledger;
}

TEST(LentCredit, IsNotGrantedAgainOnceThePeerHasUsedItUp)
{
    auto checked = with_lent_credit();
    checked.on_drain(drain_purpose::check, {});
    EXPECT_EQ(checked.on_drain_end({}, true), credit_order{});

    auto lost = with_lent_credit();
    lost.on_lost(0);
    EXPECT_EQ(lost.on_attached(0, 0), credit_order{});
}

TEST(LentCredit, OutlastsALossIfTheApplicationDrainsIt)
{
    auto ledger = with_lent_credit();
    ledger.on_drain(drain_purpose::fetch, {.credit = 1});
    ledger.on_lost(1);
    EXPECT_EQ(ledger.on_attached(0, 0), set_to(1));
}

TEST(ManualCredit, IsRestoredOnceForAMessageThatALossCutsDuringACheck)
{
    credit_ledger ledger{0};
    ledger.on_attached(0, 0);
    ledger.on_request(set_to(2));
    ledger.on_drain(drain_purpose::check, {.credit = 2});
    ledger.on_arrival();
    EXPECT_EQ(ledger.on_discarded(1, true), credit_order{});
    EXPECT_EQ(ledger.on_drain_end({.credit = 1}, false), set_to(2));
}

TEST(RampingPrefetch, GrantsNothingWhileItIsFullOfMessagesFromBeforeALoss)
{
    credit_ledger ledger{std::nullopt};
    ledger.start_small();
    auto const prefetch = ledger.on_attached(0, 0).value;
    ledger.on_lost(0);
    EXPECT_EQ(ledger.on_attached(0, prefetch + 5), set_to(0));
    EXPECT_EQ(ledger.on_handed_out(), credit_order{});
    EXPECT_EQ(ledger.on_taken(0), (credit_order{credit_order::kind::window, prefetch}));
}

TEST(ExemptDelivery, KeepsItsExemptionAtTheLimit)
{
    credit_ledger ledger{10};
    ledger.allow_unseen(1);
    auto first = exemption::none;
    auto second = exemption::none;
    ASSERT_TRUE(ledger.exempt(first, exemption::unseen));
    EXPECT_FALSE(ledger.exempt(second, exemption::unseen));
    EXPECT_TRUE(ledger.exempt(first, exemption::unseen));
    EXPECT_EQ(ledger.exempted(), 1u);
}

}  // namespace
}  // namespace sluice::test::credit_limits_test
