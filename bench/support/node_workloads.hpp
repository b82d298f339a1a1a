// Selector and topic workloads for the broker at socket_work::through, using the public client.
#pragma once

#include "socket_sluice.hpp"

#include <sluice/client/source_filters.hpp>

namespace sluice::bench {

inline double seconds_since(std::int64_t began)
{
    return static_cast<double>(nanoseconds() - began) * 1e-9;
}

/// Sends `message_at(0)` to `message_at(count - 1)`, and throws unless all are accepted.
inline void send_all(client::sender const& to, std::uint64_t count,
                     std::function<message const&(std::uint64_t)> const& message_at)
{
    constexpr std::uint64_t batch = 5'000;
    struct progress {
        std::atomic<std::uint64_t> pending{0};
        std::atomic<bool> accepted{true};
        std::promise<void> done;
    };
    for (std::uint64_t next = 0; next < count;) {
        auto const end = std::min(count, next + batch);
        auto const state = std::make_shared<progress>();
        state->pending = end - next;
        for (; next < end; ++next)
            to.async_send(message_at(next),
                          [state](client::error_code ec, client::outcome const& o) {
                              if (ec || !o.accepted())
                                  state->accepted = false;
                              if (--state->pending == 0)
                                  state->done.set_value();
                          });
        state->done.get_future().wait();
        if (!state->accepted)
            throw std::runtime_error{"the broker did not accept a message"};
    }
}

/// Queues `count` messages, of which one in 100 matches a selector. Times a consumer that takes the
/// matches, then single matching messages that arrive behind the rest.
inline void node_select(socket_work const& w)
{
    constexpr std::uint64_t one_in = 100;
    constexpr int arrivals = 1'000;
    message red{bytes(w.size, std::byte{'x'})};
    auto green = red;
    red.application_properties["colour"] = "red";
    green.application_properties["colour"] = "green";

    client::container container;
    auto const connection = sluice_connect(container, w);
    auto const sender = connection.open_sender("backlog", {.durable = false});
    send_all(sender, w.count, [&](std::uint64_t i) -> message const& {
        return i % one_in == one_in - 1 ? green : red;
    });

    client::receiver_options options;
    options.source.filter = client::source_filters{.selector = "colour = 'green'"}.encoded();
    auto began = nanoseconds();
    auto const receiver = connection.open_receiver("backlog", options);
    auto const take_match = [&] {
        auto const delivery = receiver.receive();
        if (delivery.message().application_properties != green.application_properties)
            throw std::runtime_error{"the broker delivered a message that does not match"};
        delivery.accept();
    };
    for (std::uint64_t i = 0; i < w.count / one_in; ++i) take_match();
    auto const scan = seconds_since(began);

    began = nanoseconds();
    for (int i = 0; i < arrivals; ++i) {
        sender.send(green, {.settled = true});
        take_match();
    }
    print_figures({{"scan_ms", scan * 1e3},
                   {"scan_ns", scan * 1e9 / static_cast<double>(w.count)},
                   {"arrival_us", seconds_since(began) * 1e6 / arrivals}});
}

/// Publishes `count` messages to `links` subscribers that have no credit, pauses while bench/run
/// reads the broker's memory, and then checks that every subscriber gets every message.
inline void node_fan_out(socket_work const& w)
{
    client::container container;
    auto const connection = sluice_connect(container, w);
    auto options = client::subscribe({});
    options.credit_window = 0;
    std::vector<client::receiver> subscribers(w.links);
    for (auto& subscriber : subscribers) subscriber = connection.open_receiver("news", options);

    client::sender_options topic;
    topic.durable = false;
    topic.target.capabilities = {"topic"};
    message const m{bytes(w.size, std::byte{'x'})};
    auto const sender = connection.open_sender("news", topic);
    for (std::uint64_t i = 0; i < w.count; ++i) sender.send(m).or_throw();
    print_figures({{"published_bytes", static_cast<double>(w.count * w.size)}});
    wait_for_driver();

    for (auto const& subscriber : subscribers) {
        subscriber.add_credit(static_cast<std::uint32_t>(w.count));
        for (std::uint64_t i = 0; i < w.count; ++i)
            sluice_consume(w, subscriber.receive(std::chrono::seconds{5}));
    }
    print_figures({{"delivered", static_cast<double>(w.count * w.links)}});
}

}  // namespace sluice::bench
