// `sluice node`: an in-memory message node to talk to.
#include "tools/command.hpp"
#include "tools/common/address.hpp"
#include "tools/common/interrupt.hpp"
#include "tools/common/option_text.hpp"
#include "tools/common/progress.hpp"
#include "tools/common/terminal.hpp"
#include "tools/json/text.hpp"
#include "tools/node/http_metrics.hpp"
#include "tools/node/listen_address.hpp"
#include "tools/node/metrics.hpp"
#include "tools/node/user_file.hpp"
#include "tools/platform/platform.hpp"

#include <sluice/node/node.hpp>
#include <sluice/version.hpp>

#include <chrono>
#include <format>
#include <memory>
#include <set>
#include <stdexcept>

namespace sluice::tools {
namespace {

using namespace std::chrono_literals;
using clock = std::chrono::steady_clock;

struct node_arguments {
    std::vector<std::string> listen{"127.0.0.1:5672"};
    std::vector<std::string> queues;
    std::vector<std::string> topics;
    std::string metrics;
    net::tls_server_options tls;
    bool tls_client_optional = false;
    std::string users;
    bool allow_plain_unencrypted = false;
    std::string policy = "strict";
    std::string message_size_max;
    std::string stored_max;
    std::string bytes_max;
    std::string buffered_max;
    std::string like;
    std::string metadata_max;
    std::string full = "reject";
    double idle_timeout = 60;
    double handshake_timeout = 10;
    double stop_timeout = 5;
    double transaction_timeout = 60;
    bool stats = false;
    bool trace = false;
    bool json = false;
    bool no_auto_create = false;
    node::node_options node;
};

node::milliseconds from_seconds(double s)
{
    return node::milliseconds{static_cast<std::int64_t>(s * 1000)};
}

node::node_options options_of(node_arguments const& s)
{
    auto o = s.node;
    o.auto_create = !s.no_auto_create;
    o.policy = s.policy == "strict" ? engine::flow_policy::strict : engine::flow_policy::tolerant;
    o.queue.full = s.full == "reject" ? node::when_full::reject : node::when_full::withhold;
    if (!s.message_size_max.empty())
        o.message_size_max = parse_size(s.message_size_max);
    if (!s.stored_max.empty())
        o.stored_max = parse_size(s.stored_max);
    if (!s.bytes_max.empty())
        o.queue.bytes_max = parse_size(s.bytes_max);
    if (!s.buffered_max.empty())
        o.buffered_max = static_cast<std::size_t>(parse_size(s.buffered_max));
    if (!s.metadata_max.empty())
        o.metadata_max = parse_size(s.metadata_max);
    o.transaction_timeout = from_seconds(s.transaction_timeout);
    o.idle_timeout = from_seconds(s.idle_timeout);
    o.handshake_timeout = from_seconds(s.handshake_timeout);
    o.stop_timeout = from_seconds(s.stop_timeout);
    if (!s.tls.cert_file.empty()) {
        o.tls = s.tls;
        o.tls->client_required = !s.tls_client_optional;
    }
    o.inherit_dead_letter =
        false;  // --queue starts from the defaults, and `dead_letter=` clears it.
    o.users_file = s.users;
    o.allow_plain_unencrypted = s.allow_plain_unencrypted;
    return o;
}

std::string shown(std::string const& host, std::uint16_t port)
{
    return host.find(':') == host.npos ? std::format("{}:{}", host, port)
                                       : std::format("[{}]:{}", host, port);
}

class node_run {
public:
    explicit node_run(node_arguments const& s) : s_{s}, node_{telling_options()} {}

