// consume() with its default options. A consumer attaches its own link, so the sender listens.
#pragma once

#include "socket_sluice.hpp"

#include <future>
#include <vector>

namespace sluice::bench {

inline void consumer_receive(socket_work const& w)
{
    socket_meter meter{w};
    std::promise<void> all;
    client::container container{sluice_options(w)};
    auto const connection = sluice_connect(container, w);
    auto const address = socket_broker{w.through}.address;
    auto const consumer = connection.consume(address, [&](client::delivery const& d) {
        sluice_check(w, d);
        run_job(w);
        if (meter.count())
            all.set_value();
    });
    all.get_future().wait();
    meter.report();
    wait_for_driver();
}

inline void consumer_send(socket_work const& w)
{
    std::promise<client::sender> attached;
    client::server_handlers handlers;
    handlers.on_link = [&](client::link_request const& request) {
        attached.set_value(request.accept_sender());
    };
    client::container container{sluice_options(w)};
    auto const listener = sluice_listen(container, w, handlers);
    std::vector<sluice_lane> lanes(1);
    lanes[0].links.push_back(attached.get_future().get());
    sluice_sending<std::uint64_t>{w, lanes}.run();
    wait_for_driver();
}

}  // namespace sluice::bench
