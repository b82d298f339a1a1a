// Recognises a failed message when the broker delivers it again.
#pragma once

#include "client/state/io_names.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>

namespace sluice::client::detail {

struct message_identity {
    std::uint64_t fingerprint = 0;  ///< a hash of the bare message, which no broker may change
    bool has_id = false;
    std::uint32_t delivery_count = 0;
    std::optional<bool> redelivered{};  ///< unset if the broker does not say
    bool came_before = false;           ///< by any sign, also to another consumer
    bool is_releasable = false;         ///< it can safely go to another consumer
    bool return_was_counted = false;    ///< or may have been, although not in `delivery_count`
    bool is_counted = false;            ///< its handler has called delivery::attempts()
};

/// The part of a consumer's knowledge about a message that outlasts a delivery.
struct failure_history {
    std::uint64_t attempts = 0;  ///< compared with `attempts_max`
    std::uint32_t failures = 0;  ///< sets the backoff
    std::uint32_t rollbacks = 0;
    std::uint64_t suspect_since = 0;  ///< event number of its first failure
    std::uint64_t deliveries = 0;     ///< up to its latest return or rollback, which `due` covers
    clock_time retry_until{};
    clock_time due{};           ///< of its next try
    std::uint32_t repeats = 0;  ///< how often it has come again after its rejection
    bool redeliverable = true;
    bool rejected = false;
    bool returned = false;  ///< it went back although its handler did not throw or roll back
    bool presumed = false;  ///< its only failure is inferred from its delivery count
};

/// Holds the histories of messages that are back at the broker. The oldest is forgotten first.
class failure_memory {
public:
    explicit failure_memory(std::size_t records_max) noexcept : records_max_{records_max} {}

    std::size_t size() const noexcept { return records_.size(); }
    void remember(message_identity const& message, failure_history const& history);
    /// Without a message id or a sign of redelivery, `message` may be another one with the same
    /// content. It then inherits the time of the next try, but no attempts.
    std::optional<failure_history> recall(message_identity const& message);
    void forget(std::uint64_t fingerprint);

private:
    struct record {
        message_identity message;
        failure_history history;
    };
    void erase(std::uint64_t number);

    std::size_t records_max_;
    std::uint64_t next_number_ = 0;
    std::map<std::uint64_t, record> records_;                  // by number
    std::set<std::pair<std::uint64_t, std::uint64_t>> index_;  // fingerprint and number
};

}  // namespace sluice::client::detail
