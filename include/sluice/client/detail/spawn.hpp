// A call that is composed of client calls is one coroutine. This starts it for any completion
// token.
#pragma once

#include <sluice/client/detail/reply.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/system_executor.hpp>
#include <boost/asio/use_future.hpp>

#include <functional>

#ifndef BOOST_ASIO_HAS_CO_AWAIT
#error "sluice::rabbitmq and sluice::azure need coroutines: remove BOOST_ASIO_DISABLE_CO_AWAIT"
#endif

// Qt defines `emit` as a macro.
#pragma push_macro("emit")
#undef emit

namespace sluice::client::detail {

template <class T = void>
using composed = boost::asio::awaitable<T>;

/// Calls `post`, which posts to `on`, unless that is a strand of a container that has stopped.
SLUICE_EXPORT void unless_container_stopped(boost::asio::any_io_executor const& on,
                                            std::function<void()> const& post);

/// Runs its first function at once, and passes the others to an executor. A coroutine therefore
/// makes its first client call inside the initiating function, and calls keep their order.
class eager_executor {
public:
    using inner_type = boost::asio::any_io_executor;

    /// Not a constructor: g++ would try to convert this class to inner_type for each copy.
    static eager_executor over(inner_type inner, std::shared_ptr<void const> kept)
    {
        eager_executor made;
        made.inner_ = std::move(inner);
        made.state_->kept = std::move(kept);
        return made;
    }
    bool operator==(eager_executor const&) const noexcept = default;

    template <class F>
    void execute(F f) const
    {
        if (state_->started.exchange(true))
            unless_container_stopped(inner_, [&] { inner_.execute(std::move(f)); });
        else
            f();
    }
    template <class Property>
        requires boost::asio::can_query_v<inner_type const&, Property>
    decltype(auto) query(Property const& p) const noexcept
    {
        return boost::asio::query(inner_, p);
    }
    template <class Property>
        requires boost::asio::can_prefer_v<inner_type const&, Property>
    eager_executor require(Property const& p) const
    {
        auto changed = *this;
        changed.inner_ = boost::asio::prefer(inner_, p);
        return changed;
    }

private:
    struct shared_state {
        std::atomic<bool> started{false};
        std::shared_ptr<void const> kept;  // until the coroutine has ended
    };

    inner_type inner_;
    std::shared_ptr<shared_state> state_ = std::make_shared<shared_state>();
};

template <class T>
struct completion_of {
    using signature = void(std::exception_ptr, T);
};
template <>
struct completion_of<void> {
    using signature = void(std::exception_ptr);
};

/// Takes the caller's signal to a coroutine's executor. The coroutine changes its own slot at each
/// step, so no other thread may emit there.
class signal_relay {
public:
    explicit signal_relay(boost::asio::any_io_executor on) : on_{std::move(on)} {}

    boost::asio::cancellation_slot slot() noexcept { return signal_.slot(); }
    /// Any thread. Does nothing once the relay is gone.
    SLUICE_EXPORT static void emit(std::weak_ptr<signal_relay> const& to,
                                   boost::asio::cancellation_type kind);

private:
    boost::asio::any_io_executor const on_;
    boost::asio::cancellation_signal signal_;
};

/// The result counts as work on a standard executor, or on an older one such as io_context::strand.
template <class Executor>
auto track_work(Executor const& on)
{
    if constexpr (boost::asio::execution::is_executor<Executor>::value)
        return boost::asio::prefer(on, boost::asio::execution::outstanding_work.tracked);
    else
        return boost::asio::make_work_guard(on);
}

/// The handler of a composed call's coroutine. It has no executor, so that Asio does not pass a
/// signal on a second time.
template <class Handler>
class composed_handler {
    using own_executor = boost::asio::associated_executor_t<Handler, executor>;
    static constexpr bool hosts_coroutine =
        std::is_convertible_v<own_executor, boost::asio::any_io_executor>
        && !is_future_executor<own_executor>
        && !std::is_same_v<own_executor, boost::asio::system_executor>;

public:
    composed_handler(Handler&& handler, executor const& fallback)
        : work_{detail::track_work(boost::asio::get_associated_executor(handler, fallback))},
          own_{boost::asio::get_associated_executor(handler, fallback)},
          handler_{std::move(handler)}
    {
    }

