// Runs the jobs of the queue comparison with Sluice's default options. README.md has the protocol.
#include "agent.hpp"

#include <sluice/client/client.hpp>
#include <sluice/client/responder.hpp>
#include <sluice/client/send_pipeline.hpp>
#include <sluice/client/source_filters.hpp>
#include <sluice/dispatch/transacted_session.hpp>
#include <sluice/rabbitmq/stream.hpp>

#include <algorithm>
#include <atomic>
#include <map>
#include <numeric>
#include <stdexcept>
#include <thread>

namespace {

namespace client = sluice::client;
namespace dispatch = sluice::dispatch;
using namespace std::chrono_literals;

struct handler_failure : std::runtime_error {
    handler_failure() : std::runtime_error{"the handler fails"} {}
};

class job : public interop::agent_job {
public:
    using agent_job::agent_job;

    /// The application's work. Returns what to do with the message, or throws.
    std::string handle(sluice::message const& m)
    {
        auto const n = std::stoi(m.body_text().value().substr(1, 4));
        report("seen " + std::to_string(n) + ' '
               + std::to_string(m.header.delivery_count.value_or(0)));
        std::string action = "accept";
        if (has("lasting")) {
            action = lasting_action(n);
        } else if ((has("once") || n == number("target")) && tries_++ < number("times")) {
            action = text("action");
            std::this_thread::sleep_for(1ms * number("pause_ms"));
        }
        if (has("once")) {
            stop();
            std::this_thread::sleep_for(100ms);  // The close begins while the handler runs.
        }
        if (action == "throw")
            throw handler_failure{};
        if (action == "accept")
            report("done " + std::to_string(n));
        return action;
    }

private:
    /// The other messages are slow, so that they keep succeeding while the target fails.
    std::string lasting_action(int n)
    {
        if (n == number("target"))
            return has("keep_failed") && others_done_ >= number("count") - 1 ? "accept" : "throw";
        std::this_thread::sleep_for(20ms);
        ++others_done_;
        return "accept";
    }

