// Options of every subcommand that connects.
#include "tools/common/peer_options.hpp"

#include "client/threads/diagnostics.hpp"
#include "codec/ascii_case.hpp"
#include "net/tls_source.hpp"
#include "tools/common/broker_advice.hpp"
#include "tools/common/broker_wait.hpp"
#include "tools/common/option_text.hpp"
#include "tools/common/plain_text.hpp"
#include "tools/common/queue_lookup.hpp"
#include "tools/common/rabbitmq_text.hpp"
#include "tools/platform/platform.hpp"

#include <sluice/net/sasl.hpp>
#include <sluice/net/url.hpp>
#include <sluice/rabbitmq/address.hpp>

#include <CLI/CLI.hpp>
#include <boost/asio/use_future.hpp>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <format>
#include <map>
#include <stdexcept>

namespace sluice::tools {
namespace {

std::map<std::string, client::sasl_choice> const sasl_choices{
    {"none", client::sasl_choice::none},
    {"anonymous", client::sasl_choice::anonymous},
    {"plain", client::sasl_choice::plain}};

/// A secret in the environment is there for many commands, so it may go unused.
bool is_on_command_line(std::string const& secret, std::string const& variable)
{
    auto const* const inherited = std::getenv(variable.c_str());  // NOLINT(concurrency-mt-unsafe)
    return !secret.empty() && (inherited == nullptr || secret != inherited);
}

void refuse_unused_protection(peer_options const& o, net::url const& where)
{
    auto const refuse = [&](bool wrong, std::string const& why) {
        if (wrong)
            throw std::invalid_argument{std::vformat(why, std::make_format_args(o.option_prefix))};
    };
    for (auto const& [name, given] : std::initializer_list<std::pair<std::string, bool>>{
             {"{0}tls-ca", !o.tls.ca_file.empty()},
             {"{0}tls-cert", !o.tls.cert_file.empty()},
             {"{0}tls-key", !o.tls.key_file.empty()},
             {"{0}tls-key-password",
              is_on_command_line(o.tls.key_password, o.variable_prefix + "TLS_KEY_PASSWORD")},
             {"{0}tls-server-name", !o.tls.server_name.empty()},
             {"{0}tls-allow-common-name", o.tls.allow_common_name},
             {"{0}tls-insecure", o.tls_insecure}})
        refuse(given && !where.tls,
               name + " needs an amqps:// or wss:// URL; this connection would not be encrypted");
    refuse(o.tls_insecure && !o.tls.ca_file.empty(),
           "{0}tls-insecure disables the check that {0}tls-ca asks for; use only one of them");
    refuse(o.tls_insecure && o.tls.allow_common_name,
           "{0}tls-allow-common-name has no effect with {0}tls-insecure; use only one of them");
    refuse(!o.tls.key_file.empty() && o.tls.cert_file.empty(), "{0}tls-key needs {0}tls-cert");
    auto const is_chosen = [&](std::string const& name) {
        return lower_case(name) == o.sasl;
    };
    refuse(!o.sasl.empty() && !o.mechanisms.empty()
               && std::ranges::none_of(o.mechanisms, is_chosen),
           "{0}sasl contradicts {0}sasl-mechanism; use only one of them");
    refuse(is_on_command_line(o.password, o.variable_prefix + "PASSWORD") && o.user.empty()
               && !where.user && std::ranges::count(o.mechanisms, "OAUTHBEARER") == 0,
           "{0}password needs a user name, in {0}user or in the URL");
}

/// A command may open many connections with the same options. One that reconnects reads a named
/// pipe itself, because that may serve a renewed file.
net::tls_client_options with_pipes_read(net::tls_client_options tls, bool reconnects)
{
    using options = net::tls_client_options;
    static net::detail::tls_pipes pipes;
    for (auto const file : {&options::ca_file, &options::cert_file, &options::key_file}) {
        if (reconnects && net::detail::is_named_pipe(tls.*file))
            continue;
        std::string fault;
        auto const resolved = pipes.resolve({.ca_file = tls.*file}, fault);
        if (!resolved)
            throw std::invalid_argument{fault};
        tls.*file = resolved->ca_file;
    }
    return tls;
}

/// RabbitMQ drops the connection without a close frame if the virtual host is unknown.
std::string with_virtual_host_advice(std::error_code code, std::string const& text,
                                     peer_options const& o)
{
    if (code != make_error_code(error::connection_lost) || o.virtual_host().empty())
        return text;
    return std::format("{}; check that the virtual host '{}' exists",
                       text.substr(0, text.find("; check")), o.virtual_host());
}

/// @pre `e`, the failure of a connect, is being handled
[[noreturn]] void rethrow_for_command_line(boost::system::system_error const& e,
                                           peer_options const& o)
{
    auto text = plain_text(e);
    constexpr std::string_view field = "reconnect_options::urls";
    if (auto const at = text.find(field); at != text.npos)
        throw std::invalid_argument{text.replace(at, field.size(), o.option_prefix + "failover")};
    if (auto const advised = with_virtual_host_advice(e.code(), text, o); advised != text)
        throw std::runtime_error{advised};
    throw;
}

}  // namespace

void add_wait_flag(CLI::App& app, bool& waits)
{
    app.add_flag("--wait-for-broker", waits,
                 "retry the first connection until the broker has started, or until --timeout; "
                 "without this flag it is tried once, also with --reconnect");
}

void peer_options::add_to(CLI::App& app)
{
    app.add_option("URL", url,
                   "[amqp://][user:password@]host[:port][/address]; amqps:// is TLS. With ws:// "
                   "and wss:// the path is the WebSocket path, so use --address");
    app.add_option("-a,--address", address, "queue or topic, instead of a path in the URL");
    auto const group = "Connection";
    add_connection_options(app, group);
    app.add_option("--link-name", link_name, "link name (default: generated)")->group(group);
    app.add_flag("--trace", trace, "print every frame to standard error")->group(group);
}

void peer_options::add_as_end_to(CLI::App& app, std::string const& end, std::string const& group)
{
    option_prefix += end + "-";
    for (auto const c : end) variable_prefix += static_cast<char>(c - 'a' + 'A');
    variable_prefix += '_';
    app.add_option(option_prefix + "address", address, "queue or topic, if the URL has none")
        ->group(group);
    app.add_option(option_prefix + "capability", capabilities, "overrides --capability; repeatable")
        ->allow_extra_args(false)
        ->group(group);
    add_connection_options(app, group);
    add_failover_to(app, group);
}

void peer_options::add_failover_to(CLI::App& app, std::string const& group)
{
    app.add_option(option_prefix + "failover", failover,
                   "further HOST[:PORT] of the same cluster; repeatable, or separated by commas")
        ->allow_extra_args(false)
        ->delimiter(',')
        ->needs("--reconnect")
        ->group(group);
    app.add_flag(option_prefix + "advertised-hosts", advertised_hosts,
                 "also fail over to the hosts that the broker names; they get your credentials")
        ->needs("--reconnect")
        ->group(group);
}

void peer_options::add_connection_options(CLI::App& app, std::string const& group)
{
    auto const& prefix = option_prefix;
    app.add_option(prefix == "--" ? "-u,--user" : prefix + "user", user,
                   "user name; overrides the URL")
        ->group(group);
    app.add_option(
           prefix == "--" ? "-p,--password" : prefix + "password", password,
           "password or token; prefer the environment, because other users can see a command line")
        ->envname(variable_prefix + "PASSWORD")
        ->group(group);
    app.add_option(prefix + "sasl", sasl,
                   "how to authenticate (default: the strongest offered mechanism for which you "
                   "gave credentials)")
        ->check(CLI::IsMember({"none", "anonymous", "plain"}))
        ->group(group);
    std::vector<std::string> const known(net::sasl_known().begin(), net::sasl_known().end());
    app.add_option(prefix + "sasl-mechanism", mechanisms,
                   "allow only these mechanisms; repeatable, preferred first")
        ->allow_extra_args(false)
        ->check(CLI::IsMember(known))
        ->group(group);
    app.add_flag(prefix + "allow-plain-unencrypted", allow_plain_unencrypted,
                 "allow a cleartext password to a remote host without TLS")
        ->group(group);
    app.add_option(prefix + "tls-ca", tls.ca_file,
                   "file or directory of CA certificates to trust (default: the system's)")
        ->group(group);
    app.add_option(prefix + "tls-cert", tls.cert_file,
                   "client certificate chain for mutual TLS: PEM, DER or PKCS#12")
        ->group(group);
    app.add_option(prefix + "tls-key", tls.key_file,
                   "private key file (default: the key in --tls-cert)")
        ->group(group);
    app.add_option(prefix + "tls-key-password", tls.key_password,
                   "password of the key or PKCS#12 file")
        ->envname(variable_prefix + "TLS_KEY_PASSWORD")
        ->group(group);
    app.add_option(prefix + "tls-server-name", tls.server_name,
                   "expected server name (default: the host of the URL)")
        ->group(group);
    app.add_flag(prefix + "tls-allow-common-name", tls.allow_common_name,
                 "verify the common name of a server certificate that has no subjectAltName")
        ->group(group);
    app.add_flag(prefix + "tls-insecure", tls_insecure,
                 "do not verify the server's certificate; anyone can then impersonate the server")
        ->group(group);
    app.add_option(prefix + "container-id", container_id,
                   "client identity shown to the broker (default: random)")
        ->group(group);
    app.add_option(prefix + "vhost", vhost,
                   "RabbitMQ virtual host, like ?vhost= in the URL; for Broker-J, add "
                   "?hostname=NAME to the URL")
        ->group(group);
}

CLI::Option* peer_options::add_capability_to(CLI::App& app)
{
    return app
        .add_option("--capability", capabilities,
                    "kind of address to ask for, such as queue or topic; repeatable")
        ->allow_extra_args(false);
}

std::string peer_options::path() const
{
    std::string fault;
    auto parsed = net::parse_url(url, &fault);
    if (!parsed)
        throw std::invalid_argument{fault};
    return parsed->path;
}

std::string peer_options::raw_path() const
{
    auto const where = net::parse_url(url);
    if (!where || where->path.empty() || (!address.empty() && address != where->path))
        return {};
    auto const start = url.find('/', where->has_scheme ? url.find("://") + 3 : 0) + 1;
    return url.substr(start, url.find('?') - start);
}

std::string peer_options::endpoint() const
{
    auto const where = net::parse_url(url);
    if (!where || where->path.empty())
        return url;
    refuse_ignored_path();
    auto const slash = url.find('/', where->has_scheme ? url.find("://") + 3 : 0);
    return std::string{url}.erase(slash, url.find('?') - slash);
}

std::string peer_options::address_for(client::remote_open const& broker,
                                      std::string const& target) const
{
    if (!rabbitmq::is_supported(broker))
        return target;
    // For NAME and /queue/NAME, the broker would create a queue that a restart deletes.
    constexpr std::string_view creating = "/queue/";
    auto const typed = rabbitmq_address(target, raw_path());
    if (typed.starts_with(creating))
        return rabbitmq::queue_address(typed.substr(creating.size()));
    return typed.starts_with('/') ? typed : rabbitmq::queue_address(typed);
}

std::string peer_options::address_on(client::connection const& on, std::string const& target) const
{
    auto const broker = on.remote();
    auto const path = raw_path();
    if (is_sluice_node(broker) && (path.starts_with("queues/") || path.starts_with("exchanges/")))
        if (auto const literal = find_node_queue(on, target); literal && literal->status == 404)
            return "/" + path;
    return address_for(broker, target);
}

std::string peer_options::virtual_host() const
{
    auto const where = net::parse_url(url);
    return !vhost.empty() || !where ? vhost : std::string{where->option("vhost").value_or("")};
}

void peer_options::refuse_ignored_path() const
{
    auto const in_url = path();
    if (!address.empty() && !in_url.empty() && in_url != address && in_url != virtual_host())
        throw std::invalid_argument{std::format(
            "the path '{0}' of the URL would be ignored; for a virtual host write "
            "?vhost={0} or use {1}vhost (Broker-J: ?hostname={0}), and otherwise remove the path",
            in_url, option_prefix)};
}

std::string peer_options::target() const
{
    auto const in_url = path();
    auto out = address.empty() ? in_url : address;
    if (out.empty())
        throw std::invalid_argument{
            "no address: put it after the host, as in amqp://localhost/queue (not with ws:// and "
            "wss://), or give "
            + option_prefix + "address"};
    check_string("the address", out);
    return out;
}

client::connection_options peer_options::connection() const
{
    // Without a URL the peer is the embedded broker. An invalid URL is reported when connecting.
    if (auto const where = net::parse_url(url.empty() ? "localhost" : url))
        refuse_unused_protection(*this, *where);
    for (auto const& capability : capabilities) check_symbol("--capability", capability);
    client::connection_options o;
    if (!user.empty())
        o.user = user;
    if (!password.empty())
        o.password = password;
    if (!sasl.empty())
        o.sasl = sasl_choices.at(sasl);
    o.tls = with_pipes_read(tls, reconnect);
    if (tls.cert_file.empty() && tls.ca_file.empty())
        o.tls.key_password.clear();
    o.tls.verify = !tls_insecure;
    o.sasl_mechanisms = mechanisms;
    o.allow_plain_unencrypted = allow_plain_unencrypted;
    if (auto const where = net::parse_url(url); where && !vhost.empty()) {
        if (where->option("hostname") || where->option("vhost").value_or(vhost) != vhost)
            throw std::invalid_argument{option_prefix
                                        + "vhost contradicts the URL; use only one of them"};
        o.hostname = rabbitmq::virtual_host(vhost);
    }
    o.max_frame_size = frame_size;
    o.outgoing_frame_max = std::max(o.outgoing_frame_max, frame_size);
    for (auto const& host : failover)
        if (auto const where = net::parse_url(host); where && !where->path.empty()
                                                     && where->path != path()
                                                     && !net::parse_url(url)->websocket)
            throw std::invalid_argument{option_prefix
                                        + "failover takes a host; the address is that of the URL"};
    // Without keep_links, a broker requeues the messages of a killed command at once.
    if (reconnect)
        o.reconnect = client::reconnect_options{.urls = failover,
                                                .max_delay = std::chrono::seconds{5},
                                                .keep_links = std::chrono::seconds{0},
                                                .use_failover_list = advertised_hosts};
    return o;
}

client::connection peer_options::connect(client::container& in, client::milliseconds timeout) const
{
    auto options = connection();
    options.timeout = timeout;
    try {
        return in.connect(endpoint(), std::move(options));
    } catch (boost::system::system_error const& e) {
        rethrow_for_command_line(e, *this);
    }
}

void peer_options::await_broker(std::optional<double> timeout,
                                std::chrono::steady_clock::time_point began) const
try {
    auto const is_late = [&] {
        return timeout
               && std::chrono::steady_clock::now() - began
                      >= std::chrono::duration<double>{*timeout};
    };
    auto const describe = [&](client::failure const& why) {
        return with_virtual_host_advice(why.code, why.text, *this);
    };
    if (waits_for_broker)
        wait_for_broker(container_id, endpoint(), connection(), is_late, describe);
} catch (boost::system::system_error const& e) {
    rethrow_for_command_line(e, *this);
}

std::unique_ptr<client::container> peer_options::container(bool reports_sends) const
{
    if (trace)
        // NOLINTNEXTLINE(concurrency-mt-unsafe): the program has no other thread that looks yet
        platform::set_environment("SLUICE_TRACE", "frames");
    // Each command reports the errors that end it, so the library's lines would repeat them.
    auto const warn = [](client::log_level level, std::string_view text) {
        if (level == client::log_level::warning)
            std::fprintf(stderr, "sluice: warning: %.*s\n", static_cast<int>(text.size()),
                         text.data());
    };
    auto made = std::make_unique<client::container>(
        client::container_options{.id = container_id, .log = warn});
    if (reports_sends)
        client::detail::mute_send_warnings(*made);
    return made;
}

bool is_unnamed_topic(client::connection const& on, std::string const& address)
try {
    if (!client::detail::profile_of(on.remote()).creates_topics_by_default)
        return false;
    client::receiver_options browsing;
    browsing.credit_window = 0;
    browsing.source.capabilities = {"queue"};
    browsing.source.distribution_mode = "copy";
    auto const session = on.begin();
    session.async_open_receiver(address, browsing, boost::asio::use_future).get().close();
    return false;
} catch (client::detail::condition_error const& e) {
    return e.condition() == condition::illegal_state;
} catch (boost::system::system_error const&) {
    return false;
}

}  // namespace sluice::tools
