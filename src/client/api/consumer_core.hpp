// Owns a consumer's link and workers, and reports its end.
#pragma once

#include "client/api/consumer_workers.hpp"

#include <mutex>

namespace sluice::client::detail {

/// Thread-safe.
class consumer_core : public std::enable_shared_from_this<consumer_core> {
public:
    static void open(connection const& on, consumer_handler handler, consumer_options options,
                     reply_ptr<consumer> r);
    consumer_core(receiver from, consumer_handler handler, consumer_options const& options);

    receiver_core& link() const noexcept { return *from_.core_; }
    consumer_workers& workers() noexcept { return workers_; }
    failure_ptr failure() const;
    void start_stop(milliseconds timeout, reply_ptr<> r);
    /// The last handle is gone.
    void abandon(std::shared_ptr<consumer_core> self);
    std::shared_ptr<notice_channel<failure_ptr>> ends();

private:
    void start();
    void on_workers_gone();

    receiver const from_;
    consumer_workers workers_;
    notice_board<failure_ptr> ends_;
    std::shared_ptr<void> hooked_;  // see connection_core::consumer_hook
    std::atomic<bool> is_stopping_{false};

    std::mutex mutex_;  // guards the member below
    failure_ptr ended_;
};

}  // namespace sluice::client::detail
