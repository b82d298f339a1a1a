// A client with default options, on lines from 1 MB/s, with messages from 10 bytes to 4 MB:
//  - No call ends by its timer because of other messages.
//  - Messages of one frame never wait for the session window.
//  - A drain that succeeds has left no message for which there was credit.
//  - A drain ends within its timeout, also beside a producer.
//  - A poll or batch leaves no message that has arrived.
//  - A stream stays within the broker's limit on frames, however it is written.
//  - On a slower line, a call that times out names the large messages and the remedy.
// SLUICE_SEED=n replays a case.
#include "simulation_base.hpp"
#include "support/broker.hpp"
#include "support/seed_range.hpp"

#include <boost/asio/use_future.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cmath>

namespace sluice::prop::client_simulation_test::slow_lines {
namespace {

using asio::use_future;
using engine::known_peer;
using std::chrono::milliseconds;

constexpr std::size_t size_max = 4'000'000;

/// Draws a case, and keeps its description.
class dice {
public:
    explicit dice(unsigned seed) : random_{seed} {}

    /// Each order of magnitude is equally likely.
    std::size_t between(std::string const& name, std::size_t least, std::size_t most)
    {
        auto const ratio = static_cast<double>(most + 1) / static_cast<double>(least);
        auto const share = static_cast<double>(random_()) / 4'294'967'296.0;
        auto const drawn = static_cast<double>(least) * std::pow(ratio, share);
        auto const value = std::clamp(static_cast<std::size_t>(drawn), least, most);
        text_ += name + ' ' + std::to_string(value) + "; ";
        return value;
    }
    bool one_in(unsigned n, std::string const& name)
    {
        auto const happens = random_() % n == 0;
        text_ += happens ? name + "; " : "";
        return happens;
    }
    unsigned below(std::size_t limit) { return static_cast<unsigned>(random_() % limit); }
    broker_manners broker(std::vector<known_peer> const& kinds)
    {
        auto chosen = stock_broker(kinds[below(kinds.size())]);
        text_ += chosen.product + "; ";
        return chosen;
    }
    simulated_line line(std::size_t speed_min, std::size_t speed_max, std::size_t delay_min_ms)
    {
        return {.bytes_per_second_to_server = between("bytes/s up", speed_min, speed_max),
                .bytes_per_second_to_client = between("bytes/s down", speed_min, speed_max),
                .delay = milliseconds{static_cast<int>(between("delay in ms", delay_min_ms, 60))},
                .socket_buffer_bytes = between("socket buffer", 64'000, size_max),
                .is_audited = false};
    }
    std::string const& text() const noexcept { return text_; }

private:
    std::mt19937 random_;
    std::string text_;
};

/// One connection over a line to the simulated broker, which `script` uses and which is then
/// closed. A call that fails is a fault.
class slow_line_run final : public simulation_base {
public:
    using script = std::function<void(slow_line_run&)>;
    using simulation_base::await;
    using simulation_base::expect;

    slow_line_run(broker_manners manners, simulated_line const& line, script run_script)
        : simulation_base{1},
          broker{1, std::move(manners)},
          line_{line},
          script_{std::move(run_script)}
    {
        run(threading::direct);
    }

    milliseconds now() const { return time_->elapsed(); }
    void wait(milliseconds time)
    {
        for (auto const end = now() + time; now() < end;) step();
    }
    void wait_until(std::function<bool()> const& done)
    {
        for (auto const end = now() + 10min; !done() && now() < end;) step();
        expect(done(), "every message arrives");
    }
    void fill(std::string const& queue, std::size_t count, std::size_t size)
    {
        for (; count > 0; --count) broker.enqueue(queue, numbers_++, size);
    }
    message next_message(std::size_t size)
    {
        return message{std::to_string(numbers_++) + std::string(size, '.')};
    }
    client::session begin(client::session_options const& options = {})
    {
        return await(connection.async_begin(options, use_future));
    }
    client::receiver open_receiver(client::session const& on, std::string const& queue,
                                   std::uint32_t prefetch)
    {
        client::receiver_options options;
        options.credit_window = prefetch;
        return await(on.async_open_receiver(queue, options, use_future));
    }

