// A consumer with the default options keeps to its limits, and what it holds back meets an outage,
// an expiry and a stop.
#include "forms/application.hpp"
#include "forms/stepwise.hpp"

#include <gtest/gtest.h>

namespace sluice::prop::forms::consumer_waits {
namespace {

struct scene {
    scene()
    {
        w.broker().declare("q", {.dead_letter = "dead", .dead_letter_expired = true});
        auto settings = drawn_connection("client", true);
        if (!chance("the broker keeps links", 50))
            settings.reconnect->keep_links = 0s;
        connection = container.connect(w.url(), settings);
        if (chance("a fixed prefetch", 30)) {
            options.adaptive_prefetch = false;
            options.receiver.credit_window = pick("credit_window", {4U, 40U});
        }
    }
    void store(unsigned id, std::string const& group = {}, std::uint32_t ttl_ms = 0)
    {
        message m{text(id)};
        m.properties.message_id = std::uint64_t{id};
        if (!group.empty())
            m.properties.group_id = group;
        if (ttl_ms > 0)
            m.header.ttl = ttl_ms;
        w.put("q", m);
    }
    /// `handle` returns whether the try succeeds.
    void start(std::function<bool(unsigned, client::delivery const&)> const& handle)
    {
        auto const handler = [handle](client::delivery const& d) {
            auto const id =
                static_cast<unsigned>(std::stoul(std::string{*d.message().body_text()}));
            note("message ", id, " after ", d.attempts(), " attempts");
            if (!handle(id, d))
                throw std::runtime_error{"the backend is down"};
        };
        consumer = connection.consume("q", handler, options);
    }
    void stop() const
    {
        stopwatch const call;
        consumer.stop();
        require(call.idle() <= 2 * w.rest_time(), "A stop waits for no backoff", call.idle());
    }
    std::uint64_t length(std::string const& queue)
    {
        auto const info = w.broker().read(queue);
        return info ? info->length : 0;
    }
    void finish()
    {
        require(eventually([this] { return length("q") == 0; }, 60s), "Every message is handled");
        stop();
    }

    stepwise_world w;
    client::container container{drawn_container("client")};
    client::connection connection;
    client::consumer_options options{.concurrency = pick("concurrency", {1U, 2U, 4U})};
    client::consumer consumer;
};

/// Message 0 waits for its retry, and message 1 behind it in their group.
void backoff()
{
    auto const event = pick("event", {"an outage", "an expiry", "a stop"});
    auto const failures = number("failures", 4, 6);
    std::array<unsigned, 2> tries{};
    auto may_run = true;
    scene s;
    for (auto const id : {0U, 1U}) s.store(id, "a", event == "an expiry" ? 10'000 : 0);
    s.start([&](unsigned id, client::delivery const& d) {
        require(may_run, "No try starts while the link is down, after an expiry or after a stop");
        require(d.attempts() == tries.at(id) || s.w.cuts() > 0,
                "attempts() counts the failed tries", d.attempts());
        return ++tries.at(id) > failures || id == 1;
    });
    while (tries[0] < failures) sleep(20ms);
    s.w.rest();
    met(text("a backoff meets ", event));
    may_run = false;
    if (event == "an outage") {
        s.w.cut(8s);
        sleep(8s - 1ms);
        may_run = true;
        s.finish();
        require(tries[0] == failures + 1 && tries[1] == 1, "Work resumes after the reconnect");
    } else if (event == "an expiry") {
        s.consumer.pause();
        sleep(10s);
        s.consumer.resume();
        s.finish();
        require(s.length("dead") == 2, "The broker decides what becomes of an expired message");
    } else {
        s.stop();
        sleep(6s);
        auto const left = s.w.broker().peek("q").value();
        require(left.size() == 2 && left[0].header.prior_deliveries() == 0,
                "With keep_failed, a stop does not count as a delivery");
    }
}

void give_up_in_an_outage()
{
    constexpr unsigned count = 110;
    auto is_down = true;
    unsigned new_ones = 0;
    unsigned redeliveries = 0;
    scene s;
    s.options.attempts_max = 1;
    s.options.probe_interval = 1s;
    for (unsigned id = 0; id < count; ++id) s.store(id);
    s.start([&](unsigned, client::delivery const& d) {
        ++(d.attempts() == 0 ? new_ones : redeliveries);
        return !is_down;
    });
    require(eventually([&] { return s.length("dead") >= 64; }),
            "A rejection is carried out at once");
    sleep(2s);
    auto const early = s.length("dead");
    new_ones = 0;
    auto const event = pick("event", {"a cut", "a success", "a stop"});
    met(text("the brake meets ", event));
    if (event == "a cut")
        s.w.cut(100ms);
    stopwatch const braking;
    sleep(10s);
    auto const intervals = braking.elapsed() / 1s + 2;
    require(s.length("dead") > early && std::max(new_ones, redeliveries) <= intervals,
            "Under the brake, each probe_interval starts one new message and one retry", new_ones,
            " and ", redeliveries);
    if (event == "a stop")
        return s.stop();
    is_down = false;
    stopwatch const recovery;
    s.finish();
    require(recovery.idle() <= 20s, "A consumer returns to full speed at the first success");
}

/// The first message of a long group keeps its worker.
void look_ahead()
{
    constexpr unsigned count = 120;
    auto is_slow = true;
    unsigned next = 0;
    scene s;
    s.options.concurrency = pick("workers", {2U, 4U});
    for (unsigned id = 0; id < count; ++id) s.store(id, "a");
    s.start([&](unsigned id, client::delivery const&) {
        require(id == next++, "A group runs in order, one message at a time", id);
        while (is_slow) sleep(200ms);
        return true;
    });
    sleep(3s);
    met("a group fills the look-ahead");
    auto const limit = std::max<std::size_t>(16 * s.options.concurrency,
                                             s.options.receiver.credit_window.value_or(0));
    auto const waiting = s.consumer.status().waiting_for_group;
    require(waiting == limit, "16 messages for each worker wait for their group", waiting);
    is_slow = false;
    s.finish();
}

void second_poison_message()
{
    auto is_bad = true;
    auto has_passed = false;
    scene s;
    s.options.concurrency = 1;
    s.options.retry_for = 3s;
    s.store(0);
    s.start([&](unsigned id, client::delivery const&) {
        has_passed |= id == 3;
        return !is_bad || id % 2 == 1;
    });
    s.store(1);
    sleep(4s);
    met("a message fails while another is set aside", s.consumer.status().set_aside == 1);
    s.store(2);
    s.store(3);
    sleep(1s);
    require(has_passed, "While a message is set aside, later ones wait for no other failed one");
    is_bad = false;
    s.finish();
}

TEST(FormsConsumer, HoldsMessagesBackAsEachSituationRequires)
{
    check_programs(
        80,
        {{"a backoff meets an outage", 2},
         {"a backoff meets an expiry", 2},
         {"a backoff meets a stop", 2},
         {"the brake meets a cut", 1},
         {"a group fills the look-ahead", 2},
         {"a message fails while another is set aside", 2}},
        [] {
            std::array const programs{backoff,
                                      backoff,
                                      backoff,
                                      give_up_in_an_outage,
                                      give_up_in_an_outage,
                                      look_ahead,
                                      second_poison_message};
            programs.at(pick_index("situation", {"a backoff", "a backoff", "a backoff", "giving up",
                                                 "giving up", "a long group", "poison"}))();
        });
}

}  // namespace
}  // namespace sluice::prop::forms::consumer_waits
