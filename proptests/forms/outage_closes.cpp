// A close or stop during an outage loses nothing, and waits for the reconnect only if it must.
#include "forms/application.hpp"
#include "forms/channel_values.hpp"
#include "forms/dispatcher_rig.hpp"
#include "forms/stepwise.hpp"

#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>
#include <sluice/client/send_pipeline.hpp>

#include <boost/asio/use_future.hpp>
#include <gtest/gtest.h>

#include <set>
#include <thread>

namespace sluice::prop::forms::outage_closes {
namespace {

using namespace dispatchers;

constexpr milliseconds outage = 1'800ms;
/// A dispatcher looks at its connection four times a second.
constexpr milliseconds prompt = 700ms;

struct scene {
    stepwise_world w;
    client::container container{drawn_container("worker")};
    client::connection connection = connect_worker(container, w, true);
    client::session session = connection.begin();
    unsigned const count = pick("messages", {0U, 1U, 8U, 8U, 8U, 8U});

    void fill()
    {
        for (unsigned id = 0; id < count; ++id) w.put("in", numbered(id));
    }
    /// Cuts the line before the call, or while the call waits for the broker.
    std::error_code in_outage(std::function<void()> const& close, milliseconds time_max = prompt)
    {
        sleep(pick("work before the outage", {0ms, 3ms, 8ms, 16ms, 25ms, 45ms, 400ms}));
        auto const overlaps = chance("the outage begins during the close", 30);
        met("the outage begins during the close", overlaps);
        if (overlaps)
            w.stall(60ms);
        std::jthread const cutter{[&] {
            sleep(overlaps ? 50ms : 0ms);
            w.cut(outage);
        }};
        if (!overlaps)
            sleep(pick("outage before the close", {1ms, 30ms, 600ms}));
        note("closes");
        stopwatch const took;
        auto const result = code_of(close);
        require(took.idle() <= time_max, "A close in an outage returns promptly", took.idle());
        return result;
    }
    void close_in_outage(std::function<void()> const& close, milliseconds time_max = prompt)
    {
        auto const result = in_outage(close, time_max);
        require(!result, "A close in an outage succeeds", result);
    }
};

// ---- the dispatcher

class forwarder {
public:
    void run()
    {
        dispatch::listener listener;
        if (!chance("calls receive", 20))
            listener = [this](client::delivery const& d) { forward(id_of(d.message())); };
        auto const consumer = (*d_)->register_consumer(in_, drawn_consumer("in"), listener);
        (*d_)->start();
        s_.fill();
        s_.close_in_outage([&] { close(consumer); }, prompt + (keeps_links() ? outage : 0ms));
        require(!is_in_request_, "A close waits for running handlers");
        // After drain_timeout, an unregistered receiver is no longer the dispatcher's to wait for.
        auto const is_given_up = has_unregistered_ && options().drain_timeout < outage;
        // A close can also be over before the cut, which then loses its releases.
        if (keeps_links() && !is_given_up && !chance("the outage begins during the close", 30)
            && chance("the connection closes next", 50))
            return require_nothing_reserved();
        sleep(outage + 1s);
        require(!s_.session.error() && !in_.error() && !in_.try_receive(),
                "After a close, the receivers stay attached without credit");
        require_each_message_once();
    }

private:
    void require_nothing_reserved()
    {
        s_.connection.close();
        s_.w.rest();
        require_each_message_once();
    }

    void require_each_message_once()
    {
        auto ids = ids_in(s_.w, "out");
        for (auto const id : ids) require(may_be_committed_.contains(id), "Results are true", id);
        for (auto const id : ids_in(s_.w, "in")) ids.push_back(id);
        require(ids.size() == s_.count && std::set(ids.begin(), ids.end()).size() == s_.count,
                "Each message is forwarded once, or is back in its queue");
    }

    static dispatch::dispatcher_options options()
    {
        auto o = drawn_dispatcher(true);
        if (keeps_links())  // The close then has to outlast the outage.
            o.timeout = dispatch::dispatcher_options{}.timeout;
        if (chance("no transactions", 25))
            o.mode = dispatch::acknowledge::by_user;
        return o;
    }

    void forward(unsigned id)
    {
        if (d_->work)
            out_.send(numbered(id), d_->work->posting()).or_throw();
        sleep(10ms);
        if (chance(text("message ", id, " throws"), 15))
            throw std::runtime_error{"the listener has failed"};
        if (!d_->work)
            return;
        is_in_request_ = true;
        auto const result = code_of([&] { d_->work->commit(); });
        if (result != error::transaction_rolled_back)
            may_be_committed_.insert(id);
        if (result && chance("rolls back after a failed commit", 30))
            code_of([&] { d_->roll_back(); });
        is_in_request_ = false;
    }

    void close(dispatch::consumer const& consumer)
    {
        met("the listener waits in a commit", is_in_request_);
        auto const before = pick("before the close", {"nothing", "nothing", "unregister",
                                                      "a late rollback", "a waiting rollback"});
        std::jthread other;
        has_unregistered_ = before == "unregister";
        if (has_unregistered_)
            (*d_)->unregister_consumer(consumer);
        if (before == "a late rollback")
            code_of([&] { (*d_)->rollback(20ms); });
        if (before == "a waiting rollback") {
            other = std::jthread{[this] { code_of([&] { d_->roll_back(); }); }};
            sleep(1ms);
        }
        if (!other.joinable() && chance("calls receive", 20))
            d_.reset();
        else
            (*d_)->close();
    }

