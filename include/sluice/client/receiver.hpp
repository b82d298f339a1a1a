// The receiving end of a link.
#pragma once

#include <sluice/client/counters.hpp>
#include <sluice/client/delivery.hpp>
#include <sluice/client/detail/handler.hpp>
#include <sluice/client/detail/reply.hpp>
#include <sluice/client/detail/until_empty.hpp>
#include <sluice/client/notifications.hpp>
#include <sluice/client/options.hpp>
#include <sluice/client/remote.hpp>
#include <sluice/export.hpp>

#include <functional>

namespace sluice::client {

/// A handle on a receiver; copies refer to the same one. Thread-safe. Once the last handle is gone,
/// prefetched messages return as with stop(), and the link detaches when yours are settled.
///
/// Credit: with `credit_window` (the default), deliveries held by you and deliveries on their way
/// are kept at that number together. With `credit_window = 0` you grant by hand. A delivery counts
/// as held until it is answered.
///
/// @pre of all members but valid(): valid(). One that is default-constructed is not.
class SLUICE_EXPORT receiver {
public:
    receiver() noexcept = default;
    bool valid() const noexcept { return core_ != nullptr; }
    explicit operator bool() const noexcept { return valid(); }
    /// Handles on the same link are equal.
    friend bool operator==(receiver const&, receiver const&) = default;

    /// Completes with the next delivery. Waits as long as it takes, or `timeout`, then
    /// error::timed_out. Also: the link's end (what came before it can still be received),
    /// error::operation_aborted (cancelled: no delivery is lost), error::invalid_state while a
    /// handler is set.
    ///
    /// A Service Bus receiver without a prefetch asks the service for a message, and allows it an
    /// answer time of 0.25 to 1 s, even if `timeout` is shorter: docs/guides/azure-service-bus.md.
    template <detail::token Token = default_token>
    auto async_receive(any_duration timeout, Token&& token = {}) const
    {
        return detail::initiate<delivery>(get_executor(), std::forward<Token>(token),
                                          [self = *this, timeout](auto r) {
                                              self.start_receive(timeout, std::move(r));
                                          });
    }
    template <detail::token Token = default_token>
    auto async_receive(Token&& token = {}) const
    {
        return async_receive(no_timeout, std::forward<Token>(token));
    }
    /// Blocking. @throws boost::system::system_error
    delivery receive(any_duration timeout = no_timeout) const;
    /// Blocking. A stop request has the effect of cancelling async_receive().
    template <detail::stop_token Stop>
    delivery receive(any_duration timeout, Stop stop) const
    {
        return async_receive(timeout, detail::stopped_by(std::move(stop)));
    }
    template <detail::stop_token Stop>
    delivery receive(Stop stop) const
    {
        return receive(no_timeout, std::move(stop));
    }
    /// The next delivery if one has arrived, else an invalid one. On Service Bus, it can block for
    /// the answer time; see async_receive().
    delivery try_receive() const;

    /// Completes with the next delivery, or with an invalid one once the peer has confirmed that it
    /// has no message for this receiver. To empty a queue:
    ///
    ///     while (auto const d = from.receive_unless_empty()) d.accept();
    ///
    /// The confirmation takes up to three round trips, or a second on some brokers. Without
    /// it, as in an outage, the call fails with error::timed_out after `timeout`, or once a
    /// connected peer has left a drain unanswered for the link's timeout. Other errors and
    /// cancellation: as async_receive(). It turns on a prefetch that drain() has turned off. With
    /// manual credit, it requests one message if no credit is left.
    template <detail::token Token = default_token>
    auto async_receive_unless_empty(any_duration timeout, Token&& token = {}) const
    {
        return detail::initiate<delivery>(get_executor(), std::forward<Token>(token),
                                          [self = *this, timeout](auto r) {
                                              self.start_unless_empty(timeout, std::move(r));
                                          });
    }
    template <detail::token Token = default_token>
    auto async_receive_unless_empty(Token&& token = {}) const
    {
        return async_receive_unless_empty(default_timeout, std::forward<Token>(token));
    }
    /// Blocking. @throws boost::system::system_error
    delivery receive_unless_empty(any_duration timeout = default_timeout) const;
    /// An input range that calls receive_unless_empty() for each element, and throws its errors:
    ///
    ///     for (auto d : from.until_empty()) d.accept();
    ///
    /// It holds a handle on this receiver. A delivery that you drop unsettled comes again.
    [[nodiscard]] detail::until_empty_range<receiver> until_empty(
        any_duration timeout = default_timeout) const
    {
        return {*this, timeout};
    }

