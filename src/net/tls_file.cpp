// Reads certificates, private keys and revocation lists from PEM, DER, PKCS#7 and PKCS#12.
#include "net/tls_file.hpp"

#include "net/pem_blocks.hpp"
#include "net/small_file.hpp"

#include <openssl/evp.h>
#include <openssl/pkcs12.h>

#include <algorithm>
#include <filesystem>
#include <new>
#include <utility>

namespace sluice::net {
namespace {

using pkcs7_ptr = std::unique_ptr<PKCS7, openssl_free<PKCS7_free>>;
using pkcs12_ptr = std::unique_ptr<PKCS12, openssl_free<PKCS12_free>>;

void free_certificates(STACK_OF(X509) * all) { sk_X509_pop_free(all, X509_free); }

bio_ptr memory_bio(std::string_view data)
{
    bio_ptr out{BIO_new_mem_buf(data.data(), static_cast<int>(data.size()))};
    if (!out)
        throw std::bad_alloc{};
    return out;
}

/// The start of an ASN.1 SEQUENCE that cannot be text: a long length, or the INTEGER or OBJECT
/// IDENTIFIER tag of a small key.
bool is_der(std::string_view data) noexcept
{
    return data.size() > 2 && data[0] == 0x30
           && ((static_cast<unsigned char>(data[1]) & 0xf8U) == 0x80 || data[2] == 0x02
               || (data.size() > 4 && data[4] == 0x06));
}

/// Decodes one object and, on success, removes it from `data`.
template <class Owner, class Decode>
Owner take_der(std::string_view& data, Decode decode)
{
    auto const* const begin = reinterpret_cast<unsigned char const*>(data.data());
    auto const* end = begin;
    Owner out{decode(nullptr, &end, static_cast<long>(data.size()))};
    if (out)
        data.remove_prefix(static_cast<std::size_t>(end - begin));
    return out;
}

class tls_file_decoder {
public:
    tls_file_decoder(tls_file& out, bool wants_key, std::string const& password)
        : out_{out}, wants_key_{wants_key}, password_{password}
    {
    }

    void decode(std::string_view content)
    {
        if (content.starts_with("\xfe\xed\xfe\xed") || content.starts_with("\xce\xce\xce\xce"))
            throw setup_fault{out_.name
                              + " is a Java keystore (JKS); convert it with `keytool "
                                "-importkeystore -srckeystore FILE -destkeystore FILE.p12 "
                                "-deststoretype pkcs12`"};
        if (is_der(content))
            return decode_der(content);
        for (auto const& block : split_pem(content))
            if (block.body.empty() || !decode_pem(block))
                throw broken(block.label.ends_with("KEY")   ? "key"
                             : block.label.ends_with("CRL") ? "revocation list"
                                                            : "certificate");
    }

private:
    /// Replaces OpenSSL's default callback, which prompts on the terminal.
    static int give_password(char* into, int size, int, void* user)
    {
        auto& self = *static_cast<tls_file_decoder*>(user);
        self.password_needed_ = true;
        if (self.password_.empty() || self.password_.size() > static_cast<std::size_t>(size))
            return -1;
        std::ranges::copy(self.password_, into);
        return static_cast<int>(self.password_.size());
    }

    setup_fault broken(std::string const& what) const
    {
        if (password_needed_)
            return {out_.name + " is encrypted, and "
                    + (password_.empty() ? "there is no password for it" : "the password is wrong")
                    + "; set tls.key_password (--tls-key-password)"};
        return {out_.name + " contains a broken " + what + "; the file is truncated or damaged"};
    }

    template <class Owner>
    static bool append(std::vector<Owner>& to, Owner item)
    {
        if (!item)
            return false;
        to.push_back(std::move(item));
        return true;
    }

    void append_all(STACK_OF(X509) const* certificates)
    {
        for (int i = 0; i < sk_X509_num(certificates); ++i)
            if (!append(out_.certificates, x509_ptr{X509_dup(sk_X509_value(certificates, i))}))
                throw std::bad_alloc{};
    }

    bool set_key(pkey_ptr key)
    {
        if (!key)
            return false;
        password_needed_ = false;
        out_.key = std::move(key);
        return true;
    }