    scene s_;
    bool is_in_request_ = false;
    bool has_unregistered_ = false;
    std::set<unsigned> may_be_committed_;
    client::sender out_ = s_.session.open_sender("out");
    client::receiver in_ = s_.session.open_receiver("in", without_credit());
    std::optional<any_dispatcher> d_{std::in_place, s_.session, options()};
};

TEST(FormsOutage, ADispatcherClosesPromptlyUnlessItsLinksAreKept)
{
    check_programs(
        60, {{"the outage begins during the close", 15}, {"the listener waits in a commit", 3}},
        [] { forwarder{}.run(); });
}

void acknowledge_and_close()
{
    scene s;
    for (unsigned id = 0; id < 3; ++id) s.w.put("in", numbered(id));
    auto const by_user = chance("by_user", 50);
    auto const closes_itself = by_user && chance("the listener closes", 50);
    auto is_closing = false;
    dispatch::dispatcher d{
        s.session,
        {.mode = by_user ? dispatch::acknowledge::by_user : dispatch::acknowledge::automatic}};
    d.register_consumer(s.session.open_receiver("in", without_credit()), drawn_consumer("in"),
                        [&](client::delivery const&) {
                            eventually([&] { return is_closing; });
                            sleep(100ms);
                            if (by_user)
                                d.acknowledge();
                            if (closes_itself)
                                d.close();
                        });
    d.start();
    s.w.rest();
    auto const close = [&] {
        is_closing = true;
        d.close();
    };
    s.close_in_outage(close, prompt + (keeps_links() ? outage : 0ms));
    s.connection.close();
    met("the broker keeps links", keeps_links());
    require(left_in(s.w, "in").size() == (keeps_links() ? 2U : 3U),
            "A close delivers the acknowledgements that the broker can still take");
}

TEST(FormsOutage, ADispatcherAcknowledgesOnAKeptLink)
{
    check_programs(20, {{"the broker keeps links", 20}}, acknowledge_and_close);
}

// ---- the other forms

void close_requester(scene& s)
{
    auto const service = client::requester::open(s.session, "in");
    std::vector<std::future<message>> replies(s.count);
    for (auto& reply : replies) reply = service.async_request(numbered(0), boost::asio::use_future);
    s.close_in_outage([&] {
        chance("async", 50) ? service.async_close(boost::asio::use_future).get() : service.close();
        for (auto const& reply : replies) reply.wait();
    });
}

void stop_responder(scene& s)
{
    s.w.broker().declare("out", {});
    auto const serve = [](client::incoming_request const& request) {
        auto const id = id_of(request.message());
        sleep(10ms);
        if (!chance(text("request ", id, " is dropped"), 15))
            request.reply(numbered(id));
    };
    auto const serving = client::responder::open(s.session, "in", serve);
    for (unsigned id = 0; id < s.count; ++id) {
        auto request = numbered(id);
        request.properties.reply_to = "out";
        s.w.put("in", request);
    }
    // It waits only to send the replies of requests in progress.
    s.close_in_outage([&] { serving.stop(); }, prompt + (s.count > 0 ? outage : 0ms));
    sleep(outage + 1s);
    auto const left = left_in(s.w, "in");
    auto const replied = ids_in(s.w, "out");
    for (unsigned id = 0; id < s.count; ++id)
        require(left.contains(id) || std::ranges::count(replied, id) > 0, "No request is lost", id);
}

void close_pipeline(scene& s)
{
    auto const to = s.session.open_sender("in");
    client::send_pipeline const pipeline{to, {.send = {.timeout = client::no_timeout}}};
    for (unsigned id = 0; id < s.count; ++id) pipeline.push(numbered(id));
    client::flush_result sent;
    s.close_in_outage([&] {
        pipeline.push(numbered(s.count));
        auto const what = pick("closes", {"sender", "session", "connection"});
        // These calls report a loss that interrupts them.
        code_of([&] {
            if (what == "sender")
                return to.close();
            what == "session" ? s.session.end() : s.connection.close();
        });
        sent = pipeline.flush();
    });
    require(sent.succeeded + sent.failures.size() == s.count + 1
                && sent.succeeded <= ids_in(s.w, "in").size(),
            "Results are true");
}

void stop_channel(scene& s)
{
    using namespace channel_forms;
    auto const jobs = id_channel::open(s.connection, "jobs", drawn_handle("jobs", {.capacity = 4}));
    std::jthread worker{[&] {
        code_of([&] {
            for (unsigned id = 0; id < s.count; ++id) jobs.send(id);
            while (jobs.recv()) sleep(10ms);
        });
    }};
    s.close_in_outage([&] {
        jobs.stop();
        worker.join();
    });
}

void check_form(void (*close)(scene&))
{
    check_programs(40, {{"the outage begins during the close", 10}}, [close] {
        scene s;
        close(s);
    });
}

TEST(FormsOutage, ARequesterClosesPromptly) { check_form(close_requester); }
TEST(FormsOutage, AResponderWaitsOnlyForItsReplies) { check_form(stop_responder); }
TEST(FormsOutage, APipelineEndsPromptlyWithItsSender) { check_form(close_pipeline); }
TEST(FormsOutage, AChannelStopsPromptly) { check_form(stop_channel); }

}  // namespace
}  // namespace sluice::prop::forms::outage_closes
