// The promises of choose_login(), on every combination of credentials, transport and offer.
#include "client/state/login_choice.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/ssl.h>

namespace sluice::test::login_choice_test {
namespace {

using client::detail::login_choice;
using client::detail::login_secret;
using names = std::vector<std::string>;
using testing::HasSubstr;
using testing::Not;

bool has(names const& in, std::string const& name) { return std::ranges::count(in, name) > 0; }

std::shared_ptr<SSL_CTX> context_with_certificate()
{
    std::shared_ptr<SSL_CTX> out{SSL_CTX_new(TLS_client_method()), SSL_CTX_free};
    SSL_CTX_set_client_cert_cb(out.get(), [](SSL*, X509**, EVP_PKEY**) { return 0; });
    return out;
}

struct situation {
    client::connection_options options{};
    client::detail::login_credentials who{};
    net::stream_security transport{.encrypted = true};
    names offered{};

    login_choice choose() const { return choose_login(options, who, transport, offered); }
    bool has_password() const { return !who.password.value_or("").empty(); }
    names allowed() const
    {
        if (options.sasl == client::sasl_choice::automatic)
            return options.sasl_mechanisms;
        return {options.sasl == client::sasl_choice::plain ? "PLAIN" : "ANONYMOUS"};
    }
};

/// The first promise that `c` breaks, or an empty text.
std::string broken_promise(situation const& s, login_choice const& c)
{
    if (c.mechanism.empty())
        return !c.code || c.fault.empty() ? "a failure has no reason" : "";
    auto const mentions = [&](char const* text) {
        return c.unused.find(text) != std::string::npos;
    };
    auto const is_bearer = c.mechanism == "XOAUTH2" || c.mechanism == "OAUTHBEARER";
    auto const is_cleartext = is_bearer || c.mechanism == "PLAIN";
    if ((is_cleartext || c.mechanism.starts_with("SCRAM")) != (c.secret != login_secret::none))
        return "the secret does not suit the mechanism";
    if (mentions("the password is not sent, because ")
        != (s.has_password() && c.secret != login_secret::password))
        return "the warning about the password is wrong";
    if (mentions("the token is not sent, because ")
        != (s.options.token && c.secret != login_secret::token))
        return "the warning about the token is wrong";
    if (c.secret == login_secret::token && !s.options.token)
        return "there is no token to send";
    if (c.code || !has(s.offered, c.mechanism)
        || (!s.allowed().empty() && !has(s.allowed(), c.mechanism)))
        return "the mechanism is not offered or not allowed";
    if (is_cleartext && !s.transport.encrypted && !s.transport.loopback
        && !s.options.allow_plain_unencrypted)
        return "a secret is sent in cleartext";
    auto const is_password_as_token = is_bearer && c.secret == login_secret::password;
    if (is_password_as_token && s.allowed().empty())
        return "a password is sent as a token, unasked";
    auto const plain_works = s.who.user && s.has_password() && has(s.offered, "PLAIN")
                             && (s.allowed().empty() || has(s.allowed(), "PLAIN"));
    auto const prefers_context =
        c.mechanism == "EXTERNAL" && s.options.tls.context && s.allowed().empty();
    return plain_works && (is_password_as_token || prefers_context) ? "the identity has changed"
                                                                    : "";
}

std::vector<situation> all_clients()
{
    std::vector<situation> all(1);
    auto const vary = [&](std::initializer_list<std::function<void(situation&)>> changes) {
        auto const before = all;
        for (auto const& change : changes)
            for (auto const& one : before) change(all.emplace_back(one));
    };
    vary({[](auto& s) { s.who.user = "ann"; }});
    vary({[](auto& s) { s.who.password = ""; }, [](auto& s) { s.who.password = "secret"; },
          [](auto& s) { s.who.password = "caf\xc3\xa9"; }});
    vary({[](auto& s) { s.options.token = [] { return std::string{"token"}; }; }});
    vary({[](auto& s) { s.options.tls.cert_file = "ann.pem"; },
          [context = context_with_certificate()](auto& s) { s.options.tls.context = context; }});
    vary({[](auto& s) { s.transport = {}; }, [](auto& s) { s.transport = {.loopback = true}; },
          [](auto& s) {
              s.transport = {};
              s.options.allow_plain_unencrypted = true;
          }});
    vary({[](auto& s) { s.options.sasl = client::sasl_choice::plain; },
          [](auto& s) { s.options.sasl = client::sasl_choice::anonymous; },
          [](auto& s) { s.options.sasl_mechanisms = names{"OAUTHBEARER"}; },
          [](auto& s) { s.options.sasl_mechanisms = names{"XOAUTH2", "PLAIN"}; },
          [](auto& s) {
              s.options.sasl_mechanisms = names{"EXTERNAL", "SCRAM-SHA-256", "ANONYMOUS"};
          }});
    return all;
}

TEST(LoginChoice, UsesEachSecretOrSaysWhyNot)
{
    // The three SCRAM mechanisms differ only in their hash.
    names const mechanisms{"EXTERNAL", "SCRAM-SHA-256", "OAUTHBEARER",
                           "XOAUTH2",  "PLAIN",         "ANONYMOUS"};
    std::map<std::string, int> chosen;
    for (auto& s : all_clients())
        for (unsigned offer = 0; offer < 1U << mechanisms.size(); ++offer) {
            s.offered = {"GSSAPI"};
            for (std::size_t i = 0; i < mechanisms.size(); ++i)
                if ((offer >> i & 1U) != 0)
                    s.offered.push_back(mechanisms[i]);
            auto const choice = s.choose();
            ++chosen[choice.mechanism];
            ASSERT_EQ(broken_promise(s, choice), "")
                << testing::PrintToString(s.offered) << " allowed "
                << testing::PrintToString(s.allowed()) << " user " << s.who.user.value_or("none")
                << " password " << s.who.password.value_or("none") << ": " << choice.mechanism
                << "; " << choice.unused;
        }
    EXPECT_EQ(chosen.size(), mechanisms.size() + 1);
}

TEST(LoginChoice, APasswordWithoutAUserNeedsOne)
{
    situation const s{.who = {.password = "secret"}, .offered = {"PLAIN", "ANONYMOUS"}};
    EXPECT_EQ(s.choose().code, error::invalid_argument);
    EXPECT_THAT(s.choose().fault, HasSubstr("needs a user"));
}

TEST(LoginChoice, SaysHowToPreferThePasswordToTheCertificate)
{
    situation s{.who = {"ann", "secret"}, .offered = {"PLAIN", "EXTERNAL"}};
    s.options.tls.cert_file = "ann.pem";
    EXPECT_EQ(s.choose().mechanism, "EXTERNAL");
    EXPECT_THAT(s.choose().unused, HasSubstr("?sasl=plain"));
}

TEST(LoginChoice, UsesTheCertificateOfAContextUnlessThereIsAnotherLogin)
{
    situation s{.offered = {"ANONYMOUS", "PLAIN", "EXTERNAL"}};
    s.options.tls.context = context_with_certificate();
    EXPECT_EQ(s.choose().mechanism, "ANONYMOUS");
    EXPECT_THAT(s.choose().unused, HasSubstr("?sasl=EXTERNAL"));
    s.options.sasl_mechanisms = {"EXTERNAL", "ANONYMOUS"};
    EXPECT_EQ(s.choose().mechanism, "EXTERNAL");
    s.options.sasl_mechanisms = {};
    s.offered = {"PLAIN", "EXTERNAL"};
    EXPECT_EQ(s.choose().mechanism, "EXTERNAL");
    s.who = {"ann", std::nullopt};
    EXPECT_EQ(s.choose().mechanism, "PLAIN");
    s.who = {"ann", "secret"};
    EXPECT_EQ(s.choose().mechanism, "PLAIN");
    s.offered = {"EXTERNAL"};
    EXPECT_EQ(s.choose().mechanism, "EXTERNAL");
}

TEST(LoginChoice, ThePasswordIsTheTokenOfAMechanismThatIsSelectedByName)
{
    situation s{.who = {"ann", "token"}, .offered = {"XOAUTH2"}};
    EXPECT_THAT(s.choose().fault, AllOf(HasSubstr("?sasl=XOAUTH2"), Not(HasSubstr("amqps://"))));
    s.options.sasl_mechanisms = {"XOAUTH2"};
    EXPECT_EQ(s.choose().mechanism, "XOAUTH2");
    EXPECT_EQ(s.choose().secret, login_secret::password);
}

TEST(LoginChoice, NamesALineBreakThatRulesOutScram)
{
    for (std::string const end : {"\n", "\r\n", "\r"}) {
        situation s{.who = {"ann", "secret" + end}, .transport = {}, .offered = {"SCRAM-SHA-256"}};
        EXPECT_EQ(s.choose().code, error::sasl_no_common_mechanism);
        EXPECT_THAT(s.choose().fault, AllOf(HasSubstr("the password contains a line break"),
                                            Not(HasSubstr("amqps://")), Not(HasSubstr("secret"))));
        s.who = {"ann" + end, "secret"};
        EXPECT_THAT(s.choose().fault, HasSubstr("the user name contains a line break"));
    }
}

TEST(LoginChoice, SendsAPasswordWithALineBreakWhereItCan)
{
    situation s{.who = {"ann", "secret\n"}, .offered = {"SCRAM-SHA-256", "PLAIN"}};
    EXPECT_EQ(s.choose().mechanism, "PLAIN");
    s.transport = {};
    EXPECT_EQ(s.choose().code, error::sasl_unencrypted);
    EXPECT_THAT(s.choose().fault, HasSubstr("the password contains a line break"));
}

TEST(LoginChoice, SuggestsTlsOnlyWithoutIt)
{
    situation s{.who = {"ann", "secret"}, .offered = {"GSSAPI"}};
    EXPECT_THAT(s.choose().fault, Not(HasSubstr("amqps://")));
    s.transport = {};
    EXPECT_THAT(s.choose().fault, HasSubstr("amqps://"));
}

}  // namespace
}  // namespace sluice::test::login_choice_test
