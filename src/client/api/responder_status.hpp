// What a responder reports: its counters, and the cause of its end.
#pragma once

#include "client/threads/completion_queue.hpp"

#include <sluice/client/detail/notice_channel.hpp>

#include <atomic>
#include <memory>
#include <mutex>

namespace sluice::client::detail {

class link_core;

/// Keeps no link open. The first cause is final. Thread-safe.
class responder_status {
public:
    explicit responder_status(link_core& requests);

    /// Null while the responder serves.
    failure_ptr error() { return fail(nullptr); }
    /// Gives the cause, unless there is one or the request link has ended. @returns the cause
    failure_ptr fail(failure_ptr why);
    /// The request link has dropped its handler, so none runs or will start.
    void on_handler_gone() noexcept;
    std::shared_ptr<notice_channel<failure_ptr>> ends();

    std::atomic<std::uint64_t> served{0};
    std::atomic<std::uint64_t> undelivered{0};

private:
    std::weak_ptr<link_core> const requests_;  // Its handler owns this object.
    std::shared_ptr<completion_queue> const completions_;
    failure_ptr const closed_;
    notice_board<failure_ptr> ends_;
    std::atomic<bool> has_ended_{false};
    std::mutex mutex_;
    failure_ptr cause_;  // guarded
};

}  // namespace sluice::client::detail
