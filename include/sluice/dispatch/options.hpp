// Settings of a dispatcher and its consumers: plain structs with defaults.
#pragma once

#include <sluice/client/delivery.hpp>
#include <sluice/codec/detail/formatter.hpp>

#include <chrono>
#include <cstdint>
#include <exception>
#include <functional>
#include <optional>

namespace sluice::dispatch {

using client::any_duration;
using client::milliseconds;

/// Who answers the messages that were delivered.
enum class acknowledge : std::uint8_t {
    automatic,  ///< the dispatcher: accepted when the listener returns, or when receive() hands out
    by_user,  ///< you, one by one or with dispatcher::acknowledge(); recover() gives back the rest
    transacted,  ///< commit(); transacted_session sets it
};

/// Who delivers a message again after a rollback, or after its listener has thrown.
enum class redelivery : std::uint8_t {
    local,    ///< the dispatcher keeps the message unsettled; only its attempts() can rise
    by_peer,  ///< the message is returned to the peer, unless that is a stream and would skip it
};

struct dispatcher_options {
    acknowledge mode = acknowledge::automatic;
    /// Of rollback, recover, commit, close and barrier unless the call says otherwise. Not begun by
    /// then: withdrawn, with no change. Begun: the session ends. With `reconnect`, a rollback or
    /// commit that has begun fails only its call, and finishes later.
    milliseconds timeout{30'000};
    /// How long a link may take to answer a drain. After this time, the dispatcher withdraws the
    /// credit instead.
    milliseconds drain_timeout{10'000};
    /// Messages delivered in one transaction; beyond, no more credit is given until its end.
    std::uint32_t delivered_max = 100'000;
    /// Called on the dispatcher's thread with what a listener throws. A failed try is logged with
    /// or without it.
    std::function<void(std::exception_ptr)> on_exception{};
    /// A consumer pauses after its listener has thrown or rolled back. The pause starts at 10 ms
    /// and doubles up to this value with each failure of the same message. 0: no pause.
    milliseconds failure_backoff_max{5'000};
    /// A listener that throws is treated as if it had called rollback() or recover() first. All
    /// unacknowledged messages then come again in order, and the transaction's sends are discarded.
    /// If false, later messages overtake the failed one, unless that would commit its sends twice.
    bool rollback_on_exception = true;
};

struct consumer_options {
    /// The maximum of messages that wait for delivery plus outstanding credit. A value outside 1 to
    /// 2^31 - 1 is taken as the nearer of the two. Unset: 100, which on RabbitMQ 4 grows from 1 as
    /// client::receiver_options::credit_window does.
    std::optional<std::uint32_t> prefetch{};
    /// It reads copies (distribution-mode copy): its messages are dropped where those of others are
    /// released.
    bool browser = false;
    /// The source offers the outcome `modified`. With redelivery::by_peer, what was delivered then
    /// goes back with delivery-failed, and its delivery-count rises; else it is released.
    /// [3.4.5, 3.5.3]
    bool modified_offered = true;
    redelivery redeliver = redelivery::local;
};

/// What it throws goes to dispatcher_options::on_exception, and the message comes again: see
/// dispatcher_options::rollback_on_exception.
using listener = std::function<void(client::delivery const&)>;

}  // namespace sluice::dispatch

namespace sluice::detail {
template <>
struct format_traits<dispatch::acknowledge> : by_enumerator {};
template <>
struct format_traits<dispatch::redelivery> : by_enumerator {};
}  // namespace sluice::detail
