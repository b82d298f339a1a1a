// When and how `sluice recv` settles what it has received.
#pragma once

#include "tools/common/service_bus_source.hpp"

#include <sluice/client/delivery.hpp>

#include <cstdint>
#include <future>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

namespace sluice::tools {

/// The memory that a held delivery needs in addition to its message.
inline constexpr std::size_t delivery_overhead_bytes = 512;

enum class answer : std::uint8_t { accept, release, reject, modify, none };

/// Accepts and rejects at once. A message that returns to its queue is held until the run ends:
/// otherwise the broker redelivers it in a loop, and drops it at its delivery limit.
/// Not thread-safe.
class settlements {
public:
    explicit settlements(answer how);

    /// From now on the locks of messages are renewed, and an accept counts once it is confirmed.
    void use_service_bus(client::connection const& on, client::receiver const& link)
    {
        service_bus_.emplace(on, link);
    }
    /// Waits for those confirmations; after a request of `stop`, for closing_patience at most.
    void await_confirmations(std::stop_token const& stop);

    /// A message that was written to the output.
    void written(client::delivery d);
    /// A message that could not be shown. It is never accepted.
    /// @returns what happens to it, for a diagnostic
    char const* unreadable(client::delivery d, std::string const& why);
    /// Returns the held messages. @pre the link has no credit, and is about to close
    void finish();

    std::size_t held() const noexcept { return held_.size(); }
    /// The held messages fill a quarter of the process's memory limit.
    bool full() const noexcept { return held_bytes_ > held_bytes_max_; }
    /// Written messages that were settled as requested, or arrived settled.
    std::uint64_t succeeded() const noexcept { return succeeded_; }
    /// Written messages whose link ended first, or whose accept was not confirmed.
    std::uint64_t failed() const noexcept { return failed_; }
    /// Why the broker did not take the requested outcome, or empty.
    std::string const& refusal() const noexcept { return refusal_; }

private:
    struct entry {
        client::delivery delivery;
        bool written;
    };

    void hold(entry e);
    void settle(entry const& e);
    void accept_confirmed(client::delivery d);

    answer how_;
    std::size_t held_bytes_max_;
    std::vector<entry> held_;
    std::size_t held_bytes_ = 0;
    std::uint64_t succeeded_ = 0;
    std::uint64_t failed_ = 0;
    std::string refusal_;
    std::optional<service_bus_source> service_bus_;
    std::vector<std::future<std::string>> confirmations_;
};

}  // namespace sluice::tools
