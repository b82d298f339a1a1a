// Logs the engine in with SCRAM, to an embedded broker of its own: scram_login
#include <sluice/engine/connection.hpp>
#include <sluice/net/sasl_scram.hpp>
#include <sluice/net/sasl_users.hpp>
#include <sluice/node/node.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/write.hpp>

#include <cstdint>
#include <iostream>
#include <memory>
#include <stdexcept>
#include <string>

namespace asio = boost::asio;
namespace engine = sluice::engine;
namespace net = sluice::net;

namespace {

void check(std::error_code failed)
{
    if (failed)
        throw std::system_error{failed};
}

// [scram]
void log_in(engine::connection& c, engine::event const& e, net::sasl_client& scram)
{
    if (e.kind == engine::event_kind::sasl_mechanisms)
        check(c.sasl_init(scram.mechanism(), scram.initial_response()));
    else if (e.kind == engine::event_kind::sasl_challenge)
        check(c.sasl_response(scram.respond(c.sasl_bytes()).value()));
    else if (e.kind == engine::event_kind::sasl_outcome && !e.code)
        check(scram.finish(c.sasl_bytes()));  // The server must prove itself too.
}
// [scram]

/// Returns when the connection is open. See poll_loop.cpp for a loop with timeouts.
void open_connection(std::uint16_t port, net::credentials const& who)
{
    asio::io_context context;
    asio::ip::tcp::socket socket{context};
    socket.connect({asio::ip::address_v4::loopback(), port});

    auto const scram = net::sasl_scram(net::scram_hash::sha256, who).value();
    engine::connection c{{.container_id = "scram_login", .sasl = engine::sasl_mode::required}};
    check(c.open());
    constexpr engine::time_point now{};
    sluice::bytes in(65'536);
    sluice::bytes out(65'536);
    for (sluice::bytes_view unread;;) {
        if (engine::event e; c.poll_event(e)) {
            log_in(c, e, *scram);
            check(e.code);
            if (e.kind == engine::event_kind::connection_opened)
                return;
        } else if (!unread.empty()) {
            unread = unread.subspan(c.receive(unread, now));
        } else if (c.wants_write()) {
            asio::write(socket, asio::buffer(out.data(), c.write(out, now)));
        } else {
            unread = {in.data(), socket.read_some(asio::buffer(in))};
        }
    }
}

std::shared_ptr<net::sasl_users const> one_user(net::credentials const& who)
{
    auto const keys =
        net::derive_scram_keys(net::scram_hash::sha256, who.password, net::sasl_random(16)).value();
    auto const line = net::sasl_user_line({.name = who.user, .keys = {keys}});
    return std::make_shared<net::sasl_users const>(net::sasl_users::parse(line, "users").value());
}

}  // namespace

int main()
try {
    net::credentials const ada{.user = "ada", .password = "secret"};
    sluice::node::node node{{.users = one_user(ada)}};
    open_connection(node.listen("127.0.0.1", 0).value(), ada);
    std::cout << "logged in\n";
} catch (std::exception const& e) {
    std::cerr << "scram_login: " << e.what() << '\n';
    return 1;
}
