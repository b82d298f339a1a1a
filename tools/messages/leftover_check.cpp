// One browsed frame, within a deadline.
#include "tools/messages/leftover_check.hpp"

#include <sluice/engine/workarounds.hpp>

#include <boost/asio/use_future.hpp>

#include <chrono>
#include <future>
#include <stdexcept>
#include <utility>

namespace sluice::tools {

bool has_leftovers_on_broker_j(client::remote_open const& broker, peer_options const& peer,
                               std::string const& address, source_selection selection,
                               interrupt const& stop)
try {
    using boost::asio::use_future;
    using std::chrono::steady_clock;
    if (engine::identify_peer(broker.product, broker.version) != engine::known_peer::broker_j)
        return false;
    auto const deadline = steady_clock::now() + std::chrono::seconds{5};
    auto const is_done = [&](auto const& call) {
        if (stop.requested() || steady_clock::now() > deadline)
            throw std::runtime_error{"given up"};
        return call.wait_for(std::chrono::milliseconds{20}) == std::future_status::ready;
    };
    auto const result_of = [&](auto call) {
        while (!is_done(call)) {}
        return call.get();
    };

    client::container own{{.log_threshold = client::log_level::off}};
    auto const on = result_of(own.async_connect(peer.endpoint(), peer.connection(), use_future));
    selection.browse = true;
    client::receiver_options link;
    link.credit_window = 0;
    link.source.capabilities = peer.capabilities;
    auto const session = result_of(on.async_begin(use_future));
    auto const browser = result_of(session.async_open_receiver(
        address, selection.apply(std::move(link), on, address), use_future));

    browser.add_credit(1);
    auto const drained = browser.async_drain(use_future);
    auto const has_found = [&] { return on.counters().sessions.transfers_received != 0; };
    while (!has_found() && !is_done(drained)) {}
    return has_found() || browser.try_receive();
} catch (std::exception const&) {
    return false;
}

}  // namespace sluice::tools
