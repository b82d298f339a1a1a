// The sending end of a link.
#pragma once

#include <sluice/client/body_stream.hpp>
#include <sluice/client/counters.hpp>
#include <sluice/client/detail/reply.hpp>
#include <sluice/client/encoded_message.hpp>
#include <sluice/client/notifications.hpp>
#include <sluice/client/options.hpp>
#include <sluice/client/outcome.hpp>
#include <sluice/client/remote.hpp>
#include <sluice/codec/message.hpp>
#include <sluice/export.hpp>
#include <sluice/result.hpp>

#include <string_view>

namespace sluice::client {

namespace detail {
class reply_route;
class transaction_controller;
class transaction_core;
}  // namespace detail

namespace detail {
/// An encoded message, or the reason why it cannot be sent.
struct prepared_message {
    bytes octets{};
    failure_ptr refusal{};
    bool is_request_or_reply = false;  ///< exempt from the default of sender_options::durable
    message_tail tail{};
};
}  // namespace detail

/// A handle on a sender; copies refer to the same one. Thread-safe: sends of one thread go out in
/// their order, and many threads' sends share a wake-up. Once the last handle is gone and its sends
/// have their outcomes, the link is detached.
///
/// @pre of all members but valid(): valid(). One that is default-constructed is not.
///
/// **async_send / send** wait while there is no credit (until send_options::total_timeout, if set),
/// then for the outcome (with send_options::timeout). They fail unless the peer accepts the
/// message, or sender_options::require_accepted is off.
///
/// The body of a `message` is copied, unless the message is moved in, has no footer, and its body
/// is one data section, binary or string. See also with_shared_data() and delivery::for_next_hop().
///
/// Errors after which the peer does not have the message:
///  - error::rejected, error::released, error::modified: its outcome, which a handler also gets
///  - error::message_size_exceeded, error::queue_full (sender_options::outstanding_max),
///    error::invalid_argument (a message or send_options that the standard forbids; an
///    encoded_message is not checked), error::out_of_resources
///  - error::timed_out, error::operation_aborted (cancelled): before its last frame was written. It
///    is withdrawn, or aborted on the wire.
///  - error::link_detached_by_peer and the like: the link ended, with the cause in error()
///
/// After error::outcome_unknown the peer may have it: the call was cancelled or ran out of time, or
/// the link ended, once its last frame was written; or the peer settled it without an outcome.
class SLUICE_EXPORT sender {
public:
    sender() noexcept = default;
    bool valid() const noexcept { return core_ != nullptr; }
    explicit operator bool() const noexcept { return valid(); }

    template <detail::token Token = default_token>
    auto async_send(encoded_message m, send_options options, Token&& token = {}) const
    {
        return initiate_send(encode(std::move(m)), std::move(options), false,
                             std::forward<Token>(token));
    }
    template <detail::token Token = default_token>
    auto async_send(encoded_message m, Token&& token = {}) const
    {
        return initiate_send(encode(std::move(m)), send_options{}, false,
                             std::forward<Token>(token));
    }
    template <detail::token Token = default_token>
    auto async_send(message&& m, send_options options, Token&& token = {}) const
    {
        return initiate_send(encode(std::move(m)), std::move(options), false,
                             std::forward<Token>(token));
    }
    template <detail::token Token = default_token>
    auto async_send(message&& m, Token&& token = {}) const
    {
        return initiate_send(encode(std::move(m)), send_options{}, false,
                             std::forward<Token>(token));
    }
    template <detail::token Token = default_token>
    auto async_send(message const& m, send_options options, Token&& token = {}) const
    {
        return initiate_send(encode(m), std::move(options), false, std::forward<Token>(token));
    }
    template <detail::token Token = default_token>
    auto async_send(message const& m, Token&& token = {}) const
    {
        return initiate_send(encode(m), send_options{}, false, std::forward<Token>(token));
    }
    template <detail::token Token = default_token>
    auto async_send(std::string_view text, send_options options, Token&& token = {}) const
    {
        return initiate_send(encode(text), std::move(options), false, std::forward<Token>(token));
    }
    template <detail::token Token = default_token>
    auto async_send(std::string_view text, Token&& token = {}) const
    {
        return initiate_send(encode(text), send_options{}, false, std::forward<Token>(token));
    }

