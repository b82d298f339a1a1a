// What a dispatcher keeps and returns, for each kind of broker and source.
#include "support/eventually.hpp"
#include "support/numbered.hpp"
#include "support/recovery_rig.hpp"

#include <sluice/dispatch/dispatcher.hpp>

#include <boost/asio/detached.hpp>
#include <gmock/gmock.h>

namespace sluice::test::peers_test {
namespace {

using namespace std::chrono_literals;
using dispatch::acknowledge;
using dispatch::redelivery;

struct product {
    char const* name;
    char const* version;
};
constexpr product unknown{"other", "1"};
constexpr product artemis{"apache-activemq-artemis", "2.40.0"};
constexpr product broker_j{"Apache Qpid Broker-J Core", "10.1.0"};
constexpr product classic{"ActiveMQ", "6.1.0"};
constexpr product rabbitmq3{"RabbitMQ", "3.10.8"};
constexpr product rabbitmq4{"RabbitMQ", "4.3.0"};

enum class from { queue, quorum_queue, temporary, topic, exchange, durable_topic, log };

client::receiver_options options_of(from source)
{
    auto o = with_credit(0);
    o.source.address = source == from::exchange       ? "/exchange/e"
                       : source == from::quorum_queue ? "/amq/queue/q"
                       : source == from::temporary    ? ""
                                                      : "q";
    o.source.dynamic = source == from::temporary;
    if (source == from::topic || source == from::durable_topic)
        o.source.capabilities = {"topic"};
    if (source == from::durable_topic) {
        o.name = "subscription";
        o.source.durable = terminus_durability::unsettled_state;
        o.source.expiry_policy = "never";
    }
    if (source == from::log)
        o.position_annotation = "x-stream-offset";
    return o;
}

/// A client, and a scripted broker that answers attaches, detaches, drains and echoes.
class scene {
public:
    explicit scene(product of = unknown, bool reconnects = false)
        : properties_{encoded(value_map{{symbol{"product"}, of.name},  //
                                        {symbol{"version"}, of.version}})}
    {
        auto o = reconnects ? recovering() : strict();
        o.container_id = "app";
        o.desired_capabilities = {"sole-connection-for-container"};
        if (reconnects)
            o.reconnect->keep_links = 0s;
        auto begun = in_background([&] {
            connection = container_.connect(peer.url(), o);
            session = connection.begin();
        });
        greet();
        get(begun);
    }
    ~scene() { peer.shut(); }

