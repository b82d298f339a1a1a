// What is said when TLS fails: which check, of whose certificate, and what to do.
#include "net/tls_detail.hpp"

#include <sluice/codec/printable.hpp>

namespace sluice::net {
namespace {

constexpr int value_truncated = 1;
constexpr int value_dropped_at_once = 2;
constexpr int value_without_openssl = 3;
constexpr int value_alert = 0x100;     // and the alert's number
constexpr int value_reason = 0x10000;  // and OpenSSL's

std::string text_of(ASN1_STRING const* from)
{
    unsigned char* raw = nullptr;
    auto const size = from ? ASN1_STRING_to_UTF8(&raw, from) : -1;
    if (size < 0)
        return {};
    std::string out{reinterpret_cast<char const*>(raw), static_cast<std::size_t>(size)};
    OPENSSL_free(raw);
    return out;
}

std::string contents(BIO* bio)
{
    char* data = nullptr;
    auto const size = BIO_get_mem_data(bio, &data);
    return size > 0 ? std::string{data, static_cast<std::size_t>(size)} : std::string{};
}

std::string time_text(ASN1_TIME const* t)
{
    bio_ptr const out{BIO_new(BIO_s_mem())};
    if (!out || !t || ASN1_TIME_print(out.get(), t) != 1)
        return "an unreadable date";
    return contents(out.get());
}

std::string address_text(ASN1_OCTET_STRING const* ip)
{
    auto const* const data = ASN1_STRING_get0_data(ip);
    auto const size = static_cast<std::size_t>(ASN1_STRING_length(ip));
    namespace asio = boost::asio::ip;
    if (asio::address_v4::bytes_type four; size == four.size()) {
        std::copy_n(data, size, four.begin());
        return asio::address_v4{four}.to_string();
    }
    if (asio::address_v6::bytes_type six; size == six.size()) {
        std::copy_n(data, size, six.begin());
        return asio::address_v6{six}.to_string();
    }
    return {};
}

/// As OpenSSL prints them: "DNS:example.org, IP:192.0.2.1".
std::string names_of(X509 const* certificate)
{
    auto* const names = static_cast<GENERAL_NAMES*>(
        X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr));
    std::string out;
    for (int i = 0; i < sk_GENERAL_NAME_num(names); ++i) {
        auto const* const name = sk_GENERAL_NAME_value(names, i);
        auto const text = name->type == GEN_DNS     ? text_of(name->d.dNSName)
                          : name->type == GEN_IPADD ? address_text(name->d.iPAddress)
                                                    : std::string{};
        if (!text.empty())
            out.append(out.empty() ? "" : ", ")
                .append(name->type == GEN_DNS ? "DNS:" : "IP:")
                .append(text);
    }
    GENERAL_NAMES_free(names);
    return printable(out);
}

std::string name_advice(handshake_fault const& f, verify_fault const& v)
{
    std::string const or_set = ", or set tls.server_name (--tls-server-name)";
    if (v.code == X509_V_ERR_IP_ADDRESS_MISMATCH
        && (", " + v.names + ",").contains(", DNS:" + f.wanted_name + ","))
        return "it is for " + v.names
               + "; the address is listed as a DNS name, so the server's "
                 "certificate needs the entry IP:"
               + f.wanted_name + " in its subjectAltName";
    if (!v.names.empty())
        return "it is for " + v.names + "; connect to one of these names" + or_set;
    if (v.common_name.empty())
        return "it lists no host name or address at all; the server needs a certificate with a "
               "subjectAltName";
    if (f.allows_common_name)
        return "its common name is '" + v.common_name + "'; connect to that name" + or_set;
    return "it has no subjectAltName with a host name or address; to verify its common name '"
           + v.common_name + "' instead, set tls.allow_common_name (--tls-allow-common-name)";
}

std::string check_text(handshake_fault const& f, verify_fault const& v)
{
    auto const whose = "the certificate \"" + v.subject + "\"";
    auto const trust = f.server ? "client_ca_file (--tls-client-ca)" : "tls.ca_file (--tls-ca)";
    switch (v.code) {
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
        return whose + " is not for '" + f.wanted_name + "'; " + name_advice(f, v);
    case X509_V_ERR_CERT_REVOKED:
        return whose + " was revoked by the CA \"" + v.issuer + "\"; the peer needs a new one";
    case X509_V_ERR_CRL_HAS_EXPIRED:
        return "the revocation list of the CA \"" + v.issuer
               + "\" has expired; put a current one into " + trust;
    case X509_V_ERR_UNABLE_TO_GET_CRL:
    case X509_V_ERR_UNABLE_TO_GET_CRL_ISSUER:
    case X509_V_ERR_CRL_SIGNATURE_FAILURE:
        return "the revocation list of the CA \"" + v.issuer + "\" cannot be verified; " + trust
               + " must contain the issuers of all its certificates and revocation lists";
    case X509_V_ERR_CERT_HAS_EXPIRED:
        return whose + " expired on " + v.until
               + "; the peer needs a new one, or the system clock is wrong";
    case X509_V_ERR_CERT_NOT_YET_VALID:
        return whose + " is not valid before " + v.from + "; check the system clock";
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
        return whose + " is self-signed and not trusted here; put it into " + trust
               + " if it is the peer's";
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:  // the peer sends its CA's, too
        return "the peer's certificate leads to the CA \"" + v.subject
               + "\", which is not trusted here; put that CA into " + trust + " if you trust it";
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
        return whose + " is signed by the CA \"" + v.issuer + "\", which is not trusted here; put "
               + "that CA into " + trust
               + ", or configure the peer to send its intermediate certificates";
    case X509_V_ERR_INVALID_PURPOSE:
        return whose + " has the wrong extended key usage for its role; the "
               + "peer needs another one";
    default: return whose + " failed verification: " + X509_verify_cert_error_string(v.code);
    }
}

/// The number of the alert that the peer sent, or 0.
int alert_of(unsigned long openssl) noexcept
{
    auto const reason = ERR_GET_REASON(openssl);
    auto const is_alert = ERR_GET_LIB(openssl) == ERR_LIB_SSL && reason >= SSL_AD_REASON_OFFSET
                          && reason < SSL_AD_REASON_OFFSET + 256;
    return is_alert ? reason - SSL_AD_REASON_OFFSET : 0;
}

std::string alert_text(int alert)
{
    auto const number = std::to_string(alert);
    switch (alert) {
    case SSL_AD_CERTIFICATE_REQUIRED:
        return "it requires a certificate, and none is configured (alert " + number
               + "); set tls.cert_file and key_file (--tls-cert, --tls-key)";
    case SSL_AD_UNKNOWN_CA:
        return "it does not trust the CA of our certificate (alert " + number
               + "); add that CA to the peer, or use a certificate from a CA that it trusts";
    case SSL_AD_CERTIFICATE_EXPIRED:
        return "our certificate has expired (alert " + number + "); use a new one";
    case SSL_AD_BAD_CERTIFICATE:
    case SSL_AD_UNSUPPORTED_CERTIFICATE:
    case SSL_AD_CERTIFICATE_REVOKED:
    case SSL_AD_CERTIFICATE_UNKNOWN:
    case SSL_AD_ACCESS_DENIED:
        return "it does not accept our certificate (alert " + number + ", "
               + SSL_alert_desc_string_long(alert) + "); see the peer's log";
    case SSL_AD_PROTOCOL_VERSION:
        return "it has no version of TLS in common with us: we support 1.2 and 1.3, unless the "
               "OpenSSL configuration excludes one (alert "
               + number + ")";
    case SSL_AD_HANDSHAKE_FAILURE:
        return "it has no ciphers in common with us, or requires a certificate (alert " + number
               + "); set tls.cert_file and key_file if it does";
    case SSL_AD_UNRECOGNIZED_NAME:
        return "it has no certificate for the requested name (alert " + number
               + "); check the host name, or set tls.server_name";
    default: return "alert " + number + ", " + SSL_alert_desc_string_long(alert);
    }
}

bool looks_like_tls(std::string const& first) noexcept
{
    // A record of handshake or alert, of major version 3 [RFC 8446, 5.1]
    return first.empty()
           || ((first[0] == 0x16 || first[0] == 0x15) && (first.size() < 2 || first[1] == 3));
}

std::string foreign_text(handshake_fault const& f)
{
    auto const& first = f.first_octets;
    auto const http = first.starts_with("GET ") || first.starts_with("HTTP")
                      || first.starts_with("POST") || first.starts_with("HEAD");
    auto const* const speaks = first.starts_with("AMQP") ? "AMQP without TLS"
                               : http                    ? "HTTP without TLS"
                                                         : "something that is not TLS";
    return std::string{"it speaks "} + speaks
           + (f.server ? " to a TLS port; it must connect with amqps:// (or wss://)"
                       : "; use amqp:// (or ws://), or its TLS port");
}

class tls_errors final : public boost::system::error_category {
public:
    char const* name() const noexcept override { return "tls"; }

