// on_message() handlers run in order and one at a time for each session. One that blocks, throws or
// closes its receiver holds up nothing else, also while its thread has the connection on loan.
#include "forms/application.hpp"
#include "forms/timing.hpp"
#include "schedules/scheduler.hpp"

#include <boost/asio/use_future.hpp>
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <set>

namespace sluice::prop::forms::handlers {
namespace {

namespace asio = boost::asio;

struct session_state {
    client::session handle;
    duty serving;
    bool is_running = false;
};

struct returned_message {
    stopwatch since;
    bool was_first = false;  // Later ones share its backoff.
};

struct link_state {
    std::string queue;
    session_state& session;
    client::receiver handle{};
    unsigned stored = 0;
    unsigned seen = 0;
    unsigned results = 0;
    unsigned handler = 0;  // counts the calls of on_message()
    bool has_handler = false;
    std::optional<stopwatch> closed{};
    unsigned starts_after_close = 0;
    std::set<unsigned> accepted{};
    std::map<unsigned, returned_message> returned{};
};

class listeners {
public:
    void run()
    {
        if (floods_)  // Only quick handlers keep a loan.
            test::schedules::run_at_full_speed();
        open();
        std::jthread bystander;  // While it waits, it can read the socket for the handlers.
        if (chance("another thread blocks in receive", 25))
            bystander = std::jthread{
                [idle = app_.connection.open_receiver("idle")](std::stop_token const& stop) {
                    code_of([&] { idle.receive(stop); });
                }};
        std::jthread producer{[this] { produce(); }};
        app_.disturb();
        producer.join();
        if (chance("it ends early", floods_ ? 10 : 40))
            sleep(pick("it ends after", {0ms, 2ms, 30ms}));
        else
            require(eventually([this] { return is_done(); }, 60s), "Every message is handled");
        end();
        for (auto const& link : links_) check_queue(link);
        check_results();
        require(eventually([this] { return caught_ == thrown_; }),
                "on_exception gets what a handler throws");
        require(eventually([this] { return captured_.use_count() == 1; }),
                "The handler of a receiver that has ended is destroyed");
        require(eventually([this] { return sends_pending_ == 0; }), "Every send completes");
        app_.container.reset();
    }

private:
    client::container_options container_options()
    {
        auto o = drawn_container("client");
        o.on_exception = [this](std::exception_ptr const&) { ++caught_; };
        return o;
    }

    void open()
    {
        for (unsigned i = 0; i < number("receivers", 1, 4); ++i) {
            auto const name = text("q", i);
            if (i == 0 || chance(name + " has a new session", 65))
                sessions_.push_back(
                    {app_.connection.begin(),
                     {world_, "A session whose handlers are idle gets a message at once"}});
            client::receiver_options o;
            o.credit_window = floods_ ? pick(name + " credit_window", {100U, 500U})
                                      : pick(name + " credit_window", {100U, 1U, 4U});
            o.inbox_max = pick(name + " inbox_max", {1'024U, 1'024U, floods_ ? 40U : 2U});
            o.adaptive_prefetch = chance(name + " adaptive_prefetch", 20);
            o.failure_backoff_max = backoff_max;
            links_.push_back({name, sessions_.back()});
            links_.back().handle = sessions_.back().handle.open_receiver(name, o);
        }
        out_ = sessions_.front().handle.open_sender("out");
        if (end_ == "session" && sessions_.size() > 1)  // It must outlast the handlers of all.
            out_ = app_.connection.open_sender("out");
    }

    void store(link_state& link, unsigned count)
    {
        for (; count > 0; --count) {
            require(!world_.broker().put(link.queue, numbered(link.stored)),
                    "The broker takes a message");
            ++link.stored;
            review();
        }
        note(link.queue, " has had ", link.stored, " messages");
    }
    void produce()
    {
        store(links_.front(), floods_ ? number("backlog", 250, 600) : number("backlog", 0, 6));
        for (unsigned burst = 0; burst < number("bursts", 1, 6); ++burst) {
            auto const name = text("burst ", burst);
            restore_handlers();
            sleep(pick(name + " comes after", {0ms, 0ms, 1ms, 3ms, 150ms}));
            store(links_[number(name + " queue", 0, 11) % links_.size()],
                  number(name + " messages", 1, 5));
        }
        if (floods_) {  // The end of a loan must return the socket to the I/O thread.
            sleep(2s);
            store(links_.back(), 1);
        }
    }

