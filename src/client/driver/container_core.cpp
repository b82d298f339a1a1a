// I/O threads, the handler pool, and the end of both.
#include "client/driver/container_core.hpp"

#include "client/threads/endpoint.hpp"
#include "client/threads/future_pool.hpp"
#include "client/threads/handler_wait.hpp"
#include "io/pump.hpp"
#include "io/turn_loop.hpp"
#include "net/openssl_lifetime.hpp"
#include "net/platform/platform.hpp"
#include "net/random_hex.hpp"
#include "net/shared_input.hpp"

#include <boost/asio/steady_timer.hpp>

#include <cstdio>

namespace sluice::client::detail {
namespace {

constexpr unsigned own_threads_max = 16;
constexpr milliseconds settlement_grace{1'000};
/// A handler that has used up the destructor's time may have waited for a call that the abort ends.
constexpr milliseconds aborted_handler_grace{1'000};

/// Holds the log weakly, because the log holds the pool that holds this function.
std::function<void(std::exception_ptr)> exceptions_to(std::weak_ptr<logger> to)
{
    return [to = std::move(to)](std::exception_ptr const& what) {
        auto const log = to.lock();
        if (set_exception_is_logged(false) || !log)
            return;
        try {
            try {
                std::rethrow_exception(what);
            } catch (...) {
                log->write(log_level::error, "handler exceptions",
                           "a handler " + what_was_thrown());
            }
        } catch (std::bad_alloc const&) {
            log->write(log_level::error, "handler exceptions", "a handler threw");
        }
    };
}

}  // namespace

container_core::container_core(container_options options)
    : id_{options.id.empty() ? "sluice-" + net::random_hex(12) : options.id},
      process_{platform::process_id()},
      options_{std::move(options)},
      tracing_{trace_wanted()},
      log_{std::make_shared<logger>(std::move(options_.log), options_.log_threshold)},
      sink_{std::make_shared<std::function<void(std::exception_ptr)>>(
          options_.on_exception ? options_.on_exception : exceptions_to(log_))},
      own_pool_{make_pool(own_threads_max)},
      unique_prefix_{net::random_hex(12)}
{
    net::keep_openssl();  // before the application uses it, for example for its own SSL_CTX
    log_->run_on(own_executor());
    if (!options_.handler_executor)
        options_.handler_executor = options_.io_executor;
    if (!options_.handler_executor)
        pool_ = make_pool(options_.handler_threads_max);
    auto const handlers = pool_ ? pool_->get_executor() : *options_.handler_executor;
    completions_ =
        std::make_shared<completion_queue>(boost::asio::make_strand(handlers), sink_, gate_, pool_);
    if (options_.io_executor)
        io_.push_back(std::make_shared<io_thread>(*options_.io_executor));
    auto const report = [this](std::exception const& e) { on_io_exception(e); };
    while (io_.size() < std::max(options_.io_threads, 1u))
        io_.push_back(std::make_shared<io_thread>(report, signals_));
    if (options_.handler_executor)
        ++user_executors;
    if (!options_.io_executor)
        share_input();
}

void container_core::on_io_exception(std::exception const& e)
{
    log_->write(log_level::error, "I/O thread exceptions", e.what());
    if (!io::is_bad_alloc(e))
        return;
    auto const all = net::detail::retry_allocation([this] {
        std::lock_guard const lock{mutex_};
        return connections_;
    });
    for (auto const& c : all)
        if (auto const live = c.lock())
            live->fail_if_connecting();
}

void container_core::share_input()
{
    input_ = net::shared_input::make();
    if (!input_)
        return;
    for (auto const& io : io_) input_->serve(io->context());
    if (pool_)
        pool_->read_while_idle(input_);
}

container_core::~container_core()
{
    if (options_.handler_executor)
        --user_executors;
}

std::shared_ptr<handler_pool> container_core::make_pool(unsigned threads_max)
{
    auto const starved = [this] { retry_threads_later(); };
    return handler_pool::make(threads_max, sink_, starved, signals_);
}

void container_core::serve_futures()
{
    auto const weak = weak_from_this();  // The pool can outlive this object.
    auto const thrown = [weak](std::exception_ptr const& what) {
        if (auto const self = weak.lock())
            self->report(what);
    };
    auto const starved = [weak] {
        if (auto const self = weak.lock())
            self->retry_threads_later();
    };
    future_pool_ = handler_pool::make(
        own_threads_max, std::make_shared<exception_sink::element_type>(thrown), starved, signals_);
    set_future_pool(completions_->get_executor().get_inner_executor(), future_pool_);
}

/// In direct mode the context may be destroyed without running the aborts that stop() posts.
void container_core::watch_io_executor()
{
    if (!options_.io_executor)
        return;
    on_context_end_ = [this] {
        stop();
        io_.front()->leave_executor();
        for (auto const& l : listeners_)
            if (auto const live = l.lock())
                live->abort_now();
        for (auto const& c : connections_)
            if (auto const live = c.lock())
                live->end_with_context();
    };
    on_shutdown(boost::asio::query(*options_.io_executor, boost::asio::execution::context),
                std::shared_ptr<std::function<void()>>{shared_from_this(), &on_context_end_});
}

/// The system refused a pool a thread. The pool may have none, so an I/O thread times the retry.
void container_core::retry_threads_later()
{
    if (retries_threads_.exchange(true))
        return;
    io_.front()->post([this, self = shared_from_this()] {
        log_->write(log_level::warning, "threads", "cannot start a thread; handlers wait for one");
        net::detail::retry_allocation([&] {
            auto timer = std::make_shared<boost::asio::steady_timer>(io_.front()->executor(),
                                                                     milliseconds{50});
            timer->async_wait([this, self, timer](error_code) {
                if (std::lock_guard const lock{mutex_}; stopping_)
                    return;
                retries_threads_ = false;
                own_pool_->retry();
                if (own_pool_->threads() == 0)
                    log_->report_missing_thread();
                future_pool_->retry();
                if (pool_)
                    pool_->retry();
            });
        });
    });
}

std::shared_ptr<completion_queue> container_core::make_completions(
    completion_queue const* parent) const
{
    return std::make_shared<completion_queue>(make_sibling_strand(completions_->get_executor()),
                                              sink_, parent ? parent->handlers() : gate_, pool_);
}

bool container_core::can_one_call_block_handlers() const
{
    return application_loop() || handler_threads_max() == 1;
}

executor container_core::make_library_strand() const
{
    return can_one_call_block_handlers() ? make_own_strand()
                                         : make_sibling_strand(completions_->get_executor());
}

std::shared_ptr<completion_queue> container_core::make_library_completions() const
{
    return std::make_shared<completion_queue>(make_library_strand(), sink_, gate_,
                                              can_one_call_block_handlers() ? own_pool_ : pool_);
}

std::shared_ptr<io_thread> container_core::next_io_thread() noexcept
{
    return io_[next_io_.fetch_add(1, std::memory_order_relaxed) % io_.size()];
}

template <class T>
bool container_core::add_to(std::vector<std::weak_ptr<T>>& list, std::shared_ptr<T> const& item)
{
    std::lock_guard const lock{mutex_};
    if (stopping_)
        return false;
    if (list.size() == list.capacity()) {  // A sweep at each call would take quadratic time.
        std::erase_if(list, [](auto const& held) { return held.expired(); });
        list.reserve(2 * list.size());
    }
    list.push_back(item);
    return true;
}

bool container_core::add(std::shared_ptr<contained_connection> const& connection)
{
    return add_to(connections_, connection);
}
bool container_core::add(std::shared_ptr<io::acceptor> const& listener)
{
    return add_to(listeners_, listener);
}
bool container_core::add(std::shared_ptr<std::function<void()>> const& hook)
{
    return add_to(stop_hooks_, hook);
}

std::string container_core::unique_name(std::string_view prefix)
{
    return std::string{prefix} + "-" + unique_prefix_ + "-"
           + std::to_string(next_name_.fetch_add(1, std::memory_order_relaxed));
}

void container_core::stop()
{
    // In the child of a fork() there are none of its threads to join, and the sockets are the
    // parent's as well: the least that ends them here would end them there.
    if (platform::process_id() != process_) {
        std::ignore = new std::shared_ptr<container_core>{shared_from_this()};  // for good
        return;
    }

    {
        std::lock_guard const lock{mutex_};
        if (std::exchange(stopping_, true))
            return;
    }
    auto const waiting = mark_waiting();  // A close may be waiting for the handler that calls this.
    gate_->close();
    handler_wait::settings how{
        .timeout = default_timeout, .except = std::this_thread::get_id(), .counts_queued = false};
    how.counts_replies = !options_.io_executor;  // In direct mode, nothing may be running the I/O.
    how.loop = options_.handler_executor;  // This thread may be the only one that runs it.
    handler_wait settling{gate_, how};
    settling.wait_here();                 // Running handlers can still settle.
    settling.report_interruption(*log_, "container");
    for (auto const& hook : stop_hooks_)  // The lists no longer change.
        if (auto const live = hook.lock())
            (*live)();
    for (auto const& l : listeners_)
        if (auto const live = l.lock())
            live->start_abort();
    for (auto const& c : connections_)
        if (auto const live = c.lock())
            live->start_abort(settlement_grace);
    for (auto const& io : io_) io->stop();
    own_pool_->stop();
    if (pool_) {
        pool_->stop();
    } else {
        how.timeout = std::max(settling.time_left(), aborted_handler_grace);
        how.up_to = gate::code::completion;
        how.counts_replies = false;
        handler_wait running{gate_, how};
        running.wait_here();
        running.report(*log_, "container");
        gate_->abandon_coroutines();
    }
    log_->close();
}

}  // namespace sluice::client::detail
