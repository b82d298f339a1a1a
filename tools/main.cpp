// The `sluice` command.
#include "codec/ascii_case.hpp"
#include "command.hpp"
#include "help.hpp"
#include "tools/audit/report/report_files.hpp"
#include "tools/common/comma_list.hpp"
#include "tools/common/nearest_word.hpp"
#include "tools/common/option_text.hpp"
#include "tools/common/plain_text.hpp"
#include "tools/common/safe_text.hpp"
#include "tools/common/standard_streams.hpp"
#include "tools/platform/platform.hpp"

#include <sluice/version.hpp>

#include <algorithm>
#include <cstdio>
#include <exception>
#include <format>
#include <print>

namespace sluice::tools {
namespace {

constexpr add_command* commands[] = {
    add_node,  add_node_queues, add_send,  add_recv,   add_move,     add_channel,
    add_bench, add_audit,       add_probe, add_passwd, add_rabbitmq,
};

constexpr int output_lost = 1;
constexpr int could_not_run = 2;

/// "sluice channel", down to the subcommand that was read last.
CLI::App const& innermost(CLI::App const& program, std::string& name)
{
    auto const* at = &program;
    name = "sluice";
    while (!at->get_subcommands().empty()) {
        at = at->get_subcommands().front();
        name += " " + at->get_name();
    }
    return *at;
}

/// Names the first unknown option without its value. Other stray words could be passwords.
std::string unexpected_argument(CLI::App const& at, std::vector<std::string> const& typed)
{
    auto const option = std::ranges::find_if(typed, [](std::string const& word) {
        return word.size() > 1 && word[0] == '-' && word != "--";
    });
    if (option == typed.end())
        return "too many arguments; quote values that contain spaces";
    auto const name =
        option->substr(0, option->starts_with("--") ? option->find_first_of("=: ") : 2);
    std::vector<std::string> known;
    for (auto const* const o : at.get_options()) known.push_back(o->get_name());
    auto const meant = nearest_word(name, known);
    return std::format("unknown option '{}'{}", name,
                       meant.empty() ? "" : std::format("; did you mean '{}'?", meant));
}

/// What the parser found wrong, in words that name it.
std::string fault(CLI::App const& program, CLI::App const& at, CLI::Error const& e)
{
    std::string what = e.what();
    constexpr std::string_view conversion = "Could not convert: ";
    if (what.starts_with(conversion))
        return what.substr(conversion.size()) + " is outside the range of this option";
    auto const typed = program.remaining(true);
    if (dynamic_cast<CLI::ExtrasError const*>(&e) != nullptr)
        return unexpected_argument(at, typed);
    std::vector<std::string> names;
    for (auto const* const sub : at.get_subcommands({})) names.push_back(sub->get_name());
    if (names.empty() || dynamic_cast<CLI::RequiredError const*>(&e) == nullptr)
        return what;
    if (typed.empty() || typed.front().starts_with('-'))
        return std::format("a subcommand must come first: {}", comma_list(names));
    auto const meant = nearest_word(typed.front(), names);
    return std::format("unknown subcommand '{}'; {}", typed.front(),
                       meant.empty() ? std::format("choose from: {}", comma_list(names))
                                     : std::format("did you mean '{}'?", meant));
}

bool name_has(CLI::Option const& option, std::initializer_list<char const*> words)
{
    auto const name = lower_case(option.get_name());
    return std::ranges::any_of(words,
                               [&](char const* word) { return name.find(word) != name.npos; });
}

/// Every number is held against the same rules, before its option looks at it.
void check_number(CLI::Option& option, bool whole)
{
    // The option's own unit is milliseconds, in which nobody would expect a bare number.
    auto const needs_unit = option.get_name() == "--ttl";
    auto const in_seconds =
        name_has(option, {"timeout", "seconds", "delay", "stall", "keep-closed"}) && !whole;
    double const unit_ms = in_seconds ? 1000 : needs_unit ? 1 : 0;
    auto const check = [whole, unit_ms, needs_unit](std::string& text) {
        if (needs_unit && number_fault(text, false).empty())
            return std::format("'{0}' needs a unit, as in {0}ms or {0}s", text);
        if (unit_ms != 0)
            convert_duration(text, unit_ms);
        auto const wrong = number_fault(text, whole);
        return wrong.empty() || unit_ms == 0 ? wrong : wrong + ", or a duration such as 5s";
    };
    option.transform(CLI::Validator{check, ""})->type_name(unit_ms != 0 ? "DURATION" : "N");
}

/// Rules that go by an option's type and name, so that they also cover options added later.
void apply_common_rules(CLI::App& app)
{
    // An unset shell variable must not turn protection off.
    auto const not_empty = [](std::string& text) -> std::string {
        return text.empty() ? "the value is empty; is a shell variable unset?" : "";
    };
    for (auto* const o : app.get_options()) {
        auto const type = o->get_type_name();
        auto const whole = type.starts_with("UINT") || type.starts_with("INT");
        if (whole || type.starts_with("FLOAT"))
            check_number(*o, whole);
        else if (name_has(*o, {"tls", "sasl", "user", "origin", "file", "html", "-ca", "-cert",
                               "-key", "--read", "--write", "--manage", "vhost"})
                 && !name_has(*o, {"password"}))
            o->transform(CLI::Validator{not_empty, ""});
    }
    for (auto* const sub : app.get_subcommands({})) apply_common_rules(*sub);
}

/// The arguments in the reverse order that CLI11 takes. `help WORDS` becomes `WORDS --help`.
std::vector<std::string> arguments_of(int argc, char** argv)
{
    std::vector<std::string> words;
    for (int i = 1; i < argc; ++i) {
        std::string_view const word = argv[i];
        hide_credentials_of(word);
        words.emplace_back(word);
    }
    overwrite_passwords({argv + 1, argv + std::max(argc, 1)});
    if (!words.empty() && words.front() == "help") {
        words.erase(words.begin());
        words.emplace_back("--help");
    }
    std::ranges::reverse(words);
    return words;
}

/// Also works if the command line was refused.
report_files reports_named_in(CLI::App const& program)
{
    std::string name;
    auto const& at = innermost(program, name);
    auto const values = [&](char const* option) {
        auto const* const found = at.get_option_no_throw(option);
        return found ? found->results() : std::vector<std::string>{};
    };
    return {at.get_name(), values("--junit"), values("--html"), values("--facts")};
}

int refuse(CLI::App const& program, CLI::ParseError const& e)
{
    if (program.exit(e) == 0)  // as for --help
        return 0;
    std::string name;
    auto const reports = reports_named_in(program);
    reports.clear();
    reports.add_error(safe_text(fault(program, innermost(program, name), e)));
    return could_not_run;
}

int act(action const& chosen, report_files const& reports)
{
    try {
        reports.clear();
        return chosen();
    } catch (std::exception const& e) {
        reports.add_error(plain_text(e));
        if (std::ferror(stdout) == 0)  // which is told at the end
            std::print(stderr, "sluice: {}\n", plain_text(e));
        return could_not_run;
    }
}

int run(int argc, char** argv)
{
    CLI::App program{"Sluice: tools for AMQP 1.0", "sluice"};
    program.formatter(help_layout());
    program.set_help_flag("-h,--help", "print this help and exit");
    program.set_version_flag("--version", SLUICE_VERSION_STRING)
        ->description("print the version and exit");
    program.require_subcommand(1);
    program.failure_message([](CLI::App const* app, CLI::Error const& e) {
        std::string name;
        auto const& at = innermost(*app, name);
        auto const what = safe_text(fault(*app, at, e));
        return std::format("{}: {}{} '{} --help' shows the usage\n", name, what,
                           what.ends_with('?') ? "" : ";", name);
    });
    action chosen;
    for (auto* const add : commands) add(program, chosen);
    apply_common_rules(program);
    auto status = 0;
    try {
        program.parse(arguments_of(argc, argv));
        status = act(chosen, reports_named_in(program));
    } catch (CLI::ParseError const& e) {
        status = refuse(program, e);
    }
    auto const fault = output_fault();
    if (fault.empty())
        return status;
    std::print(stderr, "sluice: {}\n", fault);
    if (program.got_subcommand("audit") || program.got_subcommand("probe"))  // where 1 is a finding
        return could_not_run;
    return status == 0 ? output_lost : status;
}

}  // namespace
}  // namespace sluice::tools

int main(int argc, char** argv)
{
    sluice::platform::prepare_standard_streams();
    sluice::platform::raise_descriptor_limit();  // The usual soft limit is about 1,000 connections.
    return sluice::tools::run(argc, argv);
}
