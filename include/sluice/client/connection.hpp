// A connection to one peer.
#pragma once

#include <sluice/client/consumer.hpp>
#include <sluice/client/counters.hpp>
#include <sluice/client/notifications.hpp>
#include <sluice/client/reconnect.hpp>
#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>
#include <sluice/client/session.hpp>
#include <sluice/export.hpp>

namespace sluice::client {

/// A handle on a connection; copies refer to the same one. Thread-safe. Once the last handle on it,
/// its sessions and their links is gone, it is closed.
///
/// @pre of all members but valid(): valid(). One that is default-constructed is not.
class SLUICE_EXPORT connection {
public:
    connection() noexcept = default;
    bool valid() const noexcept { return core_ != nullptr; }
    explicit operator bool() const noexcept { return valid(); }

    /// Begins a session. On the deadline (session_options::timeout) or when cancelled the session
    /// is ended and the call completes with error::timed_out or error::operation_aborted at once; a
    /// late answer is dropped. Errors: error::invalid_argument (options that cannot be sent, by
    /// name), error::channel_max_exceeded, the connection's end.
    template <detail::token Token = default_token>
    auto async_begin(session_options options, Token&& token = {}) const
    {
        return detail::initiate<session>(
            get_executor(), std::forward<Token>(token),
            [self = *this, o = std::move(options)](auto r) mutable {
                self.start_begin(std::move(o), std::move(r));
            });
    }
    template <detail::token Token = default_token>
    auto async_begin(Token&& token = {}) const
    {
        return async_begin(session_options{}, std::forward<Token>(token));
    }
    session begin(session_options options = {}) const;

    /// A session of the connection's own, begun at the first call; it ends with the connection.
    /// Should it end before, the next call begins another one.
    session default_session() const;
    /// Links on the default session.
    sender open_sender(std::string address, sender_options options = {}) const;
    receiver open_receiver(std::string address, receiver_options options = {}) const;
    template <detail::token Token = default_token>
    auto async_open_sender(std::string address, sender_options options, Token&& token = {}) const
    {
        return default_session().async_open_sender(std::move(address), std::move(options),
                                                   std::forward<Token>(token));
    }
    template <detail::token Token = default_token>
    auto async_open_receiver(std::string address, receiver_options options,
                             Token&& token = {}) const
    {
        return default_session().async_open_receiver(std::move(address), std::move(options),
                                                     std::forward<Token>(token));
    }

    sender open_sender(typed_address address, sender_options options = {}) const;
    template <detail::token Token = default_token>
    auto async_open_sender(typed_address address, sender_options options, Token&& token = {}) const
    {
        return default_session().async_open_sender(std::move(address), std::move(options),
                                                   std::forward<Token>(token));
    }
    template <class Address, detail::token Token = default_token>
    auto async_open_sender(Address&& address, Token&& token = {}) const
    {
        return default_session().async_open_sender(std::forward<Address>(address),
                                                   std::forward<Token>(token));
    }
    receiver open_receiver(typed_address address, receiver_options options = {}) const;
    template <detail::token Token = default_token>
    auto async_open_receiver(typed_address address, receiver_options options,
                             Token&& token = {}) const
    {
        return default_session().async_open_receiver(std::move(address), std::move(options),
                                                     std::forward<Token>(token));
    }
    template <class Address, detail::token Token = default_token>
    auto async_open_receiver(Address&& address, Token&& token = {}) const
    {
        return default_session().async_open_receiver(std::forward<Address>(address),
                                                     std::forward<Token>(token));
    }

    /// Blocking. A stop request has the effect of cancelling the asynchronous form.
    /// @param address a string or a typed_address
    template <class Address, detail::stop_token Stop>
    sender open_sender(Address&& address, sender_options options, Stop stop) const
    {
        return async_open_sender(std::forward<Address>(address), std::move(options),
                                 detail::stopped_by(std::move(stop)));
    }
    template <class Address, detail::stop_token Stop>
    sender open_sender(Address&& address, Stop stop) const
    {
        return open_sender(std::forward<Address>(address), sender_options{}, std::move(stop));
    }
    template <class Address, detail::stop_token Stop>
    receiver open_receiver(Address&& address, receiver_options options, Stop stop) const
    {
        return async_open_receiver(std::forward<Address>(address), std::move(options),
                                   detail::stopped_by(std::move(stop)));
    }
    template <class Address, detail::stop_token Stop>
    receiver open_receiver(Address&& address, Stop stop) const
    {
        return open_receiver(std::forward<Address>(address), receiver_options{}, std::move(stop));
    }
    template <detail::stop_token Stop>
    session begin(session_options options, Stop stop) const
    {
        return async_begin(std::move(options), detail::stopped_by(std::move(stop)));
    }