    /// Waits for one delivery as async_receive() does, and adds those that have already arrived, up
    /// to `count_max` in all. A `count_max` of 0 is error::invalid_argument. On Service Bus, a
    /// batch that is not full can wait for the answer time.
    template <detail::token Token = default_token>
    auto async_receive_batch(std::size_t count_max, any_duration timeout = no_timeout,
                             Token&& token = {}) const
    {
        return detail::initiate<std::vector<delivery>>(
            get_executor(), std::forward<Token>(token),
            [self = *this, count_max, timeout](auto r) {
                self.start_batch(count_max, timeout, std::move(r));
            });
    }
    template <detail::token Token>
    auto async_receive_batch(std::size_t count_max, Token&& token) const
    {
        return async_receive_batch(count_max, no_timeout, std::forward<Token>(token));
    }
    std::vector<delivery> receive_batch(std::size_t count_max,
                                        any_duration timeout = no_timeout) const;
    template <detail::stop_token Stop>
    std::vector<delivery> receive_batch(std::size_t count_max, any_duration timeout,
                                        Stop stop) const
    {
        return async_receive_batch(count_max, timeout, detail::stopped_by(std::move(stop)));
    }

    /// From now on `handler` gets each delivery, one after the other, on the session's executor. An
    /// empty handler ends that. It may be move-only. For a coroutine, use connection::consume().
    ///
    /// A handler may call anything from within: set another handler, close anything, drop the last
    /// handle. What it throws goes to container_options::on_exception; the delivery, unless
    /// settled, is handed out again after a pause (receiver_options::failure_backoff_max).
    /// A delivery that it drops without an outcome is released after a backoff.
    void on_message(detail::unique_handler<void(delivery)> handler) const&;
    /// On a temporary that is the only handle, the link stays open until its session or connection
    /// is closed.
    void on_message(detail::unique_handler<void(delivery)> handler) const&&;

    /// Manual credit: lets the peer send `more` further messages, and turns the automatic window
    /// off. It returns at once. Any credit or window above 2^31 - 1 is lowered to that value.
    void add_credit(std::uint32_t more) const;
    /// The peer may send exactly `credit` from here on. 0 while a drain waits takes the drain back:
    /// it ends with error::operation_aborted, and what is granted next is granted at once.
    void set_credit(std::uint32_t credit) const;
    /// Automatic again, or with another size.
    void set_credit_window(std::uint32_t window) const;
    /// Asks for a flow on this link; with `echo`, for one of the peer's in answer. [2.7.4]
    void request_flow(bool echo = false) const;

    /// Asks the peer to use its credit up or give it back; completes when no delivery can come any
    /// more. Turns the automatic window off; a further drain fetches up to that window again.
    /// Credit that you grant meanwhile is granted when it is over.
    /// Errors: the link's end, error::timed_out, error::operation_aborted, and
    /// error::invalid_state on an old RabbitMQ 3; the link stays as it is. Credit that you took
    /// back counts again unless the peer has confirmed that: some answer no drain without credit.
    template <detail::token Token = default_token>
    auto async_drain(Token&& token = {}) const
    {
        return detail::initiate<>(
            get_executor(), std::forward<Token>(token),
            [self = *this](auto r) { self.start_drain(std::move(r)); });
    }
    void drain() const;

