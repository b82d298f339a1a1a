// Decides what an adaptive receiver requests, and what it gives back.
#pragma once

#include "client/state/source_profile.hpp"

#include <sluice/engine/prefetch_controller.hpp>

#include <vector>

namespace sluice::client::detail {

/// Adds a periodic review to the prefetch controller, which acts only on traffic. The stock is the
/// credit plus the queued messages. Pure state machine.
///
/// Promises, tested in proptests/client/work_sharing.cpp:
///  1. A stock that the application's rate does not justify is given up within two reviews.
///  2. Steady work causes no release.
///  3. In order, it releases only the newest messages, and only when no other is in flight.
class prefetch_policy {
public:
    using duration = std::chrono::microseconds;
    static constexpr std::chrono::milliseconds review_interval_min{200};

    enum class releasing : std::uint8_t { never, in_order, any_order };
    struct link_facts {
        duration round_trip{};  ///< of the attach
        bool drains = false;    ///< false: credit is withdrawn by lowering it
        releasing releases = releasing::never;
        bool tops_up = true;  ///< false: credit is granted only when none is left
    };
    struct actions {
        std::optional<std::uint32_t> credit{};
        bool drain = false;    ///< call update() again only when the drain has ended
        bool release = false;  ///< release what surplus() selects, and call update() again
    };

    explicit prefetch_policy(engine::prefetch_limits limits = {}) noexcept : controller_{limits} {}

    void on_attached(link_facts link) noexcept;
    /// The application drains the link itself, and expects to find all that arrives.
    void on_application_drain() noexcept;
    /// The peer has completed a drain.
    void on_drained() noexcept;
    /// Nothing is released while `keeps` is true.
    void keep_messages(bool keeps) noexcept;
    /// Call it as prefetch_controller::update(), and at next_review().
    actions update(engine::prefetch_observation const& o) noexcept;

    /// @param releasable for each queued message, oldest first
    /// @returns the indexes of those to release, ascending
    std::vector<std::size_t> surplus(std::vector<bool> const& releasable) const;
    std::optional<duration> next_review() const noexcept;
    engine::prefetch_controller const& controller() const noexcept { return controller_; }

private:
    enum class stage : std::uint8_t { flowing, draining, drained };
    /// The start of the interval under review.
    struct mark {
        duration time;
        std::uint64_t taken;
        std::uint64_t stock;
    };

    actions review(engine::prefetch_observation const& o) noexcept;
    actions end_drain(engine::prefetch_observation const& o) noexcept;
    bool claim_release(engine::prefetch_observation const& o, bool drained) noexcept;
    std::uint64_t taken_since_mark(engine::prefetch_observation const& o) const noexcept;
    double need(engine::prefetch_observation const& o) const noexcept;
    std::uint64_t justified(engine::prefetch_observation const& o) const noexcept;
    std::uint64_t stock_min() const noexcept { return std::uint64_t{controller_.workers()} + 1; }

    engine::prefetch_controller controller_;
    /// What the link's peer can do, as of the latest attach.
    link_facts link_;
    /// `draining` from a review that asks for a drain, and `drained` from the peer's answer, until
    /// the next update().
    stage stage_ = stage::flowing;
    /// The start of the interval under review; absent while the stock is at its minimum. It is
    /// renewed when the application has taken as many messages as were in stock then.
    std::optional<mark> mark_;
    /// Since when a message has always been queued; absent while none is.
    std::optional<duration> queued_since_;
    /// How many messages had arrived at the latest release. No other is due until more arrive.
    std::uint64_t examined_ = 0;
    /// Whether releases are suspended; see keep_messages().
    bool keeps_ = false;
    /// Whether the latest review that found a surplus wants to release queued messages. They may
    /// have to wait for its drain.
    bool release_due_ = false;
};

/// What this peer and source allow, without the round trip.
prefetch_policy::link_facts prefetch_facts(surplus_release asked, source_profile const& source,
                                           peer_profile const& peer) noexcept;

}  // namespace sluice::client::detail
