// Transactions per second of one transacted session. interop/clients/java/Transactions.java does
// the same with Qpid JMS.
//
//   transaction_bench PORT               relays to it over a 10 ms round trip, until the input ends
//   transaction_bench PORT QUEUE COUNT   measures, and prints JSON
#include "../tests/support/relay.hpp"

#include <sluice/client/client.hpp>
#include <sluice/client/send_pipeline.hpp>
#include <sluice/dispatch/transacted_session.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <iostream>
#include <string>

namespace {

namespace client = sluice::client;
using namespace std::chrono_literals;

/// The first `count` runs warm up.
double rate_of(int count, std::function<void()> const& transact)
{
    for (int i = 0; i < count; ++i) transact();
    auto const began = std::chrono::steady_clock::now();
    for (int i = 0; i < count; ++i) transact();
    return count / std::chrono::duration<double>(std::chrono::steady_clock::now() - began).count();
}

void measure(std::string const& port, std::string const& queue, int count)
{
    client::container container;
    auto const connection = container.connect("amqp://guest:guest@127.0.0.1:" + port);
    sluice::message const body{std::string(100, 'x')};
    client::send_pipeline const filling{connection.open_sender(queue, {.durable = false})};
    for (int i = 0; i < 6 * count + 200; ++i) filling.push(body);
    filling.flush().or_throw();

    auto const session = connection.begin();
    auto const to = session.open_sender(queue + ".out", {.durable = false});
    client::receiver_options manual;
    manual.credit_window = 0;
    sluice::dispatch::transacted_session work{session};
    auto const from = work.incoming().register_consumer(
        session.open_receiver(queue, manual), {.redeliver = sluice::dispatch::redelivery::by_peer});
    work.incoming().start();
    auto const commit = rate_of(count, [&] {
        from.receive(30s);
        work.commit();
    });
    auto const forward = rate_of(count, [&] {
        from.receive(30s);
        to.send(body, work.posting()).or_throw();
        work.commit();
    });
    auto const retry = rate_of(count, [&] {
        from.receive(30s);
        work.rollback();
        from.receive(30s);
        work.commit();
    });
    std::cout << R"({"commit":)" << commit << R"(,"forward":)" << forward << R"(,"retry":)" << retry
              << "}\n";
}

}  // namespace

int main(int argc, char** argv)
try {
    if (argc == 2) {
        sluice::test::relay const line{
            {.port = static_cast<std::uint16_t>(std::stoi(argv[1])), .round_trip = 10ms}};
        std::cout << line.port() << std::endl;
        std::cin.get();
    } else if (argc == 4 && std::stoi(argv[3]) > 0) {
        measure(argv[1], argv[2], std::stoi(argv[3]));
    } else {
        std::cerr << "usage: transaction_bench PORT [QUEUE COUNT]\n";
        return 2;
    }
} catch (std::exception const& e) {
    std::cerr << "transaction_bench: " << e.what() << '\n';
    return 1;
}
