// The broker that interop/with-broker has started, and a client of it.
#pragma once

#include "support/eventually.hpp"

#include <sluice/client/client.hpp>
#include <sluice/rabbitmq/rabbitmq.hpp>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <thread>

namespace sluice::test::real_rabbitmq {

using namespace std::chrono_literals;
using clock = std::chrono::steady_clock;
using rabbitmq::queue_address;
using rabbitmq::queue_type;
using testing::HasSubstr;

// NOLINTBEGIN(concurrency-mt-unsafe): nothing changes the environment
inline std::string variable(char const* name, char const* otherwise = nullptr)
{
    auto const* const text = std::getenv(name);
    if (!text && !otherwise)
        throw std::runtime_error{std::string{name} + " is not set; run this with ctest"};
    return text ? text : otherwise;
}
inline bool succeeds(std::string const& command) { return std::system(command.c_str()) == 0; }
// NOLINTEND(concurrency-mt-unsafe)

inline std::uint16_t broker_port()
{
    return static_cast<std::uint16_t>(std::stoi(variable("BROKER_PORT")));
}
inline std::string host_at(int port) { return "127.0.0.1:" + std::to_string(port); }
inline std::string url_at(int port) { return "amqp://guest:guest@" + host_at(port); }

inline std::string script(std::string const& command, std::string const& arguments = {})
{
    return R"("$BROKERS/rabbitmq4/rabbitmq4" )" + command + R"( --dir "$BROKER_DIR" )" + arguments;
}

using sluice::test::eventually;

inline std::string failure_of(std::function<void()> const& call)
{
    try {
        call();
    } catch (boost::system::system_error const& e) {
        return e.what();
    }
    return "no error";
}

inline client::connection_options recovering()
{
    return {.reconnect = client::reconnect_options{.initial_delay = 5ms, .max_delay = 20ms}};
}

inline std::string accept_text(client::receiver const& from)
{
    auto const d = from.receive(60s);
    d.accept();
    return d.message().body_text().value_or("");
}

}  // namespace sluice::test::real_rabbitmq