    int execute()
    {
        check_listeners();
        for (auto const& text : s_.queues) declare(text, false);
        for (auto const& text : s_.topics) declare(text, true);
        declare_dead_letter_queues();
        for (auto const& text : s_.listen) listen(text);
        if (!s_.metrics.empty())
            serve_metrics();
        if (!s_.users.empty() && is_open_to_others(s_.users))
            out_.note(
                std::format("--users: others can read {}; protect it with chmod 600", s_.users));
        wait();
        out_.live("");
        if (!s_.json)
            out_.note(
                "stopping: waiting for deliveries in flight (press Ctrl-C again to exit now)");
        node_.stop();
        metrics_.reset();
        say_goodbye();
        return 0;
    }

private:
    void declare(std::string const& text, bool topic)
    {
        auto const [name, options] = parse_queue(text, options_of(s_).queue);
        dead_letters_.insert(options.dead_letter);
        auto const code = topic ? node_.declare_topic(name, options) : node_.declare(name, options);
        if (!code)
            return;
        auto cause = code.message();
        if (options.deliveries_max != 0 && options.dead_letter.empty())
            cause = "deliveries_max requires a dead_letter queue";
        else if (options.dead_letter_expired && options.dead_letter.empty())
            cause = "dead_letter_expired requires a dead_letter queue";
        else if (code == error::precondition_failed)
            cause = "already declared with different settings";
        else if (code == error::invalid_argument)
            cause = topic || options.dead_letter.empty()
                        ? "a name can have at most 1024 bytes"
                        : std::format("dead letters would come back to '{}' by way of '{}'; choose "
                                      "another dead_letter queue",
                                      name, options.dead_letter);
        throw std::invalid_argument{
            std::format("{} {}: {}", topic ? "--topic" : "--queue", text, cause)};
    }

    void declare_dead_letter_queues()
    {
        for (auto const& name : dead_letters_)
            if (!name.empty() && !node_.read(name))
                if (auto const code = node_.declare(name))
                    throw std::invalid_argument{
                        std::format("dead-letter queue '{}': {}", name, code.message())};
    }

    auto address_of(std::string const& text) const
    {
        auto const tls = !s_.tls.cert_file.empty();
        auto at = parse_listen_address(text, tls);
        if (at.under.tls && !tls)
            throw std::invalid_argument{"--listen " + text
                                        + " needs a certificate; give --tls-cert and --tls-key"};
        return at;
    }

    /// Refuses protection that no listener would apply, before any port is open.
    void check_listeners()
    {
        std::size_t encrypted = 0;
        auto websocket = false;
        for (auto const& text : s_.listen) {
            auto const under = address_of(text).under;
            encrypted += under.tls ? 1U : 0U;
            websocket = websocket || under.websocket;
        }
        if (!s_.tls.cert_file.empty() && encrypted == 0)
            throw std::invalid_argument{"--tls-cert needs a listener with amqps:// or wss://"};
        if (!s_.node.websocket_origins.empty() && !websocket)
            throw std::invalid_argument{"--websocket-origin needs a listener with ws:// or wss://"};
    }

    void listen(std::string const& text)
    {
        std::string fault;
        auto const at = address_of(text);
        auto const port = node_.listen(at.where.host, at.where.port, at.under, &fault);
        if (!port && port.error() == error::invalid_argument)
            fault = "anybody who can reach this address could read and purge every queue; give "
                    "--users, or --allow-anonymous";
        if (!port)
            throw std::runtime_error{std::format("--listen {}: {}", text, fault)};
        auto const sentence = at.scheme == "amqp://" ? std::string{"listening on {}"}
                                                      : "listening on " + at.scheme + "{}";
        announce("listening", at.where.host, *port, sentence);
    }

    node::node_options telling_options()
    {
        auto o = options_of(s_);
        o.on_handshake_failed = [this](std::string const& text) { out_.note(text); };
        o.on_warning = [this](std::string const& text) { out_.note("warning: " + text); };
        return o;
    }

    void serve_metrics()
    {
        auto const where = parse_address("--metrics", s_.metrics);
        try {
            metrics_ = std::make_unique<http_metrics>(where.host, where.port, [this] {
                return prometheus_text(node_.stats(), SLUICE_VERSION_STRING)
                       + queue_metrics(node_.list())
                       + subscription_metrics(node_.list_subscriptions());
            });
        } catch (boost::system::system_error const& e) {
            throw std::runtime_error{
                std::format("--metrics: cannot listen on {}: {}; use port 0 for any free port",
                            s_.metrics, e.code().message())};
        }
        announce("metrics", where.host, metrics_->port(), "metrics at http://{}/metrics");
    }

