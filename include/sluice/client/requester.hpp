// Requests and their replies over two links: whom to answer, which reply is whose, and until when.
#pragma once

#include <sluice/client/session.hpp>
#include <sluice/export.hpp>

namespace sluice::client {

namespace detail {
class requester_core;
}

struct requester_options {
    sender_options sender{};
    /// Where replies come from. Without `reply_to` its source is dynamic: the peer gives it an
    /// address that nobody else has.
    receiver_options receiver{};
    /// An address of your own for replies; nobody else may receive from it. If
    /// `receiver.source.address` is also set, this is the reply link's target instead. The nodes
    /// `$cbs`, `ENTITY/$management` and RabbitMQ's `/management` need neither.
    std::string reply_to{};
    milliseconds timeout{0};  ///< of each request, from the call to the reply; 0: the session's
    std::size_t waiting_max = 10'000;  ///< requests without a reply; one more is error::queue_full
    /// For a server that sets no correlation-id: such a reply completes a request if every other
    /// request has had its reply. A reply that arrives twice can then complete the wrong request.
    bool match_uncorrelated = false;
};

/// What a requester has done so far.
struct requester_counters {
    std::uint64_t requests = 0;
    std::uint64_t replies = 0;    ///< that somebody waited for
    std::uint64_t late = 0;       ///< replies to requests that were given up
    std::uint64_t unrelated = 0;  ///< what came without a correlation-id of ours
    std::uint64_t waiting = 0;    ///< requests without a reply, now
};

/// Sends requests to one address and finds each reply by its correlation-id. A handle; copies refer
/// to the same one. Thread-safe. Once the last handle is gone, requests without a reply end with
/// error::operation_aborted and the links are detached.
///
///     auto const service = connection.open_requester("prices");
///     message const reply = service.request("tea");
///
/// On a connection that recovers, the peer gives a new reply address: requests that it has not
/// taken by then use it, replies to others are lost, and these end at their deadlines.
///
/// @pre of all members but valid(): valid(). One that is default-constructed is not.
class SLUICE_EXPORT requester {
public:
    requester() noexcept = default;
    bool valid() const noexcept { return core_ != nullptr; }
    explicit operator bool() const noexcept { return valid(); }

    /// Attaches both links. Errors: those of session::async_open_sender(). Cancelling detaches what
    /// was attached.
    template <detail::token Token = default_token>
    static auto async_open(session const& on, std::string address, requester_options options = {},
                           Token&& token = {})
    {
        return detail::initiate<requester>(on.get_executor(), std::forward<Token>(token),
                                           [on, a = std::move(address), o = std::move(options)](
                                               detail::reply_ptr<requester> r) mutable {
                                               start_open(on, std::move(a), std::move(o),
                                                          std::move(r));
                                           });
    }
    /// Blocking. @throws boost::system::system_error
    static requester open(session const& on, std::string address, requester_options options = {});
    /// The same for queue_address() and topic_address().
    template <detail::token Token = default_token>
    static auto async_open(session const& on, typed_address address,
                           requester_options options = {}, Token&& token = {})
    {
        address.apply_to(options.sender.target);
        return async_open(on, std::move(address.name), std::move(options),
                          std::forward<Token>(token));
    }
    template <class Address, detail::token_in_place_of<requester_options> Token>
    static auto async_open(session const& on, Address&& address, Token&& token)
    {
        return async_open(on, std::forward<Address>(address), requester_options{},
                          std::forward<Token>(token));
    }
    static requester open(session const& on, typed_address address, requester_options options = {})
    {
        address.apply_to(options.sender.target);
        return open(on, std::move(address.name), std::move(options));
    }
    /// Blocking. A stop request has the effect of cancelling async_open().
    template <class Address, detail::stop_token Stop>
    static requester open(session const& on, Address&& address, requester_options options,
                          Stop stop)
    {
        return async_open(on, std::forward<Address>(address), std::move(options),
                          detail::stopped_by(std::move(stop)));
    }

