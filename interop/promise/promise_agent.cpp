// The shortest program for each way of sending, receiving and forwarding. Their only options are
// `concurrency` and `reconnect`.
#include "../queues/agent.hpp"

#include <sluice/channel/channel.hpp>
#include <sluice/client/client.hpp>
#include <sluice/client/responder.hpp>
#include <sluice/client/send_pipeline.hpp>
#include <sluice/dispatch/transacted_session.hpp>

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/use_future.hpp>

#include <functional>
#include <latch>
#include <optional>
#include <stdexcept>
#include <thread>
#include <vector>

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

    /// The application's work, which ends with `forward`. Returns false for a message to reject.
    bool process(std::string_view body, std::function<void()> const& forward = {})
    {
        std::string const n{body.substr(1, 4)};
        report("seen " + n + " 0");
        if (!has("backend"))
            follow_settings(std::stoi(n));
        else if (!ask_backend(n))
            return false;
        try {
            if (forward)
                forward();
        } catch (boost::system::system_error const& e) {
            report("log unconfirmed " + n + ' ' + e.what());
            throw;
        }
        report("done " + n);
        if (has("takes") && ++taken_ == number("takes"))
            stop();
        return true;
    }

    /// Processes a delivery, and forwards it if `to` is open. Returns false if it has rejected it.
    bool process(client::delivery const& d, client::sender const& to,
                 std::function<client::send_options()> const& options = {})
    {
        auto const is_good = process(d.message().body_text().value(), [&] {
            if (to)
                to.send(d.for_next_hop(), options ? options() : client::send_options{});
        });
        if (!is_good)
            d.reject();
        return is_good;
    }

    /// An empty sender unless the program forwards.
    client::sender open_target(client::session const& on) const
    {
        if (has("to_queue"))
            return on.open_sender(client::queue_address(text("to_queue")));
        if (has("to_topic"))
            return on.open_sender(client::topic_address(text("to_topic")));
        return has("to") ? on.open_sender(text("to")) : client::sender{};
    }

    std::size_t concurrency() const
    {
        return has("concurrency") ? static_cast<std::size_t>(number("concurrency")) : 1;
    }

    /// Messages are numbered from `first`.
    int number_of(int n) const { return has("first") ? number("first") + n : n; }
    std::string nth_body(int n) const { return body(number_of(n)); }
    void report_sent(int n) const { report("sent " + std::to_string(number_of(n))); }

    /// With `closes`, another thread now closes the sender.
    void on_calls_in_flight()
    {
        if (has("closes"))
            stop();
    }

    /// With `closes`, a program that has been stopped keeps its messages until the close is over.
    void outlast_close()
    {
        if (has("closes") && stopped())
            closed_.wait();
    }
    void wait_for_end()
    {
        wait_for_stop();
        outlast_close();
    }
    void on_closed() { closed_.count_down(); }

    /// A send counts as successful if `call` returns.
    void confirm(int n, std::function<void()> const& call) const
    {
        try {
            call();
            report_sent(n);
        } catch (boost::system::system_error const& e) {
            report(std::string{"log "} + e.what());
        }
    }

    void send_each(std::function<void(std::string const&)> const& send)
    {
        for (int n = 0; n < number("count"); ++n) {
            if (n == 3)
                on_calls_in_flight();
            confirm(n, [&] { send(nth_body(n)); });
        }
    }

private:
    /// Fails `failures` times for message 1, and does not finish message `holds`.
    void follow_settings(int n)
    {
        if (has("holds") && n == number("holds"))
            wait_for_stop();
        if (stopped() || (has("failures") && n == 1 && failed_++ < number("failures")))
            throw handler_failure{};
    }

    /// The test plays the application's database. A process has only one job with a backend.
    bool ask_backend(std::string const& n) const
    {
        thread_local boost::asio::ip::tcp::iostream backend{"127.0.0.1", text("backend")};
        std::string answer;
        backend << n + '\n';  // One write, so that Nagle's algorithm delays nothing.
        backend >> answer;
        if (answer != "accept" && answer != "reject")
            throw handler_failure{};
        return answer == "accept";
    }

    std::atomic<int> failed_{0};
    std::atomic<int> taken_{0};
    std::latch closed_{1};
};

// ---- sending

void send(job& j, client::session const&, client::sender const& to)
{
    j.send_each([&](std::string const& body) { to.send(body); });
}

void relay(job& j, client::session const&, client::sender const& to)
{
    j.send_each([&](std::string const& body) {
        sluice::message m{body};
        m.properties.to = j.text("address");
        to.send(m);
    });
}