    std::atomic<int> tries_{0};
    std::atomic<int> others_done_{0};
};

client::typed_address address_of(job const& j)
{
    return j.has("subscription") ? client::topic_address(j.text("address"))
                                 : client::queue_address(j.text("address"));
}

client::receiver_options source_of(job const& j)
{
    if (j.has("subscription"))
        return client::subscribe({.name = j.text("subscription"), .durable = true});
    if (j.has("stream"))
        return sluice::rabbitmq::read_stream({.offset = sluice::rabbitmq::stream_position::first});
    client::receiver_options options;
    if (j.has("no_prefetch"))
        options.credit_window = 0;
    return options;
}

/// A delivery is stale after a cut connection, which is no error.
void settle(client::delivery const& d, std::string const& action)
{
    auto const code = action == "accept"    ? d.try_accept()
                      : action == "release" ? d.try_release()
                      : action == "modify"  ? d.try_modify()
                      : action == "reject"  ? d.try_reject()
                                            : std::error_code{};
    if (code && !d.stale())
        throw std::system_error{code};
}

/// Returns false after a rollback.
bool process(job& j, client::connection const& c, client::delivery const& d)
{
    auto const action = j.handle(d.message());
    if (j.text("action") != "rollback") {
        settle(d, action);
        if (action != "accept")  // The broker acts on the outcome before it gets more credit.
            std::this_thread::sleep_for(1ms * j.number("pause_ms"));
        return true;
    }
    auto const work = c.default_session().begin_transaction();
    work.accept(d);
    action == "accept" ? work.commit() : work.rollback();
    return action == "accept";
}

void run_receive(job& j, client::connection const& c)
{
    auto const from = c.open_receiver(address_of(j), source_of(j));
    auto const request_next = [&] {
        if (j.has("no_prefetch"))
            from.add_credit(1);
    };
    request_next();
    client::delivery held;
    while (!j.stopped()) {
        try {
            auto const d = from.receive(200ms);
            process(j, c, d);
            request_next();
            if (j.text("action") == "hold")
                held = d;
        } catch (handler_failure const&) {
            continue;
        } catch (boost::system::system_error const& e) {
            if (std::error_code{e.code()} != sluice::error::timed_out)
                throw;
        }
    }
    from.close();
}

void run_on_message(job& j, client::connection const& c)
{
    auto const from = c.open_receiver(address_of(j), source_of(j));
    from.on_message([&j, c](client::delivery const& d) { process(j, c, d); });
    j.wait_for_stop();
    from.stop();
}

void run_consume(job& j, client::connection const& c)
{
    auto const handler = [&j, c](client::delivery const& d) {
        if (!process(j, c, d))
            throw handler_failure{};
    };
    client::consumer_options options{.receiver = source_of(j)};
    if (j.has("lasting")) {
        options.keep_failed = j.has("keep_failed");
        options.retry_for = options.backoff_max = 100ms;
        options.receiver.prefetch_max = 4;  // A returned message does not come last.
    }
    auto const consumer = c.consume(address_of(j), handler, options);
    j.wait_for_stop();
    consumer.stop();
    consumer.wait();
}

void listen_with(job& j, dispatch::dispatcher& on, dispatch::listener listener)
{
    auto options = source_of(j);
    options.credit_window = 0;
    auto from = on.session().open_receiver(address_of(j), options);
    auto const kept = j.has("keeps_receiver") ? from : client::receiver{};
    auto const consumer = on.register_consumer(std::move(from), {}, std::move(listener));
    on.start();
    j.wait_for_stop();
    on.stop(client::default_timeout);
    on.close();
    if (kept)
        kept.close();
}

void run_dispatcher(job& j, client::connection const& c)
{
    if (j.text("action") == "rollback") {
        dispatch::transacted_session work{c.begin()};
        listen_with(j, work.incoming(), [&](client::delivery const& d) {
            j.handle(d.message()) == "accept" ? work.commit() : work.rollback();
        });
    } else if (j.text("action") == "recover") {
        dispatch::dispatcher on{c.begin(), {.mode = dispatch::acknowledge::by_user}};
        listen_with(j, on, [&](client::delivery const& d) {
            j.handle(d.message()) == "accept" ? on.acknowledge() : on.recover();
        });
    } else {
        dispatch::dispatcher on{c.begin()};
        listen_with(j, on, [&](client::delivery const& d) {
            if (auto const action = j.handle(d.message()); action != "accept")
                settle(d, action);
        });
    }
}

void run_responder(job& j, client::connection const& c)
{
    client::responder::function const serve = [&j](sluice::message const& m) {
        j.handle(m);
        return sluice::message{"reply"};
    };
    auto const serving = client::responder::open(c.default_session(), address_of(j), serve,
                                                 {.receiver = source_of(j)});
    j.wait_for_stop();
    serving.stop();
}

sluice::message numbered(job const& j, int n)
{
    sluice::message m{j.body(n)};
    if (j.has("key"))
        m.application_properties = {{"k", std::to_string(10'000 + n).substr(1)}};
    if (j.has("group"))
        m.properties.group_id = std::to_string(n % 3);
    if (j.has("priority"))
        m.header.priority = static_cast<std::uint8_t>(9 - 10 * n / j.number("count"));
    return m;
}

void run_send(job& j, client::connection const& c)
{
    auto const to = c.open_sender(address_of(j));
    for (int n = 0; n < j.number("count") && !j.stopped();) {
        try {
            to.send(numbered(j, n));
            j.report("sent " + std::to_string(n++));
        } catch (boost::system::system_error const& e) {
            std::error_code const code{e.code()};
            if (code != sluice::error::rejected && code != sluice::error::released
                && code != sluice::error::modified)
                throw;
            j.report("refused");
            std::this_thread::sleep_for(200ms);
        }
    }
}

void run_pipeline(job& j, client::connection const& c)
{
    client::send_pipeline const pipeline{c.open_sender(address_of(j))};
    std::vector<int> waiting(static_cast<std::size_t>(j.number("count")));
    std::iota(waiting.begin(), waiting.end(), 0);
    for (std::uint64_t pushed = 0; !waiting.empty() && !j.stopped();) {
        for (auto const n : waiting) pipeline.push(numbered(j, n));
        auto const result = pipeline.flush();
        std::vector<int> refused;
        for (auto const n : waiting) {
            if (std::ranges::count(result.failures, pushed++, &client::failed_send::index) > 0)
                refused.push_back(n);
            else
                j.report("sent " + std::to_string(n));
        }
        waiting = std::move(refused);
        if (!waiting.empty()) {
            j.report("refused");
            std::this_thread::sleep_for(200ms);
        }
    }
}

void run(std::shared_ptr<job> const& j, std::string const& entry)
{
    std::map<std::string, void (*)(job&, client::connection const&)> const entries{
        {"receive", run_receive},       {"on_message", run_on_message}, {"consume", run_consume},
        {"dispatcher", run_dispatcher}, {"responder", run_responder},   {"send", run_send},
        {"pipeline", run_pipeline}};
    auto const log = [j](client::log_level, std::string_view text) {
        j->report("log " + std::string{text});
    };
    client::container container{{.id = j->text("container"), .log = log}};
    client::connection_options options{.audit = client::audit_mode::off};
    if (j->has("reconnect"))
        options.reconnect.emplace();
    if (j->has("sole"))
        options.desired_capabilities = {"sole-connection-for-container"};
    auto const c = container.connect("amqp://127.0.0.1:" + j->text("port"), options);
    entries.at(entry)(*j, c);
    c.close();
}

}  // namespace

int main() { interop::serve_jobs(run); }