    void set_handler(link_state& link, client::receiver const& through)
    {
        link.has_handler = true;
        review();
        through.on_message(
            [this, &link, own = ++link.handler, captured = captured_](client::delivery const& d) {
                require(link.has_handler && own == link.handler, "Only the current handler runs");
                handle(link, d);
            });
    }
    void restore_handlers()
    {
        for (auto& link : links_)
            if (!link.has_handler && !link.closed)
                set_handler(link, link.handle);
    }
    bool is_done()
    {
        restore_handlers();
        review();
        return app_.is_lost() || std::ranges::all_of(links_, [](link_state const& link) {
                   return link.closed || link.accepted.size() == link.stored;
               });
    }
    void review()
    {
        for (auto& session : sessions_) {
            auto const has_work = [&](link_state const& link) {
                return &link.session == &session && link.has_handler && !link.closed
                       && (link.seen < link.stored || !link.returned.empty());
            };
            session.serving.set_due(!session.is_running && !is_ending_ && !app_.is_lost()
                                        && std::ranges::any_of(links_, has_work),
                                    backoff_max);
        }
    }

    void handle(link_state& link, client::delivery const& d)
    {
        auto const id = id_of(d.message());
        auto const name = text(link.queue, " message ", id);
        auto const action = id < link.seen || !link.handle ? "accepts" : drawn_action(name);
        // The program's end can empty link.handle at any moment. Other actions take no copy, so
        // that they can meet the drop of the last handle.
        auto const own = uses_receiver(action) ? link.handle : client::receiver{};
        note(name, ": ", action);
        check_start(link, id, d);
        link.session.serving.on_progress();
        if (!floods_)
            std::this_thread::yield();
        if (action == "throws" || action == "drops") {
            link.returned[id] = {{}, link.returned.empty()};
        } else {
            act(link, own, action, id);
            auto const code = d.try_accept();
            require(!code || world_.cuts() > 0, "A running handler can settle", code);
            link.accepted.insert(id);
            ++accepted_;
            act_after_accept(link, own, action);
        }
        link.session.is_running = false;
        review();
        if (action == "throws") {
            ++thrown_;
            throw std::runtime_error{name};
        }
    }

    std::string_view drawn_action(std::string const& name) const
    {
        if (!chance(name + " is special", floods_ ? 1 : 45))
            return chance("handlers forward", 25) ? "forwards" : "accepts";
        if (blocks_ && chance(name + " blocks", floods_ ? 85 : 55))
            return pick(name + " blocks and",
                        {"sleeps", "sleeps", "sends", "awaits a future", "awaits its outcome",
                         "awaits its outcome", "forwards and awaits the arrival", "closes"});
        return pick(name, {"throws", "throws", "drops", "forwards", "replaces itself",
                           "removes itself", "starts a stop"});
    }

    static bool uses_receiver(std::string_view action)
    {
        return action.ends_with("itself") || action == "closes" || action == "starts a stop";
    }

    void check_start(link_state& link, unsigned id, client::delivery const& d)
    {
        met("handlers of two sessions overlap",
            std::ranges::any_of(sessions_, &session_state::is_running));
        require(!std::exchange(link.session.is_running, true),
                "A session runs one handler at a time");
        app_.check_handler_thread();
        // One handler can have been on its way.
        require(
            !has_ended_
                && (!link.closed || (link.closed->idle() == 0ms && ++link.starts_after_close == 1)),
            "No handler starts after a close");
        require(id <= link.seen, "A receiver's messages run in order", id);
        auto const back = link.returned.extract(id);
        if (id == link.seen) {
            ++link.seen;
        } else if (world_.cuts() == 0) {
            met("a message comes back");
            require(!back.empty(), "A message is handled once", id);
            require(!back.mapped().was_first || back.mapped().since.elapsed() >= 9ms,
                    "A message returns after a backoff");
            require(d.message().header.prior_deliveries() == 0,
                    "Neither an exception nor a drop counts as a failed delivery");
        }
    }

