// Giving up one call of a session, or losing its control link, beside other transactions.
#include "broker.hpp"
#include "support/delay_relay.hpp"

#include <sluice/client/source_filters.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/use_future.hpp>

#include <future>

namespace sluice::test::broker_model::transactions {
namespace {

using testing::ElementsAre;

struct OverlappingTransactions : testing::Test {
    /// Starts a call, cancels it after `delay`, and waits for its completion.
    template <class Start>
    static void cancel_after(std::chrono::milliseconds delay, Start start)
    {
        boost::asio::cancellation_signal signal;
        auto const done = std::make_shared<std::promise<void>>();
        // A call that succeeds before the signal is given up by dropping its result.
        start(boost::asio::bind_cancellation_slot(signal.slot(), [done](auto... results) {
            std::ignore = std::tuple{std::move(results)...};
            done->set_value();
        }));
        std::this_thread::sleep_for(delay);
        signal.emit(boost::asio::cancellation_type::terminal);
        done->get_future().wait();
    }
    void cancel_a_begin() const
    {
        cancel_after(5ms, [&](auto token) { session.async_begin_transaction(token); });
    }
    std::vector<std::string> take_all() const
    {
        to.send("end").or_throw();
        auto const from = session.open_receiver(queue);
        std::vector<std::string> texts;
        for (std::string text; (text = real_rabbitmq::accept_text(from)) != "end";)
            texts.push_back(text);
        return texts;
    }

