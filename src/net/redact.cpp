// Removes secrets from a value before it is quoted in an error or a log.
#include "codec/ascii_case.hpp"

#include <sluice/net/redact.hpp>

#include <algorithm>
#include <array>
#include <cctype>

namespace sluice::net {
namespace {

constexpr std::string_view redacted = "***";

void redact_url_password(std::string& text)
{
    auto colon = text.find(':');
    bool const has_scheme = colon != text.npos && text.compare(colon, 3, "://") == 0;
    auto const authority = has_scheme ? colon + 3 : 0;
    colon = text.find(':', authority);
    if (colon == text.npos)
        return;
    // An unescaped password can contain any character, so it extends to the last '@'.
    if (auto const at = text.rfind('@'); at != text.npos && at > colon) {
        text.replace(colon + 1, at - colon - 1, redacted);
        return;
    }
    // "amqp://user:password", with the host left out.
    if (has_scheme && text.find_first_of("/?[", authority) > colon
        && text.find_first_not_of("0123456789", colon + 1) < text.find_first_of("/?", colon))
        text.replace(colon + 1, text.npos, redacted);
}

bool ends_with_secret_name(std::string_view text)
{
    constexpr std::array<std::string_view, 10> names{"password", "passwd",   "passphrase", "pass",
                                                     "pwd",      "secret",   "token",      "key",
                                                     "sig",      "signature"};
    text = text.substr(0, text.find_last_not_of(" \t\r\n") + 1);  // as in "SharedAccessKey = ..."
    return std::any_of(names.begin(), names.end(), [&](std::string_view name) {
        return text.size() >= name.size()
               && std::equal(name.rbegin(), name.rend(), text.rbegin(),
                             [](char a, char b) { return a == lower_case(b); });
    });
}

/// Where the query of a WebSocket URL or the value of a `Name: value` header starts, or npos.
/// Servers choose these names, so any of them may hold a secret.
std::size_t http_secret_start(std::string_view text)
{
    auto const colon = text.find(':');
    if (colon == text.npos)
        return text.npos;
    auto const name = lower_case(text.substr(0, colon));
    if (auto const query = text.find('?', colon);
        query != text.npos && (name.ends_with("ws") || name.ends_with("wss")))
        return query + 1;
    bool const header = name.ends_with("authorization") || name.ends_with("cookie")
                        || (ends_with_secret_name(name) && text.compare(colon, 2, ": ") == 0);
    return header ? colon + 1 : text.npos;
}

/// The position from which the rest of `text` is secret, or npos.
std::size_t secret_tail(std::string_view text)
{
    auto const pem = text.find("-----BEGIN");
    for (auto at = text.find('='); at < pem; at = text.find('=', at + 1))
        if (ends_with_secret_name(text.substr(0, at)))
            return at + 1;
    return pem;
}

}  // namespace

std::string redact_credentials(std::string_view value)
{
    auto const tail = std::min(secret_tail(value), http_secret_start(value));
    std::string out{value.substr(0, tail)};
    // The tail may have begun inside a URL's password.
    bool const at_in_tail = value.find('@', tail) != value.npos;
    if (at_in_tail)
        out += '@';
    redact_url_password(out);
    if (at_in_tail)
        out.pop_back();
    if (tail != value.npos && !out.ends_with(redacted))
        out += redacted;
    return out;
}

}  // namespace sluice::net
