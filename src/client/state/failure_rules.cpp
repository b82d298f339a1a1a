// The lists of error conditions that recovery knows.
#include "client/state/failure_rules.hpp"

#include <sluice/codec/reader.hpp>

#include <algorithm>

namespace sluice::client::detail {
namespace {

bool has_condition(amqp_error const& why, std::initializer_list<std::string_view> any) noexcept
{
    return std::ranges::count(any, why.condition) > 0;
}

bool has_code(failure const& why, std::initializer_list<error> any) noexcept
{
    return std::ranges::any_of(any, [&](error e) { return why.code == e; });
}

bool mentions(amqp_error const& why, std::string_view text) noexcept
{
    return why.description.find(text) != std::string::npos;
}

/// The extension for sole connections marks the close of the older connection in `info`.
bool is_takeover(amqp_error const& why)
{
    return has_condition(why, {condition::link_stolen, "com.microsoft:session-lock-lost",
                               "com.microsoft:session-cannot-be-locked"})
           || !is_null(map_reader{raw_value{why.info}}.find("sole-connection-enforcement"));
}

/// A failed precondition usually describes the node's state, such as a replica that is starting.
bool refuses_setting(amqp_error const& why) noexcept
{
    return has_condition(why,
                         {condition::invalid_field, condition::not_allowed,
                          condition::not_implemented, condition::frame_size_too_small,
                          "com.microsoft:argument-error", "com.microsoft:argument-out-of-range"})
           || (why.condition == condition::precondition_failed && mentions(why, "inequivalent"));
}

bool is_own_limit(failure const& why) noexcept
{
    return has_code(why, {error::frame_too_large, error::message_size_exceeded, error::too_large,
                          error::out_of_resources});
}

bool is_by_peer(failure const& why) noexcept
{
    return has_code(why, {error::connection_closed_by_peer, error::session_ended_by_peer,
                          error::link_detached_by_peer, error::link_refused});
}

}  // namespace

bool is_final(failure const& why, bool was_working)
{
    auto const& e = why.error;
    auto const node_is_gone = has_condition(
        e, {condition::not_found, condition::resource_deleted, condition::link_redirect});
    auto const is_denied =
        has_condition(e, {condition::unauthorized_access, "com.microsoft:auth-failed"});
    return node_is_gone || is_denied || is_own_limit(why) || is_takeover(e)
           || (!was_working && refuses_setting(e));
}

fault_scope scope_of(failure const& why, bool was_working)
{
    // Every host gets the same credentials, and repeating wrong ones may lock the account.
    if (why.code == error::sasl_auth_failed)
        return fault_scope::all;
    if (redirection_of(why.error))
        return fault_scope::host;
    // The engine gives its own errors a condition too, such as denied access for any failed login.
    if (is_by_peer(why) ? is_final(why, was_working) : is_own_limit(why))
        return was_working || is_takeover(why.error) ? fault_scope::all : fault_scope::host;
    auto const lasts = is_unsuitable_host(why)
                       || has_code(why, {error::sasl_server_not_proven, error::invalid_url,
                                         error::invalid_argument});
    return lasts && !was_working ? fault_scope::host : fault_scope::moment;
}

bool is_unsuitable_host(failure const& why) noexcept
{
    return has_code(why, {error::tls_verify_failed, error::tls_handshake_failed,
                          error::invalid_protocol_header, error::sasl_required,
                          error::sasl_no_common_mechanism, error::sasl_unencrypted})
           || (why.code == error::sasl_system_error && mentions(why.error, "sys-perm"));
}

bool is_login_refused(failure const& why) noexcept
{
    return why.code == error::sasl_auth_failed
           || (why.code == error::connection_closed_by_peer
               && why.error.condition == condition::unauthorized_access);
}

/// The extension for sole connections names the field in `info`, as ActiveMQ Classic 6.1 does.
bool is_container_id_in_use(amqp_error const& why)
{
    return why.condition == condition::invalid_field
           && (as_text(map_reader{raw_value{why.info}}.find("invalid-field")) == "container-id"
               || mentions(why, "already connected"));
}

bool is_refusal(amqp_error const& why) noexcept
{
    return has_condition(why, {condition::unauthorized_access, condition::not_found,
                               condition::not_allowed, condition::not_implemented,
                               condition::decode_error, condition::invalid_field,
                               condition::precondition_failed, condition::message_size_exceeded});
}

/// One close proves little: ActiveMQ Classic sends `amqp:decode-error` for a message that is too
/// large, and also to every busy connection when it shuts down.
unsigned strikes_to_blame(failure const& why)
{
    auto const& e = why.error;
    auto const names_other_cause =
        e.condition.starts_with("amqp:session:") || e.condition.starts_with("com.microsoft:")
        || has_condition(e, {condition::connection_forced, condition::connection_redirect,
                             condition::detach_forced, condition::resource_locked});
    // A queue that is unavailable or full turns every message away, for a while.
    auto const is_about_node =
        why.code != error::connection_closed_by_peer
        && has_condition(e, {condition::internal_error, condition::illegal_state,
                             condition::resource_limit_exceeded});
    if (!is_by_peer(why) || e.empty() || is_final(why, true) || names_other_cause || is_about_node)
        return 0;
    return is_refusal(e) || e.condition == condition::framing_error ? 2 : 5;
}

}  // namespace sluice::client::detail
