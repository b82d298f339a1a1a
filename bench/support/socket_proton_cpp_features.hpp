// Proton C++ in the cases with many connections or links, passing connections and reconnects.
// Each role runs until bench/run ends the process.
#pragma once

#include "loopback.hpp"
#include "socket_proton_cpp.hpp"

#include <proton/reconnect_options.hpp>

#include <deque>

namespace sluice::bench {

using shared_socket_meter = basic_socket_meter<std::atomic<std::uint64_t>>;

/// A listener on `threads` threads.
class proton_cpp_serving final : public proton::messaging_handler {
public:
    explicit proton_cpp_serving(socket_work const& w) : work_{w}, meter_{w} {}

    void run() { proton::container{*this}.run(static_cast<int>(work_.threads)); }

private:
    void on_container_start(proton::container& c) override
    {
        c.receiver_options(
            proton::receiver_options{}.credit_window(static_cast<int>(work_.credit)));
        c.listen("127.0.0.1:0", ports_);
    }
    void on_error(proton::error_condition const&) override {}  // the other side has left
    void on_message(proton::delivery&, proton::message& m) override
    {
        thread_local proton::binary body;
        proton::get(m.body(), body);
        if (body.size() < work_.size)
            throw std::runtime_error{"a message arrived truncated"};
        if (meter_.count())
            meter_.report();
    }

    socket_work const& work_;
    shared_socket_meter meter_;
    proton_cpp_port_teller ports_{work_};
};

/// Sends on one of many connections, whenever it has credit.
class proton_cpp_lane final : public proton::messaging_handler {
public:
    proton_cpp_lane(socket_work const& w, shared_socket_meter& meter,
                    std::atomic<std::uint64_t>& begun)
        : work_{w}, meter_{meter}, begun_{begun}
    {
    }

private:
    void on_sendable(proton::sender& s) override
    {
        while (s.credit() > 0 && begun_++ < work_.count) s.send(message_);
    }
    void on_tracker_accept(proton::tracker&) override
    {
        if (meter_.count())
            meter_.report();
    }

    socket_work const& work_;
    shared_socket_meter& meter_;
    std::atomic<std::uint64_t>& begun_;
    proton::message message_{proton::binary(work_.size, 'x')};
};

inline void proton_cpp_send_on_many(socket_work const& w)
{
    shared_socket_meter meter{w};
    std::atomic<std::uint64_t> begun{0};
    std::deque<proton_cpp_lane> lanes;
    proton::container container;
    while (lanes.size() != w.connections)
        container.open_sender(proton_cpp_url(w),
                              proton_cpp_options(w).handler(lanes.emplace_back(w, meter, begun)));
    container.run(static_cast<int>(w.threads));
}

/// Keeps one message in flight on each link of one session.
class proton_cpp_sending_on_links final : public proton::messaging_handler {
public:
    explicit proton_cpp_sending_on_links(socket_work const& w) : work_{w}, meter_{w} {}

    void run() { proton::container{*this}.run(); }

private:
    void on_container_start(proton::container& c) override
    {
        c.connect(proton_cpp_url(work_), proton_cpp_options(work_));
    }
    void on_connection_open(proton::connection& c) override
    {
        for (unsigned i = 0; i != work_.links; ++i) c.open_sender("bench");
    }
    void on_sender_open(proton::sender& s) override { send(s); }
    void on_tracker_accept(proton::tracker& t) override
    {
        if (meter_.count())
            meter_.report();
        send(t.sender());
    }
    void send(proton::sender on)
    {
        if (sent_++ < work_.count)
            on.send(message_);
    }

    socket_work const& work_;
    socket_meter meter_;
    proton::message message_{proton::binary(work_.size, 'x')};
    std::uint64_t sent_ = 0;
};

/// Sends one message on each link, and cuts the connection when all have their outcome.
class proton_cpp_reconnecting final : public proton::messaging_handler {
public:
    explicit proton_cpp_reconnecting(socket_work const& w) : work_{w}, meter_{w}
    {
        message_.inferred(true);
    }

    void run() { proton::container{*this}.run(); }

private:
    void on_container_start(proton::container& c) override
    {
        c.connect(proton_cpp_url(work_),
                  proton_cpp_options(work_).reconnect(proton::reconnect_options{}));
    }
    void on_connection_open(proton::connection& c) override
    {
        if (!c.reconnected())
            for (unsigned i = 0; i != work_.links; ++i) c.open_sender("bench");
    }
    /// Proton calls this again after each reconnect.
    void on_sender_open(proton::sender& s) override
    {
        if (sent_++ < work_.count)
            s.send(message_);
    }
    void on_tracker_accept(proton::tracker&) override
    {
        if (meter_.count())
            meter_.report();
        else if (++accepted_ % work_.links == 0)
            cut_connections(work_);
    }

    socket_work const& work_;
    socket_meter meter_;
    proton::message message_{proton::binary(work_.size, 'x')};
    std::uint64_t sent_ = 0;
    std::uint64_t accepted_ = 0;
};

}  // namespace sluice::bench
