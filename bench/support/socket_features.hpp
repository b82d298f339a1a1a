// Sluice's side of the cases with passing connections, reconnects and transactions.
#pragma once

#include "socket_sluice.hpp"

namespace sluice::bench {

/// For completion handlers, whose exceptions the container would only log.
inline void exit_on(client::error_code code)
{
    if (!code)
        return;
    std::fprintf(stderr, "%s\n", code.message().c_str());
    std::_Exit(1);
}

/// A listener that keeps each link only until its peer leaves.
inline void sluice_serve(socket_work const& w)
{
    basic_socket_meter<std::atomic<std::uint64_t>> meter{w};
    std::promise<void> all;
    client::server_handlers handlers;
    handlers.on_link = [&](client::link_request const& request) {
        auto const receiver = request.accept_receiver();
        receiver.on_message([&, receiver](client::delivery const& d) {
            sluice_consume(w, d);
            if (meter.count())
                all.set_value();
        });
    };
    auto options = sluice_options(w);
    options.log_threshold = client::log_level::error;
    client::container container{options};
    auto const listener = sluice_listen(container, w, handlers);
    all.get_future().wait();
    meter.report();
    wait_for_driver();
}

/// Sends one message on each link, and cuts the connection when all have their outcome.
inline void sluice_reconnect(socket_work const& w)
{
    socket_meter meter{w};
    auto const m = build_plain(w);
    client::container container{{.log_threshold = client::log_level::error}};
    client::connection_options options;
    // Proton reconnects at once. Sluice would back off, because each connection lasts so briefly.
    options.reconnect.emplace().max_delay = {};
    options.reconnect->initial_delay = {};
    auto const session = container.connect("amqp://127.0.0.1:" + w.port, options).begin();
    std::vector<client::sender> links;
    links.reserve(w.links);
    while (links.size() != w.links)
        links.push_back(session.open_sender("bench", sluice_sender_options(w)));
    for (auto left = w.count; left != 0;) {
        auto const round = std::min<std::uint64_t>(left, links.size());
        auto pending = round;
        std::promise<void> answered;
        cut_connections(w);
        for (std::size_t i = 0; i != round; ++i)
            links[i].async_send(m, [&](client::error_code code, client::outcome const&) {
                exit_on(code);
                meter.count();
                if (--pending == 0)
                    answered.set_value();
            });
        answered.get_future().wait();
        left -= round;
    }
    meter.report();
    wait_for_driver();
}

/// Commits `per_commit` sends at a time. The next transaction is declared during this one.
class sluice_transacting {
public:
    sluice_transacting(socket_work const& w, client::session session)
        : work_{w},
          meter_{w},
          session_{std::move(session)},
          sender_{session_.open_sender(socket_broker{w.through}.address, sluice_sender_options(w))},
          next_{session_.begin_transaction()}
    {
    }

    void run()
    {
        boost::asio::post(sender_.get_executor(), [this] { transact(); });
        all_.get_future().wait();
        meter_.report();
        wait_for_driver();
    }

private:
    void transact()
    {
        auto const current = std::exchange(next_, {});
        auto const sends = std::min<std::uint64_t>(work_.per_commit, work_.count - sent_);
        sent_ += sends;
        awaited_ = 2;
        auto const posting = current.posting();
        for (std::uint64_t n = 0; n != sends; ++n)
            sender_.async_send(
                message_, posting,
                [](client::error_code code, client::outcome const&) { exit_on(code); });
        session_.async_begin_transaction([this](client::error_code code, client::transaction next) {
            next_ = std::move(next);
            on_answer(code);
        });
        current.async_commit([this, sends](client::error_code code) {
            for (std::uint64_t n = 0; n != sends; ++n) meter_.count();
            on_answer(code);
        });
    }
    void on_answer(client::error_code code)
    {
        exit_on(code);
        if (--awaited_ != 0)
            return;
        if (sent_ == work_.count)
            all_.set_value();
        else
            transact();
    }

    socket_work const& work_;
    socket_meter meter_;
    message message_ = build_plain(work_);
    client::session session_;
    client::sender sender_;
    client::transaction next_;
    std::uint64_t sent_ = 0;
    unsigned awaited_ = 0;
    std::promise<void> all_;
};

inline void sluice_transact(socket_work const& w)
{
    client::container container;
    sluice_transacting{w, sluice_connect(container, w).begin()}.run();
}

}  // namespace sluice::bench
