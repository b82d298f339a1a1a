// What the tasks' connections have written and read, as seen at the client's end of a simulated
// line. With a real peer, there are no such facts.
#pragma once

#include <sluice/codec/codec.hpp>
#include <sluice/engine/outcome_kind.hpp>
#include <sluice/error.hpp>

#include <algorithm>
#include <chrono>
#include <compare>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace sluice::test::overlap {

using engine::outcome_kind;
using std::chrono::milliseconds;

/// The default is "never", which follows all others.
struct moment {
    unsigned order = ~0U;
    milliseconds time{1'000'000'000};

    explicit operator bool() const { return order != ~0U; }
    friend auto operator<=>(moment a, moment b) { return a.order <=> b.order; }
    friend bool operator==(moment a, moment b) { return a.order == b.order; }
};

struct outcome_facts {
    outcome_kind kind = outcome_kind::none;
    std::string condition{};
    bool delivery_failed = false;
    bool undeliverable_here = false;

    bool operator==(outcome_facts const&) const = default;
};

/// A connection, session or link. A reconnect makes new ones for the same `use`.
struct wire_endpoint {
    wire_endpoint const* parent = nullptr;
    std::optional<std::size_t> use{};  ///< its number in the record, if a task has opened it
    moment open_written{};
    moment open_read{};
    moment end_written{};
    moment end_read{};  ///< or the end of the transport
    std::string own_condition{};
    std::string peer_condition{};
    std::optional<error> loss{};  ///< how `end_read` came unasked
    /// The client's open, begin or attach, without names, handles, counts and unsettled deliveries.
    bytes announced{};

    moment over() const { return parent ? std::min(end_read, parent->over()) : end_read; }
    moment left() const { return parent ? std::min(end_written, parent->left()) : end_written; }
    /// This one or a parent, if its loss has ended this one.
    wire_endpoint const* lost() const
    {
        if (parent && parent->over() < end_read)
            return parent->lost();
        return loss ? this : nullptr;
    }
    bool is_open_throughout(moment from, moment to) const
    {
        return open_read < from && std::min(over(), left()) > to;
    }
};

struct wire_link;
struct wire_transaction;

struct wire_delivery {
    wire_link const* on = nullptr;
    std::string tag{};
    std::optional<std::size_t> number{};  ///< of its message
    bool is_presettled = false;
    bool is_durable = false;
    std::uint32_t message_format = 0;
    std::size_t digest = 0;  ///< of a whole message that the client has written
    wire_transaction const* posted_in = nullptr;
    moment begun{};
    moment whole{};
    moment aborted{};
    moment answered{};
    moment settled{};            ///< by its sender
    bool awaits_sender = false;  ///< its answer has not settled it
    outcome_facts answer{};
    wire_transaction const* answered_in = nullptr;
};

struct wire_link : wire_endpoint {
    struct credit_change {
        moment at;
        int credit;
        bool is_grant;  ///< a flow of the receiver has raised it
    };

    int credit_at(moment at) const
    {
        auto const later = std::ranges::upper_bound(credits, at, {}, &credit_change::at);
        return later == credits.begin() ? 0 : std::prev(later)->credit;
    }
    /// The least and the most.
    std::pair<int, int> credit_between(milliseconds from, moment to) const
    {
        std::pair range{0, 0};
        for (auto const& c : credits)
            if (c.at.time < from)
                range = {c.credit, c.credit};
            else if (c.at < to)
                range = {std::min(range.first, c.credit), std::max(range.second, c.credit)};
        return range;
    }

    std::string name{};
    bool receives = false;
    bool is_control = false;
    bool is_closed = false;  ///< by the client's detach
    std::vector<credit_change> credits{};
    std::vector<moment> withdrawals{};  ///< flows that lower the credit
    std::vector<moment> returns{};      ///< flows in which the sender gives credit back
    std::vector<wire_delivery*> deliveries{};
};

struct wire_transaction {
    std::string id{};
    wire_delivery const* declare = nullptr;
    wire_delivery const* commit = nullptr;
    wire_delivery const* rollback = nullptr;

    wire_delivery const* discharge() const { return commit ? commit : rollback; }
};

struct wire_facts {
    std::deque<wire_endpoint> connections;
    std::deque<wire_endpoint> sessions;
    std::deque<wire_link> links;
    std::deque<wire_delivery> deliveries;
    std::deque<wire_transaction> transactions;
    std::map<std::string, wire_delivery const*> received;  ///< by tag
    moment last_frame{0, milliseconds{0}};
    std::string faults;
};

}  // namespace sluice::test::overlap
