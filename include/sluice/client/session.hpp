// A session: links that share one flow window and one executor.
#pragma once

#include <sluice/client/counters.hpp>
#include <sluice/client/receiver.hpp>
#include <sluice/client/sender.hpp>
#include <sluice/client/transaction.hpp>
#include <sluice/export.hpp>

namespace sluice::client {

namespace detail {
class requester_core;
}

/// A handle on a session; copies refer to the same one. Thread-safe. Once the last handle on it and
/// on its links is gone, it is ended.
///
/// @pre of all members but valid(): valid(). One that is default-constructed is not.
///
/// Opening a link: on the deadline (its option `timeout`) or when cancelled, the link is detached
/// and the call completes with error::timed_out or error::operation_aborted at once; a late answer
/// is dropped. On failure the handle that comes with the error tells the cause: error().
class SLUICE_EXPORT session {
public:
    session() noexcept = default;
    bool valid() const noexcept { return core_ != nullptr; }
    explicit operator bool() const noexcept { return valid(); }

    /// Attaches a link that sends to `address`. Errors: error::link_refused and the like with the
    /// peer's condition, error::link_name_in_use, error::handle_max_exceeded,
    /// error::invalid_argument (options that cannot be sent, by name), the session's end.
    template <detail::token Token = default_token>
    auto async_open_sender(std::string address, sender_options options, Token&& token = {}) const
    {
        options.target.address = std::move(address);
        return detail::initiate<sender>(
            get_executor(), std::forward<Token>(token),
            [self = *this, o = std::move(options)](auto r) mutable {
                self.start_sender(std::move(o), std::move(r));
            });
    }
    template <detail::token Token = default_token>
    auto async_open_sender(std::string address, Token&& token = {}) const
    {
        return async_open_sender(std::move(address), sender_options{}, std::forward<Token>(token));
    }
    sender open_sender(std::string address, sender_options options = {}) const;

    /// Attaches a link that receives from `address`.
    template <detail::token Token = default_token>
    auto async_open_receiver(std::string address, receiver_options options,
                             Token&& token = {}) const
    {
        options.source.address = std::move(address);
        return detail::initiate<receiver>(
            get_executor(), std::forward<Token>(token),
            [self = *this, o = std::move(options)](auto r) mutable {
                self.start_receiver(std::move(o), std::move(r));
            });
    }
    template <detail::token Token = default_token>
    auto async_open_receiver(std::string address, Token&& token = {}) const
    {
        return async_open_receiver(std::move(address), receiver_options{},
                                   std::forward<Token>(token));
    }
    receiver open_receiver(std::string address, receiver_options options = {}) const;

    /// The same for queue_address() and topic_address().
    template <detail::token Token = default_token>
    auto async_open_sender(typed_address address, sender_options options, Token&& token = {}) const
    {
        address.apply_to(options.target);
        return async_open_sender(std::move(address.name), std::move(options),
                                 std::forward<Token>(token));
    }
    template <detail::token Token = default_token>
    auto async_open_sender(typed_address address, Token&& token = {}) const
    {
        return async_open_sender(std::move(address), sender_options{}, std::forward<Token>(token));
    }
    sender open_sender(typed_address address, sender_options options = {}) const;
    template <detail::token Token = default_token>
    auto async_open_receiver(typed_address address, receiver_options options,
                             Token&& token = {}) const
    {
        address.apply_to(options.source);
        return async_open_receiver(std::move(address.name), std::move(options),
                                   std::forward<Token>(token));
    }
    template <detail::token Token = default_token>
    auto async_open_receiver(typed_address address, Token&& token = {}) const
    {
        return async_open_receiver(std::move(address), receiver_options{},
                                   std::forward<Token>(token));
    }
    receiver open_receiver(typed_address address, receiver_options options = {}) const;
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

