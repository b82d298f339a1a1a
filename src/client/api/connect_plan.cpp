// Combines the URL and the options of a connect call, and checks them.
#include "client/api/connect_plan.hpp"

#include "client/driver/user_values.hpp"

#include <sluice/codec/printable.hpp>
#include <sluice/net/sasl.hpp>

#include <algorithm>
#include <charconv>
#include <limits>
#include <span>
#include <utility>

namespace sluice::client::detail {
namespace {

struct plan_fault {
    sluice::error code;
    std::string text;
};

[[noreturn]] void reject_url(std::string text)
{
    throw plan_fault{sluice::error::invalid_url, std::move(text)};
}

[[noreturn]] void reject_option(std::string const& text)
{
    throw plan_fault{sluice::error::invalid_argument, "connection_options::" + text};
}

std::string comma_separated(std::span<std::string_view const> names)
{
    std::string out;
    for (auto const name : names) out.append(out.empty() ? "" : ", ").append(name);
    return out;
}

bool is_listed(std::span<std::string_view const> names, std::string_view name)
{
    return std::ranges::find(names, name) != names.end();
}

net::url checked_url(std::string_view text, std::string const& context = {})
{
    std::string fault;
    auto parsed = net::parse_url(text, &fault);
    if (parsed)
        fault = fault_in_host(parsed->host);
    if (!fault.empty())
        reject_url(context + fault);
    return std::move(*parsed);
}

template <class T>
T url_number(std::string const& name, std::string_view text, T least = 0)
{
    T number = 0;
    auto const* const end = text.data() + text.size();
    auto const [stop, code] = std::from_chars(text.data(), end, number);
    if (code != std::errc{} || stop != end || number < least)
        reject_url("the URL's option " + name + " must be a number from " + std::to_string(least)
                   + " to " + std::to_string(std::numeric_limits<T>::max()));
    return number;
}

void apply_sasl_option(std::string const& value, connection_options& o)
{
    if (value == "none") {
        o.sasl = sasl_choice::none;
    } else if (value == "anonymous") {
        o.sasl = sasl_choice::anonymous;
    } else if (value == "plain") {
        o.sasl = sasl_choice::plain;
    } else if (!is_listed(net::sasl_known(), value)) {
        reject_url("the URL's option sasl must be one of none, anonymous, plain, "
                   + comma_separated(net::sasl_known()));
    } else if (!o.sasl_mechanisms.empty() && std::ranges::count(o.sasl_mechanisms, value) == 0) {
        reject_url("the URL selects SASL " + value
                   + ", which connection_options::sasl_mechanisms excludes");
    } else {
        o.sasl = sasl_choice::automatic;
        o.sasl_mechanisms = {value};
    }
}

void apply_url_options(net::url const& where, connection_options& o)
{
    if (where.option("vhost") && where.option("hostname"))
        reject_url("the URL's options vhost and hostname set the same field; use only one");
    if (where.option("vhost") == "")
        reject_url("the URL's option vhost is empty; RabbitMQ's default virtual host is /");
    for (auto const& [name, value] : where.options) {
        if (name == "sasl")
            apply_sasl_option(value, o);
        else if (name == "hostname")
            o.hostname = value;
        else if (name == "vhost")
            o.hostname = "vhost:" + value;
        else if (name == "max_frame_size")
            o.max_frame_size = url_number<std::uint32_t>(name, value, 512);
        else if (name == "channel_max")
            o.channel_max = url_number<std::uint16_t>(name, value);
        else if (name == "idle_timeout_ms")
            o.idle_timeout = milliseconds{url_number<std::uint32_t>(name, value)};
        else if (!where.websocket)
            reject_url("the URL's option '" + printable(name) + "' is unknown; use one of "
                       + comma_separated(net::url_option_names));
    }
}

void move_credentials(net::url& where, connection_options& o)
{
    if (auto user = std::exchange(where.user, std::nullopt); !o.user)
        o.user = std::move(user);
    if (auto password = std::exchange(where.password, std::nullopt); !o.password)
        o.password = std::move(password);
}

net::url failover_url(std::string const& text, net::url const& first)
{
    std::string const context = "reconnect_options::urls: ";
    std::string const scheme =
        first.websocket ? (first.tls ? "wss://" : "ws://") : (first.tls ? "amqps://" : "amqp://");
    // Without the query, whose syntax depends on the scheme.
    auto const base = text.substr(0, text.find('?'));
    auto const probe = net::parse_url(base);
    bool const inherits = probe && !probe->has_scheme;
    auto where = checked_url(inherits ? scheme + text : text, context);
    if (inherits && base.find('/') == std::string::npos) {
        where.websocket_path = first.websocket_path;
        if (base == text)
            where.websocket_query = first.websocket_query;
    }
    if (where.user || std::ranges::any_of(where.options, [&](auto const& option) {
            return !where.websocket || is_listed(net::url_option_names, option.first);
        }))
        reject_url(context + where.to_string()
                   + " has credentials or options; put them in the first URL, where they apply to "
                     "every host");
    if (first.tls && !where.tls)
        reject_url(context + where.to_string() + " is not encrypted, but the first URL is; use "
                   + scheme);
    return where;
}

void check_connect_options(connection_options const& o)
{
    for (auto const& name : o.sasl_mechanisms)
        if (!is_listed(net::sasl_known(), name))
            reject_option("sasl_mechanisms: '" + printable(name) + "' is unknown; use one of "
                          + comma_separated(net::sasl_known()));
    if (auto fault = fault_in(o); !fault.empty())
        throw plan_fault{sluice::error::invalid_argument, std::move(fault)};
}

/// An option is in use if any URL uses it, such as a TLS standby for a plain first URL.
void reject_unused_options(std::vector<net::url> const& urls, connection_options const& o)
{
    auto const unused = " is set, but " + urls.front().to_string() + " does not use ";
    if (auto const* const option = tls_option_in(o.tls);
        option && std::ranges::none_of(urls, &net::url::tls))
        reject_option(std::string{"tls."} + option + unused + "TLS; use amqps:// or wss://");
    if (!o.websocket_headers.empty() && std::ranges::none_of(urls, &net::url::websocket))
        reject_option("websocket_headers" + unused + "WebSocket; use ws:// or wss://");
    if (o.connector && (!o.proxy.url.empty() || !o.websocket_headers.empty()))
        reject_option("connector cannot be combined with proxy or websocket_headers");
    if (o.sasl == sasl_choice::none && (o.user || o.password || o.token))
        reject_option("sasl is none, so the credentials would not be sent; remove them, or turn "
                      "SASL on");
}

/// The path is not quoted, because it may be the rest of a password with an unescaped '/'. "/%2F"
/// is how RabbitMQ URLs name the default virtual host.
void reject_unused_path(net::url const& where, connection_options const& o)
{
    auto const& path = where.path;
    if (!path.empty() && path != "/" && o.hostname != path && o.hostname != "vhost:" + path)
        reject_url("the path in the URL for " + where.to_string()
                   + " selects nothing; for a virtual host, use ?vhost=NAME (RabbitMQ) or "
                     "?hostname=NAME, and give a queue to open_sender() or open_receiver()");
}

}  // namespace

connect_plan plan_connect(std::string_view url, connection_options& options)
{
    if (options.timeout == milliseconds{0})
        options.timeout = default_timeout;
    connect_plan plan;
    plan.urls.emplace_back();
    try {
        plan.urls.front() = checked_url(url);
        move_credentials(plan.urls.front(), options);
        apply_url_options(plan.urls.front(), options);
        check_connect_options(options);
        if (options.reconnect)
            for (auto const& text : options.reconnect->urls)
                plan.urls.push_back(failover_url(text, plan.urls.front()));
        reject_unused_options(plan.urls, options);
        for (auto const& where : plan.urls) reject_unused_path(where, options);
    } catch (plan_fault const& fault) {
        plan.code = make_error_code(fault.code);
        plan.fault = fault.text;
    }
    return plan;
}

}  // namespace sluice::client::detail