    simulated_broker broker;
    client::connection connection;

private:
    void play(client::container& container) override
    {
        network_->set_line(line_);
        network_->start([this](auto stream) { broker.accept(std::move(stream)); });
        client::connection_options const options{.sasl = client::sasl_choice::none,
                                                 .connector = network_->connector(),
                                                 .audit = client::audit_mode::off};
        try {
            connection = await(container.async_connect("amqp://simulated:1", options, use_future));
            script_(*this);
            await(connection.async_close(use_future));
        } catch (boost::system::system_error const& e) {
            faults_ += "at " + std::to_string(now().count()) + " ms: " + e.what() + '\n';
        }
        broker.disconnect();
        close(std::exchange(connection, {}));
    }
    void step() override
    {
        broker.step(time_->elapsed());
        simulation_base::step();
    }

    simulated_line line_;
    script script_;
    std::size_t numbers_ = 0;
};

/// `faults_of` runs one case.
void for_each_case(unsigned cases_in_ci, std::function<std::string(dice&)> const& faults_of)
{
#ifndef __OPTIMIZE__
    cases_in_ci /= 10;
#endif
    auto const seeds = test::seeds_from_environment(cases_in_ci);
    for (auto seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
        dice d{static_cast<unsigned>(seed)};
        auto const faults = faults_of(d);
        ASSERT_EQ(faults, "") << d.text() << "SLUICE_SEED=" << seed << " replays this.";
    }
}

// ---- progress

/// Up to three runs of messages, each of one size.
std::vector<std::pair<std::size_t, std::size_t>> draw_traffic(dice& d, std::size_t count_max)
{
    std::vector<std::pair<std::size_t, std::size_t>> runs(1 + d.below(3));
    for (auto& [count, size] : runs) {
        count = d.between("messages", count_max / 8, count_max);
        size = d.between("of bytes", d.one_in(2, "large") ? 100'000 : 10, size_max);
    }
    return runs;
}

constexpr unsigned kinds_of_call = 6;
constexpr unsigned drain_call = 3;

void make_a_call(slow_line_run& on, client::session const& session, client::sender const& out,
                 unsigned kind)
{
    switch (kind) {
    case 0: on.await(on.begin().async_end(use_future)); return;
    case 1: on.await(on.open_receiver(session, "empty", 0).async_close(use_future)); return;
    case 2: {
        auto const transaction = on.await(session.async_begin_transaction(use_future));
        on.await(out.async_send(on.next_message(10), transaction.posting(), use_future));
        return on.await(transaction.async_commit(use_future));
    }
    case drain_call: return on.await(on.open_receiver(session, "empty", 1).async_drain(use_future));
    default: on.await(out.async_send(on.next_message(10), use_future)).or_throw();
    }
}

void call_beside_traffic(slow_line_run& on, dice& d, std::size_t receivers, unsigned call)
{
    auto const session = on.begin();
    auto const out = on.await(session.async_open_sender("out", use_future));
    auto const bulk = on.await(session.async_open_sender("bulk", use_future));
    auto const accepted = std::make_shared<std::size_t>(0);
    std::vector<client::receiver> open;
    for (; receivers > 0; --receivers) {
        open.push_back(on.await(session.async_open_receiver("in", use_future)));
        open.back().on_message([accepted](client::delivery const& delivery) {
            delivery.accept();
            ++*accepted;
        });
    }
    for (auto const& [count, size] : draw_traffic(d, 200)) on.fill("in", count, size);
    std::vector<std::future<client::outcome>> sends;
    if (d.one_in(4, "also sends"))
        for (auto const& [count, size] : draw_traffic(d, 8))
            for (std::size_t i = 0; i < count; ++i)
                sends.push_back(bulk.async_send(on.next_message(size), use_future));
    on.wait(milliseconds{static_cast<int>(d.between("first call at ms", 100, 3'000))});
    make_a_call(on, session, out, call);
    for (auto& send : sends) on.await(std::move(send)).or_throw();
    if (d.one_in(2, "stops a receiver"))
        on.await(open.back().async_stop(client::default_timeout, use_future));
    on.await(on.connection.async_close(use_future));
    on.expect(on.broker.consumed("in").size() == *accepted, "each accept reaches the broker");
}

/// The promise is for 1 MB/s for each receiver, because each adds its credit to the window.
std::string faults_beside_traffic(dice& d, broker_manners const& manners, unsigned call)
{
    auto const receivers = d.between("receivers", 1, 2);
    auto const slowest = receivers * 1'000'000;
    auto const line = d.line(slowest, d.one_in(8, "faster") ? 8 * slowest : slowest, 1);
    auto const script = [&](slow_line_run& on) { call_beside_traffic(on, d, receivers, call); };
    return slow_line_run{manners, line, script}.faults();
}

TEST(SlowLines, NoCallEndsByItsTimerBecauseOfOtherMessages)
{
    using enum known_peer;
    for_each_case(100, [](dice& d) {
        auto const manners = d.broker({broker_j, broker_j, broker_j, rabbitmq4, rabbitmq4, artemis,
                                       activemq_classic, sluice});
        return faults_beside_traffic(d, manners, d.below(kinds_of_call));
    });
}

/// Such a drain widens the window.
TEST(SlowLines, NoCallEndsByItsTimerAfterADrainOnBrokerJ)
{
    for_each_case(50, [](dice& d) {
        return faults_beside_traffic(d, d.broker({known_peer::broker_j}), drain_call);
    });
}

// ---- slower lines

/// The text of each kind of call that times out. The timeout of the close ends the connection.
std::vector<std::string> texts_of_timeouts(slow_line_run& on, std::function<void()> const& congest)
{
    auto const session = on.begin();
    auto const ending = on.begin();
    auto const out = on.await(session.async_open_sender("out", use_future));
    auto const closing = on.open_receiver(session, "empty", 0);
    auto const idle = on.open_receiver(session, "empty", 1);
    auto const transaction = on.await(session.async_begin_transaction(use_future));
    congest();
    on.wait(1s);
    std::vector<std::function<std::string()>> results;
    auto const watch = [&]<class Result>(std::future<Result> call) {
        results.push_back([&on, shared = std::make_shared<std::future<Result>>(std::move(call))] {
            try {
                on.await(std::move(*shared));
                return std::string{"no error"};
            } catch (boost::system::system_error const& e) {
                return std::string{e.what()};
            }
        });
    };
    watch(out.async_send(on.next_message(10), use_future));
    watch(transaction.async_commit(use_future));
    watch(session.async_begin_transaction(use_future));
    watch(session.async_open_sender("other", use_future));
    watch(idle.async_drain(use_future));
    watch(closing.async_close(use_future));
    watch(on.connection.async_begin({}, use_future));
    watch(ending.async_end(use_future));
    std::vector<std::string> texts;
    for (auto const& result : std::exchange(results, {})) texts.push_back(result());
    watch(on.connection.async_close(use_future));
    texts.push_back(results.front()());
    return texts;
}

TEST(SlowLines, ACallThatTimesOutBehindArrivingMessagesNamesTheRemedies)
{
    auto const script = [](slow_line_run& on) {
        client::receiver in;
        auto const congest = [&] {
            on.fill("in", 100, 400'000);
            in = on.open_receiver(on.begin(), "in", 100);
        };
        for (auto const& text : texts_of_timeouts(on, congest))
            EXPECT_THAT(text,
                        testing::ContainsRegex("large messages are arriving.*adaptive_prefetch"
                                               ".*credit_window.*connection of its own"));
    };
    simulated_line const line{.bytes_per_second_to_client = 50'000, .is_audited = false};
    EXPECT_EQ(slow_line_run(stock_broker(known_peer::broker_j), line, script).faults(), "");
}

TEST(SlowLines, ACallThatTimesOutBehindOutgoingMessagesNamesTheRemedy)
{
    auto const script = [](slow_line_run& on) {
        client::sender bulk;
        auto const congest = [&] {
            bulk = on.await(on.begin().async_open_sender("bulk", use_future));
            bulk.async_send(on.next_message(size_max), use_future);
        };
        for (auto const& text : texts_of_timeouts(on, congest))
            EXPECT_THAT(text, testing::HasSubstr("large messages are being written"));
    };
    simulated_line const line{.bytes_per_second_to_server = 20'000, .is_audited = false};
    EXPECT_EQ(slow_line_run(stock_broker(known_peer::broker_j), line, script).faults(), "");
}

TEST(SlowLines, AReceiveOnAnEmptyQueueDoesNotBlameEarlierMessages)
{
    auto const script = [](slow_line_run& on) {
        auto const session = on.begin();
        auto const out = on.await(session.async_open_sender("in", use_future));
        on.await(out.async_send(on.next_message(400'000), use_future)).or_throw();
        auto const in = on.open_receiver(session, "in", 1);
        on.await(in.async_receive(use_future)).accept();
        on.await(in.async_receive(100ms, use_future));
    };
    auto const text = slow_line_run{stock_broker(known_peer::broker_j), {}, script}.faults();
    EXPECT_THAT(text, testing::HasSubstr("no delivery within 100 ms"));
    EXPECT_THAT(text, testing::Not(testing::HasSubstr("large messages")));
}

// ---- small messages

struct small_work {
    std::uint32_t prefetch = 0;
    std::size_t count = 0;
    std::size_t size = 0;
};

/// Each receiver works off a queue of its own.
void receive_all(slow_line_run& on, std::vector<small_work> const& work)
{
    auto const session = on.begin();
    auto const left = std::make_shared<std::size_t>(0);
    std::vector<client::receiver> open;
    for (auto const& w : work) {
        auto const queue = "in" + std::to_string(open.size());
        on.fill(queue, w.count, w.size);
        *left += w.count;
        open.push_back(on.open_receiver(session, queue, 0));
        open.back().on_message([left](client::delivery const& delivery) {
            delivery.accept();
            --*left;
        });
    }
    for (std::size_t i = 0; i < work.size(); ++i) open[i].set_credit_window(work[i].prefetch);
    on.wait_until([&] { return *left == 0; });
}

/// So they take no more round trips than with the full window. Comparing times would not show that,
/// because a few bytes more on the line shift the renewals of credit by up to a round trip.
TEST(SlowLines, SmallMessagesNeverWaitForTheWindow)
{
    for_each_case(200, [](dice& d) {
        auto const manners = d.broker({known_peer::broker_j, known_peer::rabbitmq4});
        auto const line = d.line(1'000'000, 200'000'000, 20);
        std::vector<small_work> work(d.between("receivers", 1, 3));
        for (auto& w : work) {
            w.prefetch = static_cast<std::uint32_t>(d.between("prefetch", 1, 1'000 / work.size()));
            w.count = d.between("messages", w.prefetch, 4 * std::size_t{w.prefetch});
            w.size = d.between("of bytes", 10, std::min<std::size_t>(65'000, 2'000'000 / w.count));
        }
        auto const script = [&](slow_line_run& on) {
            receive_all(on, work);
            on.expect(on.broker.history().waits_for_window == 0, "no message waits for the window");
        };
        return slow_line_run{manners, line, script}.faults();
    });
}

// ---- drains

/// Nobody reads during a drain on Broker-J. Other brokers wait for the window, and so for a reader.
/// The promise does not cover a window that is set and shared; see docs/reference/interop.md.
void drain_backlog(slow_line_run& on, dice& d, bool needs_reader)
{
    client::session_options options;
    auto const sets_window = d.one_in(3, "sets the window");
    if (sets_window) {
        options.incoming_window = static_cast<std::uint32_t>(d.between("to", 32, 3'000));
        options.buffered_bytes_max = d.between("buffers bytes", 1'000, 1'000'000);
    }
    auto const session = on.begin(options);
    auto const has_neighbour =
        !needs_reader && !sets_window && d.one_in(2, "beside an unread receiver");
    auto const credit = d.between("credit", d.one_in(6, "much") ? 2'000 : 1, 3'000);
    auto const backlog = d.between("messages", 1 + credit / 2, 2 * credit) - 1;
    on.fill("in", backlog, d.between("of bytes", 10, std::max<std::size_t>(size_max / credit, 10)));
    auto const in = on.open_receiver(session, "in", 0);
    std::size_t received = 0;
    client::receiver other;
    if (has_neighbour) {
        on.fill("other", 50, d.between("of bytes", 1'000, 100'000));
        other = on.open_receiver(session, "other", 100);
        on.wait(milliseconds{static_cast<int>(d.between("for ms", 1, 1'000))});
    }
    auto const take = [&] {
        for (; auto const delivery = in.try_receive(); ++received) delivery.accept();
    };
    in.add_credit(static_cast<std::uint32_t>(credit));
    if (d.one_in(2, "drains later"))
        on.wait(milliseconds{static_cast<int>(d.between("by ms", 1, 500))});
    auto drain = in.async_drain(use_future);
    for (; needs_reader && drain.wait_for(0s) != std::future_status::ready; take()) on.wait(5ms);
    on.await(std::move(drain));
    take();
    on.expect(received == std::min(credit, backlog),
              "the drain brings all, but it brought " + std::to_string(received));
}

TEST(SlowLines, ADrainLeavesNoMessageForWhichThereWasCredit)
{
    using enum known_peer;
    for_each_case(100, [](dice& d) {
        auto const manners = d.broker({broker_j, broker_j, broker_j, broker_j, rabbitmq4, sluice});
        auto const script = [&](slow_line_run& on) {
            drain_backlog(on, d, !manners.ends_drain_at_closed_window);
        };
        return slow_line_run{manners, d.line(1'000'000, 100'000'000, 1), script}.faults();
    });
}

/// It may time out, but what it has brought can be read.
void drain_beside_producer(slow_line_run& on, dice& d)
{
    auto const in = on.open_receiver(on.begin(), "in", 0);
    milliseconds const interval{static_cast<int>(d.between("a message every ms", 20, 80))};
    in.add_credit(static_cast<std::uint32_t>(d.between("credit", 100, 100'000)));
    auto const drain = in.async_drain(use_future);
    auto const has_ended = [&] { return drain.wait_for(0s) == std::future_status::ready; };
    std::size_t produced = 0;
    for (auto const due = on.now() + 31s; !has_ended() && on.now() < due; on.wait(interval)) {
        on.fill("in", 1, 10);
        ++produced;
    }
    on.expect(has_ended(), "the drain ends within 30 s");
    on.wait(1s);
    for (auto left = produced - on.broker.ready("in"); left > 0; --left)
        on.await(in.async_receive(use_future)).accept();
}

TEST(SlowLines, ADrainEndsBesideAProducer)
{
    using enum known_peer;
    for_each_case(30, [](dice& d) {
        auto const manners =
            d.broker({artemis, artemis, artemis, broker_j, activemq_classic, rabbitmq4, sluice});
        auto const script = [&](slow_line_run& on) { drain_beside_producer(on, d); };
        return slow_line_run{manners, d.line(1'000'000, 100'000'000, 20), script}.faults();
    });
}

TEST(SlowLines, ADrainOnBrokerJIsCompleteIfTheWindowEndsInsideAMessage)
{
    for (std::uint32_t window = 2; window <= 7; ++window) {
        auto const script = [&](slow_line_run& on) {
            on.fill("in", 10, 150'000);
            auto const session = on.begin({.incoming_window = window, .buffered_bytes_max = 1'000});
            auto const in = on.open_receiver(session, "in", 20);
            on.await(in.async_drain(use_future));
            on.expect(on.broker.ready("in") == 0, "the drain brings all");
        };
        simulated_line const line{.is_audited = false};
        EXPECT_EQ(slow_line_run(stock_broker(known_peer::broker_j), line, script).faults(), "");
    }
}

TEST(SlowLines, OnlyATimeoutThatWasSetEndsADrainThatBringsMessages)
{
    auto const faults_with = [](milliseconds timeout) {
        auto const script = [&](slow_line_run& on) {
            on.fill("in", 40, 100'000);
            auto const in = on.open_receiver(on.begin({.timeout = timeout}), "in", 50);
            on.await(in.async_drain(use_future));
            on.expect(on.broker.ready("in") == 0, "the drain brings all");
        };
        simulated_line const line{.bytes_per_second_to_client = 100'000, .is_audited = false};
        return slow_line_run{stock_broker(known_peer::broker_j), line, script}.faults();
    };
    EXPECT_EQ(faults_with({}), "");
    EXPECT_THAT(faults_with(30s), testing::HasSubstr("no answer to the drain"));
}

// ---- polls and batches

/// The messages fit into the session's buffer, but mostly not into the inbox.
void take_what_has_arrived(slow_line_run& on, dice& d)
{
    auto const count = d.between("messages", 2, 2'000);
    on.fill("in", count, d.between("bytes in all", 500'000, size_max) / count);
    auto const in = on.open_receiver(on.begin(), "in", static_cast<std::uint32_t>(count));
    on.wait_until([&] { return on.broker.ready("in") == 0; });
    on.wait(2s);
    auto wanted = count;
    std::vector<client::delivery> taken;
    if (d.one_in(2, "polls")) {
        while (auto delivery = in.try_receive()) taken.push_back(std::move(delivery));
    } else {
        wanted = d.between("a batch of", count / 2, 2 * count);
        taken = on.await(in.async_receive_batch(wanted, 1s, use_future));
    }
    on.expect(taken.size() == std::min(count, wanted),
              "it takes all that has arrived, but it took " + std::to_string(taken.size()));
    on.expect(!client::accept_all(taken), "each can be accepted");
}

TEST(SlowLines, APollOrBatchLeavesNoMessageThatHasArrived)
{
    using enum known_peer;
    for_each_case(40, [](dice& d) {
        auto const manners = d.broker({broker_j, artemis, rabbitmq4, sluice});
        auto const script = [&](slow_line_run& on) { take_what_has_arrived(on, d); };
        return slow_line_run{manners, d.line(10'000'000, 100'000'000, 1), script}.faults();
    });
}

// ---- streams

/// Each row follows the previous one's frame. @returns the message's size
std::size_t stream_rows(slow_line_run& on, std::size_t rows, std::size_t row_size,
                        std::size_t buffer_max)
{
    auto const out = on.await(on.begin().async_open_sender("out", use_future));
    auto const stream = out.stream({}, buffer_max);
    on.await(stream.async_write(data_section_header(1 + rows * row_size), use_future));
    on.await(stream.async_write(std::as_bytes(std::span{"0", 1}), use_future));
    for (auto left = rows; left > 0; --left, on.wait(5ms))
        on.await(stream.async_write(dots(row_size), use_future));
    on.expect(on.await(stream.async_finish(use_future)).accepted(), "the stream is accepted");
    return rows * row_size;
}

TEST(SlowLines, OnlyABrokerThatLimitsFramesGetsFullOnesAfterTheFirstThousand)
{
    using enum known_peer;
    for_each_case(30, [](dice& d) {
        auto const manners = d.broker({broker_j, artemis, activemq_classic, rabbitmq4, unknown});
        auto const rows = d.between("rows", 700, 2'500);
        auto const row_size = d.between("of bytes", 1, 1'000);
        auto const buffer_max = d.between("buffer_max", 1'024, 1'000'000);
        auto const script = [&](slow_line_run& on) {
            auto const size = stream_rows(on, rows, row_size, buffer_max);
            auto const frames = on.broker.history().delivery_frames_max;
            auto const is_limited = manners.delivery_frames_max != 0;
            auto const late_bytes = size - std::min(size, 998 * row_size);
            on.expect(frames >= (is_limited ? std::min<std::size_t>(rows, 1'000) : rows),
                      "each write is sent at once, but the frames were " + std::to_string(frames));
            on.expect(!is_limited
                          || frames
                                 <= 1'001 + late_bytes / std::min<std::size_t>(buffer_max, 65'000),
                      "later frames are full, but there were " + std::to_string(frames));
        };
        return slow_line_run{manners, d.line(1'000'000, 100'000'000, 1), script}.faults();
    });
}

}  // namespace
}  // namespace sluice::prop::client_simulation_test::slow_lines
