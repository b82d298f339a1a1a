// Recognises the brokers for which the engine has workarounds, by the properties of their open.
#include "detail/workaround_switches.hpp"

#include <sluice/codec/reader.hpp>
#include <sluice/engine/workarounds.hpp>

namespace sluice::engine {
namespace {

workarounds needed_by_peer_of(connection const& c)
{
    map_reader const properties{c.remote_open().properties};
    return workarounds_for(identify_peer(as_text(properties.find("product")).value_or(""),
                                         as_text(properties.find("version")).value_or("")));
}

}  // namespace

known_peer identify_peer(std::string_view product, std::string_view version) noexcept
{
    if (product == "RabbitMQ")  // seen with 3.10 and 4.2
        return version.starts_with("3.") ? known_peer::rabbitmq3 : known_peer::rabbitmq4;
    // Seen with 10.1, which is "Apache Qpid Broker-J Core". Older versions are "qpid".
    if (product == "qpid" || product.starts_with("Apache Qpid Broker-J"))
        return known_peer::broker_j;
    if (product == "ActiveMQ")  // seen with 6.1 and 6.3
        return known_peer::activemq_classic;
    if (product.ends_with("-artemis"))  // seen with 2.40 and 2.57
        return known_peer::artemis;
    return product == "sluice" ? known_peer::sluice : known_peer::unknown;
}

// tests/mutants/switches.py parses this table for the manual.
workarounds workarounds_for(known_peer peer) noexcept
{
    switch (peer) {
    case known_peer::broker_j:
        return {.separates_presettled = true,
                .separates_session_flows = true,
                .drain_needs_window = true};
    case known_peer::artemis:
        return {.aborts_by_detach = true,
                .repeats_drain = true,
                .expects_overruns = true,
                .ignores_late_flows = true};
    case known_peer::activemq_classic:
        return {.aborts_by_detach = true,
                .repeats_drain = true,
                .expects_overruns = true,
                .ignores_late_flows = true,
                .awaits_drain_answer = true};
    case known_peer::rabbitmq3:
        return {.aborts_by_detach = true, .expects_overruns = true, .keeps_turn = true};
    case known_peer::rabbitmq4: return {.aborts_by_detach = true};
    case known_peer::sluice:
    case known_peer::unknown: break;
    }
    return {};
}

std::error_code apply_workarounds(connection& c)
{
    if (!c.has_remote_open())
        return make_error_code(error::invalid_state);
    detail::workaround_switches::enable(c);
    return {};
}

void detail::workaround_switches::enable(connection& c)
{
    c.workarounds_ = needed_by_peer_of(c);
    if (c.workarounds_.ignores_late_flows)
        c.ignore_late_flows();
    c.for_each_session([](session& s) { s.for_each_link(&workaround_switches::apply); });
}

void detail::workaround_switches::apply(link& l)
{
    auto const& needed = l.session().connection().workarounds_;
    if (l.role() == role::sender) {
        l.options_.separates_presettled |= needed.separates_presettled;
        l.options_.aborts_by_detach |= needed.aborts_by_detach;
        l.options_.keeps_turn |= needed.keeps_turn;
        return;
    }
    l.options_.repeats_drain |= needed.repeats_drain;
    l.options_.drain_needs_window |= needed.drain_needs_window;
    if (needed.expects_overruns)
        static_cast<receiver&>(l).expect_overruns();
    if (needed.separates_session_flows)
        l.session().separate_session_flows();
}

}  // namespace sluice::engine
