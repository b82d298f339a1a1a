// Reaches a host, and decides what follows a failure.
#pragma once

#include "client/state/host_list.hpp"
#include "client/state/io_names.hpp"
#include "client/state/retry_schedule.hpp"
#include "io/deadline_queue.hpp"

namespace sluice::client::detail {

class connection_core;

/// The client side of a connection until it has a stream, and again after each loss. Strand only.
class dialer final : private timed {
public:
    dialer(connection_core& owner, std::vector<net::url> urls);

    net::url const& url() const noexcept { return hosts_.current().url; }
    /// For the open frame and SASL.
    std::string hostname() const;
    /// What remains of the attempt's time for the handshake.
    milliseconds time_left() const noexcept;
    /// Whether the previous connection was dropped because the peer did not answer.
    bool followed_timeout() const noexcept { return followed_timeout_; }

    /// Starts an attempt, which ends with connection_core::on_dialed().
    void dial();
    /// Cancels the attempt or the backoff in progress.
    void stop() noexcept;
    /// The connection is open and its reconnect steps are done.
    void on_established();
    /// Decides once for each attempt, and reports the failure. Later calls repeat the decision.
    /// @param credentials_spent the peer ended the login, and there are new credentials
    bool will_retry(failure_ptr const& why, bool credentials_spent);
    /// Starts the backoff. @pre will_retry()
    void retry();
    /// The failure that ends the connection, given that of its last attempt.
    failure_ptr final_failure(failure_ptr last) const;

private:
    void on_time() override { dial(); }
    retry_schedule::proposal propose(failure_ptr const& why, bool credentials_spent);
    bool follow_redirect(amqp_error const& why);

    connection_core& owner_;
    host_list hosts_;
    retry_schedule schedule_;
    std::shared_ptr<net::tcp_connect> connecting_;
    clock_time started_{0};
    milliseconds timeout_{0};
    std::optional<clock_time> established_at_;  // of the current attempt
    std::optional<failed_attempt> decision_;    // of the current attempt
    failure_ptr refusal_;                       // the first of `refusals_`
    std::size_t refusals_ = 0;                  // consecutive failures that were not transient
    unsigned redirects_ = 0;
    bool has_connected_ = false;
    bool followed_timeout_ = false;
    bool wanted_retry_ = false;  // the default policy did, apart from its limits
};

}  // namespace sluice::client::detail
