// A connection to a Service Bus or Event Hubs namespace.
#pragma once

#include <sluice/azure/event_hubs.hpp>
#include <sluice/azure/receiver.hpp>
#include <sluice/azure/sender.hpp>

namespace sluice::azure {

/// The client's defaults, but with reconnection on, SASL ANONYMOUS and up to 5,000 sessions.
SLUICE_EXPORT client::connection_options default_amqp_options();

struct connection_options {
    /// Supplies tokens if the connection string has no key, for example from Microsoft Entra ID.
    /// `audience` is "sb://HOST/ENTITY". It is called for each new entity, renewal and reconnect,
    /// possibly on several threads at once. It may block, except in direct mode. An exception fails
    /// the call that needed the token; a failed renewal is logged and retried.
    std::function<access_token(std::string const& audience)> token{};
    /// Of the tokens signed with the connection string's key; from 1 second to 365 days.
    std::chrono::seconds token_lifetime{3600};
    bool websocket = false;  ///< AMQP over WebSocket, on port 443
    /// TLS, proxy, timeouts and recovery.
    client::connection_options amqp = default_amqp_options();
};

/// Keeps a token renewed, and puts it again after a reconnect, while a copy exists.
using authorization = std::shared_ptr<void const>;

/// A handle on a connection; copies refer to the same one. Thread-safe. It is closed when the last
/// handle on it and on its links is destroyed. Errors and completion signatures are as for
/// basic_link.
///
/// An empty entity name means the connection string's `EntityPath`. A name that is malformed or
/// outside that path is error::invalid_argument.
///
/// @pre of all members but valid(): valid(). One that is default-constructed is not.
class SLUICE_EXPORT connection {
public:
    connection() noexcept = default;
    /// For the library; use connect().
    connection(std::shared_ptr<detail::service> service, authorization entity_path) noexcept
        : service_{std::move(service)}, entity_path_{std::move(entity_path)}
    {
    }
    bool valid() const noexcept { return service_ != nullptr; }
    explicit operator bool() const noexcept { return valid(); }

    /// Opens a sender to a queue, a topic, an event hub or `HUB/Partitions/ID`.
    sender open_sender(std::string entity) const;
    template <class Token = client::default_token>
    auto async_open_sender(std::string entity, Token&& token = {}) const
    {
        return spawn(open_sender_task(service_, std::move(entity)), std::forward<Token>(token));
    }
    /// Opens a receiver on a queue, `TOPIC/Subscriptions/NAME`, or either with `/$DeadLetterQueue`.
    receiver open_receiver(std::string entity, receiver_options options = {}) const;
    template <class Token = client::default_token>
    auto async_open_receiver(std::string entity, receiver_options options = {},
                             Token&& token = {}) const
    {
        return spawn(open_receiver_task(service_, std::move(entity), std::move(options)),
                     std::forward<Token>(token));
    }
    template <client::detail::token_in_place_of<receiver_options> Token>
    auto async_open_receiver(std::string entity, Token&& token) const
    {
        return async_open_receiver(std::move(entity), receiver_options{},
                                   std::forward<Token>(token));
    }
    /// Opens a receiver on one partition of an event hub.
    partition_receiver open_partition(std::string hub, std::string partition_id,
                                      partition_options options = {}) const;
    template <class Token = client::default_token>
    auto async_open_partition(std::string hub, std::string partition_id,
                              partition_options options = {}, Token&& token = {}) const
    {
        return spawn(open_partition_task(service_, std::move(hub), std::move(partition_id),
                                         std::move(options)),
                     std::forward<Token>(token));
    }
    template <client::detail::token_in_place_of<partition_options> Token>
    auto async_open_partition(std::string hub, std::string partition_id, Token&& token) const
    {
        return async_open_partition(std::move(hub), std::move(partition_id), partition_options{},
                                    std::forward<Token>(token));
    }
    /// Lists the partitions of an event hub.
    std::vector<std::string> partition_ids(std::string hub) const;
    template <class Token = client::default_token>
    auto async_partition_ids(std::string hub, Token&& token = {}) const
    {
        return spawn(partition_ids_task(service_, std::move(hub)), std::forward<Token>(token));
    }
    /// Puts a token for `entity`, for links that you open on amqp() yourself.
    authorization authorize(std::string entity) const;
    template <class Token = client::default_token>
    auto async_authorize(std::string entity, Token&& token = {}) const
    {
        return spawn(authorize_task(service_, std::move(entity)), std::forward<Token>(token));
    }

    /// The AMQP connection, for its counters and notifications.
    client::connection const& amqp() const noexcept;
    client::executor get_executor() const { return amqp().get_executor(); }

    void close() const { amqp().close(); }
    template <class Token = client::default_token>
    auto async_close(Token&& token = {}) const
    {
        return spawn(close_task(amqp()), std::forward<Token>(token));
    }

private:
    using service_ptr = std::shared_ptr<detail::service>;

    template <class T, class Token>
    auto spawn(detail::task<T> work, Token&& token) const
    {
        return client::detail::spawn(get_executor(), std::move(work), std::forward<Token>(token));
    }
    static detail::task<sender> open_sender_task(service_ptr on, std::string entity);
    static detail::task<receiver> open_receiver_task(service_ptr on, std::string entity,
                                                     receiver_options options);
    static detail::task<partition_receiver> open_partition_task(service_ptr on, std::string hub,
                                                                std::string partition_id,
                                                                partition_options options);
    static detail::task<std::vector<std::string>> partition_ids_task(service_ptr on,
                                                                     std::string hub);
    static detail::task<authorization> authorize_task(service_ptr on, std::string entity);
    static detail::task<> close_task(client::connection on) { co_await on.async_close(); }

    service_ptr service_;
    authorization entity_path_;
};

namespace detail {
SLUICE_EXPORT task<connection> connect_task(client::container& container, std::string text,
                                            connection_options options);
}

/// Connects to the namespace that `text` names: a connection string or, with
/// connection_options::token, a host. Credentials are checked when the first entity is opened, or
/// at once if there is an `EntityPath`.
///
/// Errors: error::invalid_argument (see connection_string::parse()), and those of
/// client::container::connect().
SLUICE_EXPORT connection connect(client::container& container, std::string_view text,
                                 connection_options options = {});
template <class Token = client::default_token>
auto async_connect(client::container& container, std::string text, connection_options options = {},
                   Token&& token = {})
{
    return client::detail::spawn(
        container.get_executor(),
        detail::connect_task(container, std::move(text), std::move(options)),
        std::forward<Token>(token));
}
template <client::detail::token_in_place_of<connection_options> Token>
auto async_connect(client::container& container, std::string text, Token&& token)
{
    return azure::async_connect(container, std::move(text), connection_options{},
                                std::forward<Token>(token));
}

}  // namespace sluice::azure
