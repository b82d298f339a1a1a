// Sends and receives one message from inside a company network.
//
//   connecting [URL [PROXY_URL [CA_FILE]]]
//
// Without a URL, it reads connect.json. GATEWAY_TOKEN is a bearer token for a WebSocket gateway.
#include <sluice/client/connect_config.hpp>
#include <sluice/client/container.hpp>

#include <openssl/ssl.h>

#include <cstdlib>
#include <iostream>

namespace client = sluice::client;

namespace {

client::connection connect_from_file(client::container& container)
{
    // [config]
    auto config = client::read_connect_config();
    config.options.timeout = std::chrono::seconds{20};  // add what the file cannot express
    auto connection = container.connect(config.url, config.options);
    // [config]
    std::cout << "read " << config.file << '\n';
    return connection;
}

void use_own_context(client::connection_options& options, char const* ca_file)
{
    std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> const context{
        SSL_CTX_new(TLS_client_method()), SSL_CTX_free};
    if (!context || SSL_CTX_load_verify_file(context.get(), ca_file) != 1)
        throw std::runtime_error{"cannot load the CA file"};
    SSL_CTX_set_min_proto_version(context.get(), TLS1_3_VERSION);
    options.tls.context = sluice::net::share_ssl_context(context.get());
}

client::connection connect_to(client::container& container, char const* url, char const* proxy_url,
                              char const* ca_file)
{
    // [proxy]
    client::connection_options options;
    options.proxy.url = proxy_url;  // http://user:password@proxy.example:3128
    // [proxy]
    if (auto const* const token = std::getenv("GATEWAY_TOKEN")) {  // NOLINT(concurrency-mt-unsafe)
        // [headers]
        options.websocket_headers = {{"Authorization", std::string{"Bearer "} + token}};
        // [headers]
    }
    if (ca_file)
        use_own_context(options, ca_file);
    return container.connect(url, options);
}

}  // namespace

int main(int argc, char** argv)
try {
    client::container container;
    auto const connection = argc > 1 ? connect_to(container, argv[1], argc > 2 ? argv[2] : "",
                                                  argc > 3 ? argv[3] : nullptr)
                                     : connect_from_file(container);
    auto const queue = client::queue_address("q");
    connection.open_sender(queue).send("hello, world");
    auto delivery = connection.open_receiver(queue).receive();
    std::cout << delivery.message().body_text().value_or("(no text)") << '\n';
    delivery.accept();
    connection.close();
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