    client::receiver open(client::receiver_options options)
    {
        ask_for_queue(options.source, connection);
        client::receiver link;
        expect("attach", [&] { link = session.open_receiver(options.source.address, options); });
        return link;
    }
    /// Sends the message `n`, which has the offset `n` if `has_offset`.
    void send(int n, bool has_offset = false, bool is_presettled = false)
    {
        while (!has_credit_) answer(peer.next());
        message m{std::to_string(n)};
        if (has_offset)
            m.message_annotations[symbol{"x-stream-offset"}] = std::int64_t{n};
        peer.deliver(sent_++, encoded(m), is_presettled);
    }
    /// Sends the messages 0 to `count` - 1, and waits until they are prefetched.
    void prefetch(dispatch::consumer const& to, int count, bool has_offset = false,
                  bool is_presettled = false)
    {
        for (auto n = 0; n < count; ++n) send(n, has_offset, is_presettled);
        EXPECT_TRUE(eventually([&] { return std::cmp_equal(to.waiting(), count); }));
    }
    /// The broker forgets the link.
    void reconnect()
    {
        peer.reset();
        sent_ = 0;
        has_credit_ = false;
        greet();
        while (!has_credit_) answer(peer.next());
        seen_.clear();
    }
    /// Checks all frames but drains and credit that the broker gets during `call` and after it.
    void expect(std::string const& frames, std::function<void()> const& call)
    {
        auto called = in_background(call);
        while (seen_.size() < frames.size() && frames.starts_with(seen_)) answer(peer.next());
        auto marked = in_background([&] {
            EXPECT_EQ(get(called).what, "");
            markers_.push_back(session.open_sender(client::queue_address("marker")));
        });
        for (has_marker_ = false; !has_marker_;) answer(peer.next());
        get(marked);
        EXPECT_EQ(std::exchange(seen_, {}), frames);
    }
    void confirm(flow const& asked)
    {
        auto const unused = asked.drain ? asked.link_credit.value() : 0;
        peer.send(flow{.next_incoming_id = asked.next_outgoing_id,
                       .incoming_window = 2048,
                       .next_outgoing_id = transfer_id{sent_},
                       .outgoing_window = 2048,
                       .handle = asked.handle,
                       .delivery_count = asked.delivery_count.value() + unused,
                       .link_credit = 0,
                       .drain = asked.drain});
    }

private:
    client::container container_;

public:
    scripted_peer peer;
    client::connection connection;
    client::session session;
    bool refuses_receivers = false;
    bool ignores_drains = false;
    int drains = 0;

private:
    void greet()
    {
        peer.open_connection({.container_id = "peer", .properties = {properties_}});
        peer.begin_session();
    }
    void note(std::string const& what) { seen_ += (seen_.empty() ? "" : "; ") + what; }
    template <class Performative>
    void on_frame(frame const& f)
    {
        Performative p;
        bytes_view in{f.octets};
        if (f.descriptor() == descriptor_of<Performative> && !decode(in, p))
            on(p);
    }
    void answer(frame const& f)
    {
        on_frame<attach>(f);
        on_frame<detach>(f);
        on_frame<flow>(f);
        on_frame<disposition>(f);
    }
    void on(attach a)
    {
        auto const is_marker = a.role == role::sender;
        a.role = is_marker ? role::receiver : role::sender;
        a.unsettled = {};
        has_marker_ = is_marker;
        if (is_marker)
            return peer.send(a);
        note("attach");
        a.initial_delivery_count = sequence_number{0};
        if (refuses_receivers)
            a.source = {};
        peer.send(a);
        if (refuses_receivers)
            peer.send(detach{.handle = a.handle, .closed = true});
    }
    void on(detach const& d)
    {
        if (refuses_receivers)  // The broker has detached first.
            return;
        note("detach " + std::to_string(d.handle.value));
        peer.send(detach{.handle = d.handle, .closed = d.closed});
    }
    void on(flow const& f)
    {
        has_credit_ |= f.link_credit.value_or(0) > 0;
        drains += f.drain;
        if (f.echo && !f.drain)
            note("echo");
        if (f.drain ? !ignores_drains : f.echo)
            confirm(f);
    }
    void on(disposition const& d)
    {
        auto const kind = engine::kind_of(d.state);
        auto const* const name = kind == engine::outcome_kind::accepted   ? "accept "
                                 : kind == engine::outcome_kind::released ? "release "
                                 : kind == engine::outcome_kind::modified ? "fail "
                                                                          : "settle ";
        for (auto id = d.first.value(); id <= d.last.value_or(d.first).value(); ++id)
            note(name + std::to_string(id));
    }

