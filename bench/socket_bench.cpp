// From one process to another over loopback TCP, by turns: Sluice's engine in a loop around
// poll(2), Sluice's client and listener with their threads, Proton-C's proactor, Proton C++ with
// its work queue (round trips and through a broker; where it is installed), and the bare octets.
//
//     socket_bench [--table NAME] [--count N] [--rounds N] [--size B] [--links N] [--rate N]
//                  [--json FILE]
//     socket_bench --through amqp://[user:password@]host:port[/address] [...]
//
// Tables, all unless one is named:
//     rates        messages a second
//     latency      round trips of a send, one at a time and --rate a second (20,000)
//     connections  messages a second over 1, 16 and 256 connections
//     body         round trips while large bodies are streamed on the same session, and without
//     node         through the embedded node: all in one process, and each in its own
//
// Each run is two processes of this program, a receiver that listens and a sender that connects;
// its other options are how they are told what to do. With --through both connect to a broker or
// node, whose queue (`bench`, unless an address is given) must be empty and either there or made
// when asked for: then a client's processor time a message is what counts, settled only. Rates and
// processor time are counted after the first tenth of the messages.
#include "support/socket_bare.hpp"
#include "support/socket_engine.hpp"
#include "support/socket_proton.hpp"
#include "support/socket_run.hpp"
#if defined(SLUICE_HAVE_PROTON_CPP)
#include "support/socket_proton_cpp.hpp"
#endif

#include <getopt.h>

#include <functional>

namespace sluice::bench {
namespace {

struct settings {
    socket_work work;
    int rounds = 5;
    bool size_given = false;
    bool links_given = false;
    std::string table;
    std::FILE* json = nullptr;

