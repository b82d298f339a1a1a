// A call that is composed of client calls is one coroutine. This starts it for any completion
// token.
#pragma once

#include <sluice/client/detail/reply.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/system_executor.hpp>
#include <boost/asio/use_future.hpp>

#include <functional>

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

/// Continues `work` on the handler's executor, so that cancellation never crosses threads. A future
/// does not depend on `fallback`, because its caller may wait for it there.
template <class T, class Token>
auto spawn(executor fallback, composed<T> work, Token&& token)
{
    namespace asio = boost::asio;
    using signature = typename completion_of<T>::signature;
    return asio::async_initiate<Token, signature>(
        []<class Handler>(Handler&& handler, executor const& other, composed<T> run) {
            asio::any_io_executor on;
            using own = asio::associated_executor_t<std::decay_t<Handler>, executor>;
            if constexpr (std::is_convertible_v<own, asio::any_io_executor>
                          && !is_future_executor<own>)
                on = asio::get_associated_executor(handler, other);
            else
                on = future_strand(other);
            auto waiting =
                runs_anywhere<std::decay_t<Handler>, signature> ? mark_waiting() : nullptr;
            asio::co_spawn(
                asio::any_io_executor{eager_executor::over(std::move(on), std::move(waiting))},
                std::move(run), std::forward<Handler>(handler));
        },
        token, std::move(fallback), std::move(work));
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

#if defined(__cpp_lib_jthread) && defined(__cpp_exceptions)
template <class T>
T spawn(executor, composed<T> work, until_stopped token)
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
