// The default retry policy: which failures are transient, and exponential backoff with jitter.
#include "client/state/retry_schedule.hpp"

#include "io/backoff.hpp"

#include <sluice/codec/reader.hpp>
#include <sluice/net/never.hpp>

#include <algorithm>
#include <array>

namespace sluice::client::detail {
namespace {

bool is_transient_condition(amqp_error const& why) noexcept
{
    return why.condition == condition::internal_error
           || why.condition == "com.microsoft:server-busy"
           || why.condition == "com.microsoft:operation-cancelled"
           || why.condition == "com.microsoft:timeout";
}

bool is_orderly_or_overloaded(amqp_error const& why) noexcept
{
    return why.empty() || why.condition == condition::connection_forced
           || why.condition == condition::resource_limit_exceeded;
}

}  // namespace

fault_scope scope_of(failure const& why, bool opened) noexcept
{
    auto const is_any_of = [&](std::initializer_list<error> codes) {
        return std::ranges::any_of(codes, [&](error e) { return why.code == e; });
    };
    if (why.code == error::connection_closed_by_peer) {
        if (is_transient_condition(why.error) || is_orderly_or_overloaded(why.error))
            return fault_scope::moment;
        return opened && !redirection_of(why.error) ? fault_scope::all : fault_scope::host;
    }
    if (why.code == error::sasl_system_error)
        return why.error.description.find("sys-perm") == std::string::npos ? fault_scope::moment
                                                                           : fault_scope::host;
    if (is_any_of({error::connection_lost, error::idle_timeout_expired, error::handshake_timeout,
                   error::connect_failed, error::resolve_failed, error::timed_out,
                   error::sasl_temporary_error, error::tls_setup_failed,
                   error::tls_handshake_failed, error::tls_refused, error::websocket_failed,
                   error::precondition_failed}))
        return fault_scope::moment;
    // Every host gets the same credentials, and repeating wrong ones may lock the account.
    return opened || why.code == error::sasl_auth_failed ? fault_scope::all : fault_scope::host;
}

/// The extension for sole connections names the field in `info`, as ActiveMQ Classic 6.1 does.
bool is_container_id_in_use(failure const& why)
{
    auto const field = as_text(map_reader{raw_value{why.error.info}}.find("invalid-field"));
    return why.code == error::connection_closed_by_peer
           && why.error.condition == condition::invalid_field
           && (field == "container-id"
               || why.error.description.find("already connected") != std::string::npos);
}

bool is_refusal(amqp_error const& why) noexcept
{
    constexpr std::array<std::string_view, 8> refusals{
        condition::unauthorized_access, condition::not_found,
        condition::not_allowed,         condition::not_implemented,
        condition::decode_error,        condition::invalid_field,
        condition::precondition_failed, condition::message_size_exceeded};
    return std::ranges::count(refusals, why.condition) > 0;
}

bool is_transient_detach(amqp_error const& why, bool closed) noexcept
{
    return why.condition == condition::detach_forced || why.condition == condition::resource_locked
           || is_transient_condition(why) || (!closed && is_orderly_or_overloaded(why));
}

milliseconds retry_schedule::backoff(reconnect_options const& options, std::size_t hosts) const
{
    io::backoff const delays{.first = options.initial_delay,
                             .max = std::min(options.max_delay, net::never),
                             .factor = options.factor,
                             .jitter = options.jitter};
    return delays.delay(failures_ / std::max<std::size_t>(hosts, 1));
}

failure_ptr after_retries(failure_ptr last, unsigned failures, char const* purpose)
{
    if (failures <= 1)
        return last;
    auto extended = *last;
    extended.text = "given up after " + std::to_string(failures - 1) + " attempts to " + purpose
                    + "; the last: " + last->text;
    return std::make_shared<failure const>(std::move(extended));
}

void retry_schedule::decide(reconnect_options const& options, failed_attempt& attempt,
                            proposal proposed, clock_time now, std::size_t hosts)
{
    if (failures_ == 0)
        since_ = now;
    auto const delay = proposed == proposal::at_once ? milliseconds{0} : backoff(options, hosts);
    attempt.number = ++failures_;
    attempt.elapsed = now - since_;
    auto const exhausted = (options.max_attempts != 0 && failures_ > options.max_attempts)
                           || attempt.elapsed + delay > options.give_up_after;
    attempt.next_delay.reset();
    if (proposed != proposal::give_up && !exhausted)
        attempt.next_delay = delay;
    if (!options.policy)
        return;
    try {
        attempt.next_delay = options.policy(attempt);
    } catch (...) {
        attempt.next_delay.reset();
    }
    if (attempt.next_delay)
        attempt.next_delay = std::max(*attempt.next_delay, milliseconds{0});
}

milliseconds retry_schedule::time_for_attempt(reconnect_options const& options, clock_time now,
                                              milliseconds usual) const noexcept
{
    if (failures_ == 0 || options.give_up_after == no_timeout)
        return usual;
    auto const left = options.give_up_after - (now - since_);
    if (left.count() <= 0 && options.policy)  // The policy has overruled the limit.
        return usual;
    return std::min(usual, std::max(left, milliseconds{1}));
}

}  // namespace sluice::client::detail