    /// Declares a transaction, over a link to the peer's coordinator that is opened with the first.
    /// Errors: error::link_refused with the peer's condition where it has no transactions,
    /// error::rejected (no more of them, say), error::timed_out, error::operation_aborted, the
    /// session's end. Once the request is written, giving up yields error::outcome_unknown, and a
    /// transaction that the peer declares later is rolled back. [4.2, 4.3]
    template <detail::token Token = default_token>
    auto async_begin_transaction(Token&& token = {}) const
    {
        return detail::initiate<transaction>(get_executor(), std::forward<Token>(token),
                                             [self = *this](auto r) {
                                                 self.start_transaction(std::move(r));
                                             });
    }
    [[nodiscard]] transaction begin_transaction() const;
    /// Blocking. A stop request has the effect of cancelling async_begin_transaction().
    template <detail::stop_token Stop>
    [[nodiscard]] transaction begin_transaction(Stop stop) const
    {
        return async_begin_transaction(detail::stopped_by(std::move(stop)));
    }

    /// Has a flow of the session sent; with `echo`, the peer answers it with one. Returns at once.
    void request_flow(bool echo = false) const;

    /// Ends the session. No handler of its links starts any more, and running ones may finish first
    /// (docs/guides/shutdown.md). Deliveries that have begun are finished, and other calls fail
    /// with error::closed_locally. Completes with the peer's end, or without it on the deadline or
    /// when cancelled. Harmless after the end.
    template <detail::token Token = default_token>
    auto async_end(Token&& token = {}) const
    {
        return detail::initiate<>(
            get_executor(), std::forward<Token>(token),
            [self = *this](auto r) { self.start_end({}, std::move(r)); });
    }
    void end() const;
    template <detail::token Token = default_token>
    auto async_end(amqp_error why, Token&& token = {}) const
    {
        return detail::initiate<>(
            get_executor(), std::forward<Token>(token),
            [self = *this, why = std::move(why)](auto r) mutable {
                self.start_end(std::move(why), std::move(r));
            });
    }
    void end(amqp_error why) const;

    /// What it and its links have counted so far; after the end, the last values.
    session_counters counters() const noexcept;
    /// Writes to the container's log, for components built on the client. Lines with the same
    /// `topic` share a rate limit.
    void log(log_level level, std::string_view topic, std::string_view text) const noexcept;
    /// One notification with the cause when it ends, whichever side ends it.
    notifications<failure_ptr> ended() const;
    /// Why it ended; null while it is open.
    failure_ptr error() const;
    executor const& get_executor() const noexcept;

private:
    friend class connection;
    friend class session_request;
    friend class link_request;
    friend class detail::session_core;
    friend class detail::requester_core;
    friend class detail::consumer_core;
    friend class answers_together;
    friend class responder;
    explicit session(std::shared_ptr<detail::session_core> core) noexcept : core_{std::move(core)}
    {
    }
    /// @param replies of a requester: the receiver of its replies
    void start_sender(sender_options options, detail::reply_ptr<sender> r,
                      std::weak_ptr<detail::receiver_core> replies = {}) const;
    void start_receiver(receiver_options options, detail::reply_ptr<receiver> r) const;
    void start_end(amqp_error why, detail::reply_ptr<> r) const;
    void start_transaction(detail::reply_ptr<transaction> r) const;

    std::shared_ptr<detail::session_core> core_;
};

/// While it lives, what its thread says of the deliveries of that session's connection (accept,
/// release, …) goes out together: when it ends, or within a millisecond. For a thread of your own
/// that handles many messages one after the other; handlers have the like of it already. Lives and
/// ends on one thread; one within another one does no harm.
class SLUICE_EXPORT answers_together {
public:
    /// @pre of.valid()
    explicit answers_together(session const& of);
    answers_together(answers_together const&) = delete;
    answers_together& operator=(answers_together const&) = delete;
    ~answers_together();

private:
    struct scope;
    std::unique_ptr<scope> scope_;
};

}  // namespace sluice::client