    std::string message(int value) const override
    {
        if (value == value_truncated)
            return "the connection was cut off without a TLS close_notify; data may be missing";
        if (value == value_dropped_at_once)
            return "the peer disconnected right after the TLS handshake (no close_notify); it may "
                   "require a client certificate, or a different one "
                   "(tls.cert_file); see the peer's log";
        if (value == value_without_openssl)
            return openssl_gone;
        if (value >= value_reason) {
            auto const* const text = ERR_reason_error_string(
                ERR_PACK(ERR_LIB_SSL, 0, static_cast<unsigned long>(value - value_reason)));
            return std::string{"TLS protocol error: "} + (text ? text : "no reason given");
        }
        return "the peer ended TLS: " + alert_text(value - value_alert);
    }
};

}  // namespace

std::string name_text(X509_NAME const* name)
{
    bio_ptr const out{BIO_new(BIO_s_mem())};
    constexpr auto flags = XN_FLAG_RFC2253 & ~static_cast<unsigned long>(ASN1_STRFLGS_ESC_MSB);
    if (!out || X509_NAME_print_ex(out.get(), name, 0, flags) < 0)
        return {};
    return contents(out.get());
}

std::string common_name(X509 const* certificate)
{
    auto const* const subject = X509_get_subject_name(certificate);
    auto last = -1;
    for (auto at = last; (at = X509_NAME_get_index_by_NID(subject, NID_commonName, at)) >= 0;)
        last = at;
    if (last < 0)
        return {};
    auto out = text_of(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, last)));
    return out.find('\0') == out.npos ? out : std::string{};
}

