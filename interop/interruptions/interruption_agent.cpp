// Runs one pattern of the guides as a process: interruption_agent ENTRY [KEY VALUE]...
#include "ending.hpp"
#include "messages.hpp"
#include "program.hpp"

#include <sluice/channel/channel.hpp>
#include <sluice/client/client.hpp>
#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>
#include <sluice/client/send_pipeline.hpp>
#include <sluice/client/source_filters.hpp>
#include <sluice/dispatch/transacted_session.hpp>
#ifdef SLUICE_HAVE_REDIS
#include <sluice/redis/connection.hpp>
#endif

#include <unistd.h>

#include <cstdint>
#include <cstdlib>
#include <memory>
#include <thread>

namespace interop::interruptions {
namespace {

namespace channels = sluice::channels;
namespace client = sluice::client;
namespace dispatch = sluice::dispatch;
using namespace std::chrono_literals;
using boost::system::system_error;
using sluice::error;

template <class... Codes>
bool is(system_error const& e, Codes... codes)
{
    return ((std::error_code{e.code()} == make_error_code(codes)) || ...);
}

void throw_if(client::failure_ptr const& why)
{
    if (why)
        throw std::runtime_error{why->text};
}

void handle(program& p, int n)
{
    p.report("seen", n);
    p.work(n);
    p.report("done", n);
}

client::typed_address address_of(program const& p)
{
    return p.has("topic") ? client::topic_address(p.text("address"))
                          : client::queue_address(p.text("address"));
}

void report_losses(program& p, client::notifications<client::state_change> const& changes)
{
    changes.async_next([&p, changes](client::error_code code, client::state_change const& change) {
        if (code)
            return;
        if (change.state == client::connection_state::recovering)
            p.report("lost");
        report_losses(p, changes);
    });
}

client::connection connect(program& p, client::container& container)
{
    client::reconnect_options reconnect{.max_delay = 1s, .retry_first_connect = true};
    if (p.has("keep_links"))
        reconnect.keep_links = std::chrono::seconds{std::stoi(p.text("keep_links"))};
    reconnect.on_failure = [&p](client::failed_attempt const& attempt) {
        p.report((attempt.is_link || attempt.is_session ? "lost " : "refused ")
                 + attempt.why->text);
    };
    client::connection_options options{
        .timeout = p.timeout(), .audit = client::audit_mode::off, .reconnect = reconnect};
    if (p.has("sole")) {
        options.desired_capabilities = {"sole-connection-for-container"};
        // Only on Broker-J does a second instance wait for the first by default.
        options.reconnect->policy = [](client::failed_attempt const& attempt) {
            auto const is_taken =
                !attempt.is_link && attempt.why->error.condition == "amqp:invalid-field";
            return is_taken && !attempt.next_delay ? std::optional{500ms} : attempt.next_delay;
        };
    }
    auto c = container.connect(p.text("url"), options);
    report_losses(p, c.state_changes());
    return c;
}

/// Ends as the test says. After `stop` the connection stays open while the test inspects the
/// broker.
void finish(
    program& p, channels::store const& connection, std::function<void()> const& stop,
    std::function<void()> const& check = [] {})
{
    auto const how = p.wait_for_end(check);
    if (how == "stop") {
        stop();
        p.report("stopped");
        p.wait_for_exit();
    }
    if (how != "return")
        connection.close();
}

// ---- sending

/// Repeats a call whose outcome is unknown, as the guide to reliability says.
void send_each(program& p, std::function<void(int)> const& send)
{
    p.report("ready");
    for (auto n = p.next_to_send(); n;) {
        try {
            send(*n);
            p.report("sent", *n);
            n = p.next_to_send();
        } catch (system_error const& e) {
            if (!is(e, error::outcome_unknown, error::timed_out, error::released))
                throw;
            p.report_failure(*n, e);
        }
    }
}

void run_send(program& p, client::container& container)
{
    auto const c = connect(p, container);
    auto const to = c.open_sender(address_of(p));
    send_each(p, [&](int n) {
        auto m = numbered(p, n);
        if (p.has("output"))
            m.properties.reply_to = p.text("output");
        auto const outcome = to.send(m);
        outcome.or_throw();
        if (outcome.possible_duplicate())
            p.report("unsure", n);
    });
    finish(p, c, [&] { to.close(); });
}

void run_pipeline(program& p, client::container& container)
{
    auto const c = connect(p, container);
    auto const to = c.open_sender(address_of(p));
    client::send_pipeline const pipeline{to, {.send = {.timeout = client::no_timeout}}};
    p.report("ready");
    while (auto const first = p.next_to_send()) {
        std::this_thread::sleep_for(20ms);  // A batch gathers.
        auto batch = p.take_unsent();
        batch.push_front(*first);
        for (auto const n : batch) {
            p.report("sending", n);
            pipeline.push(numbered(p, n));
        }
        pipeline.flush().or_throw();
        for (auto const n : batch) p.report("sent", n);
    }
    finish(p, c, [&] { to.close(); });
}

void run_requester(program& p, client::container& container)
{
    auto const c = connect(p, container);
    auto const service = client::requester::open(c.default_session(), address_of(p));
    send_each(p, [&](int n) {
        p.report("sending", n);
        if (number_of(service.request(numbered(p, n), 3s)) != n)
            throw std::runtime_error{"a request got the reply to another"};
    });
    finish(p, c, [&] { service.close(); });
}

// ---- receiving

/// Runs a worker's loop until the program is to end.
void repeat(program& p, std::function<void(std::stop_token const&)> const& step)
{
    p.report("ready");
    for (auto const stop = p.stop_token(); !stop.stop_requested();) {
        try {
            step(stop);
        } catch (work_failure const&) {
            continue;
        } catch (system_error const& e) {
            if (!stop.stop_requested() || !is(e, error::operation_aborted))
                throw;
        }
    }
}

client::receiver open_source(program const& p, client::connection const& c)
{
    if (!p.has("durable") && !p.has("shared"))
        return c.open_receiver(address_of(p));
    return c.open_receiver(p.text("address"),
                           client::subscribe({.name = p.text(p.has("link") ? "link" : "name"),
                                              .durable = p.has("durable"),
                                              .shared = p.has("shared"),
                                              .global = p.has("shared")}));
}

void run_receive(program& p, client::container& container)
{
    auto const c = connect(p, container);
    auto const from = open_source(p, c);
    repeat(p, [&](std::stop_token const& stop) {
        auto const d = from.receive(stop);
        handle(p, note_count(p, d));
        d.try_accept();
    });
    finish(p, c, [&] {
        p.has("last") && p.has("durable") ? from.unsubscribe()
        : p.has("last")                   ? from.close()
                                          : from.stop();
    });
}

void run_on_message(program& p, client::container& container)
{
    auto const c = connect(p, container);
    auto const from = open_source(p, c);
    from.on_message([&p](client::delivery const& d) {
        handle(p, number_of(d.message()));
        d.try_accept();
    });
    p.report("ready");
    finish(p, c, [&] { from.stop(); }, [&] { throw_if(from.error()); });
}

void run_consume(program& p, client::container& container)
{
    auto const c = connect(p, container);
    auto const handler = [&p](client::delivery const& d) { handle(p, number_of(d.message())); };
    auto const consumer = c.consume(address_of(p), handler, {.keep_failed = true});
    p.report("ready");
    finish(p, c, [&] { consumer.stop(); }, [&] { throw_if(consumer.error()); });
}

void run_responder(program& p, client::container& container)
{
    auto const c = connect(p, container);
    client::responder::function const serve = [&p](sluice::message const& m) {
        handle(p, number_of(m));
        return numbered(p, number_of(m));
    };
    auto const serving = client::responder::open(c.default_session(), address_of(p), serve);
    p.report("ready");
    finish(p, c, [&] { serving.stop(); }, [&] { throw_if(c.error()); });
}

// ---- transactions and the dispatcher

/// Reports the message as done unless the commit says that it had no effect.
template <class Transaction>
void commit(program& p, int n, Transaction& transaction)
{
    try {
        transaction.commit();
        p.report("done", n);
    } catch (system_error const& e) {
        if (is(e, error::transaction_in_doubt, error::timed_out))
            p.report("done", n);
        throw;
    }
}

void run_transaction(program& p, client::container& container)
{
    auto const c = connect(p, container);
    auto const out = c.open_sender(client::queue_address(p.text("output")));
    auto const from = open_source(p, c);
    repeat(p, [&](std::stop_token const& stop) {
        auto const d = from.receive(stop);
        auto const n = number_of(d.message());
        p.report("seen", n);
        try {
            auto tx = c.default_session().begin_transaction();
            out.send(numbered(p, n), tx.posting()).or_throw();
            p.work(n);
            tx.accept(d);
            commit(p, n, tx);
        } catch (system_error const& e) {
            p.report_failure(n, e);
        }
    });
    finish(p, c, [&] { from.stop(); });
}

void listen(program& p, client::connection const& c, dispatch::dispatcher& on,
            dispatch::listener listener)
{
    client::receiver_options options;
    options.credit_window = 0;
    auto const consumer = on.register_consumer(on.session().open_receiver(address_of(p), options),
                                               {}, std::move(listener));
    on.start();
    p.report("ready");
    auto const stop = [&] {
        on.stop(client::default_timeout);
        on.close();
        on.session().end();
    };
    finish(p, c, stop, [&] { throw_if(on.session().error()); });
}

void run_listener(program& p, client::container& container)
{
    auto const c = connect(p, container);
    dispatch::dispatcher on{c.begin(), {.timeout = p.timeout()}};
    listen(p, c, on, [&p](client::delivery const& d) { handle(p, number_of(d.message())); });
}

/// Earlier releases need this option, if they have it.
template <class Options>
Options rolling_back(Options options)
{
    if constexpr (requires { options.rollback_on_exception; })
        options.rollback_on_exception = true;
    return options;
}

void run_transacted_listener(program& p, client::container& container)
{
    auto const c = connect(p, container);
    auto const session = c.begin();
    auto const out = session.open_sender(client::queue_address(p.text("output")));
    dispatch::transacted_session work{
        session, rolling_back(dispatch::dispatcher_options{.timeout = p.timeout()})};
    listen(p, c, work.incoming(), [&](client::delivery const& d) {
        auto const n = number_of(d.message());
        p.report("seen", n);
        try {
            out.send(numbered(p, n), work.posting()).or_throw();
            p.work(n);
            commit(p, n, work);
        } catch (system_error const& e) {
            p.report_failure(n, e);
            throw;
        }
    });
}

// ---- channels

channels::store connect_store(program& p, client::container& container)
{
#ifdef SLUICE_HAVE_REDIS
    if (p.text("url").starts_with("redis:"))
        return sluice::redis::connect(container, p.text("url"), {.timeout = p.timeout()});
#endif
    return connect(p, container);
}

sluice::channel<int> open_channel(program const& p, channels::store const& c,
                                  channels::options options = {})
{
    options.timeout = p.timeout();
    options.capacity = static_cast<std::uint32_t>(std::stoi(p.text("capacity")));
    return sluice::channel<int>::open(c, p.text("address"), std::move(options));
}

void run_channel_send(program& p, client::container& container)
{
    auto const c = connect_store(p, container);
    auto const jobs = open_channel(p, c);
    send_each(p, [&](int n) { jobs.send(n); });
    finish(p, c, [&] { jobs.stop(); });
}

void run_channel_recv(program& p, client::container& container)
{
    auto const c = connect_store(p, container);
    auto const jobs = open_channel(p, c);
    repeat(p, [&](std::stop_token const& stop) { handle(p, jobs.recv(stop).value()); });
    finish(p, c, [&] { jobs.stop(); });
}

void run_channel_worker(program& p, client::container& container)
{
    auto const c = connect_store(p, container);
    auto const jobs = open_channel(p, c, {.renews = true});
    repeat(p, [&](std::stop_token const& stop) {
        auto job = jobs.recv_ack(stop).value();
        handle(p, *job);
        try {
            job.ack();
        } catch (system_error const& e) {
            if (!is(e, channels::errc::expired, error::outcome_unknown, error::timed_out))
                throw;
            p.report_failure(*job, e);
        }
    });
    finish(p, c, [&] { jobs.stop(); });
}

/// Avoids stdio, whose lock this thread would hold when main() returns.
void read_commands(std::shared_ptr<program> const& p)
{
    std::string line;
    for (char c = 0; ::read(STDIN_FILENO, &c, 1) == 1;) {
        if (c != '\n') {
            line += c;
            continue;
        }
        auto const space = line.find(' ');
        p->obey(line.substr(0, space), line.substr(space + 1));
        line.clear();
    }
    std::_Exit(1);  // The test has died.
}

int run(std::string const& entry, std::map<std::string, std::string> settings)
{
    std::map<std::string, void (*)(program&, client::container&)> const entries{
        {"send", run_send},
        {"pipeline", run_pipeline},
        {"requester", run_requester},
        {"receive", run_receive},
        {"on_message", run_on_message},
        {"consume", run_consume},
        {"responder", run_responder},
        {"transaction", run_transaction},
        {"listener", run_listener},
        {"transacted_listener", run_transacted_listener},
        {"ending", run_ending},
        {"channel_send", run_channel_send},
        {"channel_recv", run_channel_recv},
        {"channel_worker", run_channel_worker}};
    auto const p = std::make_shared<program>(std::move(settings));
    std::thread{read_commands, p}.detach();
    try {
        auto const log = [p](client::log_level, std::string_view text) {
            p->report("log " + std::string{text});
        };
        client::container container{{.id = p->has("fixed_id") ? p->text("name") : "", .log = log}};
        entries.at(entry)(*p, container);
        return 0;
    } catch (std::exception const& e) {
        p->report(std::string{"error "} + e.what());
        return 1;
    }
}

}  // namespace
}  // namespace interop::interruptions

int main(int argc, char** argv)
{
    if (argc % 2 != 0) {
        std::cerr << "usage: interruption_agent ENTRY [KEY VALUE]...\n";
        return 2;
    }
    std::map<std::string, std::string> settings;
    for (int i = 2; i < argc; i += 2) settings[argv[i]] = argv[i + 1];
    return interop::interruptions::run(argv[1], std::move(settings));
}
