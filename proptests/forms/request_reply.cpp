// Requesters and responders on the embedded broker. Calls from several threads race with each
// other, with their deadlines, and with a cut, a stop or a close.
#include "forms/world.hpp"

#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>

#include <boost/asio/post.hpp>
#include <gtest/gtest.h>

#include <map>
#include <thread>

namespace sluice::prop::forms::request_reply {
namespace {

constexpr milliseconds patient = 30s;
// The callers' requests have lower numbers, and only their handlers misbehave.
constexpr unsigned during_outage = 100;
constexpr unsigned unanswered = 105;
constexpr unsigned at_the_end = 110;
constexpr unsigned of_predecessor = 120;

std::string_view action_for(unsigned id)
{
    if (id == unanswered)
        return "rejects";
    return id >= during_outage
               ? "replies"
               : pick(text("request ", id, " handler"), {"replies", "replies", "replies", "blocks",
                                                         "blocks", "drops once", "rejects"});
}

class program {
public:
    program()
    {
        world_.broker().declare("service");
        world_.broker().declare("replies");
        options_.reply_to = pick("reply_to", {"", "replies"});
        options_.receiver.name = pick("link name", {"", "fixed"});
        if (chance("a predecessor has left requests", 40))
            run_predecessor();
        connection_ = connect(callers_, "callers");
        service_ = client::requester::open(connection_.default_session(), "service", options_);
        auto const shared = connect(servers_, "servers");
        for (auto n = event_ == "stop" ? 2 : number("responders", 1, 2); n > 0; --n)
            serve(shared.begin(), text("responder ", n));
    }

    void run()
    {
        std::vector<std::jthread> threads;
        if (event_ == "reconnect" && chance("a request waits through the outage", 50))
            threads.push_back(wait_through_outage());
        auto running = number("callers", 1, 3);
        for (auto n = running; n > 0; --n) {
            auto const calls = [this, n, &running] {
                call_repeatedly(n);
                --running;
            };
            if (chance(text("caller ", n, " is a handler"), 25))
                boost::asio::post(service_.get_executor(), calls);
            else
                threads.emplace_back(calls);
        }
        eventually([&] {
            return running == 0 || handled_.size() >= number("requests before the event", 0, 4);
        });
        met("the event meets a pending request",
            event_ != "none" && service_.counters().waiting > 0);
        cause_event();
        require(eventually([&] { return running == 0; }, 500s), "Every request ends");
        threads.clear();
        check_end();
    }

private:
    client::connection connect(client::container& from, std::string const& name)
    {
        auto options = drawn_connection(name, event_ == "reconnect"
                                                  || (event_ != "cut" && chance("reconnect", 50)));
        if (options.reconnect && chance(name + " keep no links", 60))
            options.reconnect->keep_links = 0s;
        return from.connect(world_.url(), options);
    }

    void run_predecessor()
    {
        met("a named requester restarts",
            !options_.reply_to.empty() && !options_.receiver.name.empty());
        client::container earlier{drawn_container("callers")};
        auto const line =
            earlier.connect(world_.broker().url(), drawn_connection("callers", false));
        auto const service = client::requester::open(line.default_session(), "service", options_);
        service.async_request(numbered(of_predecessor), [](client::error_code, message const&) {});
        eventually([&] { return world_.broker().read("service")->length == 1; });
    }

    void serve(client::session const& on, std::string const& name)
    {
        client::responder_options options{.skip_expired = chance(name + " skip_expired", 30)};
        options.receiver.credit_window = pick(name + " prefetch", {100U, 1U});
        options.receiver.adaptive_prefetch = chance(name + " adaptive_prefetch", 30);
        client::responder::handler const handle = [this, name](client::incoming_request const& r) {
            auto const id = id_of(r.message());
            auto const action = action_for(id);
            auto const tries = ++handled_[id];
            note(name, " ", action, ": ", id);
            require(world_.cuts() > 0 || tries <= (action == "drops once" ? 2U : 1U),
                    "A request is served once, unless it is dropped or the line is cut", id);
            sleep(action == "blocks" || id == of_predecessor ? 20ms : 0ms);
            if (action == "rejects")
                r.reject({.condition = condition::not_allowed});
            else if (action != "drops once" || tries > 1)
                r.reply(numbered(id));
        };
        responders_.push_back(client::responder::open(on, "service", handle, options));
    }

    struct result {
        std::error_code code{};
        std::string what{};
    };

    result call(unsigned id, milliseconds timeout, std::stop_token const& stop = {})
    {
        result out;
        note("request ", id, " starts, with ", timeout);
        stopwatch const age;
        try {
            auto const reply = stop.stop_possible() ? service_.request(numbered(id), timeout, stop)
                                                    : service_.request(numbered(id), timeout);
            require(id_of(reply) == id, "Each request gets its own reply", "request ", id,
                    " got that to ", id_of(reply));
            ++replies_;
        } catch (boost::system::system_error const& e) {
            out = {e.code(), e.what()};
        }
        note("request ", id, " ends: ", out.code ? out.what : "replied");
        require(age.idle() <= timeout + slack
                    && (out.code != error::timed_out || age.elapsed() + 1ms >= timeout),
                "A request ends by its deadline, and times out no earlier", id);
        require(!since_end_ || std::min(since_end_->idle(), age.idle()) < 200ms,
                "A requester's end fails its requests at once", id);
        return out;
    }

