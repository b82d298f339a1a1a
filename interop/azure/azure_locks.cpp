// Locks that expire, for azure/run.py: azure_locks SCENARIO CONNECTION_STRING
// Without arguments, it lists the scenarios in which the service's clock moves only on request.
#include "scenario.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>

#include <atomic>
#include <map>
#include <mutex>

namespace {

namespace azure = sluice::azure;
namespace client = sluice::client;
using namespace scenario;
using namespace std::chrono_literals;
using sluice::error;

using connection = azure::connection;

class warnings {
public:
    void add(std::string_view line)
    {
        std::lock_guard const lock{mutex_};
        lines_.append(line).push_back('\n');
    }
    bool have(std::string_view text)
    {
        std::lock_guard const lock{mutex_};
        return lines_.find(text) != lines_.npos;
    }

private:
    std::mutex mutex_;
    std::string lines_;
};

warnings logged;

// ---- prefetch

/// Thirty jobs, each of which takes a sixth of a lock. @param next waits for a message
void run_slow_jobs(connection const& on,
                   std::function<client::delivery(client::receiver const&)> const& next)
{
    ask("fill q 30");
    auto const receiver = on.open_receiver("q");
    for (int job = 0; job < 30; ++job) {
        auto const m = azure::received_message::from(next(receiver.link()));
        ask("advance 10");
        receiver.complete(m);
    }
    ask("await gone=30 failures=0");
}

void every_number_is_a_fixed_prefetch(connection const& on)
{
    for (auto const prefetch : {10U, 11U, 12U}) {
        auto const receiver = on.open_receiver("q", {.prefetch = prefetch});
        ask("await credit=" + std::to_string(prefetch));
        receiver.close();
    }
}

void slow_receives(connection const& on)
{
    run_slow_jobs(on, [](auto const& link) { return link.receive(patience); });
}

/// Each batch takes more than half a lock, so a message that waited for the next would lose its
/// own.
void slow_batches(connection const& on)
{
    ask("fill q 34");
    auto const receiver = on.open_receiver("q");
    int batches = 0;
    for (std::size_t done = 0; done < 34; ++batches) {
        auto const batch = receiver.link().receive_batch(10, patience);
        done += batch.size();
        ask("await credit=0;advance 36");
        for (auto const& d : batch) receiver.complete(azure::received_message::from(d));
    }
    ask("await gone=34 failures=0");
    expect(batches < 8);  // 4, unless the machine stalls
}

/// Once the service has had time to fill it, a batch waits for one message only.
void batch_on_an_empty_queue(connection const& on)
{
    auto const receiver = on.open_receiver("q");
    auto const& link = receiver.link();
    expect_error(error::timed_out, "no delivery", [&] { link.receive_batch(10, 1s); });
    ask("await credit=0");
    auto call = link.async_receive_batch(10, patience, boost::asio::use_future);
    ask("await credit=1;fill q 30");
    auto const batch = call.get();
    expect(batch.size() == 1);
    ask("await locked=1 credit=0");
}

/// `batch || timer` discards the result of a call that it has cancelled.
void cancelled_batch_leaves_its_messages(connection const& on)
{
    auto const link = on.open_receiver("q").link();
    for (std::uint64_t round = 1;; ++round) {  // On a stalled machine, the batch completes first.
        expect(round < 10);
        ask("fill q 3");
        boost::asio::cancellation_signal cancel;
        auto call = link.async_receive_batch(
            10, patience,
            boost::asio::bind_cancellation_slot(cancel.slot(), boost::asio::use_future));
        await([&] { return link.counters().messages == 3 * round; });
        cancel.emit(boost::asio::cancellation_type::terminal);
        try {
            for (auto const& d : call.get()) d.accept();
        } catch (boost::system::system_error const&) {
            break;
        }
    }
    expect(link.receive_batch(10, patience).size() == 3);
}

/// The service has deleted the messages that a batch has gathered, so a stop must not drop them.
void stop_completes_a_deleting_batch(connection const& on)
{
    ask("fill q 1");
    auto const link = on.open_receiver("q", {.receive_and_delete = true}).link();
    auto call = link.async_receive_batch(10, patience, boost::asio::use_future);
    await([&] { return link.counters().messages == 1; });
    link.stop();
    expect(call.get().size() == 1);
}

/// A message that arrived after the program had taken the queue for empty would be lost at the
/// close.
void first_deleting_batch_fills_the_window(connection const& on)
{
    using program = std::function<std::size_t(client::receiver const&)>;
    auto const fill_and_batch = [](auto const& link, std::size_t count_max) {
        ask("fill q 8");
        return link.receive_batch(count_max, patience).size();
    };
    for (auto const& takes :
         std::initializer_list<program>{[&](auto const& link) { return fill_and_batch(link, 10); },
                                        [&](auto const& link) {
                                            auto count = fill_and_batch(link, 2);
                                            while (link.try_receive()) ++count;
                                            return count;
                                        },
                                        [&](auto const& link) {
                                            expect(!link.try_receive());
                                            ask("fill q 8");
                                            await([&] { return link.counters().messages == 1; });
                                            return link.receive_batch(10, patience).size();
                                        }}) {
        int complete = 0;
        for (int run = 0; run < 3; ++run) {
            auto const receiver = on.open_receiver("q", {.receive_and_delete = true});
            complete += takes(receiver.link()) == 8 ? 1 : 0;
            ask("await ready=0");
            receiver.close();
        }
        expect(complete >= 2);  // 3, unless the machine stalls
    }
}

void deleting_batch_keeps_its_place(connection const& on)
{
    auto const link = on.open_receiver("q", {.receive_and_delete = true}).link();
    ask("fill q 8");
    auto first = link.async_receive_batch(5, patience, boost::asio::use_future);
    auto second = link.async_receive_batch(5, patience, boost::asio::use_future);
    expect(azure::received_message::from(first.get().front()).sequence_number == 1);
    expect(!second.get().empty());
}

void deleting_batch_reads_the_buffer_after_a_close(connection const& on)
{
    auto const link = on.open_receiver("q", {.receive_and_delete = true}).link();
    expect(!link.try_receive());
    ask("fill q 1");
    await([&] { return link.counters().messages == 1; });
    link.close();
    expect(link.receive_batch(10, patience).size() == 1);
}

void close_after_a_cancelled_deleting_batch_warns(connection const& on)
{
    ask("fill q 5");
    auto const link = on.open_receiver("q", {.receive_and_delete = true}).link();
    boost::asio::cancellation_signal timer;
    std::promise<std::size_t> taken;
    link.async_receive_batch(
        2, patience,
        boost::asio::bind_cancellation_slot(
            timer.slot(), [&](client::error_code, std::vector<client::delivery> const& batch) {
                taken.set_value(batch.size());
            }));
    await([&] { return link.counters().messages == 5; });
    timer.emit(boost::asio::cancellation_type::all);
    auto const unseen = 5 - taken.get_future().get();  // 5, unless the machine stalls
    link.close();
    await([&] { return logged.have("ended with " + std::to_string(unseen) + " unseen messages"); });
}

void each_end_warns_of_deleted_messages(connection const& on)
{
    auto const holding = [&](std::uint32_t count, bool deletes = true) {
        ask("fill q " + std::to_string(count));
        auto link =
            on.open_receiver("q", {.prefetch = count, .receive_and_delete = deletes}).link();
        await([&] { return link.counters().messages == count; });
        return link;
    };
    auto const emptied = holding(1);
    emptied.receive(patience);
    emptied.close();
    holding(2).stop();
    await([] { return logged.have("with 2 unseen"); });
    holding(3);
    await([] { return logged.have("with 3 unseen"); });
    auto const last = holding(4);
    holding(5, false).close();
    on.close();
    await([] { return logged.have("with 4 unseen"); });
    for (auto const* const wrong : {"with 0 unseen", "with 1 unseen", "with 5 unseen"})
        expect(!logged.have(wrong));
}

/// A program that takes one batch at each tick keeps up, and no later batch waits with messages.
void deleting_batches_use_a_window(connection const& on)
{
    ask("fill q 1");
    auto const link = on.open_receiver("q", {.receive_and_delete = true}).link();
    expect(link.receive_batch(10, patience).size() == 1);
    for (std::uint64_t tick = 1; tick <= 5; ++tick) {
        ask("fill q 8");
        await([&] { return link.counters().messages == 1 + 8 * tick; });
        for (std::size_t taken = 0; taken < 8;) taken += link.receive_batch(10, patience).size();
    }
    ask("fill q 30;await ready=19 credit=0");
}

void slow_polls(connection const& on)
{
    run_slow_jobs(on, [](auto const& link) {
        client::delivery d;
        await([&] { return d || (d = link.try_receive()); });
        return d;
    });
}

/// Like a job that runs now and then, and takes what is there. A stall of the machine can end a run
/// early.
void polls_empty_a_queue(connection const& on)
{
    for (auto const deletes : {false, true}) {
        ask("fill q 25");
        int taken = 0;
        int runs = 0;
        for (; taken < 25 && runs < 5; ++runs) {
            auto const receiver = on.open_receiver("q", {.receive_and_delete = deletes});
            for (; auto d = receiver.link().try_receive(); ++taken)
                if (!deletes)
                    receiver.complete(azure::received_message::from(std::move(d)));
            receiver.close();
        }
        expect(taken > 20);
        ask("await locked=0");
    }
}

void slow_handler(connection const& on)
{
    ask("fill q 30");
    std::atomic<int> jobs = 0;
    auto const receiver = on.open_receiver("q");
    receiver.link().on_message([&](client::delivery d) {
        ask("advance 10");
        receiver.complete(azure::received_message::from(std::move(d)));
        ++jobs;
    });
    await([&] { return jobs == 30; });
    receiver.close();
    ask("await gone=30 failures=0");
}

void one_message_for_each_receive(connection const& on)
{
    auto const receiver = on.open_receiver("q");
    std::vector<std::future<azure::received_message>> calls(3);
    for (auto& call : calls) call = receiver.async_receive(patience, boost::asio::use_future);
    ask("await credit=3");
    cut(on);
    ask("await credit=3;fill q 30");
    for (auto& call : calls) receiver.complete(call.get());
    receiver.peek(1);
    ask("await gone=3 deliveries=3 credit=0");
}

void timed_out_receive_takes_nothing(connection const& on)
{
    auto const receiver = on.open_receiver("q", {.receive_and_delete = true});
    expect_error(error::timed_out, "no delivery", [&] { receiver.receive(1s); });
    ask("await credit=0");
}

void abandoned_message_keeps_its_place(connection const& on)
{
    ask("fill chat 4");
    azure::receiver_options options;
    options.next_session = true;
    auto const receiver = on.open_receiver("chat", options);
    receiver.abandon(receiver.receive(patience));
    for (int number = 1; number <= 4; ++number) {
        auto const m = receiver.receive(patience);
        expect(m.sequence_number == number);
        receiver.complete(m);
    }
}

void requests_touch_no_other_message(connection const& on)
{
    ask("fill q 30");
    auto const browser = on.open_receiver("q");
    expect(browser.peek(30).size() == 30);
    ask("await deliveries=0");
    browser.defer(browser.receive(patience));
    auto const deleting = on.open_receiver("q", {.receive_and_delete = true});
    expect(deleting.receive_deferred({1}).size() == 1);
    ask("await ready=29");
}

// ---- settlement

void throttled_settlement_is_repeated(connection const& on)
{
    using settlement = std::function<void(azure::receiver const&, azure::received_message const&)>;
    ask("fill q 4");
    auto const receiver = on.open_receiver("q");
    for (auto const &settle : std::initializer_list<settlement>{
             &azure::receiver::complete, &azure::receiver::defer,
             [](auto const& r, auto const& m) { r.dead_letter(m); }, &azure::receiver::abandon}) {
        auto const m = receiver.receive(patience);
        ask("throttle 0");
        for (int attempt = 0; attempt < 2; ++attempt)
            expect_error(error::rejected, "server-busy", [&] { settle(receiver, m); });
        ask("throttle");
        settle(receiver, m);
        expect_error(error::already_settled, "", [&] { receiver.complete(m); });
    }
    ask("await gone=1 dead=1 failures=1 locked=0");
    auto const m = receiver.receive(patience);
    receiver.complete(m);
    expect_error(error::already_settled, "", [&] { receiver.complete(m); });
}

void session_lock_ends_with_link(connection const& on)
{
    ask("fill chat 1");
    auto const receiver = on.open_receiver("chat", {.next_session = true});
    auto const before = receiver.receive(patience);
    cut(on);
    auto const again = receiver.receive(patience);
    expect(again.sequence_number == before.sequence_number);
    expect_error(error::rejected, "lock-lost", [&] { receiver.complete(before); });
    receiver.complete(again);
}

void idle_connection_is_restored(connection const& on)
{
    auto const token = on.authorize("q");
    ask("close_idle");
    await([&] { return on.amqp().reconnects() == 1 && logged.have("no active links"); });
    on.open_sender("q").send(azure::data_message("after"));
}

// ---- the end of a receiver

/// Ends a receiver while five messages are on their way to it, and five have arrived.
void expect_nothing_locked_after(connection const& on,
                                 std::function<void(azure::receiver&)> const& end)
{
    auto receiver = on.open_receiver("q", {.prefetch = 20});
    ask("fill q 6");
    receiver.complete(receiver.receive(patience));
    ask("slow;fill q 5;await locked=10");
    end(receiver);
    ask("await links=0 locked=0 ready=10 failures=0");
}

void close_unlocks(connection const& on)
{
    expect_nothing_locked_after(on, [](auto& r) { r.close(); });
}

void stop_unlocks(connection const& on)
{
    expect_nothing_locked_after(on, [](auto& r) { r.link().stop(); });
}

void last_handle_unlocks(connection const& on)
{
    expect_nothing_locked_after(on, [](auto& r) { r = {}; });
}

void connection_close_unlocks(connection const& on)
{
    expect_nothing_locked_after(on, [&](auto&) { on.close(); });
}

void consumer_stop_unlocks(connection const& on)
{
    auto const token = on.authorize("q");
    auto const consumer = on.amqp().consume("q", [](client::delivery const&) {});
    ask("await credit=1;slow;fill q 1;await locked=1");
    consumer.stop();
    ask("await links=0 locked=0 ready=1 failures=0");
}

void receivers_in_turn_leave_no_lock(connection const& on)
{
    ask("fill q 30");
    using prefetches = std::vector<std::optional<std::uint32_t>>;
    for (auto const prefetch : prefetches{azure::on_demand, 1u, 2u, 10u, 20u}) {
        auto const receiver = on.open_receiver("q", {.prefetch = prefetch});
        receiver.complete(receiver.receive(patience));
        receiver.close();
    }
    ask("await gone=5 locked=0 failures=0");
}

void throttled_drain_is_given_up(connection const& on)
{
    ask("throttle 0");
    auto const receiver = on.open_receiver("q", {.prefetch = 5});
    ask("await credit=5");
    receiver.close();
    ask("await links=0");
    await([] { return logged.have("has not confirmed the stop"); });
}

// ---- consumers

/// Its handler throws until `works` is set.
struct service {
    service(connection const& on, char const* entity, client::receiver_options link = {})
        : token{on.authorize(entity)}
    {
        auto const handle = [this](client::delivery const&) {
            if (!works)
                throw std::runtime_error{"the database is down"};
            ++successes;
        };
        consumer = on.amqp().consume(entity, handle,
                                     {.concurrency = 8,
                                      .backoff_max = 100ms,
                                      .receiver = std::move(link),
                                      .keep_failed = true,
                                      .probe_interval = 5ms});
    }
    void await_failed(std::size_t count) const
    {
        await([&] { return consumer.status().retrying + consumer.status().set_aside == count; });
    }
    /// Ends the outage, and expects one success for each message.
    void recover(unsigned count)
    {
        works = true;
        consumer.resume();
        ask("await dead=0 gone=" + std::to_string(count));
        await([&] { return consumer.status().held_bytes == 0; });
        consumer.stop();
        expect(successes == count && consumer.status().accepted == count);
    }

