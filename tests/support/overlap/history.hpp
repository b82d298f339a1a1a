// A record as text, for the report of a failure.
#pragma once

#include "record.hpp"
#include "text.hpp"

namespace sluice::test::overlap {

inline std::string text_of(outcome_facts const& o)
{
    constexpr std::array kinds{"none", "received", "accepted", "rejected", "released", "modified"};
    auto const kind = static_cast<std::size_t>(o.kind);
    return (o.kind == outcome_kind::declared ? "declared"
            : kind < kinds.size()            ? kinds.at(kind)
                                             : "other")
           + (o.condition.empty() ? "" : ' ' + o.condition) + (o.delivery_failed ? " failed" : "")
           + (o.undeliverable_here ? " undeliverable" : "");
}
inline std::string message_text(std::optional<std::size_t> number)
{
    return number ? "message " + std::to_string(*number) : "a message";
}

inline std::string text_of(call const& c)
{
    step const& made = c;
    auto text = "task " + std::to_string(c.task_number) + ": " + clauses_of(made);
    if (c.link)
        text += " [link " + std::to_string(c.link->number) + ']';
    if (is_send(c.what) || c.delivery)
        text += " [" + message_text(c.delivery ? c.delivery->number : c.message) + ']';
    return c.transaction ? text + " [transaction " + c.transaction->id + ']' : text;
}

class history {
public:
    explicit history(record const& r)
    {
        for (auto const& c : r.calls) {
            add(c.started, text_of(c));
            add(c.cancelled, text_of(c) + " is cancelled");
            if (has_result(c.what) && c.has_report)
                add(c.ended, text_of(c) + " -> " + (c.code ? c.code.message() : "done"));
        }
        for (auto const& d : r.deliveries) {
            auto const has =
                "task " + std::to_string(d.receive->task_number) + " has " + message_text(d.number);
            add(d.got, has);
            for (auto const& retry : d.retries) add(retry.got, has + " again");
        }
        for (auto const& c : r.wire.connections) add(c, name_of("connection", c));
        for (auto const& s : r.wire.sessions) add(s, name_of("session", s));
        for (auto const& l : r.wire.links) add(l);
        for (auto const& t : r.wire.transactions) {
            add(t.declare->answered, "      that is transaction " + t.id);
            if (auto const* const d = t.discharge())
                add(d->whole, "      that is the "
                                  + std::string{t.commit ? "commit of " : "rollback of "} + t.id);
        }
        add(r.checkpoint, "the tasks are done");
    }

    std::string text() const
    {
        std::string all;
        for (auto const& [at, line] : lines_)
            all += "    " + std::to_string(at.time.count()) + " ms: " + line + '\n';
        return all;
    }

private:
    static std::string name_of(std::string const& kind, wire_endpoint const& e)
    {
        return e.use ? kind + ' ' + std::to_string(*e.use) : "internal " + kind;
    }
    void add(moment at, std::string line)
    {
        if (at)
            lines_.emplace(at, std::move(line));
    }
    void add(wire_endpoint const& e, std::string const& name)
    {
        add(e.open_written, "   -> open " + name);
        add(e.open_read, "   <- open " + name);
        add(e.end_written, "   -> end " + name + ' ' + e.own_condition);
        add(e.end_read, "   <- end " + name + ' '
                            + (e.loss == error::connection_lost ? "lost" : e.peer_condition));
    }
    void add(wire_link const& l)
    {
        auto const name =
            l.is_control ? "control link of " + name_of("session", *l.parent) : name_of("link", l);
        auto const forth = (l.receives ? "   <- " : "   -> ") + name + ": ";
        auto const back = (l.receives ? "   -> " : "   <- ") + name + ": ";
        add(l, name);
        for (auto const& c : l.credits)
            if (c.is_grant)
                add(c.at, back + "credit " + std::to_string(c.credit));
        for (auto const at : l.withdrawals) add(at, back + "less credit");
        for (auto const* const d : l.deliveries) {
            auto const it = message_text(d->number);
            if (d->begun != d->whole)
                add(d->begun, forth + "the start of " + it);
            add(d->whole, forth + it + (d->posted_in ? " in " + d->posted_in->id : ""));
            add(d->aborted, forth + it + " is aborted");
            add(d->answered, back + it + ": " + text_of(d->answer)
                                 + (d->answered_in ? " in " + d->answered_in->id : ""));
        }
    }

    std::multimap<moment, std::string> lines_;
};

}  // namespace sluice::test::overlap
