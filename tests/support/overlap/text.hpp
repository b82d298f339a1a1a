// The text of a program. A failure prints it, and a regression test keeps it.
//
// Each line is a list of clauses. An indented one is a step, one that starts with "task" is a task,
// and any other has the program's options.
#pragma once

#include "program.hpp"

#include <algorithm>
#include <array>
#include <sstream>
#include <stdexcept>
#include <string>

namespace sluice::test::overlap {

inline constexpr std::array operation_names{"open the receiver",
                                            "open the sender",
                                            "send",
                                            "send in the transaction",
                                            "wait for room",
                                            "receive",
                                            "read",
                                            "drain",
                                            "settle",
                                            "settle in the transaction",
                                            "begin",
                                            "commit",
                                            "roll back",
                                            "stop the receiver",
                                            "close the receiver",
                                            "close the sender",
                                            "end the session",
                                            "close the connection",
                                            "set a handler",
                                            "remove the handler",
                                            "add credit",
                                            "set the prefetch",
                                            "drop the receiver",
                                            "drop the sender",
                                            "drop the transaction",
                                            "pause",
                                            "(another client publishes)",
                                            "(the line stalls)",
                                            "(the peer withholds credit)",
                                            "(the peer aborts the next delivery)",
                                            "(the peer closes a control link)",
                                            "(the peer times the transactions out)",
                                            "(the peer detaches the sender)",
                                            "(the peer detaches the receiver)",
                                            "(the peer ends the session)",
                                            "(the peer closes the connection)",
                                            "(the line is cut)",
                                            "(another broker takes over)"};
inline constexpr std::array form_names{"",
                                       "only with credit",
                                       "presettled",
                                       "streamed",
                                       "streamed and aborted",
                                       "streamed and dropped",
                                       "pipelined",
                                       "detached",
                                       "oversized",
                                       "a batch",
                                       "polled",
                                       "released",
                                       "rejected",
                                       "failed",
                                       "undeliverable",
                                       "dropped",
                                       "thrown",
                                       "confirmed",
                                       "all",
                                       "twice",
                                       "accepting",
                                       "keeping the handle",
                                       "finishing",
                                       "with an error",
                                       "unless empty",
                                       "unsubscribing"};
inline constexpr std::array giving_up_names{"", "cancelled", "with a short timeout",
                                            "cancelled if harmless"};
inline constexpr std::array reply_names{"", "the peer rejects", "the peer releases",
                                        "the peer modifies"};
inline constexpr std::array source_names{
    "from a plain name",          "from a plain name with a link name",
    "from a known queue",         "from a plain subscription",
    "from a shared subscription", "from a durable subscription"};
inline constexpr std::array route_names{"to its source", "", "without an address"};
inline constexpr std::array placement_names{"", "own session", "own session for links",
                                            "own session for transactions"};

// Each of these passes the members to `clause`, which prints or parses them.

template <class Clauses>
void for_each_clause(step& s, Clauses& clause)
{
    clause.choice(s.what, operation_names);
    clause.choice(s.how, form_names);
    clause.choice(s.gives_up, giving_up_names);
    clause.choice(s.peer, reply_names);
    clause.number(s.amount, "", 0);
    clause.choice(s.awaits, std::array{"not awaited", ""});
}

template <class Clauses>
void for_each_clause(task& t, Clauses& clause)
{
    clause.number(t.connection, "connection ", 0);
    clause.choice(t.place, placement_names);
    clause.choice(t.source, source_names);
    clause.choice(t.sends, route_names);
    clause.number(t.prefetch, "prefetch ", 1);
    clause.choice(t.adapts, std::array{"", "adaptive"});
    clause.choice(t.reads_streams, std::array{"", "reads streams"});
    clause.choice(t.settles_early, std::array{"", "settles early"});
    clause.choice(t.receives_presettled, std::array{"", "receives presettled"});
    clause.choice(t.has_small_inbox, std::array{"", "small inbox"});
    clause.choice(t.settles_second, std::array{"", "settles second"});
    clause.choice(t.limits_sends, std::array{"", "limits sends"});
    clause.choice(t.requires_accepted, std::array{"", "requires accepted"});
    clause.choice(t.sends_durable, std::array{"", "sends durable"});
    clause.choice(t.has_hasty_sender, std::array{"", "hasty sender"});
    clause.choice(t.sends_transient, std::array{"", "sends transient"});
    clause.choice(t.presettles_all, std::array{"", "presettles all"});
    clause.choice(t.labels_sends, std::array{"", "labels sends"});
    clause.choice(t.limits_inbox_bytes, std::array{"", "limits inbox bytes"});
}

template <class Clauses>
void for_each_clause(program& p, Clauses& clause)
{
    clause.choice(p.is_hasty, std::array{"", "hasty sessions"});
    clause.choice(p.has_long_messages, std::array{"", "long messages"});
    clause.choice(p.has_small_windows, std::array{"", "small windows"});
    clause.choice(p.reconnects, std::array{"", "reconnects"});
    clause.choice(p.has_two_container_ids, std::array{"", "two container ids"});
    clause.choice(p.has_larger_frames, std::array{"", "larger frames"});
    clause.choice(p.has_heartbeats, std::array{"", "heartbeats"});
    clause.choice(p.is_observed, std::array{"", "observed"});
    clause.choice(p.has_rare_options, std::array{"", "rare options"});
    clause.choice(p.has_huge_frames, std::array{"", "huge frames"});
}

struct clause_printer {
    template <class Value, class Names>
    void choice(Value value, Names const& names)
    {
        add(names.at(static_cast<std::size_t>(value)));
    }
    void number(unsigned value, std::string const& label, unsigned usual)
    {
        add(value == usual ? "" : label + std::to_string(value));
    }
    void add(std::string const& clause)
    {
        text += (text.empty() || clause.empty() ? "" : ", ") + clause;
    }

