// Channels on Redis or Valkey. See docs/guides/channels-redis.md.
#pragma once

#include <sluice/channel/store.hpp>
#include <sluice/client/container.hpp>
#include <sluice/export.hpp>
#include <sluice/redis/options.hpp>

#include <memory>
#include <string>
#include <utility>

namespace sluice::redis {

/// A connection to a server, a Sentinel deployment or a cluster, for channel<T>::open().
///
///     auto const connection = sluice::redis::connect(container, "redis://localhost");
///     auto const jobs = sluice::channel<job>::open(connection, "jobs", {.capacity = 16});
///
/// It reconnects and follows failovers by itself. It ends with close(), with its container, or when
/// its last copy and its last channel are destroyed. Thread-safe.
class SLUICE_EXPORT connection : public channels::store {
public:
    connection() = default;

    /// Sends PING to a primary and waits for the reply. @throws boost::system::system_error
    void ping() const;
    /// Why async_connect() failed; otherwise null.
    client::failure_ptr error() const noexcept { return connect_error(); }

    /// Not part of the interface: use connect() or async_connect().
    static void start(std::shared_ptr<client::detail::container_core> const& container,
                      std::string const& url, options o, client::detail::reply_ptr<connection> r);

private:
    connection(std::shared_ptr<channels::detail::backend> backend, client::failure_ptr why) noexcept
        : store{std::move(backend), std::move(why)}
    {
    }
};

/// Connects to `redis://[user:password@]host[:port][,host[:port]...][/database][?name=value&...]`,
/// or with TLS to `rediss://...`. A cluster is detected automatically.
///
/// @throws boost::system::system_error with error::invalid_url, error::invalid_argument,
///     error::resolve_failed, error::connect_failed, error::timed_out, a TLS error,
///     channels::errc::not_allowed (login) or channels::errc::server_error
inline connection connect(client::container& container, std::string const& url, options o = {})
{
    return client::detail::wait_for<connection>([&](client::detail::reply_ptr<connection> r) {
        connection::start(container.core(), url, std::move(o), std::move(r));
    });
}

/// Completes with an error code and the connection, whose error() has the text of a failure.
/// Cancelling it completes with error::operation_aborted.
template <class Token>
auto async_connect(client::container& container, std::string url, options o, Token&& token)
{
    return client::detail::initiate<connection>(
        container.get_executor(), std::forward<Token>(token),
        [core = container.core(), url = std::move(url),
         o = std::move(o)](client::detail::reply_ptr<connection> r) mutable {
            connection::start(core, url, std::move(o), std::move(r));
        });
}
template <client::detail::token_in_place_of<options> Token>
auto async_connect(client::container& container, std::string url, Token&& token)
{
    return redis::async_connect(container, std::move(url), options{}, std::forward<Token>(token));
}

/// Blocking. A stop request has the effect of cancelling async_connect().
template <client::detail::stop_token Stop>
connection connect(client::container& container, std::string url, options o, Stop stop)
{
    return async_connect(container, std::move(url), std::move(o),
                         client::detail::until_stopped{std::move(stop)});
}

}  // namespace sluice::redis