    /// Runs `handler` for each message from `address`, until the result is stopped or destroyed. A
    /// handler that returns accepts its message, unless it has settled it; one that throws is
    /// retried. Errors: those of async_open_receiver().
    /// @param address a string or a typed_address
    /// @param handler takes a delivery, and returns void or boost::asio::awaitable<void>
    template <class Address, class Handler, detail::token Token = default_token>
    auto async_consume(Address address, Handler handler, consumer_options options = {},
                       Token&& token = {}) const
    {
        set_source(options.receiver.source, std::move(address));
        return detail::initiate<consumer>(
            get_executor(), std::forward<Token>(token),
            [self = *this, h = std::move(handler), o = std::move(options)](auto r) mutable {
                self.start_consume(detail::as_consumer_handler(std::move(h)), std::move(o),
                                   std::move(r));
            });
    }
    template <class Address, class Handler, detail::token_in_place_of<consumer_options> Token>
    auto async_consume(Address address, Handler handler, Token&& token) const
    {
        return async_consume(std::move(address), std::move(handler), consumer_options{},
                             std::forward<Token>(token));
    }
    /// Blocking. @throws boost::system::system_error
    template <class Address, class Handler>
    [[nodiscard]] consumer consume(Address address, Handler handler,
                                   consumer_options options = {}) const
    {
        set_source(options.receiver.source, std::move(address));
        return detail::wait_for<consumer>([&](auto r) {
            start_consume(detail::as_consumer_handler(std::move(handler)), std::move(options),
                          std::move(r));
        });
    }

    /// requester::open() on the default session.
    /// @param address a string or a typed_address
    template <class Address>
    requester open_requester(Address const& address, requester_options options = {}) const
    {
        return requester::open(default_session(), address, std::move(options));
    }
    template <class Address, detail::token Token = default_token>
    auto async_open_requester(Address const& address, requester_options options = {},
                              Token&& token = {}) const
    {
        return requester::async_open(default_session(), address, std::move(options),
                                     std::forward<Token>(token));
    }
    template <class Address, detail::token_in_place_of<requester_options> Token>
    auto async_open_requester(Address const& address, Token&& token) const
    {
        return async_open_requester(address, requester_options{}, std::forward<Token>(token));
    }
    /// Blocking. A stop request has the effect of cancelling the asynchronous form.
    template <class Address, detail::stop_token Stop>
    requester open_requester(Address const& address, requester_options options, Stop stop) const
    {
        return requester::open(default_session(), address, std::move(options), std::move(stop));
    }
    template <class Address, detail::stop_token Stop>
    requester open_requester(Address const& address, Stop stop) const
    {
        return open_requester(address, requester_options{}, std::move(stop));
    }

    /// responder::open() on the default session.
    /// @param address a string or a typed_address
    template <class Address, class Serve>
    [[nodiscard]] responder open_responder(Address const& address, Serve serve,
                                           responder_options options = {}) const
    {
        return responder::open(default_session(), address, std::move(serve),
                               std::move(options));
    }
    template <class Address, class Serve, detail::token Token = default_token>
    auto async_open_responder(Address const& address, Serve serve, responder_options options = {},
                              Token&& token = {}) const
    {
        return responder::async_open(default_session(), address, std::move(serve),
                                     std::move(options), std::forward<Token>(token));
    }
    template <class Address, class Serve, detail::token_in_place_of<responder_options> Token>
    auto async_open_responder(Address const& address, Serve serve, Token&& token) const
    {
        return async_open_responder(address, std::move(serve), responder_options{},
                                    std::forward<Token>(token));
    }
    /// Blocking. A stop request has the effect of cancelling the asynchronous form.
    template <class Address, class Serve, detail::stop_token Stop>
    [[nodiscard]] responder open_responder(Address const& address, Serve serve,
                                           responder_options options, Stop stop) const
    {
        return responder::open(default_session(), address, std::move(serve), std::move(options),
                               std::move(stop));
    }
    template <class Address, class Serve, detail::stop_token Stop>
    [[nodiscard]] responder open_responder(Address const& address, Serve serve, Stop stop) const
    {
        return open_responder(address, std::move(serve), responder_options{}, std::move(stop));
    }

