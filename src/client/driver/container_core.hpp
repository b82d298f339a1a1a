// The threads of a container and what they share.
#pragma once

#include "client/driver/order/container_order.hpp"
#include "client/state/io_names.hpp"
#include "client/threads/completion_queue.hpp"
#include "client/threads/handler_pool.hpp"
#include "client/threads/logger.hpp"
#include "io/acceptor.hpp"

#include <sluice/client/options.hpp>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

namespace sluice::client::detail {

/// What a container does with its connections.
class contained_connection {
public:
    /// The container is being destroyed.
    /// @param grace the time for a graceful close, if deliveries were settled
    virtual void start_abort(milliseconds grace) noexcept = 0;
    /// After start_abort(), when the user's context shuts down and runs nothing more.
    virtual void end_with_context() = 0;
    /// An allocation has failed on an I/O thread, outside of any turn. It may have been a step of
    /// connecting, which nothing would continue.
    virtual void fail_if_connecting() = 0;

protected:
    ~contained_connection() = default;
};

class container_core : public std::enable_shared_from_this<container_core> {
public:
    explicit container_core(container_options options);
    ~container_core();
    void watch_io_executor();
    void serve_futures();
    void stop();

    std::string const& id() const noexcept { return id_; }
    bool has_generated_id() const noexcept { return options_.id.empty(); }
    std::shared_ptr<logger> const& log() const noexcept { return log_; }
    bool tracing() const noexcept { return tracing_; }
    /// For every thread that runs code of this container's application.
    net::detail::signal_mask const& signals() const noexcept { return signals_; }
    completion_queue& completions() noexcept { return *completions_; }
    std::shared_ptr<client::observer> const& observer() const noexcept { return options_.observer; }
    /// 0 if handlers run on an executor of the application's.
    unsigned handler_threads_max() const noexcept
    {
        return pool_ ? std::max(options_.handler_threads_max, 1u) : 0;
    }
    /// A queue whose handlers run one after the other.
    /// @param parent the queue of the connection or listener that its owner belongs to
    std::shared_ptr<completion_queue> make_completions(
        completion_queue const* parent = nullptr) const;

    /// For what handlers may be waiting for, such as a login: were it to wait behind them, nobody
    /// would go on.
    boost::asio::any_io_executor own_executor() const { return own_pool_->get_executor(); }
    executor make_own_strand() const { return make_sibling_strand(own_strand_); }
    /// The same for token providers and reconnect steps. Direct mode runs them on its executor.
    boost::asio::any_io_executor token_executor() const
    {
        return pool_ || application_loop() ? own_executor() : *options_.handler_executor;
    }
    /// The application's executor for handlers, if blocking calls are allowed on it. Such a call
    /// may occupy its only thread.
    std::optional<boost::asio::any_io_executor> application_loop() const
    {
        return options_.handler_executor == options_.io_executor ? std::nullopt
                                                                 : options_.handler_executor;
    }
    /// For a component's own steps, which a blocking call may wait for. They run beside the
    /// handlers, unless one such call could keep them from running there.
    executor make_library_strand() const;
    std::shared_ptr<completion_queue> make_library_completions() const;

    container_order& order() noexcept { return order_; }
    /// How many connections are on loan to handlers; see connection_loan.
    std::atomic<unsigned>& loans() noexcept { return loans_; }
    std::shared_ptr<io_thread> next_io_thread() noexcept;
    /// Null in direct mode, and where the system lacks it.
    std::shared_ptr<net::shared_input> const& input() const noexcept { return input_; }
    /// @returns false if the container is going.
    bool add(std::shared_ptr<contained_connection> const& connection);
    bool add(std::shared_ptr<io::acceptor> const& listener);
    /// Calls `hook`, if it still exists, before the I/O threads stop.
    bool add(std::shared_ptr<std::function<void()>> const& hook);
    /// What a handler has thrown.
    void report(std::exception_ptr what) const { (*sink_)(what); }
    /// A link name, or a container-id, that was not given before.
    std::string unique_name(std::string_view prefix);

private:
    std::shared_ptr<handler_pool> make_pool(unsigned threads_max);
    bool can_one_call_block_handlers() const;
    void retry_threads_later();
    void on_io_exception(std::exception const& e);
    void share_input();
    template <class T>
    bool add_to(std::vector<std::weak_ptr<T>>& list, std::shared_ptr<T> const& item);

    std::string id_;
    int const process_;
    container_options options_;
    net::detail::signal_mask const signals_ = net::detail::signal_mask_for(options_.block_signals);
    bool tracing_ = false;
    std::shared_ptr<logger> const log_;
    exception_sink sink_;
    std::shared_ptr<gate> const gate_ = std::make_shared<gate>();
    std::shared_ptr<net::shared_input> input_;
    std::shared_ptr<handler_pool> pool_;
    std::shared_ptr<handler_pool> const
        own_pool_;  // no handlers; no thread while it has nothing to do
    std::shared_ptr<handler_pool> future_pool_;  // not stopped: it ends with its last user
    executor const own_strand_{own_executor()};
    std::shared_ptr<completion_queue> completions_;
    std::vector<std::shared_ptr<io_thread>> io_;
    std::atomic<std::size_t> next_io_{0};
    std::atomic<unsigned> loans_{0};
    std::atomic<std::uint64_t> next_name_{0};
    std::string unique_prefix_;
    std::function<void()> on_context_end_;
    std::atomic<bool> retries_threads_{false};
    container_order order_;

    std::mutex mutex_;
    bool stopping_ = false;
    std::vector<std::weak_ptr<contained_connection>> connections_;
    std::vector<std::weak_ptr<io::acceptor>> listeners_;
    std::vector<std::weak_ptr<std::function<void()>>> stop_hooks_;
};

}  // namespace sluice::client::detail