    bool decode_pem(pem_block const& block)
    {
        wiped_text const text{block.canonical()};
        auto const owner = memory_bio(text.value);
        auto* const in = owner.get();
        if (block.label.ends_with("CERTIFICATE"))
            return append(out_.certificates,
                          x509_ptr{PEM_read_bio_X509_AUX(in, nullptr, give_password, this)});
        if (block.label == "X509 CRL")
            return append(out_.crls,
                          crl_ptr{PEM_read_bio_X509_CRL(in, nullptr, give_password, this)});
        if (block.label == "PKCS7")
            return unpack(pkcs7_ptr{PEM_read_bio_PKCS7(in, nullptr, give_password, this)});
        if (block.label.ends_with("PRIVATE KEY") && wants_key_ && !out_.key)
            return set_key(pkey_ptr{PEM_read_bio_PrivateKey(in, nullptr, give_password, this)});
        return true;  // EC PARAMETERS, for example
    }

    void decode_der(std::string_view data)
    {
        // Editors and secret stores append a line break.
        while (data.find_first_not_of("\r\n") != data.npos)
            if (!append(out_.certificates, take_der<x509_ptr>(data, d2i_X509))
                && !append(out_.crls, take_der<crl_ptr>(data, d2i_X509_CRL))
                && !unpack(take_der<pkcs7_ptr>(data, d2i_PKCS7))
                && !unpack(take_der<pkcs12_ptr>(data, d2i_PKCS12)) && !take_der_key(data))
                throw broken("certificate, key or PKCS#12 archive");
    }

    bool take_der_key(std::string_view& data)
    {
        auto const in = memory_bio(data);
        if (take_der<std::unique_ptr<X509_SIG, openssl_free<X509_SIG_free>>>(data, d2i_X509_SIG))
            return set_key(
                pkey_ptr{d2i_PKCS8PrivateKey_bio(in.get(), nullptr, give_password, this)});
        return set_key(take_der<pkey_ptr>(data, d2i_AutoPrivateKey));
    }

    bool unpack(pkcs7_ptr const& bundle)
    {
        if (!bundle || !PKCS7_type_is_signed(bundle.get()) || !bundle->d.sign)
            return false;
        append_all(bundle->d.sign->cert);
        auto const* const crls = bundle->d.sign->crl;
        for (int i = 0; i < sk_X509_CRL_num(crls); ++i)
            if (!append(out_.crls, crl_ptr{X509_CRL_dup(sk_X509_CRL_value(crls, i))}))
                throw std::bad_alloc{};
        return true;
    }

    bool unpack(pkcs12_ptr const& archive)
    {
        if (!archive)
            return false;
        // The password may be meant for another of the files.
        if (open(*archive, password_.c_str()) || (!password_.empty() && open(*archive, "")))
            return true;
        password_needed_ = true;
        throw setup_fault{broken({}).text + " to the password of this PKCS#12 file"};
    }

    /// Returns false if the password is wrong.
    bool open(PKCS12& archive, char const* password)
    {
        EVP_PKEY* key = nullptr;
        X509* leaf = nullptr;
        STACK_OF(X509)* others = nullptr;
        ERR_clear_error();
        bool const opened = PKCS12_parse(&archive, password, &key, &leaf, &others) == 1;
        std::unique_ptr<STACK_OF(X509), openssl_free<free_certificates>> const owner{others};
        if (!opened && ERR_GET_REASON(ERR_peek_last_error()) == PKCS12_R_MAC_VERIFY_FAILURE)
            return false;
        if (!opened)
            throw setup_fault{out_.name + " is a PKCS#12 file that OpenSSL cannot decrypt ("
                              + last_reason()
                              + "); if it uses a legacy cipher such as RC2, convert it with "
                                "`openssl pkcs12 -legacy -in FILE -out FILE.pem`"};
        set_key(pkey_ptr{key});
        append(out_.certificates, x509_ptr{leaf});
        append_all(others);
        return true;
    }

