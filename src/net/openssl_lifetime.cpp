// Keeps OpenSSL alive until the process ends.
#include "net/openssl_lifetime.hpp"

#include <sluice/net/error.hpp>

#include <openssl/crypto.h>

namespace sluice::net {

// Doing this when the library is loaded would make CRYPTO_set_mem_functions() fail in main().
bool keep_openssl() noexcept { return OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr) == 1; }

void require_openssl()
{
    if (!keep_openssl())
        throw_error(make_error_code(error::out_of_resources), openssl_gone);
}

}  // namespace sluice::net
