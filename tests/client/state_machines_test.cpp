// The client's state machines, without threads: every state meets every event.
#include "client/state/delivery_ledger.hpp"
#include "client/state/host_list.hpp"
#include "client/state/lifecycle.hpp"
#include "client/state/lone_sends.hpp"
#include "client/state/retry_schedule.hpp"
#include "client/state/send_ledger.hpp"

#include <gmock/gmock.h>

namespace sluice::client::detail::state_machines_test {
namespace {

using testing::ElementsAre;

/// Row `i` holds the results for the state with the value `i`, in the order of the events.
template <class Event, class State>
void expect_table(std::vector<std::vector<State>> const& rows, State last_state, Event last_event)
{
    ASSERT_EQ(rows.size(), static_cast<std::size_t>(last_state) + 1);
    for (std::size_t state = 0; state < rows.size(); ++state) {
        ASSERT_EQ(rows[state].size(), static_cast<std::size_t>(last_event) + 1);
        for (std::size_t event = 0; event < rows[state].size(); ++event)
            EXPECT_EQ(after(static_cast<State>(state), static_cast<Event>(event)),
                      rows[state][event])
                << "state " << state << ", event " << event;
    }
}

TEST(Lifecycle, EveryStateMeetsEveryEvent)
{
    using enum phase;
    // Events: opened, lost, close_requested, ended.
    expect_table({{open, postponed, closing, ended},
                  {open, postponed, closing, ended},
                  {open, recovering, closing, ended},
                  {open, recovering, closing, ended},
                  {closing, closing, closing, ended},
                  {ended, ended, ended, ended}},
                 ended, life_event::ended);
}

TEST(SendLedger, EveryStateMeetsEveryEvent)
{
    using enum send_state;
    // Events: handed_over, forgotten, lost_unsent, lost_whole, completed, released.
    expect_table({{queued, held, held, held, done, done},
                  {queued, queued, held, in_doubt, abandoned, done},
                  {resuming, held, in_doubt, in_doubt, done, done},
                  {resuming, resuming, in_doubt, in_doubt, abandoned, done},
                  {abandoned, abandoned, done, done, abandoned, done},
                  {done, done, done, done, done, done}},
                 done, send_event::released);
}

TEST(DeliveryLedger, EveryStateMeetsEveryEvent)
{
    using enum delivery_status;
    // Events: answered, lost, resumed, forgotten, settled.
    expect_table({{answered, away, held, stale, settled},
                  {answered, away_answered, answered, stale, settled},
                  {away_answered, away, held, stale, settled},
                  {away_answered, away_answered, answered, stale, settled},
                  {stale, stale, stale, stale, stale},
                  {settled, settled, settled, settled, settled}},
                 settled, delivery_event::settled);
}

using payload = std::shared_ptr<int>;
using sends = send_ledger<payload>;

TEST(SendLedger, KeepsThePayloadOfACancelledSendUntilTheEngineIsDone)
{
    sends ledger;
    auto const data = std::make_shared<int>();
    auto& send = ledger.add(payload{data});
    auto const id = send.id;
    ledger.apply(send, send_event::handed_over);
    EXPECT_TRUE(ledger.apply(send, send_event::completed));
    EXPECT_EQ(data.use_count(), 2);
    EXPECT_FALSE(ledger.apply(send, send_event::released));
    EXPECT_EQ(data.use_count(), 1);
    ledger.add(payload{});
    EXPECT_EQ(ledger.find(id), nullptr);
}

TEST(SendLedger, GivesCreditToTheOldestSendsThatTheEngineStillHas)
{
    sends ledger;
    for (int i = 0; i < 100; ++i) {
        auto& send = ledger.add(payload{});
        ledger.apply(send, send_event::handed_over);
        ledger.wait_for_credit(send);
    }
    for (sends::key id = 1; id < 96; ++id)
        ledger.apply(*ledger.find(id), id == 50 ? send_event::lost_unsent : send_event::released);
    std::vector<sends::key> granted;
    ledger.grant_credit(2, [&](sends::entry const& send) { granted.push_back(send.id); });
    EXPECT_THAT(granted, ElementsAre(0, 96, 97));
    EXPECT_EQ(ledger.without_credit(), 2u);
}

TEST(SendLedger, ExpiresPendingSendsByTheirEarliestDeadline)
{
    sends ledger;
    auto& late = ledger.add(payload{});
    auto& early = ledger.add(payload{});
    EXPECT_TRUE(ledger.limit(late, clock_time{30}));
    EXPECT_TRUE(ledger.limit(early, clock_time{10}));
    EXPECT_FALSE(ledger.limit(early, clock_time{20}));
    EXPECT_THAT(ledger.expire(clock_time{10}), ElementsAre(early.id));
    EXPECT_EQ(ledger.next_due(), clock_time{30});
}

TEST(DeliveryLedger, HoldsAnAnsweredDeliveryAcrossALossUntilItIsSettled)
{
    delivery_ledger<payload> ledger;
    auto const data = std::make_shared<int>();
    auto const id = ledger.add(data);
    for (auto const e : {delivery_event::lost, delivery_event::answered, delivery_event::resumed})
        ledger.apply(id, e);
    EXPECT_EQ(ledger.status(id), delivery_status::answered);
    ledger.apply(id, delivery_event::settled);
    EXPECT_EQ(data.use_count(), 1);
    EXPECT_EQ(ledger.find(id), nullptr);
}

TEST(SequenceMap, VisitsWhatRemainsWhileValuesAreRemoved)
{
    sequence_map<std::uint64_t> map;
    for (std::uint64_t i = 0; i < 200; ++i) map.append() = i;
    map.for_each([&](std::uint64_t value) {
        if (value % 67 != 0)
            map.take(value);
    });
    std::vector<std::uint64_t> left;
    map.for_each([&](std::uint64_t value) { left.push_back(value); });
    EXPECT_THAT(left, ElementsAre(0, 67, 134));
    EXPECT_EQ(from_context(to_context(67), map.end_key()), 67u);
}

host_list hosts(std::initializer_list<char const*> texts)
{
    std::vector<net::url> urls;
    for (auto const* const text : texts) urls.push_back(*net::parse_url(text));
    return host_list{std::move(urls)};
}

TEST(HostList, ARedirectNeverLeavesTls)
{
    auto const anywhere = [](redirection const&) { return true; };
    auto list = hosts({"amqps://a:1", "amqp://plain:2"});
    EXPECT_FALSE(list.redirect({.network_host = "plain", .port = 2}, anywhere));
    EXPECT_FALSE(list.redirect({.network_host = "b\r\nHost: c", .port = 2}, anywhere));
    EXPECT_TRUE(list.redirect({.network_host = "other", .port = 3}, anywhere));
    EXPECT_EQ(list.current().url.to_string(), "amqps://other:3");
}

TEST(HostList, AdvertisedHostsAreLimitedAndKeepTls)
{
    value_list entries{value{value_map{{"network-host", "plain"}, {"scheme", "amqp"}}}};
    for (int port = 1; port < 100; ++port)
        entries.emplace_back(value_map{{"network-host", "b"}, {"port", port}});
    auto list = hosts({"amqps://a"});
    list.learn({{"failover-server-list", entries}});
    EXPECT_EQ(list.size(), 1 + host_list::advertised_max);
    list.advance();
    EXPECT_EQ(list.current().url.to_string(), "amqps://b:1");
}

TEST(RetrySchedule, TheDelayGrowsWithEachRoundUntilTheAttemptsAreUsedUp)
{
    reconnect_options const options{.jitter = 0, .max_delay = milliseconds{300}, .max_attempts = 5};
    retry_schedule schedule;
    std::vector<std::int64_t> delays;
    for (int i = 0; i < 6; ++i) {
        failed_attempt attempt;
        schedule.decide(options, attempt, retry_schedule::proposal::back_off, clock_time{0}, 2);
        delays.push_back(attempt.next_delay.value_or(milliseconds{-1}).count());
    }
    EXPECT_THAT(delays, ElementsAre(100, 100, 200, 200, 300, -1));
}

TEST(RetrySchedule, OnlyWrongCredentialsRuleOutEveryHost)
{
    auto const scope = [](error code) { return scope_of({make_error_code(code), {}, {}}, false); };
    for (auto const code : {error::tls_setup_failed, error::tls_refused, error::websocket_failed,
                            error::sasl_system_error})
        EXPECT_EQ(scope(code), fault_scope::moment);
    EXPECT_EQ(scope(error::tls_verify_failed), fault_scope::host);
    EXPECT_EQ(scope(error::sasl_auth_failed), fault_scope::all);
}

unsigned use_up(lone_sends& sends)
{
    unsigned count = 0;
    while (sends.take()) ++count;
    EXPECT_FALSE(sends.allowed());
    return count;
}

TEST(LoneSends, TheAllowanceDoublesWhileProbesArriveAlone)
{
    lone_sends sends;
    std::vector<unsigned> allowances;
    for (int i = 0; i < 10; ++i) {
        allowances.push_back(use_up(sends));
        sends.on_turn(1);
        sends.on_turn(0);
    }
    EXPECT_THAT(allowances, ElementsAre(0, 1, 3, 7, 15, 31, 63, 127, 255, 255));
}

TEST(LoneSends, ABatchEndsTheAllowanceAndASuspensionOnlyInterruptsIt)
{
    lone_sends sends;
    sends.on_turn(1);
    sends.suspend();
    EXPECT_EQ(use_up(sends), 0u);
    sends.on_turn(1);
    EXPECT_EQ(use_up(sends), 3u);
    sends.on_turn(1);
    sends.on_turn(2);
    EXPECT_EQ(use_up(sends), 0u);
    sends.on_turn(1);
    EXPECT_EQ(use_up(sends), 1u);
}

}  // namespace
}  // namespace sluice::client::detail::state_machines_test
