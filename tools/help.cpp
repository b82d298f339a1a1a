// The layout of --help.
#include "help.hpp"

#include <format>
#include <sstream>

namespace sluice::tools {
namespace {

constexpr std::size_t help_width = 80;

/// `label`, then `text` wrapped between column `indent` and the right margin.
std::string help_entry(std::string label, std::size_t indent, std::string const& text)
{
    std::string out;
    auto line = std::move(label);
    auto const end_line = [&] {
        (out += line) += '\n';
        line.clear();
    };
    if (!line.empty() && line.size() + 2 > indent)
        end_line();
    std::istringstream paragraphs{text};
    for (std::string paragraph; std::getline(paragraphs, paragraph); end_line()) {
        std::istringstream words{paragraph};
        for (std::string word; words >> word; line += word) {
            if (line.size() > indent && line.size() + 1 + word.size() > help_width)
                end_line();
            line.resize(line.size() > indent ? line.size() + 1 : indent, ' ');
        }
    }
    if (!line.empty())
        end_line();
    return out;
}

std::string option_help(CLI::Option const& option)
{
    auto const named = option.nonpositional();
    auto label = std::format("  {}", option.get_name(!named, named));
    auto text = option.get_description();
    if (named && option.get_items_expected_max() != 0) {
        auto const type = option.get_type_name();
        auto const choices = type.find('{');
        // CLI11 appends validators after a colon, so a name with one is set as the option's text.
        auto const& whole = option.get_option_text();
        (label += ' ') += whole.empty() ? type.substr(0, type.find(':')) : whole;
        if (choices != std::string::npos && label.size() + type.size() - choices < help_width)
            (label += ':') += type.substr(choices);
        else if (choices != std::string::npos)
            (text += ": ") += CLI::detail::find_and_replace(type.substr(choices), ",", ", ");
        if (!option.get_default_str().empty())
            text += std::format(" (default: {})", option.get_default_str());
    }
    if (!option.get_envname().empty())
        label += std::format(" (Env:{})", option.get_envname());
    return help_entry(label, 28, text);
}

std::string command_help(CLI::App const* app, std::string name, CLI::AppFormatMode)
{
    auto const subcommands = app->get_subcommands({});
    auto usage = std::format("Usage: {} [OPTIONS]", name);
    std::string arguments;
    for (auto const* const option : app->get_options()) {
        if (option->nonpositional())
            continue;
        auto const word = option->get_name(true) + (option->get_expected_max() > 1 ? "..." : "");
        usage += option->get_required() ? std::format(" {}", word) : std::format(" [{}]", word);
        arguments += option_help(*option);
    }
    auto description = app->get_description();
    if (auto const end = description.find('\n'); end != std::string::npos)
        description.replace(end, 1, 2, '\n');
    auto out = std::format("{}\n{}{}\n", help_entry("", 0, description), usage,
                           subcommands.empty()                      ? ""
                           : app->get_require_subcommand_min() == 0 ? " [SUBCOMMAND]"
                                                                    : " SUBCOMMAND");
    auto const section = [&](std::string const& title, std::string const& entries) {
        if (!title.empty() && !entries.empty())
            out += std::format("\n{}:\n{}", title, entries);
    };
    section("Arguments", arguments);
    for (auto const& group : app->get_groups()) {
        std::string entries;
        for (auto const* const option : app->get_options())
            if (option->nonpositional() && option->get_group() == group)
                entries += option_help(*option);
        section(group, entries);
    }
    std::string summaries;
    for (auto const* const sub : subcommands) {
        auto const text = sub->get_description();
        summaries +=
            help_entry(std::format("  {}", sub->get_name()), 12, text.substr(0, text.find('\n')));
    }
    section("Subcommands", summaries);
    if (!subcommands.empty())
        out += std::format("\nRun '{} SUBCOMMAND --help' for its options.\n", name);
    if (auto const footer = app->get_footer(); !footer.empty())
        (out += '\n') += help_entry("", 0, footer);
    return out;
}

}  // namespace

std::shared_ptr<CLI::FormatterBase> help_layout()
{
    return std::make_shared<CLI::FormatterLambda>(command_help);
}

}  // namespace sluice::tools
