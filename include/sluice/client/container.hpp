// Where a program begins: owns the threads, makes the connections.
#pragma once

#include <sluice/client/connection.hpp>
#include <sluice/client/listener.hpp>
#include <sluice/export.hpp>

namespace sluice::client {

/// Owns the I/O threads and the threads for handlers. Thread-safe.
///
/// Its destructor starts no more handlers, waits for those that are running, closes every
/// connection, completes pending calls with error::operation_aborted, and joins its threads (except
/// the one that it runs on). A connection that has settled deliveries gets up to one second to
/// close gracefully, so that the peer does not redeliver them. See docs/guides/shutdown.md.
///
/// Destroyed in the child of a fork(), by exit() say, it does nothing, and its connections stay the
/// parent's: docs/guides/calls.md.
///
/// Its constructor logs an error if the program was compiled with an option that does not fit the
/// library: docs/guides/install.md.
///
/// `SLUICE_TRACE=frames` in the environment prints every frame to standard error, one line each.
class SLUICE_EXPORT container {
public:
    /// @throws boost::system::system_error with error::invalid_argument: an id that is not UTF-8
    SLUICE_DETAIL_ABI_TAG explicit container(container_options options = {});
    SLUICE_DETAIL_ABI_TAG explicit container(std::string id);
    /// For `container c{{}}`, which is otherwise ambiguous.
    /// @throws boost::system::system_error with error::invalid_argument unless there is one element
    SLUICE_DETAIL_ABI_TAG explicit container(std::initializer_list<container_options> one);
    ~container();
    container(container const&) = delete;
    container& operator=(container const&) = delete;

    /// Connects to `amqp://user:password@host:port`, opens, and completes with the connection.
    /// `amqps://` is over TLS, `ws://` and `wss://` are over WebSocket without and with it; see
    /// connection_options::tls and docs/guides/tls.md.
    ///
    /// Options of the URL, as in `?sasl=none&channel_max=10`: `sasl` (none, anonymous, plain, or
    /// the name of a mechanism such as SCRAM-SHA-256), `vhost` (RabbitMQ), `hostname`,
    /// `max_frame_size`, `idle_timeout_ms`, `channel_max`. Any other is sent in the WebSocket
    /// upgrade request, or is error::invalid_url without WebSocket. So is a path in an `amqp://`
    /// or `amqps://` URL. See docs/guides/connecting.md.
    ///
    /// Errors, each with a text that says what was wrong and what to do. An asynchronous call finds
    /// it in error() of the connection that comes with the code.
    ///  - the call: error::invalid_url, error::invalid_argument (an option, by name),
    ///    error::operation_aborted (cancelled)
    ///  - the way: error::resolve_failed, error::connect_failed, error::timed_out,
    ///    error::handshake_timeout (connected, but the peer did not open)
    ///  - TLS and WebSocket: error::tls_setup_failed, error::tls_verify_failed, error::tls_refused,
    ///    error::tls_handshake_failed, error::websocket_failed
    ///  - logging in: error::sasl_no_common_mechanism, error::sasl_unencrypted,
    ///    error::sasl_auth_failed, error::sasl_required, error::sasl_server_not_proven,
    ///    error::sasl_temporary_error, error::sasl_system_error
    ///  - the peer: error::invalid_protocol_header, error::connection_closed_by_peer with its
    ///    condition
    template <detail::token Token = default_token>
    auto async_connect(std::string url, connection_options options, Token&& token = {})
    {
        return detail::initiate<connection>(
            get_executor(), std::forward<Token>(token),
            [core = core_, u = std::move(url),
             o = std::move(options)](auto r) mutable {
                start_connect(core, std::move(u), std::move(o), std::move(r));
            });
    }
    template <detail::token Token = default_token>
    auto async_connect(std::string url, Token&& token = {})
    {
        return async_connect(std::move(url), connection_options{}, std::forward<Token>(token));
    }
    /// Blocking. @throws boost::system::system_error
    connection connect(std::string url, connection_options options = {});
    /// Blocking. A stop request has the effect of cancelling async_connect().
    template <detail::stop_token Stop>
    connection connect(std::string url, connection_options options, Stop stop)
    {
        return async_connect(std::move(url), std::move(options),
                             detail::stopped_by(std::move(stop)));
    }
    template <detail::stop_token Stop>
    connection connect(std::string url, Stop stop)
    {
        return connect(std::move(url), connection_options{}, std::move(stop));
    }

    /// Takes connections in at `host`:`port` (0: any port that is free) until the listener's last
    /// handle goes or it is closed. See listener.hpp.
    /// @throws boost::system::system_error with error::resolve_failed, error::listen_failed,
    ///     error::tls_setup_failed, error::invalid_argument (an option, by name; or an address
    ///     beyond loopback with no login and no on_connection handler)
    [[nodiscard]] listener listen(std::string const& host, std::uint16_t port, listener_options options = {},
                    server_handlers handlers = {});

    std::string const& id() const noexcept;
    /// Where handlers of async_connect run that have no executor of their own.
    executor get_executor() const;

    /// For Sluice's own components; not part of the interface.
    std::shared_ptr<detail::container_core> const& core() const noexcept { return core_; }

private:
    static void start_connect(std::shared_ptr<detail::container_core> const& core, std::string url,
                              connection_options options, detail::reply_ptr<connection> r);

    std::shared_ptr<detail::container_core> core_;
};

}  // namespace sluice::client
