// The situations of docs/guides/failures.md, with drawn options: an outage, a message that always
// fails, a restart, shared work, and sources that never redeliver. Their promises concern rates, so
// the scheduler switches threads but stalls none.
#include "forms/consumer_service.hpp"
#include "schedules/scheduler.hpp"

#include <gtest/gtest.h>

namespace sluice::prop::forms::consumer_situations {
namespace {

class situation {
public:
    explicit situation(client::container_options const& threads = drawn_container("client"))
        : app{in, {.pool = !service::uses_coroutines(), .sound_line = true}, threads}
    {
        test::schedules::run_at_full_speed();
    }

    service& start(service::plan const& tries, bool is_unhindered = true)
    {
        auto& added = services_.emplace_back(in, app, queue, options, tries);
        added.promises.is_unhindered = is_unhindered;
        added.start();
        return added;
    }
    void store(unsigned count, job const& like = {})
    {
        for (; count > 0; --count) queue.store(like);
        for (auto& s : services_) s.promises.review();
    }
    void finish()
    {
        require(eventually([this] { return queue.is_empty(); }, 100s), "Every message is handled");
        for (auto& s : services_) {
            if (s.promises.is_stopped())
                continue;
            s.promises.check_status(s.handle);
            require(!s.handle.status().stalled, "A consumer that has recovered is not stalled");
            s.end();
        }
        queue.check_places();
    }
    bool may_release() const
    {
        return options.receiver.release_surplus != client::surplus_release::never;
    }

