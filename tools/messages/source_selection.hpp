// Which messages of a source `recv` and `move` read.
#pragma once

#include "tools/common/broker_advice.hpp"

#include <sluice/client/connection.hpp>
#include <sluice/client/receiver.hpp>
#include <sluice/rabbitmq/stream.hpp>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

namespace CLI {  // NOLINT(readability-identifier-naming): theirs
class App;
}  // namespace CLI

namespace sluice::tools {

struct source_selection {
    std::string selector;  ///< of JMS, over headers and application properties; empty: none
    std::optional<rabbitmq::stream_offset> offset;
    std::int64_t tail = 0;  ///< if not 0, replaces `offset`: this many messages before the end
    std::optional<std::string> sql;
    bool browse = false;

    /// Adds --selector, --offset and --sql.
    void add_to(CLI::App& app);
    /// Call after parsing. @throws std::invalid_argument for a value that cannot be used
    void check();
    /// Adds a condition to the selector. @pre `condition` has no OR outside parentheses
    void narrow(std::string const& condition);
    /// A frame size of at least `usual` that holds an attach with the filters, which the broker
    /// repeats in its answer.
    std::uint32_t frame_size(std::uint32_t usual) const;
    /// `o` with the filters and the distribution mode for this broker. The session window bounds
    /// each drain, so the caller repeats it until it brings nothing.
    /// @throws std::invalid_argument if the broker would not apply a filter
    client::receiver_options apply(client::receiver_options o, client::connection const& on,
                                   std::string const& address) const;

private:
    std::optional<std::string> offset_text_;
};

/// ActiveMQ Classic and Artemis dispatch on another thread, and can answer a drain while they still
/// have messages. There a queue counts as empty only after a second of empty drains.
inline bool drains_prematurely(client::remote_open const& broker)
{
    return profile_of(broker).answers_drain_early;
}

/// Grants `credit`, drains, and accepts what arrives after passing it to `visit`. A drain that
/// times out while messages arrive is continued.
/// @param goes_on is asked regularly; after false, `from` can only be closed
/// @pre accepting removes nothing: `from` browses, or reads a stream
/// @returns the number of messages @throws boost::system::system_error
std::uint64_t scan_source(client::connection const& on, client::receiver const& from,
                          std::uint32_t credit,
                          std::function<void(client::delivery const&)> const& visit = {},
                          std::function<bool()> const& goes_on = {});

}  // namespace sluice::tools