    void reload()
    {
        std::string fault;
        if (!s_.tls.cert_file.empty())
            out_.note(node_.reload_tls(&fault) ? "SIGHUP: the certificate stays as it was: " + fault
                                               : "read the certificate again");
        if (s_.users.empty())
            return;
        if (node_.reload_users(&fault))
            return out_.note("SIGHUP: the users stay as they were: " + fault);
        if (s_.json)
            return out_.result(json_object{}.add("event", "users").text());
        out_.note("read the users again");
    }

    void announce(char const* event, std::string const& host, std::uint16_t port,
                  std::string_view sentence)
    {
        auto const where = shown(host, port);
        if (s_.json)
            out_.result(json_object{}
                            .add("event", event)
                            .add("host", host)
                            .add("port", std::uint64_t{port})
                            .text());
        else
            out_.result(std::vformat(sentence, std::make_format_args(where)));
    }

    void wait()
    {
        auto before = node_.stats();
        auto since = clock::now();
        for (;;) {
            platform::wait_for_input(stop_.descriptor(), stop_.descriptor(),
                                     std::chrono::seconds{1});
            if (stop_.requested())
                return;
            if (stop_.take_hangup()) {
                reload();
                continue;
            }
            if (!s_.stats)
                continue;
            auto const now = clock::now();
            auto const stats = node_.stats();
            std::chrono::duration<double> const passed = now - since;
            show(stats, before, passed.count());
            before = stats;
            since = now;
        }
    }

    /// On a terminal one line that changes, else a line each time.
    void show(node::node_stats const& stats, node::node_stats const& before, double seconds)
    {
        if (s_.json)
            return out_.result(
                json_object{}.add("event", "stats").add_json("stats", stats_json(stats)).text());
        auto line = stats_line(stats, before, seconds);
        platform::is_terminal(platform::standard_error) ? out_.live(std::move(line))
                                                        : out_.note(std::move(line));
    }

    void say_goodbye()
    {
        auto const s = node_.stats();
        if (s_.json)
            return out_.result(
                json_object{}.add("event", "stopped").add_json("stats", stats_json(s)).text());
        out_.note(std::format("stopped; {}, {} in, {} delivered, {} accepted, "
                              "{} dropped with the node",
                              counted(s.connections_accepted, "connection"),
                              counted(s.received, "message"), grouped(s.delivered),
                              grouped(s.accepted), grouped(s.messages + s.waiting)));
    }

