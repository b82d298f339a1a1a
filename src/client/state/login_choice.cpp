// The order of SASL mechanisms, and the reasons for leaving a secret unused.
#include "client/state/login_choice.hpp"

#include "net/sasl_mismatch.hpp"

#include <sluice/net/sasl_scram.hpp>

#include <algorithm>

namespace sluice::client::detail {
namespace {

bool takes_password(std::string_view mechanism)
{
    return mechanism == "PLAIN" || net::scram_hash_of(mechanism).has_value();
}

class login_chooser {
public:
    login_chooser(connection_options const& options, login_credentials const& who,
                  net::stream_security const& transport, std::span<std::string const> offered)
        : options_{options},
          who_{who},
          offered_{offered},
          encrypted_{transport.encrypted},
          has_password_{who.password && !who.password->empty()},
          token_is_password_{options.token && !who.password},
          order_{options.sasl == sasl_choice::anonymous ? std::vector<std::string>{"ANONYMOUS"}
                 : options.sasl == sasl_choice::plain   ? std::vector<std::string>{"PLAIN"}
                                                        : options.sasl_mechanisms}
    {
        means_.may_send_secrets =
            encrypted_ || transport.loopback || options.allow_plain_unencrypted;
        means_.certificate = encrypted_ && net::has_certificate(options.tls);
        means_.token = options.token != nullptr;
        means_.token_user = who.user && !who.user->empty();
        means_.credentials = who.user || token_is_password_ || options.sasl == sasl_choice::plain;
        means_.scram_possible = means_.token_user && net::scram_is_prepared(*who.user)
                                && net::scram_is_prepared(who.password.value_or(""));
    }

    login_choice choose() const
    {
        // A shared context may have a certificate for TLS alone, so every other login comes first.
        auto usual = means_;
        if (options_.tls.context
            && (order_.empty() || who_.user || has_password_ || options_.token))
            usual.certificate = false;
        auto fallback = means_;
        fallback.token = means_.token || (has_password_ && !order_.empty());

        auto const widest = prefer(fallback);
        login_choice out{.mechanism = std::string{net::sasl_choose(prefer(usual), offered_)}};
        if (out.mechanism.empty())
            out.mechanism = net::sasl_choose(widest, offered_);
        if (out.mechanism.empty())
            return refusal(widest);
        if (out.mechanism == "ANONYMOUS" && has_password_ && order_.empty())
            return {.code = make_error_code(error::invalid_argument),
                    .fault = "the password would not be sent, because "
                             + why_not(out.mechanism, login_secret::password)};
        out.secret = secret_of(out.mechanism);
        if (has_password_ && out.secret != login_secret::password)
            out.unused = "the password is not sent, because "
                         + why_not(out.mechanism, login_secret::password);
        if (options_.token && out.secret != login_secret::token)
            out.unused +=
                (out.unused.empty() ? "" : "; ")
                + ("the token is not sent, because " + why_not(out.mechanism, login_secret::token));
        if (out.unused.empty() && out.mechanism == "ANONYMOUS" && order_.empty()
            && means_.certificate && std::ranges::count(offered_, "EXTERNAL") > 0)
            out.unused = "the certificate of tls.context does not log in, because SASL ANONYMOUS "
                         "comes first; to use it, add ?sasl=EXTERNAL to the URL";
        return out;
    }

private:
    net::sasl_preference prefer(net::sasl_means means) const
    {
        if (!token_is_password_)
            return net::sasl_prefer(means, order_);
        auto order = order_;
        if (order.empty()) {
            order = {"OAUTHBEARER", "XOAUTH2", "PLAIN"};
            if (means.certificate)
                order.insert(order.begin(), "EXTERNAL");
        }
        means.credentials = std::ranges::count(order, "PLAIN") > 0;
        auto out = net::sasl_prefer(means, order);
        std::erase_if(out.wanted, [](auto const& name) { return net::scram_hash_of(name); });
        return out;
    }

