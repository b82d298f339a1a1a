// Which certificates a TLS context trusts, and which are revoked.
#pragma once

#include "net/tls_file.hpp"

namespace sluice::net {

/// Trusts every certificate in `file`, CA or not, and applies its revocation lists.
void trust_file(SSL_CTX* context, tls_file const& file);

/// As trust_file(), for a client. It reads `source` each time, and decodes it only if it has not
/// seen the same content recently. A time stamp could miss a file that was rewritten in place.
void trust_ca_file(SSL_CTX* context, std::string const& source, std::string const& password);

/// Trusts the system's CAs. They are cached until their file or directories change.
void trust_system(SSL_CTX* context);

/// For a verify callback: true if the error only says that no revocation list was given for the
/// certificate's issuer. A list for one CA must not lock out the certificates of the others.
bool issuer_has_no_crl(X509_STORE_CTX* chain);

}  // namespace sluice::net
