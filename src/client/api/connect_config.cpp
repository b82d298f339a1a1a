// Finds connect.json and maps its keys, as in Qpid Proton's docs/connect-config.md and rhea's
// README.md.
#include "client/api/json_tree.hpp"
#include "net/platform/platform.hpp"
#include "net/small_file.hpp"
#include "net/text_decoder.hpp"

#include <sluice/client/connect_config.hpp>
#include <sluice/codec/printable.hpp>
#include <sluice/net/error.hpp>
#include <sluice/net/sasl.hpp>
#include <sluice/net/url.hpp>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <sstream>
#include <stdexcept>

namespace sluice::client {
namespace {

constexpr std::size_t connect_config_size_max = std::size_t{1} << 20;

constexpr std::array<std::string_view, 18> connect_config_keys{"scheme",
                                                               "host",
                                                               "port",
                                                               "user",
                                                               "password",
                                                               "sasl",
                                                               "sasl.enable",
                                                               "sasl.enabled",
                                                               "sasl.mechanisms",
                                                               "sasl.allow_insecure",
                                                               "tls",
                                                               "tls.cert",
                                                               "tls.key",
                                                               "tls.ca",
                                                               "tls.verify",
                                                               "tls.allow_common_name",
                                                               "sasl_mechanisms",
                                                               "verify"};

/// Its text is for the person who edits the file, so it has no error number.
class config_error final : public boost::system::system_error {
public:
    explicit config_error(std::string const& text)
        : system_error{net::to_boost(error::invalid_argument)}, text_{text}
    {
    }
    char const* what() const noexcept override { return text_.what(); }

private:
    std::runtime_error text_;  // can be copied without throwing
};

[[noreturn]] void reject_config(std::string const& why) { throw std::invalid_argument{why}; }

template <class Names>
std::string config_names(Names const& names)
{
    std::string out;
    for (auto const name : names) out.append(out.empty() ? "" : ", ").append(name);
    return out;
}

detail::json_tree parse_config_json(std::string_view text)
{
    if (text.find_first_not_of(" \t\r\n") == std::string_view::npos)
        reject_config("it is empty; write {} for the defaults");
    detail::json_reader reader{{.depth_max = 4, .relaxed = true}};
    auto const input = std::string{text} + '\n';  // ends a comment on the last line
    boost::system::error_code code;
    auto const used = reader.write(input, false, code);
    if (!code && used == input.size())
        return reader.take().value();

    auto const before = text.substr(0, used);
    auto const line = std::ranges::count(before, '\n') + 1;
    auto const column = before.size() - (before.rfind('\n') + 1) + 1;
    reject_config(
        "invalid JSON at line " + std::to_string(line) + ", column " + std::to_string(column) + " ("
        + (code ? code.message() : "text after the object")
        + "); use UTF-8, double quotes, commas between members, and \\\\ for a backslash");
}

class config_reader {
public:
    explicit config_reader(std::string_view text)
    {
        auto const root = parse_config_json(text);
        if (root.is != kind::object)
            reject_config("the content must be a JSON object");
        add_members("", root);
        // As in Qpid, null selects the default.
        std::erase_if(settings_, [](auto const& entry) { return entry.second.is == kind::null; });
        for (auto const* const key : {"sasl", "tls"})
            if (auto const* const setting = find(key); setting && setting->is != kind::object)
                reject_config(std::string{key} + " must be an object");
    }

    connect_config read() const
    {
        auto const scheme = string("scheme").value_or("amqps");
        if (scheme != "amqp" && scheme != "amqps")
            reject_config(R"(scheme must be "amqp" or "amqps")");
        connect_config config{.url = scheme + "://" + host() + ":" + port(scheme)};
        read_login(config.options);
        read_tls(scheme, config.options.tls);
        return config;
    }

private:
    using kind = detail::json_tree::kind;

    /// A member whose name starts with `$`, `_`, `#` or `/` is a comment.
    void add_members(std::string const& prefix, detail::json_tree const& object)
    {
        for (auto const& member : object.items) {
            if (member.key.find_first_of("$_#/") == 0)
                continue;
            auto const path = prefix + member.key;
            if (std::ranges::count(connect_config_keys, path) == 0)
                reject_config("the key '" + printable(path, 60) + "' is unknown; use "
                              + config_names(connect_config_keys));
            if (member.text.find('\0') != std::string::npos)
                reject_config(path + " contains a NUL character");
            if (!settings_.emplace(path, member).second)
                reject_config("the key '" + printable(path, 60) + "' appears twice");
            if (member.is == kind::object)
                add_members(path + ".", member);
        }
    }

    detail::json_tree const* find(std::string_view key) const
    {
        auto const found = settings_.find(key);
        return found == settings_.end() ? nullptr : &found->second;
    }

    std::optional<std::string> string(std::string const& key) const
    {
        auto const* const setting = find(key);
        if (setting && setting->is != kind::string)
            reject_config(key + " must be a string in double quotes");
        return setting ? std::optional{setting->text} : std::nullopt;
    }

    bool boolean(std::string const& key, bool otherwise) const
    {
        auto const* const setting = find(key);
        if (setting && setting->is != kind::boolean)
            reject_config(key + " must be true or false, without quotes");
        return setting ? setting->text == "true" : otherwise;
    }

    /// Proton and rhea have different keys for some settings. A file for both must agree with
    /// itself.
    /// @returns the key that the file uses
    template <class Read>
    std::string either_key(std::string const& proton, std::string const& rhea, Read value_of) const
    {
        if (find(proton) && find(rhea) && value_of(proton) != value_of(rhea))
            reject_config(proton + " contradicts " + rhea + "; use only one of them");
        return find(rhea) ? rhea : proton;
    }

