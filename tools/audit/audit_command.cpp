// `sluice audit`: a proxy under any client and broker, or a recording of what they said.
#include "net/tls_source.hpp"
#include "tools/audit/capture/capture.hpp"
#include "tools/audit/capture/reader.hpp"
#include "tools/audit/log/log_audit.hpp"
#include "tools/audit/proxy.hpp"
#include "tools/audit/report/page.hpp"
#include "tools/audit/report/report.hpp"
#include "tools/audit/report/text.hpp"
#include "tools/command.hpp"
#include "tools/common/address.hpp"
#include "tools/common/entry_file.hpp"
#include "tools/common/plain_text.hpp"
#include "tools/common/terminal.hpp"
#include "tools/json/text.hpp"

#include <sluice/version.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>

#include <cerrno>
#include <csignal>
#include <filesystem>
#include <format>
#include <fstream>
#include <map>
#include <memory>
#include <optional>
#include <print>
#include <stdexcept>
#include <string>
#include <system_error>
#include <vector>

namespace sluice::tools {
namespace {

struct audit_arguments {
    std::vector<std::string> files;
    std::string listen;
    std::string forward;
    net::tls_server_options listen_tls;
    bool forward_tls = false;
    net::tls_client_options tls;
    bool tls_insecure = false;
    double seconds = 0;
    bool until_violation = false;
    bool rules = false;
    std::vector<std::uint16_t> ports;
    std::string logged_by;
    audit_report_options report;
    std::optional<std::uint64_t> shown;
    bool oneline = false;
    std::optional<std::string> html;
    std::optional<std::string> facts;
    std::optional<std::string> junit;
    std::vector<std::string> expected;
    std::vector<std::string> expected_files;
    double stall_seconds = 1;
};

std::string utc_now()
{
    auto const t = std::chrono::floor<std::chrono::seconds>(std::chrono::system_clock::now());
    return std::format("{:%Y-%m-%dT%H:%M:%SZ}", t);
}

audit_proxy_options proxy_options(audit_arguments const& s, address const& listen,
                                  address const& forward)
{
    audit_proxy_options o{.listen_host = listen.host,
                          .listen_port = listen.port,
                          .forward_host = forward.host,
                          .forward_port = forward.port,
                          .until_violation = s.until_violation};
    std::string fault;
    if (!s.listen_tls.cert_file.empty()) {
        auto made = net::make_tls_server(s.listen_tls, &fault);
        if (!made)
            throw std::invalid_argument{"--listen-tls: " + fault};
        o.listen_tls = std::move(*made);
    }
    if (s.forward_tls) {
        auto resolved = net::detail::tls_pipes{}.resolve(s.tls, fault);
        if (!resolved)
            throw std::invalid_argument{"--forward-tls: " + fault};
        o.forward_tls = std::move(*resolved);
        o.forward_tls->verify = !s.tls_insecure;
        if (!net::make_tls_client(*o.forward_tls, &fault))
            throw std::invalid_argument{"--forward-tls: " + fault};
    }
    return o;
}

int run_proxy(audit_arguments const& s)
{
    auto const listen = parse_address("--listen", s.listen);
    auto const forward = parse_address("--forward", s.forward, s.forward_tls ? 5671 : 5672);
    auto const options = proxy_options(s, listen, forward);
    terminal out{stdout, stderr, terminal::when_full::drop};
    audit_report report{out, s.report};
    auto const began = std::chrono::steady_clock::now();
    auto const began_text = utc_now();

    boost::asio::io_context io{1};
    std::unique_ptr<audit_proxy> proxy;
    try {
        proxy = std::make_unique<audit_proxy>(io, options, report, out);
    } catch (boost::system::system_error const& e) {
        throw std::runtime_error{
            std::format("cannot listen on {}: {}", s.listen, e.code().message())};
    }
    auto const route =
        std::format("{}:{} -> {}:{}", listen.host, proxy->port(), forward.host, forward.port);
    // A script may send its signal as soon as it has seen the first line.
    boost::asio::signal_set signals{io, SIGINT, SIGTERM};
    out.note(std::format("auditing {} (Ctrl-C to stop)", route));
    if (!s.ports.empty())
        out.note("warning: --port applies only to capture files");
    if (!s.logged_by.empty())
        out.note("warning: --logged-by applies only to frame logs");

    boost::asio::steady_timer limit{io};
    signals.async_wait([&](boost::system::error_code ec, int) {
        if (ec)
            return;
        limit.cancel();
        proxy->stop();
    });
    if (s.seconds > 0) {
        limit.expires_after(std::chrono::milliseconds{static_cast<std::int64_t>(s.seconds * 1000)});
        limit.async_wait([&](boost::system::error_code ec) {
            if (!ec)
                proxy->stop();
        });
    }
    while (!proxy->stopped()) io.run_one();
    signals.clear();  // Ctrl-C once more ends the program
    io.poll();

    std::chrono::duration<double> const took = std::chrono::steady_clock::now() - began;
    report.summary(std::format("sluice {} audit {}, from {}, {:.1f} s", SLUICE_VERSION_STRING,
                               route, began_text, took.count()));
    return static_cast<int>(report.status());
}

/// Audits the first log or series of captures, and removes it from `files`.
std::string audit_next_input(std::span<std::string const>& files, audit_arguments const& s,
                             audit_report& report)
{
    auto const& file = files.front();
    auto input = open_input(file);
    if (is_capture(*input)) {
        if (!s.logged_by.empty())
            report.remark("--logged-by applies only to frame logs");
        return audit_capture_series(files, {.ports = s.ports}, report, std::move(input));
    }
    files = files.subspan(1);
    if (!s.ports.empty())
        report.remark("--port applies only to captures");
    frame_log::log_options options;
    if (!s.logged_by.empty())
        options.logged_by =
            s.logged_by == "client" ? frame_log::log_side::client : frame_log::log_side::server;
    return frame_log::audit_log(file, *input, options, report);
}

int run_captures(audit_arguments const& s)
{
    terminal out{stdout, stderr, terminal::when_full::wait};
    auto worst = audit_status::clean;
    auto sorted = s.files;
    sort_rotated_captures(sorted);
    auto options = s.report;
    for (std::span<std::string const> files = sorted; !files.empty();) {
        audit_report report{out, options};
        auto const about = audit_next_input(files, s, report);
        report.summary(std::format("sluice {} audit {}", SLUICE_VERSION_STRING, about),
                       files.empty());
        options.known = report.options().known;
        worst = std::max(worst, report.status());
    }
    return static_cast<int>(worst);
}

int print_rules(bool oneline, bool json)
{
    for (auto const& r : audit::rules()) {
        auto const head = std::format("{:<28} {:<8} ", r.name, r.section);
        if (json)
            std::print("{}\n", json_object{}
                                   .add("rule", r.name)
                                   .add("section", r.section)
                                   .add("severity", audit::name(r.severity))
                                   .add("text", r.says)
                                   .text());
        else if (oneline)
            std::print("{}{:<10} {}\n", head, audit::name(r.severity), r.says);
        else
            std::print("{}{}\n{}\n", head, audit::name(r.severity),
                       fit_columns(std::format("   {}", r.says)));
    }
    return 0;
}

bool is_capture_file(std::string const& file)
{
    try {
        return std::filesystem::is_regular_file(file) && open_capture(file) != nullptr;
    } catch (std::runtime_error const&) {
        return false;
    }
}

void write_output(std::string_view option, std::string const& file, std::string const& content,
                  std::ios::openmode mode)
{
    std::ofstream out{file, mode | std::ios::binary};
    out << content;
    out.close();
    if (!out)
        throw std::runtime_error{std::format("{}: cannot write {}: {}", option, file,
                                             std::generic_category().message(errno))};
}

void check_output_file(std::string_view option, std::string const& file, audit_arguments const& s)
{
    if (file.empty() || file == "-")
        throw std::invalid_argument{std::format("{} needs the name of a file to write", option)};
    if (is_capture_file(file))
        throw std::invalid_argument{std::format("{0} would overwrite the capture {1}; use {0} {2}",
                                                option, file,
                                                option == "--html"    ? "report.html"
                                                : option == "--junit" ? "audit.xml"
                                                                      : "facts.jsonl")};
    std::error_code ignored;
    for (auto const* const inputs : {&s.files, &s.expected_files})
        for (auto const& input : *inputs)
            if (std::filesystem::is_regular_file(file, ignored)
                && std::filesystem::equivalent(file, input, ignored))
                throw std::invalid_argument{
                    std::format("{} would overwrite the input {}", option, file)};
    if (frame_log::is_frame_log(file))
        throw std::invalid_argument{
            std::format("{} would overwrite the frame log {}", option, file)};
    // A path that cannot be written should fail now, not after hours of auditing.
    if (!std::filesystem::is_fifo(file, ignored)) {
        bool const existed =
            std::filesystem::exists(std::filesystem::symlink_status(file, ignored));
        write_output(option, file, {}, std::ios::app);
        if (!existed)
            std::filesystem::remove(file, ignored);
    }
}

known_findings known_findings_of(audit_arguments const& s)
{
    known_findings out;
    for (auto const& entry : s.expected) out.add(entry, "--expect");
    for (auto const& file : s.expected_files)
        for_each_entry(
            file,
            [&](std::string_view text, std::string_view origin) { out.add(text, origin); });
    return out;
}

void prepare_output_files(audit_arguments const& s)
{
    std::map<std::filesystem::path, std::string_view> options;
    for (auto const& [option, file] : {std::pair{"--html", s.html}, std::pair{"--facts", s.facts},
                                       std::pair{"--junit", s.junit}}) {
        if (!file)
            continue;
        check_output_file(option, *file, s);
        auto const [other, is_new] =
            options.emplace(std::filesystem::absolute(*file).lexically_normal(), option);
        if (!is_new)
            throw std::invalid_argument{
                std::format("{} and {} name the same file", other->second, option)};
    }
    // If this run fails, a script must not take the previous run's files for its result.
    for (auto const& [option, file] : {std::pair{"--html", s.html}, std::pair{"--facts", s.facts},
                                       std::pair{"--junit", s.junit}})
        if (std::error_code ignored; file && std::filesystem::is_regular_file(*file, ignored))
            write_output(option, *file, {}, std::ios::trunc);
}

/// The page is kept without --html too, because it collects the account for the summary.
int run_with_page(audit_arguments s, int (*run_mode)(audit_arguments const&))
{
    prepare_output_files(s);
    audit_page page{
        std::chrono::ceil<audit::time_point>(std::chrono::duration<double>{s.stall_seconds})};
    ci_results tests;
    s.report.page = &page;
    s.report.tests = s.junit ? &tests : nullptr;
    auto const write_junit = [&] {
        if (s.junit)
            write_output("--junit", *s.junit, tests.junit(page.account()), std::ios::trunc);
    };
    int status = 0;
    try {
        s.report.known = known_findings_of(s);
        status = run_mode(s);
    } catch (std::exception const& e) {
        tests.add_error(plain_text(e));
        write_junit();
        throw;
    }
    write_junit();
    if (s.html)
        write_output("--html", *s.html, page.html(), std::ios::trunc);
    if (s.facts)
        write_output("--facts", *s.facts, page.account().json_lines(), std::ios::trunc);
    return status;
}

int run_audit(audit_arguments const& s)
{
    if (s.rules)
        return print_rules(s.oneline, s.report.json);
    bool const proxy = !s.listen.empty() || !s.forward.empty();
    if (proxy && !s.files.empty())
        throw std::invalid_argument{"audit: give either capture files or --listen and --forward"};
    if (!proxy && s.files.empty())
        throw std::invalid_argument{
            "audit: nothing to do; give capture files, or --listen and --forward"};
    if (proxy && (s.listen.empty() || s.forward.empty()))
        throw std::invalid_argument{"audit: --listen and --forward must be used together"};
    if (!proxy && (s.forward_tls || !s.listen_tls.cert_file.empty()))
        throw std::invalid_argument{
            "audit: TLS options apply to the proxy; a capture cannot be decrypted"};
    if (!proxy && (s.seconds > 0 || s.until_violation))
        std::print(stderr, "warning: --seconds and --until-violation apply only to the proxy\n");
    auto* const run_mode = proxy ? &run_proxy : &run_captures;
    return run_with_page(s, run_mode);
}

void add_tls(CLI::App& app, audit_arguments& s)
{
    auto const group = "Proxy TLS";
    auto* const listen = app.add_option("--listen-tls", s.listen_tls.cert_file,
                                        "accept TLS from clients with this certificate (PEM)")
                             ->group(group);
    app.add_option("--listen-tls-key", s.listen_tls.key_file,
                   "private key (PEM); default: read from --listen-tls")
        ->needs(listen)
        ->group(group);
    auto* const forward =
        app.add_flag("--forward-tls", s.forward_tls, "connect to the broker with TLS")
            ->group(group);
    auto const add = [&](char const* name, std::string& into, char const* what) {
        app.add_option(name, into, what)->needs(forward)->group(group);
    };
    add("--tls-ca", s.tls.ca_file, "trusted CA certificates (PEM); default: the system's");
    add("--tls-cert", s.tls.cert_file, "client certificate for mutual TLS (PEM)");
    add("--tls-key", s.tls.key_file, "private key (PEM); default: read from --tls-cert");
    add("--tls-server-name", s.tls.server_name, "expected server name; default: the host");
    app.add_flag("--tls-allow-common-name", s.tls.allow_common_name,
                 "verify the common name of a certificate that has no subjectAltName")
        ->needs(forward)
        ->group(group);
    app.add_flag("--tls-insecure", s.tls_insecure, "do not verify the broker's certificate")
        ->needs(forward)
        ->group(group);
}

}  // namespace

void add_audit(CLI::App& program, action& chosen)
{
    auto s = std::make_shared<audit_arguments>();
    auto& app = *program.add_subcommand(
        "audit", "Check AMQP 1.0 traffic, and explain its errors and stalls\n"
                 "Reads captures and frame logs, or runs as a proxy between client and broker.\n"
                 "Exit status: 0 clean; 1 findings; 2 an error, or traffic was not checked.");
    app.add_option("FILE", s->files,
                   "captures (pcap, pcapng) or frame logs, plain or gzip; - is standard input");
    app.add_option("--listen", s->listen, "accept clients on HOST:PORT; port 0 picks a free port")
        ->group("Proxy");
    app.add_option("--forward", s->forward, "the broker's HOST[:PORT]")->group("Proxy");
    add_tls(app, *s);
    app.add_option("--seconds", s->seconds, "stop after this time; default: run until Ctrl-C")
        ->check(above_zero())
        ->group("Proxy");
    app.add_flag("--until-violation", s->until_violation, "stop at the first violation")
        ->group("Proxy");
    app.add_option("--port", s->ports,
                   "treat connections to this port as AMQP and ignore others; repeatable")
        ->allow_extra_args(false)
        ->group("Captures");
    app.add_option("--logged-by", s->logged_by,
                   "the side that wrote a log, if it starts too late to show that; default: client")
        ->check(CLI::IsMember({"client", "server"}))
        ->group("Frame logs");
    auto* const html = app.add_option("--html", s->html,
                                      "write a report with findings, flow control plots and stalls")
                           ->type_name("FILE");
    auto* const facts =
        app.add_option("--facts", s->facts, "write errors, stalls and outcomes as JSON lines")
            ->type_name("FILE");
    auto* const junit =
        app.add_option("--junit", s->junit,
                       "write JUnit XML with the tests conformance, errors, stalls and rejections")
            ->type_name("FILE");
    auto* const expect =
        app.add_option(
               "--expect", s->expected,
               "a known finding, such as client:delivery-count-early, which does not change "
               "the exit status; repeatable")
            ->type_name("SIDE:RULE")
            ->option_text("SIDE:RULE")
            ->allow_extra_args(false);
    auto* const expect_file =
        app.add_option("--expect-file", s->expected_files, "read known findings, one on each line")
            ->type_name("FILE")
            ->allow_extra_args(false);
    app.add_option("--stall-seconds", s->stall_seconds,
                   "shortest pause that counts as a stall; default: 1")
        ->check(above_zero());
    app.add_flag("--json", s->report.json,
                 "print one JSON object per finding or rule; the summary goes to standard error");
    app.add_flag("--oneline", s->oneline,
                 "print each finding or rule on one line, without a diagram");
    app.add_option("--findings", s->shown,
                   "findings to print per rule, direction and connection; 0 is all; default: 20, "
                   "or all with --json");
    app.add_flag("--rules", s->rules, "list the rules and exit")
        ->excludes(html, facts, junit, expect, expect_file);
    app.callback([s, &chosen] {
        chosen = [s] {
            s->report.shown_max = s->shown.value_or(s->report.json ? 0 : 20);
            s->report.diagrams = !s->report.json && !s->oneline;
            return run_audit(*s);
        };
    });
}

}  // namespace sluice::tools
