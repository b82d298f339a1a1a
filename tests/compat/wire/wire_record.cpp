// Prints tests/compat/wire.txt: runs each program with each source, ending and broker.
#include "compat/wire/field_text.hpp"
#include "compat/wire/merged_table.hpp"
#include "compat/wire/peer_socket.hpp"
#include "compat/wire/programs.hpp"
#include "schedules/scheduler.hpp"

#include <sluice/client/source_filters.hpp>

#include <openssl/rand.h>

#include <cstdlib>
#include <iostream>
#include <map>
#include <optional>
#include <set>
#include <sstream>
#include <stdexcept>

namespace sluice::test::wire {
namespace {

constexpr auto introduction =
    R"(What the client sends to each broker. This file is generated; see README.md.

Each source holds the messages m1 to m4. A program runs until it is idle or in a job, and then ends in the way
that the heading names. Its rows are: sources | brokers | frames in order. Events of the program are in brackets.
A "detach" keeps the terminus, and a "closing detach" ends it. Only the runs with a cut use `reconnect`.
Every program has a session, and a consumer begins a second one for itself.
)";

std::vector<broker> all_brokers()
{
    symbol const relay{"ANONYMOUS-RELAY"};
    symbol const shared{"SHARED-SUBS"};
    symbol const sole{"sole-connection-for-container"};
    return {{"broker-j", "Apache Qpid Broker-J Core", "10.1.0", {relay, shared, sole}},
            {"artemis", "apache-activemq-artemis", "2.55.0", {relay, shared, sole}},
            {"classic", "ActiveMQ", "6.1.0", {relay}},
            {"rabbitmq-3", "RabbitMQ", "3.10.8"},
            {"rabbitmq-4.2", "RabbitMQ", "4.2.0", {relay}},
            {"rabbitmq-4.3", "RabbitMQ", "4.3.0", {relay}},
            {"node", "sluice", "1.5.0", {relay, shared}},
            {"unknown", "unknown", "1.0"}};
}

struct named_source {
    std::string name;
    source_range range;
    client::receiver_options options;
};

std::vector<named_source> all_sources()
{
    using client::subscribe;
    constexpr auto all = source_range::all;
    std::vector<named_source> sources{
        {"queue", source_range::queue, {}},
        {"shared", all, subscribe({.name = "workers", .shared = true, .global = true})},
        {"shared-durable", all, subscribe({.name = "workers", .durable = true, .shared = true})},
        {"durable", source_range::main, subscribe({.name = "audit", .durable = true})}};
    auto const add = [&](std::string name, client::receiver_options options) -> client::terminus& {
        sources.push_back({std::move(name), all, std::move(options)});
        return sources.back().options.source;
    };
    for (std::string const policy : {"link-detach", "session-end", "connection-close"})
        add("durable/" + policy, subscribe({.name = "audit", .durable = true})).expiry_policy =
            policy;
    add("durable-queue", {}).durable = terminus_durability::configuration;
    add("topic-binding", {}).filter = client::source_filters{.topic_binding = "#"}.encoded();
    add("direct-binding", {}).filter = client::source_filters{.direct_binding = "green"}.encoded();
    for (auto& one : sources) one.options.source.address = "in";
    add("dynamic", {}).dynamic = true;
    return sources;
}

/// A program's objects, in the order of their construction.
struct application {
    std::optional<client::container> container;
    client::connection connection;
    client::session session;
    running_program running;
};

struct ending {
    std::string name;
    std::function<void(application&)> run;
    std::function<void()> running_program::* needs = nullptr;
    bool follows_cut = false;
};

std::vector<ending> all_endings()
{
    amqp_error const why{.condition = "amqp:internal-error"};
    auto const close_connection = [](application& a) { a.connection.close(); };
    auto const leave_main = [](application& a) {
        a.running = {};
        a.session = {};
        a.connection = {};
        a.container.reset();
    };
    return {{"stop()", [](application& a) { a.running.stop(); }, &running_program::stop},
            {"close()", [](application& a) { a.running.close(); }, &running_program::close},
            {"the last handle", [](application& a) { a.running = {}; }},
            {"session.end()", [](application& a) { a.session.end(); }},
            {"connection.close()", close_connection},
            {"connection.close(error)", [why](application& a) { a.connection.close(why); }},
            {"return from main", leave_main},
            {"a cut, then connection.close()", close_connection, nullptr, true}};
}

struct cell {
    program const& entry;
    ending const& how;
    named_source const& from;
    broker const& plays;
};

/// Writes a line of the form "heading<tab>text" for each set of fields, and one without a heading
/// for the events. It then exits, because what the remaining handles send is not part of the cell.
[[noreturn]] void run_cell(cell const& c)
{
    using namespace std::chrono_literals;
    transcript record;
    answering_peer peer{c.plays, c.from.options.source.dynamic, record};
    peer_socket server{peer};
    client::connection_options options{.sasl = client::sasl_choice::none,
                                       .audit = client::audit_mode::off};
    if (c.from.options.source.expiry_policy == "never")
        options.desired_capabilities = {"sole-connection-for-container"};
    if (c.how.follows_cut)
        options.reconnect.emplace().jitter = 0;
    application a;
    a.container.emplace(
        client::container_options{.id = "app", .log_threshold = client::log_level::off});
    a.connection = a.container->connect(server.url(), options);
    a.session = a.connection.begin();
    try {
        a.running = c.entry.start({a.connection, a.session, c.from.options, record});
    } catch (boost::system::system_error const& e) {
        if (e.code() != make_error_code(error::precondition_failed))
            throw;
        std::cerr << "\t[the open is refused]\n";
        std::_Exit(EXIT_SUCCESS);
    }
    if (c.how.needs && !(a.running.*c.how.needs))
        std::_Exit(EXIT_SUCCESS);
    std::this_thread::sleep_for(450ms);
    if (c.how.follows_cut) {
        record.add_event("[cut]");
        server.cut();
        std::this_thread::sleep_for(3s);
    }
    record.add_event("[ending]");
    try {
        if (a.running.last_step)
            std::exchange(a.running.last_step, nullptr)();
        c.how.run(a);
    } catch (boost::system::system_error const&) {
        record.add_event("[it throws]");
    }
    std::this_thread::sleep_for(3s);
    peer.end_connection();
    auto out = '\t' + record.events() + '\n';
    for (auto const& [heading, text] : record.fields()) {
        auto const is_marked = c.how.follows_cut && heading.starts_with("attach");
        out += heading + (is_marked ? ", with reconnect\t" : "\t") + text + '\n';
    }
    std::cerr << without_random_names(out);
    std::_Exit(EXIT_SUCCESS);
}

void record_cell(cell const& c, merged_table& events, std::map<std::string, merged_table>& fields)
{
    auto const output =
        schedules::run_without_preemption([&]() -> std::string { run_cell(c); }).faults;
    std::istringstream lines{output};
    for (std::string line; std::getline(lines, line);) {
        auto const tab = line.find('\t');
        if (tab == std::string::npos)
            throw std::runtime_error{c.entry.name + ", " + c.how.name + ", " + c.from.name + ", "
                                     + c.plays.name + ":\n" + output};
        if (tab == 0)
            events.add({c.from.name, c.plays.name}, line.substr(1));
        else
            fields[line.substr(0, tab)].add({c.entry.name, c.from.name, c.plays.name},
                                            line.substr(tab + 1));
    }
}

template <class Named>
std::string names_of(std::vector<Named> const& items)
{
    std::string out;
    for (auto const& item : items) out.append(out.empty() ? "" : " ").append(item.name);
    return out;
}

void print_record()
{
    auto const brokers = all_brokers();
    auto const sources = all_sources();
    std::set<std::string> const complete{names_of(brokers), names_of(sources)};
    std::cout << introduction << "\nAll brokers: " << names_of(brokers)
              << "\nAll sources: " << names_of(sources) << '\n';
    std::map<std::string, merged_table> fields;
    for (auto const& entry : all_programs()) {
        std::cout << "\n# " << entry.name << "\n" << entry.description << '\n';
        for (auto const& how : all_endings()) {
            merged_table events;
            for (auto const& from : sources)
                for (auto const& plays : brokers)
                    if (from.range <= entry.sources)
                        record_cell({entry, how, from, plays}, events, fields);
            if (auto const rows = events.text(complete); !rows.empty())
                std::cout << "\n## " << entry.name << ": " << how.name << '\n' << rows;
        }
    }
    std::cout << "\n# Fields\nThe rows are: programs | sources | brokers | fields that are set. "
                 "A * stands for a generated name.\n";
    for (auto const& [heading, table] : fields)
        std::cout << "\n## " << heading << '\n' << table.text(complete);
}

}  // namespace
}  // namespace sluice::test::wire

int main()
try {
    RAND_status();  // Initialises OpenSSL once, instead of in each child process.
    sluice::test::wire::print_record();
    return EXIT_SUCCESS;
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return EXIT_FAILURE;
}