    std::string either_flag(std::string const& proton, std::string const& rhea) const
    {
        return either_key(proton, rhea,
                          [this](std::string const& key) { return boolean(key, true); });
    }

    std::string host() const
    {
        auto name = string("host").value_or("localhost");
        if (std::ranges::count(name, ':') > 1 && !name.starts_with('['))
            name = "[" + name + "]";
        if (name.find_first_of("/@?") != std::string::npos
            || !net::parse_url("amqp://" + name + ":1"))
            reject_config("host must be a name or an IP address; scheme, port, user and password "
                          "have their own keys");
        return name;
    }

    std::string port(std::string const& scheme) const
    {
        auto const* const setting = find("port");
        auto const& text = setting ? setting->text : scheme;
        if (text == "amqp" || text == "amqps")
            return text == "amqp" ? "5672" : "5671";
        std::uint16_t number = 0;
        auto const* const end = text.data() + text.size();
        if (std::from_chars(text.data(), end, number).ptr != end || number == 0)
            reject_config(R"(port must be a whole number from 1 to 65535, "amqp" or "amqps")");
        return std::to_string(number);
    }

    std::vector<std::string> mechanisms(std::string const& key) const
    {
        auto const* const setting = find(key);
        if (!setting)
            return {};
        std::vector<std::string> names;
        for (auto const& item : setting->items)
            if (setting->is == kind::array && item.is == kind::string)
                names.push_back(item.text);
        std::istringstream words{setting->is == kind::string ? setting->text : ""};
        for (std::string word; words >> word;) names.push_back(word);
        if (names.empty() || names.size() < setting->items.size())
            reject_config(key + " must be a list of one or more names");
        for (auto const& name : names)
            if (std::ranges::count(net::sasl_known(), name) == 0)
                reject_config(key + ": '" + printable(name, 20) + "' is not supported; use "
                              + config_names(net::sasl_known()));
        return names;
    }

    void read_login(connection_options& options) const
    {
        if (auto user = string("user"); user != "")
            options.user = std::move(user);
        if (auto password = string("password"); options.user || password != "")
            options.password = std::move(password);
        if (options.password && !options.user)
            reject_config("password is set without a user");
        auto const list = either_key("sasl.mechanisms", "sasl_mechanisms",
                                     [this](std::string const& key) { return mechanisms(key); });
        options.sasl_mechanisms = mechanisms(list);
        options.allow_plain_unencrypted = boolean("sasl.allow_insecure", false);
        auto const key = either_flag("sasl.enable", "sasl.enabled");
        if (boolean(key, true))
            return;
        if (options.user || !options.sasl_mechanisms.empty())
            reject_config(key + " is false, but user or " + list + " is set");
        options.sasl = sasl_choice::none;
    }

    void read_tls(std::string const& scheme, net::tls_client_options& tls) const
    {
        for (auto const& [key, setting] : settings_)
            if (scheme == "amqp" && (key.starts_with("tls.") || key == "verify"))
                reject_config(key + R"( is set, but scheme "amqp" does not use TLS; use "amqps")");
        tls.cert_file = string("tls.cert").value_or("");
        tls.key_file = string("tls.key").value_or("");
        tls.ca_file = string("tls.ca").value_or("");
        auto const verify = either_flag("tls.verify", "verify");
        tls.verify = boolean(verify, true);
        tls.allow_common_name = boolean("tls.allow_common_name", false);
        if (tls.allow_common_name && !tls.verify)
            reject_config("tls.allow_common_name has no effect while " + verify + " is false");
        if (tls.cert_file.empty() && !tls.key_file.empty())
            reject_config("tls.key is set without tls.cert");
    }

    std::map<std::string, detail::json_tree, std::less<>> settings_;  // by path: "tls.verify"
};

connect_config parse_labelled_config(std::string_view text, std::string const& label)
{
    try {
        if (text.size() > connect_config_size_max)
            reject_config("it is larger than the limit of 1 MiB");
        return config_reader{text}.read();
    } catch (std::invalid_argument const& fault) {
        throw config_error{label + ": " + fault.what()};
    }
}

std::string config_variable(char const* name)
{
    auto const* const value = std::getenv(name);  // NOLINT(concurrency-mt-unsafe)
    return value ? value : "";
}

/// An unreadable file counts, because skipping it would connect somewhere else.
bool config_file_exists(std::string const& file)
{
    std::error_code unreachable;
    return std::filesystem::exists(std::filesystem::symlink_status(file, unreachable));
}

}  // namespace

connect_config parse_connect_config(std::string_view text)
{
    return parse_labelled_config(net::detail::without_byte_order_mark(text), "connection settings");
}

connect_config read_connect_config(std::string const& file)
{
    std::string fault;
    auto const text = net::detail::read_small_file(file, net::detail::file_kinds::pipes_too, &fault,
                                                   connect_config_size_max);
    if (!text)
        throw config_error{"connection settings: " + fault};
    auto config = parse_labelled_config(*text, net::detail::file_label(file));
    config.file = file;
    return config;
}

connect_config read_connect_config()
{
    if (auto const file = config_variable("MESSAGING_CONNECT_FILE"); !file.empty())
        return read_connect_config(file);
    std::vector<std::string> files{"connect.json"};
    if (auto const home = config_variable("HOME"); !home.empty())
        files.push_back(home + "/.config/messaging/connect.json");
    // On Windows, any user could create these directories.
    if constexpr (!platform::is_windows)
        for (std::string const prefix : {"/usr/local", ""})
            files.push_back(prefix + "/etc/messaging/connect.json");
    auto const found = std::ranges::find_if(files, config_file_exists);
    return found == files.end() ? parse_connect_config("{}") : read_connect_config(*found);
}

}  // namespace sluice::client