    /// The handler's executor if possible. A future does not depend on `fallback`, because its
    /// caller may wait for it there.
    boost::asio::any_io_executor coroutine_executor(executor const& fallback) const
    {
        if constexpr (hosts_coroutine) {
            return own_;
        } else {
            if constexpr (std::is_same_v<own_executor, boost::asio::any_completion_executor>)
                if (auto inner = unwrap_executor(own_))
                    return inner;
            return future_strand(fallback);
        }
    }
    void relay_signals_to(boost::asio::any_io_executor const& on)
    {
        auto slot = boost::asio::get_associated_cancellation_slot(handler_);
        if (!slot.is_connected())
            return;
        relay_ = std::make_shared<signal_relay>(on);
        slot.assign(std::bind_front(&signal_relay::emit, std::weak_ptr<signal_relay>{relay_}));
    }

    using cancellation_slot_type = boost::asio::cancellation_slot;
    cancellation_slot_type get_cancellation_slot() const noexcept
    {
        return relay_ ? relay_->slot() : cancellation_slot_type{};
    }

    template <class... Results>
    void operator()(Results... results)
    {
        if constexpr (hosts_coroutine)
            std::move(handler_)(std::move(results)...);
        else
            boost::asio::dispatch(own_,
                                  [handler = std::move(handler_),
                                   all = std::tuple<Results...>{std::move(results)...}]() mutable {
                                      std::apply(std::move(handler), std::move(all));
                                  });
    }

private:
    // Destroyed last: without work, the context may end.
    decltype(detail::track_work(std::declval<own_executor const&>())) work_;
    own_executor own_;
    Handler handler_;
    std::shared_ptr<signal_relay> relay_;
};

struct launch_coroutine {
    template <class Handler, class T>
    void operator()(Handler handler, executor const& fallback, composed<T> work) const
    {
        composed_handler<Handler> done{std::move(handler), fallback};
        auto on = done.coroutine_executor(fallback);
        done.relay_signals_to(on);
        auto waiting =
            runs_anywhere<Handler, typename completion_of<T>::signature> ? mark_waiting() : nullptr;
        boost::asio::co_spawn(
            boost::asio::any_io_executor{eager_executor::over(std::move(on), std::move(waiting))},
            std::move(work), std::move(done));
    }
};

/// The body of every composed `async_x`.
template <class T, class Token>
auto spawn(executor const& fallback, composed<T> work, Token&& token)
{
    return detail::launch<typename completion_of<T>::signature, launch_coroutine>(
        fallback, std::forward<Token>(token), std::move(work));
}

/// Runs `work` and the otherwise unused context `here` on the calling thread.
template <class T>
T run_to_completion(boost::asio::io_context& here, composed<T> work,
                    boost::asio::cancellation_slot slot)
{
    require_blocking_allowed();
    auto const waiting = mark_waiting();
    std::exception_ptr failure;
    std::optional<std::conditional_t<std::is_void_v<T>, std::tuple<>, T>> result;
    boost::asio::co_spawn(
        here, std::move(work),
        boost::asio::bind_cancellation_slot(slot, [&](std::exception_ptr e, auto... value) {
            failure = std::move(e);
            result.emplace(std::move(value)...);
        }));
    here.run();
    if (failure)
        std::rethrow_exception(failure);
    if (!result)
        net::throw_error(make_error_code(error::operation_aborted), {});
    if constexpr (!std::is_void_v<T>)
        return std::move(*result);
}

#ifdef __cpp_exceptions
template <class T>
T spawn(executor const&, composed<T> work, until_stopped token)
{
    boost::asio::io_context here;
    boost::asio::cancellation_signal signal;
    auto const cancel = [&] { signal.emit(boost::asio::cancellation_type::terminal); };
    std::stop_callback const on_stop{token.stop, [&] { boost::asio::post(here, cancel); }};
    try {
        if (!token.stop.stop_requested())
            return detail::run_to_completion(here, std::move(work), signal.slot());
    } catch (boost::system::system_error const& e) {
        // Asio throws its own code if the stop comes between two steps.
        if (e.code() != boost::asio::error::operation_aborted)
            throw;
    }
    net::throw_error(make_error_code(error::operation_aborted), "a stop was requested");
}
#endif

}  // namespace sluice::client::detail

#pragma pop_macro("emit")