    std::atomic<bool> works = false;
    std::atomic<unsigned> successes = 0;
    azure::authorization token;
    client::consumer consumer;
};

void consumer_keeps_locks(connection const& on)
{
    ask("fill q 20");
    service orders{on, "q"};
    ask("await locked=20;await_renewals 24");
    orders.recover(20);
    ask("await failures=0 management_links=0");
}

void consumer_keeps_session(connection const& on)
{
    ask("fill chat 3");
    sluice::value_map filter;
    filter[sluice::symbol{"com.microsoft:session-filter"}] = "S";
    client::receiver_options link;
    link.source.filter = filter;
    service chat{on, "chat", link};
    ask("await locked=3;await_renewals 4");
    chat.recover(3);
    ask("await failures=0");
}

void taken_message_expires(connection const& on)
{
    ask("fill q 1");
    auto const receiver = on.open_receiver("q");
    auto const taken = receiver.receive(patience);
    ask("fill other 1");
    service other{on, "other"};
    ask("await locked=2;await_renewals 3 other;await renewed=1");
    other.works = true;
    ask("await gone=1;advance 100;await failures=1");
    other.consumer.stop();
    expect_error(error::rejected, "lock-lost", [&] { receiver.complete(taken); });
}

/// The service loses its locks early, and delivers the messages again.
void consumer_drops_redelivered(connection const& on)
{
    ask("advance 1000;fill q 5");  // No renewal is due for a long time.
    service orders{on, "q"};
    orders.await_failed(5);
    ask("lose_locks");
    await([&] { return orders.consumer.status().messages == 10; });
    await([&] { return orders.consumer.status().unsettled == 5; });
    await([&] { return logged.have("has delivered it again"); });
    orders.recover(5);
}

void consumer_drops_lost(connection const& on)
{
    ask("fill q 5");
    service orders{on, "q"};
    orders.await_failed(5);
    ask("lose_locks other");
    await([&] { return orders.consumer.status().unsettled == 0; });
    await([&] { return logged.have("message-lock-lost"); });
    ask("fill q 1");
    orders.recover(1);
}

void consumer_drops_unrenewed(connection const& on)
{
    ask("fill q 5");
    service orders{on, "q"};
    orders.await_failed(5);
    ask("throttle 0");
    await([&] { return orders.consumer.status().unsettled == 0; });
    await([&] { return logged.have("this copy is dropped") && logged.have("server-busy"); });
    ask("throttle");
    orders.recover(5);
}

using scenarios = std::map<std::string, void (*)(connection const&)>;

}  // namespace

