// A receiver with a pool of workers, retries and graceful shutdown.
#pragma once

#include <sluice/client/session.hpp>
#include <sluice/export.hpp>

#include <boost/asio/awaitable.hpp>

#include <functional>
#include <type_traits>
#include <variant>

namespace sluice::client {

struct consumer_options {
    /// The most handlers that run at once. With 1, messages are handled in order.
    std::size_t concurrency = 1;
    /// How long a handler that throws is tried again before the message is returned to the broker.
    milliseconds retry_for{30'000};
    /// The pause between those tries starts at 50 ms and doubles up to this.
    milliseconds backoff_max{5'000};
    /// Rejects a message after so many failed tries, its earlier deliveries included. 0: no limit.
    std::uint32_t attempts_max = 0;
    /// Gives a message that has expired back to the broker, without calling the handler.
    bool skip_expired = false;
    /// false: `receiver.credit_window` is the prefetch.
    bool adaptive_prefetch = true;
    receiver_options receiver{};
};

namespace detail {

using consumer_function = std::function<void(delivery const&)>;
using consumer_coroutine = std::function<boost::asio::awaitable<void>(delivery const&)>;
using consumer_handler = std::variant<consumer_function, consumer_coroutine>;

template <class Handler>
consumer_handler as_consumer_handler(Handler handler)
{
    using result = std::invoke_result_t<Handler&, delivery const&>;
    if constexpr (std::is_same_v<result, boost::asio::awaitable<void>>) {
        return consumer_coroutine{std::move(handler)};
    } else {
        static_assert(std::is_void_v<result>, "a handler returns void or asio::awaitable<void>");
        return consumer_function{std::move(handler)};
    }
}

}  // namespace detail

/// Runs a handler for each message of one address, on a session of its own. Made by
/// connection::consume(). A handle; copies refer to the same one. Thread-safe. Destroying the last
/// handle starts stop() and does not wait. See docs/guides/service.md.
///
/// @pre of all members but valid(): valid(). One that is default-constructed is not.
class SLUICE_EXPORT consumer {
public:
    consumer() noexcept = default;
    bool valid() const noexcept { return core_ != nullptr; }
    explicit operator bool() const noexcept { return valid(); }

    /// Graceful shutdown: starts no more handlers, waits for those that are running, and returns
    /// the other messages to the broker. After `timeout`, or when cancelled, it detaches at once
    /// and fails. A handler may call it.
    template <detail::token Token = default_token>
    auto async_stop(milliseconds timeout, Token&& token = {}) const
    {
        return detail::initiate<>(get_executor(), std::forward<Token>(token),
                                  [self = *this, timeout](detail::reply_ptr<> r) {
                                      self.start_stop(timeout, std::move(r));
                                  });
    }
    void stop(milliseconds timeout = default_timeout) const;

    /// One notification with the cause, once it has ended and its last handler has returned.
    notifications<failure_ptr> ended() const;
    /// Blocks until then.
    /// @throws boost::system::system_error with the cause, unless this side has stopped or closed
    /// it
    void wait() const;
    /// Why it ended; null before.
    failure_ptr error() const;
    receiver_counters counters() const noexcept;
    /// Where coroutine handlers run.
    executor const& get_executor() const noexcept;

private:
    friend class detail::consumer_core;
    explicit consumer(std::shared_ptr<detail::consumer_core> core) noexcept : core_{std::move(core)}
    {
    }
    void start_stop(milliseconds timeout, detail::reply_ptr<> r) const;

    std::shared_ptr<detail::consumer_core> core_;
};

}  // namespace sluice::client
