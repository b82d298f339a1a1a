// Whether OpenSSL can still be called while the process exits.
#pragma once

namespace sluice::net {

/// Call this before OpenSSL. If nothing has used OpenSSL yet, it cancels OpenSSL's cleanup at exit,
/// which would run before the destructors of the application's globals.
/// @returns false once OpenSSL has cleaned up; most of its functions then crash
bool keep_openssl() noexcept;

/// The same. @throws boost::system::system_error with error::out_of_resources and `openssl_gone`
void require_openssl();

inline constexpr char const* openssl_gone =
    "OpenSSL has shut down, probably because the process is exiting; to prevent that, call "
    "OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL) before the first use of OpenSSL";

}  // namespace sluice::net
