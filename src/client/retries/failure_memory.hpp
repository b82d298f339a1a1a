// Recognises a message when the broker delivers it again.
#pragma once

#include "client/retries/retry_rules.hpp"

#include <sluice/codec/types.hpp>

#include <compare>
#include <map>
#include <optional>
#include <set>

namespace sluice::client::detail {

struct message_identity {
    std::uint64_t fingerprint = 0;  ///< a hash of the bare message, which no broker may change
    std::uint32_t delivery_count = 0;
    bool has_id = false;
    std::optional<bool> redelivered{};  ///< unset if the broker does not say
    bool came_before = false;           ///< by any sign, also to another consumer
    bool return_was_counted = false;    ///< or may have been, although not in `delivery_count`
};

/// Reads the signs of an earlier delivery, as far as this peer sets them itself.
/// @param may_count_unseen the source may count a return without showing that
message_identity identity_of(bytes_view encoded_message, peer_profile const& peer,
                             bool may_count_unseen = false);

/// What is known about a message beyond one delivery.
struct failure_history {
    std::uint64_t attempts = 0;  ///< see delivery::attempts()
    std::uint32_t failures = 0;  ///< in this process; they set the pause
    std::uint32_t returns = 0;   ///< the failures that were releases or rollbacks
    clock_time first_try{};      ///< when it began
    clock_time first_failure{};
    clock_time due{};          ///< of its next try
    bool is_in_log = false;    ///< its source is a stream, or is browsed
    bool is_rejected = false;  ///< on a broker that redelivers rejected messages
};

/// Holds the histories of messages that are back at the broker. Pure state machine.
///
/// Promises:
///  1. A record's attempts pass to one delivery only, and only on evidence that this carries the
///     same message: an id, a mark of redelivery, or a higher delivery count.
///  2. Only a higher delivery count recalls a rejection, so a dead letter that is sent to the queue
///     again gets a new try.
///  3. It keeps a record for `lifetime`. Beyond `records_max`, it forgets the oldest first.
class failure_memory {
public:
    /// While any record exists, each arrival costs a hash of its message.
    explicit failure_memory(std::size_t records_max,
                            clock_time lifetime = std::chrono::hours{24}) noexcept
        : records_max_{records_max}, lifetime_{lifetime}
    {
    }

    bool empty() const noexcept { return records_.empty(); }
    void remember(message_identity const& message, failure_history const& history, clock_time now);
    /// Without evidence, `message` may be another one with the same content. It then inherits the
    /// time of the next try, but no attempts.
    std::optional<failure_history> recall(message_identity const& message, clock_time now);
    void forget(std::uint64_t fingerprint);

private:
    struct record {
        message_identity message;
        failure_history history;
        clock_time since;
    };
    struct key {
        std::uint64_t fingerprint = 0;
        std::uint64_t count_min = 0;  ///< the lowest delivery count that recalls the record
        std::uint64_t number = 0;
        friend auto operator<=>(key const&, key const&) = default;
    };
    key key_of(std::uint64_t number) const;
    void erase(std::uint64_t number);

    std::size_t records_max_;
    clock_time lifetime_;
    std::uint64_t next_number_ = 0;
    std::map<std::uint64_t, record> records_;  // by number
    std::set<key> index_;
};

}  // namespace sluice::client::detail
