// Builds TLS contexts from the options.
#include "net/tls_file.hpp"
#include "net/tls_trust.hpp"

#include <algorithm>
#include <vector>

namespace sluice::net {
namespace {

constexpr std::size_t read_ahead = std::size_t{33} * 1024;  // two records of the largest size

/// The enabled cipher suites of TLS 1.2, in order of preference.
std::vector<std::string> cipher_names(SSL_CTX const* context)
{
    std::vector<std::string> names;
    auto const* const ciphers = SSL_CTX_get_ciphers(context);
    for (int i = 0; i < sk_SSL_CIPHER_num(ciphers); ++i)
        if (auto const* const cipher = sk_SSL_CIPHER_value(ciphers, i);
            SSL_CIPHER_get_kx_nid(cipher) != NID_kx_any)
            names.emplace_back(SSL_CIPHER_get_name(cipher));
    return names;
}

/// A new context has the system's OpenSSL configuration. This only ever narrows it.
bool restrict_protocols(SSL_CTX* context)
{
    auto const allowed = cipher_names(context);
    std::string common;
    // Forward secrecy always; CBC for the brokers that have nothing newer.
    if (SSL_CTX_set_cipher_list(context, "ECDHE+AESGCM:ECDHE+CHACHA20:DHE+AESGCM:ECDHE+AES:!aNULL")
        == 1)
        for (auto const& name : cipher_names(context))
            if (std::ranges::find(allowed, name) != allowed.end())
                common += name + ':';
    auto const oldest = std::max<long>(SSL_CTX_get_min_proto_version(context),
                                       common.empty() ? TLS1_3_VERSION : TLS1_2_VERSION);
    auto const newest = SSL_CTX_get_max_proto_version(context);
    return (newest == 0 || newest >= oldest) && SSL_CTX_set_min_proto_version(context, oldest) == 1
           && (common.empty() || SSL_CTX_set_cipher_list(context, common.c_str()) == 1);
}

ssl_context_ptr make_raw(SSL_METHOD const* method)
{
    ERR_clear_error();
    ssl_context_ptr out{SSL_CTX_new(method)};
    if (!out)
        throw setup_fault{"OpenSSL cannot be used: " + last_reason()};
    auto* const raw = out.get();
    if (!restrict_protocols(raw))
        throw setup_fault{"the system's OpenSSL configuration allows neither TLS 1.3 nor TLS 1.2 "
                          "with forward secrecy"};
    SSL_CTX_set_session_cache_mode(raw, SSL_SESS_CACHE_OFF);
    return out;
}

void load_own(SSL_CTX* into, std::string const& certificate, std::string const& key,
              std::string const& password)
{
    bool const combined = key.empty() || key == certificate;  // a pipe can be read only once
    auto const chain = read_tls_file(
        certificate, combined ? tls_file_role::certificate_and_key : tls_file_role::certificate,
        password);
    auto const separate = combined ? tls_file{} : read_tls_file(key, tls_file_role::key, password);
    auto const& secret = combined ? chain : separate;
    auto const flags =
        X509_VERIFY_PARAM_get_flags(X509_STORE_get0_param(SSL_CTX_get_cert_store(into)));
    if (!chain.crls.empty() && (flags & X509_V_FLAG_CRL_CHECK) == 0)
        throw setup_fault{
            chain.name
            + " contains a revocation list, which has no effect there; move it to the CA file"};
    auto const leaf = std::ranges::find_if(chain.certificates, [&](x509_ptr const& candidate) {
        return X509_check_private_key(candidate.get(), secret.key.get()) == 1;
    });
    if (leaf == chain.certificates.end())
        throw setup_fault{"the key in " + secret.name + " does not belong to " + chain.name};
    ERR_clear_error();
    bool usable = SSL_CTX_use_certificate(into, leaf->get()) == 1
                  && SSL_CTX_use_PrivateKey(into, secret.key.get()) == 1
                  && SSL_CTX_clear_chain_certs(into) == 1;
    for (auto const& issuer : chain.certificates)
        usable = usable && (issuer == *leaf || SSL_CTX_add1_chain_cert(into, issuer.get()) == 1);
    if (!usable)
        throw setup_fault{chain.name + " cannot be used: " + last_reason()};
}

std::shared_ptr<tls_context> adopt_context(tls_client_options const& o)
{
    if (!o.ca_file.empty() || !o.cert_file.empty() || !o.key_file.empty()
        || !o.key_password.empty())
        throw setup_fault{"tls.context cannot be combined with ca_file, cert_file, key_file or "
                          "key_password; load them into the context"};
    if (!o.verify && SSL_CTX_get_verify_mode(o.context.get()) != SSL_VERIFY_NONE)
        throw setup_fault{"tls.verify is false, but tls.context requires verification"};
    return std::make_shared<tls_context>(o.context, o);
}

std::shared_ptr<tls_context> adopt_context(tls_server_options const& o)
{
    if (!o.client_ca_file.empty() || !o.cert_file.empty() || !o.key_file.empty()
        || !o.key_password.empty() || !o.client_required)
        throw setup_fault{"tls.context cannot be combined with other TLS options; set certificates "
                          "and the verify mode on the context"};
    bool const verifies = (SSL_CTX_get_verify_mode(o.context.get()) & SSL_VERIFY_PEER) != 0;
    return std::make_shared<tls_context>(o.context, verifies, tls_context::origin::caller);
}

template <class F>
result<tls_context_ptr> guarded(std::string* fault, F make)
{
    try {
        if (!keep_openssl())
            throw setup_fault{openssl_gone};
        return tls_context_ptr{make()};
    } catch (setup_fault const& f) {
        ERR_clear_error();
        if (fault)
            *fault = "TLS: " + f.text;
        return unexpected{error::tls_setup_failed};
    }
}

}  // namespace

ssl_ptr tls_context::new_connection() const
{
    ssl_ptr out{SSL_new(raw())};
    auto* const ssl = out.get();
    if (!ssl)
        return out;
    if (SSL_get_min_proto_version(ssl) < TLS1_2_VERSION)
        SSL_set_min_proto_version(ssl, TLS1_2_VERSION);
    SSL_set_options(ssl, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
    SSL_set_mode(ssl, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER
                          | SSL_MODE_RELEASE_BUFFERS | SSL_MODE_AUTO_RETRY);
    SSL_set_read_ahead(ssl, 1);  // one read of the socket for many records
    SSL_set_default_read_buffer_len(ssl, read_ahead);
    return out;
}

std::shared_ptr<SSL_CTX> share_ssl_context(SSL_CTX* context)
{
    require_openssl();
    if (!context || SSL_CTX_up_ref(context) != 1)
        throw_error(make_error_code(error::invalid_argument),
                    "share_ssl_context needs a valid SSL_CTX");
    return ssl_context_ptr{context};
}

bool has_certificate(tls_client_options const& options) noexcept
{
    if (auto* const context = options.context.get())
        return SSL_CTX_get0_certificate(context) || SSL_CTX_get_client_cert_cb(context);
    return !options.cert_file.empty();
}

result<tls_context_ptr> make_tls_client(tls_client_options const& o, std::string* fault)
{
    return guarded(fault, [&] {
        if (o.allow_common_name && !o.verify)
            throw setup_fault{"tls.allow_common_name has no effect while tls.verify is false"};
        if (o.context)
            return adopt_context(o);
        auto raw = make_raw(TLS_client_method());
        if (!o.ca_file.empty())
            trust_ca_file(raw.get(), o.ca_file, o.key_password);
        else if (o.verify)
            trust_system(raw.get());
        if (!o.cert_file.empty())
            load_own(raw.get(), o.cert_file, o.key_file, o.key_password);
        else if (!o.key_file.empty())
            throw setup_fault{
                "a key is set without a certificate; set tls.cert_file (--tls-cert) too"};
        return std::make_shared<tls_context>(std::move(raw), o);
    });
}

result<tls_context_ptr> make_tls_server(tls_server_options const& o, std::string* fault)
{
    return guarded(fault, [&] {
        if (o.context)
            return adopt_context(o);
        if (o.cert_file.empty())
            throw setup_fault{"a listener needs a certificate and its key; none is given"};
        auto raw = make_raw(TLS_server_method());
        SSL_CTX_set_options(raw.get(), SSL_OP_CIPHER_SERVER_PREFERENCE);
        auto const asks = !o.client_ca_file.empty();
        if (asks) {
            auto const cas = read_tls_file(o.client_ca_file, tls_file_role::ca, o.key_password);
            trust_file(raw.get(), cas);
            for (auto const& ca : cas.certificates)
                if (SSL_CTX_add_client_CA(raw.get(), ca.get()) != 1)
                    throw setup_fault{cas.name + " cannot be used: " + last_reason()};
            SSL_CTX_set_verify(raw.get(),
                               SSL_VERIFY_PEER
                                   | (o.client_required ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0),
                               nullptr);
        }
        load_own(raw.get(), o.cert_file, o.key_file, o.key_password);
        return std::make_shared<tls_context>(std::move(raw), asks, tls_context::origin::options);
    });
}

}  // namespace sluice::net
