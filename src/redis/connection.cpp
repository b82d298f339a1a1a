// The Redis back end of channel<T>: passes requests to the driver's thread, and results back.
#include "channel/backend.hpp"
#include "client/driver/container_core.hpp"
#include "redis/driver.hpp"

#include <sluice/redis/connection.hpp>

#include <future>

namespace sluice::redis {
namespace detail {
namespace {

using channels::detail::port_core;

/// How long an acknowledgement waits for a request with which it can share a script.
constexpr milliseconds ack_linger{1};

/// Collects requests, so that a burst of calls costs one wake-up and one script.
class request_mailbox {
public:
    void put(std::vector<bytes> more)
    {
        std::lock_guard const lock{mutex_};
        if (requests_.empty())
            return requests_.swap(more);
        for (auto& request : more) requests_.push_back(std::move(request));
    }
    /// @returns whether the caller has to arrange for a take()
    bool announce()
    {
        std::lock_guard const lock{mutex_};
        return !requests_.empty() && !std::exchange(announced_, true);
    }
    std::vector<bytes> take()
    {
        std::lock_guard const lock{mutex_};
        announced_ = false;
        return std::exchange(requests_, {});
    }

private:
    std::mutex mutex_;
    std::vector<bytes> requests_;
    bool announced_ = false;
};

client::failure_ptr failure_from(fault const& why)
{
    if (!why)
        return nullptr;
    return std::make_shared<client::failure const>(
        client::failure{.code = why.code, .error = {}, .text = why.text});
}

fault closed_fault(error code) { return {make_error_code(code), "the Redis connection is closed"}; }

class redis_backend final : public channels::detail::backend,
                            public std::enable_shared_from_this<redis_backend> {
public:
    redis_backend(client::detail::container_core& container,
                  std::shared_ptr<client::detail::completion_queue> const& completions)
        : backend{container.next_io_thread(),
                  completions,
                  {.parks_sends = false, .ack_linger = ack_linger}},
          executor_{completions->get_executor()},
          log_{container.log()}
    {
        core_.on_open();  // the driver hides lost connections
    }
    ~redis_backend() override
    {
        if (driver_)
            io_->post([d = driver_] { d->close([] {}); });
    }

    void prepare(settings config)
    {
        auto to_log = [log = log_](std::string const& text) {
            log->write(client::log_level::warning, "redis", text);
        };
        driver_ = std::make_shared<driver>(
            std::make_shared<context>(
                context{io_->executor(), std::move(config), std::move(to_log)}),
            [weak = weak_from_this()](std::vector<request_result> const& results) {
                if (auto const self = weak.lock())
                    self->on_results(results);
            });
        on_container_stop_ = [this] { cancel(); };
    }
    void start(client::detail::container_core& container, primary::fault_handler const& done)
    {
        std::shared_ptr<std::function<void()>> const hook{shared_from_this(), &on_container_stop_};
        if (!container.add(hook) || !io_->post([d = driver_, done] { d->start(done); }))
            done(closed_fault(error::operation_aborted));
    }

    client::executor get_executor() const override { return executor_; }
    void warn(std::string_view text) const noexcept override
    {
        log_->write(client::log_level::warning, "channels", text);
    }
    void cancel() noexcept
    {
        end(error::operation_aborted, [] {});
    }
    void close() override
    {
        client::detail::require_blocking_allowed();
        auto const closed = std::make_shared<std::promise<void>>();
        auto const future = closed->get_future();
        end(error::closed_locally, [closed] { closed->set_value(); });
        auto const waiting = client::detail::mark_waiting();
        future.wait();
    }
    void ping(client::detail::reply_ptr<> r)
    {
        io_->post([d = driver_, r = std::move(r)]() mutable {
            d->ping([r = std::move(r)](reply const& pong) mutable {
                r->set(pong.failure.code, failure_from(pong.failure));
                r.release()->deliver();
            });
        });
    }

private:
    std::weak_ptr<backend> weak_self() override { return weak_from_this(); }
    /// While values keep arriving, the timer of lingering acknowledgements restarts itself.
    /// Otherwise the receiving thread would have to wake the timer's thread to start it.
    void on_time() override
    {
        {
            std::lock_guard const lock{mutex_};
            next_tick_ = std::exchange(delivered_, false) ? clock::now() + ack_linger
                                                          : clock::time_point::max();
        }
        backend::on_time();
    }
    clock::time_point own_deadline() const noexcept override { return next_tick_; }
    void transmit(std::vector<bytes> requests) override { mailbox_->put(std::move(requests)); }
    void after_transmit() override
    {
        if (mailbox_->announce())
            io_->post([d = driver_, mailbox = mailbox_] { d->submit(mailbox->take()); });
    }
    void on_results(std::vector<request_result> const& results)
    {
        with([&](port_core& core, auto) {
            for (auto const& result : results) {
                auto const* const failed = std::get_if<failed_request>(&result);
                if (!failed) {
                    auto const& answer = std::get<protocol::reply>(result);
                    delivered_ = delivered_ || std::holds_alternative<protocol::delivered>(answer);
                    core.on_reply(answer);
                } else if (failed->id != 0) {
                    core.refuse(failed->id, failed->why.code, failed->why.text,
                                failed->why.in_doubt);
                } else {
                    core.on_ended(failed->why.code, failed->why.text);
                }
            }
        });
    }
    void end(error code, std::function<void()> const& done)
    {
        with([&](port_core& core, auto) {
            core.flush_acks();
            transmit(core.take_requests());
            auto const why = closed_fault(code);
            core.on_ended(why.code, why.text);
        });
        auto const finish = [d = driver_, mailbox = mailbox_, done] {
            d->submit(mailbox->take());
            d->close(done);
        };
        if (!io_->post(finish))
            done();
    }

    client::executor const executor_;
    std::shared_ptr<client::detail::logger> const log_;
    std::shared_ptr<request_mailbox> const mailbox_ = std::make_shared<request_mailbox>();
    std::shared_ptr<driver> driver_;
    std::function<void()> on_container_stop_;
    bool delivered_ = false;  // since the last on_time(); guarded by mutex_, like next_tick_
    clock::time_point next_tick_ = clock::time_point::max();
};

/// A signal ends the connection only if the connect then fails.
class connect_canceller final : public client::detail::canceller {
public:
    explicit connect_canceller(std::weak_ptr<redis_backend> of) : of_{std::move(of)} {}

