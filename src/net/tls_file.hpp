// Reads certificates, private keys and revocation lists from PEM, DER, PKCS#7 and PKCS#12.
#pragma once

#include "net/tls_detail.hpp"

#include <cstdint>
#include <string>
#include <vector>

namespace sluice::net {

/// Thrown while a TLS context is set up. The text contains no secret.
struct setup_fault {
    std::string text;
};

/// The reason for OpenSSL's most recent error on this thread.
std::string last_reason();

using crl_ptr = std::unique_ptr<X509_CRL, openssl_free<X509_CRL_free>>;

/// What a file must contain.
enum class tls_file_role : std::uint8_t { ca, certificate, key, certificate_and_key };

struct tls_file {
    std::string name;  ///< for errors: "the CA file 'ca.pem'"
    std::vector<x509_ptr> certificates;
    std::vector<crl_ptr> crls;
    pkey_ptr key;
};

/// Whether `source` is the content of a file and not its name.
bool is_tls_content(std::string_view source) noexcept;

/// `source` is a file name or the content itself; the format is detected from the content. For CAs,
/// it may also name a directory that `openssl rehash` has prepared.
/// Throws `setup_fault` if any part is damaged or the file lacks what `role` requires.
tls_file read_tls_file(std::string const& source, tls_file_role role, std::string const& password);

/// Bytes that may be a private key.
struct wiped_text {
    explicit wiped_text(std::string text) noexcept : value{std::move(text)} {}
    wiped_text(wiped_text const&) = delete;
    wiped_text(wiped_text&&) noexcept = default;
    wiped_text& operator=(wiped_text const&) = delete;
    wiped_text& operator=(wiped_text&&) = delete;
    ~wiped_text() { OPENSSL_cleanse(value.data(), value.size()); }

    std::string value;
};

/// The two halves of read_tls_file(). Decoding takes far longer than reading.
class tls_file_content {
public:
    /// Reads the file, or those of a directory. Throws `setup_fault`.
    tls_file_content(std::string const& source, tls_file_role role);

    /// Throws `setup_fault`.
    tls_file decode(std::string const& password) const;
    /// A SHA-256 digest. If two are equal, decode() gives the same certificates and lists.
    std::string digest(std::string const& password) const;

private:
    struct part {
        std::string name;
        wiped_text bytes;
    };

    void read_directory(std::string const& directory);

    tls_file_role role_;
    bool is_directory_ = false;
    std::string name_;
    std::vector<part> parts_;
};

}  // namespace sluice::net
