// Asks the peer whether a receiver's source is empty.
#pragma once

#include "client/driver/call.hpp"
#include "client/state/empty_check.hpp"

#include <optional>

namespace sluice::client::detail {

class receiver_core;

/// Runs the drains that an empty_check asks for, while a receive_unless_empty() waits. Each call
/// restarts the check, so no answer to an earlier question can complete it. Strand only.
class empty_watch {
public:
    explicit empty_watch(receiver_core& link) : link_{link} {}

    /// A call has found no message, and waits.
    void on_call(milliseconds timeout);
    /// A new call gets its credit only now, because a message that was read with it may serve it.
    void on_events_done()
    {
        if (has_new_call_) [[unlikely]]
            supply_new_call();
    }
    void on_attach_sent() noexcept;
    void on_attached() noexcept;
    /// The drain that it started is over.
    /// @param is_quiet nothing arrived meanwhile, and nothing kept the peer from sending
    void on_answer(bool answered, bool is_quiet);
    /// The drain that it started was ended before its answer, so it has to ask anew.
    void restart();
    void on_lost();
    void on_link_gone() noexcept;

private:
    /// Messages that come within this time cost no drain, which would interrupt the prefetch.
    static constexpr milliseconds silence{10};
    /// The longest wait for a renewal. An attach that creates a queue overstates the round trip.
    static constexpr milliseconds renewal_max{500};
    /// Between two drains, and between two looks at a link that cannot be drained.
    static constexpr milliseconds pause{50};

    void supply_new_call();
    void review();
    void review_echo();
    /// Why the source must not be called empty; null if it may.
    failure_ptr doubt(bool is_confirmed) const;
    std::uint64_t flows_received() const noexcept;
    empty_check::rules rules() const;
    empty_check::time_point now() const;

    receiver_core& link_;
    /// Absent until the first review, and again after a result or a loss.
    std::optional<empty_check> check_;
    /// Set by a loss of the link, until the source has been found empty.
    bool was_lost_ = false;
    bool has_new_call_ = false;
    /// While it waits for an echo, the flows that the session had received before. An echo replaces
    /// the drain for a peer that fails on one.
    std::optional<std::uint64_t> echo_;
    /// The shortest time that the peer has taken to answer the attach or a drain.
    milliseconds round_trip_{0};
    empty_check::time_point asked_at_;
    /// The link's count of messages at the latest result.
    std::uint64_t messages_before_ = 0;
    timer review_{[this] { review(); }};
};

}  // namespace sluice::client::detail
