// The shortest program for each way of sending and of receiving. None of them sets an option.
#include "../queues/agent.hpp"

#include <sluice/client/client.hpp>
#include <sluice/client/send_pipeline.hpp>
#include <sluice/dispatch/transacted_session.hpp>

#include <boost/asio/use_future.hpp>

#include <functional>
#include <latch>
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

    /// The application's work. It fails `failures` times for message 1, and does not finish
    /// message `holds`. After `takes` messages, the program ends.
    void process(sluice::message const& m)
    {
        auto const n = m.body_text().value().substr(1, 4);
        report("seen " + n + " 0");
        if (has("holds") && std::stoi(n) == number("holds"))
            wait_for_stop();
        if (stopped() || (has("failures") && std::stoi(n) == 1 && failed_++ < number("failures")))
            throw handler_failure{};
        report("done " + n);
        if (has("takes") && ++taken_ == number("takes"))
            stop();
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

/// @param take returns the deliveries of one call
void receive_with(job& j, client::connection const& c,
                  std::function<std::vector<client::delivery>(client::receiver const&)> const& take,
                  std::function<void(client::delivery const&)> const& accept = {})
{
    auto const from = c.open_receiver(j.text("address"));
    while (!j.stopped()) {
        try {
            for (auto const& d : take(from)) {
                std::shared_ptr<void> const holds{nullptr, [&](void*) { j.outlast_close(); }};
                j.process(d.message());
                accept ? accept(d) : d.accept();
            }
        } catch (handler_failure const& e) {
            j.report(std::string{"log "} + e.what());
        } catch (boost::system::system_error const& e) {
            if (std::error_code{e.code()} != sluice::error::timed_out)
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
    receive_with(j, c, take_one, [&](client::delivery const& d) {
        auto const work = c.default_session().begin_transaction();
        work.accept(d);
        work.commit();
    });
}

void on_message(job& j, client::connection const& c)
{
    auto const from = c.open_receiver(j.text("address"));
    from.on_message([&j](client::delivery const& d) {
        j.process(d.message());
        d.accept();
    });
    j.wait_for_end();
}

void consume(job& j, client::connection const& c)
{
    auto const consumer =
        c.consume(j.text("address"), [&j](client::delivery const& d) { j.process(d.message()); });
    j.wait_for_end();
}

void listen(job& j, dispatch::dispatcher& on, dispatch::listener listener)
{
    on.register_consumer(on.session().open_receiver(j.text("address")), {}, std::move(listener));
    on.start();
    j.wait_for_end();
    on.close();
}

void dispatcher(job& j, client::connection const& c)
{
    dispatch::dispatcher on{c.begin()};
    listen(j, on, [&j](client::delivery const& d) { j.process(d.message()); });
}

void transacted(job& j, client::connection const& c)
{
    dispatch::transacted_session work{c.begin()};
    listen(j, work.incoming(), [&](client::delivery const& d) {
        j.process(d.message());
        work.commit();
    });
}

void run(std::shared_ptr<job> const& j, std::string const& way)
{
    std::map<std::string, decltype(&send)> const senders{
        {"send", send},     {"relay", relay},           {"stream", stream},
        {"commit", commit}, {"async_send", async_send}, {"pipeline", pipeline}};
    std::map<std::string, decltype(&receive)> const receivers{
        {"receive", receive},           {"batch", batch},     {"async_receive", async_receive},
        {"unless_empty", unless_empty}, {"drain", drain},     {"transaction", transaction},
        {"on_message", on_message},     {"consume", consume}, {"dispatcher", dispatcher},
        {"transacted", transacted}};
    client::container container{{.log = [j](client::log_level, std::string_view text) {
        j->report("log " + std::string{text});
    }}};
    auto const connection = container.connect("amqp://127.0.0.1:" + j->text("port"));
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
}

}  // namespace

int main() { interop::serve_jobs(run); }