    std::string text;
};

struct clause_parser {
    template <class Value, class Names>
    void choice(Value& value, Names const& names)
    {
        if (auto const at = std::ranges::find(names, clause); at != names.end()) {
            value = static_cast<Value>(at - names.begin());
            is_known = true;
        }
    }
    void number(unsigned& value, std::string const& label, unsigned /*usual*/)
    {
        if (clause.starts_with(label)
            && clause.find_first_not_of("0123456789", label.size()) == std::string::npos) {
            value = static_cast<unsigned>(std::stoul(clause.substr(label.size())));
            is_known = true;
        }
    }

    std::string clause;
    bool is_known = false;
};

template <class Part>
std::string clauses_of(Part part)
{
    clause_printer printer;
    for_each_clause(part, printer);
    return printer.text;
}

template <class Part>
void parse_clauses(std::string const& line, Part& into)
{
    std::istringstream in{line};
    for (std::string clause; std::getline(in >> std::ws, clause, ',');) {
        clause_parser parser{clause};
        for_each_clause(into, parser);
        if (!parser.is_known)
            throw std::invalid_argument{"a program has the unknown clause '" + clause + "'"};
    }
}

inline std::string text_of(program const& p)
{
    auto text = clauses_of(p);
    text += text.empty() ? "" : "\n";
    for (auto const& t : p.tasks) {
        text += "task " + std::to_string(&t - p.tasks.data()) + ": " + clauses_of(t) + '\n';
        for (auto const& s : t.steps) text += "    " + clauses_of(s) + '\n';
    }
    return text;
}

inline program parse_program(std::string const& text)
{
    program p;
    std::istringstream in{text};
    for (std::string line; std::getline(in, line);)
        if (line.starts_with("task"))
            parse_clauses(line.substr(line.find(':') + 1), p.tasks.emplace_back());
        else if (line.starts_with(' ') && !p.tasks.empty())
            parse_clauses(line, p.tasks.back().steps.emplace_back());
        else
            parse_clauses(line, p);
    return p;
}

}  // namespace sluice::test::overlap
