// A new topic on the broker that interop/with-broker has started, and subscribers of it.
#pragma once

#include "../model/broker.hpp"
#include "support/recorded_log.hpp"
#include "support/relay.hpp"

#include <sluice/client/source_filters.hpp>

#include <string>
#include <thread>

namespace sluice::test::topics {

using namespace std::chrono_literals;
using broker_model::unique_name;
using real_rabbitmq::broker_port;
using real_rabbitmq::failure_of;
using real_rabbitmq::url_at;
using real_rabbitmq::variable;
using testing::HasSubstr;

inline std::string take(client::receiver const& from)
{
    auto const d = from.receive(20s);
    d.accept();
    return d.message().body_text().value_or("");
}

/// Sends the numbers from `first` to before `end`.
inline void send_numbers(client::sender const& to, int first, int end)
{
    for (auto i = first; i < end; ++i) to.send(std::to_string(i)).or_throw();
}

inline void expect_numbers(client::receiver const& from, int first, int end)
{
    for (auto i = first; i < end; ++i) ASSERT_EQ(take(from), std::to_string(i));
}

/// Takes messages with manual credit, so that none is prefetched.
inline client::receiver_options without_prefetch(client::receiver_options options = {})
{
    options.credit_window = 0;
    return options;
}

/// Ends the receiver and its subscription.
inline void end_subscription(client::receiver const& from, client::receiver_options const& options)
{
    options.source.durable == terminus_durability::none ? from.close() : from.unsubscribe();
}

enum class ending { unsubscribe, close, stop, last_handle, connection_close, crash };

struct topic_rig : testing::Test {
    std::string topic_named(std::string const& key) const
    {
        if (broker.starts_with("rabbitmq"))
            return "/topic/" + key;
        if (broker == "broker-j")
            return "amq.direct/" + key;  // Examples that share the broker read all of amq.topic.
        return broker == "activemq" ? "topic://" + key : key;
    }

    client::sender publisher(std::string const& address) const
    {
        client::sender_options options;
        options.durable = true;
        return connection.open_sender(client::topic_address(address), options);
    }

    /// What a durable subscriber needs on every broker.
    static client::connection_options sole(std::string const& id)
    {
        return {.desired_capabilities = {"sole-connection-for-container"}, .container_id = id};
    }

    /// Connects through the relay, once the broker has dropped the previous connection of `id`.
    client::connection connect_as(std::string const& id)
    {
        for (int attempt = 0;; ++attempt) try {
                auto made = container.connect(url_at(line.port()), sole(id));
                made.begin().end();  // A refusal follows the broker's open.
                return made;
            } catch (boost::system::system_error const&) {
                if (attempt == 200)
                    throw;
                std::this_thread::sleep_for(100ms);
            }
    }

    /// Whether the next run of a program gets the backlog, if the first run ends in this way.
    bool keeps_backlog(client::receiver_options const& options, ending how,
                       std::chrono::milliseconds pause = {})
    {
        auto const id = unique_name();
        auto const first = connect_as(id);
        auto from = first.open_receiver(topic_named(id), options);
        auto const to = publisher(topic_named(id));
        to.send("old").or_throw();
        if (how == ending::unsubscribe)
            end_subscription(from, options);
        else if (how == ending::close)
            from.close();
        else if (how == ending::stop)
            from.stop();
        else if (how == ending::last_handle)
            from = {};
        if (how == ending::crash) {
            line.reset_all();
            EXPECT_TRUE(eventually([&] { return static_cast<bool>(first.error()); }));
        }
        first.close();
        std::this_thread::sleep_for(pause);

        auto const second = connect_as(id);
        from = second.open_receiver(topic_named(id), options);
        to.send("new").or_throw();
        auto const is_kept = take(from) == "old";
        end_subscription(from, options);
        second.close();
        return is_kept;
    }

    std::string const broker = variable("BROKER_NAME");
    std::string const url = url_at(broker_port());
    std::string const name = unique_name();
    std::string const topic = topic_named(name);
    relay line{{.port = broker_port()}};
    recorded_log log;
    client::container container{client::container_options{.log = log.sink()}};
    client::connection connection = container.connect(url);
};

}  // namespace sluice::test::topics
