// The mistakes in flow control that each broker is known for cost no message and no session.
#include "broker.hpp"
#include "support/stalling_line.hpp"

#include <boost/asio/use_future.hpp>

#include <algorithm>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

namespace sluice::test::broker_model::flow_mistakes {
namespace {

struct AnyBrokerFlow : testing::Test {
    client::connection connect(std::uint32_t frame_size = 65536)
    {
        return container.connect(url_at(broker_port()), {.sasl = client::sasl_choice::plain,
                                                         .max_frame_size = frame_size,
                                                         .audit = client::audit_mode::on,
                                                         .on_finding =
                                                             [this](audit::finding const& f) {
                                                                 std::lock_guard const lock{mutex};
                                                                 findings.push_back(f);
                                                             },
                                                         .container_id = unique_name()});
    }
    bool found(audit::direction from, std::string const& rule)
    {
        std::lock_guard const lock{mutex};
        return std::ranges::any_of(findings, [&](audit::finding const& f) {
            return f.direction == from && f.rule_name() == rule;
        });
    }
    void fill(int count, std::size_t size)
    {
        auto const connection = connect();
        auto const to = connection.open_sender(queue);
        for (int i = 0; i < count; ++i) to.send(std::string(size, 'x')).or_throw();
        connection.close();
    }
    client::receiver manual_receiver(client::session const& on) const
    {
        client::receiver_options options;
        options.credit_window = 0;
        return on.open_receiver(queue, options);
    }
    /// Drains `credit` and returns the sizes of the messages that this brings.
    static std::vector<std::size_t> drain(client::receiver const& from, std::uint32_t credit)
    {
        from.add_credit(credit);
        from.drain();
        std::vector<std::size_t> sizes;
        while (auto const d = from.try_receive()) {
            sizes.push_back(d.message().body_text().value().size());
            d.accept();
        }
        return sizes;
    }
    /// Destroys a stream of which the broker has a part.
    static void abandon_stream(client::session const& on, client::sender const& to,
                               client::send_options const& options = {})
    {
        auto const written = on.counters().transfers_written;
        auto const stream = to.stream(options);
        stream.write_data(bytes(300'000, std::byte{'x'}));
        EXPECT_TRUE(eventually([&] { return on.counters().transfers_written >= written + 2; }));
        std::this_thread::sleep_for(50ms);
    }
    void TearDown() override
    {
        std::lock_guard const lock{mutex};
        for (auto const& f : findings) EXPECT_FALSE(is_against_sluice(f)) << f.text();
    }

    broker peer;
    std::string queue = peer.make_queue();
    std::mutex mutex;  // of findings
    std::vector<audit::finding> findings;
    client::container container{quiet()};
};
using BrokerJFlow = AnyBrokerFlow;
using RabbitMq4Flow = AnyBrokerFlow;
using ProtonJFlow = AnyBrokerFlow;  // Artemis and ActiveMQ Classic

TEST_F(BrokerJFlow, ABacklogOfLargeMessagesArrivesWithDefaultOptions)
{
    constexpr int count = 40;
    // The auditor reports the overrun only for a window that was set.
    for (auto const is_default : {true, false}) {
        fill(count, 5'000'000);
        auto const session =
            connect().begin(is_default ? client::session_options{}
                                       : client::session_options{.incoming_window = 2'049U});
        auto const from = session.open_receiver(queue);
        ASSERT_TRUE(eventually([&] {
            return is_default ? session.counters().transfers_received >= 2'048
                              : found(audit::direction::from_server, "session-window");
        }));
        for (int i = 0; i < count; ++i)
            ASSERT_EQ(real_rabbitmq::accept_text(from).size(), 5'000'000u);
        from.close();
    }
}

TEST_F(BrokerJFlow, AnOverrunEndsOnlyAStrictSession)
{
    fill(1, 100'000);
    auto const connection = connect(1024);
    auto const strict =
        connection.begin({.incoming_window = 3, .policy = engine::flow_policy::strict});
    EXPECT_THAT(real_rabbitmq::failure_of([&] { strict.open_receiver(queue).receive(60s); }),
                testing::HasSubstr("window-violation"));
    auto const tolerant = connection.begin({.incoming_window = 3});
    EXPECT_EQ(real_rabbitmq::accept_text(tolerant.open_receiver(queue)).size(), 100'000u);
}

TEST_F(BrokerJFlow, AcceptsPrecedeAnEndThatTimesOutBehindAFullSocket)
{
    fill(3, 10);
    stalling_line line{broker_port(), relay::origin::client};
    auto const connection = container.connect(
        url_at(line.port()), {.sasl = client::sasl_choice::plain, .unsent_max = 0});
    auto const bulk = connection.open_sender(peer.make_queue());
    bulk.send("first").or_throw();
    client::session_options options;
    options.timeout = 3s;
    auto const session = connection.begin(options);
    client::receiver_options patient;
    patient.timeout = 60s;
    auto const from = session.open_receiver(queue, patient);
    std::vector const jobs{from.receive(60s), from.receive(60s), from.receive(60s)};

    line.set_stalled(true);
    // NOLINTNEXTLINE(bugprone-string-constructor): more than both sockets hold
    auto sent = bulk.async_send(std::string(12'000'000, 'x'), boost::asio::use_future);
    ASSERT_EQ(sent.wait_for(1s), std::future_status::timeout);
    for (auto const& job : jobs) job.accept();
    EXPECT_THROW(session.end(), boost::system::system_error);
    line.set_stalled(false);
    sent.get().or_throw();
    connection.close();

    fill(1, 20);
    EXPECT_EQ(real_rabbitmq::accept_text(connect().open_receiver(queue)).size(), 20u);
}

TEST_F(BrokerJFlow, PresettledAndUnsettledSendsShareALink)
{
    auto const to = connect().open_sender(queue);
    for (int i = 0; i < 200; ++i)
        to.async_send("x", {.settled = i % 2 == 0},
                      [](client::error_code, client::outcome const&) {});
    EXPECT_TRUE(to.send("last").accepted());
    EXPECT_EQ(to.counters().failed, 0u);
}

TEST_F(BrokerJFlow, EveryLinkResumesWhenAFullWindowReopens)
{
    auto const other = peer.make_queue();
    auto const session = connect(1024).begin({.incoming_window = 4, .buffered_bytes_max = 1});
    auto const idle = session.open_receiver(other);
    client::receiver_options unread;
    unread.credit_window = 3;
    unread.inbox_bytes_max = 1;
    auto const from = session.open_receiver(queue, unread);
    auto const to = session.open_sender(other);
    for (unsigned round = 0; round < 20; ++round) {
        fill(3, 20'000);
        ASSERT_TRUE(eventually([&] { return from.counters().messages > 3u * round; }));
        to.send("waits for the window").or_throw();
        for (int i = 0; i < 3; ++i) {
            auto const d = from.receive(60s);
            from.request_flow();
            d.accept();
        }
        ASSERT_EQ(real_rabbitmq::accept_text(idle), "waits for the window");
    }
}

TEST_F(ProtonJFlow, ADrainOfLoweredCreditEndsAlthoughMessagesUseItUp)
{
    auto const session = connect().begin();
    auto const from = manual_receiver(session);
    for (auto const credit : {5u, 0u}) {
        auto const flows = session.counters().flows_written;
        from.set_credit(credit);
        ASSERT_TRUE(eventually([&] { return session.counters().flows_written > flows; }));
    }
    session.open_sender(queue).send("x").or_throw();
    ASSERT_TRUE(eventually([&] { return !drain(from, 1).empty(); }));
}

TEST_F(AnyBrokerFlow, NothingOfAnAbortedStreamArrivesAndTheSenderStaysUsable)
{
    auto const session = connect().begin();
    auto const to = session.open_sender(queue);
    bytes const section(100'000, std::byte{'x'});
    for (auto const by_destructor : {false, true}) {
        auto const written = session.counters().transfers_written;
        {
            auto const stream = to.stream();
            for (int i = 0; i < 3; ++i) stream.write_data(section);
            ASSERT_TRUE(
                eventually([&] { return session.counters().transfers_written >= written + 5; }));
            if (!by_destructor)
                stream.abort();
        }
        to.send("small").or_throw();
    }
    auto const from = session.open_receiver(queue);
    EXPECT_EQ(real_rabbitmq::accept_text(from), "small");
    EXPECT_EQ(real_rabbitmq::accept_text(from), "small");
}

TEST_F(BrokerJFlow, ASenderOutlastsTheEndOfATransactionInTheMiddleOfItsStream)
{
    auto const connection = connect();
    for (int round = 0; round < 12; ++round) {
        SCOPED_TRACE(round);
        auto const owner = connection.begin();
        auto const sending = round % 3 == 0 ? owner : connection.begin();
        auto const to = sending.open_sender(queue);
        auto const work = owner.begin_transaction();
        auto const stream = to.stream(work.posting());
        stream.write_data(bytes(300'000, std::byte{'x'}));
        ASSERT_TRUE(eventually([&] { return sending.counters().transfers_written >= 4; }));
        if (round >= 6)  // Sessions take turns, and this changes whose turn is next.
            sending.async_open_sender(queue + ".other", {}, [](auto, auto const&) {});
        round % 3 == 2 ? owner.end() : work.rollback();
        EXPECT_NO_THROW(to.send("after").or_throw());
    }
    auto const from = connection.open_receiver(queue);
    for (int i = 0; i < 12; ++i) EXPECT_EQ(real_rabbitmq::accept_text(from), "after");
}

TEST_F(ProtonJFlow, ALargeMessageCanFollowAnAbortedStreamOnANewSender)
{
    auto const session = connect().begin();
    auto to = session.open_sender(queue);
    auto const from = session.open_receiver(queue);
    for (std::size_t size = 300'000; size < 300'010; ++size) {
        abandon_stream(session, to);
        to.close();
        to = session.open_sender(queue);
        to.send(std::string(size, 'y')).or_throw();
        ASSERT_EQ(real_rabbitmq::accept_text(from).size(), size);
    }
}

TEST_F(ProtonJFlow, ATransactionOutlastsAnAbortedStream)
{
    if (!peer.is("artemis"))
        GTEST_SKIP() << "on Classic the sender detaches instead of aborting";
    auto const session = connect().begin();
    auto const to = session.open_sender(queue);
    auto const from = session.open_receiver(queue);
    for (auto const sends_more : {false, true}) {
        auto const work = session.begin_transaction();
        to.send("before", work.posting()).or_throw();
        abandon_stream(session, to, work.posting());
        if (sends_more)
            to.async_send("after", work.posting(),
                          [](client::error_code, client::outcome const&) {});
        work.commit();
        EXPECT_EQ(real_rabbitmq::accept_text(from), "before");
    }
    EXPECT_EQ(real_rabbitmq::accept_text(from), "after");
}

TEST_F(ProtonJFlow, ADynamicTargetOutlastsAnAbortedStream)
{
    if (!peer.is("artemis"))
        GTEST_SKIP() << "on Classic the sender detaches instead of aborting";
    auto const session = connect().begin();
    client::sender_options options;
    options.target.dynamic = true;
    options.target.capabilities = {"temporary-queue"};
    auto const to = session.open_sender("", options);
    auto const address = to.address();
    to.send("before").or_throw();
    abandon_stream(session, to);
    to.send("after").or_throw();
    ASSERT_EQ(to.address(), address);
    EXPECT_EQ(real_rabbitmq::accept_text(session.open_receiver(address)), "before");
}

TEST_F(ProtonJFlow, ADrainThroughASmallWindowBringsTheWholeMessage)
{
    fill(1, 3'000);
    auto const from = manual_receiver(connect(512).begin({.incoming_window = 2}));
    EXPECT_THAT(drain(from, 3), testing::ElementsAre(3'000));
    fill(1, 10);
    from.add_credit(1);
    EXPECT_EQ(real_rabbitmq::accept_text(from).size(), 10u) << "the credit is still exact";
}

TEST_F(ProtonJFlow, ADrainBringsEveryLargeMessage)
{
    fill(3, 200'000);
    EXPECT_THAT(drain(manual_receiver(connect().begin()), 100),
                testing::ElementsAre(200'000, 200'000, 200'000));
}

/// RabbitMQ 4.2 passes one credit change at a time to a quorum queue, and goes by the earlier one
/// meanwhile. The auditor is right to report that, because an outcome proves that the flow arrived.
TEST_F(RabbitMq4Flow, ADeliveryOnWithdrawnCreditIsTaken)
{
    queue = broker{rabbitmq::queue_type::quorum}.make_queue();
    auto const session = connect().begin();
    auto const to = session.open_sender(queue);
    auto const from = manual_receiver(session);
    for (int i = 0; i < 100; ++i) {
        auto const flows = session.counters().flows_written;
        from.set_credit(2);
        while (session.counters().flows_written == flows && !session.error())
            std::this_thread::yield();
        from.set_credit(0);
        to.send(std::to_string(i)).or_throw();
        from.set_credit(1);
        ASSERT_EQ(real_rabbitmq::accept_text(from), std::to_string(i));
    }
}

}  // namespace
}  // namespace sluice::test::broker_model::flow_mistakes
