// `sluice passwd`: the users of a node.
#include "tools/command.hpp"
#include "tools/common/line_reader.hpp"
#include "tools/common/safe_text.hpp"
#include "tools/node/user_file.hpp"
#include "tools/platform/platform.hpp"

#include <openssl/crypto.h>
#include <openssl/evp.h>

#include <array>
#include <cstdio>
#include <format>
#include <memory>
#include <print>
#include <stdexcept>

namespace sluice::tools {
namespace {

struct passwd_arguments {
    std::string file;
    std::string user;
    std::vector<std::string> read;
    std::vector<std::string> write;
    std::vector<std::string> manage;
    std::uint32_t iterations = net::scram_iterations_default;
    bool from_stdin = false;
    bool no_password = false;
    bool list = false;
    bool erase = false;
};

std::string ask(passwd_arguments const& s)
{
    std::string line;
    if (s.from_stdin) {
        constexpr std::size_t password_max = 1023;  // as at a terminal
        interrupt const stop;
        line_reader lines{platform::standard_input, stop};
        auto result = lines.next(line);
        while (result == line_reader::result::nothing_yet) result = lines.next(line);
        if (result != line_reader::result::line)
            throw std::invalid_argument{"--stdin: there is no line on standard input"};
        if (line.size() > password_max)
            throw std::invalid_argument{"--stdin: the password is longer than 1023 bytes"};
        return line;
    }
    if (!platform::is_terminal(platform::standard_input))
        throw std::invalid_argument{
            "standard input is not a terminal; use --stdin to read the password from it"};
    std::array<char, 1024> typed{};
    auto const prompt = std::format("Password for {}: ", s.user);
    // Asks twice, shows nothing, and puts the terminal back, whatever signal comes.
    auto const failed =
        EVP_read_pw_string(typed.data(), static_cast<int>(typed.size()) - 1, prompt.c_str(), 1);
    line = typed.data();
    OPENSSL_cleanse(typed.data(), typed.size());
    if (failed != 0)
        throw std::invalid_argument{
            "the passwords differ or the prompt was cancelled; the file is unchanged"};
    return line;
}

std::string grants_of(net::sasl_user const& u)
{
    auto const line = net::sasl_user_line({.name = "u", .keys = {}, .grants = u.grants});
    return line.size() > 2 ? terminal_text(line.substr(2)) : "nothing";
}

int list(passwd_arguments const& s)
{
    user_file const file{s.file, false};
    for (auto const& [name, u] : file.users())
        std::print("{}  {}  {}\n", name, u.keys.empty() ? "certificate" : "password", grants_of(u));
    return 0;
}

int erase(passwd_arguments const& s)
{
    user_file file{s.file, false};
    auto const left = without_user(file.text(), s.user);
    if (!left)
        throw std::invalid_argument{std::format("{} has no user '{}'", s.file, s.user)};
    file.write(*left);
    std::print(stderr, "deleted user {}\n", s.user);
    return 0;
}

/// Those of the command line for each kind that it names, else those that there are.
void set_grants(passwd_arguments const& s, net::sasl_user& u, bool is_new)
{
    using net::access;
    auto const replace = [&](access what, std::vector<std::string> const& patterns) {
        if (patterns.empty())
            return;
        std::erase_if(u.grants, [&](auto const& g) { return g.what == what; });
        for (auto const& p : patterns)
            if (p != "none")
                u.grants.push_back({what, p});
    };
    if (is_new && s.read.empty() && s.write.empty() && s.manage.empty())
        u.grants = {{access::read, "*"}, {access::write, "*"}};
    replace(access::read, s.read);
    replace(access::write, s.write);
    replace(access::manage, s.manage);
}

int set(passwd_arguments const& s)
{
    // Asked before the file is locked: people take their time.
    auto password = s.no_password ? std::string{} : ask(s);
    if (password.starts_with(' ') || password.ends_with(' '))
        std::print(stderr, "sluice passwd: warning: the password starts or ends with a space\n");
    auto keys =
        s.no_password ? std::vector<net::scram_keys>{} : keys_of_password(password, s.iterations);
    OPENSSL_cleanse(password.data(), password.size());
    user_file file{s.file, true};
    net::sasl_user u{.name = s.user, .keys = {}, .grants = {}};
    auto is_new = true;
    if (auto const old = without_user(file.text(), s.user)) {
        auto const users = file.users();
        if (auto const* const there = users.find(s.user)) {
            u = *there;
            is_new = false;
        }
    }
    u.keys = std::move(keys);
    set_grants(s, u, is_new);
    auto const text = with_user(file.text(), u);
    std::string fault;
    if (!net::sasl_users::parse(text, s.file, &fault))
        throw std::invalid_argument{fault};  // of another line: what is there is not made worse
    file.write(text);
    std::print(stderr, "{}: {}, may {}\n", s.user,
               u.keys.empty() ? "by certificate only" : "password set", grants_of(u));
    return 0;
}

int run_passwd(passwd_arguments const& s)
{
    if (s.list)
        return list(s);
    if (s.user.empty())
        throw std::invalid_argument{"no user: write sluice passwd FILE USER, or --list"};
    if (!net::scram_is_prepared(s.user))
        throw std::invalid_argument{"the user's name has a character that is not ASCII, or a "
                                    "control character; choose another"};
    constexpr std::size_t name_max = 255;
    if (s.user.size() > name_max)
        throw std::invalid_argument{
            std::format("the user name has {} bytes; the limit is {}", s.user.size(), name_max)};
    return s.erase ? erase(s) : set(s);
}

}  // namespace

void add_passwd(CLI::App& program, action& chosen)
{
    auto s = std::make_shared<passwd_arguments>();
    auto& app = *program.add_subcommand(
        "passwd", "Add, change or list the users of the embedded broker\n"
                  "Edits the file for 'sluice node --users', which stores salted keys instead of "
                  "passwords. By default a new user may read and write every address.\n"
                  "Exit status: 0 success; 2 failure, and the file is unchanged.");
    app.add_option("FILE", s->file, "users file; created with mode 0600 if missing")->required();
    app.add_option("USER", s->user, "user name");
    app.add_flag("--stdin", s->from_stdin,
                 "read the password from the first line of standard input");
    app.add_flag("--no-password", s->no_password,
                 "the user authenticates with a TLS client certificate")
        ->excludes("--stdin");
    auto const grant = [&](char const* name, auto& into, char const* what) {
        app.add_option(name, into, what)->allow_extra_args(false);
    };
    grant("--read", s->read, "allow receiving from ADDRESS, 'PREFIX*', '*' or none; repeatable");
    grant("--write", s->write, "allow sending; same values as --read");
    grant("--manage", s->manage, "allow declaring, deleting and purging; same values as --read");
    app.add_option("--iterations", s->iterations,
                   "PBKDF2 iterations; more slow down both guessing and login")
        ->check(CLI::Range(net::scram_iterations_min, net::scram_iterations_max))
        ->capture_default_str();
    auto* const erase = app.add_flag("--delete", s->erase, "delete the user");
    app.add_flag("--list", s->list, "list the users and their permissions")->excludes(erase);
    app.callback([s, &chosen] { chosen = [s] { return run_passwd(*s); }; });
}

}  // namespace sluice::tools