void stream(job& j, client::session const&, client::sender const& to)
{
    j.send_each([&](std::string const& body) {
        auto const out = to.stream();
        out.write(sluice::encoded(sluice::message{body}));
        out.finish();
    });
}

void commit(job& j, client::session const& session, client::sender const& to)
{
    j.send_each([&](std::string const& body) {
        auto const work = session.begin_transaction();
        try {
            to.send(body, work.posting());
        } catch (boost::system::system_error const&) {
            work.rollback();
            throw;
        }
        work.commit();
    });
}

void async_send(job& j, client::session const&, client::sender const& to)
{
    std::vector<std::future<client::outcome>> sends(static_cast<std::size_t>(j.number("count")));
    for (int n = 0; auto& each : sends)
        each = to.async_send(j.nth_body(n++), boost::asio::use_future);
    j.on_calls_in_flight();
    for (int n = 0; auto& each : sends) j.confirm(n++, [&] { each.get(); });
}

void pipeline(job& j, client::session const&, client::sender const& to)
{
    client::send_pipeline const line{to};
    for (int n = 0; n < j.number("count"); ++n) line.push(j.nth_body(n));
    j.on_calls_in_flight();
    auto const result = line.flush();
    for (int n = 0; n < j.number("count"); ++n)
        if (std::ranges::count(result.failures, n, &client::failed_send::index) == 0)
            j.report_sent(n);
}

// ---- receiving

using handler = std::function<void(client::delivery const&, client::sender const&)>;

/// @param take returns the deliveries of one call
/// @param handle replaces processing and accepting
void receive_with(job& j, client::connection const& c,
                  std::function<std::vector<client::delivery>(client::receiver const&)> const& take,
                  handler const& handle = {})
{
    auto const to = j.open_target(c.default_session());
    auto const from = c.open_receiver(j.text("address"));
    while (!j.stopped()) {
        try {
            auto const taken = take(from);
            if (taken.empty())
                std::this_thread::sleep_for(20ms);
            for (auto const& d : taken) {
                std::shared_ptr<void> const holds{nullptr, [&](void*) { j.outlast_close(); }};
                if (handle)
                    handle(d, to);
                else if (j.process(d, to))
                    d.accept();
            }
        } catch (handler_failure const& e) {
            j.report(std::string{"log "} + e.what());
        } catch (boost::system::system_error const& e) {
            auto const recovers = j.has("reconnect") && !from.error();
            if (std::error_code{e.code()} != sluice::error::timed_out && !recovers)
                throw;
        }
    }
}

std::vector<client::delivery> take_one(client::receiver const& from)
{
    return {from.receive(200ms)};
}

void receive(job& j, client::connection const& c) { receive_with(j, c, take_one); }

void batch(job& j, client::connection const& c)
{
    receive_with(j, c, [](auto const& from) { return from.receive_batch(2, 200ms); });
}

void async_receive(job& j, client::connection const& c)
{
    receive_with(j, c, [](auto const& from) {
        return std::vector{from.async_receive(200ms, boost::asio::use_future).get()};
    });
}

void unless_empty(job& j, client::connection const& c)
{
    receive_with(j, c, [](auto const& from) {
        auto const d = from.receive_unless_empty();
        return std::vector(d ? 1 : 0, d);
    });
}

void drain(job& j, client::connection const& c)
{
    receive_with(j, c, [](auto const& from) {
        from.drain();
        auto const d = from.try_receive();
        return std::vector(d ? 1 : 0, d);
    });
}

void transaction(job& j, client::connection const& c)
{
    receive_with(j, c, take_one, [&](client::delivery const& d, client::sender const& to) {
        std::optional<client::transaction> work;
        auto const begin = [&] { return work.emplace(c.default_session().begin_transaction()); };
        if (!j.process(d, to, [&] { return begin().posting(); }))
            return;
        if (!work)
            begin();
        work->accept(d);
        work->commit();
    });
}

void on_message(job& j, client::connection const& c)
{
    auto const to = j.open_target(c.default_session());
    auto const from = c.open_receiver(j.text("address"));
    from.on_message([&j, to](client::delivery const& d) {
        if (j.process(d, to))
            d.accept();
    });
    j.wait_for_end();
}

void consume(job& j, client::connection const& c)
{
    auto const to = j.open_target(c.default_session());
    auto const consumer =
        c.consume(j.text("address"), [&j, to](client::delivery const& d) { j.process(d, to); },
                  {.concurrency = j.concurrency()});
    j.wait_for_end();
}

