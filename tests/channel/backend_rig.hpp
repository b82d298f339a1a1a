// Runs one test on each back end of channels.
#pragma once

#include "channel_rig.hpp"
#ifndef _WIN32  // Windows has no Redis server
#include "support/redis_server.hpp"
#endif

#include <sluice/redis/connection.hpp>

#include <gtest/gtest.h>

#include <optional>
#include <ostream>

namespace sluice::channels {

enum class backend_kind : std::uint8_t { node, redis };

inline std::ostream& operator<<(std::ostream& out, backend_kind kind)
{
    return out << (kind == backend_kind::node ? "Node" : "Redis");
}
#ifdef _WIN32
inline auto all_backends() { return testing::Values(backend_kind::node); }
#else
inline auto all_backends() { return testing::Values(backend_kind::node, backend_kind::redis); }
#endif

/// The only line in which the tests differ between back ends.
inline store connect_to(client::container& container, [[maybe_unused]] backend_kind kind,
                        std::uint32_t port)
{
#ifdef SLUICE_HAVE_REDIS
    if (kind == backend_kind::redis)
        // NOLINTNEXTLINE(cppcoreguidelines-slicing): the store handle shares the connection.
        return redis::connect(container, std::string{"redis://"} + test::redis_login
                                             + "@127.0.0.1:" + std::to_string(port));
#endif
    return container.connect("amqp://127.0.0.1:" + std::to_string(port));
}

/// Starts nothing before it is needed, so a test may fork first.
struct backend_test : testing::TestWithParam<backend_kind> {
    std::optional<node::node> node;
#ifndef _WIN32
    std::optional<test::redis_server> redis;
#endif
    std::optional<client::container> container;

    void SetUp() override
    {
        if (GetParam() == backend_kind::node)
            return;
#ifndef SLUICE_HAVE_REDIS
        GTEST_SKIP() << "needs a build with SLUICE_REDIS";
#endif
#ifndef _WIN32
        if (test::redis_server::program().empty())
            GTEST_SKIP() << test::needs_redis;
#endif
    }
    std::uint16_t port()
    {
        if (port_ == 0 && GetParam() == backend_kind::node)
            port_ = node.emplace().listen("127.0.0.1", 0).value();
#ifndef _WIN32
        else if (port_ == 0)
            port_ = redis.emplace().port();
#endif
        return port_;
    }
    store connect()
    {
        auto const where = port();
        return connect_to(container ? *container : container.emplace("channels"), GetParam(),
                          where);
    }

private:
    std::uint16_t port_ = 0;
};

/// Two connections to one server.
struct two_connections : backend_test {
    store left;
    store right;

    void SetUp() override
    {
        backend_test::SetUp();
        if (IsSkipped())
            return;
        left = connect();
        right = connect();
    }

    struct dead_letter {
        std::string value, channel, reason;
    };
    /// Takes the oldest letter of channel "c" from a dead-letter queue.
    dead_letter next_dead_letter(std::string const& queue = "dead")
    {
#ifndef _WIN32
        if (redis) {
            std::istringstream reply{
                redis->command("XREAD COUNT 1 BLOCK 0 STREAMS sluice:{c}:dead:" + queue + " 0")};
            std::vector<std::string> words;  // the key, the id, then names and values
            for (std::string line; std::getline(reply >> std::ws, line, '\r');)
                if (line[0] != '*' && line[0] != '$')
                    words.push_back(line);
            redis->command("XDEL " + words.at(0) + " " + words.at(1));
            return {words.at(3), words.at(5), words.at(11)};
        }
#endif
        if (!letters_) {
            reader_ = container->connect("amqp://127.0.0.1:" + std::to_string(port()));
            letters_ = reader_.open_receiver(queue);
        }
        auto const delivery = letters_.receive();
        auto const& m = delivery.message();
        delivery.accept();
        auto const text = [&](char const* key) {
            return *m.application_properties.find(key)->get_if<std::string>();
        };
        return {text_of(m.body_bytes().value()), text("channel"), text("reason")};
    }

private:
    client::connection reader_;
    client::receiver letters_;
};

}  // namespace sluice::channels