    /// Graceful shutdown: stops delivering, releases prefetched messages, waits until the
    /// deliveries that you hold are settled, detaches, and waits for a running handler. A durable
    /// subscription is kept. On Artemis, where a release can delete a message, the prefetched
    /// messages return only with the detach.
    /// Prefetched messages that were sent presettled are dropped. Pending and later receives fail
    /// with error::closed_locally. After `timeout`, or when cancelled, it detaches at once and
    /// fails.
    ///
    /// It does not wait for a handler that has settled its delivery and has then been blocked in a
    /// Sluice call for 0.5 s. Call connection::close() before you destroy the objects that such a
    /// handler uses.
    template <detail::token Token = default_token>
    auto async_stop(any_duration timeout = default_timeout, Token&& token = {}) const
    {
        return detail::initiate<>(get_executor(), std::forward<Token>(token),
                                  [self = *this, timeout](auto r) {
                                      self.start_stop(timeout, std::move(r));
                                  });
    }
    template <detail::token Token>
    auto async_stop(Token&& token) const
    {
        return async_stop(default_timeout, std::forward<Token>(token));
    }
    void stop(any_duration timeout = default_timeout) const;

    /// Closes the link. A durable subscription is kept. No handler starts, and a running one may
    /// finish (docs/guides/shutdown.md). Prefetched messages are released, and other unsettled
    /// deliveries become stale. Otherwise as sender::async_close().
    template <detail::token Token = default_token>
    auto async_close(Token&& token = {}) const
    {
        return detail::initiate<>(
            get_executor(), std::forward<Token>(token),
            [self = *this](auto r) { self.start_close({}, std::move(r)); });
    }
    void close() const;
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

    /// Closes the link as async_close() does, and deletes its durable subscription with the
    /// messages in it. Succeeds only if the broker confirms that. Errors: the broker's refusal;
    /// error::precondition_failed if the receiver was not opened as a durable subscription, or the
    /// broker keeps that, for example for another receiver;
    /// error::timed_out, error::operation_aborted, and the link's end, or error::link_not_attached
    /// if it is closed or disconnected. To try again, open another receiver of the subscription.
    template <detail::token Token = default_token>
    auto async_unsubscribe(Token&& token = {}) const
    {
        return detail::initiate<>(
            get_executor(), std::forward<Token>(token),
            [self = *this](auto r) { self.start_unsubscribe(std::move(r)); });
    }
    void unsubscribe() const;

    std::string const& name() const noexcept;
    /// The source's address: for a dynamic one as the peer named it. Empty before the attach.
    std::string address() const;
    /// The peer's termini, properties and capabilities. Empty before the attach.
    remote_attach remote() const;
    /// Credit that the peer has, as of a moment ago.
    std::uint32_t credit() const noexcept;
    /// What has come so far, and was answered; after the end, the last values.
    receiver_counters counters() const noexcept;
    /// How often it attached to a log again without a known position, so that it may have missed
    /// messages. Each time is also logged as a warning.
    std::uint64_t possible_gaps() const noexcept;
    /// That the peer, an error or this side has detached it, and whether it comes back. 64 are
    /// kept.
    notifications<detach_notice> detached() const;
    /// The properties of the peer's latest flow that had any, such as `rabbitmq:active` for a
    /// single active consumer. Empty before the first one, and again after a loss of the link.
    value_map link_state() const;
    /// Reports each later change of link_state(). The latest 16 are kept.
    notifications<link_state_change> link_state_changes() const;
    /// Why it ended; null while it is open.
    failure_ptr error() const;
    executor const& get_executor() const noexcept;

private:
    friend class session;
    friend class responder;
    friend class link_request;
    friend class detail::receiver_core;
    friend class detail::requester_core;
    friend class detail::consumer_core;
    explicit receiver(std::shared_ptr<detail::receiver_core> core) noexcept : core_{std::move(core)}
    {
    }
    void start_receive(milliseconds timeout, detail::reply_ptr<delivery> r) const;
    void start_unless_empty(milliseconds timeout, detail::reply_ptr<delivery> r) const;
    void start_batch(std::size_t count_max, milliseconds timeout,
                     detail::reply_ptr<std::vector<delivery>> r) const;
    void start_stop(milliseconds timeout, detail::reply_ptr<> r) const;
    void start_drain(detail::reply_ptr<> r) const;
    void start_close(amqp_error why, detail::reply_ptr<> r) const;
    void start_unsubscribe(detail::reply_ptr<> r) const;

    std::shared_ptr<detail::receiver_core> core_;
};

}  // namespace sluice::client
