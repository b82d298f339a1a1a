// Attempts, failover, redirects and backoff.
#include "client/driver/dialer.hpp"

#include "client/driver/connection_core.hpp"
#include "client/driver/user_connector.hpp"

#include <sluice/net/transport.hpp>

namespace sluice::client::detail {

dialer::dialer(connection_core& owner, std::vector<net::url> urls)
    : owner_{owner}, hosts_{std::move(urls)}
{
}

std::string dialer::hostname() const
{
    if (!owner_.options().hostname.empty())
        return owner_.options().hostname;
    auto const& host = hosts_.current();
    return host.hostname.empty() ? host.url.host_for_peer() : host.hostname;
}

milliseconds dialer::time_left() const noexcept
{
    return timeout_ == no_timeout ? no_timeout : timeout_ - (owner_.now() - started_);
}

void dialer::dial()
{
    auto const& o = owner_.options();
    auto const recovering = o.reconnect && (has_connected_ || o.reconnect->retry_first_connect);
    started_ = owner_.now();
    timeout_ =
        recovering ? schedule_.time_for_attempt(*o.reconnect, started_, o.timeout) : o.timeout;
    owner_.set_where(url().to_string());
    auto done = [this, owner = owner_.shared_from_this()](net::connect_result r) {
        connecting_.reset();
        owner->on_dialed(std::move(r));
    };
    auto const& on = owner_.io().executor();
    connecting_ =
        o.connector
            ? connect_with(o.connector, on, url(), timeout_, std::move(done))
            : net::connect_transport(on, url(), {.no_delay = o.no_delay, .timeout = timeout_},
                                     o.tls, {o.proxy, o.websocket_headers}, std::move(done));
}

void dialer::stop() noexcept
{
    owner_.deadlines().disarm(*this);
    if (auto const attempt = std::exchange(connecting_, nullptr))
        attempt->cancel();
}

void dialer::on_established()
{
    established_at_ = owner_.now();
    has_connected_ = true;
    refusals_ = 0;
    refusal_ = nullptr;
    if (owner_.recovers() && owner_.options().reconnect->use_failover_list)
        hosts_.learn(owner_.remote().properties);
}

bool dialer::follow_redirect(amqp_error const& why)
try {
    auto const to = redirection_of(why);
    return to && why.condition == condition::connection_redirect
           && hosts_.redirect(*to, owner_.options().reconnect->allow_redirect);
} catch (...) {  // from allow_redirect
    return false;
}

/// Moves to the host of the next attempt. A host that worked is tried first.
retry_schedule::proposal dialer::propose(failure_ptr const& why, bool credentials_spent)
{
    using enum retry_schedule::proposal;
    auto const& o = *owner_.options().reconnect;
    if (redirects_ < o.redirects_max && follow_redirect(why->error)) {
        ++redirects_;
        return at_once;
    }
    auto const is_first = schedule_.failures() == 0;
    if (!established_at_ || !is_first || redirection_of(why->error))
        hosts_.advance();
    auto const scope = credentials_spent && is_first ? fault_scope::moment
                                                     : scope_of(*why, established_at_.has_value());
    refusals_ = scope == fault_scope::moment ? 0 : refusals_ + 1;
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

bool dialer::will_retry(failure_ptr const& why, bool credentials_spent)
{
    if (decision_)
        return decision_->next_delay.has_value();
    auto const now = owner_.now();
    if (established_at_ && now - *established_at_ >= stable_after) {
        schedule_.reset();
        redirects_ = 0;
    }
    decision_ = {.url = url().to_string(), .why = why};
    auto const proposed = propose(why, credentials_spent);
    wanted_retry_ = proposed != retry_schedule::proposal::give_up;
    schedule_.decide(*owner_.options().reconnect, *decision_, proposed, now, hosts_.size());
    owner_.reports().on_failure(*decision_);
    return decision_->next_delay.has_value();
}

void dialer::retry()
{
    auto const decided = *std::exchange(decision_, std::nullopt);
    followed_timeout_ = decided.why->code == error::timed_out;
    established_at_.reset();
    owner_.deadlines().arm(*this, *decided.next_delay, owner_.now());
}

failure_ptr dialer::final_failure(failure_ptr last) const
{
    if (!decision_ || decision_->next_delay)
        return last;
    auto extended = wanted_retry_ ? *after_retries(last, decision_->number, "reconnect") : *last;
    if (refusal_ && refusal_ != decision_->why)  // It says more than "connection refused" does.
        extended.text += "; earlier: " + refusal_->text;
    return std::make_shared<failure const>(std::move(extended));
}

}  // namespace sluice::client::detail
