// Connections in, and the end of all of them.
#include "client/server/listener_core.hpp"

#include "client/server/accepted_connection.hpp"
#include "net/exposure.hpp"

#include <boost/asio/post.hpp>

namespace sluice::client::detail {

listener_core::listener_core(std::shared_ptr<container_core> container, listener_options options,
                             server_handlers handlers)
    : io::acceptor{container->next_io_thread(),
                   {.connections_max = options.connections_max,
                    .handshake_timeout = options.handshake_timeout,
                    .websocket_origins = options.websocket_origins}},
      container_{std::move(container)},
      completions_{container_->make_completions()},
      options_{std::move(options)},
      handlers_{std::move(handlers)},
      buffers_{.connection_max = options_.connection_buffered_max,
               .total_max = options_.buffered_max,
               .patience = std::chrono::seconds{2}}
{
}

listener_core::~listener_core()
{
    if (io()->stopped())
        return;
    auto& h = handlers_;
    auto& o = options_;
    let_go_at(container_->own_executor(), std::move(h.on_connection), std::move(h.on_session),
              std::move(h.on_link), std::move(h.on_closed), std::move(o.check_password),
              std::move(o.on_handshake_failed), std::move(o.acceptor),
              std::move(o.connection.on_finding), std::move(o.connection.observer));
}

std::error_code listener_core::open(std::string const& host, std::uint16_t port, std::string& fault)
{
    if (options_.tls) {
        auto tls = net::make_tls_server(*options_.tls, &fault);
        if (!tls)
            return tls.error();
        set_tls(std::move(*tls));
    }
    auto const on = io()->executor();
    auto const checks_clients =
        options_.users || options_.check_password || handlers_.on_connection
        || (options_.tls && net::requires_client_certificate(*options_.tls));
    if (!checks_clients && !options_.acceptor && net::is_beyond_loopback(on, host)) {
        fault = "anybody who can reach '" + host
                + "' would be let in; set listener_options::users, or decide on each client in "
                  "server_handlers::on_connection";
        return make_error_code(sluice::error::invalid_argument);
    }
    auto made = options_.acceptor ? options_.acceptor(on, host, port, &fault)
                                  : net::tcp_listener::open(on, host, port, &fault);
    if (!made)
        return made.error();
    socket_ = std::move(*made);
    transport const under{.tls = options_.tls.has_value(), .websocket = options_.websocket};
    boost::asio::post(on, [weak = weak_from_this(), socket = socket_, under] {
        if (auto const live = weak.lock())
            live->listen(socket, under);
    });
    return {};
}

std::error_code listener_core::reload_tls(net::tls_server_options const& options,
                                          std::string* fault)
{
    auto made = net::make_tls_server(options, fault);
    if (!made)
        return made.error();
    io()->post([self = shared_from_this(), tls = std::move(*made)] { self->set_tls(tls); });
    return {};
}

void listener_core::on_handshake_failed(std::string const& text)
{
    auto ticket = options_.on_handshake_failed ? reports_.take() : nullptr;
    if (!ticket)
        return;
    completions_->post_report(
        [report = options_.on_handshake_failed, ticket = std::move(ticket), text]() mutable {
            ticket.reset();
            report(text);
        });
}

void listener_core::on_cannot_accept(std::string const& text)
{
    container_->log()->write(log_level::warning, "listener limits", text);
}

void listener_core::on_out_of_memory()
{
    container_->log()->write(log_level::error, "I/O thread exceptions",
                             "a new connection was dropped: out of memory");
}

void listener_core::on_connection(std::unique_ptr<net::byte_stream> stream, clock_time time_left)
{
    accepted_connection* accepted = nullptr;
    auto const make_role = [&](connection_core& c) {
        auto role = std::make_unique<accepted_connection>(c, self());
        accepted = role.get();
        return role;
    };
    auto const made = std::make_shared<connection_core>(container_, io(), *completions_,
                                                        options_.connection, make_role);
    if (!container_->add(made))
        return;
    connections_.insert(made);
    count_.store(connections_.size(), std::memory_order_relaxed);
    apply_connection_limit();
    accepted->start(std::move(stream), time_left);
}

void listener_core::on_ended(connection_core& c)
{
    connections_.erase(c.shared_from_this());
    count_.store(connections_.size(), std::memory_order_relaxed);
    apply_connection_limit();
}

// ---- the end

void listener_core::close() { abandon(self()); }

void listener_core::abandon(std::shared_ptr<listener_core> self)
{
    completions_->handlers()->close_alone();  // Open connections keep their handlers.
    io()->post([held = std::move(self)] { held->stop_listening(); });
}

void listener_core::start_stop(amqp_error why, reply_ptr<> r)
{
    auto const reply = std::make_shared<reply_ptr<>>(std::move(r));
    auto const posted = io()->post([held = self(), why = std::move(why), reply]() mutable {
        held->stoppers_.push_back(std::move(*reply));
        if (!held->stopping())
            held->why_ = std::move(why);
        held->stop(held->options_.stop_timeout);
    });
    if (!posted)  // its container has gone, and all connections with it
        completions_->complete(std::move(*reply));
}

bool listener_core::at_rest()
{
    return std::ranges::all_of(connections_, [](auto const& c) {
        auto const lock = c->lock_for_io_thread();
        return !c->transport() || c->transport()->at_rest();
    });
}

void listener_core::close_connections()
{
    for (auto const& c : std::vector(connections_.begin(), connections_.end())) c->close_for(why_);
}

void listener_core::drop_connections()
{
    for (auto const& c : connections_) c->start_abort();
}

void listener_core::on_stopped()
{
    socket_->close();  // The context may have ended before listen() ran.
    for (auto& r : std::exchange(stoppers_, {})) completions_->complete(std::move(r));
}

}  // namespace sluice::client::detail