    /// @returns true for the first caller
    bool decide() noexcept { return !decided_.exchange(true); }
    void cancel() noexcept override
    {
        if (auto const live = decide() ? of_.lock() : nullptr)
            live->cancel();
    }

private:
    std::weak_ptr<redis_backend> of_;
    std::atomic<bool> decided_{false};
};

}  // namespace
}  // namespace detail

void connection::start(std::shared_ptr<client::detail::container_core> const& container,
                       std::string const& url, options o, client::detail::reply_ptr<connection> r)
{
    auto const made =
        std::make_shared<detail::redis_backend>(*container, container->make_completions());
    auto const waiter = std::make_shared<decltype(r)>(std::move(r));
    auto const cancelling = std::make_shared<detail::connect_canceller>(made);
    auto const done =
        [made, waiter, cancelling,
         completions = container->completions().shared_from_this()](detail::fault const& result) {
            auto const why =
                cancelling->decide() ? result : detail::closed_fault(error::operation_aborted);
            auto const failure = detail::failure_from(why);
            (*waiter)->set(why.code, failure, connection{why ? nullptr : made, failure});
            completions->complete(std::move(*waiter));
        };
    detail::settings config;
    if (auto const why = detail::read_settings(url, std::move(o), config))
        return done(why);
    made->prepare(std::move(config));
    if ((*waiter)->cancellable())
        (*waiter)->connect(cancelling);
    made->start(*container, done);
}

void connection::ping() const
{
    auto const target = std::static_pointer_cast<detail::redis_backend>(backend());
    client::detail::wait_for<>([&](client::detail::reply_ptr<> r) { target->ping(std::move(r)); });
}

}  // namespace sluice::redis
