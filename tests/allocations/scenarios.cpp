// The promise in each scenario: the work is done, or the program gets an error that is no timeout.
#include "allocations/scenarios.hpp"

#include <sluice/client/lean.hpp>
#include <sluice/dispatch/dispatcher.hpp>
#include <sluice/node/node.hpp>

#include <unistd.h>

#include <array>
#include <cstdio>
#include <thread>

namespace sluice::test {
namespace {

using namespace std::chrono_literals;
using boost::system::error_code;

constexpr unsigned messages = 8;
constexpr auto patience = 15s;

[[noreturn]] void stall(char const* what)
{
    std::fprintf(stderr, "stalled: %s\n", what);
    ::_exit(status_stalled);
}

template <class Condition>
void wait_until(char const* what, Condition is_met)
{
    for (auto const end = std::chrono::steady_clock::now() + patience; !is_met();) {
        if (std::chrono::steady_clock::now() > end)
            stall(what);
        std::this_thread::sleep_for(1ms);
    }
}

/// @returns false if `work` has thrown
template <class Work>
bool succeeds(Work work)
{
    try {
        work();
        return true;
    } catch (std::bad_alloc const&) {
        return false;
    } catch (boost::system::system_error const& e) {
        if (e.code() == error::timed_out || e.code() == error::handshake_timeout)
            stall("a call timed out");
        return false;
    }
}

client::connection_options reconnecting()
{
    client::connection_options o;
    o.timeout = patience;
    o.reconnect = client::reconnect_options{.initial_delay = 1ms};
    return o;
}

void send_all(client::connection const& on)
{
    auto const to = on.open_sender("q");
    for (unsigned i = 0; i < messages; ++i) to.send(std::to_string(i)).or_throw();
    to.close();
}

/// A client under test. Its handles outlive the fault.
struct subject {
    void note(client::delivery const& d) { note(std::stoul(d.message().body_text().value())); }
    void note(unsigned long number) { seen |= 1U << number; }
    bool is_done() const { return seen == (1U << messages) - 1; }
    bool has_error() const
    {
        return call_failed || connection.error() || (receiver && receiver.error())
               || (consumer && consumer.error()) || (dispatcher && dispatcher->closed());
    }
    /// Runs `step`, and waits for every message or an error.
    template <class Step>
    void work(Step step)
    {
        step();
        wait_until("no message and no error", [&] { return is_done() || has_error(); });
        state.was_told = !is_done();
    }

