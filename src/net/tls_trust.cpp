// Which certificates a TLS context trusts, and which are revoked.
#include "net/tls_trust.hpp"

#include "codec/never_destroyed.hpp"
#include "net/platform/platform.hpp"
#include "net/small_file.hpp"

#include <algorithm>
#include <cstdlib>
#include <list>
#include <mutex>
#include <new>
#include <sstream>

namespace sluice::net {
namespace {

using store_ptr = std::unique_ptr<X509_STORE, openssl_free<X509_STORE_free>>;

struct store_cache {
    std::mutex mutex;
    std::string stamp;
    store_ptr store;
};

/// The stores of the CA files that were used last, the most recent first, by their digests.
struct recent_stores {
    static constexpr std::size_t count_max = 16;
    std::mutex mutex;
    std::list<std::pair<std::string, store_ptr>> stores;
};

constexpr unsigned long check_revocation = X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL;

bool contains_every_issuer(std::vector<x509_ptr> const& certificates)
{
    return std::ranges::all_of(certificates, [&](x509_ptr const& subject) {
        return std::ranges::any_of(certificates, [&](x509_ptr const& issuer) {
            return X509_check_issued(issuer.get(), subject.get()) == X509_V_OK;
        });
    });
}

std::string environment_or(char const* variable, char const* fallback)
{
    auto const* const value = std::getenv(variable);  // NOLINT(concurrency-mt-unsafe)
    return value ? value : fallback;
}

/// The environment overrides the Windows store, as it overrides the default paths elsewhere.
bool uses_native_store()
{
    return platform::is_windows && environment_or(X509_get_default_cert_file_env(), "").empty()
           && environment_or(X509_get_default_cert_dir_env(), "").empty();
}

void add_root(X509_STORE* store, std::string const& encoded)
{
    auto const* at = reinterpret_cast<unsigned char const*>(encoded.data());
    if (x509_ptr const certificate{d2i_X509(nullptr, &at, static_cast<long>(encoded.size()))})
        X509_STORE_add_cert(store, certificate.get());
    ERR_clear_error();
}

store_ptr load_native_store(std::vector<std::string> const& roots)
{
    store_ptr store{X509_STORE_new()};
    if (!store)
        throw std::bad_alloc{};
    for (auto const& root : roots) add_root(store.get(), root);
    return store;
}

std::string der_of(X509* certificate)
{
    std::string out(static_cast<std::size_t>(std::max(i2d_X509(certificate, nullptr), 0)), '\0');
    auto* at = reinterpret_cast<unsigned char*>(out.data());
    i2d_X509(certificate, &at);
    return out;
}

bool lacks_root(X509_STORE_CTX* chain)
{
    std::unique_ptr<X509_STORE_CTX, openssl_free<X509_STORE_CTX_free>> const trial{
        X509_STORE_CTX_new()};
    if (!trial
        || X509_STORE_CTX_init(trial.get(), X509_STORE_CTX_get0_store(chain),
                               X509_STORE_CTX_get0_cert(chain),
                               X509_STORE_CTX_get0_untrusted(chain))
               != 1
        || X509_verify_cert(trial.get()) == 1)
        return false;
    auto const fault = X509_STORE_CTX_get_error(trial.get());
    return fault == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY
           || fault == X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN;
}

/// Asks the system for a root that its store did not list. OpenSSL still verifies everything.
int verify_with_native_roots(X509_STORE_CTX* chain, void*) noexcept
{
    try {
        if (lacks_root(chain)) {
            std::vector<std::string> sent{der_of(X509_STORE_CTX_get0_cert(chain))};
            auto* const others = X509_STORE_CTX_get0_untrusted(chain);
            for (int i = 0; i < sk_X509_num(others); ++i)
                sent.push_back(der_of(sk_X509_value(others, i)));
            if (auto const root = platform::native_root_of(sent))
                add_root(X509_STORE_CTX_get0_store(chain), *root);
        }
    } catch (std::bad_alloc const&) {
        X509_STORE_CTX_set_error(chain, X509_V_ERR_OUT_OF_MEM);
        return 0;
    }
    ERR_clear_error();
    return X509_verify_cert(chain);
}

store_ptr load_system_store(std::string const& bundle)
{
    store_ptr store{X509_STORE_new()};
    if (!store)
        throw std::bad_alloc{};
    X509_STORE_set_default_paths(store.get());
    ERR_clear_error();
    auto const text = detail::read_small_file(bundle, detail::file_kinds::regular, nullptr);
    if (text && text->find("-----BEGIN X509 CRL") != text->npos)
        X509_STORE_set_flags(store.get(), check_revocation);
    return store;
}

}  // namespace

void trust_file(SSL_CTX* context, tls_file const& file)
{
    auto* const store = SSL_CTX_get_cert_store(context);
    for (auto const& certificate : file.certificates)
        if (X509_STORE_add_cert(store, certificate.get()) != 1)
            throw setup_fault{"a certificate in " + file.name
                              + " cannot be used: " + last_reason()};
    for (auto const& crl : file.crls)
        if (X509_STORE_add_crl(store, crl.get()) != 1)
            throw setup_fault{"a revocation list in " + file.name
                              + " cannot be used: " + last_reason()};
    if (!file.crls.empty())
        X509_STORE_set_flags(store, check_revocation);
    // A partial chain stops at a trusted intermediate, and the root's list cannot be verified then.
    if (file.crls.empty() || !contains_every_issuer(file.certificates))
        X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
}

void trust_ca_file(SSL_CTX* context, std::string const& source, std::string const& password)
{
    tls_file_content const content{source, tls_file_role::ca};
    auto digest = content.digest(password);

    static never_destroyed<recent_stores> const recent;
    auto& [mutex, stores] = *recent;
    std::lock_guard const lock{mutex};
    auto const known =
        std::ranges::find_if(stores, [&](auto const& entry) { return entry.first == digest; });
    if (known != stores.end()) {
        stores.splice(stores.begin(), stores, known);
        return SSL_CTX_set1_cert_store(context, known->second.get());
    }
    trust_file(context, content.decode(password));
    auto* const store = SSL_CTX_get_cert_store(context);
    store_ptr shared{X509_STORE_up_ref(store) == 1 ? store : nullptr};
    if (shared)
        stores.emplace_front(std::move(digest), std::move(shared));
    if (stores.size() > recent_stores::count_max)
        stores.pop_back();
}

void trust_system(SSL_CTX* context)
{
    auto const bundle =
        environment_or(X509_get_default_cert_file_env(), X509_get_default_cert_file());
    auto stamp = platform::change_stamp(bundle);
    std::istringstream directories{
        environment_or(X509_get_default_cert_dir_env(), X509_get_default_cert_dir())};
    for (std::string directory;
         std::getline(directories, directory, platform::is_windows ? ';' : ':');)
        stamp += platform::change_stamp(directory);
    auto const native = uses_native_store();
    auto const roots = native ? platform::native_root_certificates() : std::vector<std::string>{};
    for (auto const& root : roots) stamp += root;

    static never_destroyed<store_cache> const cache;
    auto& [mutex, cached_stamp, cached] = *cache;
    std::lock_guard const lock{mutex};
    if (stamp != cached_stamp) {
        cached = native ? load_native_store(roots) : load_system_store(bundle);
        cached_stamp = std::move(stamp);
    }
    SSL_CTX_set1_cert_store(context, cached.get());
    if (native)
        SSL_CTX_set_cert_verify_callback(context, verify_with_native_roots, nullptr);
}

bool issuer_has_no_crl(X509_STORE_CTX* chain)
{
    if (X509_STORE_CTX_get_error(chain) != X509_V_ERR_UNABLE_TO_GET_CRL)
        return false;
    auto* const crls = X509_STORE_CTX_get1_crls(
        chain, X509_get_issuer_name(X509_STORE_CTX_get_current_cert(chain)));
    bool const none = sk_X509_CRL_num(crls) <= 0;
    sk_X509_CRL_pop_free(crls, X509_CRL_free);
    return none;
}

}  // namespace sluice::net
