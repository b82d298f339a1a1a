// Shared access signatures: HMAC-SHA256 over the resource and the expiry.
#include "azure/values.hpp"
#include "codec/text_encoding.hpp"
#include "net/openssl_lifetime.hpp"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <algorithm>
#include <charconv>
#include <memory>

namespace sluice::azure {
namespace {

constexpr std::string_view signature_prefix = "SharedAccessSignature ";

std::string base64_hmac(std::string const& key, std::string const& text)
{
    net::require_openssl();
    // The calling thread may end after OpenSSL's exit handler has run, as those of Asio's system
    // pool do. OpenSSL would then never free its state for that thread.
    auto const stop = [](void const*) { OPENSSL_thread_stop(); };
    std::unique_ptr<void const, decltype(stop)> const thread_state{&stop, stop};
    std::array<unsigned char, 32> digest{};
    if (!HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
              reinterpret_cast<unsigned char const*>(text.data()), text.size(), digest.data(),
              nullptr))
        detail::fail(error::out_of_resources, "OpenSSL could not compute HMAC-SHA256");
    return to_base64(std::as_bytes(std::span{digest}));
}

std::string_view signature_field(std::string_view fields, std::string const& name)
{
    for (std::size_t at = 0; at < fields.size();) {
        auto const field = fields.substr(at, fields.find('&', at) - at);
        if (field.starts_with(name + '='))
            return field.substr(name.size() + 1);
        at += field.size() + 1;
    }
    detail::fail(error::invalid_argument,
                 "SharedAccessSignature has no '" + name + "' field; copy the whole signature");
}

}  // namespace

access_token sign(shared_access_key const& policy, std::string_view resource, time_point expiry)
{
    auto const seconds = (timestamp::from(expiry).milliseconds + 999) / 1000;
    auto const se = std::to_string(seconds);
    auto const sr = percent_encoded(resource);
    return {.text = std::string{signature_prefix} + "sr=" + sr
                    + "&sig=" + percent_encoded(base64_hmac(policy.key, sr + '\n' + se))
                    + "&se=" + se + "&skn=" + percent_encoded(policy.name),
            .expiry = detail::to_time({seconds * 1000}),
            .type = sas_token_type};
}

access_token parse_signature(std::string_view signature)
{
    if (!signature.starts_with(signature_prefix))
        detail::fail(error::invalid_argument,
                     "SharedAccessSignature has an unknown form; its value "
                     "must start with 'SharedAccessSignature sr='");
    auto const fields = signature.substr(signature_prefix.size());
    signature_field(fields, "sr");
    signature_field(fields, "sig");
    auto const se = signature_field(fields, "se");
    std::int64_t seconds = 0;
    auto const [end, code] = std::from_chars(se.data(), se.data() + se.size(), seconds);
    if (code != std::errc{} || end != se.data() + se.size())
        detail::fail(error::invalid_argument, "SharedAccessSignature has an invalid 'se' field; it "
                                              "must be the expiry in seconds since 1970");
    return {.text = std::string{signature},
            .expiry = detail::to_time({std::clamp<std::int64_t>(seconds, 0, 1LL << 40) * 1000}),
            .type = sas_token_type};
}

}  // namespace sluice::azure
