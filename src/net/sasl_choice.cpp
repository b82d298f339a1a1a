// Which mechanism: what there are means for, what is safe, what the peer offers. [5.3.3.1]
#include "net/sasl_mismatch.hpp"
#include "net/scram_messages.hpp"

#include <sluice/codec/printable.hpp>
#include <sluice/net/sasl.hpp>

#include <algorithm>
#include <array>

namespace sluice::net {
namespace {

constexpr std::array<std::string_view, 8> known{"EXTERNAL",    "SCRAM-SHA-512", "SCRAM-SHA-256",
                                                "SCRAM-SHA-1", "OAUTHBEARER",   "XOAUTH2",
                                                "PLAIN",       "ANONYMOUS"};

constexpr std::string_view needs = " needs ";  // in a remark

bool contains(std::span<std::string const> names, std::string_view name)
{
    return std::ranges::find(names, name) != names.end();
}

std::string joined(std::span<std::string const> names)
{
    std::string out;
    for (auto const& name : names) out += (out.empty() ? "" : ", ") + name;
    return out.empty() ? "none" : printable(out);
}

bool is_bearer(std::string_view name) noexcept
{
    return name == "OAUTHBEARER" || name == "XOAUTH2";
}

bool sends_secret(std::string_view name) noexcept { return name == "PLAIN" || is_bearer(name); }

/// What is missing for `name`, or nothing.
std::string_view missing(std::string_view name, sasl_means const& m)
{
    if (scram_hash_of(name)) {
        if (!m.credentials)
            return "needs a user and a password";
        if (!m.scram_possible)
            return "supports only printable ASCII in the user name and password (SASLprep is not "
                   "implemented)";
    }
    if (name == "PLAIN" && !m.credentials)
        return "needs a user and a password";
    if (is_bearer(name) && !m.token)
        return "needs a token callback or a token as the password";
    if (name == "XOAUTH2" && !m.token_user)
        return "needs a user name with the token";
    return {};
}

/// Whether it is used unasked.
bool fits(std::string_view name, sasl_means const& m)
{
    if (name == "EXTERNAL")
        return m.certificate;
    return name != "ANONYMOUS" || !(m.credentials || m.token);
}

void consider(sasl_preference& out, std::string_view name, sasl_means const& m, bool asked)
{
    auto const why = missing(name, m);
    if (!why.empty()) {
        auto const telling = asked || (scram_hash_of(name) && m.credentials);
        if (telling && out.remark.find(why) == out.remark.npos)
            out.remark +=
                (out.remark.empty() ? "" : "; ") + std::string{name} + " " + std::string{why};
    } else if (sends_secret(name) && !m.may_send_secrets) {
        out.insecure.emplace_back(name);
    } else if (asked || fits(name, m)) {
        out.wanted.emplace_back(name);
    }
}

std::string advice(sasl_preference const& p, std::span<std::string const> offered, bool encrypted)
{
    auto const only_external = [](std::span<std::string const> names) {
        return names.size() == 1 && names.front() == "EXTERNAL";
    };
    if (only_external(offered))
        return std::string{"; the peer requires a client certificate (tls.cert_file)"}
               + (encrypted ? "" : ", or takes a password only over TLS (amqps://)");
    if (only_external(p.wanted))
        return "; EXTERNAL is offered only over TLS, to a client that shows a certificate "
               "(tls.cert_file)";
    if (!offered.empty() && std::ranges::all_of(offered, is_bearer)
        && p.remark.find(needs) == p.remark.npos && std::ranges::none_of(p.wanted, is_bearer))
        return "; the peer requires a token: set a token callback, or give the token as the "
               "password and select the mechanism with ?sasl="
               + offered.front() + " (--sasl-mechanism)";
    if (contains(p.wanted, "ANONYMOUS"))
        return "; give a user and a password if the peer requires them";
    // Of who asked for a mechanism by its name and did not give what it needs.
    if (auto const at = p.remark.find(needs); at != p.remark.npos) {
        auto const from = at + needs.size();
        auto const to = std::min(p.remark.find(';', from), p.remark.size());
        return "; give " + p.remark.substr(from, to - from)
               + ", or enable another mechanism on the peer";
    }
    if (contains(offered, "ANONYMOUS"))
        return "; leave the credentials out, or enable another mechanism on the peer";
    if (!encrypted && (contains(p.wanted, "PLAIN") || contains(p.insecure, "PLAIN")))
        return "; some brokers offer PLAIN only over TLS, so use amqps:// if you do not yet, or "
               "enable another mechanism on the peer";
    return "; allow a mechanism that the peer offers, or enable another one on the peer";
}

}  // namespace

std::span<std::string_view const> sasl_known() noexcept { return known; }

sasl_preference sasl_prefer(sasl_means const& means, std::span<std::string const> order)
{
    sasl_preference out;
    for (auto const& name : order) consider(out, name, means, true);
    if (order.empty())
        for (auto const name : known) consider(out, name, means, false);
    return out;
}

bool sasl_is_insecure_only(sasl_preference const& p, std::span<std::string const> offered)
{
    auto const of = [&](std::string const& name) { return contains(offered, name); };
    return std::ranges::none_of(p.wanted, of) && std::ranges::any_of(p.insecure, of);
}

std::string_view sasl_choose(sasl_preference const& p, std::span<std::string const> offered,
                             std::string* fault)
{
    for (auto const& name : p.wanted)
        if (contains(offered, name))
            return name;
    if (fault)
        *fault = detail::describe_sasl_mismatch(p, offered, false);
    return {};
}

std::string detail::describe_sasl_mismatch(sasl_preference const& p,
                                           std::span<std::string const> offered, bool encrypted)
{
    if (sasl_is_insecure_only(p, offered))
        return "the peer offers " + joined(offered) + ": of these only " + joined(p.insecure)
               + " can be used, which would send the secret in cleartext because the connection is "
                 "not encrypted; use amqps://, or set allow_plain_unencrypted if you trust the "
                 "network";
    return "no common SASL mechanism: the peer offers " + joined(offered) + "; this side may use "
           + joined(p.wanted) + (p.remark.empty() ? "" : "; " + p.remark)
           + advice(p, offered, encrypted);
}

}  // namespace sluice::net
