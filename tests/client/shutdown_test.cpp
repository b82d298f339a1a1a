// Closing stops handlers from starting, and waits for those that are running.
#include "support/node_rig.hpp"
#include "support/numbered.hpp"

#include <sluice/client/consumer.hpp>
#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/detached.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <latch>

namespace sluice::test::shutdown_test {
namespace {

using namespace std::chrono_literals;
using clock = std::chrono::steady_clock;
using std::this_thread::sleep_for;
using testing::HasSubstr;

/// A handler that takes a while and then accepts.
struct worker {
    void operator()(client::delivery const& d)
    {
        ++started;
        sleep_for(time);
        accepted += d.try_accept() ? 0 : 1;
        ++returned;
    }
    void await_start() const
    {
        EXPECT_TRUE(eventually([this] { return started > 0; }));
    }

    std::chrono::milliseconds time = 200ms;
    std::atomic<int> started{0};
    std::atomic<int> accepted{0};
    std::atomic<int> returned{0};
};

/// Returns once the functions that were posted to the session's executor have run.
void let_handlers_run(client::session const& on)
{
    for (int i = 0; i < 3; ++i) get(asio::post(on.get_executor(), asio::use_future));
}

using ending = std::function<void(node_rig&, client::receiver const&)>;

std::vector<std::pair<char const*, ending>> endings()
{
    return {
        {"close", [](node_rig&, auto const& r) { r.close(); }},
        {"stop", [](node_rig&, auto const& r) { r.stop(); }},
        {"end", [](node_rig& rig, auto const&) { rig.session.end(); }},
        {"connection", [](node_rig& rig, auto const&) { rig.connection.close(); }},
        {"async_close", [](node_rig&, auto const& r) { get(r.async_close(asio::use_future)); }},
        {"async_stop", [](node_rig&, auto const& r) { get(r.async_stop(20s, asio::use_future)); }},
        {"async_end",
         [](node_rig& rig, auto const&) { get(rig.session.async_end(asio::use_future)); }},
        {"async connection",
         [](node_rig& rig, auto const&) { get(rig.connection.async_close(asio::use_future)); }},
        {"container", [](node_rig& rig, auto const&) { rig.container.reset(); }},
    };
}

TEST(Shutdown, ARunningHandlerFinishesAndSettlesAndNoOtherStarts)
{
    for (auto const& [name, end] : endings()) {
        SCOPED_TRACE(name);
        worker work;
        node_rig rig;
        auto const from = rig.prefetched("q", 100);
        from.on_message(std::ref(work));
        work.await_start();
        end(rig, from);
        int const calls = work.returned;
        EXPECT_EQ(work.accepted, work.started);
        EXPECT_EQ(rig.length("q"), 100u - static_cast<unsigned>(calls));
        rig.container.reset();
        EXPECT_EQ(work.started, calls);
        EXPECT_LT(calls, 50);
    }
}

TEST(Shutdown, AHandlerThatIsQueuedBehindAnotherDoesNotStart)
{
    std::latch closed{1};
    worker work;
    node_rig rig;
    auto const from = rig.prefetched("q", 1);
    asio::post(rig.session.get_executor(), [&] { closed.wait(); });
    from.on_message(std::ref(work));
    from.close();
    closed.count_down();
    let_handlers_run(rig.session);
    EXPECT_EQ(work.started, 0);
}

TEST(Shutdown, AHandlerMayCloseAndIsNotCalledAgain)
{
    for (auto const& [name, end] : endings()) {
        SCOPED_TRACE(name);
        std::atomic<int> calls{0};
        std::promise<void> ended;
        node_rig rig;
        auto const from = rig.prefetched("q", 50);
        from.on_message([&, &close = end](client::delivery const& d) {
            d.accept();
            if (++calls != 10)
                return;
            close(rig, from);
            ended.set_value();
        });
        get(ended.get_future());
        rig.container.reset();
        EXPECT_EQ(calls, 10);
    }
}

TEST(Shutdown, AHandlerThatStartsAnAsynchronousCloseCanStillSettle)
{
    std::atomic<bool> settled{false};
    std::promise<bool> seen;
    node_rig rig;
    auto const from = rig.prefetched("q", 1);
    from.on_message([&](client::delivery const& d) {
        rig.connection.async_close([&](error_code) { seen.set_value(settled); });
        sleep_for(20ms);
        settled = !d.try_accept();
    });
    EXPECT_TRUE(get(seen.get_future()));
    EXPECT_EQ(rig.length("q"), 0u);
}

TEST(Shutdown, DestroyingTheLastHandleStopsTheHandler)
{
    std::latch dropped{1};
    std::atomic<int> calls{0};
    node_rig rig;
    auto from = rig.prefetched("q", 50);
    from.on_message([&](client::delivery const& d) {
        ++calls;
        dropped.wait();
        d.accept();
    });
    EXPECT_TRUE(eventually([&] { return calls > 0; }));
    from = {};
    dropped.count_down();
    let_handlers_run(rig.session);
    EXPECT_EQ(calls, 1);
}

TEST(Shutdown, AHandlerOnATemporaryReceiverRunsUntilItsConnectionCloses)
{
    auto const witness = std::make_shared<std::atomic<int>>(0);
    node_rig rig;
    rig.session.open_receiver("q").on_message([witness](client::delivery const& d) {
        d.accept();
        ++*witness;
    });
    rig.fill("q", 3);
    EXPECT_TRUE(eventually([&] { return *witness == 3; }));
    rig.connection.close();
    EXPECT_TRUE(eventually([&] { return witness.use_count() == 1; }));
    EXPECT_EQ(rig.length("q"), 0u);
}

TEST(Shutdown, AHandlerOfSeveralSecondsIsWaitedFor)
{
    worker work{.time = 2s};
    node_rig rig;
    auto const from = rig.prefetched("q", 1);
    from.on_message(std::ref(work));
    work.await_start();
    from.close();
    EXPECT_EQ(work.accepted, 1);
    EXPECT_THAT(rig.log.lines(), testing::IsEmpty());
}

TEST(Shutdown, TheTimeoutEndsTheWaitWithAnErrorInTheLog)
{
    std::latch started{1};
    std::latch closed{1};
    node_rig rig;
    client::receiver_options brief;
    brief.timeout = 2s;
    auto const from = rig.prefetched("q", 1, brief);
    from.on_message([&](client::delivery const&) {
        started.count_down();
        closed.wait();
    });
    started.wait();
    auto const began = clock::now();
    from.close();
    EXPECT_GE(clock::now() - began, 2s);
    closed.count_down();
    EXPECT_THAT(rig.log.wait_for("still running"), HasSubstr("receiver from 'q'"));
}

TEST(Shutdown, StopFailsIfAHandlerThatHasSettledOutlastsIt)
{
    std::latch settled{1};
    std::latch stopped{1};
    node_rig rig;
    auto const from = rig.prefetched("q", 1);
    from.on_message([&](client::delivery const& d) {
        d.accept();
        settled.count_down();
        stopped.wait();
    });
    settled.wait();
    EXPECT_EQ(code_of([&] { from.stop(200ms); }), make_error_code(error::timed_out));
    stopped.count_down();
    EXPECT_NO_THROW(from.stop());
}

TEST(Shutdown, StopFailsIfAHandlerOutlastsItAfterTheConnectionHasEnded)
{
    std::latch started{2};
    std::latch stopped{1};
    node_rig rig;
    auto const work = [&] {
        started.count_down();
        stopped.wait();
    };
    rig.fill("q", 1);
    auto const consuming = rig.connection.consume("q", [&](client::delivery const&) { work(); });
    auto const serving = client::responder::open(rig.session, "prices", [&](message const& m) {
        work();
        return m;
    });
    auto const asking = client::requester::open(rig.connection.begin(), "prices");
    asking.async_request(message{"tea"}, asio::detached);
    started.wait();
    rig.broker.stop_now();
    EXPECT_TRUE(eventually([&] { return rig.connection.error() != nullptr; }));
    EXPECT_EQ(code_of([&] { consuming.stop(50ms); }), make_error_code(error::timed_out));
    EXPECT_EQ(code_of([&] { serving.stop(50ms); }), make_error_code(error::timed_out));
    stopped.count_down();
    EXPECT_NO_THROW(consuming.stop());
    EXPECT_NO_THROW(serving.stop());
}

TEST(Shutdown, AHandlerThatAwaitsItsOwnStopDoesNotFailIt)
{
    std::promise<std::error_code> result;
    node_rig rig;
    auto const from = rig.prefetched("q", 1);
    from.on_message([&](client::delivery const& d) {
        d.accept();
        from.stop();
        result.set_value(code_of([&] { from.async_stop(20ms, asio::use_future).get(); }));
    });
    auto stopped = result.get_future();
    EXPECT_EQ(get(stopped), std::error_code{});
    from.close();
}

TEST(Shutdown, StopWaitsForAHandlerThatHasSettledAlready)
{
    std::latch settled{1};
    std::atomic<bool> returned{false};
    node_rig rig;
    auto const from = rig.prefetched("q", 1);
    from.on_message([&](client::delivery const& d) {
        d.accept();
        settled.count_down();
        sleep_for(300ms);
        returned = true;
    });
    settled.wait();
    from.stop();
    EXPECT_TRUE(returned);
}

TEST(Shutdown, AHandlerThatIsBlockedInACallIsAbortedAfterAMoment)
{
    using call = std::function<void(client::receiver const&)>;
    for (auto const& blocked :
         std::vector<call>{[](auto const& empty) { empty.receive(); },
                           [](auto const& empty) { empty.async_receive(asio::use_future).get(); },
                           [](auto const& empty) { std::ignore = empty.detached().next(); }}) {
        std::latch started{1};
        std::atomic<bool> returned{false};
        node_rig rig;
        auto const empty = rig.session.open_receiver("empty");
        auto const from = rig.prefetched("q", 1);
        from.on_message([&](client::delivery const&) {
            started.count_down();
            try {
                blocked(empty);
            } catch (boost::system::system_error const&) {  // aborted by the close
            }
            returned = true;
        });
        started.wait();
        get(rig.connection.async_close(asio::use_future));
        EXPECT_TRUE(returned);
    }
}

TEST(Shutdown, ACallThatTheCloseDoesNotAbortGoesOnAndIsLogged)
{
    std::latch started{1};
    std::promise<std::string> received;
    node_rig rig;
    auto const other = rig.session.open_receiver("other");
    auto const from = rig.prefetched("q", 1);
    from.on_message([&](client::delivery const&) {
        started.count_down();
        received.set_value(std::string{*other.receive().message().body_text()});
    });
    started.wait();
    get(from.async_close(asio::use_future));
    EXPECT_THAT(rig.log.wait_for("still blocked"), HasSubstr("receiver from 'q'"));
    rig.fill("other", 1);
    EXPECT_EQ(get(received.get_future()), "0");
}

TEST(Shutdown, CancellingACloseEndsItsWaitForAHandler)
{
    std::latch started{1};
    std::latch done{1};
    node_rig rig;
    auto const from = rig.prefetched("q", 1);
    from.on_message([&](client::delivery const&) {
        started.count_down();
        done.wait();
    });
    started.wait();
    asio::io_context io;
    asio::cancellation_signal cancel;
    error_code result;
    from.async_close(asio::bind_executor(
        io, asio::bind_cancellation_slot(cancel.slot(), [&](error_code ec) { result = ec; })));
    cancel.emit(asio::cancellation_type::terminal);
    io.run_for(10s);
    done.count_down();
    EXPECT_EQ(result, error::operation_aborted);
}

/// A listener with one client, whose message the handler `work` has got.
struct served {
    served()
    {
        client::server_handlers handlers;
        handlers.on_link = [this](client::link_request const& asked) {
            ++links;
            asked.accept_receiver().on_message(std::ref(work));
        };
        handlers.on_closed = [this](client::connection const&, client::failure_ptr const&) {
            sleep_for(200ms);
            ++closed;
        };
        listener = container.listen("127.0.0.1", 0, {}, handlers);
        connection = container.connect("amqp://" + listener.address());
        outcome = connection.open_sender("q").async_send("x", asio::use_future);
        work.await_start();
    }

