// Reads AMQP URLs. Faults name a position and never repeat the text, which may hold a password.
#include "codec/ascii_case.hpp"
#include "codec/text_encoding.hpp"
#include "net/endpoint_text.hpp"

#include <sluice/net/url.hpp>

#include <algorithm>
#include <charconv>
#include <tuple>

namespace sluice::net {
namespace {

struct failed_at {
    std::size_t position = 0;  // of the character, from 0
    std::string what;
};

struct scheme_of {
    std::string_view name;
    bool tls;
    bool websocket;
    std::uint16_t port;
};
/// The first two of WebSocket are standard; the others are what some clients have users write.
constexpr scheme_of schemes[] = {
    {"amqp", false, false, 5672}, {"amqps", true, false, 5671}, {"ws", false, true, 80},
    {"wss", true, true, 443},     {"amqp+ws", false, true, 80}, {"amqp+wss", true, true, 443},
    {"amqpws", false, true, 80},  {"amqpwss", true, true, 443},
};

bool is_blank_or_control(char c) noexcept
{
    return static_cast<unsigned char>(c) <= 0x20 || c == 0x7f;
}

/// Whether `text` is a list of Key=Value pairs with one of Azure's keys, in any order or case.
bool is_azure_connection_string(std::string_view text)
{
    // A URL has one of these before any '=', even if its password or path resembles such a list.
    if (text.find_first_of(":/?") < text.find('='))
        return false;
    std::string compact;
    for (auto const c : text)
        if (!is_blank_or_control(c))
            compact += lower_case(c);
    constexpr std::array keys{"endpoint=", "sharedaccesskey=", "sharedaccesssignature="};
    return std::ranges::any_of(keys,
                               [&](char const* key) { return compact.find(key) != compact.npos; });
}

/// Whether `text` has the form of Qpid's C++ messaging API, "amqp:ssl:host:port", with or without
/// "amqp:" or the transport. With an '@', "amqp:" may be a user name.
bool is_qpid_url(std::string_view text)
{
    auto const begins = [](std::string_view part, std::string_view prefix) {
        return part.starts_with(prefix)
               && part.find_first_not_of("0123456789", prefix.size()) < part.find_first_of("/?");
    };
    auto const host = text.substr(text.rfind('@') + 1);
    return text.find("://") == text.npos
           && std::ranges::any_of(std::array{"amqp:", "amqps:", "tcp:", "ssl:"},
                                  [&](char const* prefix) { return begins(host, prefix); });
}

class parser {
public:
    explicit parser(std::string_view text) : text_{text} {}

    url run()
    {
        url out;
        auto const authority_at = scheme(out);
        auto const authority_end = std::min(text_.find_first_of("/?#", authority_at), text_.size());
        if (auto const at = text_.find('#', authority_at); at != text_.npos)
            throw failed_at{
                at, "'#' is not allowed in an AMQP URL; write %23 for the character itself"};
        auto host_at = authority_at;
        auto const authority = text_.substr(authority_at, authority_end - authority_at);
        if (auto const at = authority.rfind('@'); at != authority.npos) {
            user_info(authority_at, authority_at + at, out);
            host_at = authority_at + at + 1;
        }
        no_slash_in_password(text_.substr(host_at, authority_end - host_at), authority_end, out);
        host_and_port(host_at, authority_end, out);
        path_and_options(authority_end, out);
        return out;
    }

    url run_for_endpoint(std::optional<std::uint16_t> port_default)
    {
        url out;
        out.port = port_default.value_or(0);
        port_min_ = 0;
        auto const from = scheme(out);
        auto const to = text_.size() - (text_.size() > from && text_.ends_with('/') ? 1 : 0);
        if (auto const at = text_.find_first_of("@/?#", from); at < to)
            throw failed_at{at, "omit any user name, path or option"};
        if (!host_and_port(from, to, out) && !out.has_scheme && !port_default)
            throw failed_at{to, "no port"};
        return out;
    }

private:
    std::size_t scheme(url& out)
    {
        auto const end = text_.find("://");
        // In "host/topic://news", the "://" belongs to the address.
        out.has_scheme = end != text_.npos && text_.find_first_of("/?") > end;
        if (!out.has_scheme)
            return 0;
        auto const name = lower_case(text_.substr(0, end));  // RFC 3986, 3.1: either case
        for (auto const& s : schemes) {
            if (name != s.name)
                continue;
            out.tls = s.tls;
            out.websocket = s.websocket;
            out.port = s.port;
            return end + 3;
        }
        throw failed_at{0, "an unknown scheme; begin with amqp://, amqps://, ws:// or wss://"};
    }

