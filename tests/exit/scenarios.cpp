// Uses the library before and after main(). SLUICE_SCENARIO selects the scenario. A failed check
// or an exception ends the process with a signal.
#include "support/certificates.hpp"

#include <sluice/channel/channel.hpp>
#include <sluice/client/lean.hpp>
#include <sluice/net/sasl_users.hpp>
#include <sluice/node/node.hpp>
#include <sluice/rabbitmq/management.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <openssl/crypto.h>

#include <cstdio>
#include <cstdlib>
#include <thread>

namespace sluice::test {
namespace {

bool scenario_is(std::string_view name)
{
    auto const* const given = std::getenv("SLUICE_SCENARIO");  // NOLINT(concurrency-mt-unsafe)
    return given != nullptr && name == given;
}

void check(bool holds, std::string const& what)
{
    if (holds)
        return;
    std::fprintf(stderr, "failed: %s\n", what.c_str());
    std::abort();
}

template <class Call>
void check_fails(Call const& call, std::string const& with)
{
    std::string text = "no error";
    try {
        call();
    } catch (boost::system::system_error const& e) {
        text = e.what() + (" " + e.code().message());
    }
    check(text.find(with) != std::string::npos, "expected '" + with + "', got: " + text);
}

std::shared_ptr<net::sasl_users const> one_user()
{
    auto keys =
        net::derive_scram_keys(net::scram_hash::sha256, "secret", net::sasl_random(16), 4096);
    auto const line = net::sasl_user_line({.name = "ann", .keys = {keys.value()}}) + " write=*";
    return std::make_shared<net::sasl_users const>(net::sasl_users::parse(line, "users").value());
}

/// A node that requires SCRAM, with and without TLS.
struct secure_node {
    client::connection connect(client::container& from, bool tls) const
    {
        client::connection_options options;
        options.sasl_mechanisms = {"SCRAM-SHA-256"};
        if (tls)
            options.tls.ca_file = ca.pem();
        return from.connect(url(tls), options);
    }
    std::string url(bool tls) const
    {
        return std::string{tls ? "amqps" : "amqp"}
               + "://ann:secret@127.0.0.1:" + std::to_string(tls ? tls_port : plain_port);
    }

    std::shared_ptr<net::sasl_users const> users = one_user();  // Sluice uses OpenSSL first
    authority ca;
    identity own = ca.issue();
    node::node broker{
        {.users = users,
         .tls = net::tls_server_options{.cert_file = own.certificate, .key_file = own.key}}};
    std::uint16_t tls_port = broker.listen("127.0.0.1", 0).value();
    std::uint16_t plain_port = broker.listen("127.0.0.1", 0, node::node_transport{}).value();
};

void send_on(client::connection const& connection)
{
    auto const outcome = connection.open_sender("q").send("last words");
    check(outcome.accepted() && outcome.error().condition.empty(), "the message is accepted");
}

/// By default Asio completes these futures on its system executor, which ends at exit.
void use_futures()
{
    using boost::asio::use_future;
    node::node broker;
    auto const port = broker.listen("127.0.0.1", 0).value();
    client::container container;
    auto const connection = container.connect("amqp://127.0.0.1:" + std::to_string(port));

    auto const sender = connection.open_sender("q");
    boost::asio::cancellation_signal stop;
    auto sent =
        sender.async_send("x", boost::asio::bind_cancellation_slot(stop.slot(), use_future));
    check(sent.get().accepted(), "an adapted future has the outcome");

    auto const words = channel<std::string>::open(connection, "words", {.capacity = 1});
    words.async_send("last", use_future).get();
    check(words.async_recv(use_future).get() == "last", "a channel's future has the value");

    check_fails([&] { return rabbitmq::management::async_open(connection, {}, use_future).get(); },
                "RabbitMQ 4");
}

void use_everything()
{
    use_futures();
    secure_node peer;
    client::container container;
    for (auto const tls : {false, true}) send_on(peer.connect(container, tls));
    check(peer.broker.stats().received == 2, "the node has both messages");
    // This loads the system's CAs, and needs the error category.
    check_fails([&] { container.connect(peer.url(true)); }, "not trusted");
    peer.broker.stop();
    check(peer.broker.listen("127.0.0.1", 0).error() == error::operation_aborted,
          "a stopped node refuses");
}

/// Constructed before the library's statics, so it is destroyed after them.
struct global_user {
    global_user()
    {
        if (scenario_is("TheLastAtexitHandlerSends"))
            check(std::atexit(use_everything) == 0, "atexit");
        if (scenario_is("AGlobalsConstructorSends"))
            use_everything();
    }
    global_user(global_user const&) = delete;
    global_user& operator=(global_user const&) = delete;
    ~global_user()  // NOLINT(bugprone-exception-escape): an exception fails the test
    {
        if (scenario_is("AGlobalsDestructorSends"))
            use_everything();
        if (scenario_is("ANodesCallbackExits")) {
            exiting.reset();
            use_everything();
        }
        if (scenario_is("AGlobalContainerKeepsItsConnection"))
            send_on(connection);
        if (scenario_is("CallsFailOnceOpenSslHasShutDown"))
            use_without_openssl();
    }

    void connect()
    {
        container = std::make_unique<client::container>();
        peer = std::make_unique<secure_node>();
        connection = peer->connect(*container, true);
        send_on(connection);
    }
    void exit_from_callback()
    {
        node::node_options options;
        options.check_password = [](auto const&, auto const&) -> bool {
            std::exit(0);  // NOLINT(concurrency-mt-unsafe)
        };
        exiting = std::make_unique<node::node>(options);
        auto const port = exiting->listen("127.0.0.1", 0).value();
        client::container own;
        check_fails([&] { own.connect("amqp://a:b@127.0.0.1:" + std::to_string(port)); }, "");
        while (true) std::this_thread::sleep_for(std::chrono::seconds{1});
    }
    void use_without_openssl() const
    {
        OPENSSL_cleanup();                 // Some builds of OpenSSL do not do this at exit.
        if (OPENSSL_version_major() >= 4)  // It defers the cleanup until it is unloaded.
            return send_on(connection);
        std::string const cause = "OpenSSL has shut down";
        check_fails([&] { send_on(connection); }, cause);
        for (auto const tls : {false, true})
            check_fails([&] { container->connect(peer->url(tls)); }, cause);
        node::node open;
        auto const port = open.listen("127.0.0.1", 0).value();
        send_on(container->connect("amqp://127.0.0.1:" + std::to_string(port)));
    }

    std::unique_ptr<node::node> exiting;
    std::unique_ptr<secure_node> peer;
    client::connection connection;
    std::unique_ptr<client::container> container;  // destroyed while it has a connection
};

global_user global;

int run_main()
{
    if (scenario_is("AGlobalsDestructorSends") || scenario_is("TheLastAtexitHandlerSends")) {
        use_everything();
    } else if (scenario_is("AGlobalContainerKeepsItsConnection")) {
        global.connect();
    } else if (scenario_is("ANodesCallbackExits")) {
        global.exit_from_callback();
    } else if (scenario_is("CallsFailOnceOpenSslHasShutDown")) {
        OPENSSL_init_crypto(OPENSSL_INIT_LOAD_CRYPTO_STRINGS, nullptr);  // registers its cleanup
        global.connect();
    } else {
        check(scenario_is("AGlobalsConstructorSends"), "SLUICE_SCENARIO names a scenario");
    }
    return 0;
}

}  // namespace
}  // namespace sluice::test

int main() { return sluice::test::run_main(); }  // NOLINT(bugprone-exception-escape)
