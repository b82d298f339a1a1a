// Queues, exchanges and bindings, as declared through rabbitmq::management.
#pragma once

#include <sluice/codec/detail/formatter.hpp>
#include <sluice/codec/value.hpp>

#include <optional>
#include <string>
#include <vector>

namespace sluice::rabbitmq {

enum class queue_type : std::uint8_t { classic, quorum, stream };

struct queue {
    std::string name{};  ///< if empty, an exclusive or auto-delete queue gets a generated name
    std::optional<queue_type> type{};  ///< unset: the default of the virtual host
    bool durable = true;
    bool exclusive = false;    ///< belongs to this connection and is deleted with it
    bool auto_delete = false;  ///< deleted when its last receiver detaches
    value_map arguments{};     ///< such as `{{"x-dead-letter-exchange", "failed"}}`
};

struct exchange {
    std::string name{};
    std::string type = "direct";  ///< or "topic", "fanout", "headers", or that of a plugin
    bool durable = true;
    bool auto_delete = false;  ///< deleted when its last binding is removed
    bool internal = false;     ///< only other exchanges can publish to it
    value_map arguments{};
};

/// Routes messages from an exchange to either a queue or another exchange.
struct binding {
    std::string source{};
    std::string to_queue{};
    std::string to_exchange{};
    std::string key{};
    value_map arguments{};
};

/// What the broker reports about a queue. Its strings are the broker's, unescaped.
struct queue_info {
    std::string name{};
    std::string type{};  ///< "classic", "quorum", "stream", or that of a plugin
    bool durable = false;
    bool exclusive = false;
    bool auto_delete = false;
    value_map arguments{};
    std::uint64_t message_count = 0;  ///< ready for delivery
    std::uint64_t consumer_count = 0;
    std::string leader{};  ///< a node name, or empty
    std::vector<std::string> replicas{};
};

}  // namespace sluice::rabbitmq

namespace sluice::detail {
template <>
struct format_traits<rabbitmq::queue_type> : by_enumerator {};
}  // namespace sluice::detail