    /// Blocking. @throws boost::system::system_error
    outcome send(encoded_message m, send_options options = {}) const;
    outcome send(message&& m, send_options options = {}) const;
    outcome send(message const& m, send_options options = {}) const;
    /// Sends a message whose body is a string.
    outcome send(std::string_view text, send_options options = {}) const;
    /// Blocking. A stop request has the effect of cancelling async_send().
    /// @param m a message, an encoded_message, a string or a struct
    template <class Message = message, detail::stop_token Stop>
    outcome send(Message&& m, send_options options, Stop stop) const
    {
        return async_send(std::forward<Message>(m), std::move(options),
                          detail::stopped_by(std::move(stop)));
    }
    template <class Message = message, detail::stop_token Stop>
    outcome send(Message&& m, Stop stop) const
    {
        return send(std::forward<Message>(m), send_options{}, std::move(stop));
    }

    /// As async_send, but completes with error::no_credit instead of waiting for credit or for a
    /// closed session window. Whether there is some is known on the I/O thread only, so this is
    /// asynchronous too.
    template <detail::token Token = default_token>
    auto async_try_send(encoded_message m, send_options options, Token&& token = {}) const
    {
        return initiate_send(encode(std::move(m)), std::move(options), true,
                             std::forward<Token>(token));
    }
    template <detail::token Token = default_token>
    auto async_try_send(message&& m, send_options options, Token&& token = {}) const
    {
        return initiate_send(encode(std::move(m)), std::move(options), true,
                             std::forward<Token>(token));
    }
    template <detail::token Token = default_token>
    auto async_try_send(message const& m, send_options options, Token&& token = {}) const
    {
        return initiate_send(encode(m), std::move(options), true, std::forward<Token>(token));
    }
    template <detail::token Token = default_token>
    auto async_try_send(std::string_view text, send_options options, Token&& token = {}) const
    {
        return initiate_send(encode(text), std::move(options), true, std::forward<Token>(token));
    }
    /// With the default options. @param m a message, an encoded_message or a string
    template <class Message = message, detail::token Token>
    auto async_try_send(Message&& m, Token&& token) const
    {
        return async_try_send(std::forward<Message>(m), send_options{}, std::forward<Token>(token));
    }
    template <class Message = message>
    auto async_try_send(Message&& m) const
    {
        return async_try_send(std::forward<Message>(m), send_options{});
    }
    /// Blocking. @throws boost::system::system_error with error::no_credit, or as send().
    outcome try_send(encoded_message m, send_options options = {}) const;
    outcome try_send(message&& m, send_options options = {}) const;
    outcome try_send(message const& m, send_options options = {}) const;
    outcome try_send(std::string_view text, send_options options = {}) const;

    /// The same calls for a struct, or another type that has a codec. They need
    /// <sluice/client/structs.hpp>. If the codec throws, so does the call, even an asynchronous
    /// one.
    template <detail::typed_body Body, detail::token Token = default_token>
    auto async_send(Body const& body, send_options options, Token&& token = {}) const
    {
        return async_send(detail::encode_body(body), std::move(options),
                          std::forward<Token>(token));
    }
    template <detail::typed_body Body, detail::token Token = default_token>
    auto async_send(Body const& body, Token&& token = {}) const
    {
        return async_send(detail::encode_body(body), std::forward<Token>(token));
    }
    template <detail::typed_body Body, detail::token Token = default_token>
    auto async_try_send(Body const& body, send_options options, Token&& token = {}) const
    {
        return async_try_send(detail::encode_body(body), std::move(options),
                              std::forward<Token>(token));
    }
    template <detail::typed_body Body>
    outcome send(Body const& body, send_options options = {}) const
    {
        return send(detail::encode_body(body), std::move(options));
    }
    template <detail::typed_body Body>
    outcome try_send(Body const& body, send_options options = {}) const
    {
        return try_send(detail::encode_body(body), std::move(options));
    }

