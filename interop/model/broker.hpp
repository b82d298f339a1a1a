// The broker that interop/with-broker has started: how to reach it and how to get a queue on it.
#pragma once

#include "../rabbitmq/broker_rig.hpp"

#include <unistd.h>

#include <chrono>
#include <cstdint>
#include <string>
#include <utility>

namespace sluice::test::broker_model {

using namespace std::chrono_literals;
using real_rabbitmq::broker_port;
using real_rabbitmq::eventually;
using real_rabbitmq::url_at;
using real_rabbitmq::variable;

/// Unique among all runs on one broker.
inline std::string unique_name()
{
    static unsigned made = 0;
    static auto const started = std::chrono::system_clock::now().time_since_epoch() / 1s;
    return "test." + std::to_string(started) + "-" + std::to_string(getpid()) + "-"
           + std::to_string(++made);
}

inline client::container_options quiet() { return {.log_threshold = client::log_level::off}; }

/// A detach in the middle of a delivery is allowed, and takes the place of an abort on some
/// brokers.
inline bool is_against_sluice(audit::finding const& f)
{
    return f.direction == audit::direction::from_client
           && f.rule != audit::rule::delivery_unfinished;
}

class broker {
public:
    /// @param type of the queues, on RabbitMQ
    explicit broker(rabbitmq::queue_type type = rabbitmq::queue_type::classic) : type_{type}
    {
        if (is("rabbitmq4"))
            admin_ = rabbitmq::management::open(
                container_.connect(url_at(broker_port()), real_rabbitmq::recovering()));
    }

    bool is(std::string const& name) const { return name_ == name; }
    bool has_transactions() const { return !name_.starts_with("rabbitmq"); }
    bool has_temporary_queues() const { return !is("rabbitmq"); }
    /// Whether a rejected message comes back to its queue as a dead letter.
    bool returns_dead_letters() const { return admin_.valid(); }
    /// Valid on RabbitMQ only.
    rabbitmq::management const& admin() const { return admin_; }

    /// @returns the address of an empty queue. The other brokers create it on first use.
    std::string make_queue(std::string const& name = unique_name()) const
    {
        if (!admin_)
            return name;
        rabbitmq::queue queue{.name = name, .type = type_};
        queue.arguments["x-dead-letter-exchange"] = "";
        queue.arguments["x-dead-letter-routing-key"] = name;
        admin_.declare_queue(std::move(queue));
        return rabbitmq::queue_address(name);
    }

    /// Shuts the broker down in an orderly way, and starts it on the same store.
    void restart() const
    {
        using real_rabbitmq::script;
        auto const command =
            admin_
                ? script("ctl", "-- stop_app") + " && " + script("ctl", "-- start_app")
                : R"("$BROKERS/$BROKER_NAME/$BROKER_NAME" restart --dir "$BROKER_DIR" --port "$BROKER_PORT")";
        if (!real_rabbitmq::succeeds(command))
            throw std::runtime_error{"the broker did not restart"};
    }

private:
    std::string const name_ = variable("BROKER_NAME");
    rabbitmq::queue_type type_;
    client::container container_{quiet()};
    rabbitmq::management admin_;
};

}  // namespace sluice::test::broker_model