    /// Whether "@host:port" occurs at or after `from`.
    bool has_host_and_port(std::size_t from) const
    {
        for (auto at = text_.find('@', from); at != text_.npos; at = text_.find('@', at + 1)) {
            auto const host = text_.substr(at, text_.find_first_of("/?@", at + 1) - at);
            if (!host.ends_with(':') && host[host.find_last_not_of("0123456789")] == ':')
                return true;
        }
        return false;
    }

    /// An unescaped '/' or '?' ends the authority early, and part of the credentials would be taken
    /// for the host. "user:password@host/orders@eu" is an address with an '@' and stays valid.
    void no_slash_in_password(std::string_view host, std::size_t end, url const& out) const
    {
        auto const at = text_.rfind('@');
        if (at == text_.npos || at < end)
            return;
        bool const port_may_be_password =
            !out.password && !host.starts_with('[') && host.find(':') != host.npos;
        if (port_may_be_password || has_host_and_port(end))
            throw failed_at{end, "a '/' or '?' before an '@' is ambiguous; in a user name or "
                                 "password write %2F and %3F, and in a path write %40 for the '@'"};
    }

    void user_info(std::size_t from, std::size_t to, url& out) const
    {
        auto const part = text_.substr(from, to - from);
        auto const colon = part.find(':');
        out.user = decode(from, colon == part.npos ? to : from + colon);
        if (colon != part.npos)
            out.password = decode(from + colon + 1, to);
        if (out.user->empty())
            throw failed_at{
                from, "an empty user before '@'; write user:password@host, or the host alone"};
    }

    /// @returns whether the text has a port
    bool host_and_port(std::size_t from, std::size_t to, url& out) const
    {
        auto port_at = to;
        if (from < to && text_[from] == '[') {
            auto const end = text_.substr(0, to).find(']', from);
            if (end == text_.npos)
                throw failed_at{from, "a '[' without its ']'; write an IPv6 address as [::1]"};
            out.host = address(from + 1, end);
            if (end + 1 < to && text_[end + 1] != ':')
                throw failed_at{
                    end + 1,
                    "something other than ':' after the ']' of an address; write [::1]:5672"};
            port_at = end + 1;
        } else {
            auto const colon = text_.substr(0, to).find(':', from);
            port_at = colon == text_.npos ? to : colon;
            out.host = decode(from, port_at);
            if (port_at < to && text_.substr(0, to).find(':', port_at + 1) != text_.npos)
                throw failed_at{
                    port_at,
                    "a second ':' in host:port; write an IPv6 address in brackets, as [::1]:5672"};
        }
        if (out.host.empty())
            throw failed_at{from, "no host; write amqp://host:port"};
        // Resolver and TLS would stop at a NUL, and HTTP would take a line's end for its own.
        for (auto const c : out.host)
            if (is_blank_or_control(c) || std::string_view{"/\\?#@[]"}.find(c) != text_.npos)
                throw failed_at{from, "a host with a blank, a control character or one of "
                                      "/\\?#@[]; write a name or an address"};
        if (port_at < to)
            out.port = port(port_at + 1, to);
        return port_at < to;
    }

    /// Of IPv6. A zone stands behind "%25" [RFC 6874], or behind '%', as other programs print it.
    std::string address(std::size_t from, std::size_t to) const
    {
        auto const text = text_.substr(from, to - from);
        auto const zone = text.find('%');
        if (zone == text.npos)
            return std::string{text};
        auto const coded = text.substr(zone).starts_with("%25") && zone + 3 < text.size();
        return std::string{text.substr(0, zone)} + "%" + decode(from + zone + (coded ? 3 : 1), to);
    }

