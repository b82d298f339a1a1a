// Holds a receiver's failed deliveries back, so that a poison message does not spin.
#pragma once

#include "client/driver/call.hpp"
#include "client/driver/delivery_core.hpp"
#include "client/state/kept_messages.hpp"
#include "client/state/returned_messages.hpp"
#include "io/backoff.hpp"

#include <map>

namespace sluice::client::detail {

/// Carries out the decisions of kept_messages. A delivery that cannot be kept, or that the
/// application has merely dropped, goes back to the peer after a backoff of the whole link.
/// Strand only.
class failed_deliveries {
public:
    failed_deliveries(receiver_core& link, receiver_options const& options);

    /// Takes a delivery that was dropped without an outcome, or whose rejection is paced.
    /// @param next_key of the ledger
    void on_outcome(delivery_ref const& d, std::uint64_t next_key);
    /// `d` has left the ledger. @pre kept().is_watching()
    void on_gone(delivery_ref const& d, bool is_stale);
    /// Returns all that it holds back. @pre the link is ending
    void flush();

    /// Whether a delivery waits for the end of its pause, and may come again.
    bool holds_any() const noexcept { return !pausing_.empty() || !returning_.empty(); }
    kept_messages const& kept() const noexcept { return kept_; }

private:
    bool backs_off(delivery_core const& d, std::uint64_t next_key);
    void hold(delivery_ref const& d);
    void return_later(delivery_ref const& d);
    void return_all();
    void end_pause(delivery_ref const& d);
    void review_at(clock_time due);
    void review();
    bool is_ending() const;
    way_back way_for_dropped(delivery_core const& d) const;
    way_back way_for_failed(bool is_stale) const;

    receiver_core& link_;
    kept_messages kept_;
    /// The kept deliveries that pause, by their keys.
    std::map<kept_messages::key, delivery_ref> pausing_;
    timer review_{[this] { review(); }};
    clock_time review_due_{};

    /// The deliveries that wait for the link's backoff.
    std::vector<delivery_ref> returning_;
    timer return_{[this] { return_all(); }};
    io::backoff return_delays_;
    clock_time returned_at_{0};
    std::unique_ptr<dropped_messages> dropped_;  // null until the first drop
};

}  // namespace sluice::client::detail
