// A client that is connected to an embedded broker, with a recorded log.
#pragma once

#include "support/client_rig.hpp"
#include "support/eventually.hpp"
#include "support/recorded_log.hpp"

#include <sluice/node/node.hpp>

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <memory>
#include <string>

namespace sluice::test {

struct node_rig {
    explicit node_rig(client::container_options options = {})
    {
        options.log = log.sink();
        container = std::make_unique<client::container>(std::move(options));
        connection = container->connect(url, strict());
        session = connection.default_session();
    }

    void fill(std::string const& address, int count) const
    {
        auto const to = session.open_sender(address);
        for (int i = 0; i < count; ++i) to.send(std::to_string(i)).or_throw();
    }
    /// The node removes an empty queue that it created for a link.
    std::uint64_t length(std::string const& address) const
    {
        return broker.read(address).value_or(node::queue_info{}).length;
    }
    /// A receiver that has prefetched `count` messages.
    client::receiver prefetched(std::string const& address, int count,
                                client::receiver_options const& options = {}) const
    {
        fill(address, count);
        auto from = session.open_receiver(address, options);
        EXPECT_TRUE(eventually([&] { return std::cmp_equal(from.counters().unsettled, count); }));
        return from;
    }

    node::node broker;
    std::string url = "amqp://127.0.0.1:" + std::to_string(broker.listen("127.0.0.1", 0).value());
    recorded_log log;
    std::unique_ptr<client::container> container;
    client::connection connection;
    client::session session;
};

}  // namespace sluice::test
