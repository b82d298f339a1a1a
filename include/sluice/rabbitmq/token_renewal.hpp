// Keeps a connection open beyond the expiry of its OAuth 2.0 token.
#pragma once

#include <sluice/client/connection.hpp>
#include <sluice/client/detail/handler.hpp>
#include <sluice/export.hpp>

namespace sluice::rabbitmq {

struct access_token {
    std::string text{};
    std::chrono::milliseconds expires_in{0};  ///< from now
};

/// Gives the broker a new token at once, and again whenever half of the last one's lifetime has
/// passed. A failure is logged and retried with a backoff of 0.1 s to 5 s. To log in and to
/// reconnect, also set connection_options::token.
///
/// A handle; renewal stops when the last copy is destroyed or the connection ends. Thread-safe.
class SLUICE_EXPORT token_renewal {
public:
    token_renewal() noexcept = default;
    /// Does not block.
    /// @param fetch runs on the container's threads, one call at a time. It may block, except in
    ///     direct mode, and may throw. A call in progress can outlast this object,
    ///     but closing the connection waits for it. It may be move-only.
    /// @throws boost::system::system_error with error::precondition_failed if the peer is not
    ///     RabbitMQ 4, or error::invalid_argument if `fetch` is empty
    token_renewal(client::connection const& connection,
                  client::detail::unique_handler<access_token()> fetch);

    /// How many tokens the broker has received. It closes the connection if one is invalid.
    std::uint64_t renewals() const noexcept;

private:
    struct state;
    std::shared_ptr<state> state_;
};

}  // namespace sluice::rabbitmq
