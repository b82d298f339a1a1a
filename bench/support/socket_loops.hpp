// The loops that users write first: one blocking call or one co_await for each message.
#pragma once

#include "socket_sluice.hpp"

#include <sluice/client/send_pipeline.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_awaitable.hpp>

namespace sluice::bench {

/// Accepts one link, or opens one on the broker, and measures `Loop` on it.
template <auto Loop>
void with_receiver(socket_work const& w)
{
    std::promise<client::receiver> attached;
    client::server_handlers handlers;
    handlers.on_link = [&](client::link_request request) {
        auto options = request.receiver_defaults();
        options.credit_window = w.credit;
        attached.set_value(request.accept_receiver(options));
    };
    client::container container{sluice_options(w)};
    client::listener listener;
    client::connection connection;
    if (w.through.empty()) {
        listener = sluice_listen(container, w, handlers);
    } else {
        client::receiver_options options;
        options.credit_window = w.credit;
        connection = sluice_connect(container, w);
        attached.set_value(connection.open_receiver(socket_broker{w.through}.address, options));
    }
    auto const receiver = attached.get_future().get();
    socket_meter meter{w};
    Loop(w, receiver, meter);
    meter.report();
    wait_for_driver();
}

/// Opens one link and measures `Loop` on it.
template <auto Loop>
void with_sender(socket_work const& w)
{
    client::container container{sluice_options(w)};
    auto const connection = sluice_connect(container, w);
    auto const sender =
        connection.open_sender(socket_broker{w.through}.address, sluice_sender_options(w));
    socket_meter meter{w};
    Loop(w, sender, build_plain(w), meter);
    meter.report();
    wait_for_driver();
}

inline void record_send(socket_work const& w, client::outcome const& outcome, std::int64_t began,
                        socket_meter& meter)
{
    if (!w.presettled)
        outcome.or_throw();
    if (w.serial)
        meter.trip(nanoseconds() - began);
}

inline void blocking_receive(socket_work const& w, client::receiver const& from,
                             socket_meter& meter)
{
    do {
        sluice_consume(w, from.receive());
    } while (!meter.count());
}

/// As blocking_receive(), with settle() in place of accept().
inline void settling_receive(socket_work const& w, client::receiver const& from,
                             socket_meter& meter)
{
    do {
        auto const delivery = from.receive();
        sluice_check(w, delivery);
        delivery.settle();
    } while (!meter.count());
}

inline void blocking_send(socket_work const& w, client::sender const& to, message const& m,
                          socket_meter& meter)
{
    do {
        auto const began = w.serial ? nanoseconds() : 0;
        record_send(w, to.send(m, {.settled = w.presettled}), began, meter);
    } while (!meter.count());
}

inline void run_coroutine(std::function<boost::asio::awaitable<void>()> const& body)
{
    boost::asio::io_context io{1};
    boost::asio::co_spawn(io, body(), [](std::exception_ptr const& error) {
        if (error)
            std::rethrow_exception(error);
    });
    io.run();
}

inline void coroutine_receive(socket_work const& w, client::receiver const& from,
                              socket_meter& meter)
{
    run_coroutine([&]() -> boost::asio::awaitable<void> {
        do {
            auto const delivery = co_await from.async_receive(boost::asio::use_awaitable);
            sluice_consume(w, delivery);
        } while (!meter.count());
    });
}

inline void coroutine_send(socket_work const& w, client::sender const& to, message const& m,
                           socket_meter& meter)
{
    client::send_options const options{.settled = w.presettled};
    run_coroutine([&]() -> boost::asio::awaitable<void> {
        do {
            auto const began = w.serial ? nanoseconds() : 0;
            auto const outcome = co_await to.async_send(m, options, boost::asio::use_awaitable);
            record_send(w, outcome, began, meter);
        } while (!meter.count());
    });
}

inline void blocking_push(socket_work const& w, client::sender const& to, message const& m,
                          socket_meter& meter)
{
    client::send_pipeline const pipeline{to, {.send = {.settled = w.presettled}}};
    do {
        pipeline.push(m);
    } while (!meter.count());
    pipeline.flush().or_throw();
}

/// As blocking_push(), but every message refers to the same body.
inline void shared_push(socket_work const& w, client::sender const& to, message const& m,
                        socket_meter& meter)
{
    client::send_pipeline const pipeline{to, {.send = {.settled = w.presettled}}};
    auto const body = std::make_shared<bytes const>(w.size, std::byte{'x'});
    message sections;
    sections.header = m.header;
    do {
        pipeline.push(client::with_shared_data(sections, *body, body));
    } while (!meter.count());
    pipeline.flush().or_throw();
}

inline void coroutine_push(socket_work const& w, client::sender const& to, message const& m,
                           socket_meter& meter)
{
    client::send_pipeline const pipeline{to, {.send = {.settled = w.presettled}}};
    run_coroutine([&]() -> boost::asio::awaitable<void> {
        do {
            co_await pipeline.async_push(m, boost::asio::use_awaitable);
        } while (!meter.count());
    });
    pipeline.flush().or_throw();
}

/// This thread sends to the broker's queue, while a handler on the same session receives from it.
inline void sluice_send_and_receive(socket_work const& w)
{
    socket_meter meter{w};
    std::promise<void> all;
    client::container container{sluice_options(w)};
    auto const connection = sluice_connect(container, w);
    auto const session = connection.begin();
    auto const address = socket_broker{w.through}.address;
    client::receiver_options options;
    options.credit_window = w.credit;
    auto const receiver = session.open_receiver(address, options);
    receiver.on_message([&](client::delivery const& d) {
        sluice_consume(w, d);
        if (meter.count())
            all.set_value();
    });
    client::send_pipeline const pipeline{session.open_sender(address, {.durable = false}),
                                         {.messages_max = w.in_flight}};
    auto const m = build_plain(w);
    for (std::uint64_t i = 0; i < w.count; ++i) pipeline.push(m);
    pipeline.flush().or_throw();
    all.get_future().wait();
    meter.report();
    wait_for_driver();
}

}  // namespace sluice::bench