    worker work;
    std::atomic<int> links{0};
    std::atomic<int> closed{0};
    client::container container;
    client::listener listener;
    client::connection connection;
    std::future<client::outcome> outcome;
};

TEST(Shutdown, StoppingAListenerWaitsForItsMessageHandlersAndOnClosed)
{
    served s;
    s.listener.stop();
    EXPECT_EQ(s.work.returned, 1);
    EXPECT_EQ(s.closed, 1);
    EXPECT_TRUE(get(s.outcome).accepted());
}

TEST(Shutdown, AStoppedListenerStartsNoHandlerForARequest)
{
    served s;
    auto opened = s.connection.async_open_sender("late", asio::use_future);
    auto stopped = s.listener.async_stop({}, asio::use_future);
    int const before = s.links;
    get(stopped);
    EXPECT_EQ(s.links, before);
}

TEST(Shutdown, AResponderServesNothingAfterItsLastHandle)
{
    std::latch dropped{1};
    std::atomic<int> calls{0};
    node_rig rig;
    auto const asking = client::requester::open(rig.connection.begin(), "prices");
    for (int i = 0; i < 400; ++i) asking.async_request(message{"tea"}, asio::detached);
    auto serving = client::responder::open(rig.session, "prices", [&](message const& m) {
        if (++calls == 13)
            dropped.wait();
        return m;
    });
    EXPECT_TRUE(eventually([&] { return calls == 13; }));
    serving = {};
    dropped.count_down();
    EXPECT_TRUE(eventually([&] { return asking.counters().replies >= 13; }));
    let_handlers_run(rig.session);
    EXPECT_EQ(calls, 13);
}

TEST(Shutdown, ARespondersHandlerMayReplyAndStop)
{
    std::promise<client::responder> opened;
    std::promise<void> stopped;
    node_rig rig;
    auto const serving = client::responder::open(
        rig.session, "prices", client::responder::handler{[&](client::incoming_request const& r) {
            r.reply(r.message());
            opened.get_future().get().stop(60s);
            stopped.set_value();
        }});
    opened.set_value(serving);
    client::requester::open(rig.connection.begin(), "prices").request(message{"tea"});
    get(stopped.get_future());
    EXPECT_EQ(rig.length("prices"), 0u);
}

TEST(Shutdown, AnOrderlyCloseReleasesTheMessagesThatNobodyHasSeen)
{
    for (auto const& [name, end] : endings()) {
        SCOPED_TRACE(name);
        node_rig rig;
        auto const from = rig.prefetched("q", 15);
        from.receive().accept();
        end(rig, from);
        EXPECT_EQ(from.counters().released, 14u);
        client::container again;
        auto const d = again.connect(rig.url).open_receiver("q").receive(10s);
        EXPECT_EQ(d.message().header.delivery_count, 0u);
    }
}

/// The bodies that a handler gets if the link ends while it works on the first of three messages.
/// Only the last is presettled.
std::string handled_despite(std::function<void(scripted_peer&)> const& end)
{
    std::string bodies;
    client_rig rig;
    auto const from = rig.receiver();
    std::promise<void> started;
    from.on_message([&](client::delivery const& d) {
        bodies += text_of(d.body());
        if (bodies.size() == 1)
            started.set_value();
        // Spins, so that it returns while the I/O thread is still ending the link.
        for (auto const until = clock::now() + 60s; !from.error() && clock::now() < until;) {}
    });
    rig.peer.deliver(0, octets("a"));
    rig.peer.deliver(1, octets("b"));
    rig.peer.deliver(2, octets("c"), true);
    get(started.get_future());
    EXPECT_TRUE(eventually([&] { return from.counters().messages == 3; }));
    end(rig.peer);
    EXPECT_TRUE(eventually([&] { return from.error() != nullptr; }));
    for (int i = 0; i < 3; ++i) let_handlers_run(rig.session);
    return bodies;
}

TEST(Shutdown, AfterALostConnectionAHandlerGetsOnlyWhatIsNotRedelivered)
{
    EXPECT_EQ(handled_despite([](scripted_peer& peer) { peer.reset(); }), "ac");
}

TEST(Shutdown, OnceALinkShowsItsErrorAHandlerGetsOnlyWhatIsNotRedelivered)
{
    detach const failed{.closed = true,
                        .error = error_view{.condition = symbol{"amqp:internal-error"}}};
    for (int i = 0; i < 20; ++i)
        ASSERT_EQ(handled_despite([&](scripted_peer& peer) { peer.send(failed); }), "ac");
}

TEST(Shutdown, AfterAnOrderlyEndByThePeerTheLastMessagesArrive)
{
    EXPECT_EQ(handled_despite([](scripted_peer& peer) { peer.send(close{}); }), "abc");
    EXPECT_EQ(handled_despite([](scripted_peer& peer) { peer.send(end{}); }), "abc");
}

TEST(Shutdown, TheEndOfASessionWithoutLinksIsNotified)
{
    client_rig rig;
    auto const ended = rig.session.ended();
    EXPECT_FALSE(ended.try_next());
    rig.peer.send(end{.error = error_view{.condition = symbol{"amqp:internal-error"}}});
    EXPECT_EQ(ended.next(10s).value()->error.condition, "amqp:internal-error");
    EXPECT_EQ(rig.session.ended().try_next().value()->code, error::session_ended_by_peer);
}

}  // namespace
}  // namespace sluice::test::shutdown_test
