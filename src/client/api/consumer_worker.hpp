// One of a consumer's places for a message.
#pragma once

#include "client/api/consumer_core.hpp"
#include "io/backoff.hpp"

#include <exception>

namespace sluice::client::detail {

/// Receives, runs the handler, retries and settles, one step after the other. It is owned by its
/// pending step, and ends when there is none.
class consumer_core::worker : public std::enable_shared_from_this<worker> {
public:
    explicit worker(std::shared_ptr<consumer_core> of) noexcept : of_{std::move(of)} {}
    worker(worker const&) = delete;
    worker& operator=(worker const&) = delete;
    ~worker() { of_->on_worker_gone(); }

    /// Continues where handlers run.
    void resume();
    /// Whether the caller is a handler of `of`.
    static bool runs_here(consumer_core const& of) noexcept;

private:
    void run();
    void await_message();
    /// @returns false if the handler must not see it
    bool take(delivery d);
    /// @returns false if a later step continues
    bool attempt();
    bool on_result(std::exception_ptr const& thrown);
    bool on_failure(std::string const& cause);

    std::shared_ptr<consumer_core> const of_;
    delivery current_;
    std::uint32_t failures_ = 0;  // of the current message, here
    clock_time first_failure_{};
    backoff backoff_{};
};

}  // namespace sluice::client::detail
