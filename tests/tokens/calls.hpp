// One asynchronous call of each component. The dispatcher and the node have none.
#pragma once

#include "rabbitmq/fake_broker.hpp"

#include <sluice/azure/azure.hpp>
#include <sluice/channel/channel.hpp>
#include <sluice/client/client.hpp>
#include <sluice/node/node.hpp>
#include <sluice/rabbitmq/management.hpp>
#include <sluice/redis/connection.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <cstdint>
#include <string>
#include <system_error>
#include <utility>

namespace sluice::test::tokens {

enum class peer : bool { answers, is_silent };

struct component {
    /// The result of a call whose peer answers.
    std::error_code answer;
    node::node node;
    std::uint16_t port = node.listen("127.0.0.1", 0).value();
    boost::asio::io_context never_run;
    boost::asio::ip::tcp::acceptor silent{never_run, {boost::asio::ip::address_v4::loopback(), 0}};
    std::string silent_address = "127.0.0.1:" + std::to_string(silent.local_endpoint().port());
    client::container container{client::container_options{.log_threshold = client::log_level::off}};
    client::connection connection = container.connect(node.url());
};

struct client_call : component {
    client::sender sender = connection.open_sender("q");
    client::receiver filled = connection.open_receiver("q");
    client::receiver empty = connection.open_receiver("empty");

    template <class Token>
    auto operator()(peer how, Token&& token)
    {
        if (how == peer::answers)
            sender.send("body");
        return (how == peer::answers ? filled : empty).async_receive(std::forward<Token>(token));
    }
};

struct channel_call : component {
    using strings = channel<std::string>;
    strings filled = strings::open(connection, "filled", {.capacity = 1'000});
    strings empty = strings::open(connection, "none");

    template <class Token>
    auto operator()(peer how, Token&& token)
    {
        if (how == peer::answers)
            filled.send("value");
        return (how == peer::answers ? filled : empty).async_recv(std::forward<Token>(token));
    }
};

struct rabbitmq_call : component {
    rabbitmq::fake_broker broker;
    client::connection to_broker = container.connect(broker.url());
    rabbitmq::management admin = rabbitmq::management::open(to_broker);

    template <class Token>
    auto operator()(peer how, Token&& token)
    {
        if (how == peer::is_silent)
            broker.plan("GET /queues/silent", "");
        return admin.async_get_queue(how == peer::answers ? "q" : "silent",
                                     std::forward<Token>(token));
    }
};

struct azure_call : component {
    rabbitmq::fake_broker any_links;  // accepts those to $cbs
    std::string address = any_links.url().substr(std::string{"amqp://"}.size());

    template <class Token>
    auto operator()(peer how, Token&& token)
    {
        auto const text = "Endpoint=sb://" + (how == peer::answers ? address : silent_address)
                          + ";UseDevelopmentEmulator=true;SharedAccessKeyName=p;SharedAccessKey=k";
        return azure::async_connect(container, text, {}, std::forward<Token>(token));
    }
};

/// Its answer is a refusal, which needs no server and is ready inside the initiating function.
struct redis_call : component {
    redis_call() { answer = make_error_code(error::invalid_url); }

    template <class Token>
    auto operator()(peer how, Token&& token)
    {
        return redis::async_connect(
            container, (how == peer::answers ? "other://" : "redis://") + silent_address, {},
            std::forward<Token>(token));
    }
};

}  // namespace sluice::test::tokens
