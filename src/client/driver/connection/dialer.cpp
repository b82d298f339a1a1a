// Attempts, failover, redirects and backoff.
#include "client/driver/connection/dialer.hpp"

#include "client/driver/connection/user_connector.hpp"
#include "client/state/peer_profile.hpp"

namespace sluice::client::detail {

std::string dialer::hostname() const
{
    if (!options_.hostname.empty())
        return options_.hostname;
    auto const& host = hosts_.current();
    return host.hostname.empty() ? host.url.host_for_peer() : host.hostname;
}

std::string dialer::site() const
{
    return url().host + ':' + std::to_string(url().port) + '\0' + hostname();
}

milliseconds dialer::time_left(clock_time now) const noexcept
{
    return timeout_ == no_timeout ? no_timeout : timeout_ - (now - started_);
}

void dialer::dial(boost::asio::any_io_executor const& on, clock_time now, logger& log,
                  std::function<void(net::connect_result)> done)
{
    auto const& o = options_;
    auto const recovering = o.reconnect && (has_connected_ || o.reconnect->retry_first_connect);
    started_ = now;
    timeout_ = recovering ? schedule_.time_for_attempt(*o.reconnect, now, o.timeout) : o.timeout;
    auto dialed = [this, &log, done = std::move(done)](net::connect_result r) {
        connecting_.reset();
        if (std::exchange(sni_->was_left_out, false))
            log.write(log_level::warning, "TLS server names",
                      "connected to " + url().to_string()
                          + " without SNI, because the handshake failed for a name that is not a "
                            "valid host name; a proxy cannot route by that name now");
        done(std::move(r));
    };
    auto const load_tls = [&](std::string& fault) {
        auto context = tls_.load(o.tls, fault);
        if (context && !fault.empty())
            log.write(log_level::warning, "TLS files", fault);
        return context;
    };
    connecting_ = o.connector
                      ? connect_with(o.connector, on, url(), timeout_, std::move(dialed))
                      : net::detail::connect_transport_with(
                            on, url(), {.no_delay = o.no_delay, .timeout = timeout_}, load_tls,
                            {o.proxy, o.websocket_headers}, sni_, std::move(dialed));
}

void dialer::stop() noexcept
{
    if (auto const attempt = std::exchange(connecting_, nullptr))
        attempt->cancel();
}

void dialer::on_established(remote_open const& peer, clock_time now)
{
    established_at_ = now;
    has_connected_ = true;
    is_moving_ = false;
    unsuitable_since_.reset();
    if (options_.reconnect && options_.reconnect->use_failover_list)
        hosts_.learn(peer.properties);
}

bool dialer::follow_redirect(amqp_error const& why)
try {
    auto const to = redirection_of(why);
    return to && why.condition == condition::connection_redirect
           && hosts_.redirect(*to, options_.reconnect->allow_redirect);
} catch (...) {  // from allow_redirect
    return false;
}

/// Moves to the host of the next attempt. A host that worked is tried first, unless it fell silent.
retry_schedule::proposal dialer::propose(failure_ptr const& why, circumstances known,
                                         clock_time now)
{
    using enum retry_schedule::proposal;
    auto const& o = *options_.reconnect;
    if (redirects_ < o.redirects_max && follow_redirect(why->error)) {
        ++redirects_;
        return at_once;
    }
    auto const is_first = schedule_.failures() == 0;
    if (established_at_
        && (why->code == error::idle_timeout_expired || why->code == error::timed_out))
        hosts_.leave();
    else if (!established_at_ || !is_first || redirection_of(why->error))
        hosts_.advance();
    // The peer may not have noticed yet that our previous connection is gone.
    auto const is_own_id = has_connected_ && is_container_id_in_use(why->error);
    // Unlike a password, a refused token locks no account.
    auto const is_old_token = has_connected_ && known.has_sent_token && is_login_refused(*why);
    auto const passes = is_own_id || is_old_token || known.call_blamed
                        || (known.may_be_stopped && !redirection_of(why->error))
                        || (known.credentials_spent && is_first);
    auto const was_working = established_at_ && !known.begins_unanswered;
    auto const scope = passes ? fault_scope::moment : scope_of(*why, was_working);
    if (was_working) {
        refusals_ = 0;
        refusal_ = nullptr;
    }
    auto const may_recover =
        has_connected_ && scope == fault_scope::host && is_unsuitable_host(*why);
    if (may_recover && !unsuitable_since_)
        unsuitable_since_ = now;
    auto const is_excused = may_recover && now - *unsuitable_since_ < unsuitable_host_grace;
    refusals_ = scope == fault_scope::moment || is_excused ? 0 : refusals_ + 1;
    if (scope != fault_scope::moment && !refusal_)
        refusal_ = why;
    if (scope == fault_scope::all || refusals_ >= hosts_.size())
        return give_up;
    if (has_connected_)
        return back_off;
    // Before the first connection, TLS files that do not load are a mistake and not a renewal.
    if (why->code == error::tls_setup_failed && hosts_.size() == 1)
        return give_up;
    return o.retry_first_connect || schedule_.failures() + 1 < hosts_.size() ? back_off : give_up;
}

failed_attempt const& dialer::decide(failure_ptr const& why, circumstances known, clock_time now)
{
    if (established_at_ && now - *established_at_ >= stable_after) {
        schedule_.reset();
        redirects_ = 0;
    }
    if (known.call_blamed)
        schedule_.on_blame();
    decision_ = {.url = url().to_string(), .why = why};
    auto const proposed = propose(why, known, now);
    wanted_retry_ = proposed != retry_schedule::proposal::give_up;
    schedule_.decide(*options_.reconnect, *decision_, proposed, now, hosts_.size());
    return *decision_;
}

/// The link or session counts its own failures, so a move uses up no attempt of the connection.
bool dialer::decide_to_move(failure_ptr const& why, bool others_work, clock_time now)
{
    auto next = hosts_;
    // One address can lead to several hosts, through a load balancer or DNS.
    auto const may_help = next.leave() || is_unavailable_on_host(why->error);
    if (!may_help || (others_work && !pacing_.try_move(hosts_.size(), now)))
        return false;
    failed_attempt attempt{.url = url().to_string(), .why = why};
    retry_schedule{}.decide(*options_.reconnect, attempt, retry_schedule::proposal::at_once, now);
    if (!attempt.next_delay)
        return false;
    hosts_ = std::move(next);
    decision_ = std::move(attempt);
    schedule_.reset();
    refusals_ = 0;
    is_moving_ = true;
    return true;
}

milliseconds dialer::retry()
{
    auto const decided = *std::exchange(decision_, std::nullopt);
    followed_timeout_ = decided.why->code == error::timed_out;
    established_at_.reset();
    return *decided.next_delay;
}

failure_ptr dialer::final_failure(failure_ptr last) const
{
    if (!decision_ || decision_->next_delay)
        return last;
    auto extended = wanted_retry_ ? *after_retries(last, decision_->number, "reconnect") : *last;
    // It says more than "connection refused" does.
    if (refusal_ && refusal_->text != decision_->why->text)
        extended.text += "; earlier: " + refusal_->text;
    return std::make_shared<failure const>(std::move(extended));
}

}  // namespace sluice::client::detail