    world in;
    application app;
    job_queue queue{in};
    client::consumer_options options = drawn_consumer();

private:
    std::deque<service> services_;
};

/// @param starts of the first tries in an outage @param at_full_speed how many need no pause
void check_intake(situation const& s, std::vector<microseconds> const& starts,
                  std::size_t at_full_speed, milliseconds duration)
{
    auto const& o = s.options;
    for (std::size_t i = 2; i < starts.size(); ++i) {
        auto const gap = starts[i] - starts[i - 1];
        // Other workers can have taken a message before the failure that slows the intake.
        if (i > at_full_speed + o.concurrency - 1) {
            met("the intake slows");
            require(gap >= o.probe_interval - 2ms, "An outage slows the intake", "failure ", i + 1,
                    " came after ", gap);
        }
        auto const pause = i < at_full_speed ? 0ms : o.probe_interval;
        if (duration == 0ms && (o.concurrency > 1 || i > 2))
            require(gap <= pause + s.in.patience(),
                    "An outage slows the intake no more than its options say", "failure ", i + 1,
                    " came after ", gap);
    }
}

void outage()
{
    situation s;
    s.options.keep_failed = true;
    s.options.receiver.credit_window = 100;
    auto const& o = s.options;
    auto const duration = pick("a try takes", {0ms, 0ms, 20ms});
    auto const good = pick("successes before it", {0U, 2U});
    constexpr auto at_full_speed = 64U;
    auto const count = number("messages", 6, 12) + (chance("64 more", 50) ? at_full_speed : 0);
    if (count > 64)
        s.options.retry_for = s.options.backoff_max = 500ms;
    auto is_down = false;
    std::vector<microseconds> starts;
    auto& consumer = s.start([&](job const& j) {
        if (is_down && j.tries == 0)
            starts.push_back(now());
        auto const retries = std::ranges::count_if(
            s.queue.jobs, [](job const& other) { return other.is_running && other.tries > 1; });
        require(j.tries == 0 || o.concurrency == 1 || std::cmp_less(retries, o.concurrency / 2),
                "Retries use at most half of the workers");
        return planned_try{is_down ? "throws" : "returns", duration};
    });
    s.store(good);
    rest(300ms);
    is_down = true;
    auto const kind = pick("messages have", {"nothing", "nothing", "a group", "an expiry"});
    s.store(count,
            {.group = kind == "a group" ? "a" : "", .lifetime = kind == "an expiry" ? 1h : 0h});
    sleep(o.retry_for - 50ms);
    auto const early = consumer.handle.status();
    require(!early.stalled && early.set_aside == 0 && early.retrying > 0
                && early.oldest_failed == text("job ", good),
            "Before retry_for, failed messages are retrying", early.oldest_failed);
    require(eventually([&] { return starts.size() == count; }, 60s),
            "A consumer goes on taking messages in an outage");
    sleep(o.retry_for + 2s);
    auto const late = consumer.handle.status();
    require(late.stalled && late.set_aside > 0,
            "After retry_for without a success, a consumer is stalled");
    require(late.modified == 0 && late.rejected == 0, "An outage costs no delivery");
    require(late.retrying + late.set_aside == count, "A consumer keeps its failed messages");
    check_intake(s, starts, at_full_speed, duration);
    is_down = false;
    s.store(5);
    s.finish();
}

void bad_message()
{
    situation s;
    s.options.retry_for = 500ms;
    if (!s.options.adaptive_prefetch)  // Nothing would pass with a prefetch of 1.
        s.options.receiver.credit_window = pick("prefetch", {4U, 100U});
    s.options.ordered_groups = chance("ordered_groups", 30);
    auto const& o = s.options;
    auto is_bad = true;
    auto& consumer = s.start(
        [&](job const& j) { return planned_try{j.id == 0 && is_bad ? "throws" : "returns"}; });
    s.store(o.ordered_groups ? 3 : 1, {.group = o.ordered_groups ? "a" : ""});
    auto const others_succeed = chance("other messages succeed", 75);
    for (stopwatch const failing; failing.elapsed() < 4s; sleep(150ms)) {
        require(failing.elapsed() >= o.retry_for || consumer.handle.status().modified == 0,
                "A poison message is not returned early");
        s.store(others_succeed ? 1 : 0);
    }
    auto const status = consumer.handle.status();
    auto const is_poison = !o.keep_failed;
    met("a poison message is returned", is_poison);
    require((status.modified > 0) == is_poison
                && std::cmp_less_equal(status.modified, 4s / o.backoff_max + 1),
            "Only without keep_failed, a message that keeps failing is returned", status.modified);
    require(status.stalled || is_poison, "A message that is unfinished after retry_for is a stall");
    require(status.waiting_for_group == (o.ordered_groups ? 2U : 0U),
            "A failed message holds up its group", status.waiting_for_group);
    if (others_succeed && !is_poison)
        require(status.set_aside == 1 && status.retrying == 0 && status.oldest_failed == "job 0",
                "After retry_for, a message is set aside");
    is_bad = false;
    s.finish();
}

void restart()
{
    situation s;
    s.options.keep_failed = true;
    s.options.concurrency = 4;
    s.options.retry_for = 3s;
    s.options.receiver.credit_window = 100;
    auto const count = number("held messages", 6, 10);
    auto is_down = true;
    auto const plan = [&](job const& j) {
        return planned_try{is_down && j.id < count ? "throws" : "returns"};
    };
    s.store(count);
    auto& first = s.start(plan);
    require(eventually([&] { return first.promises.failed().size() == count; }),
            "A consumer goes on taking messages in an outage");
    first.end(pick("it ends by", {"stop", "last handle"}));
    for (auto& [id, m] : s.queue.check_places())
        require(m.header.prior_deliveries() == 0, "A stop does not count as a delivery", id);
    s.store(1);
    s.start(plan, false);
    rest(s.in.patience() + count * s.in.round_trip());
    met("a successor passes failing messages");
    require(s.queue.jobs.back().has_succeeded, "A short run of failures delays no other message");
    is_down = false;
    s.finish();
}

void full_of_failures()
{
    situation s;
    s.options.concurrency = 2;
    s.options.receiver.credit_window = 4;
    s.options.receiver.prefetch_bytes_max = 60;  // three small messages
    s.options.receiver.release_surplus = client::surplus_release::never;
    s.options.keep_failed = true;
    auto is_down = true;
    s.store(12);
    auto& consumer =
        s.start([&](job const&) { return planned_try{is_down ? "throws" : "returns"}; }, false);
    sleep(2'500ms);
    require(consumer.promises.failed().size() <= 5 && consumer.handle.status().stalled,
            "At its limit, a consumer is stalled and only retries");
    is_down = false;
    s.finish();
}

/// Quick jobs raise the first instance's prefetch, and slow ones follow.
void shared_work()
{
    situation s;
    s.options.adaptive_prefetch = true;
    s.options.receiver = {};
    s.queue.is_shared = true;
    auto const quick = pick("quick jobs", {0U, 40U});
    auto const slow = 12 * static_cast<unsigned>(s.options.concurrency);
    unsigned second_share = 0;
    s.store(quick + slow);
    s.start([&](job const& j) { return planned_try{"returns", j.id < quick ? 0ms : 1'000ms}; });
    sleep(500ms);
    s.start([&](job const&) {
        ++second_share;
        return planned_try{"returns", 1s};
    });
    s.finish();
    require(second_share >= slow / 4, "Instances share slow jobs", second_share, " of ", slow);
}

void thread_shortage()
{
    auto threads = drawn_container("client");
    threads.handler_threads_max = 3;
    situation s{threads};
    s.options = {.concurrency = 2, .adaptive_prefetch = false};
    s.options.receiver.credit_window = 4;
    s.queue.is_shared = true;
    std::vector<stopwatch> served(3);
    s.store(60);
    for (auto& latest : served)
        s.start([&latest](job const&) {
            require(std::exchange(latest, {}).idle() < 1'200ms,
                    "Consumers take turns at scarce threads");
            return planned_try{"returns", 200ms};
        });
    s.finish();
}

/// A browsed queue, or presettled messages.
void no_redelivery()
{
    situation s;
    auto const browses = chance("it browses", 50);
    if (browses)
        s.options.receiver.source.distribution_mode = "copy";
    else
        s.options.receiver.snd_settle_mode = sender_settle_mode::settled;
    s.options.retry_for = 500ms;
    auto is_bad = true;
    auto& consumer = s.start(
        [&](job const& j) {
            require(!browses || j.id == 0 || s.queue.jobs[0].has_succeeded,
                    "In a browsed queue, later messages wait for a failed one");
            return planned_try{j.id == 0 && is_bad ? "throws" : "returns"};
        },
        false);
    for (auto n = number("messages", 1, 12); n > 0; --n, sleep(200ms)) s.store(1);
    sleep(2s);
    is_bad = false;
    require(eventually([&] { return std::ranges::none_of(s.queue.jobs, &job::is_open); }),
            "A message that cannot come again is retried until it succeeds");
    consumer.end();
}

/// Quick jobs leave a surplus in the prefetch when the consumer slows down, pauses or stops.
void surplus()
{
    situation s;
    s.options.adaptive_prefetch = true;
    auto const event = pick("after the quick jobs, it", {"slows down", "pauses", "stops"});
    auto& consumer = s.start([&](job const& j) {
        if (j.id == 40 && event == "pauses")
            return planned_try{"pauses"};
        return planned_try{"returns", j.id >= 40 && j.id < 48 ? 2'000ms : 0ms};
    });
    consumer.pause();
    s.store(90);
    consumer.resume();
    require(eventually([&] { return s.queue.jobs[40].tries > 0; }), "Every message is handled");
    if (event == "pauses") {
        sleep(20s);
        require(consumer.handle.status().released == 0, "A paused consumer keeps its messages");
        consumer.resume();
    } else if (event == "stops") {
        std::jthread const stopping{[&] { consumer.end(); }};
        rest(2 * s.in.patience());
        auto const info = *s.in.broker().read("q");
        require(info.length - info.ready == consumer.promises.running(),
                "A stop returns the other messages while handlers finish");
        return;
    } else if (s.may_release()) {
        sleep(3'500ms);
        auto const info = *s.in.broker().read("q");
        require(info.length - info.ready <= 5 * s.options.concurrency + 2,
                "A consumer that slows down releases its surplus", info.length - info.ready);
    }
    s.finish();
    require(s.may_release() || consumer.handle.status().released == 0,
            "With `never`, no surplus is released");
}

void rollback_after_the_handler()
{
    std::vector<microseconds> starts;
    situation s;
    auto const session = s.app.connection.begin();
    auto const work = session.begin_transaction();
    auto const consumer = s.app.connection.consume(
        "q",
        [&](client::delivery const& d) {
            starts.push_back(now());
            if (starts.size() == 1)
                work.accept(d);
        },
        s.options);
    s.store(1);
    rest(2 * s.in.patience());
    auto const rolled_back = now();
    work.rollback();
    rest(1s);
    require(starts.size() == 2 && starts[1] - rolled_back >= 49ms
                && consumer.status().failed_tries == 1 && s.queue.is_empty(),
            "A rollback after the handler counts as a failed try, and has its backoff");
}

void busy_strand()
{
    situation s;
    s.options.adaptive_prefetch = false;
    s.options.receiver.credit_window = 200;
    client::consumer handle;
    auto& consumer = s.start([&](job const& j) {
        if (j.id == 0 && service::uses_coroutines())
            boost::asio::post(handle.get_executor(), [&] {
                require(s.queue.jobs.back().tries == 0,
                        "Coroutines leave time for other work on their strand");
            });
        return planned_try{};
    });
    handle = consumer.handle;
    consumer.pause();
    s.store(200);
    rest(s.in.patience());
    consumer.resume();
    s.finish();
}

void close_with_unseen_messages()
{
    situation s;
    s.options.concurrency = 2;
    s.options.ordered_groups = true;
    auto& consumer = s.start([](job const&) { return planned_try{"throws"}; });
    rest(100ms);
    auto const pauses = chance("it is paused", 50);
    if (pauses)
        consumer.pause();
    s.store(3, {.group = "a"});
    rest(100ms);
    met("messages wait for a pause", pauses);
    met("messages wait for their group", consumer.handle.status().waiting_for_group > 0);
    consumer.end("connection");
    s.queue.check_places();
}

void pause_after_returns()
{
    situation s;
    auto const result = pick("the handler", {"modifies", "modifies", "releases"});
    auto& consumer =
        s.start([&](job const& j) { return planned_try{j.tries < 6 ? result : "returns", 200ms}; });
    s.store(1);
    while (s.queue.jobs[0].tries < 6) sleep(100ms);
    consumer.pause();
    rest(120s);
    consumer.resume();
    rest(s.in.patience() + s.options.backoff_max / 10);
    require(s.queue.jobs[0].tries == 7, "A backoff passes during a pause");
    s.finish();
}

TEST(FormsConsumer, DoesNotRepeatABackoffAfterAPause)
{
    check_programs(12, {}, pause_after_returns);
}

TEST(FormsConsumer, ReleasesUnseenMessagesWhenItsConnectionCloses)
{
    check_programs(20, {{"messages wait for a pause", 25}, {"messages wait for their group", 25}},
                   close_with_unseen_messages);
}

TEST(FormsConsumer, KeepsItsMessagesAndSlowsItsIntakeInAnOutage)
{
    check_programs(60, {{"the intake slows", 25}}, outage);
}

TEST(FormsConsumer, HandlesEachSituationOfItsGuide)
{
    check_programs(
        150, {{"a poison message is returned", 3}, {"a successor passes failing messages", 4}}, [] {
            std::array const programs{bad_message,
                                      bad_message,
                                      bad_message,
                                      restart,
                                      full_of_failures,
                                      shared_work,
                                      thread_shortage,
                                      no_redelivery,
                                      surplus,
                                      surplus,
                                      rollback_after_the_handler,
                                      busy_strand};
            programs.at(
                pick_index("situation",
                           {"a bad message", "a bad message", "a bad message", "a restart",
                            "full of failures", "shared work", "a thread shortage", "no redelivery",
                            "a surplus", "a surplus", "a late rollback", "a busy strand"}))();
        });
}

}  // namespace
}  // namespace sluice::prop::forms::consumer_situations
