// Chooses the SASL mechanism of a login, and the secret that it carries. [5.3.2]
#pragma once

#include <sluice/client/options.hpp>
#include <sluice/net/byte_stream.hpp>
#include <sluice/net/sasl.hpp>
#include <sluice/net/url.hpp>

#include <span>

namespace sluice::client::detail {

enum class login_secret : std::uint8_t { none, password, token };

struct login_choice {
    std::string mechanism{};  ///< empty if there is none; `code` and `fault` then say why
    login_secret secret = login_secret::none;
    std::string unused{};  ///< names each password or token that is not sent, and the reason
    std::error_code code{};
    std::string fault{};
};

/// The user and password of a login. They replace those of the options, which cannot change.
struct login_credentials {
    std::optional<std::string> user{};
    std::optional<std::string> password{};
    bool operator==(login_credentials const&) const = default;
};

/// Whether `mechanism` carries a bearer token.
bool takes_token(std::string_view mechanism) noexcept;

/// Promises, tested on every combination in tests/client/login_choice_test.cpp:
///  1. A password or token is the `secret`, or `unused` says why not, or the login fails.
///  2. The mechanism is offered, and the options allow it.
///  3. No secret crosses a network in cleartext without `allow_plain_unencrypted`.
///  4. A password that can log in as a password is not sent as a token, and does not give way to
///     the certificate of `tls.context`.
login_choice choose_login(connection_options const& options, login_credentials const& who,
                          net::stream_security const& transport,
                          std::span<std::string const> offered);

/// Says which part of `who` contains a line break, as a secret that was made with `echo` does.
/// @returns an empty string if none does, or if the mechanism carries no secret
std::string name_line_break(net::credentials const& who, login_secret secret);

/// @param who its password is the token, if the mechanism takes one
/// @returns error::invalid_argument if the mechanism cannot carry a character of `who`
result<std::unique_ptr<net::sasl_client>> make_sasl_client(std::string_view mechanism,
                                                           net::credentials const& who,
                                                           net::url const& host);

}  // namespace sluice::client::detail
