// Options that change how the engine works, but not what its user may rely on.
#pragma once

#include <sluice/codec/writer.hpp>
#include <sluice/engine/options.hpp>
#include <sluice/engine/workarounds.hpp>

#include <initializer_list>
#include <random>

namespace sluice::prop {

/// Draws such options from a seed. Seed 0 changes nothing.
class tuning {
public:
    explicit tuning(unsigned seed) : on_{seed != 0}, bits_{seed}
    {
        using engine::known_peer;
        draw(product_, {{},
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

    engine::connection_options operator()(engine::connection_options o)
    {
        draw(o.events_max, {1, 3, 1024});
        draw(o.spare_bytes_max, {0, 16u << 20});
        draw(o.applies_workarounds, {true, true, true, false});
        if (on_) {
            bytes properties;
            map_writer{properties}
                .add(symbol{"product"}, product_.name)
                .add(symbol{"version"}, product_.version)
                .finish();
            o.properties = std::move(properties);
        }
        return o;
    }
    engine::session_options operator()(engine::session_options o)
    {
        draw(o.incoming_window, {o.incoming_window, o.incoming_window, 20});
        draw(o.outgoing_window, {100'000, 0xffff'ffff});
        draw(o.policy, {engine::flow_policy::strict, engine::flow_policy::tolerant});
        draw(o.stream_window_bytes, {0, 1, 300, 2000});
        draw(o.line_window_bytes, {0, 0, 1, 2000});
        return o;
    }
    engine::link_options operator()(engine::link_options o)
    {
        draw(o.max_message_size, {0, ample_message_size, tight_message_size});
        draw(o.manual_drain, {false, true});
        draw(o.aborts_by_detach, {false, false, true});
        draw(o.repeats_drain, {false, true});
        draw(o.reports_sender_state, {false, true});
        draw(o.separates_presettled, {false, true});
        draw(o.streams_in_parts, {false, o.streamed});
        draw(o.keeps_turn, {false, true});
        draw(o.drain_needs_window, {false, false, true});
        o.reports_echoes = o.reports_sender_state;
        return o;
    }

private:
    struct product {
        std::string_view name{};
        std::string_view version{};
        engine::known_peer is{};
    };

    template <class T>
    void draw(T& option, std::initializer_list<std::type_identity_t<T>> values)
    {
        if (on_)
            option = values.begin()[bits_() % values.size()];
    }

    bool on_;
    std::mt19937 bits_;
    product product_;
};

}  // namespace sluice::prop
