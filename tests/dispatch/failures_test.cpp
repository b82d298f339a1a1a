// Local redelivery, failing listeners, signals, and running out of threads or memory.
#include "support/chaos_proxy.hpp"
#include "support/client_rig.hpp"
#include "support/heap.hpp"
#include "support/numbered.hpp"

#include <sluice/dispatch/transacted_session.hpp>
#include <sluice/node/node.hpp>

#include <boost/asio/post.hpp>
#include <boost/asio/thread_pool.hpp>
#include <gmock/gmock.h>
#include <pthread.h>

#include <csignal>
#include <cstdlib>
#include <future>
#include <new>

// A sanitizer needs its own operators to check the other tests of this program.
#ifndef SLUICE_SANITIZER_HEAP
namespace {
thread_local int allocations_until_failure = 0;  // 0: none fails
}  // namespace

[[gnu::noinline]] void* operator new(std::size_t size)
{
    auto const fails = allocations_until_failure > 0 && --allocations_until_failure == 0;
    auto* const block = fails ? nullptr : std::malloc(size == 0 ? 1 : size);
    if (!block)
        throw std::bad_alloc{};
    return block;
}
[[gnu::noinline]] void operator delete(void* block) noexcept { std::free(block); }
[[gnu::noinline]] void operator delete(void* block, std::size_t) noexcept { std::free(block); }
#endif

namespace sluice::test::failures_test {
namespace {

using namespace std::chrono_literals;
using dispatch::acknowledge;
using dispatch::redelivery;

client::receiver_options manual_credit()
{
    client::receiver_options o;
    o.credit_window = 0;
    return o;
}

struct rig {
    node::node broker;
    chaos_proxy proxy{broker.listen("127.0.0.1", 0).value()};
    client::container container;
    client::connection connection;
    client::session session;

