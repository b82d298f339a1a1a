// The command line of a peer: one process that plays one role in one run of bench/run.
//
//     PROGRAM --peer NAME --role ROLE [--MEMBER [VALUE]]...      (the members of socket_work)
#pragma once

#include "socket_work.hpp"

#include <charconv>
#include <csignal>
#include <map>
#include <variant>

namespace sluice::bench {

/// By "NAME ROLE".
using peer_roles = std::map<std::string, std::function<void(socket_work const&)>>;
using peer_option = std::variant<bool*, std::string*, std::uint32_t*, std::uint64_t*>;

inline void parse_peer_options(std::vector<std::string> const& words,
                               std::map<std::string, peer_option> const& options)
{
    for (std::size_t i = 0; i < words.size(); ++i) {
        auto const& name = words[i];
        if (!options.contains(name))
            throw std::runtime_error{"unknown option " + name};
        auto const& option = options.at(name);
        if (auto const* const flag = std::get_if<bool*>(&option)) {
            **flag = true;
            continue;
        }
        if (++i == words.size())
            throw std::runtime_error{name + " needs a value"};
        auto const parse_number = [&name, &text = words[i]](auto* number) {
            auto const [end, error] =
                std::from_chars(text.data(), text.data() + text.size(), *number);
            if (error != std::errc{} || *end != '\0')
                throw std::runtime_error{name + " needs a number, not '" + text + "'"};
        };
        if (auto const* const text = std::get_if<std::string*>(&option))
            **text = words[i];
        else if (auto const* const narrow = std::get_if<std::uint32_t*>(&option))
            parse_number(*narrow);
        else
            parse_number(std::get<std::uint64_t*>(option));
    }
}

inline int peer_main(int argc, char** argv, peer_roles const& roles)
{
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);  // some roles never end on their own
    try {
        socket_work w;
        std::string peer;
        std::string role;
        auto system_calls = false;
        parse_peer_options({argv + 1, argv + argc}, {{"--peer", &peer},
                                                     {"--role", &role},
                                                     {"--system_calls", &system_calls},
                                                     {"--port", &w.port},
                                                     {"--through", &w.through},
                                                     {"--tls", &w.tls},
                                                     {"--websocket", &w.websocket},
                                                     {"--per_commit", &w.per_commit},
                                                     {"--threads", &w.threads},
                                                     {"--count", &w.count},
                                                     {"--size", &w.size},
                                                     {"--links", &w.links},
                                                     {"--connections", &w.connections},
                                                     {"--rate", &w.rate},
                                                     {"--credit", &w.credit},
                                                     {"--in_flight", &w.in_flight},
                                                     {"--job_us", &w.job_us},
                                                     {"--batch", &w.batch},
                                                     {"--buffer", &w.buffer},
                                                     {"--window", &w.window},
                                                     {"--unsent_max", &w.unsent_max},
                                                     {"--always_limit", &w.always_limit},
                                                     {"--copies_body", &w.copies_body},
                                                     {"--blocking_reader", &w.blocking_reader},
                                                     {"--eager", &w.eager},
                                                     {"--line_rate", &w.line_rate},
                                                     {"--presettled", &w.presettled},
                                                     {"--serial", &w.serial},
                                                     {"--body", &w.body},
                                                     {"--pipelined", &w.pipelined},
                                                     {"--direct", &w.direct},
                                                     {"--message", &w.message},
                                                     {"--properties", &w.properties},
                                                     {"--view", &w.view},
                                                     {"--durable", &w.durable},
                                                     {"--adaptive", &w.adaptive},
                                                     {"--idle_links", &w.idle_links},
                                                     {"--idle_sessions", &w.idle_sessions},
                                                     {"--observed", &w.observed}});
        if (w.warm_up() == 0 || w.count < w.connections)
            throw std::runtime_error{"--count must be at least 10 and at least --connections"};
        if (w.links == 0 || w.connections == 0 || w.credit == 0 || w.batch == 0 || w.buffer == 0)
            throw std::runtime_error{
                "--links, --connections, --credit, --batch and --buffer must be positive"};
        if (w.per_commit == 0 || w.threads == 0)
            throw std::runtime_error{"--per_commit and --threads must be positive"};
        if (w.durable && (!w.message || w.properties))
            throw std::runtime_error{"--durable needs --message, without --properties"};
        auto const found = roles.find(peer + " " + role);
        if (found == roles.end())
            throw std::runtime_error{"this build has no --peer '" + peer + "' with --role '" + role
                                     + "'; see ./dev bench --help"};
        if (system_calls)
            system_call_counter::start();
        found->second(w);
        return 0;
    } catch (std::exception const& e) {
        std::fprintf(stderr, "%s: %s\n", argv[0], e.what());
        return 1;
    }
}

}  // namespace sluice::bench
