// The serving side of requests: takes them from an address and sends each reply where its request
// asks for it.
#pragma once

#include <sluice/client/detail/handler.hpp>
#include <sluice/client/session.hpp>
#include <sluice/export.hpp>

#include <concepts>
#include <functional>

namespace sluice::client {

namespace detail {
class responder_core;
}

struct responder_options {
    /// Prefetches 100 requests by default. If responders share a queue, set `adaptive_prefetch`.
    receiver_options receiver{};
    /// Of the link for replies, which has no target address: each reply says in `to` where it goes.
    sender_options sender{};
    /// Sends replies through this link instead, such as one to a peer that has no anonymous relay.
    std::optional<client::sender> replies{};
    /// Skips a request whose `ttl` has run out while this responder held it, and gives it back. A
    /// requester sets no TTL unless its message has one.
    bool skip_expired = true;
};

/// One request, to be answered once; the first answer counts. Copies refer to the same one. It may
/// be kept and answered later, from any thread. One that goes without an answer is released, so
/// that another server may take it.
class SLUICE_EXPORT incoming_request {
public:
    sluice::message const& message() const noexcept;
    client::delivery const& delivery() const noexcept;

    /// Sends `m` with the request's correlation-id (or else its message-id) to its reply-to, and
    /// accepts the request once the reply has an outcome. If the reply cannot be sent, the request
    /// is released. A request without reply-to is accepted, and nothing is sent.
    /// @throws boost::system::system_error with error::invalid_argument if the standard forbids `m`
    void reply(sluice::message m) const;
    /// The request cannot be processed, now or later.
    void reject(amqp_error why) const;
    template <detail::string_like Text>
    void reject(Text const& why) const
    {
        reject(detail::described_as(why));
    }

private:
    friend class detail::responder_core;
    friend class responder;
    struct state;
    explicit incoming_request(std::shared_ptr<state> s) noexcept : state_{std::move(s)} {}
    std::shared_ptr<state> state_;
};

namespace detail {
using request_handler = unique_handler<void(incoming_request)>;
using request_function = unique_handler<sluice::message(sluice::message const&)>;
using request_coroutine = unique_handler<boost::asio::awaitable<void>(incoming_request)>;
using reply_coroutine =
    unique_handler<boost::asio::awaitable<sluice::message>(sluice::message const&)>;

template <class Serve>
concept serves_by_coroutine =
    is_instance_of<std::invoke_result_t<Serve&, incoming_request>, boost::asio::awaitable>;
template <class Serve>
concept replies_by_coroutine =
    !std::invocable<Serve&, incoming_request>
    && is_instance_of<std::invoke_result_t<Serve&, sluice::message const&>, boost::asio::awaitable>;
template <class Serve>
concept coroutine_server = serves_by_coroutine<Serve> || replies_by_coroutine<Serve>;
}  // namespace detail

/// Serves requests from one address. A handle; copies refer to the same one. Thread-safe. Once the
/// last handle is gone it takes no more requests.
///
///     auto const serving = connection.open_responder("prices", [](message const& m) {
///         return message{price_of(m)};
///     });
///
/// @pre of all members but valid(): valid(). One that is default-constructed is not.
class SLUICE_EXPORT responder {
public:
    /// Handlers run one after the other on the session's executor.
    using handler = std::function<void(incoming_request)>;
    /// An exception is logged, and rejects the request with amqp:internal-error and its text.
    using function = std::function<message(message const&)>;

    responder() noexcept = default;
    bool valid() const noexcept { return core_ != nullptr; }
    explicit operator bool() const noexcept { return valid(); }

    /// Attaches both links; the peer has to have an anonymous relay (a target without an address)
    /// unless responder_options::replies is set. Blocking. @throws boost::system::system_error
    /// Takes any callable with the signature of `handler` or `function`, also a move-only one.
    [[nodiscard]] static responder open(session const& on, std::string const& address,
                          detail::request_handler h, responder_options options = {});
    [[nodiscard]] static responder open(session const& on, std::string const& address,
                          detail::request_function f, responder_options options = {});

    /// The same for a coroutine that returns `asio::awaitable<message>` or `asio::awaitable<void>`.
    /// As many run at once as the prefetch allows, so that must be fixed. A stop's timeout cancels
    /// them.
    template <detail::coroutine_server Serve>
    [[nodiscard]] static responder open(session const& on, std::string const& address, Serve serve,
                                        responder_options options = {})
    {
        return open_coroutine(on, address, as_handler(std::move(serve)), std::move(options));
    }

