// Renews a token before it expires, for the RabbitMQ and Azure layers.
#pragma once

#include "io/backoff.hpp"

#include <sluice/client/connection.hpp>
#include <sluice/client/detail/spawn.hpp>

#include <boost/asio/cancellation_signal.hpp>

namespace sluice::client::detail {

/// Calls `put` on a schedule, and again with a backoff if it throws. No call starts after the loop
/// is destroyed or the connection has ended. Thread-safe.
class token_loop : public std::enable_shared_from_this<token_loop> {
public:
    struct callbacks {
        /// Fetches a token and gives it to the peer. @returns the time until the next renewal
        std::function<composed<milliseconds>()> put;
        std::function<void(std::string const& why)> on_failure;
    };

    token_loop(connection on, io::backoff retries, callbacks calls);
    ~token_loop();

    /// Replaces the schedule. A call of `put` that is in progress no longer affects it.
    void renew_after(milliseconds delay);
    /// Where the callbacks run. It is not the connection's executor, because `put` may block.
    executor const& get_executor() const noexcept { return strand_; }

private:
    using timer = std::shared_ptr<boost::asio::cancellation_signal>;

    void schedule(milliseconds delay);
    void renew();
    void retry(std::exception_ptr const& failure);

    connection const connection_;
    callbacks const calls_;
    executor const strand_;
    io::backoff retries_;
    timer timer_;  // of the latest schedule()
};

/// Runs the application's token provider as a handler of `on`, so that closing waits for it.
/// @throws boost::system::system_error with error::closed_locally if the close has begun
void call_token_provider(connection const& on, std::function<void()> const& provider);

/// The what() of an exception of any type.
std::string text_of_exception(std::exception_ptr const& thrown);

}  // namespace sluice::client::detail