void respond(job& j, client::connection const& c)
{
    client::responder::function const serve = [&j](sluice::message const& m) {
        if (!j.process(m.body_text().value()))
            throw handler_failure{};  // That rejects it.
        return sluice::message{"reply"};
    };
    auto const serving = client::responder::open(c.default_session(), j.text("address"), serve);
    j.wait_for_end();
    serving.stop();
}

void listen(job& j, dispatch::dispatcher& on, handler const& handle)
{
    auto const to = j.open_target(on.session());
    on.register_consumer(on.session().open_receiver(j.text("address")), {},
                         [&](client::delivery const& d) { handle(d, to); });
    on.start();
    j.wait_for_end();
    on.close();
}

void dispatcher(job& j, client::connection const& c)
{
    dispatch::dispatcher on{c.begin()};
    listen(j, on, [&j](client::delivery const& d, client::sender const& to) { j.process(d, to); });
}

void transacted(job& j, client::connection const& c)
{
    dispatch::transacted_session work{c.begin()};
    listen(j, work.incoming(), [&](client::delivery const& d, client::sender const& to) {
        if (j.process(d, to, [&] { return work.posting(); }))
            work.commit();
    });
}

// ---- channels

using text_channel = sluice::channel<std::string>;

/// Each worker repeats `work`, which a failure of its handler or the connection ends.
void work_on_channel(job& j, client::connection const& c,
                     std::function<void(text_channel const&)> const& work)
{
    auto const capacity = static_cast<std::uint32_t>(j.number("capacity"));
    auto const jobs = text_channel::open(c, j.text("address"), {.capacity = capacity});
    std::vector<std::jthread> workers(j.concurrency());
    for (auto& each : workers)
        each = std::jthread{[&] {
            while (!j.stopped()) {
                try {
                    work(jobs);
                } catch (handler_failure const&) {
                    continue;
                } catch (std::exception const& e) {
                    j.report(std::string{"log "} + e.what());
                    std::this_thread::sleep_for(50ms);
                }
            }
        }};
    j.wait_for_end();
    jobs.stop();
}

void channel_loop(job& j, client::connection const& c)
{
    work_on_channel(j, c, [&j](text_channel const& jobs) {
        for (auto const& value : jobs) j.process(value);
    });
}

void channel_ack(job& j, client::connection const& c)
{
    work_on_channel(j, c, [&j](text_channel const& jobs) {
        auto value = jobs.recv_ack().value();
        auto const n = (*value).substr(1, 4);
        if (!j.process(*value))
            return value.reject("it is invalid");
        try {
            value.ack();
        } catch (std::exception const& e) {  // stop() has requeued it
            j.report("log unconfirmed " + n + ' ' + e.what());
            throw;
        }
    });
}

void run(std::shared_ptr<job> const& j, std::string const& way)
{
    std::map<std::string, decltype(&send)> const senders{
        {"send", send},     {"relay", relay},           {"stream", stream},
        {"commit", commit}, {"async_send", async_send}, {"pipeline", pipeline}};
    std::map<std::string, decltype(&receive)> const receivers{
        {"receive", receive},           {"batch", batch},       {"async_receive", async_receive},
        {"unless_empty", unless_empty}, {"drain", drain},       {"transaction", transaction},
        {"on_message", on_message},     {"consume", consume},   {"dispatcher", dispatcher},
        {"transacted", transacted},     {"responder", respond}, {"channel_loop", channel_loop},
        {"channel_ack", channel_ack}};
    client::container container{{.log = [j](client::log_level, std::string_view text) {
        j->report("log " + std::string{text});
    }}};
    client::connection_options options;
    if (j->has("reconnect"))
        options.reconnect = client::reconnect_options{};
    auto const connection = container.connect("amqp://127.0.0.1:" + j->text("port"), options);
    auto const session = connection.default_session();
    client::sender to;
    if (senders.contains(way))
        to = session.open_sender(way == "relay" ? "" : j->text("address"));
    auto program = std::async(std::launch::async, [&] {
        std::shared_ptr<void> const stop_at_end{nullptr, [&](void*) { j->stop(); }};
        to ? senders.at(way)(*j, session, to) : receivers.at(way)(*j, connection);
    });
    j->wait_for_stop();
    {
        std::shared_ptr<void> const tell_program{nullptr, [&](void*) { j->on_closed(); }};
        if (to)
            to.close();
        else if (j->has("closes"))
            connection.close();
    }
    program.get();
    if (j->has("backend"))
        connection.close();
}

}  // namespace

int main() { interop::serve_jobs(run); }