    run_state& state;
    std::atomic<unsigned> seen{0};
    std::atomic<bool> call_failed{false};
    client::container container{};
    client::connection connection{};
    client::sender sender{};
    client::receiver receiver{};
    client::consumer consumer{};
    std::optional<dispatch::dispatcher> dispatcher{};
};

template <void (*Program)(subject&)>
void test_client(std::string const& url, run_state& state)
{
    subject s{state};
    send_all(s.container.connect(url));
    auto const options = reconnecting();
    state.fault.is_armed = true;
    if (!succeeds([&] {
            s.connection = s.container.connect(url, options);
            Program(s);
            s.connection.close();
        }))
        state.was_told = true;
    state.fault.is_armed = false;
}

void send(subject& s)
{
    s.sender = s.connection.open_sender("q");
    s.work([&] {
        for (unsigned i = 0; i < messages; i += 2) {
            s.sender.async_send("tea", [&s, i](error_code failed, client::outcome const&) {
                failed ? void(s.call_failed = true) : s.note(i);
            });
            s.sender.send("tea").or_throw();
            s.note(i + 1);
        }
    });
}

void receive(subject& s)
{
    s.receiver = s.connection.open_receiver("q");
    s.work([&] {
        while (!s.is_done()) {
            auto const d = s.receiver.receive(patience);
            s.note(d);
            d.accept();
        }
    });
}

void receive_batch(subject& s)
{
    s.receiver = s.connection.open_receiver("q");
    s.work([&] {
        while (!s.is_done())
            for (auto const& d : s.receiver.receive_batch(3, patience)) {
                s.note(d);
                d.accept();
            }
    });
}

void try_receive(subject& s)
{
    s.receiver = s.connection.open_receiver("q");
    s.work([&] {
        wait_until("polling finds nothing", [&] {
            while (auto const d = s.receiver.try_receive()) {
                s.note(d);
                d.accept();
            }
            return s.is_done() || s.has_error();
        });
    });
}

void async_receive(subject& s)
{
    s.receiver = s.connection.open_receiver("q");
    s.work([&] {
        for (unsigned i = 0; i < messages; ++i)
            s.receiver.async_receive([&s](error_code failed, client::delivery const& d) {
                if (failed || !succeeds([&] { s.note(d), d.accept(); }))
                    s.call_failed = true;
            });
    });
}

void on_message(subject& s)
{
    s.receiver = s.connection.open_receiver("q");
    s.work([&] {
        s.receiver.on_message([&s](client::delivery const& d) {
            std::this_thread::sleep_for(2ms);  // The rest waits for another slice of handlers.
            s.note(d);
            d.accept();
        });
    });
}

client::consumer_options four_workers()
{
    client::consumer_options o;
    o.concurrency = 4;
    o.backoff_max = 5ms;
    return o;
}

void consume(subject& s)
{
    s.consumer =
        s.connection.consume("q", [&s](client::delivery const& d) { s.note(d); }, four_workers());
    s.work([] {});
}

boost::asio::awaitable<void> note_in_coroutine(subject& s, client::delivery d)
{
    s.note(d);
    co_return;
}

void consume_with_coroutines(subject& s)
{
    s.consumer = s.connection.consume(
        "q", [&s](client::delivery const& d) { return note_in_coroutine(s, d); }, four_workers());
    s.work([] {});
}

void dispatch_to_listener(subject& s)
{
    auto const session = s.connection.begin();
    client::receiver_options manual;
    manual.credit_window = 0;
    s.receiver = session.open_receiver("q", manual);
    s.dispatcher.emplace(session);
    s.dispatcher->register_consumer(s.receiver, {}, [&s](client::delivery const& d) {
        if (!succeeds([&] { s.note(d); }))
            s.call_failed = true;
    });
    s.work([&] { s.dispatcher->start(); });
}

/// The first client may lose its connection. Once memory is back, another one must be served.
template <bool Receives>
void test_server(std::string const& url, run_state& state)
{
    client::container container;
    auto const visit = [&] {
        auto const connection = container.connect(url, {.timeout = patience});
        send_all(connection);
        if constexpr (Receives) {
            auto const from = connection.open_receiver("q");
            for (unsigned i = 0; i < messages; ++i) from.receive(patience).accept();
        }
        connection.close();
    };
    state.fault.is_armed = true;
    state.was_told = !succeeds(visit);
    state.fault.is_armed = false;
    wait_until("the server serves no client", [&] { return succeeds(visit); });
}

void run_node(std::function<void(std::uint16_t)> const& serve)
{
    node::node broker;
    serve(broker.listen("127.0.0.1", 0).value());
}

void run_listener(std::function<void(std::uint16_t)> const& serve)
{
    client::container container;
    client::server_handlers handlers;
    handlers.on_link = [](client::link_request const& asked) {
        asked.accept_receiver().on_message([](client::delivery const& d) { d.accept(); });
    };
    auto const listener = container.listen("127.0.0.1", 0, {}, handlers);
    serve(listener.port());
}

void run_no_server(std::function<void(std::uint16_t)> const& serve) { serve(0); }

constexpr std::array all_scenarios{
    scenario{"Send", false, run_node, test_client<send>},
    scenario{"Receive", false, run_node, test_client<receive>},
    scenario{"ReceiveBatch", false, run_node, test_client<receive_batch>},
    scenario{"TryReceive", false, run_node, test_client<try_receive>},
    scenario{"AsyncReceive", false, run_node, test_client<async_receive>},
    scenario{"OnMessage", false, run_node, test_client<on_message>},
    scenario{"Consumer", false, run_node, test_client<consume>},
    scenario{"CoroutineConsumer", false, run_node, test_client<consume_with_coroutines>},
    scenario{"Dispatcher", false, run_node, test_client<dispatch_to_listener>},
    scenario{"TlsRecords", false, run_no_server, write_tls_records},
    scenario{"Listener", true, run_listener, test_server<false>},
    scenario{"Node", true, run_node, test_server<true>}};

}  // namespace

std::span<scenario const> allocation_scenarios() { return all_scenarios; }

}  // namespace sluice::test