    tls_file& out_;
    bool wants_key_;
    std::string const& password_;
    bool password_needed_ = false;
};

std::string read_tls_content(std::string const& path, std::string const& name)
{
    std::string fault;
    auto content = detail::read_small_file(path, detail::file_kinds::pipes_too, &fault);
    if (!content)
        throw setup_fault{name + " cannot be read" + fault.substr(fault.rfind(": "))};
    return std::move(*content);
}

/// Whether `openssl rehash` gives this name to a certificate (HASH.0) or a revocation list
/// (HASH.r0).
bool is_hashed_name(std::string_view name) noexcept
{
    constexpr std::size_t hash_size = 8;
    if (name.find_first_not_of("0123456789abcdef") != hash_size || name[hash_size] != '.')
        return false;
    name.remove_prefix(hash_size + 1);
    if (name.starts_with('r'))
        name.remove_prefix(1);
    return !name.empty() && name.find_first_not_of("0123456789") == name.npos;
}

}  // namespace

bool is_tls_content(std::string_view source) noexcept
{
    return source.find(pem_begin) != source.npos || is_der(source);
}

std::string last_reason()
{
    auto const* const text = ERR_reason_error_string(ERR_peek_last_error());
    return text ? text : "no reason given";
}

tls_file read_tls_file(std::string const& source, tls_file_role role, std::string const& password)
{
    return tls_file_content{source, role}.decode(password);
}

tls_file_content::tls_file_content(std::string const& source, tls_file_role role) : role_{role}
{
    bool const is_inline = is_tls_content(source);
    if (std::error_code missing; role == tls_file_role::ca && !is_inline
                                 && !detail::names_pipe(source)
                                 && std::filesystem::is_directory(source, missing)) {
        read_directory(source);
        return;
    }
    name_ = role == tls_file_role::ca    ? "the CA file "
            : role == tls_file_role::key ? "the key file "
                                         : "the certificate file ";
    name_ += is_inline ? "given as text" : "'" + detail::file_label(source) + "'";
    parts_.push_back({name_, wiped_text{is_inline ? source : read_tls_content(source, name_)}});
}

/// As OpenSSL does, this ignores other names and dangling links.
void tls_file_content::read_directory(std::string const& directory)
{
    is_directory_ = true;
    name_ = "the CA directory '" + detail::file_label(directory) + "'";
    std::error_code failed;
    for (std::filesystem::directory_iterator at{directory, failed}, end; !failed && at != end;
         at.increment(failed)) {
        std::error_code dangling;
        if (!is_hashed_name(at->path().filename().string()) || !at->is_regular_file(dangling))
            continue;
        auto const file = at->path().string();
        auto const name = "the CA file '" + detail::file_label(file) + "'";
        parts_.push_back({name, wiped_text{read_tls_content(file, name)}});
    }
    if (failed)
        throw setup_fault{name_ + " cannot be read: " + failed.message()};
}

std::string tls_file_content::digest(std::string const& password) const
{
    std::unique_ptr<EVP_MD_CTX, openssl_free<EVP_MD_CTX_free>> const context{EVP_MD_CTX_new()};
    auto const add = [&](std::string const& bytes) {
        auto const size = bytes.size();
        return EVP_DigestUpdate(context.get(), &size, sizeof size) == 1
               && EVP_DigestUpdate(context.get(), bytes.data(), size) == 1;
    };
    std::string out(32, '\0');
    if (!context || EVP_DigestInit_ex(context.get(), EVP_sha256(), nullptr) != 1 || !add(password)
        || !std::ranges::all_of(parts_, [&](part const& p) { return add(p.bytes.value); })
        || EVP_DigestFinal_ex(context.get(), reinterpret_cast<unsigned char*>(out.data()), nullptr)
               != 1)
        throw setup_fault{"OpenSSL cannot be used: " + last_reason()};
    return out;
}

tls_file tls_file_content::decode(std::string const& password) const
{
    bool const wants_key =
        role_ == tls_file_role::key || role_ == tls_file_role::certificate_and_key;
    tls_file out;
    for (auto const& [name, bytes] : parts_) {
        out.name = name;
        tls_file_decoder{out, wants_key, password}.decode(bytes.value);
    }
    ERR_clear_error();
    out.name = name_;
    if (is_directory_ && out.certificates.empty())
        throw setup_fault{"no certificate with a hashed name in " + name_
                          + "; run `openssl rehash` on it, or name a file"};
    std::string const formats =
        parts_.front().bytes.value.empty()
            ? "; the file is empty"
            : "; expected PEM (with its BEGIN and END lines), DER or PKCS#12";
    if (role_ != tls_file_role::key && out.certificates.empty())
        throw setup_fault{
            "no certificate in " + out.name
            + (out.crls.empty()
                   ? formats
                   : "; a revocation list goes in one file with the certificate of its CA")};
    if (wants_key && !out.key)
        throw setup_fault{"no key in " + out.name
                          + (out.certificates.empty()
                                 ? formats
                                 : "; set tls.key_file (--tls-key) to the private key")};
    return out;
}

}  // namespace sluice::net