bool has_only_common_name(X509 const* certificate, std::string const& address)
{
    return names_of(certificate).empty() && common_name(certificate) == address;
}

verify_fault make_fault(int code, X509* certificate)
{
    verify_fault out;
    out.code = code;
    if (!certificate)
        return out;
    out.subject = printable(name_text(X509_get_subject_name(certificate)));
    out.issuer = printable(name_text(X509_get_issuer_name(certificate)));
    out.names = names_of(certificate);
    out.common_name = printable(common_name(certificate));
    out.from = time_text(X509_get0_notBefore(certificate));
    out.until = time_text(X509_get0_notAfter(certificate));
    return out;
}

connect_result explain(handshake_fault const& f)
{
    auto const told = [&](error code, std::string const& text) {
        return connect_result{to_boost(code), "TLS with " + f.peer + ": " + text, nullptr};
    };
    if (f.without_openssl)
        return told(error::tls_setup_failed, openssl_gone);
    if (f.invalid_name)
        return told(error::tls_verify_failed, "this is not a valid host name for a certificate");
    if (f.verify)
        return told(error::tls_verify_failed, check_text(f, *f.verify));
    auto const reason = ERR_GET_REASON(f.openssl);
    if (auto const alert = alert_of(f.openssl))
        return told(alert == SSL_AD_PROTOCOL_VERSION ? error::tls_handshake_failed
                                                     : error::tls_refused,
                    "the peer refused: " + alert_text(alert));
    if (!looks_like_tls(f.first_octets))
        return told(error::tls_handshake_failed, foreign_text(f));
    if (f.io && f.io != boost::asio::error::eof)
        return told(error::connect_failed,
                    "connection lost during the handshake: " + f.io.message());
    if (f.ended || f.io)
        return told(error::connect_failed,
                    f.first_octets.empty()
                        ? "the peer closed the connection at the start of the handshake; does "
                          "it speak TLS on this port?"
                        : "the peer closed the connection during the "
                          "handshake; see the peer's log");
    switch (reason) {
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_WRONG_SSL_VERSION:
    case SSL_R_VERSION_TOO_LOW:
        return told(error::tls_handshake_failed,
                    "the peer's TLS version is too old; 1.2 or 1.3 is needed, and the OpenSSL "
                    "configuration may require 1.3");
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
        return told(error::tls_verify_failed,
                    "the peer showed no certificate, and one is required here");
    default: break;
    }
    auto const* const text = ERR_reason_error_string(f.openssl);
    return told(error::tls_handshake_failed, text ? text : "OpenSSL gives no reason");
}

error_code tls_error(unsigned long openssl) noexcept
{
    if (auto const alert = alert_of(openssl))
        return {value_alert + alert, tls_category()};
    auto const reason = ERR_GET_REASON(openssl);
    if (reason == SSL_R_UNEXPECTED_EOF_WHILE_READING)
        return tls_truncated();
    return {value_reason + reason, tls_category()};
}

error_code tls_without_openssl() noexcept { return {value_without_openssl, tls_category()}; }

error_code tls_truncated() noexcept { return {value_truncated, tls_category()}; }

error_code tls_dropped_at_once() noexcept { return {value_dropped_at_once, tls_category()}; }

boost::system::error_category const& tls_category() noexcept
{
    static tls_errors const instance;
    return instance;
}

std::error_code why_lost(error_code ended_with) noexcept
{
    if (ended_with.category() == tls_category()) {
        switch (ended_with.value() - value_alert) {
        case SSL_AD_HANDSHAKE_FAILURE:
        case SSL_AD_BAD_CERTIFICATE:
        case SSL_AD_UNSUPPORTED_CERTIFICATE:
        case SSL_AD_CERTIFICATE_REVOKED:
        case SSL_AD_CERTIFICATE_EXPIRED:
        case SSL_AD_CERTIFICATE_UNKNOWN:
        case SSL_AD_UNKNOWN_CA:
        case SSL_AD_ACCESS_DENIED:
        case SSL_AD_CERTIFICATE_REQUIRED: return make_error_code(error::tls_refused);
        default: break;
        }
    }
    return make_error_code(error::connection_lost);
}

}  // namespace sluice::net
