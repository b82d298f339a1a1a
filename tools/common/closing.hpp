// The end of a connection, which a peer that says nothing must not hold up.
#pragma once

#include "tools/common/interrupt.hpp"

#include <sluice/client/connection.hpp>
#include <sluice/client/error.hpp>

#include <boost/asio/use_future.hpp>

#include <chrono>
#include <future>
#include <optional>

namespace sluice::tools {

/// After Ctrl-C, for what a peer has still to say.
inline constexpr std::chrono::seconds closing_patience{2};

/// Whether the peer has closed, ended or detached without an error.
inline bool is_orderly_end(client::failure_ptr const& why)
{
    return why && why->error.empty()
           && (why->code == error::connection_closed_by_peer
               || why->code == error::session_ended_by_peer
               || why->code == error::link_detached_by_peer);
}

/// Whether the peer has answered our close. A close also succeeds if the transport ends before the
/// answer, or if the connection has ended already.
inline bool has_ended_in_order(client::connection const& closed)
{
    auto const why = closed.error();
    return why && why->code == error::closed_locally;
}

/// Whether the broker has ended the connection itself, and so has requeued its messages.
inline bool is_by_peer(client::failure_ptr const& why)
{
    return why
           && (why->code == error::connection_closed_by_peer
               || why->error.condition == "amqp:connection:forced");
}

/// Closes `what`, a link or a connection, and waits for the peer's answer; from Ctrl-C on for
/// closing_patience at most. @returns whether the answer came
/// @throws boost::system::system_error as close() does
template <class Closable>
bool close_within_patience(Closable& what, interrupt const& stop)
{
    using clock = std::chrono::steady_clock;
    constexpr std::chrono::milliseconds glance{50};
    auto closed = what.async_close(boost::asio::use_future);
    std::optional<clock::time_point> ends;
    while (closed.wait_for(glance) != std::future_status::ready) {
        if (stop.requested() && !ends)
            ends = clock::now() + closing_patience;
        if (ends && clock::now() > *ends)
            return false;
    }
    closed.get();
    return true;
}

}  // namespace sluice::tools
