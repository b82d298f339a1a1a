// What the tasks of a program share while it runs: the peer, the clock and the record.
#pragma once

#include "record.hpp"

#include <sluice/client/client.hpp>

#include <boost/asio/io_context.hpp>

namespace sluice::test::overlap {

struct peer_settings {
    peer_traits traits{};
    std::string url{};
    client::connection_options connection{};
    std::string prefix{};     ///< of addresses that no other program uses
    std::string exchange{};   ///< precedes the name of the topic
    std::size_t long_body{};  ///< takes more than one frame
    std::size_t huge_body{};  ///< exceeds the peer's limit
    std::string forbidden{};  ///< an address that the peer refuses
};

/// A simulated or real broker, and the line to it. The tasks use connections 0 and 1.
class peer {
public:
    /// Lets a little time pass.
    virtual void tick() = 0;
    virtual void stall(unsigned connection, milliseconds duration) = 0;

    /// Just before that connection is made.
    virtual void prepare(unsigned connection, client::connection_options& options) = 0;

    // The others are for a simulated peer.
    /// Before a call with a `reply`, and for a step that needs a simulated peer.
    virtual void arrange(call const&, unsigned /*connection*/, milliseconds /*duration*/) {}
    virtual std::size_t open_transactions() const { return 0; }
    /// The time since it last answered a drain of that receiver with an empty source.
    virtual std::optional<milliseconds> time_since_empty(link_use const&) const { return {}; }
    virtual bool has_subscription(link_use const&) const { return false; }

protected:
    ~peer() = default;
};

inline constexpr char use_key[] = "test:use";
inline constexpr char subject_prefix[] = "no.";

inline outcome_facts facts_of(client::outcome const& o)
{
    return {o.kind(), o.error().condition, o.delivery_failed(), o.undeliverable_here()};
}

class stage {
public:
    stage(peer& with, peer_settings given) : other_end{with}, settings{std::move(given)}
    {
        log.peer = settings.traits;
        log.jobs = settings.prefix + ".jobs";
        log.output = settings.prefix + ".output";
        log.topic = settings.exchange + settings.prefix + ".news";
    }

    milliseconds now() const
    {
        return std::chrono::duration_cast<milliseconds>(std::chrono::steady_clock::now() - start_);
    }
    moment mark() { return {++marks_, now()}; }
    milliseconds stalled_until() const
    {
        return log.stalls.empty() ? milliseconds{0} : log.stalls.back().second;
    }
    void note_stall(milliseconds duration)
    {
        auto const from = std::max(now(), stalled_until());
        if (auto const to = now() + duration; to > from)
            log.stalls.emplace_back(from, to);
    }
    /// Tells the wire which session or link of the record it is.
    encoded_map properties_of(endpoint_use const& use) const
    {
        if (!log.peer.is_simulated)
            return {};
        value_map properties;
        properties.add(symbol{use_key}, std::uint64_t{use.number});
        return encoded(properties);
    }

    void add_capabilities(auto& options) const
    {
        if (!log.plan.has_rare_options)
            return;
        options.offered_capabilities.emplace_back("a");
        options.desired_capabilities.emplace_back("b");
    }

    /// @returns its number
    std::size_t add_message(std::string const& address, call const* send = nullptr)
    {
        log.messages.push_back({.address = address, .started = mark(), .send = send});
        return log.messages.size() - 1;
    }
    std::string body_of(std::size_t number) const
    {
        static auto const pattern = [] {
            std::string text;
            for (unsigned i = 0; text.size() < 100'000; ++i) text += ' ' + std::to_string(i);
            return text;
        }();
        auto const* const send = log.messages.at(number).send;
        auto size = log.plan.has_long_messages ? number % 3 * settings.long_body : 0;
        if (send && send->how == form::oversized)
            size = settings.huge_body;
        return std::to_string(number) + '.' + pattern.substr(number, size);
    }
    message message_of(std::size_t number) const
    {
        auto const body = body_of(number);
        message m{std::as_bytes(std::span{body})};
        m.properties.to = log.messages.at(number).address;
        m.properties.subject = subject_prefix + std::to_string(number) + ';';
        return m;
    }
    /// @returns its number
    std::optional<std::size_t> check_message(bytes_view encoding)
    {
        if (message_view m; !decode(encoding, m) && m.body_sections == 1) {
            std::string const body{reinterpret_cast<char const*>(m.data().data()), m.data().size()};
            auto const number = std::strtoul(body.c_str(), nullptr, 10);
            if (number < log.messages.size() && body == body_of(number))
                return number;
        }
        log.faults += "integrity: a message is not what was sent\n";
        return std::nullopt;
    }

    peer& other_end;
    peer_settings const settings;
    record log;
    boost::asio::io_context handlers;  ///< of the tasks' calls
    client::sender publisher;
    unsigned ticks = 0;

private:
    std::chrono::steady_clock::time_point const start_ = std::chrono::steady_clock::now();
    unsigned marks_ = 0;
};

}  // namespace sluice::test::overlap
