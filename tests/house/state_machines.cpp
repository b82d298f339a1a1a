// Writes docs/internals/state-machines.md and docs/internals/state-machines.json from the tables
// that the engine runs on, or (--check) says whether they are what the tables say.
#include "state_machines_dispatch_text.hpp"
#include "state_machines_text.hpp"

#include <sluice/dispatch/states.hpp>
#include <sluice/engine/states.hpp>

#include <cstdio>
#include <fstream>
#include <sstream>
#include <string>

namespace {

using namespace sluice::house;

std::string escaped(std::string_view text)
{
    std::string out;
    for (auto const c : text) {
        if (c == '"' || c == '\\')
            out += '\\';
        out += c;
    }
    return out;
}

std::string in_quotes(std::string_view text) { return '"' + escaped(text) + '"'; }

template <class E>
std::size_t index(E e)
{
    return static_cast<std::size_t>(e);
}

/// One machine: its table, and what is said of its states and events.
template <class Table>
struct machine {
    heading about;
    Table const& table;
    std::span<named const> states;
    std::span<named const> events;

    bool is_final(std::size_t state) const
    {
        for (auto const& row : table.rows())
            if (index(row.from) == state)
                return false;
        return true;
    }

    std::string diagram() const
    {
        std::string out = "```mermaid\nstateDiagram-v2\n    [*] --> ";
        out += std::string{states[0].name} + '\n';
        for (auto const& row : table.rows()) {
            auto const& event = events[index(row.on)];
            if (event.in_diagram)
                out += "    " + std::string{states[index(row.from)].name} + " --> "
                       + std::string{states[index(row.to)].name} + " : " + std::string{event.name}
                       + '\n';
        }
        for (std::size_t i = 0; i < states.size(); ++i)
            if (is_final(i))
                out += "    " + std::string{states[i].name} + " --> [*]\n";
        return out + "```\n";
    }

    /// The transitions of an event that would clutter the diagram, grouped by the next state.
    std::string not_drawn(std::size_t event) const
    {
        std::string out;
        for (std::size_t to = 0; to < states.size(); ++to) {
            std::string from;
            std::size_t count = 0;
            for (auto const& row : table.rows()) {
                if (index(row.on) != event || index(row.to) != to || row.from == row.to)
                    continue;
                from +=
                    (from.empty() ? "`" : ", `") + std::string{states[index(row.from)].name} + '`';
                ++count;
            }
            if (count == states.size() - 1)
                from = "every other state";
            if (!from.empty())
                out += (out.empty() ? "" : ", and ") + ("to `" + std::string{states[to].name})
                       + "` from " + from;
        }
        return "Not drawn: `" + std::string{events[event].name} + "` leads " + out + ".\n\n";
    }

    std::string markdown() const
    {
        std::string out = "## " + std::string{about.title} + "\n\n" + std::string{about.text}
                          + "\n\n" + diagram() + '\n';
        for (std::size_t i = 0; i < events.size(); ++i)
            if (!events[i].in_diagram)
                out += not_drawn(i);
        // The states of an endpoint are named for the frames that the diagram shows.
        auto const is_endpoint = events[0].name.starts_with("send_");
        return out + (is_endpoint ? "" : legend())
               + "For any other event: " + std::string{about.otherwise}
               + "\n\nUncertain results: " + std::string{about.indeterminate} + "\n\n";
    }

    std::string legend() const
    {
        std::string out = "| State | Meaning |\n|---|---|\n";
        for (std::size_t i = 0; i < states.size(); ++i)
            out += "| `" + std::string{states[i].name} + "`" + (i == 0 ? " (initial)" : "")
                   + (is_final(i) ? " (final)" : "") + " | " + std::string{states[i].text} + " |\n";
        return out + '\n';
    }