    bytes properties_;
    std::vector<client::sender> markers_;
    std::string seen_;
    std::uint32_t sent_ = 0;
    bool has_credit_ = false;
    bool has_marker_ = false;
};

constexpr dispatch::consumer_options by_peer{.redeliver = redelivery::by_peer};

/// The tests end without a close, for which the scripted broker would have to answer.
constexpr auto short_close = 1ms;

// ---- messages that the broker may have taken back

TEST(PrefetchOfALostLink, IsDeliveredOnlyIfItsSourceCannotSendItAgain)
{
    struct row {
        from source;
        bool is_kept;
        bool has_offset = false;
        bool is_presettled = false;
    };
    for (auto const& r : {row{from::queue, false},
                          {.source = from::queue, .is_kept = true, .is_presettled = true},
                          {from::temporary, true},
                          {from::topic, true},
                          {from::exchange, true},
                          {from::durable_topic, false},
                          {from::log, true},
                          {.source = from::log, .is_kept = false, .has_offset = true}}) {
        SCOPED_TRACE(static_cast<int>(r.source));
        scene s{unknown, true};
        dispatch::dispatcher d{s.session, {.timeout = short_close}};
        auto const c = d.register_consumer(s.open(options_of(r.source)));
        d.start();
        s.prefetch(c, 2, r.has_offset, r.is_presettled);
        s.reconnect();
        s.send(2, r.has_offset);
        auto const due = from_to(r.is_kept ? 0 : 2, 2);
        EXPECT_EQ(take(c, static_cast<int>(due.size())), due);
    }
}

TEST(PrefetchOfAnEndedLink, IsDeliveredOnlyIfThePeerHasDetachedWithoutAnError)
{
    for (std::string_view const how : {"detach", "error", "close"}) {
        SCOPED_TRACE(how);
        scene s;
        dispatch::dispatcher d{s.session, {.timeout = short_close}};
        auto const c = d.register_consumer(s.open(options_of(from::queue)));
        s.prefetch(c, 2);
        detach ending{.closed = true};
        if (how == "error")
            ending.error = error_view{.condition = "amqp:internal-error"};
        if (how == "close")
            s.expect("release 0; release 1; detach 0", [&] { c.receiver().close(); });
        else
            s.peer.send(ending);
        if (how == "error")  // The error is visible just before the deliveries become stale.
            s.peer.skip_to<detach>();
        ASSERT_TRUE(eventually([&] { return c.receiver().error() != nullptr; }));
        if (how == "detach") {
            EXPECT_EQ(code_of([&] { c.receive(1ms); }), error::timed_out) << "it has not started";
        }
        d.start();
        if (how == "detach") {
            EXPECT_EQ(take(c, 2), from_to(0, 1));
        }
        EXPECT_EQ(code_of([&] { c.receive(patience); }), c.receiver().error()->code);
    }
}

// The reference states this limit.
TEST(PrefetchOfAnEndedSession, IsDroppedAlsoIfItWasPresettled)
{
    for (auto const ends_connection : {false, true}) {
        scene s;
        std::atomic<int> calls = 0;
        {
            dispatch::dispatcher d{s.session};
            auto const c = d.register_consumer(
                s.open(options_of(from::queue)), {}, [&](client::delivery const&) {
                    ++calls;
                    EXPECT_TRUE(eventually([&] { return d.closed(); }));
                });
            s.prefetch(c, 5, false, true);
            d.start();
            ASSERT_TRUE(eventually([&] { return calls == 1; }));
            ends_connection ? s.peer.send(close{}) : s.peer.send(end{});
            EXPECT_EQ(code_of([&] { d.barrier(); }), ends_connection
                                                         ? error::connection_closed_by_peer
                                                         : error::session_ended_by_peer);
            EXPECT_THAT([&] { d.start(); }, testing::ThrowsMessage<boost::system::system_error>(
                                                testing::HasSubstr(s.session.error()->text)));
            EXPECT_EQ(d.held(), 0U);
        }
        EXPECT_EQ(calls, 1);
    }
}

// ---- who delivers a message again

TEST(Redelivery, IsLocalUnlessThePeerIsChosenAndWouldNotSkipTheMessage)
{
    constexpr auto kept = "accept 0";
    constexpr auto returned = "fail 0";
    struct row {
        product broker;
        from source;
        redelivery choice;
        char const* after_rollback;
        char const* after_exception;
    };
    for (auto const& r : {row{unknown, from::queue, redelivery::by_peer, returned, returned},
                          {unknown, from::queue, redelivery::local, kept, kept},
                          {unknown, from::log, redelivery::local, kept, kept},
                          {unknown, from::log, redelivery::by_peer, kept, kept},
                          {rabbitmq4, from::exchange, redelivery::local, kept, kept},
                          {rabbitmq4, from::exchange, redelivery::by_peer, returned, returned}})
        for (auto const throws : {false, true}) {
            SCOPED_TRACE(testing::Message{} << r.broker.name << ", " << static_cast<int>(r.source)
                                            << ", " << static_cast<int>(r.choice) << ", "
                                            << throws);
            scene s{r.broker};
            auto calls = 0;
            dispatch::dispatcher d{
                s.session,
                {.timeout = short_close, .on_exception = [](std::exception_ptr const&) {}}};
            auto const fail_once = [&](client::delivery const&) {
                if (calls++ == 0)
                    throws ? throw std::runtime_error{"failed"} : d.recover(patience);
            };
            s.prefetch(d.register_consumer(s.open(options_of(r.source)), {.redeliver = r.choice},
                                           fail_once),
                       1, true);
            s.expect(throws ? r.after_exception : r.after_rollback, [&] { d.start(); });
        }
}

TEST(Redelivery, SkipsNothingOfALogWhoseConsumerIsRegisteredAgain)
{
    for (std::string_view const how : {"at once", "after a recover", "in another dispatcher"}) {
        SCOPED_TRACE(how);
        scene s;
        dispatch::dispatcher_options const options{.mode = acknowledge::by_user,
                                                   .timeout = short_close};
        dispatch::dispatcher first{s.session, options};
        dispatch::dispatcher second{s.session, options};
        auto& next = how == "in another dispatcher" ? second : first;
        auto const c = first.register_consumer(s.open(options_of(from::log)));
        s.prefetch(c, 4, true);
        first.start();
        second.start();
        EXPECT_EQ(take(c, 2), from_to(0, 1));
        s.expect("", [&] { first.unregister_consumer(c); });
        if (how != "at once")
            s.expect("",
                     [&] { &next == &first ? first.recover(patience) : first.close(patience); });
        next.register_consumer(c);
        auto const due = from_to(how == "at once" ? 2 : 0, 3);
        EXPECT_EQ(take(c, static_cast<int>(due.size())), due);
    }
}

TEST(Redelivery, KeepsThePrefetchOfALostSubscriptionThroughARecover)
{
    scene s{unknown, true};
    dispatch::dispatcher d{s.session, {.timeout = short_close}};
    auto const c = d.register_consumer(s.open(options_of(from::topic)));
    d.start();
    s.prefetch(c, 2);
    s.reconnect();
    s.expect("", [&] { d.recover(patience); });
    EXPECT_EQ(take(c, 2), from_to(0, 1));
}

// The drain leaves no credit, so ActiveMQ Classic counts this renewal correctly too.
TEST(Redelivery, IsFollowedByLessThanHalfOfThePrefetchAsCredit)
{
    for (auto const is_classic : {false, true}) {
        scene s{is_classic ? classic : unknown};
        dispatch::dispatcher d{s.session, {.timeout = short_close}};
        auto const c = d.register_consumer(s.open(options_of(from::queue)),
                                           {.prefetch = 4, .redeliver = redelivery::local});
        s.prefetch(c, 3);
        s.expect("", [&] { d.recover(patience); });
        EXPECT_EQ(c.credit(), 1U);
    }
}

TEST(Redelivery, FollowsTheDeliveryIdsAlsoForMessagesThatWereDispatchedByHand)
{
    scene s;
    dispatch::dispatcher d{s.session, {.timeout = short_close}};
    auto const own = s.open(with_credit(2));
    s.send(0);
    s.send(1);
    std::vector const messages{own.receive(patience), own.receive(patience)};
    for (auto const n : {1U, 0U})
        d.dispatch(d.register_consumer(s.open(options_of(from::queue)), by_peer), messages[n]);
    s.expect("release 0; release 1", [&] { d.recover(patience); });
}

TEST(Redelivery, SkipsABrowsersCopiesWithoutAnOutcome)
{
    scene s;
    dispatch::dispatcher d{s.session, {.timeout = short_close}};
    s.prefetch(d.register_consumer(s.open(options_of(from::queue)),
                                   {.browser = true, .redeliver = redelivery::by_peer}),
               1);
    s.expect("settle 0", [&] { d.recover(patience); });
}

TEST(ClosingAReceiver, ReleasesWhatCameBeforeTheRegistrationAndWhatAListenerHasLeftUnsettled)
{
    scene s;
    dispatch::dispatcher d{s.session, {.mode = acknowledge::by_user, .timeout = short_close}};
    auto const link = s.open(options_of(from::queue));
    link.add_credit(2);
    s.send(0);
    s.send(1);
    s.expect("", [] {});
    d.register_consumer(link, {}, [&](client::delivery const&) { d.stop(); });
    d.start();
    ASSERT_TRUE(eventually([&] { return !d.running(); }));
    s.expect("release 0; release 1; detach 0", [&] { link.close(); });
}

TEST(ClosingAReceiver, StillCountsTheFailureOfItsRunningListener)
{
    scene s;
    dispatch::dispatcher d{s.session, {.timeout = short_close, .rollback_on_exception = false}};
    auto const link = s.open(options_of(from::queue));
    auto const close_and_fail = [link](client::delivery const&) {
        link.async_close(asio::detached);
        throw std::runtime_error{"failed"};
    };
    s.prefetch(d.register_consumer(link, by_peer, close_and_fail), 1);
    s.expect("fail 0; detach 0", [&] { d.start(); });
}

// ---- returning by a detach

TEST(ClosingInAnOutage, DoesNotWaitForABrokerThatResumesNoDeliveries)
{
    for (auto const broker : {artemis, broker_j, classic, rabbitmq3}) {
        scene s{broker, true};
        auto const changes = s.connection.state_changes();
        dispatch::dispatcher d{s.session};
        auto options = options_of(from::queue);
        options.source.timeout = 60;
        auto const link = s.open(options);
        ASSERT_EQ(link.remote().source.timeout, 60U);
        s.prefetch(d.register_consumer(link), 2);
        s.peer.reset();
        while (changes.next(patience).value().state != client::connection_state::recovering) {}
        EXPECT_NO_THROW(d.close(patience)) << broker.name;
    }
}

TEST(PrefetchOnArtemis, ReturnsByADetachWhereThatIsAllowedAndKeepsTheQueue)
{
    constexpr auto released = "release 0; release 1";
    constexpr auto beside_a_stand_in = "attach; detach 0; attach; detach 2";
    struct row {
        from source;
        redelivery choice;
        char const* at_close;
        char const* at_unregister;
        bool refuses_stand_in = false;
    };
    for (auto const& r :
         {row{from::queue, redelivery::by_peer, released, released},
          {from::queue, redelivery::local, beside_a_stand_in, beside_a_stand_in},
          {from::queue, redelivery::local, "attach; release 0; release 1",
           "attach; release 0; release 1", true},
          {from::durable_topic, redelivery::local, "detach 0; attach", "detach 0; attach"},
          {from::topic, redelivery::local, released, released}})
        for (auto const closes : {true, false}) {
            SCOPED_TRACE(testing::Message{} << static_cast<int>(r.source) << ", "
                                            << static_cast<int>(r.choice) << ", " << closes);
            scene s{artemis};
            dispatch::dispatcher d{s.session, {.timeout = short_close}};
            auto const c =
                d.register_consumer(s.open(options_of(r.source)), {.redeliver = r.choice});
            s.prefetch(c, 2);
            s.refuses_receivers = r.refuses_stand_in;
            if (closes)
                s.expect(r.at_close, [&] { d.close(patience); });
            else
                s.expect(r.at_unregister, [&] { d.unregister_consumer(c); });
        }
}

TEST(PrefetchOnArtemis, StaysUntilTheDeliveredMessagesAreAcknowledged)
{
    scene s{artemis};
    dispatch::dispatcher d{s.session, {.mode = acknowledge::by_user, .timeout = short_close}};
    auto const c = d.register_consumer(s.open(options_of(from::queue)));
    s.prefetch(c, 2);
    d.start();
    c.receive(patience);
    auto const is_refused =
        testing::ThrowsMessage<boost::system::system_error>(testing::HasSubstr("acknowledge()"));
    EXPECT_THAT([&] { d.unregister_consumer(c); }, is_refused);
    EXPECT_THAT([&] { d.clear_consumers(); }, is_refused);
    s.expect("accept 0", [&] { d.acknowledge(); });
    s.expect("attach; detach 0; attach; detach 3", [&] { d.clear_consumers(); });
}

TEST(PrefetchOnArtemis, ReturnsByADetachAlsoIfTheProgramStillHasTheReceiver)
{
    scene s{artemis};
    dispatch::dispatcher d{s.session};
    auto const link = s.open(options_of(from::queue));
    s.prefetch(d.register_consumer(link), 2);
    s.expect("attach; detach 0; attach; detach 2", [&] { d.close(); });
}

TEST(PrefetchOnArtemis, NeedsNoStandInOnceItsLinkHasEnded)
{
    scene s{artemis};
    dispatch::dispatcher d{s.session};
    auto const c =
        d.register_consumer(s.open(options_of(from::queue)), {.redeliver = redelivery::local});
    s.prefetch(c, 2);
    s.peer.send(detach{.handle = handle{0}, .closed = true});
    s.peer.skip_to<detach>();
    ASSERT_TRUE(eventually([&] { return c.receiver().error() != nullptr; }));
    s.expect("", [&] { d.close(); });
}

TEST(PrefetchOnArtemis, PassesToTheNextConsumerOfItsReceiverWhileTheOldListenerRuns)
{
    scene s{artemis};
    std::promise<void> may_return;
    std::promise<int> next_seen;
    std::atomic<int> old_calls = 0;
    auto captured = std::make_shared<int>();
    std::weak_ptr const of_old_listener = captured;
    dispatch::dispatcher d{s.session, {.timeout = short_close}};
    auto const link = s.open(options_of(from::queue));
    auto c = d.register_consumer(link, {.redeliver = redelivery::local},
                                 [&, captured = std::move(captured)](client::delivery const&) {
                                     if (++old_calls == 1)
                                         may_return.get_future().wait_for(patience);
                                 });
    s.prefetch(c, 2);
    d.start();
    ASSERT_TRUE(eventually([&] { return old_calls == 1; }));
    s.expect("", [&] { d.unregister_consumer(c); });
    s.expect("", [&] {
        c = {};
        c = d.register_consumer(
            link, {.redeliver = redelivery::local},
            [&](client::delivery const& m) { next_seen.set_value(number_of(m)); });
        EXPECT_TRUE(eventually([&] { return c.waiting() == 1; }, patience));
    });
    EXPECT_FALSE(of_old_listener.expired());
    s.expect("accept 0; accept 1", [&] { may_return.set_value(); });
    EXPECT_EQ(get(next_seen.get_future()), 1);
    EXPECT_TRUE(eventually([&] { return of_old_listener.expired(); }, patience));
}

// ---- stopping a link

TEST(StoppingALink, TakesAnEchoOnABrokerThatADrainWouldBreak)
{
    scene s{rabbitmq3};
    dispatch::dispatcher d{s.session, {.timeout = short_close}};
    s.prefetch(d.register_consumer(s.open(options_of(from::quorum_queue)),
                                   {.redeliver = redelivery::by_peer}),
               1);
    s.expect("echo; release 0", [&] { d.recover(patience); });
    EXPECT_EQ(s.drains, 0);
}

client::receiver_options impatient()
{
    auto o = options_of(from::queue);
    o.timeout = 400ms;
    return o;
}

TEST(StoppingALink, TakesAnEchoOnceTheReceiversOwnTimeoutHasEndedTheDrain)
{
    scene s;
    dispatch::dispatcher d{s.session, {.timeout = short_close, .drain_timeout = 1h}};
    s.prefetch(d.register_consumer(s.open(impatient()), by_peer), 1);
    s.ignores_drains = true;
    s.expect("echo; release 0", [&] { d.recover(patience); });
}

// Artemis ignores an echo.
TEST(StoppingALink, OnArtemisWaitsForTheDrainBeyondEveryTimeout)
{
    for (auto const drain_timeout : {10ms, milliseconds{1h}}) {
        scene s{artemis};
        dispatch::dispatcher d{s.session, {.timeout = short_close, .drain_timeout = drain_timeout}};
        s.prefetch(d.register_consumer(s.open(impatient()), by_peer), 1);
        auto recovered = in_background([&] { d.recover(patience); });
        auto asked = s.peer.skip_to<flow>();
        while (!asked->drain) asked = s.peer.skip_to<flow>();
        EXPECT_EQ(recovered.wait_for(500ms), std::future_status::timeout);
        s.send(1);
        s.confirm(asked.value);
        s.expect("release 0; release 1", [&] { EXPECT_EQ(get(recovered).what, ""); });
    }
}

}  // namespace
}  // namespace sluice::test::peers_test
