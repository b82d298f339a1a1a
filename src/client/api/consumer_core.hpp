// What a consumer's workers share: the link, the handler, and the messages that wait for a retry.
#pragma once

#include "client/driver/receiver_core.hpp"

#include <sluice/client/consumer.hpp>

#include <atomic>
#include <list>
#include <mutex>

namespace sluice::client::detail {

/// Thread-safe.
class consumer_core : public std::enable_shared_from_this<consumer_core> {
public:
    static void open(connection const& on, consumer_handler handler, consumer_options options,
                     reply_ptr<consumer> r);
    consumer_core(receiver from, consumer_handler handler, consumer_options options);

    receiver_core& link() const noexcept { return *from_.core_; }
    void start_stop(milliseconds timeout, reply_ptr<> r);
    /// The last handle is gone.
    void abandon(std::shared_ptr<consumer_core> self);
    std::shared_ptr<notice_channel<failure_ptr>> ends();

private:
    class worker;
    using pause_list = std::list<std::shared_ptr<step_canceller>>;

    /// Calls `then` on any thread after `time`, or earlier if the consumer stops.
    void pause(milliseconds time, std::function<void()> then);
    void end_pauses();
    /// Returns a message that has failed, after the others have had time to pass it.
    void set_aside(delivery const& d);
    void give_back(delivery const& d, modification how) const;
    void on_worker_gone();

    receiver const from_;
    consumer_handler handler_;
    consumer_options const options_;
    bool const modifies_;                  // The peer supports the outcome `modified`.
    std::atomic<bool> succeeding_{false};  // The latest handler to finish did not throw.
    std::atomic<std::size_t> workers_;
    notice_board<failure_ptr> ends_;

    std::mutex mutex_;  // guards the members below
    pause_list pauses_;
    failure_ptr ended_;
};

}  // namespace sluice::client::detail