    /// Closes the connection. No handler starts any more, and running ones may finish first
    /// (docs/guides/shutdown.md). Settlements and messages that have begun are written, so finish
    /// or abort a body_stream. Other calls fail with error::closed_locally. Completes with the
    /// peer's close or the transport's end; on the deadline or when cancelled, the transport is
    /// closed at once. Harmless after the end.
    template <detail::token Token = default_token>
    auto async_close(Token&& token = {}) const
    {
        return detail::initiate<>(
            get_executor(), std::forward<Token>(token),
            [self = *this](auto r) { self.start_close({}, std::move(r)); });
    }
    void close() const;
    /// Closes at once with an error. Writes the settlements and sends that fit, and drops the rest.
    template <detail::token Token = default_token>
    auto async_close(amqp_error why, Token&& token = {}) const
    {
        return detail::initiate<>(
            get_executor(), std::forward<Token>(token),
            [self = *this, why = std::move(why)](auto r) mutable {
                self.start_close(std::move(why), std::move(r));
            });
    }
    void close(amqp_error why) const;

    /// The peer's product, version, properties and capabilities. Empty before its open.
    remote_open remote() const;
    /// "host:port" of the peer.
    std::string peer() const;
    /// What it and everything on it has counted so far; after the end, the last values.
    connection_counters counters() const noexcept;
    /// What its auditor has found; zeros if it is off.
    audit_counters audited() const noexcept;
    /// How often it has come back (see reconnect_options).
    std::uint64_t reconnects() const noexcept;
    /// Credentials for the next time that it connects; those that it was opened with stay in force
    /// until then. @throws boost::system::system_error with error::invalid_state if SASL is off
    void set_credentials(std::string user, std::string password) const;

    /// Registers a step between each reconnect and the return of the links, for example to put a
    /// token or declare a queue. Steps run on the container's threads, one after the other in the
    /// order of registration, each within connection_options::timeout. They may block, except in
    /// direct mode, and can use only links with the option `attach_first`.
    ///
    /// The connection keeps no step alive: it is removed when the result is destroyed. A step may
    /// be move-only.
    [[nodiscard]] step_registration on_reconnect(
        detail::unique_handler<void(reconnect_step)> step) const;
    /// Completes after `delay`, or earlier with the connection's error when that ends. It does not
    /// keep the connection open. Use it to renew a token.
    template <detail::token Token = default_token>
    auto async_sleep(any_duration delay, Token&& token = {}) const
    {
        return detail::initiate<>(get_executor(), std::forward<Token>(token),
                                  [self = *this, delay](auto r) {
                                      self.start_sleep(delay, std::move(r));
                                  });
    }

    /// Whether it is open, reconnecting or closed at this moment.
    connection_state state() const;
    /// Reports each change of state: open, recovering, or closed with its cause. Keeps the last 64.
    notifications<state_change> state_changes() const;
    /// One notification with the cause when the connection ends, whichever side ends it.
    notifications<failure_ptr> closed() const;
    /// Reports when backpressure from the peer or the socket begins and ends. Keeps the last 64.
    notifications<blocked_change> blocked() const;

    /// The same for all handles on one connection, and for no other one that lives.
    void const* identity() const noexcept { return core_.get(); }
    /// Why it ended; null while it is open or recovering.
    failure_ptr error() const;
    executor get_executor() const;

private:
    friend class container;
    friend class connection_request;
    friend class detail::connection_core;
    friend class detail::consumer_core;
    explicit connection(std::shared_ptr<detail::connection_core> core) noexcept
        : core_{std::move(core)}
    {
    }
    static void set_source(terminus& source, std::string address)
    {
        source.address = std::move(address);
    }
    static void set_source(terminus& source, typed_address address)
    {
        address.apply_to(source);
        source.address = std::move(address.name);
    }
    void start_begin(session_options options, detail::reply_ptr<session> r) const;
    void start_close(amqp_error why, detail::reply_ptr<> r) const;
    void start_consume(detail::consumer_handler handler, consumer_options options,
                       detail::reply_ptr<consumer> r) const;
    void start_sleep(milliseconds delay, detail::reply_ptr<> r) const;

    std::shared_ptr<detail::connection_core> core_;
};

}  // namespace sluice::client
