// Options that change how the engine works, but not what its user may rely on.
#pragma once

#include "transcript.hpp"

#include <sluice/codec/writer.hpp>
#include <sluice/engine/options.hpp>
#include <sluice/engine/workarounds.hpp>

#include <initializer_list>
#include <random>

namespace sluice::prop {

/// Draws such options from a seed, and shows those that it changes in the transcript. Seed 0
/// changes nothing. Every family takes its options from here, and then resets those that it cannot
/// have.
class tuning {
public:
    explicit tuning(unsigned seed) : on_{seed != 0}, bits_{seed * 2654435761U}
    {
        using engine::known_peer;
        choose(product_, {{},
                          {},
                          {},
                          {},
                          {"sluice", "1", known_peer::sluice},
                          {"Apache Qpid Broker-J Core", "10.1.0", known_peer::broker_j},
                          {"apache-activemq-artemis", "2.40.0", known_peer::artemis},
                          {"ActiveMQ", "6.1.0", known_peer::activemq_classic},
                          {"RabbitMQ", "3.10.8", known_peer::rabbitmq3},
                          {"RabbitMQ", "4.2.0", known_peer::rabbitmq4}});
    }

    /// The values of link_options::max_message_size. Only the second is below some parcel's size.
    std::uint64_t ample_message_size = 8000;
    std::uint64_t tight_message_size = 8000;

    /// What both ends claim to be in their open.
    engine::known_peer peer() const { return product_.is; }

    /// The properties of an open that claims so.
    bytes properties() const
    {
        if (!product_.name.empty())
            transcript::detail("product='", product_.name, ' ', product_.version, '\'');
        bytes written;
        map_writer{written}
            .add(symbol{"product"}, product_.name)
            .add(symbol{"version"}, product_.version)
            .finish();
        return written;
    }

    engine::connection_options operator()(engine::connection_options o)
    {
        draw("events_max", o.events_max, {1, 3, 1024});
        draw("spare_bytes_max", o.spare_bytes_max, {0, 16u << 20});
        draw("applies_workarounds", o.applies_workarounds, {true, true, true, false});
        if (on_)
            o.properties = properties();
        return o;
    }
    engine::session_options operator()(engine::session_options o)
    {
        draw("incoming_window", o.incoming_window, {o.incoming_window, o.incoming_window, 20});
        draw("outgoing_window", o.outgoing_window, {100'000, 0xffff'ffff});
        choose(o.policy, {engine::flow_policy::strict, engine::flow_policy::tolerant});
        transcript::detail(o.policy == engine::flow_policy::strict ? "strict" : "tolerant");
        draw("stream_window_bytes", o.stream_window_bytes, {0, 1, 300, 2000});
        draw("line_window_bytes", o.line_window_bytes, {0, 0, 1, 2000});
        return o;
    }
    engine::link_options operator()(engine::link_options o, role as)
    {
        draw("max_message_size", o.max_message_size, {0, ample_message_size, tight_message_size});
        if (as == role::sender) {
            draw("manual_drain", o.manual_drain, {false, true});
            draw("aborts_by_detach", o.aborts_by_detach, {false, false, false, true});
            draw("separates_presettled", o.separates_presettled, {false, true});
            draw("keeps_turn", o.keeps_turn, {false, true});
            return o;
        }
        draw("repeats_drain", o.repeats_drain, {false, true});
        draw("reports_sender_state", o.reports_sender_state, {false, true});
        draw("reports_echoes", o.reports_echoes, {false, true});
        draw("streams_in_parts", o.streams_in_parts, {false, true});
        draw("drain_needs_window", o.drain_needs_window, {false, false, true});
        return o;
    }

private:
    struct product {
        std::string_view name{};
        std::string_view version{};
        engine::known_peer is{};
    };

    template <class T>
    void choose(T& option, std::initializer_list<std::type_identity_t<T>> values)
    {
        if (on_)
            option = values.begin()[bits_() / 16 % values.size()];
    }
    template <class T>
    void draw(char const* name, T& option, std::initializer_list<std::type_identity_t<T>> values)
    {
        auto const before = option;
        choose(option, values);
        if (option != before)
            transcript::detail(name, '=', option);
    }

    bool on_;
    std::minstd_rand bits_;
    product product_;
};

}  // namespace sluice::prop
