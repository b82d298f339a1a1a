// `sluice probe`: its options.
#include "codec/text_encoding.hpp"
#include "tools/command.hpp"
#include "tools/common/entry_file.hpp"
#include "tools/common/peer_options.hpp"
#include "tools/common/safe_text.hpp"
#include "tools/probe/broker_probe.hpp"
#include "tools/probe/broker_runner.hpp"
#include "tools/probe/cases.hpp"
#include "tools/probe/client_probe.hpp"
#include "tools/probe/queue_facts.hpp"
#include "tools/probe/stop_signals.hpp"

#include <cctype>
#include <cerrno>
#include <format>
#include <fstream>
#include <memory>
#include <optional>
#include <print>
#include <system_error>

namespace sluice::tools::probe {
namespace {

struct probe_arguments {
    peer_options peer;
    std::vector<std::string> cases;
    std::vector<std::string> ignored;
    std::vector<std::string> skipped;
    std::vector<std::string> expected;
    std::vector<std::string> expected_files;
    std::optional<double> long_timeout;
    std::optional<std::uint64_t> sequences;
    std::optional<std::string> replay;
    std::optional<std::string> listen;
    std::optional<std::string> junit;
    std::optional<std::string> html;
    std::uint64_t seed = 1;
    std::uint64_t connections = 0;
    double timeout = 1;
    double seconds = 0;
    bool no_cases = false;
    bool zero_ids = false;
    bool list = false;
    bool json = false;
};

void write_report_file(std::optional<std::string> const& file, std::string const& content)
{
    if (!file)
        return;
    std::ofstream out{*file};
    out << content;
    out.close();
    if (!out)
        throw std::runtime_error{std::format("cannot write the report '{}': {}", *file,
                                             std::generic_category().message(errno))};
}

check_names ignored_checks(probe_arguments const& a)
{
    check_names out;
    for (auto const& name : a.ignored) {
        if (!is_check(name))
            throw std::invalid_argument{std::format("--ignore: there is no check '{}'", name)};
        out.emplace(name);
    }
    return out;
}

expectations expectations_of(probe_arguments const& a)
{
    expectations out;
    for (auto const& entry : a.expected) out.add(entry, "--expect");
    for (auto const& file : a.expected_files)
        for_each_entry(
            file, [&](std::string_view text, std::string_view origin) { out.add(text, origin); });
    return out;
}

run_limits limits_of(probe_arguments const& a)
{
    auto const rounded = [](double seconds) {
        return std::chrono::ceil<milliseconds>(std::chrono::duration<double>{seconds});
    };
    if (a.long_timeout.value_or(a.timeout) < a.timeout)
        throw std::invalid_argument{"--long-timeout must not be shorter than --timeout"};
    return {.timeout = rounded(a.timeout),
            .long_timeout = rounded(a.long_timeout.value_or(std::max(10.0, 2 * a.timeout)))};
}

broker_target target_of(peer_options const& peer)
{
    auto const path = peer.path();
    auto const options = peer.connection();
    broker_target target{.url = *net::parse_url(peer.url),
                         .address = peer.address.empty() && path.empty() ? "" : peer.target(),
                         .capabilities = peer.capabilities,
                         .tls = options.tls,
                         .mechanisms = peer.mechanisms,
                         .sasl = peer.sasl != "none",
                         .allow_plain_unencrypted = peer.allow_plain_unencrypted,
                         .container_id = peer.container_id};
    if (!peer.sasl.empty())
        target.mechanisms = {peer.sasl == "plain" ? "PLAIN" : "ANONYMOUS"};
    target.credentials = {.user = options.user ? options.user : target.url.user,
                          .password = options.password ? options.password : target.url.password};
    target.hostname = options.hostname.empty() ? target.url.host_for_peer() : options.hostname;
    for (auto const& [name, value] : target.url.options) {
        if (name != "vhost" && name != "hostname")
            throw std::invalid_argument{std::format(
                "the probe takes only the URL options vhost and hostname, not '{}'", name)};
        target.hostname = name == "vhost" ? "vhost:" + value : value;
    }
    return target;
}

std::string shell_quoted(std::string_view word)
{
    std::string out = "'";
    for (char const c : word) out += c == '\'' ? std::string{"'\\''"} : std::string{c};
    return out + "'";
}

std::string url_with_options(net::url const& url)
{
    auto out = url.to_string();
    auto separator = '?';
    for (auto const& [name, value] : url.options)
        out += std::format("{}{}={}", std::exchange(separator, '&'), name, percent_encoded(value));
    return out;
}

/// The command with every option that affects a test, except for passwords.
std::string replay_prefix(probe_arguments const& a, broker_target const& target)
{
    std::string out = "sluice probe ";
    out += a.listen ? "--listen " + shell_quoted(*a.listen)
                    : shell_quoted(url_with_options(target.url));
    auto const add = [&](std::string_view option, std::string const& value) {
        if (!value.empty())
            out += std::format(" {} {}", option, shell_quoted(value));
    };
    auto const& peer = a.peer;
    add("-a", target.address);
    for (auto const& capability : peer.capabilities) add("--capability", capability);
    add("--vhost", peer.vhost);
    // In a URL, a user name without a password may be a token.
    auto const& who = target.credentials;
    add("--user", who.user && !who.password.value_or("").empty() ? *who.user : peer.user);
    add("--sasl", peer.sasl);
    for (auto const& mechanism : peer.mechanisms) add("--sasl-mechanism", mechanism);
    add("--tls-ca", peer.tls.ca_file);
    add("--tls-cert", peer.tls.cert_file);
    add("--tls-key", peer.tls.key_file);
    add("--tls-server-name", peer.tls.server_name);
    add("--container-id", peer.container_id);
    for (auto const& check : a.ignored) add("--ignore", check);
    out += peer.tls.allow_common_name ? " --tls-allow-common-name" : "";
    out += peer.tls_insecure ? " --tls-insecure" : "";
    out += peer.allow_plain_unencrypted ? " --allow-plain-unencrypted" : "";
    out += a.zero_ids ? " --zero-ids" : "";
    out += a.timeout != 1 ? std::format(" --timeout {}", a.timeout) : "";
    out += a.long_timeout ? std::format(" --long-timeout {}", *a.long_timeout) : "";
    return terminal_text(out);
}

broker_probe test_of(probe_arguments const& a)
{
    for (auto const& wanted : a.cases)
        if (std::ranges::none_of(numbered_cases(),
                                 [&](auto const& c) { return selects(wanted, c.number); }))
            throw std::invalid_argument{
                std::format("--case: there is no case '{}'; --list shows them", wanted)};
    for (auto const& unwanted : a.skipped)
        if (!is_test_pattern(unwanted))
            throw std::invalid_argument{
                std::format("--skip: there is no case '{}'; --list shows them", unwanted)};
    broker_probe test{.cases = a.cases,
                      .skipped = a.skipped,
                      .runs_cases = !a.no_cases,
                      .seed = a.seed,
                      .sequences = a.sequences};
    if (!a.cases.empty() && !a.sequences)
        test.sequences = 0;
    if (a.replay)
        test.replay = parse_script(*a.replay);
    return test;
}

/// Runs `body`, and writes the reports even if it ends early.
int with_report(probe_arguments const& a, std::string replay,
                std::function<void(report&, line_output&)> const& body)
{
    // A path that cannot be written fails now, and a killed run leaves no earlier result.
    write_report_file(a.junit, {});
    write_report_file(a.html, {});
    stop_signals::install();
    terminal out{stdout, stderr, terminal::when_full::wait};
    report results{out, a.json, std::move(replay), expectations_of(a)};
    std::string error;
    try {
        body(results, out);
        if (results.status() == 0
            && results.count(verdict::pass) + results.count(verdict::expected) == 0)
            error = "nothing was tested conclusively";
    } catch (std::runtime_error const& e) {
        error = safe_text(e.what());
    }
    results.set_error(error);
    results.print_summary();
    if (!error.empty())
        out.note("sluice probe: " + error);
    write_report_file(a.junit, results.junit());
    write_report_file(a.html, results.html());
    return results.status();
}

int probe_broker(probe_arguments const& a)
{
    auto const target = target_of(a.peer);
    auto const test = test_of(a);
    auto const ignored = ignored_checks(a);
    auto const limits = limits_of(a);
    return with_report(a, replay_prefix(a, target), [&](report& results, line_output& out) {
        results.set_peer(target.url.to_string());
        broker_runner broker{target, limits.long_timeout};
        try {
            broker.admit(
                [&](std::string const& product) { return look_up_queue(a.peer, product, out); });
            if (!broker.product().empty())
                results.set_peer(broker.product() + " at " + target.url.to_string());
            campaign judge{std::bind_front(&broker_runner::run, &broker), limits, ignored};
            test_broker(test, judge, results, out);
        } catch (std::runtime_error const& e) {
            auto const left = broker.leftovers_text();
            throw cannot_probe{std::format("{}{}{}",
                                           stop_signals::overdue() ? "interrupted" : e.what(),
                                           left.empty() ? "" : ". ", left)};
        }
    });
}

int probe_clients(probe_arguments const& a, std::string const& listen)
{
    client_probe const test{.listen = parse_address("--listen", listen),
                            .seed = a.seed,
                            .connections = a.connections,
                            .seconds = a.seconds,
                            .zero_ids = a.zero_ids,
                            .ignored = ignored_checks(a)};
    return with_report(a, replay_prefix(a, {}), [&](report& results, line_output& out) {
        test_clients(test, results, out);
    });
}

int run_probe(probe_arguments const& a)
{
    if (a.list) {
        for (auto const& c : numbered_cases())
            std::print("{:<4} [{}] {}\n     {}\n", c.number, c.section, c.title, c.script);
        return 0;
    }
    if (a.listen)
        return probe_clients(a, *a.listen);
    if (a.peer.url.empty())
        throw std::invalid_argument{
            "probe: give the URL of a broker that you may test, or --listen"};
    return probe_broker(a);
}

void add_broker_options(CLI::App& app, probe_arguments& a)
{
    a.peer.add_to(app);
    app.remove_option(app.get_option("--link-name"));
    app.remove_option(app.get_option("--trace"));
    app.get_option("--address")->description("an empty queue to use (default: a temporary node)");
    a.peer.add_capability_to(app);
    auto const* const group = "Testing a broker";
    auto* const cases = app.add_option("--case", a.cases,
                                       "run only this case or group, such as 4.2 or 4; repeatable")
                            ->allow_extra_args(false)
                            ->group(group);
    auto* const none = app.add_flag("--no-cases", a.no_cases, "run only generated sequences")
                           ->excludes(cases)
                           ->group(group);
    auto* const sequences =
        app.add_option("--sequences", a.sequences,
                       "generated sequences to run (default: 20 to 200, until a minute is over)")
            ->group(group);
    auto* const skip =
        app.add_option(
               "--skip", a.skipped,
               "do not run this case, group or sequence, such as 3.12, 3 or seed-7; repeatable")
            ->type_name("TEST")
            ->allow_extra_args(false)
            ->group(group);
    app.add_option("--replay", a.replay, "run only this script")
        ->type_name("SCRIPT")
        ->excludes(cases, none, sequences, skip)
        ->group(group);
    app.add_option("--timeout", a.timeout,
                   "silence that counts as a stall; a replay waits twice as long (default: 1)")
        ->check(CLI::Range(0.01, 3600.0))
        ->group(group);
    app.add_option("--long-timeout", a.long_timeout,
                   "silence before the first stall of each kind is reported "
                   "(default: 10, or twice --timeout if that is longer)")
        ->check(CLI::Range(0.01, 3600.0))
        ->group(group);
}

}  // namespace
}  // namespace sluice::tools::probe