    /// The asynchronous form; `serve` is a `handler`, a `function` or a coroutine. Cancelling detaches what was
    /// attached.
    template <class Serve, detail::token Token = default_token>
    static auto async_open(session const& on, std::string address, Serve serve,
                           responder_options options = {}, Token&& token = {})
    {
        return detail::initiate<responder>(
            on.get_executor(), std::forward<Token>(token),
            [on, a = std::move(address), h = std::move(serve),
             o = std::move(options)](detail::reply_ptr<responder> r) mutable {
                start_open(on, std::move(a), as_handler(std::move(h)), std::move(o),
                           detail::coroutine_server<Serve>, std::move(r));
            });
    }
    /// The same for queue_address() and topic_address().
    template <class Serve, detail::token Token = default_token>
    static auto async_open(session const& on, typed_address address, Serve serve,
                           responder_options options = {}, Token&& token = {})
    {
        address.apply_to(options.receiver.source);
        return async_open(on, std::move(address.name), std::move(serve), std::move(options),
                          std::forward<Token>(token));
    }
    template <class Address, class Serve, detail::token_in_place_of<responder_options> Token>
    static auto async_open(session const& on, Address&& address, Serve serve, Token&& token)
    {
        return async_open(on, std::forward<Address>(address), std::move(serve), responder_options{},
                          std::forward<Token>(token));
    }
    template <class Serve>
    [[nodiscard]] static responder open(session const& on, typed_address const& address, Serve serve,
                          responder_options options = {})
    {
        address.apply_to(options.receiver.source);
        return open(on, address.name, std::move(serve), std::move(options));
    }
    /// Blocking. A stop request has the effect of cancelling async_open().
    template <class Address, class Serve, detail::stop_token Stop>
    [[nodiscard]] static responder open(session const& on, Address&& address, Serve serve,
                          responder_options options, Stop stop)
    {
        return async_open(on, std::forward<Address>(address), std::move(serve), std::move(options),
                          detail::stopped_by(std::move(stop)));
    }

    std::uint64_t served() const noexcept;
    /// Replies that the peer did not accept, for example because the requester is gone.
    std::uint64_t undelivered() const noexcept;
    /// Why it takes no more requests; null before, also while it reconnects. After a stop or close
    /// by this side, the code is error::closed_locally.
    failure_ptr error() const;
    /// One notification with that cause, once it has ended and its last handler has returned.
    notifications<failure_ptr> ended() const;
    /// Graceful shutdown: takes no more requests, and completes when those in progress are settled,
    /// which happens after their replies are sent. See receiver::async_stop().
    template <detail::token Token = default_token>
    auto async_stop(any_duration timeout = default_timeout, Token&& token = {}) const
    {
        return detail::initiate<>(get_executor(), std::forward<Token>(token),
                                  [self = *this, timeout](detail::reply_ptr<> r) {
                                      self.start_stop(timeout, std::move(r));
                                  });
    }
    template <detail::token Token>
    auto async_stop(Token&& token) const
    {
        return async_stop(default_timeout, std::forward<Token>(token));
    }
    void stop(any_duration timeout = default_timeout) const;
    /// The same with the default timeout.
    template <detail::token Token = default_token>
    auto async_close(Token&& token = {}) const
    {
        return async_stop(default_timeout, std::forward<Token>(token));
    }
    /// Starts the same shutdown and returns at once.
    void close() const;
    executor get_executor() const;

private:
    static detail::request_handler as_handler(detail::request_handler h) { return h; }
    static detail::request_handler as_handler(detail::request_function f);
    template <detail::coroutine_server Serve>
    static detail::request_handler as_handler(Serve serve)
    {
        using held = std::conditional_t<detail::serves_by_coroutine<Serve>,
                                        detail::request_coroutine, detail::reply_coroutine>;
        return spawning(held{std::move(serve)});
    }
    static detail::request_handler spawning(detail::request_coroutine f);
    static detail::request_handler spawning(detail::reply_coroutine f);
    static responder open_coroutine(session const& on, std::string const& address,
                                    detail::request_handler h, responder_options options);
    static void start_open(session const& on, std::string address, detail::request_handler h,
                           responder_options options, bool spawns, detail::reply_ptr<responder> r);
    void start_stop(milliseconds timeout, detail::reply_ptr<> r) const;

    std::shared_ptr<detail::responder_core> core_;
};

}  // namespace sluice::client
