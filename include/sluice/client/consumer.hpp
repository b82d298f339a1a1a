// A receiver with a pool of workers, retries and graceful shutdown.
#pragma once

#include <sluice/client/detail/handler.hpp>
#include <sluice/client/session.hpp>
#include <sluice/export.hpp>

#include <boost/asio/awaitable.hpp>

#include <chrono>
#include <functional>
#include <optional>
#include <stop_token>
#include <string>
#include <type_traits>
#include <variant>

namespace sluice::client {

struct consumer_options {
    /// The most handlers that run at once. With 1, messages are handled in order until one has
    /// failed for `retry_for`. docs/guides/failures.md explains what happens to such a message.
    std::size_t concurrency = 1;
    /// How long a single worker waits for a failed message. A message that is unfinished after this
    /// time makes the consumer `stalled`.
    milliseconds retry_for{30'000};
    /// The pause between the tries of a message starts at 50 ms and doubles up to this.
    milliseconds backoff_max{5'000};
    /// Rejects a message after so many failed tries, its earlier deliveries included. 0: no limit.
    /// Tries during an outage count too, so a limit can reject good messages.
    std::uint32_t attempts_max = 0;
    /// Skips a message whose `ttl` has run out while this consumer held it, and gives it back.
    bool skip_expired = true;
    /// false: `receiver.credit_window` is the prefetch.
    bool adaptive_prefetch = true;
    receiver_options receiver{};
    /// Runs the messages of one `group_id` one at a time and in order, also across retries. To find
    /// another group, it looks ahead by 16 messages for each worker, and behind failed messages by
    /// 1,024. A larger `receiver.credit_window` raises both limits.
    bool ordered_groups = true;
    /// A message whose handler throws is retried until it succeeds, or until `reject()` or
    /// `attempts_max` gives it up. false: after `retry_for`, it returns to the broker as a failed
    /// delivery, so that the broker's delivery limit applies. With `attempts_max`, a message
    /// without an id stays, because it could lose its count.
    bool keep_failed = true;
    /// After 64 messages in a row have failed, each interval starts one new message and one retry,
    /// until a try succeeds. A short one passes a run of bad messages quickly. A long one makes an
    /// outage use fewer attempts. It must be positive.
    milliseconds probe_interval{50};
};

/// The counters of a consumer's receiver, such as `accepted` and `stalled`, and its current state.
struct consumer_counters : receiver_counters {
    std::uint64_t failed_tries = 0;     ///< tries that threw, or returned the message to the broker
    std::size_t running = 0;            ///< handlers
    std::size_t retrying = 0;           ///< failed messages that are not set aside
    std::size_t set_aside = 0;          ///< those that have been failing for `retry_for`
    std::size_t waiting_for_group = 0;  ///< see consumer_options::ordered_groups
    std::size_t held_bytes = 0;         ///< of the messages in the three counts above
    bool paused = false;
    /// The id of the oldest failed message that it holds, as in the log; empty if there is none.
    std::string oldest_failed{};
    /// When a handler last returned without having rejected or returned its message.
    std::optional<std::chrono::system_clock::time_point> last_success{};
};

namespace detail {

using consumer_function = unique_handler<void(delivery const&)>;
using consumer_coroutine = unique_handler<boost::asio::awaitable<void>(delivery const&)>;
using consumer_handler = std::variant<consumer_function, consumer_coroutine>;

/// It lives as long as the delivery.
SLUICE_EXPORT std::stop_token const& stop_token_of(delivery const& d);

/// @tparam Result a parameter, so that only programs with a consumer compile the variant
template <class Handler, class Result = consumer_handler>
Result as_consumer_handler(Handler handler)
{
    constexpr bool takes_delivery = std::is_invocable_v<Handler&, delivery const&>;
    constexpr bool takes_token =
        std::is_invocable_r_v<void, Handler&, delivery const&, std::stop_token const&>;
    static_assert(takes_delivery || takes_token,
                  "a consumer's handler takes a client::delivery const&; call its message()");
    if constexpr (!takes_delivery && !takes_token) {
        return {};  // Avoids further errors.
    } else if constexpr (!takes_delivery) {
        static_assert(
            std::is_void_v<std::invoke_result_t<Handler&, delivery const&, std::stop_token const&>>,
            "a handler that takes a stop token returns void; a coroutine is cancelled instead");
        unique_handler<void(delivery const&, std::stop_token const&)> held{std::move(handler)};
        if (!held)
            return {};
        return Result{std::in_place_type<consumer_function>,
                      [f = std::move(held)](delivery const& d) { f(d, stop_token_of(d)); }};
    } else if constexpr (std::is_same_v<std::invoke_result_t<Handler&, delivery const&>,
                                        boost::asio::awaitable<void>>) {
        return Result{std::in_place_type<consumer_coroutine>, std::move(handler)};
    } else {
        static_assert(std::is_void_v<std::invoke_result_t<Handler&, delivery const&>>,
                      "a handler returns void or asio::awaitable<void>");
        return Result{std::in_place_type<consumer_function>, std::move(handler)};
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
    /// the other messages to the broker. After `timeout`, or when cancelled, it detaches at once,
    /// cancels the coroutine handlers, triggers the stop token of the others, and fails. A handler
    /// may call it.
    template <detail::token Token = default_token>
    auto async_stop(any_duration timeout = default_timeout, Token&& token = {}) const
    {
        return detail::initiate<>(
            get_executor(), std::forward<Token>(token),
            [self = *this, timeout](auto r) { self.start_stop(timeout, std::move(r)); });
    }
    template <detail::token Token>
    auto async_stop(Token&& token) const
    {
        return async_stop(default_timeout, std::forward<Token>(token));
    }
    /// Blocks until the running handlers have returned and the other messages are back with the
    /// broker. After `timeout`, it interrupts the handlers as async_stop() does, and throws.
    ///
    /// One exception, also for async_stop(): it does not wait for a handler that has settled its
    /// message and has then been blocked in a Sluice call for 0.5 s. Call wait() or
    /// connection::close() before you destroy the objects that such a handler uses.
    void stop(any_duration timeout = default_timeout) const;

    /// Starts no handler or retry until resume(), and does not wait for those that have started.
    /// The consumer keeps its messages, so a pause costs no delivery attempt. A handler may call
    /// it.
    void pause() const;
    /// Ends a pause. It has no effect on a consumer that is not paused or has ended.
    void resume() const;

    /// One notification with the cause, once it has ended and its last handler has returned.
    notifications<failure_ptr> ended() const;
    /// Blocks until then.
    /// @throws boost::system::system_error with the cause, unless this side has stopped or closed
    /// it
    void wait() const;
    /// The same, but a stop request makes it call stop(timeout) first. No handler runs after it has
    /// returned. @throws boost::system::system_error also if that stop fails
    void wait(std::stop_token const& stop_request, any_duration timeout = default_timeout) const;
    /// Completes when wait() would return. Cancelling it does not stop the consumer.
    template <detail::token Token = default_token>
    auto async_wait(Token&& token = {}) const
    {
        return detail::initiate<>(get_executor(), std::forward<Token>(token),
                                  [self = *this](auto r) { self.start_wait(std::move(r)); });
    }
    /// Why it ended; null before.
    failure_ptr error() const;
    consumer_counters status() const noexcept;
    /// Where coroutine handlers run.
    executor const& get_executor() const noexcept;

private:
    friend class detail::consumer_core;
    explicit consumer(std::shared_ptr<detail::consumer_core> core) noexcept : core_{std::move(core)}
    {
    }
    void start_stop(milliseconds timeout, detail::reply_ptr<> r) const;
    void start_wait(detail::reply_ptr<> r) const;

    std::shared_ptr<detail::consumer_core> core_;
};

}  // namespace sluice::client