    std::jthread wait_through_outage()
    {
        std::jthread caller{[this] {
            auto const address = service_.reply_address();
            auto const what = call(unanswered, patient).what;
            auto const* const cause = address == service_.reply_address() ? "connection was lost"
                                                                          : "reply queue was lost";
            require(what.find(cause) != std::string::npos,
                    "A timeout names what a reconnect has cost", what);
        }};
        eventually([&] { return connection_.counters().sent.accepted == 1; });
        return caller;
    }

    void call_repeatedly(unsigned caller)
    {
        for (auto n = number(text("caller ", caller, " requests"), 1, 4); n > 0; --n) {
            auto const id = 10 * caller + n;
            auto const name = text("request ", id);
            auto const timeout = pick(name + " timeout", {patient, patient, patient, 21ms, 1ms});
            std::stop_source stop;
            std::jthread canceller;
            if (chance(name + " is cancelled", 15))
                canceller = std::jthread{[&] {
                    sleep(pick(name + " is cancelled after", {0ms, 1ms, 20ms}));
                    stop.request_stop();
                }};
            auto const began_after_loss = is_loss_known_;
            auto const code =
                call(id, timeout, canceller.joinable() ? stop.get_token() : std::stop_token{}).code;
            auto const may_lose_queue =
                options_.reply_to.empty() && world_.cuts() > 0 && !began_after_loss;
            require(
                !code || (code == error::operation_aborted && stop.stop_requested())
                    || (code == error::timed_out
                        && (timeout != patient || action_for(id) == "rejects" || may_lose_queue))
                    || (since_end_
                        && (event_ == "close" ? code == error::closed_locally
                                              : code == error::connection_lost
                                                    || code == error::outcome_unknown)),
                "A request fails only for a documented cause", name, ": ", code);
        }
    }

    void cause_event()
    {
        note("the event: ", event_);
        if (event_ == "close" || event_ == "cut") {
            since_end_.emplace();
            event_ == "close" ? service_.close() : world_.cut();
        } else if (event_ == "stop") {
            responders_.back().stop();
            responders_.pop_back();
        } else if (event_ == "reconnect") {
            auto const changes = connection_.state_changes();
            world_.cut(pick("outage", {0ms, 150ms}));
            while (changes.next().value().state != client::connection_state::recovering) {}
            is_loss_known_ = true;
            auto const brief = call(during_outage, 1ms);
            auto const is_away = !changes.try_next() && connection_.reconnects() == 0;
            met("a request times out in an outage", is_away);
            require(!is_away || brief.what.find("is reconnecting") != std::string::npos,
                    "A timeout names the lost connection", brief.what);
            require(!call(during_outage + 1, patient).code, "A request waits for the reconnect");
        }
    }

    void check_end()
    {
        require(!call(at_the_end, patient).code == !since_end_, "A requester works until its end");
        auto const counted = service_.counters();
        require(counted.replies == replies_ && counted.waiting == 0, "The counters are exact");
        if (event_ != "cut") {
            require(eventually([&] { return world_.broker().read("service")->length == 0; }),
                    "Every request is settled");
            for (auto const& serving : responders_)
                require(!serving.error(), "A responder outlasts its callers and a reconnect");
            require(eventually([&] {
                        return world_.broker().read("service")->consumers == responders_.size();
                    }),
                    "Every responder is attached");
            world_.broker().remove("service");
        }
        for (auto const& serving : responders_) {
            auto const why = serving.ended().next(patient).value_or(nullptr);
            require(why && why == serving.error()
                        && (event_ == "cut" ? why->code == error::connection_lost
                                            : why->error.condition == condition::resource_deleted),
                    "A responder reports the cause of its end", why ? why->text : "none");
        }
    }

    std::string_view event_ =
        pick("event", {"none", "stop", "close", "cut", "reconnect", "reconnect", "reconnect"});
    client::requester_options options_;
    std::map<unsigned, unsigned> handled_;
    unsigned replies_ = 0;
    std::optional<stopwatch> since_end_;
    bool is_loss_known_ = false;
    world world_;
    client::container callers_{drawn_container("callers")};
    client::container servers_{drawn_container("servers")};
    client::connection connection_;
    client::requester service_;
    std::vector<client::responder> responders_;
};

TEST(FormsRequests, EachRequestGetsItsOwnReplyThroughABroker)
{
    check_programs(100,
                   {{"the event meets a pending request", 25},
                    {"a named requester restarts", 4},
                    {"a request times out in an outage", 15}},
                   [] { program{}.run(); });
}

}  // namespace
}  // namespace sluice::prop::forms::request_reply