int main(int argc, char** argv)
try {
    scenarios all{{"slow_receives", slow_receives},
                  {"slow_batches", slow_batches},
                  {"batch_on_an_empty_queue", batch_on_an_empty_queue},
                  {"cancelled_batch_leaves_its_messages", cancelled_batch_leaves_its_messages},
                  {"stop_completes_a_deleting_batch", stop_completes_a_deleting_batch},
                  {"first_deleting_batch_fills_the_window", first_deleting_batch_fills_the_window},
                  {"deleting_batch_keeps_its_place", deleting_batch_keeps_its_place},
                  {"deleting_batch_reads_the_buffer_after_a_close",
                   deleting_batch_reads_the_buffer_after_a_close},
                  {"deleting_batches_use_a_window", deleting_batches_use_a_window},
                  {"close_after_a_cancelled_deleting_batch_warns",
                   close_after_a_cancelled_deleting_batch_warns},
                  {"each_end_warns_of_deleted_messages", each_end_warns_of_deleted_messages},
                  {"slow_polls", slow_polls},
                  {"polls_empty_a_queue", polls_empty_a_queue},
                  {"slow_handler", slow_handler},
                  {"one_message_for_each_receive", one_message_for_each_receive},
                  {"timed_out_receive_takes_nothing", timed_out_receive_takes_nothing},
                  {"abandoned_message_keeps_its_place", abandoned_message_keeps_its_place},
                  {"requests_touch_no_other_message", requests_touch_no_other_message},
                  {"throttled_settlement_is_repeated", throttled_settlement_is_repeated},
                  {"session_lock_ends_with_link", session_lock_ends_with_link},
                  {"idle_connection_is_restored", idle_connection_is_restored},
                  {"close_unlocks", close_unlocks},
                  {"stop_unlocks", stop_unlocks},
                  {"last_handle_unlocks", last_handle_unlocks},
                  {"connection_close_unlocks", connection_close_unlocks},
                  {"consumer_stop_unlocks", consumer_stop_unlocks},
                  {"every_number_is_a_fixed_prefetch", every_number_is_a_fixed_prefetch},
                  {"receivers_in_turn_leave_no_lock", receivers_in_turn_leave_no_lock},
                  {"throttled_drain_is_given_up", throttled_drain_is_given_up}};
    if (argc != 3) {
        for (auto const& each : all) std::cout << each.first << '\n';
        return 0;
    }
    all.insert({{"consumer_keeps_locks", consumer_keeps_locks},
                {"consumer_keeps_session", consumer_keeps_session},
                {"taken_message_expires", taken_message_expires},
                {"consumer_drops_redelivered", consumer_drops_redelivered},
                {"consumer_drops_lost", consumer_drops_lost},
                {"consumer_drops_unrenewed", consumer_drops_unrenewed}});
    client::container container{
        client::container_options{.log = [](auto, std::string_view line) { logged.add(line); }}};
    all.at(argv[1])(azure::connect(container, argv[2]));
    see("ok");
} catch (std::exception const& e) {
    std::cerr << "azure_locks: " << e.what() << '\n';
    return 1;
}