    /// Backpressure for asynchronous sends: completes once the sends without an outcome are below
    /// sender_options::outstanding_max and outstanding_bytes_max. It reserves nothing. Errors:
    /// error::timed_out, error::operation_aborted, the link's end.
    template <detail::token Token = default_token>
    auto async_wait_for_room(any_duration timeout, Token&& token = {}) const
    {
        return detail::initiate<>(get_executor(), std::forward<Token>(token),
                                  [self = *this, timeout](auto r) {
                                      self.start_wait_for_room(timeout, std::move(r));
                                  });
    }
    template <detail::token Token = default_token>
    auto async_wait_for_room(Token&& token = {}) const
    {
        return async_wait_for_room(no_timeout, std::forward<Token>(token));
    }
    void wait_for_room(any_duration timeout = no_timeout) const;

    /// Begins a message that is written in parts. Its frames go out as the parts come, while there
    /// is credit.
    /// @param buffer_max octets held between writer and connection; taken as 1 KiB to 1 GiB
    /// @throws boost::system::system_error if the link is gone
    body_stream stream(send_options options = {},
                       std::size_t buffer_max = std::size_t{256} * 1024) const;

    /// Detaches for good: deliveries that have begun are finished, others end with
    /// error::closed_locally. Completes with the peer's detach. On the deadline or when cancelled
    /// it is detached at once, without waiting. Harmless after the end.
    template <detail::token Token = default_token>
    auto async_close(Token&& token = {}) const
    {
        return detail::initiate<>(
            get_executor(), std::forward<Token>(token),
            [self = *this](auto r) { self.start_close({}, std::move(r)); });
    }
    void close() const;
    /// The same, telling the peer why.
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

    std::string const& name() const noexcept;
    /// The target's address: for a dynamic one as the peer named it. Empty before the attach.
    std::string address() const;
    /// The peer's termini, properties and capabilities. Empty before the attach.
    remote_attach remote() const;
    /// Credit not used by sends under way, as of a moment ago.
    std::uint32_t credit() const noexcept;
    /// Sends without an outcome, as of a moment ago.
    std::size_t outstanding() const noexcept;
    /// The encoded size of those sends.
    std::size_t outstanding_bytes() const noexcept;
    /// What has come of its sends so far; after the end, the last values.
    sender_counters counters() const noexcept;
    /// What comes of each send from now on, whoever called. 32 are kept.
    notifications<send_result> outcomes() const;
    /// That the peer, an error or this side has detached it, and whether it comes back. 64 are
    /// kept.
    notifications<detach_notice> detached() const;
    /// Why it ended; null while it is open.
    failure_ptr error() const;
    executor const& get_executor() const noexcept;

private:
    friend class session;
    friend class send_pipeline;
    friend class detail::requester_core;
    friend class detail::reply_route;
    friend class link_request;
    friend class detail::sender_core;
    friend class detail::transaction_controller;
    friend class detail::transaction_core;
    explicit sender(std::shared_ptr<detail::sender_core> core) noexcept : core_{std::move(core)} {}
    static detail::prepared_message encode(encoded_message&& m) noexcept
    {
        return {.octets = std::move(m.octets), .tail = {m.shared, std::move(m.owner)}};
    }
    static detail::prepared_message encode(message&& m);
    static detail::prepared_message encode(message const& m);
    static detail::prepared_message encode(std::string_view text);
    template <class Token>
    auto initiate_send(detail::prepared_message&& m, send_options&& options, bool only_with_credit,
                       Token&& token) const
    {
        using plain = std::decay_t<Token>;
        if constexpr (detail::is_callback<plain, outcome>) {  // It starts now, so nothing is kept.
            start_send(std::move(m), options, only_with_credit,
                       detail::handler_reply<plain, outcome>::make(
                           plain(std::forward<Token>(token)), get_executor()));
        } else {
            return detail::initiate<outcome>(
                get_executor(), std::forward<Token>(token),
                [self = *this, m = std::move(m), options = std::move(options),
                 only_with_credit](auto r) mutable {
                    self.start_send(std::move(m), options, only_with_credit, std::move(r));
                });
        }
    }
    outcome send_and_wait(detail::prepared_message m, send_options const& options,
                          bool only_with_credit) const;
    void start_wait_for_room(milliseconds timeout, detail::reply_ptr<> r) const;
    void start_send(detail::prepared_message&& m, send_options const& options,
                    bool only_with_credit, detail::reply_ptr<outcome> r) const;
    void start_close(amqp_error why, detail::reply_ptr<> r) const;

    std::shared_ptr<detail::sender_core> core_;
};

}  // namespace sluice::client
