// Pipelined sending: a plain loop that does not wait for each outcome.
#pragma once

#include <sluice/client/sender.hpp>

#include <optional>
#include <vector>

namespace sluice::client {

struct pipeline_options {
    /// In flight; at least 1, at most sender_options::outstanding_max. Unset: it starts at 4,096,
    /// and grows up to 131,072 while the round trip limits the rate.
    std::optional<std::size_t> messages_max{};
    /// In flight; one message may exceed it. Unset: it grows likewise from 4 MiB to 64 MiB.
    std::optional<std::size_t> bytes_max{};
    /// Once this many failures wait for a flush, push() fails with error::queue_full.
    std::size_t failures_max = 10'000;
    send_options send{};  ///< for every message; `tag` must be empty
};

/// A pushed message that was not accepted.
struct failed_send {
    std::uint64_t index = 0;  ///< counts the messages that the pipeline has queued, from 0
    failure_ptr why{};        ///< a send error, or error::rejected, released or modified
};

/// The results since the previous flush.
struct SLUICE_EXPORT flush_result {
    std::uint64_t succeeded = 0;
    std::vector<failed_send> failures{};  ///< ordered by index

    /// @throws boost::system::system_error with the first failure, if there is one
    void or_throw() const;
};

/// Sends through a sender with a window of messages in flight. Copies share the window.
/// Thread-safe.
///
///     send_pipeline pipeline{sender};
///     for (auto const& m : messages) pipeline.push(m);
///     pipeline.flush().or_throw();
///
/// Messages in flight continue when it is destroyed, and failures that no flush reported are
/// logged.
class SLUICE_EXPORT send_pipeline {
public:
    /// @throws boost::system::system_error with error::invalid_argument
    explicit send_pipeline(sender to, pipeline_options options = {});

    /// Queues what sender::send() takes: a `message`, a string, an `encoded_message` or a struct.
    /// If that fills the window, it waits until half of the window is free. It avoids a copy of the
    /// body as sender::send() does.
    ///
    /// After error::invalid_argument, error::queue_full or the link's end, the message was not
    /// queued. Cancelling ends only the wait. A coroutine that keeps pushing lets other handlers
    /// run every 2 ms.
    template <class Message, detail::token Token = default_token>
    auto async_push(Message&& m, Token&& token = {}) const
    {
        auto prepared = prepare(std::forward<Message>(m));
        if constexpr (std::is_same_v<std::decay_t<Token>, default_token>) {
            return push_in_coroutine(*this, std::move(prepared), token);
        } else {
            return detail::initiate<>(get_executor(), std::forward<Token>(token),
                                      [self = *this, m = std::move(prepared)](auto r) mutable {
                                          self.start_push(std::move(m), std::move(r));
                                      });
        }
    }
    /// Queues a message, and blocks while the window is full. Throws the errors of async_push().
    template <class Message>
    void push(Message&& m) const
    {
        detail::require_blocking_allowed();
        if (!queue(prepare(std::forward<Message>(m))))
            detail::wait_for<>([this](auto r) { start_wait(std::move(r)); });
    }

    /// Waits until no message is in flight. Cancelling ends only the wait and loses no result.
    template <detail::token Token = default_token>
    auto async_flush(Token&& token = {}) const
    {
        return detail::initiate<flush_result>(
            get_executor(), std::forward<Token>(token),
            [self = *this](auto r) { self.start_flush(std::move(r)); });
    }
    /// Blocks until no message is in flight. Check the result: a failed message does not throw.
    [[nodiscard]] flush_result flush() const;

    /// Blocking. A stop request ends only the wait: the message stays queued, unless the stop was
    /// requested before the call. flush() counts the messages that were queued.
    template <class Message, detail::stop_token Stop>
    void push(Message&& m, Stop stop) const
    {
        async_push(std::forward<Message>(m), detail::stopped_by(std::move(stop)));
    }
    /// As flush(). A stop request ends only the wait and loses no result.
    template <detail::stop_token Stop>
    [[nodiscard]] flush_result flush(Stop stop) const
    {
        return async_flush(detail::stopped_by(std::move(stop)));
    }

    executor const& get_executor() const noexcept;

private:
    static detail::prepared_message prepare(message const& m) { return sender::encode(m); }
    static detail::prepared_message prepare(std::string_view text) { return sender::encode(text); }
    static detail::prepared_message prepare(message&& m) { return sender::encode(std::move(m)); }
    static detail::prepared_message prepare(encoded_message m)
    {
        return sender::encode(std::move(m));
    }
    template <detail::typed_body Body>
    static detail::prepared_message prepare(Body const& body)
    {
        return prepare(detail::encode_body(body));
    }
    /// Suspends only for a full window, or to let the thread's other handlers run.
    template <class Executor>
    static boost::asio::awaitable<void, Executor> push_in_coroutine(
        send_pipeline self, detail::prepared_message m,
        boost::asio::use_awaitable_t<Executor> token)
    {
        failure_ptr refusal;
        if (!self.queue(m, refusal) && !refusal) {
            co_await self.async_wait(token);
            begin_time_slice();
        } else if (is_time_slice_over()) {
            co_await boost::asio::post(token);
            begin_time_slice();
        }
        if (refusal)
            net::throw_error(refusal->code, refusal->text);
    }
    /// The calling thread's time slice for pushes that do not suspend.
    static void begin_time_slice() noexcept;
    static bool is_time_slice_over() noexcept;
    template <class Token>
    auto async_wait(Token token) const
    {
        return detail::initiate<>(get_executor(), std::move(token),
                                  [this](auto r) { start_wait(std::move(r)); });
    }
    /// @returns false if the window is full now. @throws boost::system::system_error
    bool queue(detail::prepared_message m) const;
    bool queue(detail::prepared_message& m, failure_ptr& refusal) const;
    void start_wait(detail::reply_ptr<> r) const;
    void start_push(detail::prepared_message m, detail::reply_ptr<> r) const;
    void start_flush(detail::reply_ptr<flush_result> r) const;

    struct shared;
    std::shared_ptr<shared const> shared_;
};

}  // namespace sluice::client
