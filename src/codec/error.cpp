// The texts of the errors: what was wrong, and what to do.
#include "codec/never_destroyed.hpp"

#include <sluice/error.hpp>
#include <sluice/result.hpp>

#include <optional>

namespace sluice {
namespace {

char const* codec_text(error e) noexcept
{
    switch (e) {
    case error::truncated:
        return "the input ends in the middle of a value; wait for the rest, or check the size that "
               "the sender declared";
    case error::unknown_constructor:
        return "an unknown format code where a value should begin; the data is not valid AMQP 1.0";
    case error::wrong_type:
        return "a value has the wrong type for this field; the sender must use the type that the "
               "standard specifies";
    case error::missing_mandatory_field:
        return "a mandatory field is null or missing; the sender must set it";
    case error::invalid_descriptor:
        return "a described type that is not expected here; the sender must use a descriptor that "
               "the standard allows";
    case error::too_many_fields:
        return "a list has more elements than its type has fields; the sender may use another "
               "version of the standard";
    case error::nested_too_deep:
        return "values nested deeper than decode_depth_max (32), or than 256 levels in JSON; flatten "
               "the data";
    case error::size_mismatch:
        return "the declared size of a list, map or array and its elements disagree; the sender's "
               "encoder is at fault";
    case error::too_many_elements:
        return "the declared element count does not fit in the available bytes; the sender's "
               "encoder is at fault";
    case error::invalid_utf8: return "a string that is not UTF-8; send other data as binary";
    case error::invalid_value:
        return "a value outside the domain of its type; see the standard for the values allowed "
               "here";
    case error::too_large:
        return "a value too large for its destination; use a wider type or a smaller value";
    case error::trailing_bytes:
        return "bytes after the end of the value; pass exactly one value, or decode the rest as "
               "well";
    case error::invalid_section_order:
        return "message sections are out of order or repeated, or body kinds are mixed; the order "
               "is header, annotations, properties, body, footer";
    default: return nullptr;
    }
}

char const* body_text(error e) noexcept
{
    switch (e) {
    case error::field_missing:
        return "the body lacks a field; send it, or make the member a std::optional";
    case error::field_wrong_type:
        return "a field of the body has the wrong type; make the sender and the struct agree";
    case error::field_out_of_range:
        return "a field's value does not fit its member; use a wider type, or fix the sender";
    case error::body_malformed: return "the body is malformed; fix the sender";
    default: return nullptr;
    }
}

char const* frame_text(error e) noexcept
{
    switch (e) {
    case error::invalid_protocol_header:
        return "the peer sent an unexpected protocol header; check the port, and whether the peer "
               "uses TLS, another AMQP version, or no SASL (sasl=none)";
    case error::frame_too_small:
        return "a frame size below 8 or a data offset outside the frame; the peer's framing is "
               "broken, reconnect";
    case error::frame_too_large:
        return "a frame exceeds the max-frame-size announced to the peer; raise max_frame_size, or "
               "fix the peer";
    case error::unknown_frame_type:
        return "the frame type is neither AMQP (0) nor SASL (1); the peer's framing is broken";
    case error::frame_out_of_state:
        return "the peer sent a frame that is not allowed in this state; the peer is at fault, "
               "reconnect";
    case error::connection_not_open: return "the connection is not open; open it first";
    case error::connection_closed_by_peer:
        return "the peer closed the connection; see its condition, or its log";
    case error::connection_lost:
        return "the connection ended without a close frame; check the network and the peer, then "
               "reconnect";
    case error::idle_timeout_expired:
        return "no data or heartbeat arrived within the idle timeout; check the network, or raise "
               "the timeout";
    case error::handshake_timeout:
        return "the peer did not complete the handshake in time; check that it supports AMQP 1.0, "
               "or raise the timeout";
    case error::container_id_missing:
        return "the connection has no container id; set connection_options::container_id to a name "
               "that no other running program uses";
    case error::channel_max_exceeded:
        return "no channel is free below the lower channel-max of both sides; end a session, open "
               "another connection, or raise connection_options::channel_max";
    case error::handle_max_exceeded:
        return "no handle is free below the lower handle-max of both sides; detach a link, begin "
               "another session, or raise session_options::handle_max";
    default: return nullptr;
    }
}

char const* endpoint_text(error e) noexcept
{
    switch (e) {
    case error::session_not_open: return "the session is not open; begin one first";
    case error::session_ended_by_peer:
        return "the peer ended the session; see its condition, or its log";
    case error::link_not_attached: return "the link is not attached; attach it first";
    case error::link_detached_by_peer:
        return "the peer detached the link; see its condition, or its log";
    case error::link_refused:
        return "the peer refused the link; check the address, your permissions and the error "
               "condition";
    case error::link_name_in_use:
        return "a link with this name and role already exists; choose another name or close that "
               "link";
    case error::unsent_transfer_acknowledged:
        return "the peer's next-incoming-id is ahead of the transfers sent; the peer's count is "
               "wrong";
    case error::window_violation:
        return "the peer exceeded the session window or sent a flow with the wrong "
               "next-outgoing-id";
    case error::transfer_limit_exceeded:
        return "more deliveries than the link's credit allows; the sender has to wait for credit";
    case error::message_size_exceeded:
        return "the message is larger than the link's max-message-size; send a smaller message or "
               "raise the limit";
    case error::invalid_delivery_id:
        return "the peer sent a delivery-id or a range of ids that is out of sequence";
    case error::unattached_handle: return "the peer sent a frame for a handle that is not attached";
    case error::handle_in_use: return "the peer sent an attach for a handle that is already in use";
    case error::no_credit:
        return "the receiver has granted no credit; try again later, or use send(), which waits";
    case error::delivery_aborted:
        return "the sender aborted the delivery before it was complete; nothing was delivered";
    case error::body_source_failed:
        return "the source of the body failed, so the delivery was aborted; send it again";
    case error::invalid_state: return "the call is not valid in the object's current state or role";
    case error::invalid_argument: return "invalid argument; see the function's documentation";
    case error::resource_limit_exceeded:
        return "a configured limit was reached; raise the limit or reduce the load";
    case error::already_settled: return "the delivery is settled; its outcome cannot change";
    default: return nullptr;
    }
}

char const* upper_text(error e) noexcept
{
    switch (e) {
    case error::sasl_no_common_mechanism:
        return "the peer offers no usable SASL mechanism; provide credentials, or enable a "
               "mechanism on the peer";
    case error::sasl_auth_failed:
        return "the peer refused the credentials; check user name and password";
    case error::sasl_system_error:
        return "the peer could not check the credentials; try later or see its log";
    case error::sasl_required:
        return "the peer requires SASL; connect with SASL (ANONYMOUS if there is no user)";
    case error::sasl_temporary_error:
        return "the peer is temporarily unable to check credentials; try again later";
    case error::sasl_server_not_proven:
        return "the peer did not prove that it knows the password; it may be an impostor, so "
               "nothing more was sent";
    case error::sasl_unencrypted:
        return "a password or token would be sent unencrypted; use amqps://, or set "
               "allow_plain_unencrypted";
    case error::invalid_url:
        return "the URL is invalid; use the form amqp://user:password@host:port/";
    case error::resolve_failed:
        return "the host name does not resolve; check its spelling and the DNS configuration";
    case error::connect_failed:
        return "the connection attempt failed; check the host and port, and that the peer is "
               "running";
    case error::timed_out: return "the operation timed out; try again or allow more time";
    case error::operation_aborted: return "the operation was cancelled, or its object was closed";
    case error::outcome_unknown:
        return "the message was sent, but its outcome was lost; it may or may not have arrived, "
               "resend if duplicates do no harm";
    case error::closed_locally: return "closed by this side; open a new one";
    case error::rejected:
        return "the peer rejected the message; see the error condition, and retry later if it "
               "names a resource limit, such as a full queue";
    case error::released: return "the peer released the message unprocessed; it may be sent again";
    case error::modified: return "the peer did not accept the message; it may be sent again";
    case error::stale_delivery:
        return "the delivery's link was closed or lost; the peer will deliver the message again";
    case error::inbox_overflow:
        return "the session ended because too many requests waited for a handler; return from "
               "handlers sooner or raise events_max";
    case error::queue_full: return "a bounded queue is full; try again later";
    case error::not_found:
        return "nothing with that name exists; check the name, or create it first";
    case error::precondition_failed:
        return "it already exists with different settings, or the peer lacks a requested feature";
    case error::audit_violation:
        return "the connection's auditor found a violation of the AMQP standard";
    case error::transaction_rolled_back:
        return "the transaction was rolled back and had no effect; see the error condition, then "
               "retry it";
    case error::transaction_in_doubt:
        return "the peer did not confirm the commit; check on the peer whether it took effect";
    case error::out_of_resources:
        return "out of memory or threads; reduce the load or raise the process's limits";
    case error::listen_failed: return "cannot listen on the address; is the port in use?";
    default: return nullptr;
    }
}

char const* security_text(error e) noexcept
{
    switch (e) {
    case error::tls_setup_failed:
        return "the TLS settings cannot be used; check the certificate, key and CA options";
    case error::tls_verify_failed:
        return "the peer's certificate failed verification; check the trusted CAs, the host name "
               "and the expiry date";
    case error::tls_refused:
        return "the peer refused TLS; check whether it requires a client certificate, and see its "
               "log";
    case error::tls_handshake_failed:
        return "the TLS handshake failed; check that the peer supports TLS 1.2 or 1.3 on this port";
    case error::websocket_failed:
        return "the WebSocket handshake for AMQP failed; check the port and path";
    default: return nullptr;
    }
}

std::optional<std::errc> portable_condition(error e) noexcept
{
    switch (e) {
    case error::timed_out:
    case error::handshake_timeout:
    case error::idle_timeout_expired: return std::errc::timed_out;
    case error::operation_aborted: return std::errc::operation_canceled;
    case error::invalid_argument:
    case error::invalid_url: return std::errc::invalid_argument;
    case error::connection_lost: return std::errc::connection_reset;
    case error::connection_not_open: return std::errc::not_connected;
    case error::out_of_resources: return std::errc::not_enough_memory;
    case error::message_size_exceeded: return std::errc::message_size;
    case error::queue_full: return std::errc::no_buffer_space;
    case error::no_credit: return std::errc::operation_would_block;
    case error::sasl_auth_failed: return std::errc::permission_denied;
    case error::invalid_utf8: return std::errc::illegal_byte_sequence;
    default: return std::nullopt;
    }
}

class category final : public std::error_category {
public:
    char const* name() const noexcept override { return "sluice"; }

    std::error_condition default_error_condition(int value) const noexcept override
    {
        auto const portable = portable_condition(static_cast<error>(value));
        return portable ? std::error_condition{*portable} : std::error_condition{value, *this};
    }

    std::string message(int value) const override
    {
        if (value == 0)
            return "no error";
        auto const e = static_cast<error>(value);
        for (auto const text : {codec_text, body_text, frame_text, endpoint_text, upper_text, security_text})
            if (auto const* const found = text(e))
                return found;
        return "unknown sluice error " + std::to_string(value) + "; use matching library versions";
    }
};

}  // namespace

std::error_category const& sluice_category() noexcept
{
    static never_destroyed<category const> const instance;
    return *instance;
}

void detail::throw_system_error(std::error_code code) { throw std::system_error{code}; }

}  // namespace sluice
