// The credit that the node gives to a sender.
#pragma once

#include <sluice/engine/prefetch_controller.hpp>
#include <sluice/engine/receiver.hpp>
#include <sluice/node/options.hpp>

#include <memory>

namespace sluice::node::detail {

/// The credit of a new link.
inline std::uint32_t initial_credit(node_options const& o) noexcept
{
    return o.credit.value_or(500);
}

/// Raises a link's credit window while the round trip limits its sender. It never lowers the
/// window: unused credit costs the node nothing, and some clients mishandle a reduction.
class producer_credit {
public:
    producer_credit(engine::receiver& link, node_options const& options) noexcept
        : link_{link}, options_{options}, window_{initial_credit(options)}
    {
    }

    std::uint32_t window() const noexcept { return window_; }
    void on_arrival(std::size_t size)
    {
        bytes_ += size;
        if (++arrived_ % messages_per_update == 0) [[unlikely]]
            update();
    }

private:
    static constexpr std::uint64_t messages_per_update = 64;

    void update();

    engine::receiver& link_;
    node_options const& options_;
    std::uint32_t window_;
    std::uint64_t arrived_ = 0;
    std::uint64_t bytes_ = 0;
    std::unique_ptr<engine::prefetch_controller> controller_;  // Idle links have none.
};

}  // namespace sluice::node::detail