namespace sluice::tools {

void add_probe(CLI::App& program, action& chosen)
{
    auto a = std::make_shared<probe::probe_arguments>();
    auto& app = *program.add_subcommand(
        "probe", "Test the flow control of an AMQP 1.0 broker or client\n"
                 "Sends only legal frames, and refuses a queue that somebody else uses. On some\n"
                 "brokers, that check costs the first message one delivery attempt.\n"
                 "Exit status: 0 nothing is broken; 1 something is; 2 the test could not run.");
    probe::add_broker_options(app, *a);
    auto const for_brokers = app.get_options(
        [&](CLI::Option* o) { return o != app.get_help_ptr() && o->get_envname().empty(); });
    auto const* const group = "Testing a client";
    auto* const listen =
        app.add_option("--listen", a->listen,
                       "be a demanding broker on HOST:PORT; port 0 picks a free port")
            ->group(group);
    for (auto* const o : for_brokers) listen->excludes(o);
    app.add_option("--connections", a->connections, "stop when this many connections have ended")
        ->check(above_zero())
        ->needs(listen)
        ->group(group);
    app.add_option("--seconds", a->seconds, "stop after this time (default: run until Ctrl-C)")
        ->check(above_zero())
        ->needs(listen)
        ->group(group);
    app.add_flag("--zero-ids", a->zero_ids,
                 "start all ids and delivery-counts at 0, never near 2^31 or 2^32")
        ->needs(listen)
        ->group(group);
    app.add_option("--seed", a->seed,
                   "random seed of the first sequence or connection (default: 1)")
        ->excludes("--replay");
    app.add_option("--ignore", a->ignored, "do not report this check; repeatable")
        ->type_name("CHECK")
        ->allow_extra_args(false);
    app.add_option("--expect", a->expected,
                   "a known failure, such as 2.10:session-window; it is an error if the test "
                   "passes; repeatable")
        ->type_name("TEST:CHECK")
        ->option_text("TEST:CHECK")
        ->allow_extra_args(false);
    app.add_option("--expect-file", a->expected_files, "read known failures, one on each line")
        ->type_name("FILE")
        ->allow_extra_args(false);
    app.add_flag("--json", a->json, "print one JSON object per result and failure");
    app.add_option("--junit", a->junit, "write a JUnit XML report")->type_name("FILE");
    app.add_option("--html", a->html, "write an HTML report")->type_name("FILE");
    app.add_flag("--list", a->list, "list the numbered cases and exit")
        ->excludes("--json", "--junit", "--html");
    app.callback([a, &chosen] { chosen = [a] { return probe::run_probe(*a); }; });
}

}  // namespace sluice::tools
