// Messages that have arrived for a full queue or topic, with when_full::withhold.
#pragma once

#include "node/message.hpp"

#include <sluice/engine/condition.hpp>

#include <list>
#include <memory>
#include <string>

namespace sluice::node::detail {

class destination;
class producer;
class transaction;

/// What a client says an address is. A queue and a topic may have the same name, as in JMS.
enum class address_kind : std::uint8_t { unspecified, queue, topic };

/// What a no-local filter needs to know of a connection. It can outlive the connection.
struct publisher {
    std::uint64_t id = 0;
    std::string user{};
    std::string container_id{};
};

/// A message on its way into a destination.
struct arrival {
    message_ptr message{};
    address_kind kind = address_kind::unspecified;
    std::shared_ptr<publisher const> from{};
    transaction* in = nullptr;
};

/// A message that waits has been accepted, because a sender limits its wait for an outcome, and not
/// its wait for credit. It counts against its link's credit instead. Only a link without an address
/// gets the outcome later; see producer::hold_outcome().
///
/// Promises, tested in tests/node/backpressure_test.cpp:
///  1. Messages enter the destination in the order of their arrival, as soon as they fit. Only
///     those of a favoured (see queue::favoured) or committing transaction pass others.
///  2. A message keeps its place when its link ends. Only a rollback, a purge or the deletion of
///     the destination discards it.
///  3. All lines together hold at most half of buffered_max, or one message.
///  4. Transactions that each fit the empty destination do not wait for each other forever.
class waiting_line {
public:
    explicit waiting_line(destination& owner) noexcept : owner_{owner} {}

    bool empty() const noexcept { return line_.empty(); }
    std::size_t size() const noexcept { return line_.size(); }

    /// Stores the message or makes it wait. One without a link cannot wait. @returns why not
    amqp_error offer(arrival const& a, producer* link = nullptr);
    /// Stores what fits now. @returns true if links whose credit is withheld are owed some: the
    /// room went to other links, and none of their own messages is in line
    bool advance();
    /// Stores the messages of a transaction that is committing, so that they appear with the rest.
    /// One that would pass an earlier message of its link keeps its place.
    void commit(transaction const& in) noexcept;
    /// Drops the messages of a transaction that was rolled back.
    void cancel(transaction const& in);
    /// Accepts the messages that have waited too long for their outcome.
    void release_outcomes(clock_time now);
    /// Drops the accepted messages that belong to no open transaction. @returns how many
    std::uint64_t purge();
    void drop_all(amqp_error const& why);

private:
    struct waiter : arrival {
        std::shared_ptr<producer*> link;  // points to null once the link has ended
        bool withheld = false;            // its link gets credit from the destination
        std::uint64_t number = 0;         // see producer::begin_wait()

        bool lacks_outcome() const noexcept;
    };
    using position = std::list<waiter>::iterator;
    amqp_error store(arrival const& a);
    bool may_wait(arrival const& a) const noexcept;
    void remove(position at, amqp_error const& why = {});
    bool try_store(position at);
    void store_committed(transaction const& in);
    void drop(position at, amqp_error const& why);

    destination& owner_;
    std::list<waiter> line_;
    std::size_t withheld_ = 0;  // such waiters
};

}  // namespace sluice::node::detail
