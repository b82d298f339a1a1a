// What the guides in docs/ show, piece by piece, run against a node of its own: guides
#include <sluice/client/client.hpp>
#include <sluice/client/source_filters.hpp>
#include <sluice/client/trace_context.hpp>
#include <sluice/dispatch/transacted_session.hpp>
#include <sluice/node/node.hpp>
#include <sluice/test/memory_network.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include <atomic>
#include <future>
#include <iostream>
#include <thread>

namespace asio = boost::asio;
namespace client = sluice::client;
namespace dispatch = sluice::dispatch;
using namespace std::chrono_literals;

namespace {

void expect(bool holds, char const* what)
{
    if (!holds)
        throw std::runtime_error{std::string{"not so: "} + what};
}

void send_one(client::session const& session)
{
    // [send]
    auto sender = session.open_sender(client::queue_address("orders"));
    sluice::message m{"two teas"};
    m.properties.subject = "tea";
    m.application_properties["table"] = 7;
    sender.send(m);
    // [send]
}

void send_many(client::session const& session)
{
    auto const sender = session.open_sender(client::queue_address("orders"));
    std::vector<std::future<client::outcome>> outcomes;
    for (int i = 0; i < 1000; ++i)
        outcomes.push_back(
            sender.async_send("order " + std::to_string(i), boost::asio::use_future));
    for (auto& o : outcomes) o.get();  // throws unless accepted
    sender.send("may get lost", {.settled = true});
    try {
        sender.try_send("now or never");
    } catch (boost::system::system_error const& e) {
        if (e.code() != sluice::error::no_credit)
            throw;
    }
}

void batches(client::session const& session)
{
    auto const sender = session.open_sender("batches");
    // [send pipeline]
    client::send_pipeline const pipeline{sender};
    for (int i = 0; i < 1000; ++i) pipeline.push("order " + std::to_string(i));
    pipeline.flush().or_throw();  // throws unless all were accepted
    // [send pipeline]
    auto const receiver =
        session.open_receiver(client::queue_address("batches"), {.credit_window = 500});
    auto const batch = receiver.receive_batch(50, 10s);
    for (auto const& d : batch) std::cout << d.message().body_text().value_or("") << '\n';
    client::accept_all(batch);
    expect(!batch.empty() && batch.size() <= 50 && batch.back().answered(), "a batch is accepted");
    receiver.close();
}

void messages(client::session const& session)
{
    // [build message]
    std::string const json = R"({"tea": 2})";
    sluice::message m{std::as_bytes(std::span{json})};  // a binary body
    m.properties.content_type = "application/json";
    m.properties.message_id = "order-17";
    m.properties.creation_time = sluice::timestamp::from(std::chrono::system_clock::now());
    m.header.priority = 7;
    m.header.set_ttl(5min);
    m.application_properties["table"] = 7;
    m.message_annotations["x-opt-origin"] = "terrace";
    // [build message]
    session.open_sender("built").send(m);
    auto const receiver = session.open_receiver("built");
    auto const delivery = receiver.receive(10s);
    // [read message]
    auto const order = delivery.message();
    if (auto const* const table = order.application_properties.find("table"))
        std::cout << "table " << table->integer().value_or(0) << '\n';
    // [read message]
    expect(order.body_text() == json && order.properties == m.properties, "the message is intact");
    delivery.accept();
}

void forwarding(client::session const& session)
{
    sluice::message retried{"tea"};
    retried.header.delivery_count = 3;
    retried.message_annotations["x-opt-origin"] = "terrace";
    session.open_sender("first").send(retried);
    auto const receiver = session.open_receiver("first");
    auto const sender = session.open_sender("second");
    // [forward]
    auto const delivery = receiver.receive(10s);
    sender.send(delivery.for_next_hop());
    delivery.accept();
    // [forward]
    auto const next = session.open_receiver("second").receive(10s).message();
    expect(next.header.delivery_count.value_or(0) == 0
               && next.message_annotations.find("x-opt-origin"),
           "only the last hop's parts are removed");
}

void without_copies(client::session const& session)
{
    auto const sender = session.open_sender("images");
    sluice::bytes pixels(100'000);
    auto const logo = std::make_shared<sluice::bytes const>(pixels);
    // [no copy]
    sender.send(sluice::message{std::move(pixels)});

    sluice::message sections;  // without a body
    sections.properties.content_type = "image/png";
    sender.send(client::with_shared_data(sections, *logo, logo));  // a view, and its owner
    // [no copy]
    expect(logo.use_count() == 1, "an accepted send has released its body");
}

void receive(client::session const& session)
{
    // [receive]
    auto receiver = session.open_receiver(client::queue_address("orders"));
    auto delivery = receiver.receive(10s);
    auto const m = delivery.message();
    std::cout << m.body_text().value_or("(no text)") << '\n';
    delivery.accept();  // or release(), reject(why), modify(how)
    // [receive]
    receiver.close();
}

void credit_by_hand(client::session const& session)
{
    // A window of 0 turns the prefetch off.
    auto receiver = session.open_receiver(client::queue_address("orders"), {.credit_window = 0});
    receiver.add_credit(10);
    auto const first = receiver.receive(10s);
    receiver.drain();  // Nothing more arrives after this.
    while (auto const d = receiver.try_receive()) d.accept();
    first.accept();
    receiver.close();
}

void empty_a_queue(client::session const& session)
{
    session.open_sender(client::queue_address("reports")).send("monday");
    // [empty a queue]
    auto const receiver = session.open_receiver(client::queue_address("reports"));
    for (auto const& d : receiver.until_empty()) {
        std::cout << d.message().body_text().value_or("") << '\n';
        d.accept();
    }
    // [empty a queue]
    receiver.close();
}

void handler(client::session const& session)
{
    std::promise<void> done;
    auto receiver = session.open_receiver(client::queue_address("orders"));
    receiver.on_message([&](client::delivery d) {
        d.accept();
        receiver.on_message({});
        done.set_value();
    });
    done.get_future().wait();
    receiver.close();
}

void deadline(client::session const& session)
{
    auto const receiver = session.open_receiver("empty");
    try {
        auto const d = receiver.receive(20ms);
        d.accept();
    } catch (boost::system::system_error const& e) {
        if (e.code() != sluice::error::timed_out)
            throw;
        std::cout << "nothing within 20 ms\n";
    }
}

// [several]
using deliveries = std::vector<client::delivery>;

asio::awaitable<void> receive_into(deliveries& received, client::receiver from)
{
    auto const [failed, d] = co_await from.async_receive(asio::as_tuple(asio::use_awaitable));
    if (!failed)
        received.push_back(d);
}

// Returns up to two deliveries; none if the timer has expired or a receiver has an error().
asio::awaitable<deliveries> receive_any(client::receiver a, client::receiver b,
                                        asio::steady_timer& timer)
{
    using namespace asio::experimental::awaitable_operators;
    deliveries received;
    co_await (receive_into(received, a) || receive_into(received, b)
              || timer.async_wait(asio::use_awaitable));
    co_return received;
}
// [several]

void wait_for_several(client::session const& session)
{
    constexpr int count = 100;
    auto const a = session.open_receiver("a");
    auto const b = session.open_receiver("b");
    for (auto const* const queue : {"a", "b"}) {
        auto const sender = session.open_sender(queue);
        for (int i = 0; i < count; ++i) sender.send("body");
    }
    asio::io_context io;
    asio::steady_timer timer{io};
    auto const next = [&](std::chrono::seconds timeout) {
        timer.expires_after(timeout);
        auto result = asio::co_spawn(io, receive_any(a, b, timer), asio::use_future);
        io.restart();
        io.run();
        return result.get();
    };
    for (int round = 0, left = 2 * count; left > 0; ++round) {
        for (auto const& d : next(round % 2 == 0 ? 0s : 60s)) {
            d.accept();
            --left;
        }
    }
    expect(next(0s).empty(), "the timer ends the wait");
    a.close();
    expect(next(24h).empty(), "the end of a receiver ends the wait");
    b.close();
    expect(a.counters().released + b.counters().released == 0, "no delivery is discarded");
}

void work(client::session const& session)
{
    auto const receiver = session.open_receiver("jobs");
    session.open_sender("jobs").send("paint");
    // [worker]
    std::jthread const worker{[&](std::stop_token const& stop) {
        try {
            while (true) receiver.receive(stop).accept();
        } catch (boost::system::system_error const& e) {
            if (e.code() != sluice::error::operation_aborted)
                std::cerr << e.what() << '\n';
        }
    }};
    // [worker]
    while (receiver.counters().accepted == 0) std::this_thread::yield();
}

void recovering(client::container& container, std::string const& url)
{
    // [recovery]
    client::connection_options options;
    options.reconnect = {.urls = {"amqp://standby.example:5672"}, .give_up_after = 5min};
    auto connection = container.connect(url, options);
    auto const changes = connection.state_changes();
    // ... elsewhere:
    while (auto const change = changes.next(20ms))
        if (change->state == client::connection_state::recovering)
            std::cerr << "disconnected: " << change->why->text << '\n';
    // [recovery]
    connection.close();
}

void transaction(client::session const& session)
{
    // [transaction]
    auto const done = session.open_sender(client::queue_address("done"));
    auto const receiver = session.open_receiver(client::queue_address("orders"));
    auto const delivery = receiver.receive(10s);

    auto tx = session.begin_transaction();
    done.send(delivery.for_next_hop(), tx.posting());
    tx.accept(delivery);
    tx.commit();  // Without a commit, both are rolled back.
    // [transaction]
    receiver.close();
}

void dispatched(client::session const& session)
{
    auto const receiver = session.open_receiver(client::queue_address("orders"));
    dispatch::transacted_session work{session};
    auto const billing = work.incoming().register_consumer(receiver);
    work.incoming().start();
    // [remove a consumer]
    work.incoming().stop(30s);  // waits for a running listener
    work.incoming().unregister_consumer(billing);
    receiver.close();
    // [remove a consumer]
    work.incoming().close();
}

/// It needs a broker with exchanges, so it is only compiled.
[[maybe_unused]] void routed_replies(client::connection const& connection)
{
    // [routed replies]
    client::requester_options routed{.reply_to = "responses/member-7"};  // exchange and key
    routed.receiver.source.address = "responses.member-7";
    auto const clearing = connection.open_requester("requests", routed);
    // [routed replies]
}

void requests(client::connection const& connection)
{
    // [responder]
    auto const price_of = [](sluice::message const& m) {
        return sluice::message{m.body_text().value_or("") == "tea" ? 3 : 5};
    };
    auto const serving =
        connection.open_responder(client::queue_address("prices"), price_of);
    // [responder]
    // [requester]
    auto const prices = connection.open_requester(client::queue_address("prices"));
    sluice::message question{"tea"};
    question.header.set_ttl(5s);  // Nobody waits for a later reply.
    sluice::message const reply = prices.request(question, 5s);
    // [requester]
    expect(*reply.body_value() == sluice::value{3}, "the price of tea");
}

void relay(client::session const& session)
{
    auto const relay = session.open_sender("");  // no target address
    sluice::message m{"hello"};
    m.properties.to = "orders";
    relay.send(m);
}

// [server]
struct storage {
    std::mutex mutex;
    std::vector<std::string> lines;
};

client::listener serve(client::container& container, storage& kept,
                       std::shared_ptr<sluice::net::sasl_users const> const& users = nullptr)
{
    client::server_handlers handlers;
    handlers.on_link = [&kept](client::link_request asked) {
        if (asked.to_coordinator())
            return asked.refuse({.condition = sluice::condition::not_implemented,
                                 .description = "this server has no transactions"});
        if (!asked.peer_sends() || asked.target().address != "log")
            return asked.refuse({.condition = sluice::condition::not_found,
                                 .description = "the only target is 'log'"});
        auto const receiver = asked.accept_receiver();
        // The handler holds the receiver, and so keeps it open until the peer detaches.
        receiver.on_message([&kept, receiver](client::delivery d) {
            std::lock_guard const lock{kept.mutex};
            kept.lines.push_back(d.message().body_text().value_or(""));
            d.accept();
        });
    };
    return container.listen("127.0.0.1", 0, {.users = users}, handlers);
}
// [server]

void dynamic_source(client::container& container)
{
    std::promise<client::sender> replies;
    std::promise<client::receiver> temporary;
    client::server_handlers handlers;
    handlers.on_link = [&](client::link_request const& asked) {
        if (asked.peer_sends())
            return temporary.set_value(asked.accept_receiver());
        replies.set_value(asked.accept_sender());
    };
    auto const listener = container.listen("127.0.0.1", 0, {}, handlers);
    auto const connection = container.connect("amqp://" + listener.address());
    auto const receiver = connection.open_receiver("", {.source = {.dynamic = true}});
    expect(!receiver.remote().source.address.empty(), "the dynamic source has a name");
    auto const sender = connection.open_sender("", {.target = {.dynamic = true}});
    expect(!sender.remote().target.address.empty(), "the dynamic target has a name");
    connection.close();
    listener.stop();
}

// [orderly close]
bool closed_without_error(client::connection const& connection)
{
    auto const why = connection.error();
    return why && why->code == sluice::error::connection_closed_by_peer && why->error.empty();
}
// [orderly close]

/// Whether a server's close with this error, which may be empty, is taken for an orderly one.
bool seems_orderly(client::container& container, sluice::amqp_error const& error)
{
    std::promise<client::connection> accepted;
    client::server_handlers handlers;
    handlers.on_connection = [&](client::connection_request const& asked) {
        accepted.set_value(asked.accept());
    };
    auto const listener = container.listen("127.0.0.1", 0, {}, handlers);
    auto const connection = container.connect("amqp://" + listener.address());
    auto const closed = connection.closed();
    accepted.get_future().get().close(error);
    expect(closed.next(30s).has_value(), "the server has closed the connection");
    listener.stop();
    return closed_without_error(connection);
}

void closed_by_peer(client::container& container)
{
    expect(seems_orderly(container, {}), "a plain close is orderly");
    expect(!seems_orderly(container, {.condition = sluice::condition::internal_error}),
           "a close with an error is not");
}

/// Whether a user with only this grant can send to the server.
bool server_admits(client::container& container, sluice::net::access_grant const& grant)
{
    namespace net = sluice::net;
    auto const keys =
        net::derive_scram_keys(net::scram_hash::sha256, "secret", sluice::bytes(16), 4'096);
    auto const line = net::sasl_user_line({.name = "ada", .keys = {*keys}, .grants = {grant}});
    storage kept;
    auto const listener = serve(
        container, kept,
        std::make_shared<net::sasl_users const>(net::sasl_users::parse(line, "users").value()));
    auto const connection = container.connect("amqp://ada:secret@" + listener.address());
    try {
        connection.open_sender("log").send("a line");
    } catch (boost::system::system_error const& e) {
        expect(std::string{e.what()}.find("may not write") != std::string::npos, e.what());
    }
    connection.close();
    listener.stop();
    return !kept.lines.empty();
}

void server(client::container& container)
{
    storage kept;
    auto const listener = serve(container, kept);
    auto const connection = container.connect("amqp://" + listener.address());
    connection.open_sender("log").send("a line");
    std::string refusal;
    try {
        connection.begin().begin_transaction().rollback();
    } catch (boost::system::system_error const& e) {
        refusal = e.what();
    }
    expect(refusal.find("this server has no transactions") != std::string::npos,
           "a transaction is refused");
    connection.close();
    listener.stop();
    expect(kept.lines.size() == 1, "the server has the line");
    expect(server_admits(container, {sluice::net::access::write, "log"}), "a writer may send");
    expect(!server_admits(container, {sluice::net::access::read, "z"}), "a reader may not send");
}

// [traced send]
/// Sends a message with the context of the current span.
void traced_send(client::sender const& to, sluice::message m, client::trace_context const& span)
{
    span.inject(m);
    to.send(m);
}
// [traced send]

void traced(client::session const& session)
{
    auto const context =
        client::trace_context::parse("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01");
    traced_send(session.open_sender("traced"), sluice::message{"x"}, *context);
    auto const receiver = session.open_receiver("traced");
    auto const delivery = receiver.receive(10s);
    // [traced receive]
    auto const parent = client::trace_context::extract(delivery.message());
    if (parent && parent->sampled)
        std::cout << "parent: " << parent->traceparent() << '\n';
    // [traced receive]
    expect(parent == context, "the context has come through");
    delivery.accept();
}

void embedded(client::container& container)
{
    // [embed]
    sluice::node::node node;  // or node{options}: sluice/node/options.hpp
    node.declare("orders");
    auto const port = node.listen("127.0.0.1", 0).value();
    auto const connection = container.connect("amqp://127.0.0.1:" + std::to_string(port));
    // [embed]
    expect(node.read("orders").has_value(), "the queue is there");
    connection.close();
}

void in_memory(client::container& container)
{
    sluice::test::memory_network const network;
    client::server_handlers handlers;
    handlers.on_link = [](client::link_request asked) {
        auto const receiver = asked.accept_receiver();
        receiver.on_message([receiver](client::delivery d) { d.accept(); });
    };
    auto const listener = container.listen("memory", 0, network.server(), handlers);
    auto const connection =
        container.connect("amqp://memory:" + std::to_string(listener.port()), network.client());
    auto const outcome = connection.open_sender("q").send("hello");  // accepted
    expect(outcome.accepted(), "accepted in memory");
    connection.close();
    listener.stop();
}

}  // namespace

int main()
try {
    sluice::node::node node;
    auto const url = "amqp://127.0.0.1:" + std::to_string(node.listen("127.0.0.1", 0).value());
    client::container container;
    auto const connection = container.connect(url);
    auto const session = connection.begin();
    send_one(session);
    send_many(session);
    batches(session);
    messages(session);
    forwarding(session);
    without_copies(session);
    receive(session);
    credit_by_hand(session);
    empty_a_queue(session);
    handler(session);
    deadline(session);
    wait_for_several(session);
    work(session);
    recovering(container, url);
    transaction(session);
    dispatched(connection.begin());
    requests(connection);
    relay(session);
    server(container);
    dynamic_source(container);
    closed_by_peer(container);
    traced(session);
    embedded(container);
    in_memory(container);
    connection.close();
    std::cout << "all guides hold\n";
} catch (std::exception const& e) {
    std::cerr << "guides: " << e.what() << '\n';
    return 1;
}
