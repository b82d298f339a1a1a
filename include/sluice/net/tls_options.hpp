// What TLS is set up with: plain structs with defaults.
#pragma once

#include <sluice/export.hpp>

#include <memory>
#include <string>

struct ssl_ctx_st;  // OpenSSL's SSL_CTX

namespace sluice::net {

/// Takes a new reference to an OpenSSL `SSL_CTX`, for the `context` options below. The caller keeps
/// its own. Sluice never modifies the context, and the caller must not while it is in use. Its
/// callbacks run on I/O threads, and their data must outlive the connections.
/// @throws boost::system::system_error with error::invalid_argument if `context` is null
SLUICE_EXPORT std::shared_ptr<ssl_ctx_st> share_ssl_context(ssl_ctx_st* context);

/// A client's side. Each `_file` member is the name of a PEM, DER, PKCS#7 or PKCS#12 file, or the
/// content itself. Revocation lists in the CA file are applied.
struct tls_client_options {
    std::string ca_file{};       ///< whom to trust, and nobody else; empty: the system's CAs
    std::string cert_file{};     ///< this side's certificate, then those up to its CA; empty: none
    std::string key_file{};      ///< its key; empty: it is in cert_file
    std::string key_password{};  ///< for an encrypted key and for PKCS#12 files
    /// The peer's chain and host name. false: whoever answers is taken for the peer, and may read
    /// and change everything.
    bool verify = true;
    std::string server_name{};  ///< asked for (SNI) and checked; empty: the host connected to
    /// Your own `SSL_CTX`, instead of the files. The other members still apply.
    std::shared_ptr<ssl_ctx_st> context{};
    /// If the server's certificate has no DNS name in its subjectAltName, verifies its common name
    /// instead of refusing it. All other checks stay. It requires `verify`.
    bool allow_common_name = false;
};

/// Whether the options provide a client certificate, which SASL EXTERNAL needs.
SLUICE_EXPORT bool has_certificate(tls_client_options const& options) noexcept;

/// A listener's side; files as above.
struct tls_server_options {
    std::string cert_file{};       ///< the certificate, then those up to its CA
    std::string key_file{};        ///< its key; empty: it is in cert_file
    std::string key_password{};    ///< for an encrypted key and for PKCS#12 files
    std::string client_ca_file{};  ///< whose certificates clients may show; empty: not asked for
    bool client_required = true;   ///< with client_ca_file: a client without one is refused
    /// Your own `SSL_CTX`, instead of all the above. Its verify mode controls mutual TLS.
    std::shared_ptr<ssl_ctx_st> context{};
};

}  // namespace sluice::net