    client::typed_address const queue = client::queue_address(unique_name());
    delay_relay line{broker_port(), 40ms};
    client::container container{quiet()};
    client::session session = container.connect(url_at(line.port())).begin();
    client::sender to = session.open_sender(queue);
};

TEST_F(OverlappingTransactions, ACancelledBeginLeavesAnotherTransactionWhole)
{
    auto const transfer = session.begin_transaction();
    auto const options = transfer.posting();
    to.send("debit", options).or_throw();
    cancel_a_begin();
    auto const other = session.begin_transaction();
    to.send("credit", options).or_throw();
    other.commit();
    transfer.commit();
    EXPECT_THAT(take_all(), ElementsAre("debit", "credit"));
}

TEST_F(OverlappingTransactions, ACancelledBeginLeavesAReceiverOpen)
{
    to.send("first").or_throw();
    auto const from = session.open_receiver(queue);
    auto const job = session.begin_transaction();
    auto const d = from.receive(30s);
    cancel_a_begin();
    job.accept(d);
    job.commit();
    to.send("second").or_throw();
    EXPECT_EQ(real_rabbitmq::accept_text(from), "second");
}

TEST_F(OverlappingTransactions, ACancelledRollbackStillReturnsItsMessage)
{
    to.send("job").or_throw();
    auto const from = session.open_receiver(queue);
    for (int round = 0; round < 5; ++round) {
        auto const job = session.begin_transaction();
        job.accept(from.receive(10s));
        cancel_after(0ms, [&](auto token) { job.async_rollback(token); });
    }
    from.receive(10s).accept();
}

TEST_F(OverlappingTransactions, ACommitSucceedsBesideACancelledBegin)
{
    for (int round = 0; round < 5; ++round) {
        auto const job = session.begin_transaction();
        to.send("result", job.posting()).or_throw();
        auto committed = job.async_commit(boost::asio::use_future);
        cancel_after(0ms, [&](auto token) { session.async_begin_transaction(token); });
        EXPECT_NO_THROW(committed.get());
    }
    EXPECT_EQ(take_all().size(), 5U);
}

TEST_F(OverlappingTransactions, TheEndOfASessionReturnsWhatItsTransactionAccepted)
{
    to.send("job").or_throw();
    auto const connection = container.connect(url_at(line.port()));
    auto const ending = connection.begin();
    auto const job = ending.begin_transaction();
    job.accept(ending.open_receiver(queue).receive(30s));
    ending.end();
    EXPECT_NO_THROW(session.open_receiver(queue).receive(10s).accept());
}

TEST_F(OverlappingTransactions, AnAcceptBehindTheDetachIsNotLeftOutOfTheCommit)
{
    to.send("job").or_throw();
    for (auto const delay : {20ms, 60ms}) {  // Some brokers need a stop before the detach.
        auto const job = session.begin_transaction();
        to.send("result", job.posting()).or_throw();
        auto const from = session.open_receiver(queue);
        auto const d = from.receive(30s);
        auto closed = from.async_close(boost::asio::use_future);
        std::this_thread::sleep_for(delay);
        std::ignore = real_rabbitmq::failure_of([&] {
            job.accept(d);
            job.commit();
        });
        closed.get();
    }
    EXPECT_EQ(take_all().size(), 1U);
}

TEST_F(OverlappingTransactions, ASubscriptionOpensAfterAnOpenThatWasGivenUp)
{
    auto const topic = (variable("BROKER_NAME") == "broker-j" ? "amq.direct/" : "") + unique_name();
    auto options = client::subscribe({.name = "reader", .durable = true});
    options.timeout = 10s;
    auto const own = container
                         .connect(url_at(broker_port()),
                                  {.desired_capabilities = {"sole-connection-for-container"},
                                   .container_id = unique_name()})
                         .begin();
    for (int round = 0; round < 5; ++round) {
        cancel_after(0ms, [&](auto token) { own.async_open_receiver(topic, options, token); });
        ASSERT_NO_THROW(own.open_receiver(topic, options).unsubscribe());
    }
}

TEST_F(OverlappingTransactions, AReleaseBehindTheDetachLetsTheRestCommit)
{
    to.send("job").or_throw();
    delay_relay distant{broker_port(), 400ms};
    auto const far = container.connect(url_at(distant.port())).begin();
    auto const job = far.begin_transaction();
    auto const from = far.open_receiver(queue);
    auto const d = from.receive(30s);
    auto closed = from.async_close(boost::asio::use_future);
    std::this_thread::sleep_for(variable("BROKER_NAME") == "artemis" ? 50ms : 450ms);
    std::ignore = real_rabbitmq::failure_of([&] { job.release(d); });
    EXPECT_NO_THROW(job.commit());
}

struct ArtemisOverlap : OverlappingTransactions {};

TEST_F(ArtemisOverlap, ACommitThatIsAnsweredAfterItsTimeoutAppliesItsRejection)
{
    std::atomic<bool> is_stalled{false};
    auto const pass = [&](auto, auto chunk) {
        return is_stalled ? relay::step{.pause = 5ms} : relay::step{.forward_bytes = chunk.size()};
    };
    relay stalling{
        {.port = broker_port(), .on_connection = [&] { return relay::hooks{.on_chunk = pass}; }}};
    to.send("bad").or_throw();
    auto const connection = container.connect(url_at(stalling.port()));
    auto const hasty = connection.begin({.timeout = 3s});
    auto const from = connection.open_receiver(queue);
    auto const job = hasty.begin_transaction();
    job.reject(from.receive(30s));
    is_stalled = true;
    EXPECT_THAT(real_rabbitmq::failure_of([&] { job.commit(); }),
                testing::HasSubstr("may have committed"));
    is_stalled = false;
    EXPECT_TRUE(eventually([&] { return from.counters().unsettled == 0; }));
    connection.close();
    EXPECT_THAT(take_all(), ElementsAre());
}

TEST_F(ArtemisOverlap, ACloseRightAfterAnAbortedStreamFreesTheName)
{
    client::sender_options named;
    named.name = "writer";
    auto const first = session.open_sender(queue, named);
    {
        auto const stream = first.stream();
        stream.write_data(bytes(300'000));
        std::this_thread::sleep_for(200ms);
    }
    std::this_thread::sleep_for(60ms);
    first.close();
    EXPECT_NO_THROW(session.open_sender(queue, named));
}

TEST_F(ArtemisOverlap, AnEndRightAfterAnOpenIsAnswered)
{
    auto const connection = container.connect(url_at(line.port()), {.timeout = 20s});
    for (int round = 0; round < 10; ++round) {
        auto const ending = connection.begin();
        if (round % 2 == 0)
            ending.async_begin_transaction([](auto&&...) {});
        else
            ending.async_open_receiver(queue, [](auto&&...) {});
        ASSERT_NO_THROW(ending.end());
    }
}

/// Exchanges the handles 1 and 2 in the client's detach frames. When the client closes the one
/// link, the broker therefore closes the other.
relay::step swap_detached_handles(relay::origin from, std::span<std::byte const> chunk)
{
    using namespace std::string_view_literals;
    std::string_view const text{reinterpret_cast<char const*>(chunk.data()), chunk.size()};
    constexpr std::size_t handle_offset = 7;
    if (auto const at = text.find("\x00\x53\x16\xc0"sv);
        from == relay::origin::client && at != text.npos && at + handle_offset < text.size()
        && text[at + handle_offset - 1] == '\x52')
        const_cast<std::byte&>(chunk[at + handle_offset]) ^= std::byte{3};
    return {.forward_bytes = chunk.size()};
}

TEST_F(OverlappingTransactions, KeptOptionsSendNothingAfterThePeerHasClosedTheControlLink)
{
    relay swapping{{.port = broker_port(), .on_connection = [] {
                        return relay::hooks{.on_chunk = swap_detached_handles};
                    }}};
    auto const connection = container.connect(url_at(swapping.port()));
    auto const own = connection.begin();
    auto const sender = own.open_sender(queue);
    auto const decoy = own.open_sender(queue);
    auto const lost = own.begin_transaction();
    auto const options = lost.posting();
    decoy.close();
    ASSERT_TRUE(eventually([&] { return !lost.active(); }));

    auto const next = own.begin_transaction();
    EXPECT_THAT(real_rabbitmq::failure_of([&] { std::ignore = sender.send("stray", options); }),
                testing::HasSubstr("rolled back"));
    sender.send("wanted", next.posting()).or_throw();
    next.commit();
    EXPECT_THAT(real_rabbitmq::failure_of([&] { lost.commit(); }),
                testing::HasSubstr("rolled back"));
    EXPECT_THAT(take_all(), ElementsAre("wanted"));
    connection.close();
}

}  // namespace
}  // namespace sluice::test::broker_model::transactions