    std::uint16_t port(std::size_t from, std::size_t to) const
    {
        std::uint16_t value = 0;
        auto const* const end = text_.data() + to;
        auto const [stop, code] = std::from_chars(text_.data() + from, end, value);
        if (code != std::errc{} || stop != end || value < port_min_)
            throw failed_at{from, "a port must be a number from " + std::to_string(port_min_)
                                      + " to 65535; write host:5672, or leave ':' and port out"};
        return value;
    }

    void path_and_options(std::size_t from, url& out) const
    {
        auto const query = std::min(text_.find('?', from), text_.size());
        if (out.websocket) {
            std::ignore = decode(from, query);  // for its checks
            out.websocket_path = from < query ? std::string{text_.substr(from, query - from)} : "/";
        } else if (from < query) {
            out.path = decode(from + 1, query);
        }
        for (auto at = query; at < text_.size();) {
            auto const begin = at + 1;
            auto const end = std::min(text_.find('&', begin), text_.size());
            auto const equals = text_.substr(0, end).find('=', begin);
            at = end;
            if (out.websocket && forward_parameter(begin, end, out)
                && (equals == text_.npos || equals == begin))
                continue;
            if (equals == text_.npos || equals == begin)
                throw failed_at{begin,
                                "an option that is not name=value; write ?name=value&name=value"};
            out.options.emplace_back(decode(begin, equals), decode(equals + 1, end));
            if (out.options.back().second.find('\0') != text_.npos)
                throw failed_at{equals + 1, "an option cannot contain %00"};
        }
    }

    /// Adds a parameter to the WebSocket query, unless it is one of the client's options.
    bool forward_parameter(std::size_t from, std::size_t to, url& out) const
    {
        std::ignore = decode(from, to);  // for its checks
        auto const name = decode(from, std::min(text_.find('=', from), to));
        if (std::ranges::count(url_option_names, name) != 0)
            return false;
        if (!out.websocket_query.empty())
            out.websocket_query += '&';
        out.websocket_query += text_.substr(from, to - from);
        return true;
    }

    std::string decode(std::size_t from, std::size_t to) const
    {
        auto out = percent_decode(text_.substr(from, to - from));
        for (auto at = from; at < to; ++at) {
            if (is_blank_or_control(text_[at]))
                throw failed_at{
                    at, "a blank or control character; write it as % and two hexadecimal digits"};
            if (out.stray_percent == at - from)
                throw failed_at{
                    at, "a '%' without two hexadecimal digits; write %25 for the character itself"};
        }
        return std::move(out.text);
    }

    std::string_view text_;
    std::uint16_t port_min_ = 1;
};

}  // namespace

std::optional<std::string_view> url::option(std::string_view name) const noexcept
{
    for (auto const& [key, value] : options)
        if (key == name)
            return value;
    return std::nullopt;
}

std::string url::to_string() const
{
    auto shown = host.find(':') == host.npos ? host : "[" + host + "]";
    if (auto const zone = shown.find('%'); shown.starts_with('[') && zone != shown.npos)
        shown.insert(zone + 1, "25");
    auto const* const scheme =
        websocket ? (tls ? "wss://" : "ws://") : (tls ? "amqps://" : "amqp://");
    return scheme + shown + ":" + std::to_string(port) + websocket_path;
}

result<url> parse_url(std::string_view text, std::string* fault)
{
    if (is_azure_connection_string(text)) {
        if (fault)
            *fault = "invalid URL: this is an Azure connection string; pass it to "
                     "sluice::azure::connect";
        return unexpected{error::invalid_url};
    }
    try {
        return parser{text}.run();
    } catch (failed_at const& f) {
        if (fault && is_qpid_url(text))
            *fault = "invalid URL: write amqps://HOST:PORT for TLS, or amqp://HOST:PORT, in place "
                     "of amqp:ssl:HOST:PORT or amqp:tcp:HOST:PORT";
        else if (fault)
            *fault = "invalid URL at character " + std::to_string(f.position + 1) + ": " + f.what;
        return unexpected{error::invalid_url};
    }
}

std::optional<url> detail::parse_endpoint(std::string_view text,
                                          std::optional<std::uint16_t> port_default,
                                          std::string& fault)
try {
    return parser{text}.run_for_endpoint(port_default);
} catch (failed_at const& f) {
    fault = f.what;
    return std::nullopt;
}

}  // namespace sluice::net