    static std::string next_result(link_state& link)
    {
        return text(link.queue, " ", 1'000 + link.results++);
    }
    void forward(link_state& link)
    {
        ++sends_pending_;
        out_.async_send(next_result(link),
                        [this](client::error_code, client::outcome const&) { --sends_pending_; });
        ++forwarded_;
    }

    void act(link_state& link, client::receiver const& own, std::string_view action, unsigned id)
    {
        met("a handler blocks after many quick ones",
            id > 128 && (action == "sleeps" || action.starts_with("awaits")));
        if (action == "sleeps") {
            sleep(200ms);
        } else if (action == "sends" || action == "awaits a future") {
            forward(link);
            stopwatch const sending;
            auto const code = code_of([&] {
                action == "sends" ? out_.send(next_result(link))
                                  : out_.async_send(next_result(link), asio::use_future).get();
            });
            require((!code || world_.cuts() > 0 || (is_ending_ && sending.elapsed() > 400ms))
                        && world_.calm(sending) <= world_.patience(),
                    "A handler can wait for a send", code);
            forwarded_ += !code;
        } else if (action.starts_with("forwards")) {
            forward(link);
        } else if (action == "replaces itself") {
            set_handler(link, own);
            require(!own.try_receive(), "While a handler is set, it gets every delivery");
        } else if (action == "removes itself") {
            own.on_message({});
            link.has_handler = false;
        }
    }

    void act_after_accept(link_state& link, client::receiver const& own, std::string_view action)
    {
        auto& broker = world_.broker();
        if (action == "awaits its outcome" && !app_.line_fails()) {
            await_broker(world_, "The outcomes of a handler that blocks are written",
                         [&, due = accepted_] { return broker.stats().accepted >= due; });
        } else if (action == "forwards and awaits the arrival" && !app_.line_fails()) {
            await_broker(world_, "The sends of a handler that blocks are written",
                         [&, due = forwarded_] { return broker.read("out")->length >= due; });
        } else if (action == "closes" || action == "starts a stop") {
            met("a handler ends its receiver");
            link.closed.emplace();
            link.starts_after_close = 1;
            stopwatch const closing;
            if (action == "closes")
                code_of([&] { own.close(); });
            else
                own.async_stop(10s, [](client::error_code) {});
            require(world_.calm(closing) <= world_.patience(),
                    "A handler does not wait for itself");
        }
    }

    void end()
    {
        auto const how = end_;
        // A close gives up on a handler that a long stall blocks.
        while (world_.is_disturbed()) sleep(20ms);
        note("ends by ", how);
        met("the end meets a running handler",
            std::ranges::any_of(sessions_, &session_state::is_running));
        is_ending_ = true;
        review();
        stopwatch const ending;
        std::vector<std::future<void>> ends;
        if (how == "container")
            app_.container.reset();
        else if (how == "connection")
            ends.push_back(app_.connection.async_close(asio::use_future));
        else if (how == "session")
            for (auto const& session : sessions_)
                ends.push_back(session.handle.async_end(asio::use_future));
        for (auto& link : links_) {
            if (how == "last handle")
                link.handle = {};
            else if (how == "stop")
                ends.push_back(link.handle.async_stop(10s, asio::use_future));
            else if (how == "close")
                ends.push_back(link.handle.async_close(asio::use_future));
            link.closed = ending;
        }
        for (auto& one : ends)
            require(!code_of([&] { one.get(); }) || world_.cuts() > 0, "A close succeeds");
        if (how == "last handle")  // It does not wait.
            rest(200ms + world_.patience());
        has_ended_ = true;
        require(std::ranges::none_of(sessions_, &session_state::is_running),
                "A close waits for running handlers");
        require(world_.calm(ending) <= 200ms + 3 * world_.patience(), "A close is prompt",
                ending.idle());
    }

    void check_results()
    {
        auto const results = world_.broker().peek("out").value();
        std::map<std::string, std::string> latest;  // by queue
        for (auto const& m : results) {
            auto const body = m.body_text().value();
            require(std::exchange(latest[body.substr(0, 2)], body) < body || world_.cuts() > 0,
                    "The sends of a handler keep their order", body);
        }
    }

    void check_queue(link_state const& link)
    {
        auto const left = left_in(world_, link.queue);
        for (unsigned id = 0; id < link.stored; ++id) {
            require(link.accepted.contains(id) || left.contains(id), "No message is lost",
                    link.queue, " message ", id);
            if (world_.cuts() > 0 || !left.contains(id))
                continue;
            require(!link.accepted.contains(id), "An accepted message leaves its queue", link.queue,
                    " message ", id);
            require(id < link.seen || left.at(id).header.prior_deliveries() == 0,
                    "An unseen message does not count as failed", link.queue, " message ", id);
        }
    }

    static constexpr milliseconds backoff_max = 20ms;
    bool const floods_ = chance("a flood", 20);
    bool const blocks_ = floods_ || chance("handlers may block", 70);
    std::string_view const end_ =
        pick("it ends by", {"stop", "close", "last handle", "session", "connection", "container"});
    world world_;
    application app_{world_, {.pool = blocks_, .sound_line = floods_}, container_options()};
    std::deque<session_state> sessions_;
    std::deque<link_state> links_;
    client::sender out_;
    std::shared_ptr<int> captured_ = std::make_shared<int>();
    unsigned accepted_ = 0;
    unsigned forwarded_ = 0;
    unsigned sends_pending_ = 0;
    unsigned thrown_ = 0;
    unsigned caught_ = 0;
    bool is_ending_ = false;
    bool has_ended_ = false;
};

TEST(FormsHandlers, RunInOrderAndHoldUpOnlyTheirSession)
{
    check_programs(180,
                   {{"handlers of two sessions overlap", 10},
                    {"a message comes back", 15},
                    {"a handler blocks after many quick ones", 2},
                    {"a handler ends its receiver", 20},
                    {"the end meets a running handler", 3}},
                   [] { listeners{}.run(); });
}

}  // namespace
}  // namespace sluice::prop::forms::handlers