    explicit rig(client::connection_options const& options = strict())
        : connection{
              container.connect("amqp://127.0.0.1:" + std::to_string(proxy.port()), options)},
          session{connection.begin()}
    {
    }
    /// A receiver on a queue that holds the messages 1 to `last`.
    client::receiver filled(int last, std::string const& queue = "q") const
    {
        auto const sender = connection.open_sender(queue);
        for (int n = 1; n <= last; ++n) sender.send(std::to_string(n)).or_throw();
        return session.open_receiver(queue, manual_credit());
    }
};

TEST(LocalRedelivery, RepeatsUnsettledMessagesInOrderWithoutReturningThem)
{
    rig r;
    dispatch::dispatcher d{r.session, {.mode = acknowledge::by_user}};
    auto const c =
        d.register_consumer(r.filled(20), {.prefetch = 4, .redeliver = redelivery::local});
    d.start();
    c.receive(patience).accept();
    auto const second = c.receive(patience);
    EXPECT_EQ(take(c, 8), from_to(3, 10));
    d.recover();
    second.accept();  // it is queued again already
    EXPECT_EQ(take(c, 18), from_to(3, 20));
    d.acknowledge();
    d.close();
    r.session.end();
    EXPECT_EQ(r.broker.stats().delivered, 20U);
    EXPECT_EQ(r.broker.stats().accepted, 20U);
}

TEST(LocalRedelivery, CommitsOnlyWhatWasDeliveredAgainAndReturnsTheRestOnClose)
{
    rig r;
    dispatch::transacted_session work{r.session};
    auto const c = work.incoming().register_consumer(r.filled(4), {.redeliver = redelivery::local});
    work.incoming().start();
    EXPECT_EQ(take(c, 3), from_to(1, 3));
    work.rollback();
    EXPECT_EQ(take(c, 2), from_to(1, 2));
    work.commit();
    work.incoming().close();
    auto const rest = r.session.open_receiver("q");
    for (auto const number : {3, 4}) {
        auto const d = rest.receive(patience);
        EXPECT_EQ(number_of(d), number);
        EXPECT_EQ(d.view().header.prior_deliveries(), 0U);
        d.accept();
    }
}

TEST(LocalRedelivery, KeepsTheOrderForAConsumerThatWasRegisteredAgain)
{
    rig r;
    dispatch::transacted_session work{r.session};
    auto& d = work.incoming();
    auto const c = d.register_consumer(r.filled(8), {.redeliver = redelivery::local});
    d.start();
    for (auto const first : {1, 3}) {
        EXPECT_EQ(take(c, 2), from_to(first, first + 1));
        d.register_consumer(d.unregister_consumer(c));
    }
    EXPECT_EQ(take(c, 2), from_to(5, 6));
    work.rollback();
    EXPECT_EQ(take(c, 8), from_to(1, 8));
    work.commit();
    EXPECT_EQ(d.held(), 0U);
}

TEST(LocalRedelivery, DropsDeliveriesThatThePeerTookBackAfterAReconnect)
{
    rig r{{.reconnect = client::reconnect_options{.initial_delay = 2ms, .keep_links = 0s}}};
    dispatch::dispatcher d{r.session, {.mode = acknowledge::by_user}};
    auto const c = d.register_consumer(r.filled(3), {.redeliver = redelivery::local});
    d.start();
    EXPECT_EQ(take(c, 3), from_to(1, 3));
    r.proxy.reset_all();
    EXPECT_EQ(take(c, 3), from_to(1, 3));
    d.recover();
    EXPECT_EQ(c.waiting(), 3U);
}

TEST(DispatcherClose, InAnOutageWaitsToReturnThePrefetchToAPeerThatKeepsLinks)
{
    rig r{{.reconnect = client::reconnect_options{.initial_delay = 20ms, .max_delay = 20ms}}};
    auto const changes = r.connection.state_changes();
    dispatch::dispatcher d{r.session};
    auto const c = d.register_consumer(r.filled(150));
    d.start();
    EXPECT_EQ(take(c, 2), from_to(1, 2));
    r.connection.begin().end();  // The broker has both accepts.
    r.proxy.set_shut(true);
    r.proxy.reset_all();
    while (changes.next(patience).value().state != client::connection_state::recovering) {}
    auto closing = std::async(std::launch::async, [&] {
        d.close();
        r.connection.close();
    });
    EXPECT_EQ(closing.wait_for(600ms), std::future_status::timeout);
    r.proxy.set_shut(false);
    closing.get();

    auto const next = r.container.connect("amqp://127.0.0.1:" + std::to_string(r.proxy.port()));
    auto const from = next.open_receiver("q");
    for (int n = 3; n <= 150; ++n) {
        auto const m = from.receive(patience);
        ASSERT_EQ(number_of(m), n);
        m.accept();
    }
}

TEST(LocalRedelivery, AMessageThatAlwaysFailsLetsTheOthersPassOnRequest)
{
    rig r;
    std::promise<void> last_seen;
    dispatch::dispatcher d{
        r.session,
        {.on_exception = [](std::exception_ptr const&) {}, .rollback_on_exception = false}};
    d.register_consumer(r.filled(5), {.prefetch = 1, .redeliver = redelivery::local},
                        [&](client::delivery const& m) {
                            if (number_of(m) == 1)
                                throw std::runtime_error{"poison"};
                            if (number_of(m) == 5)
                                last_seen.set_value();
                        });
    d.start();
    EXPECT_EQ(last_seen.get_future().wait_for(patience), std::future_status::ready);
    d.barrier();
    EXPECT_EQ(d.held(), 1U);
}

/// How long a listener needs to fail five times and then succeed. Load only makes it longer.
std::chrono::nanoseconds time_of_five_failures(redelivery how, bool throws)
{
    rig r;
    auto calls = 0;
    std::promise<void> succeeded;
    dispatch::dispatcher d{r.session, {.on_exception = [](std::exception_ptr const&) {}}};
    d.register_consumer(r.filled(1), {.redeliver = how}, [&](client::delivery const&) {
        if (++calls > 5)
            return succeeded.set_value();
        if (throws)
            throw std::runtime_error{"poison"};
        d.recover();
    });
    auto const start = std::chrono::steady_clock::now();
    d.start();
    EXPECT_EQ(succeeded.get_future().wait_for(patience), std::future_status::ready);
    return std::chrono::steady_clock::now() - start;
}

TEST(FailingListener, PausesWhetherItThrowsOrRecovers)
{
    for (auto const how : {redelivery::by_peer, redelivery::local})
        for (auto const throws : {true, false})
            EXPECT_GE(time_of_five_failures(how, throws), 10ms + 20ms + 40ms + 80ms + 160ms);
}

TEST(FailingListener, ReleasesOnRabbitMq3WhichCannotModify)
{
    auto const product =
        encoded(value_map{{symbol{"product"}, "RabbitMQ"}, {symbol{"version"}, "3.10.8"}});
    client_rig r{{}, strict(), {.container_id = "peer", .properties = {product}}};
    dispatch::dispatcher d{r.session, {.rollback_on_exception = false}};
    d.register_consumer(r.receiver(manual_credit()), {.redeliver = redelivery::by_peer},
                        [](client::delivery const&) { throw std::runtime_error{"poison"}; });
    d.start();
    while (r.peer.skip_to<flow>()->link_credit.value_or(0) == 0) {}
    r.peer.deliver(0, data_message("1"));
    EXPECT_EQ(engine::kind_of(r.peer.skip_to<disposition>()->state),
              engine::outcome_kind::released);
    r.peer.shut();
}

#ifndef _WIN32
TEST(DispatcherThread, BlocksAsynchronousSignals)
{
    rig r;
    std::promise<sigset_t> mask;
    dispatch::dispatcher d{r.session};
    d.register_consumer(r.filled(1), {}, [&](client::delivery const&) {
        sigset_t current{};
        pthread_sigmask(SIG_BLOCK, nullptr, &current);
        mask.set_value(current);
    });
    d.start();
    auto const blocked = get(mask.get_future());
    for (auto const signal : {SIGTERM, SIGINT, SIGHUP}) EXPECT_EQ(sigismember(&blocked, signal), 1);
    EXPECT_EQ(sigismember(&blocked, SIGSEGV), 0);
}
#endif

TEST(DispatcherOnTheIoExecutor, RefusesCallsThatWouldBlockIt)
{
    node::node broker;
    auto const port = broker.listen("127.0.0.1", 0).value();
    asio::thread_pool io{1};
    client::container container{client::container_options{.io_executor = io.get_executor()}};
    auto const connection = container.connect("amqp://127.0.0.1:" + std::to_string(port));
    auto const session = connection.begin();
    dispatch::dispatcher d{session};
    auto const c = d.register_consumer(session.open_receiver("q", manual_credit()));
    d.start();
    std::promise<void> done;
    auto finished = done.get_future();
    asio::post(io, [&, done = std::move(done)]() mutable {
        EXPECT_EQ(code_of([&] { d.recover(1s); }), error::invalid_state);
        EXPECT_EQ(code_of([&] { c.receive(1s); }), error::invalid_state);
        EXPECT_EQ(code_of([&] { d.stop(1s); }), error::invalid_state);
        EXPECT_FALSE(c.receive_now());
        done.set_value();
    });
    get(finished);
    EXPECT_FALSE(code_of([&] { d.recover(); }));
}

#ifndef SLUICE_SANITIZER_HEAP

#ifdef __GLIBC__  // needs pthread_setattr_default_np
TEST(DispatcherThread, ThatCannotStartFailsTheCallAndCanBeStartedLater)
{
    rig r;
    dispatch::dispatcher d{r.session};
    pthread_attr_t usual{};
    pthread_attr_t impossible{};
    ASSERT_EQ(pthread_getattr_default_np(&usual), 0);
    pthread_attr_init(&impossible);
    pthread_attr_setstacksize(&impossible, SIZE_MAX / 4 + 1);
    ASSERT_EQ(pthread_setattr_default_np(&impossible), 0);
    EXPECT_EQ(code_of([&] { d.start(); }), error::out_of_resources);
    pthread_setattr_default_np(&usual);
    EXPECT_FALSE(d.running());
    d.start();
    EXPECT_EQ(take(d.register_consumer(r.filled(1)), 1), numbers{1});
}
#endif

TEST(DispatcherThread, ThatRunsOutOfMemoryEndsItsSessionAndLosesNoMessage)
{
    for (auto failing = 1; failing <= 6; ++failing) {
        rig r;
        auto const arm = [failing](std::exception_ptr const&) {
            if (allocations_until_failure == 0)
                allocations_until_failure = failing;
        };
        auto const poison = std::make_exception_ptr(std::runtime_error{"poison"});
        dispatch::dispatcher d{r.session, {.on_exception = arm, .failure_backoff_max = 1ms}};
        d.register_consumer(r.filled(1), {},
                            [&](client::delivery const&) { std::rethrow_exception(poison); });
        auto const idle = d.register_consumer(r.filled(0, "empty"));
        d.start();
        EXPECT_EQ(code_of([&] { idle.receive(patience); }), error::out_of_resources) << failing;
        EXPECT_THAT([&] { d.start(); }, testing::ThrowsMessage<boost::system::system_error>(
                                            testing::HasSubstr("ran out of memory")));
        // The failure also ends the connection if it strikes while this thread writes for it.
        auto const other =
            r.container.connect("amqp://127.0.0.1:" + std::to_string(r.proxy.port()));
        EXPECT_EQ(number_of(other.open_receiver("q").receive(patience)), 1) << failing;
    }
}

#endif

}  // namespace
}  // namespace sluice::test::failures_test