    settings for_table(std::string_view name) const
    {
        auto out = *this;
        out.table = name;
        return out;
    }
    /// So many messages of the size that was asked for, or of this one.
    socket_work with_size(std::size_t size) const
    {
        socket_work w;
        w.count = work.count;
        w.size = size_given ? work.size : size;
        w.through = work.through;
        return w;
    }
};

std::map<std::string, std::string> const names = {{"engine", "engine, poll(2)"},
                                                  {"sluice", "client"},
                                                  {"proton", "Proton-C, proactor"},
                                                  {"proton_cpp", "Proton C++, work queue"},
                                                  {"bare", "bare octets"}};

/// All of them with the same work, compared with Proton-C's proactor.
std::vector<contender> contenders(std::vector<std::string> const& who, socket_work const& w)
{
    std::vector<contender> out;
    for (auto const& one : who) out.push_back({names.at(one), one, w, names.at("proton")});
    return out;
}

/// With Proton C++, where it is.
std::vector<std::string> and_proton_cpp(std::vector<std::string> who)
{
#if defined(SLUICE_HAVE_PROTON_CPP)
    who.emplace_back("proton_cpp");
#endif
    return who;
}

/// Processor nanoseconds a message, and in brackets their ratio to the yardstick's.
std::string cpu_cell(rounds const& r, contender const& c, rounds::part what)
{
    std::array<char, 32> median{};
    std::snprintf(median.data(), median.size(), "%.0f", r.over(c, what).median);
    return median.data() + (" (" + to_string(r.ratio(c, what), 2) + ")");
}

/// A line of --json.
void record(settings const& s, std::string const& name, contender const& c,
            std::initializer_list<std::pair<char const*, double>> figures)
{
    if (!s.json)
        return;
    std::fprintf(s.json, R"({"table":"%s","case":"%s","size":%zu,"who":"%s")", s.table.c_str(),
                 name.c_str(), c.work.size, c.name.c_str());
    for (auto const& [key, value] : figures) std::fprintf(s.json, R"(,"%s":%g)", key, value);
    std::fputs("}\n", s.json);
}

// ---- messages a second --------------------------------------------------------------------------

void throughput(settings const& s, socket_work const& w)
{
    auto const all = contenders({"engine", "sluice", "proton", "bare"}, w);
    rounds const r{s.rounds, all};
    for (auto const& c : all) {
        if (c.who == "bare")
            continue;
        auto const faster = r.ratio(c, rate_of);
        auto const floor = r.ratio(c, rate_of, names.at("bare")).median;
        auto const rate = r.over(c, rate_of).median;
        auto const sends = r.over(c, sender_cpu).median;
        auto const sends_ratio = r.ratio(c, sender_cpu).median;
        auto const receives = r.over(c, receiver_cpu).median;
        auto const receives_ratio = r.ratio(c, receiver_cpu).median;
        auto const* const mode = w.presettled ? "presettled" : "settled";
        std::printf(
            "| %s, %zu B, %u link%s | %s | %.0f | %s | %.0f (%.2f) | %.0f (%.2f) | %.2f |\n", mode,
            w.size, w.links, w.links == 1 ? "" : "s", c.name.c_str(), rate,
            to_string(faster, 2).c_str(), sends, sends_ratio, receives, receives_ratio, floor);
        record(s, mode, c,
               {{"links", w.links},
                {"rate", rate},
                {"ratio", faster.median},
                {"sender_cpu_ratio", sends_ratio},
                {"receiver_cpu_ratio", receives_ratio},
                {"of_bare", floor}});
    }
    std::fflush(stdout);
}

void rates(settings const& s)
{
    std::printf(
        "Messages a second, medians of %d rounds by turns; processor nanoseconds a message "
        "(times Proton-C's).\n\n"
        "| case | who | messages/s | times Proton-C: min / median / max | sender's "
        "processor | receiver's | of the bare octets' rate |\n|---|---|---|---|---|---|---|\n",
        s.rounds);
    auto const sizes = s.size_given ? std::vector<std::size_t>{s.work.size}
                                    : std::vector<std::size_t>{64, 100, 1024};
    for (auto const size : sizes)
        for (auto const presettled : {true, false}) {
            auto w = s.with_size(size);
            w.links = s.work.links;
            w.presettled = presettled;
            throughput(s, w);
        }
    if (s.links_given || s.size_given)
        return;
    for (auto const links : {2u, 4u, 8u}) {
        auto w = s.with_size(64);
        w.links = links;
        throughput(s, w);
    }
}

/// Rows of contenders whose processor time a message is told, too.
void print_rates(settings const& s, std::string const& name, std::vector<contender> const& all)
{
    rounds const r{s.rounds, all};
    for (auto const& c : all) {
        auto const faster = r.ratio(c, rate_of);
        std::printf("| %s, %zu B | %s | %.0f | %s | %s | %s |\n", name.c_str(), c.work.size,
                    c.name.c_str(), r.over(c, rate_of).median, to_string(faster, 2).c_str(),
                    cpu_cell(r, c, sender_cpu).c_str(), cpu_cell(r, c, receiver_cpu).c_str());
        record(s, name, c,
               {{"rate", r.over(c, rate_of).median},
                {"ratio", faster.median},
                {"sender_cpu_ratio", r.ratio(c, sender_cpu).median},
                {"receiver_cpu_ratio", r.ratio(c, receiver_cpu).median}});
    }
    std::fflush(stdout);
}

void print_rates_head(char const* what, int rounds)
{
    std::printf("\n%s, %d rounds by turns; processor nanoseconds a message, medians (times "
                "Proton-C's: min / median / max).\n\n"
                "| case | who | messages/s | times Proton-C: min / median / max | sender's "
                "processor | receiver's |\n|---|---|---|---|---|---|\n",
                what, rounds);
}

/// Both sides are clients of something else, so each side's own processor time says it all.
void through(settings const& s)
{
    print_rates_head("Through a broker", s.rounds);
    auto const sizes =
        s.size_given ? std::vector<std::size_t>{s.work.size} : std::vector<std::size_t>{100, 1024};
    for (auto const size : sizes) {
        auto w = s.with_size(size);
        w.links = s.work.links;
        print_rates(s, "settled", contenders(and_proton_cpp({"sluice", "proton"}), w));
    }
}

void connections(settings const& s)
{
    print_rates_head("Over several connections at once", s.rounds);
    for (auto const n : {1u, 16u, 256u}) {
        auto w = s.with_size(100);
        w.connections = n;
        print_rates(s, "settled, " + std::to_string(n) + (n == 1 ? " connection" : " connections"),
                    contenders({"sluice", "proton"}, w));
    }
}

void through_node(settings const& s)
{
    std::printf("\nThrough the embedded node, %d rounds by turns; processor nanoseconds a message "
                "of node, sender and receiver together (times those with Proton-C's clients).\n\n"
                "| settled | messages/s | times Proton-C's clients: min / median / max | processor "
                "|\n|---|---|---|---|\n",
                s.rounds);
    auto const w = s.with_size(100);
    std::string const proton = "Proton-C, proactor: a process each";
    std::vector<contender> const all{{"client: all in one process", "node", w, proton},
                                     {"client: a process each", "sluice", w, proton, true},
                                     {proton, "proton", w, proton, true}};
    rounds const r{s.rounds, all};
    for (auto const& c : all) {
        record(
            s, "through the node", c,
            {{"ratio", r.ratio(c, rate_of).median}, {"cpu_ratio", r.ratio(c, cpu_of_all).median}});
        std::printf("| %zu B, %s | %.0f | %s | %s |\n", w.size, c.name.c_str(),
                    r.over(c, rate_of).median, to_string(r.ratio(c, rate_of), 2).c_str(),
                    cpu_cell(r, c, cpu_of_all).c_str());
    }
    std::fflush(stdout);
}

// ---- round trips --------------------------------------------------------------------------------

/// @param last what else is told of each contender: columns of the table
void print_trips_head(char const* what, int rounds, char const* last)
{
    std::printf("\n%s, microseconds, min / median / max of %d rounds by turns.\n\n"
                "| case | p50 | p99 | p99.9 | p50, times Proton-C's | %s\n|---|---|---|---|---|",
                what, rounds, last);
    for (auto const* c = last; *c != '\0'; ++c)
        if (*c == '|')
            std::printf("---|");
    std::printf("\n");
}

void print_trips(settings const& s, std::string const& how, std::vector<contender> const& all,
                 std::string (*last)(rounds const&, contender const&))
{
    rounds const r{s.rounds, all};
    for (auto const& c : all) {
        auto const p50 = r.over(c, p50_of);
        auto const p99 = r.over(c, p99_of);
        auto const p999 = r.over(c, p999_of);
        std::printf("| %s, %s, settled, %zu B | %s | %s | %s | %s | %s |\n", c.name.c_str(),
                    how.c_str(), c.work.size, to_string(p50, 1).c_str(), to_string(p99, 1).c_str(),
                    to_string(p999, 1).c_str(), to_string(r.ratio(c, p50_of), 2).c_str(),
                    last(r, c).c_str());
        record(s, how, c,
               {{"p50_us", p50.median}, {"p99_us", p99.median}, {"p999_us", p999.median}});
    }
    std::fflush(stdout);
}

void latency(settings const& s)
{
    print_trips_head("Round trips of a send", s.rounds,
                     "sender's processor, nanoseconds a message (times Proton-C's) | receiver's |");
    auto const processors = [](rounds const& r, contender const& c) {
        return cpu_cell(r, c, sender_cpu) + " | " + cpu_cell(r, c, receiver_cpu);
    };
    auto const all = and_proton_cpp({"engine", "sluice", "proton"});
    auto w = s.with_size(64);
    w.serial = true;
    w.count = std::max<std::uint64_t>(s.work.count / 20, 1'000);
    print_trips(s, "one at a time", contenders(all, w), processors);
    w.serial = false;
    w.rate = s.work.rate;
    w.count = std::max<std::uint64_t>(std::min(s.work.count, std::uint64_t{w.rate} * 5), 1'000);
    print_trips(s, std::to_string(w.rate) + " a second", contenders(all, w), processors);
}

void beside_body(settings const& s)
{
    print_trips_head("Round trips of a send, alone and while bodies of 100 MiB are streamed on the "
                     "same session",
                     s.rounds, "MiB/s of bodies |");
    auto w = s.with_size(100);
    w.serial = true;
    w.count = std::max<std::uint64_t>(s.work.count / 200, 1'000);
    auto all = contenders({"sluice", "proton"}, w);
    w.body = true;
    for (auto c : contenders({"sluice", "proton"}, w)) {
        c.name += ", beside a body";
        c.yardstick += ", beside a body";
        all.push_back(std::move(c));
    }
    print_trips(s, "one at a time", all, [](rounds const& r, contender const& c) {
        return to_string(r.over(c, streamed_of), 0);
    });
}

// ---- the command line ---------------------------------------------------------------------------

void play(std::string const& side, socket_work const& w)
{
    std::map<std::string, std::function<void(socket_work const&)>> const sides = {
        {"engine receive", engine_receive},
        {"engine send", engine_send},
        {"sluice receive", sluice_receive},
        {"sluice send", sluice_send},
        {"proton receive", proton_receive},
        {"proton send", proton_send},
        {"bare receive", bare_receive},
        {"bare send", bare_send},
        {"node serve", node_serve},
        {"node embed", node_embed},
#if defined(SLUICE_HAVE_PROTON_CPP)
        {"proton_cpp receive", proton_cpp_receive},
        {"proton_cpp send", proton_cpp_send},
#endif
    };
    sides.at(side)(w);
}

int run_tables(settings const& s)
{
    if (!s.work.through.empty()) {
        through(s.for_table("through"));
        return 0;
    }
    std::vector<std::pair<std::string_view, void (*)(settings const&)>> const tables = {
        {"rates", rates},
        {"latency", latency},
        {"connections", connections},
        {"body", beside_body},
        {"node", through_node}};
    auto found = false;
    for (auto const& [name, print] : tables)
        if (s.table.empty() || s.table == name) {
            print(s.for_table(name));
            found = true;
        }
    if (!found)
        std::fprintf(stderr,
                     "socket_bench: no table '%s'; --table is rates, latency, connections, "
                     "body or node\n",
                     s.table.c_str());
    return found ? 0 : 2;
}

int main_of(int argc, char** argv)
{
    settings s;
    auto& w = s.work;
    w.count = 1'000'000;
    w.rate = 20'000;
    std::string peer;
    std::string role;
    option const options[] = {{"count", 1, nullptr, 'c'},       {"rounds", 1, nullptr, 'r'},
                              {"size", 1, nullptr, 's'},        {"links", 1, nullptr, 'l'},
                              {"json", 1, nullptr, 'j'},        {"peer", 1, nullptr, 'P'},
                              {"role", 1, nullptr, 'R'},        {"port", 1, nullptr, 'p'},
                              {"serial", 0, nullptr, 'S'},      {"rate", 1, nullptr, 'a'},
                              {"through", 1, nullptr, 't'},     {"table", 1, nullptr, 'T'},
                              {"connections", 1, nullptr, 'n'}, {"body", 0, nullptr, 'b'},
                              {"observed", 0, nullptr, 'o'},    {"presettled", 0, nullptr, 'y'},
                              {nullptr, 0, nullptr, 0}};
    for (int c = 0; (c = getopt_long(argc, argv, "", options, nullptr)) != -1;) switch (c) {
        case 'c': w.count = std::stoull(optarg); break;
        case 'r': s.rounds = std::stoi(optarg); break;
        case 's':
            w.size = std::stoull(optarg);
            s.size_given = true;
            break;
        case 'l':
            w.links = static_cast<unsigned>(std::stoul(optarg));
            s.links_given = true;
            break;
        case 'j':
            s.json = std::fopen(optarg, "w");
            if (!s.json)
                throw std::runtime_error{std::string{"cannot write "} + optarg};
            break;
        case 'a': w.rate = static_cast<unsigned>(std::stoul(optarg)); break;
        case 't': w.through = optarg; break;
        case 'T': s.table = optarg; break;
        case 'P': peer = optarg; break;
        case 'R': role = optarg; break;
        case 'p': w.port = optarg; break;
        case 'n': w.connections = static_cast<unsigned>(std::stoul(optarg)); break;
        case 'S': w.serial = true; break;
        case 'b': w.body = true; break;
        case 'o': w.observed = true; break;
        case 'y': w.presettled = true; break;
        default: return 2;
        }
    if (w.count < 1'000 || w.links == 0 || s.rounds < 1 || w.size > 60'000) {
        std::fprintf(stderr, "socket_bench: at least 1,000 messages, one link and one round; "
                             "at most 60,000 octets\n");
        return 2;
    }
    if (!peer.empty()) {
        play(peer + " " + role, w);
        return 0;
    }
    if (w.rate == 0)
        throw std::runtime_error{"--rate needs at least one message a second"};
    auto const status = run_tables(s);
    if (s.json)
        std::fclose(s.json);
    return status;
}

}  // namespace
}  // namespace sluice::bench

int main(int argc, char** argv)
{
    try {
        return sluice::bench::main_of(argc, argv);
    } catch (std::exception const& e) {
        std::fprintf(stderr, "socket_bench: %s\n", e.what());
        return 1;
    }
}
