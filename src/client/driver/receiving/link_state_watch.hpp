// The link-state properties that a receiver's peer sends in its flows. [2.7.4]
#pragma once

#include <sluice/client/notifications.hpp>
#include <sluice/codec/value.hpp>

#include <memory>
#include <mutex>

namespace sluice::client::detail {

/// Set on the strand, read on any thread.
class link_state_watch {
public:
    value_map current() const;
    /// @param end why the link has ended, or null
    std::shared_ptr<notice_channel<link_state_change>> subscribe(
        failure_ptr const& end, std::shared_ptr<completion_queue> queue);

    /// Notifies the subscribers if the properties differ. What is not a map counts as empty.
    void set(raw_value properties);
    void close(failure_ptr why) { changes_.close(std::move(why)); }

private:
    mutable std::mutex mutex_;  // of current_
    value_map current_;
    notice_board<link_state_change> changes_;
};

}  // namespace sluice::client::detail