    login_secret secret_of(std::string_view mechanism) const
    {
        if (takes_token(mechanism))
            return options_.token ? login_secret::token : login_secret::password;
        if (!takes_password(mechanism))
            return login_secret::none;
        return token_is_password_ ? login_secret::token : login_secret::password;
    }

    login_choice refusal(net::sasl_preference const& ours) const
    {
        auto fault = net::detail::describe_sasl_mismatch(ours, offered_, encrypted_);
        auto if_printable = means_;
        if_printable.scram_possible = means_.token_user;
        auto const line_break = name_line_break(
            {.user = who_.user.value_or(""), .password = who_.password.value_or("")},
            login_secret::password);
        auto const with_scram = prefer(if_printable);
        if (auto const name = net::sasl_choose(with_scram, offered_);
            !name.empty() && !line_break.empty())
            fault = "the peer's SASL mechanism " + std::string{name} + " cannot be used, because "
                    + line_break;
        if (has_password_ && !who_.user && order_.empty())
            fault += "; the password is not sent, because it needs a user";
        return {.code = make_error_code(net::sasl_is_insecure_only(ours, offered_)
                                            ? error::sasl_unencrypted
                                            : error::sasl_no_common_mechanism),
                .fault = std::move(fault)};
    }

    std::string why_not(std::string const& chosen, login_secret secret) const
    {
        if (!order_.empty())
            return "the options select SASL " + chosen;
        if (secret == login_secret::password && !who_.user)
            return "it needs a user; set one, or add ?sasl=plain to the URL to send it without one";
        for (auto const& name : prefer(means_).wanted)
            if (secret_of(name) == secret && std::ranges::count(offered_, name) > 0)
                return "SASL " + chosen + " comes first; to send it, add ?sasl="
                       + (name == "PLAIN" ? "plain" : name) + " to the URL";
        return "the peer offers no mechanism that may carry it; the login uses SASL " + chosen;
    }

    connection_options const& options_;
    login_credentials const& who_;
    std::span<std::string const> offered_;
    bool encrypted_;
    bool has_password_;
    bool token_is_password_;
    std::vector<std::string> order_;  // empty: automatic
    net::sasl_means means_;
};

}  // namespace

bool takes_token(std::string_view mechanism) noexcept
{
    return mechanism == "OAUTHBEARER" || mechanism == "XOAUTH2";
}

login_choice choose_login(connection_options const& options, login_credentials const& who,
                          net::stream_security const& transport,
                          std::span<std::string const> offered)
{
    return login_chooser{options, who, transport, offered}.choose();
}

std::string name_line_break(net::credentials const& who, login_secret secret)
{
    auto const has_break = [](std::string const& text) {
        return text.find_first_of("\r\n") != std::string::npos;
    };
    if (secret == login_secret::none || !(has_break(who.user) || has_break(who.password)))
        return {};
    std::string const part = !has_break(who.password)        ? "user name"
                             : secret == login_secret::token ? "token"
                                                             : "password";
    return "the " + part + " contains a line break; remove it if `echo` or a file has added it";
}

result<std::unique_ptr<net::sasl_client>> make_sasl_client(std::string_view mechanism,
                                                           net::credentials const& who,
                                                           net::url const& host)
{
    if (auto const hash = net::scram_hash_of(mechanism))
        return net::sasl_scram(*hash, who);
    if (mechanism == "PLAIN")
        return net::sasl_plain(who);
    if (!takes_token(mechanism))
        return mechanism == "EXTERNAL" ? net::sasl_external() : net::sasl_anonymous();
    net::sasl_token const bearer{
        .token = who.password, .user = who.user, .host = host.host_for_peer(), .port = host.port};
    return mechanism == "XOAUTH2" ? net::sasl_xoauth2(bearer) : net::sasl_oauthbearer(bearer);
}

}  // namespace sluice::client::detail
