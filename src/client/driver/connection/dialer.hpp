// Reaches a host, and decides what follows a failure.
#pragma once

#include "client/state/host_list.hpp"
#include "client/state/retry_schedule.hpp"
#include "client/threads/logger.hpp"
#include "net/tls_source.hpp"

#include <sluice/net/transport.hpp>

namespace sluice::client::detail {

/// The client side of a connection until it has a stream, and again after each loss. Strand only.
class dialer {
public:
    /// What the connection knows about a failure.
    struct circumstances {
        bool credentials_spent =
            false;  ///< the peer ended the login, and there are new credentials
        bool begins_unanswered = false;  ///< the peer has answered nothing but the open
        bool call_blamed = false;        ///< one call caused it, and has failed
        bool may_be_stopped = false;     ///< see peer_profile::refuses_open_while_stopped
        bool has_sent_token = false;     ///< the next attempt fetches another
    };

    dialer(connection_options const& options, std::vector<net::url> urls)
        : options_{options}, hosts_{std::move(urls)}
    {
    }

    net::url const& url() const noexcept { return hosts_.current().url; }
    /// For the open frame and SASL.
    std::string hostname() const;
    /// The host, port and virtual host of the current attempt, for comparisons.
    std::string site() const;
    /// What remains of the attempt's time for the handshake.
    milliseconds time_left(clock_time now) const noexcept;
    /// Whether the previous connection was dropped because the peer did not answer.
    bool followed_timeout() const noexcept { return followed_timeout_; }

    /// Starts an attempt. `done` must keep this object alive.
    void dial(boost::asio::any_io_executor const& on, clock_time now, logger& log,
              std::function<void(net::connect_result)> done);
    bool is_dialing() const noexcept { return connecting_ != nullptr; }
    /// Cancels the attempt in progress.
    void stop() noexcept;
    /// The connection is open and its reconnect steps are done.
    void on_established(remote_open const& peer, clock_time now);
    /// Decides what follows the failure of this attempt. @pre !decision()
    failed_attempt const& decide(failure_ptr const& why, circumstances known, clock_time now);
    /// Decides whether to leave a host that keeps refusing a link or session. @pre !decision()
    /// @param others_work links would lose a connection that works for them
    /// @returns true if there is a decision() now
    bool decide_to_move(failure_ptr const& why, bool others_work, clock_time now);
    /// From a decision to move until the next connection is established.
    bool is_moving() const noexcept { return is_moving_; }
    /// The failures so far were due to a call, which has now failed.
    void forgive() noexcept { schedule_.reset(); }
    std::optional<failed_attempt> const& decision() const noexcept { return decision_; }
    /// Ends this attempt. @returns the backoff @pre decision() has a delay
    milliseconds retry();
    /// The failure that ends the connection, given that of its last attempt.
    failure_ptr final_failure(failure_ptr last) const;

private:
    retry_schedule::proposal propose(failure_ptr const& why, circumstances known, clock_time now);
    bool follow_redirect(amqp_error const& why);

    connection_options const& options_;
    host_list hosts_;
    net::detail::tls_source tls_;
    std::shared_ptr<net::detail::sni_history> sni_ = std::make_shared<net::detail::sni_history>();
    retry_schedule schedule_;
    move_pacing pacing_;
    std::shared_ptr<net::tcp_connect> connecting_;
    clock_time started_{0};
    milliseconds timeout_{0};
    std::optional<clock_time> established_at_;    // of the current attempt
    std::optional<failed_attempt> decision_;      // of the current attempt
    failure_ptr refusal_;                         // the first of `refusals_`
    std::size_t refusals_ = 0;                    // consecutive failures that were not transient
    std::optional<clock_time> unsuitable_since_;  // since the connection last worked
    unsigned redirects_ = 0;
    bool has_connected_ = false;
    bool is_moving_ = false;
    bool followed_timeout_ = false;
    bool wanted_retry_ = false;  // the default policy did, apart from its limits
};

}  // namespace sluice::client::detail
