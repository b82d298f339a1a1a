// A service that forwards messages, and shuts down gracefully on a signal.
// usage: service [URL [INPUT [OUTPUT]]]
// [all]
#include <sluice/client/client.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>

#include <iostream>

namespace asio = boost::asio;
namespace client = sluice::client;
using namespace std::chrono_literals;

int main(int argc, char** argv)
try {
    asio::io_context main_thread;
    asio::signal_set signals{main_thread, SIGINT, SIGTERM};
    signals.async_wait([](client::error_code, int) {});

    std::size_t forwarded = 0;  // Only the handler uses it until the receiver has stopped.
    client::container container{client::container_options{
        .on_exception =
            [&](std::exception_ptr const& e) {
                asio::post(main_thread, [e] { std::rethrow_exception(e); });
            },
        .log_threshold = client::log_level::info}};  // reports each disconnect and reconnect
    auto const connection = container.connect(argc > 1 ? argv[1] : "amqp://localhost",
                                              {.reconnect = client::reconnect_options{}});
    auto const from = connection.open_receiver(client::queue_address(argc > 2 ? argv[2] : "in"));
    auto const to = connection.open_sender(client::queue_address(argc > 3 ? argv[3] : "out"));

    from.on_message([&forwarded, to](client::delivery const& delivery) {
        to.send(delivery.message(), {.total_timeout = 20s}).or_throw();
        delivery.try_accept();
        ++forwarded;
    });
    main_thread.run();  // until a signal or an exception

    from.stop(25s);  // The handler has returned, and is not called again.
    connection.close();
    std::cout << "forwarded " << forwarded << " messages\n";
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
// [all]
