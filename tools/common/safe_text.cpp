// Any error can quote an argument, so credentials are removed where diagnostics are printed.
#include "tools/common/safe_text.hpp"

#include <sluice/codec/printable.hpp>
#include <sluice/net/redact.hpp>

#include <boost/algorithm/string/replace.hpp>

#include <algorithm>
#include <functional>
#include <map>

namespace sluice::tools {
namespace {

/// In descending order, so that an argument is replaced before any of its prefixes.
auto& redactions()
{
    static std::map<std::string, std::string, std::greater<>> all;
    return all;
}

}  // namespace

std::string terminal_text(std::string_view text)
{
    std::string out;
    for (;;) {
        auto const end = text.find_first_of("\n\t");
        out += printable(text.substr(0, end), std::string::npos);
        if (end == std::string_view::npos)
            return out;
        out += text[end];
        text.remove_prefix(end + 1);
    }
}

void hide_credentials_of(std::string_view argument)
{
    auto const hide = [](std::string_view text) {
        if (auto redacted = net::redact_credentials(text); redacted != text)
            redactions().emplace(text, std::move(redacted));
    };
    hide(argument);
    if (auto const scheme_end = argument.find("://"); scheme_end != std::string_view::npos)
        hide(argument.substr(scheme_end + 3));
    if (argument.size() > 2 && argument.front() == '-')  // the value of --name=VALUE or -nVALUE
        hide(argument.substr(argument[1] == '-' ? argument.find('=') + 1 : 2));
}

void overwrite_passwords(std::span<char* const> arguments)
{
    auto is_password = false;
    for (auto* const argument : arguments) {
        std::string const word = argument;
        auto const name = word.substr(0, word.starts_with("--") ? word.find('=') : 2);
        auto const takes_password =
            name == "-p"
            || (name.starts_with("--") && name.ends_with("-password") && name != "--no-password");
        auto const shown = is_password                      ? "***"
                           : takes_password && word != name ? name + "=***"
                                                            : net::redact_credentials(word);
        is_password = !is_password && takes_password && word == name;
        std::fill_n(argument, word.size(), '\0');
        shown.copy(argument, word.size());
    }
}

std::string safe_text(std::string_view text)
{
    std::string out{text};
    for (auto const& [secret, redacted] : redactions()) boost::replace_all(out, secret, redacted);
    return terminal_text(out);
}

}  // namespace sluice::tools
