// Version 1.4.0 promises that only a failure raises a message's delivery count, and that a closed
// dispatcher returns its messages although its receiver stays open.
#include <sluice/client/client.hpp>
#include <sluice/dispatch/dispatcher.hpp>

#include <cstdlib>
#include <iostream>
#include <stdexcept>

namespace client = sluice::client;
using namespace std::chrono_literals;

namespace {

void expect_next(client::receiver const& from, std::string const& text, unsigned failures)
{
    auto const d = from.receive(30s);
    if (d.message().body_text() != text || d.view().header.prior_deliveries() != failures)
        throw std::runtime_error{"wrong message or delivery count in place of " + text};
    d.accept();
}

void an_exception_counts(client::connection const& on)
{
    auto const queue = client::queue_address("test.returned.exception");
    on.open_sender(queue).send("bad").or_throw();
    auto const from = on.open_receiver(queue);
    try {
        auto const d = from.receive(30s);
        throw std::logic_error{"failed"};
    } catch (std::logic_error const&) {
        expect_next(from, "bad", 1);
    }
}

void a_closed_dispatcher_returns_all(client::connection const& on)
{
    auto const queue = client::queue_address("test.returned.dispatcher");
    for (auto const* const text : {"seen", "unseen"}) on.open_sender(queue).send(text).or_throw();
    client::receiver_options manual;
    manual.credit_window = 0;
    auto const session = on.begin();
    auto const kept = session.open_receiver(queue, manual);
    sluice::dispatch::dispatcher d{session, {.mode = sluice::dispatch::acknowledge::by_user}};
    auto const consumer = d.register_consumer(kept);
    d.start();
    auto const seen = consumer.receive(30s);
    d.close();
    auto const other = session.open_receiver(queue);
    expect_next(other, "seen", 1);
    expect_next(other, "unseen", 0);
}

}  // namespace

int main()
try {
    client::container container;
    auto const* const url = std::getenv("NODE_URL");
    auto const connection = container.connect(url ? url : "");
    an_exception_counts(connection);
    a_closed_dispatcher_returns_all(connection);
    connection.close();
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