    node_arguments const& s_;
    std::set<std::string> dead_letters_{s_.node.queue.dead_letter};
    interrupt stop_{interrupt::hangups::caught};
    terminal out_{stdout, stderr, terminal::when_full::drop};
    node::node node_;
    std::unique_ptr<http_metrics> metrics_;  // asks the node: goes first
};

int run_node(node_arguments const& s)
{
    if (s.trace)
        // NOLINTNEXTLINE(concurrency-mt-unsafe): the program has no other thread that looks yet
        platform::set_environment("SLUICE_TRACE", "frames");
    return node_run{s}.execute();
}

void add_tls(CLI::App& app, node_arguments& s)
{
    auto const group = "TLS and WebSocket";
    auto* const certificate =
        app.add_option(
               "--tls-cert", s.tls.cert_file,
               "certificate chain file; makes amqps:// the default scheme; SIGHUP reloads it")
            ->group(group);
    app.add_option("--tls-key", s.tls.key_file, "private key file (default: the --tls-cert file)")
        ->needs(certificate)
        ->group(group);
    app.add_option("--tls-key-password", s.tls.key_password, "password of the private key")
        ->envname("SLUICE_TLS_KEY_PASSWORD")
        ->group(group);
    auto* const ca =
        app.add_option("--tls-client-ca", s.tls.client_ca_file,
                       "require client certificates signed by a CA in this file (mutual TLS)")
            ->needs(certificate)
            ->group(group);
    app.add_flag("--tls-client-optional", s.tls_client_optional,
                 "also accept clients without a certificate")
        ->needs(ca)
        ->group(group);
    app.add_option("--websocket-origin", s.node.websocket_origins,
                   "origin whose web pages may connect, such as https://example.org, or * for all; "
                   "repeatable")
        ->allow_extra_args(false)
        ->group(group);
}

void add_limits(CLI::App& app, node_arguments& s)
{
    auto const group = "Limits";
    auto& n = s.node;
    auto const seconds = CLI::Range(0.001, 1e6);
    auto const add = [&](char const* name, auto& into, char const* what) {
        return app.add_option(name, into, what)->group(group)->capture_default_str();
    };
    add("--connections-max", n.connections_max, "maximum open connections; further clients wait")
        ->check(above_zero());
    add("--queues-max", n.queues_max, "maximum number of queues, topics and subscriptions");
    add("--length-max", n.queue.length_max,
        "default maximum of messages in a queue or subscription")
        ->check(above_zero());
    add("--full", s.full, "what a full queue does: reject, or withhold credit")
        ->check(CLI::IsMember({"reject", "withhold"}));
    add("--credit", n.credit, "fixed link credit for each sender")
        ->check(CLI::Range(1, 1'000'000))
        ->default_str("adaptive");
    add("--incoming-window", n.incoming_window, "fixed session window in transfer frames")
        ->check(CLI::Range(1, 1'000'000))
        ->default_str("adaptive");
    add("--unsettled-max", n.unsettled_max, "maximum unsettled deliveries per consumer")
        ->check(above_zero());
    add("--max-frame-size", n.max_frame_size, "maximum frame size in bytes")
        ->check(CLI::Range(512u, 1u << 24));
    add("--message-size-max", s.message_size_max, "maximum message size (default: 128MiB)");
    add("--stored-max", s.stored_max,
        "maximum size of all stored messages (default: 4GiB, at most half of the memory limit)");
    add("--bytes-max", s.bytes_max,
        "default maximum size of a queue or subscription; keep it below --stored-max (default: "
        "1GiB)");
    add("--buffered-max", s.buffered_max,
        "memory for incomplete messages and those that wait for room (default: 1GiB)");
    add("--channel-max", n.channel_max, "highest session number on a connection");
    add("--handle-max", n.handle_max, "highest link number in a session");
    add("--links-max", n.links_max, "maximum links per connection")->check(above_zero());
    add("--metadata-max", s.metadata_max,
        "memory for links, selectors and addresses (default: 2GiB, at most an eighth of the memory "
        "limit)");
    add("--dead-letter", n.queue.dead_letter,
        "default queue for rejected and undeliverable messages");
    add("--deliveries-max", n.queue.deliveries_max,
        "dead-letter a message after this many failed deliveries; 0: never");
    add("--transaction-timeout", s.transaction_timeout,
        "seconds from a transaction's first work until it is rolled back")
        ->check(seconds);
    add("--idle-timeout", s.idle_timeout,
        "close a connection after this many silent seconds; 0: never")
        ->check(CLI::Range(0.0, 1e6));
    add("--handshake-timeout", s.handshake_timeout, "seconds a client has to open its connection")
        ->check(seconds);
    add("--stop-timeout", s.stop_timeout, "seconds to wait for deliveries in flight at shutdown")
        ->check(CLI::Range(0.0, 1e6));
}

void add_preset(CLI::App& app, node_arguments& s)
{
    auto const group = "Behaviour of other brokers";
    app.add_option("--like", s.like,
                   "for tests: set the following flags, DLQ after 10 deliveries, and that broker's "
                   "limits; other options take precedence")
        ->check(CLI::IsMember({"artemis"}))
        ->group(group);
    app.add_flag("--requeue-on-detach", s.node.requeue_on_detach,
                 "requeue a detached receiver's unsettled messages instead of reserving them")
        ->group(group);
    app.add_flag("--clear-dead-letter-expiry", s.node.clear_dead_letter_expiry,
                 "remove the absolute-expiry-time of dead letters")
        ->group(group);
}

void apply_preset(CLI::App const& app, node_arguments& s)
{
    auto const preset = node::like_artemis();
    auto const set = [&](char const* flag, auto& option, auto const& to) {
        if (app.count(flag) == 0)
            option = to;
    };
    auto& n = s.node;
    set("--dead-letter", n.queue.dead_letter, preset.queue.dead_letter);
    set("--deliveries-max", n.queue.deliveries_max, preset.queue.deliveries_max);
    set("--requeue-on-detach", n.requeue_on_detach, preset.requeue_on_detach);
    set("--clear-dead-letter-expiry", n.clear_dead_letter_expiry, preset.clear_dead_letter_expiry);
    set("--transaction-timeout", s.transaction_timeout,
        std::chrono::duration<double>{preset.transaction_timeout}.count());
    set("--channel-max", n.channel_max, preset.channel_max);
    set("--handle-max", n.handle_max, preset.handle_max);
    set("--links-max", n.links_max, preset.links_max);
}

}  // namespace

void add_node(CLI::App& program, action& chosen)
{
    auto s = std::make_shared<node_arguments>();
    auto& app = *program.add_subcommand(
        "node", "Run an in-memory broker with queues and topics\n"
                "Nothing is stored on disk. Ctrl-C or SIGTERM shuts it down gracefully.\n"
                "Exit status: 0 stopped on request; 2 could not run.");
    app.add_option("-l,--listen", s->listen,
                   "listen on [SCHEME://]HOST:PORT, with amqp, amqps, ws or wss; port 0 picks a "
                   "free port; repeatable")
        ->allow_extra_args(false)
        ->capture_default_str();
    app.add_option("-q,--queue", s->queues,
                   "declare a queue: NAME[:SETTING=VALUE,...] with length_max, bytes_max, full, "
                   "dead_letter, dead_letter_expired, deliveries_max; repeatable")
        ->allow_extra_args(false);
    app.add_option("--topic", s->topics,
                   "declare a topic, written like --queue; the settings apply to each "
                   "subscription; repeatable")
        ->allow_extra_args(false);
    app.add_flag("--no-auto-create", s->no_auto_create,
                 "refuse queues and topics that were not declared");
    app.add_flag("--reject-durable", s->node.reject_durable,
                 "reject durable messages instead of keeping them in memory");
    app.add_flag("--settle-first", s->node.settle_first,
                 "settle at once even if a sender asks for rcv-settle-mode second");
    app.add_flag("--release-on-close", s->node.release_on_close,
                 "do not count unsettled messages as failed when a receiver closes cleanly "
                 "(default; --release-on-close=false counts them)");
    app.add_option("--flow-policy", s->policy,
                   "whether an incorrect flow frame ends its session (strict) or not (tolerant)")
        ->check(CLI::IsMember({"strict", "tolerant"}))
        ->capture_default_str();
    app.add_option("--users", s->users,
                   "users and permissions file from `sluice passwd`; SIGHUP reloads it");
    app.add_flag("--allow-anonymous", s->node.allow_anonymous,
                 "listen beyond loopback without a login; anybody can then read and purge")
        ->excludes("--users");
    app.add_flag("--allow-plain-unencrypted", s->allow_plain_unencrypted,
                 "accept PLAIN passwords from other hosts without TLS");
    app.add_option("--container-id", s->node.container_id, "container id of the node")
        ->capture_default_str();
    app.add_option("--metrics", s->metrics, "serve Prometheus metrics on HOST:PORT at /metrics");
    app.add_flag("--stats", s->stats, "print statistics every second");
    app.add_flag("--json", s->json, "print events as JSON lines");
    app.add_flag("--trace", s->trace, "print every frame to standard error");
    add_tls(app, *s);
    add_limits(app, *s);
    add_preset(app, *s);
    app.callback([s, &app, &chosen] {
        if (!s->like.empty())
            apply_preset(app, *s);
        else if (app.count("--deliveries-max") > 0 && app.count("--dead-letter") == 0)
            throw CLI::RequiresError{"--deliveries-max", "--dead-letter"};
        if (!chosen)  // by a subcommand
            chosen = [s] { return run_node(*s); };
    });
}

}  // namespace sluice::tools
