// What the tasks of a generated program share: the peer, the clock, sessions and the findings.
#pragma once

#include "overlap_ledger.hpp"

#include <sluice/client/client.hpp>
#include <sluice/client/source_filters.hpp>

#include <boost/asio/io_context.hpp>

#include <chrono>

namespace sluice::test::overlap {

using std::chrono::milliseconds;

struct peer_settings {
    std::string url{};
    client::connection_options connection{};
    std::string prefix{};    ///< of addresses that no other program uses
    std::string exchange{};  ///< precedes the name of the topic
    milliseconds tick{};     ///< about how long peer::tick() takes
    milliseconds slow{};     ///< a call that takes longer, beside stalls, has waited for a timer
    milliseconds timeout{};  ///< of calls that do not give up
    bool refuses_reopened_subscriptions = false;       ///< see docs/guides/artemis.md
    bool deletes_subscriptions_during_attach = false;  ///< see docs/guides/broker-j.md
    bool needs_subscribers_at_commit = false;          ///< see docs/guides/transactions.md
    bool keeps_locks_if_end_is_given_up = false;       ///< the same
};

/// A simulated or real broker, and the line to it. Connections are numbered as they connect.
class peer {
public:
    /// Lets a little time pass.
    virtual void tick() = 0;
    virtual void stall(unsigned connection, milliseconds duration) = 0;
    virtual void close_control_link(unsigned /*connection*/) {}
    virtual void expire_transactions(unsigned /*connection*/) {}
    /// 0 if that is not known.
    virtual std::size_t open_transactions() const { return 0; }

protected:
    ~peer() = default;
};

struct connection_use {
    client::connection handle{};
    bool is_closed = false;
    bool has_given_up_end = false;
    bool is_disturbed = false;  ///< the peer has ended transactions
};

struct session_use {
    connection_use* on = nullptr;
    client::session handle{};
    bool is_ended = false;

    bool is_gone() const { return is_ended || on->is_closed; }
};

struct stage {
    static constexpr milliseconds hasty_timeout{200};

    stage(peer& with, peer_settings given) : other_end{with}, settings{std::move(given)} {}

    milliseconds now() const
    {
        return std::chrono::duration_cast<milliseconds>(std::chrono::steady_clock::now() - start);
    }
    void note(std::string const& event)
    {
        history += "    " + std::to_string(now().count()) + " ms: " + event + '\n';
    }
    message message_for(std::string const& address, std::size_t number) const
    {
        message m{std::to_string(number)};
        m.properties.to = address;
        return m;
    }
    message_claim& on_received(client::delivery const& d)
    {
        auto& claim = messages.at(std::stoul(d.message().body_text().value()));
        claim.was_seen = true;
        return claim;
    }

    peer& other_end;
    peer_settings const settings;
    std::string const jobs = settings.prefix + ".jobs";
    std::string const output = settings.prefix + ".output";
    std::string const topic = settings.exchange + settings.prefix + ".news";
    std::chrono::steady_clock::time_point const start = std::chrono::steady_clock::now();
    boost::asio::io_context handlers;  // of the tasks' calls
    client::sender publisher;
    ledger messages;
    bool is_hasty = false;
    unsigned ticks = 0;
    milliseconds stalled{0};  ///< in total, so far
    milliseconds stalled_until{0};
    std::string faults;
    std::string history;
};

}  // namespace sluice::test::overlap
