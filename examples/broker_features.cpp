// What brokers offer beyond queues: a durable subscription that outlives its connection, a shared
// one, filters, the anonymous relay, and requests with a reply address of the broker's choice.
//   broker_features amqp://user:password@host:port TOPIC QUEUE
// ActiveMQ Artemis: any topic. Broker-J: an exchange, such as amq.topic; QUEUE has to be there.
#include <sluice/client/client.hpp>
#include <sluice/client/source_filters.hpp>

#include <iostream>

namespace client = sluice::client;
using namespace std::chrono_literals;

namespace {

void expect(bool holds, std::string const& what)
{
    if (!holds)
        throw std::runtime_error{"not so: " + what};
    std::cout << what << '\n';
}

std::string text_of(client::delivery const& d) { return d.message().body_text().value_or(""); }

void durable(std::string const& url, std::string const& topic)
{
    // [durable]
    client::container container{"audit-service"};  // The broker finds the subscription by this id.
    client::connection_options settings;
    settings.desired_capabilities = {"sole-connection-for-container"};  // one instance at a time
    settings.reconnect = {.retry_first_connect = true};
    auto const connection = container.connect(url, settings);

    auto const options = client::subscribe({.name = "audit", .durable = true});
    connection.open_receiver(topic, options).close();  // The subscription stays.
    connection.open_sender(topic).send("while nobody listened");
    auto const receiver = connection.open_receiver(topic, options);
    auto const kept = receiver.receive(10s);
    kept.accept();
    receiver.unsubscribe();  // This deletes it.
    // [durable]
    expect(text_of(kept) == "while nobody listened", "a durable subscription keeps messages");
    connection.close();
}

void shared(client::session const& session, std::string const& topic)
{
    client::subscription workers{.name = "workers", .shared = true};
    auto const first = session.open_receiver(topic, client::subscribe(workers));
    workers.receiver_number = 1;
    auto const second = session.open_receiver(topic, client::subscribe(workers));
    auto const sender = session.open_sender(topic);
    constexpr int count = 10;
    for (int i = 0; i < count; ++i) sender.send(std::to_string(i));
    auto left = count;
    auto const until = std::chrono::steady_clock::now() + 10s;
    while (left > 0 && std::chrono::steady_clock::now() < until)
        for (auto const& r : {first, second})
            if (auto const d = r.try_receive()) {
                d.accept();
                --left;
            }
    expect(left == 0 && !first.try_receive() && !second.try_receive(),
           "receivers of a shared subscription have each message once");
    first.close();
    second.close();
}

/// What this connection sends does not come back to it.
void of_others(client::session const& session, std::string const& url, std::string const& topic)
{
    auto const filter = client::source_filters{.no_local = true}.encoded();
    auto const receiver =
        session.open_receiver(topic, client::subscribe({}, {.source = {.filter = filter}}));
    session.open_sender(topic).send("mine");
    client::container somebody_else{"somebody else"};  // Artemis goes by the container-id
    somebody_else.connect(url).open_sender(topic).send("theirs");
    auto const d = receiver.receive(10s);
    d.accept();
    expect(text_of(d) == "theirs", "a receiver without local messages has those of others");
    receiver.close();
}

/// An exchange of Broker-J gives a receiver what its pattern fits.
void bound(client::session const& session, std::string const& exchange)
{
    auto const filter = client::source_filters{.topic_binding = "news.#"}.encoded();
    auto const receiver =
        session.open_receiver(exchange, client::subscribe({}, {.source = {.filter = filter}}));
    auto const sender = session.open_sender(exchange);
    for (auto const* const subject : {"weather.today", "news.today"}) {
        sluice::message m{subject};
        m.properties.subject = subject;
        std::ignore = sender.send(m);  // nobody wants the first
    }
    auto const d = receiver.receive(10s);
    d.accept();
    expect(text_of(d) == "news.today", "a topic binding chooses by the subject");
    receiver.close();
}

void selected(client::session const& session, std::string const& queue)
{
    auto const sender = session.open_sender(client::queue_address(queue));
    for (auto const* const colour : {"red", "green", "red"}) {
        sluice::message m{colour};
        m.application_properties["colour"] = colour;
        sender.send(m);
    }
    // [selector]
    auto const filter = client::source_filters{.selector = "colour = 'green'"}.encoded();
    auto const receiver =
        session.open_receiver(client::queue_address(queue), {.source = {.filter = filter}});
    // [selector]
    auto const d = receiver.receive(10s);
    d.accept();
    expect(text_of(d) == "green", "a selector chooses");
    receiver.close();
    auto const rest = session.open_receiver(client::queue_address(queue));
    for (int i = 0; i < 2; ++i) rest.receive(10s).accept();
    rest.close();
}

void relayed(client::session const& session, std::string const& queue)
{
    sluice::message m{"by relay"};
    m.properties.to = queue;
    session.open_sender("").send(m);
    auto const receiver = session.open_receiver(client::queue_address(queue));
    auto const d = receiver.receive(10s);
    d.accept();
    expect(text_of(d) == "by relay", "the anonymous relay delivers");
    receiver.close();
}

void requested(client::session const& session, std::string const& queue)
{
    auto const serving = client::responder::open(session, queue, [](sluice::message const& asked) {
        return sluice::message{"re: " + asked.body_text().value_or("")};
    });
    auto const service = client::requester::open(session, queue);
    expect(service.request("x", 10s).body_text() == "re: x",
           "a request has its reply");
    service.close();
    serving.close();
}

}  // namespace

int main(int argc, char** argv)
try {
    if (argc != 4) {
        std::cerr << "usage: broker_features URL TOPIC QUEUE\n";
        return 2;
    }
    client::container container{"broker_features"};
    auto const connection = container.connect(argv[1]);
    auto const session = connection.begin();
    shared(session, argv[2]);
    of_others(session, argv[1], argv[2]);
    if (std::string_view{argv[2]}.starts_with("amq."))
        bound(session, argv[2]);
    selected(session, argv[3]);
    relayed(session, argv[3]);
    requested(session, argv[3]);
    connection.close();
    durable(argv[1], argv[2]);  // Last, because it would wait for a broker that is absent.
} catch (std::exception const& e) {
    std::cerr << "broker_features: " << e.what() << '\n';
    return 1;
}