    /// Sends `m` and completes with the message that answers it. Sets its reply-to. A missing
    /// message-id is generated, and a missing correlation-id is set to the message-id. The reply's
    /// correlation-id must be one of the two. Both must be unique among pending requests:
    /// error::invalid_argument.
    ///
    /// Errors: error::timed_out and error::operation_aborted (cancelled): the request may be
    /// processed all the same, and its reply is dropped and counted; error::rejected, released,
    /// modified (the peer did not take it); error::queue_full (waiting_max); the links' end.
    /// @param timeout 0: requester_options::timeout
    template <detail::token Token = default_token>
    auto async_request(message m, any_duration timeout, Token&& token = {}) const
    {
        return detail::initiate<message>(
            get_executor(), std::forward<Token>(token),
            [self = *this, m = std::move(m), timeout](detail::reply_ptr<message> r) mutable {
                self.start_request(std::move(m), timeout, std::move(r));
            });
    }
    template <detail::token Token = default_token>
    auto async_request(message m, Token&& token = {}) const
    {
        return async_request(std::move(m), milliseconds{0}, std::forward<Token>(token));
    }
    /// Blocking; may be called from handlers of the same session.
    /// @throws boost::system::system_error
    message request(message m, any_duration timeout = milliseconds{0}) const;
    /// Blocking. A stop request has the effect of cancelling async_request().
    template <detail::stop_token Stop>
    message request(message m, any_duration timeout, Stop stop) const
    {
        return async_request(std::move(m), timeout, detail::stopped_by(std::move(stop)));
    }
    template <detail::stop_token Stop>
    message request(message m, Stop stop) const
    {
        return request(std::move(m), milliseconds{0}, std::move(stop));
    }
    /// The same calls for a message whose body is a string.
    template <detail::string_like Text, class... Rest>
    auto async_request(Text const& body, Rest&&... rest) const
    {
        return async_request(message{std::string_view{body}}, std::forward<Rest>(rest)...);
    }
    template <detail::string_like Text, class... Rest>
    message request(Text const& body, Rest&&... rest) const
    {
        return request(message{std::string_view{body}}, std::forward<Rest>(rest)...);
    }

    /// The same calls for a struct, for another type that has a codec, or for the result of
    /// as_map(). They need <sluice/client/structs.hpp>. Read the reply with message::as().
    template <sluice::detail::needs_codec Body, class... Rest>
    auto async_request(Body const& body, Rest&&... rest) const
    {
        return async_request(sluice::detail::body_codec<Body>::to_message(body),
                             std::forward<Rest>(rest)...);
    }
    template <sluice::detail::needs_codec Body, class... Rest>
    message request(Body const& body, Rest&&... rest) const
    {
        return request(sluice::detail::body_codec<Body>::to_message(body),
                       std::forward<Rest>(rest)...);
    }

    /// The address that replies are sent to, as of now.
    std::string reply_address() const;
    requester_counters counters() const noexcept;
    /// Ends what waits with error::closed_locally and detaches both links.
    void close() const;
    /// The same, completing when both links are detached or their timeout passes. It cannot be
    /// cancelled.
    template <detail::token Token = default_token>
    auto async_close(Token&& token = {}) const
    {
        return detail::initiate<>(
            get_executor(), std::forward<Token>(token),
            [self = *this](detail::reply_ptr<> r) { self.start_close(std::move(r)); });
    }

    executor get_executor() const;

private:
    friend class detail::requester_core;
    explicit requester(std::shared_ptr<detail::requester_core> core) noexcept
        : core_{std::move(core)}
    {
    }
    static void start_open(session const& on, std::string address, requester_options options,
                           detail::reply_ptr<requester> r);
    void start_close(detail::reply_ptr<> r) const;
    void start_request(message m, milliseconds timeout, detail::reply_ptr<message> r) const;

    std::shared_ptr<detail::requester_core> core_;
};

}  // namespace sluice::client
