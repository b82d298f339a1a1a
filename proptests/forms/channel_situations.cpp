// The promises of guides/channels.md that need a situation which random steps would hardly reach.
#include "forms/channel_calls.hpp"
#include "forms/stepwise.hpp"

#include <gtest/gtest.h>

#include <list>

namespace sluice::prop::forms::channel_forms::situations {
namespace {

struct scene {
    stepwise_world w;
    std::list<call> calls;
    client::container container{drawn_container("client")};
    client::connection remote = container.connect(w.url(), drawn_connection("remote", true));
    client::connection local =
        container.connect(w.broker().url(), drawn_connection("local", false));

    call& start(std::vector<call_case> cases, milliseconds timeout = no_timeout)
    {
        auto& c = calls.emplace_back();
        c.cases = std::move(cases);
        c.timeout = timeout;
        c.start();
        return c;
    }
    bool exists(std::string const& name) const
    {
        w.rest();
        return code_of([&] { id_channel::open(local, name, {.create = false}); })
               != errc::not_found;
    }
};

void require_end(call const& c, std::error_code due, std::string_view promise)
{
    require(c.ended && c.code == due, promise, c.description(), ": ",
            c.ended ? text(c.code) : "it waits");
}

void open_with_other_options(scene& s)
{
    channels::options const o{.capacity = number("capacity", 1, 5)};
    auto const first = id_channel::open(s.local, "options", o);
    std::vector others(5, o);
    ++others[0].capacity;
    others[1].delivery = guarantee::at_most_once;
    ++others[2].visibility_timeout;
    ++others[3].tries_max;
    others[4].dead_letter = "letters";
    for (auto const& other : others)
        require_result(errc::mismatch, "The first five options belong to the channel",
                       [&] { id_channel::open(s.remote, "options", other); });
    require_result(errc::mismatch, "The codec belongs to the channel", [&] {
        channel<std::string>::open(s.remote, "options",
                                   {.capacity = o.capacity, .create = chance("create", 50)});
    });
    std::vector refused(3, others[1]);
    refused[0].capacity = 0;
    refused[1].async_ack = refused[2].renews = true;
    for (auto const& other : refused)
        require_result(errc::at_most_once_refused, "at_most_once has no acknowledgements",
                       [&] { id_channel::open(s.remote, "refused", other); });
    s.w.rest();
    require(first.state().handles == 1, "A failed open leaves no handle");
}

void leave_a_channel(scene& s, std::string const& name)
{
    auto const keep = pick(name + " keep_closed", {0ms, 1'000ms, 1'000ms, no_timeout});
    auto const has_value = chance(name + " has a value", 25);
    auto const closes = chance(name + " is closed", 70);
    auto handle = id_channel::open(s.remote, name, {.capacity = 1, .keep_closed = keep});
    if (has_value)
        handle.send(0);
    if (closes)
        handle.close();
    if (chance(name + " is stopped", 50))
        handle.stop();
    else
        handle = {};
    sleep(700ms);
    require(s.exists(name) == (has_value || (closes && keep > 0ms)),
            "An empty channel is removed with its last handle, unless keep_closed is set");
    sleep(600ms);
    require(s.exists(name) == (has_value || (closes && keep == no_timeout)),
            "keep_closed ends on time");
}

void gather_acknowledgements(scene& s, std::string const& flush)
{
    note("acknowledgements are sent by: ", flush);
    auto const half = number(flush + " half capacity", 3, 5);
    channels::options const o{.capacity = 2 * half, .async_ack = true, .async_ack_delay = 1s};
    auto const to = id_channel::open(s.local, flush, o);
    for (unsigned id = 0; id <= half; ++id) to.send(id);
    std::optional<client::container> own;
    if (flush == "close" || flush == "container")
        own.emplace(drawn_container(flush));
    auto const on =
        own ? own->connect(s.w.url(), drawn_connection(flush, chance("reconnect", 50))) : s.remote;
    auto from = id_channel::open(on, flush, o);
    from.recv();
    auto between = from.recv_ack();
    sleep(500ms);
    from.recv_batch(half - 2);
    s.w.rest();
    require(to.size() == half + 1, "async_ack gathers up to half the capacity");
    if (flush == "count")
        from.recv();
    else if (flush == "delay")
        sleep(500ms);
    else if (flush == "stop")
        from.stop();
    else if (flush == "close")
        on.close();
    else if (flush == "container")
        own.reset();
    between.reset();
    if (flush == "drop")
        from = {};
    s.w.rest();
    require(to.size() == (flush == "count" ? 1 : 2) && to.recv(1s) == 1U,
            "Gathered acknowledgements arrive, and cover no other value", flush);
}

void select_fairly(scene& s)
{
    constexpr unsigned rounds = 40;
    auto const a = id_channel::open(s.local, "left", {.capacity = rounds});
    auto const b = id_channel::open(s.local, "right", {.capacity = rounds});
    std::set<std::size_t> chosen;
    for (unsigned i = 0; i < rounds && chosen.size() < 2; ++i)
        chosen.insert(channels::select(on_send(a, 1), otherwise(), on_send(b, 2)).wait().index);
    require(chosen == std::set<std::size_t>{0, 2}, "A select chooses each of its ready cases");
    auto const empty = id_channel::open(s.local, "empty");
    require(channels::select(on_recv(empty), on_recv(b)).wait().get<1>() == 2U,
            "A select returns its value");
    require_result(error::timed_out, "A select ends at its timeout",
                   [&] { channels::select(on_recv(empty), on_recv(empty)).within(50ms).wait(); });
    auto const throws = [](std::optional<unsigned>) {
        net::throw_error(make_error_code(error::not_found), "the handler has failed");
    };
    require_result(error::not_found, "wait() throws what a handler throws",
                   [&] { channels::select(on_recv(a, throws)).wait(); });
    require_result(errc::other_connection, "A select needs one connection", [&] {
        channels::select(on_recv(a), on_recv(id_channel::open(s.remote, "empty"))).wait();
    });
}

void fill_the_dead_letter_queue(scene& s)
{
    s.w.broker().declare("letters", {.length_max = 1});
    s.w.put("letters", numbered(0));
    auto const jobs = id_channel::open(
        s.remote, "bad",
        {.capacity = 2, .tries_max = 1, .dead_letter = "letters", .retry_delay = 0ms});
    jobs.send(first_undecodable);
    jobs.send(1);
    require_result(errc::undecodable, "An undecodable value fails its receive",
                   [&] { jobs.recv(); });
    jobs.recv_ack()->fail();
    require(jobs.size() == 1 && jobs.recv(1s) == 1U,
            "If the dead-letter queue is full, only an undecodable value leaves its channel");
}

void exceed_the_sends_in_flight()
{
    scene s;
    channels::options const o{.capacity = pick("capacity", {4U, 0U, 1U})};
    auto const to = id_channel::open(s.remote, "full", o);
    auto const other = id_channel::open(s.remote, "other", {.capacity = 1});
    auto const from = id_channel::open(s.local, "full", o);
    auto const count = number("sends", 68, 80);
    auto const cancelled = number("cancelled send", 50, count - 1);
    for (unsigned id = 0; id < count; ++id)
        if (auto& c = s.start({{to, id}}); id == cancelled)
            c.cancel();
    require(!to.try_send(999), "try_send() does not wait for a full channel");
    other.send(7, 1s);
    auto const& passes = s.start({{to, 998}, {other}});
    s.w.rest();
    require(passes.values == std::vector{7U}, "A full channel blocks no other case of a select");
    auto const& waits = s.start({{other}, {to, count}});
    auto const& last = s.start({{to, count + 1}});
    if (chance("a cut while they wait", 50)) {
        s.w.cut();
        sleep(500ms);
    }
    require(from.state().waiting_senders == 60, "A handle has 60 sends in flight");
    auto cut_at = number("cut after value", 0, 2 * count);
    for (unsigned due = 0; due < count + 2;) {
        for (auto const id : from.recv_batch(number("batch", 4, 70), 5s)) {
            due += due == cancelled;
            require(id == due++, "The sends of one handle keep their order", id);
        }
        if (due > cut_at) {
            s.w.cut();
            cut_at = 2 * count;
        }
    }
    to.state();
    require(!from.try_recv(), "A value is stored once");
    s.w.rest();
    require(last.ended && waits.chosen == 1, "A select's send takes part when its turn comes");
    for (auto const& c : s.calls)
        require_end(c, c.cases[0].sends == cancelled ? error::operation_aborted : std::error_code{},
                    "A send beyond the limit waits");
}

/// Two of these values exceed the limit of a handle, and eight that of a connection.
void exceed_the_bytes_in_flight()
{
    scene s;
    std::string const large(std::size_t{17} << 19, 'x');
    auto const on = s.container.connect(s.w.broker().url(), {.audit = client::audit_mode::off});
    auto const done = [](client::error_code why) {
        require(!why, "A send beyond the limit waits", why);
    };
    std::vector<channel<std::string>> full;
    for (int i = 0; i < 8; ++i)
        full.emplace_back(channel<std::string>::open(on, text("full ", i))).async_send(large, done);
    full[0].async_send(large, done);
    full[0].async_send("small", done);
    require_result({}, "A full channel blocks no other", [&] {
        channel<std::string>::open(on, "free", {.capacity = 1}).send(large, 5s);
    });
    for (auto const& from : full) require(from.recv(10s) == large, "A large value arrives");
    require(full[0].recv(10s) == large && full[0].recv(10s) == "small",
            "The sends of one handle keep their order");
    s.w.rest();
}

void wait_for_a_silent_node(scene& s)
{
    channels::options const o{.capacity = 4, .timeout = pick("options::timeout", {300ms, 500ms})};
    auto const handle = id_channel::open(s.remote, "silent", o);
    handle.send(0);
    handle.send(1);
    auto held = handle.recv_ack();
    s.w.stall(8s);
    auto const timeout = pick("timeout", {10ms, 400ms});
    auto const deadline = now() + timeout + 5s;
    auto const& receive = s.start({{handle}}, timeout);
    auto const& send = s.start({{handle, 2}}, timeout);
    for (auto const& asks : std::initializer_list<std::function<void()>>{
             [&] { handle.state(); }, [&] { held->ack(); },
             [&] { id_channel::open(s.remote, "silent", o); }, [&] { handle.close(); }}) {
        stopwatch const took;
        require_result(error::timed_out, "options::timeout limits a call", asks);
        s.w.require_duration(took, o.timeout);
    }
    sleep(8s);
    require_end(receive, error::timed_out, "An unanswered receive times out");
    require_end(send, error::outcome_unknown, "An unanswered send has an unknown outcome");
    require(*send.ended >= deadline && *send.ended < deadline + slack,
            "A send waits 5 s for the reply");
    auto const again = handle.recv_ack(1s);
    require(again && **again == 1 && again->tries() == 0,
            "The value of a withdrawn receive comes again");
    require(handle.state().handles == 1, "A failed open leaves no handle");
}

/// The node stores a value, and the line loses the reply.
void lose_a_reply(scene& s, std::string const& name)
{
    channels::options const o{.capacity = 1,
                              .delivery = chance(name + " at_most_once", 30)
                                              ? guarantee::at_most_once
                                              : guarantee::at_least_once};
    auto const to = id_channel::open(s.remote, name, o);
    auto const from = id_channel::open(s.local, name, o);
    to.send(0);
    auto& send = s.start({{to, 1}});
    s.w.rest();
    s.w.stall(200ms);
    auto const is_stored = !chance(name + " stays full", 30);
    if (is_stored)
        from.recv();
    auto const cancels = pick(name + " is cancelled", {"never", "before the cut", "in the outage"});
    if (cancels == "before the cut")
        send.cancel();
    s.w.rest();
    s.w.cut(200ms);
    s.w.rest();
    if (cancels == "in the outage")
        send.cancel();
    to.state();
    s.w.rest();
    auto const arrives = is_stored || (cancels == "never" && !is_at_most_once(o));
    unsigned copies = 0;
    while (auto const value = from.try_recv()) copies += *value;
    sleep(100ms);
    require(copies == (arrives ? 1U : 0U), "A reconnect stores a value once", copies);
    require_end(send,
                is_at_most_once(o) ? error::outcome_unknown
                : arrives          ? std::error_code{}
                                   : error::operation_aborted,
                "The result of a send whose reply was lost is true");
}

/// A send times out, the next one is received, and the line loses both replies.
void lose_a_withdrawal(scene& s)
{
    auto const to = id_channel::open(s.remote, "withdrawn", {.capacity = 1});
    auto const from = id_channel::open(s.local, "withdrawn", {.capacity = 1});
    to.send(0);
    std::error_code first;
    to.async_send(1, 500ms, [&](client::error_code why) { first = why; });
    auto const& second = s.start({{to, 2}});
    sleep(400ms);
    while (from.state().waiting_senders == 2) sleep(1ms);
    s.w.stall(200ms);
    from.recv();
    require(from.recv() == 2U, "A send that has timed out is withdrawn");
    met("the reply to a withdrawal is lost", !first);
    s.w.cut();
    sleep(1s);
    require(!from.try_recv() && first == error::timed_out,
            "The sends of one handle keep their order", first);
    require_end(second, {}, "The result of a send whose reply was lost is true");
}

void lose_an_acknowledgement(scene& s)
{
    auto const handle = id_channel::open(
        s.remote, "acknowledged",
        {.capacity = 4, .async_ack = chance("async_ack", 50), .async_ack_delay = 2s});
    auto const reconnect = [&] {
        s.w.cut(20ms);
        handle.state();
        sleep(100ms);
    };
    handle.send(0);
    reconnect();  // Each new port gives its first value the same token.
    auto old = handle.recv_ack();
    auto const when = pick("the old value", {"is acknowledged in the cut", "is acknowledged later",
                                             "is dropped later"});
    std::error_code result;
    s.w.stall(20ms);
    if (when == "is acknowledged in the cut")
        old->async_ack([&](client::error_code why) { result = why; });
    reconnect();
    auto again = handle.recv_ack(1s);
    std::error_code const due =
        old->answered() ? std::error_code{error::outcome_unknown} : errc::expired;
    if (when == "is acknowledged later")
        result = code_of([&] { old->ack(); });
    old.reset();
    require(handle.options_used().async_ack || when == "is dropped later" || result == due,
            "A lost acknowledgement is reported", result);
    handle.send(1);
    handle.recv();
    sleep(2'100ms);
    require(handle.state().unacknowledged == 1 && again->tries() == 1,
            "A value from before a reconnect settles no later delivery");
}

void end_a_handle_in_an_outage(scene& s)
{
    std::vector<call_case> const cases{{id_channel::open(s.remote, "first")},
                                       {id_channel::open(s.remote, "second")}};
    auto const& select = s.start(cases);
    auto const& ends = cases[number("the case that ends", 0, 1)].on;
    auto const stops = chance("it is stopped", 50);
    s.w.rest();
    s.w.stall(100ms);
    if (stops)
        ends.async_stop([](client::error_code why) { require(!why, "A stop succeeds", why); });
    s.w.cut(100ms);
    if (!stops)
        id_channel::open(s.local, ends.name()).destroy();
    sleep(1s);
    require_end(select, stops ? errc::channel_stopped : errc::channel_destroyed,
                "A select ends with any of its handles");
}

void outlast_the_channel(scene& s)
{
    auto options = drawn_connection("patient", true);
    options.reconnect->initial_delay = options.reconnect->max_delay = 20s;
    auto const on = s.container.connect(s.w.url(), options);
    auto const handle = id_channel::open(on, "forgotten", {.capacity = 3});
    auto const host = id_channel::open(s.local, "hosted");
    auto const guest = id_channel::open(on, "hosted", {.create = false});
    host.stop();
    s.remote.close();
    s.w.cut(62s);
    sleep(59s);
    require(s.exists("forgotten"), "A lost client keeps an empty channel for 60 s");
    sleep(2s);
    require(!s.exists("forgotten"), "A lost client keeps an empty channel for only 60 s");
    handle.send(5);
    require_result(errc::not_found, "Only a handle with `create` creates its channel again",
                   [&] { guest.state(); });
    require(id_channel::open(s.local, "forgotten", {.capacity = 3}).recv(1s) == 5U,
            "A reconnecting client creates its channel again");
}

/// A worker with the default options fails one value until it is a dead letter.
void retry_with_doubling_delays(scene& s)
{
    channels::options o{.capacity = 1};
    if (chance("fewer tries", 70))
        o.tries_max = number("tries_max", 2, 6);
    auto const owner = id_channel::open(s.local, "retried", o);
    auto worker = id_channel::open(s.remote, "retried", o);
    owner.send(0);
    auto held = worker.recv_ack(1s);
    auto is_closed = false;
    for (unsigned tries = 1;; ++tries) {
        auto const name = text("try ", tries);
        stopwatch const failed;
        chance(name + " throws", 50) ? destroy_by_exception(*held) : held->fail();
        s.w.rest();
        if (tries == o.tries_max)
            break;
        auto const event = pick(name + " meets", {"a timeout", "a cut", "a stop", "a close"});
        met(text("a retry delay meets ", event));
        if (event == "a timeout") {
            require_result(error::timed_out, "A delayed value is not delivered",
                           [&] { worker.recv(100ms); });
        } else if (event == "a cut") {
            s.w.cut(50ms);
        } else if (event == "a stop") {
            worker.stop();
            worker = id_channel::open(s.remote, "retried", o);
        } else if (!std::exchange(is_closed, true)) {
            owner.close();
        }
        milliseconds const delay = 1s * (1 << (tries - 1));
        held = worker.recv_ack(delay + 1s);
        require(held.has_value(), "A closed channel still delivers its delayed values");
        require(failed.elapsed() >= delay - 1ms && failed.idle() <= delay + 500ms,
                "The default retry delay doubles from 1 s", failed.elapsed());
    }
    require(dead_letters(s.w, "retried", o).size() == 1 && owner.size() == 0,
            "A value that has used up its tries is a dead letter");
}

void fail_more_values_than_fit(scene& s)
{
    channels::options const o{.capacity = pick("capacity", {1U, 3U}), .retry_delay = 60s};
    auto const jobs = id_channel::open(s.remote, "failing", o);
    unsigned failed = 0;
    for (; failed < 30 && jobs.try_send(failed); ++failed) jobs.recv_ack(1s)->fail();
    require(failed == 16 + o.capacity, "16 values that wait for a retry take no slot", failed);
}

TEST(FormsChannels, HandlesOpenAcknowledgeAndLeave)
{
    check_programs(12, {}, [] {
        scene s;
        open_with_other_options(s);
        for (auto const* name : {"x", "y", "z"}) leave_a_channel(s, name);
        for (auto const* flush : {"count", "delay", "stop", "drop", "close", "container"})
            gather_acknowledgements(s, flush);
        select_fairly(s);
        fill_the_dead_letter_queue(s);
    });
}

TEST(FormsChannels, FailedValuesWaitForTheirRetry)
{
    check_programs(20,
                   {{"a retry delay meets a timeout", 20},
                    {"a retry delay meets a cut", 20},
                    {"a retry delay meets a stop", 20},
                    {"a retry delay meets a close", 20}},
                   [] {
                       scene s;
                       retry_with_doubling_delays(s);
                       fail_more_values_than_fit(s);
                   });
}

TEST(FormsChannels, SendsBeyondTheLimitWaitInOrder)
{
    check_programs(12, {}, [] {
        exceed_the_sends_in_flight();
        if (chance("values of many megabytes", 8))
            exceed_the_bytes_in_flight();
    });
}

TEST(FormsChannels, ResultsAreTrueWhenRepliesAreLost)
{
    check_programs(24, {{"the reply to a withdrawal is lost", 10}}, [] {
        scene s;
        wait_for_a_silent_node(s);
        for (auto const* name : {"x", "y"}) lose_a_reply(s, name);
        lose_a_withdrawal(s);
        lose_an_acknowledgement(s);
        end_a_handle_in_an_outage(s);
        if (chance("a long outage", 30))
            outlast_the_channel(s);
    });
}

}  // namespace
}  // namespace sluice::prop::forms::channel_forms::situations