    std::string json() const
    {
        auto const list = [](auto const& items, auto text) {
            std::string out = "[";
            for (auto const& item : items)
                out += (out.size() > 1 ? ",\n      " : "\n      ") + text(item);
            return out + "\n    ]";
        };
        auto const state = [&](named const& s) {
            auto const i = static_cast<std::size_t>(&s - states.data());
            return "{\"name\": " + in_quotes(s.name) + ", \"first\": " + (i == 0 ? "true" : "false")
                   + ", \"final\": " + (is_final(i) ? "true" : "false")
                   + ", \"meaning\": " + in_quotes(s.text) + "}";
        };
        auto const event = [&](named const& e) {
            return "{\"name\": " + in_quotes(e.name) + ", \"meaning\": " + in_quotes(e.text) + "}";
        };
        auto const row = [&](auto const& r) {
            return "{\"from\": " + in_quotes(states[index(r.from)].name)
                   + ", \"on\": " + in_quotes(events[index(r.on)].name) + ", \"to\": "
                   + in_quotes(states[index(r.to)].name) + ", \"action\": " + in_quotes(r.action)
                   + ", \"user\": " + in_quotes(r.user) + "}";
        };
        return "  {\n    \"name\": " + in_quotes(about.name) + ",\n    \"section\": "
               + in_quotes(about.section) + ",\n    \"states\": " + list(states, state)
               + ",\n    \"events\": " + list(events, event) + ",\n    \"transitions\": "
               + list(table.rows(), row) + ",\n    \"otherwise\": " + in_quotes(about.otherwise)
               + ",\n    \"indeterminate\": " + in_quotes(about.indeterminate) + "\n  }";
    }
};

template <class Table>
machine(heading, Table const&, std::span<named const>, std::span<named const>) -> machine<Table>;

template <class State, class Event, std::size_t N, std::size_t S, std::size_t E>
auto describe(heading about, sluice::state_table<State, Event, N> const& table,
              named const (&states)[S], named const (&events)[E])
{
    static_assert(S == static_cast<std::size_t>(State::count_), "each state has its text");
    static_assert(E == static_cast<std::size_t>(Event::count_), "each event has its text");
    return machine{about, table, std::span<named const>{states}, std::span<named const>{events}};
}

struct documents {
    std::string markdown;
    std::string json;
};

documents write_documents()
{
    namespace e = sluice::engine;
    documents out{.markdown = std::string{introduction}, .json = "{\"machines\": [\n"};
    auto const add = [&](auto const& m) {
        out.markdown += m.markdown();
        out.json += (out.json.ends_with('}') ? ",\n" : "") + m.json();
    };
    add(describe(about_connection, e::connection_table, connection_states, connection_events));
    add(describe(about_session, e::session_table, session_states, session_events));
    add(describe(about_link, e::link_table, link_states, link_events));
    add(describe(about_outgoing, e::outgoing_table, outgoing_states, outgoing_events));
    add(describe(about_incoming, e::incoming_table, incoming_states, incoming_events));
    namespace d = sluice::dispatch;
    add(describe(about_lifecycle, d::lifecycle_table, lifecycle_states, lifecycle_events));
    add(describe(about_service, d::service_table, service_states, service_events));
    out.markdown += rules_of_writing;
    out.json += "\n]}\n";
    return out;
}

bool same_as_file(std::string const& path, std::string const& wanted)
{
    std::ifstream file{path};
    std::ostringstream text;
    text << file.rdbuf();
    if (file && text.str() == wanted)
        return true;
    std::fprintf(stderr, "%s is not what the engine's tables say: run ./dev docs\n", path.c_str());
    return false;
}

bool write_file(std::string const& path, std::string const& text)
{
    std::ofstream file{path};
    file << text;
    if (file.flush())
        return true;
    std::fprintf(stderr, "cannot write %s\n", path.c_str());
    return false;
}

}  // namespace

int main(int argc, char** argv)
{
    auto const check = argc == 3 && std::string_view{argv[1]} == "--check";
    if (!check && argc != 2) {
        std::fprintf(stderr, "usage: state_machines [--check] FOLDER\n");
        return 2;
    }
    auto const folder = std::string{argv[argc - 1]};
    auto const [markdown, json] = write_documents();
    auto const each = check ? same_as_file : write_file;
    auto const first = each(folder + "/state-machines.md", markdown);
    auto const second = each(folder + "/state-machines.json", json);
    return first && second ? 0 : 1;
}
