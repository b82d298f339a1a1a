// Reads Redis URLs. Credentials, hosts and queries have the syntax of AMQP URLs.
#include "redis/settings.hpp"

#include "codec/ascii_case.hpp"

#include <sluice/net/never.hpp>
#include <sluice/net/url.hpp>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <stdexcept>

namespace sluice::redis::detail {
namespace {

net::url parse_url_part(std::string const& text)
{
    std::string why;
    auto parsed = net::parse_url("amqp://" + text, &why);
    if (parsed)
        return std::move(*parsed);
    why.erase(0, why.find(": ") + 2);  // the position refers to `text`, not to the user's URL
    if (auto const at = why.find("amqp:"); at != why.npos)
        why.replace(at, 4, "redis");
    throw std::invalid_argument{why};
}

unsigned url_number(std::string const& name, std::string_view text)
{
    unsigned value = 0;
    auto const [end, code] = std::from_chars(text.data(), text.data() + text.size(), value);
    if (code != std::errc{} || end != text.data() + text.size())
        throw std::invalid_argument{name + " must be a non-negative integer"};
    return value;
}

void read_parameter(std::string const& name, std::string const& value, settings& out)
{
    if (value.empty())
        throw std::invalid_argument{"a query parameter has no value"};
    if (name == "sentinel")
        out.sentinel = value;
    else if (name == "sentinel_user")
        out.sentinel_user = value;
    else if (name == "sentinel_password")
        out.sentinel_password = value;
    else if (name == "wait_for_replicas" && (value == "true" || value == "false"))
        out.wait_for_replicas = value == "true";
    else if (name == "replicas_min")
        out.replicas_min = url_number(name, value);
    else if (name == "replica_timeout_ms")
        out.replica_timeout = milliseconds{url_number(name, value)};
    else if (name == "timeout_ms")
        out.timeout = milliseconds{url_number(name, value)};
    else if (name == "give_up_after_ms")
        out.give_up_after = milliseconds{url_number(name, value)};
    else if (name == "poll_interval_ms")
        out.poll_interval = milliseconds{url_number(name, value)};
    else
        throw std::invalid_argument{
            "unknown query parameter; use sentinel, sentinel_user, sentinel_password, "
            "wait_for_replicas=true|false, replicas_min, replica_timeout_ms, timeout_ms, "
            "give_up_after_ms or poll_interval_ms"};
}

void read_credentials(std::string const& text, settings& out)
{
    auto parsed = parse_url_part("-" + text + "@host");  // the prefix admits an empty user
    auto user = parsed.user->substr(1);
    if (!parsed.password && out.password.empty())
        parsed.password = std::exchange(user, {});  // redis://password@host, as in redis-cli
    if (out.user.empty())
        out.user = user;
    if (out.password.empty())
        out.password = *parsed.password;
}

void read_url(std::string_view url, settings& out)
{
    auto const scheme_end = url.find("://");
    auto const scheme = lower_case(url.substr(0, scheme_end == url.npos ? 0 : scheme_end));
    out.encrypted = scheme == "rediss" || scheme == "valkeys";
    if (!out.encrypted && scheme != "redis" && scheme != "valkey")
        throw std::invalid_argument{"it must begin with redis:// or rediss://"};
    url.remove_prefix(scheme_end + 3);

    std::string hosts{url.substr(0, url.find_first_of("/?#"))};
    std::string const rest{url.substr(hosts.size())};
    if (rest.find_first_of("@#") != rest.npos)
        throw std::invalid_argument{
            "write '/', '?', '#' and '@' in a password as %2F, %3F, %23 and %40"};
    if (auto const at = hosts.rfind('@'); at != hosts.npos) {
        read_credentials(hosts.substr(0, at), out);
        hosts.erase(0, at + 1);
    }
    auto const tail = parse_url_part("host" + rest);
    if (!tail.path.empty())
        out.database = url_number("the path is the database number and", tail.path);
    for (auto const& [name, value] : tail.options) read_parameter(name, value, out);

    for (std::size_t from = 0; from <= hosts.size();) {
        auto host = hosts.substr(from, hosts.find(',', from) - from);
        from += host.size() + 1;
        if (host.ends_with(']') || host.find(':') == host.npos)
            host += out.sentinel.empty() ? ":6379" : ":26379";
        auto const parsed = parse_url_part(host);
        out.seeds.push_back({parsed.host, parsed.port});
    }
}

char const* conflict_in(settings const& s)
{
    auto const& t = s.tls;
    if (!s.encrypted
        && !(t.ca_file.empty() && t.cert_file.empty() && t.key_file.empty()
             && t.key_password.empty() && t.server_name.empty() && t.verify && !t.context
             && !t.allow_common_name))
        return "TLS options need a rediss:// URL";
    if (!t.verify && !t.ca_file.empty())
        return "a CA file has no effect when certificate verification is off";
    if ((!s.user.empty() && s.password.empty())
        || (!s.sentinel_user.empty() && s.sentinel_password.empty()))
        return "a Redis user needs a password";
    if (s.sentinel.empty() && !s.sentinel_password.empty())
        return "sentinel_password needs the option `sentinel`";
    if (std::min({s.replica_timeout, s.timeout, s.give_up_after, s.poll_interval}).count() <= 0)
        return "replica_timeout, timeout, give_up_after and poll_interval must be positive";
    return nullptr;
}

}  // namespace

std::string endpoint::to_string() const
{
    return (host.find(':') == host.npos ? host : "[" + host + "]") + ":" + std::to_string(port);
}

fault read_settings(std::string_view url, options given, settings& out)
{
    static_cast<options&>(out) = std::move(given);
    try {
        read_url(url, out);
    } catch (std::invalid_argument const& e) {
        return {make_error_code(error::invalid_url), std::string{"invalid Redis URL: "} + e.what()};
    }
    if (auto const* const text = conflict_in(out))
        return {make_error_code(error::invalid_argument), text};
    for (auto* const time :
         {&out.replica_timeout, &out.timeout, &out.give_up_after, &out.poll_interval})
        *time = net::at_most_never(*time);
    return {};
}

}  // namespace sluice::redis::detail
