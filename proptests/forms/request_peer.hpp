// A listener as the peer of a requester or responder, so that a program decides every answer.
#pragma once

#include "forms/world.hpp"

#include <sluice/client/listener.hpp>

#include <algorithm>
#include <deque>

namespace sluice::prop::forms {

/// Returns when everything has happened that waits for no long timer.
inline void come_to_rest()
{
    for (stopwatch const waiting; waiting.idle() < slack;) sleep(slack);
}

/// A value section that ends inside its string.
inline client::encoded_message malformed_message()
{
    auto cut = encoded(message{"malformed"});
    cut.pop_back();
    return client::encoded_message{std::move(cut)};
}

class request_peer {
public:
    static constexpr std::size_t message_size_max = 100'000;

    /// @param identity the properties of its open frame
    explicit request_peer(value_map const& identity = {}, bool reconnects = false)
    {
        client::listener_options options;
        options.connection.idle_timeout = 0s;
        options.connection.audit = client::audit_mode::off;
        options.connection.properties = encoded(value{identity});
        listener_ = server_.listen("127.0.0.1", 0, options,
                                   {.on_link = [this](client::link_request const& asked) {
                                       on_link ? on_link(asked) : accept(asked);
                                   }});
        auto settings = drawn_connection("client", reconnects);
        if (reconnects)
            settings.reconnect->keep_links = 0s;
        connection_ = client_.connect("amqp://" + listener_.address(), settings);
    }

    /// Of the client under test.
    client::connection const& connection() const { return connection_; }

    /// Grants no credit.
    void accept(client::link_request const& asked)
    {
        if (asked.peer_sends()) {
            auto options = asked.receiver_defaults();
            options.credit_window = 0;
            options.max_message_size = message_size_max;
            receivers.push_back(asked.accept_receiver(options));
        } else {
            auto options = asked.sender_defaults();
            options.timeout = client::no_timeout;
            options.require_accepted = false;
            if (options.source.dynamic)
                options.source.address = "temporary";
            senders.push_back(asked.accept_sender(options));
        }
    }

    bool all_links_have_ended() const
    {
        auto const has_ended = [](auto const& link) { return link.error() != nullptr; };
        return std::ranges::all_of(senders, has_ended) && std::ranges::all_of(receivers, has_ended);
    }

    std::function<void(client::link_request const&)> on_link;
    std::deque<client::sender> senders;
    std::deque<client::receiver> receivers;

private:
    client::container server_{client::container_options{
        .log = [](client::log_level, std::string_view line) { note("peer logs: ", line); }}};
    client::container client_{drawn_container("client")};
    client::listener listener_;
    client::connection connection_;
};

}  // namespace sluice::prop::forms
