// How the library holds a user's handler, which may be move-only. Not public.
#pragma once

#include <sluice/client/detail/awaitable.hpp>

#include <cstddef>
#include <functional>
#include <type_traits>
#include <utility>

namespace sluice::client::detail {

template <class F, template <class...> class Template>
inline constexpr bool is_instance_of = false;
template <class... T, template <class...> class Template>
inline constexpr bool is_instance_of<Template<T...>, Template> = true;

template <class Signature>
class unique_handler;

/// Holds any callable of this signature, and never copies it. It differs from a plain
/// std::move_only_function in three ways:
///  - A std::function is called directly, and an empty one makes an empty handler.
///  - Moving it runs no code of the user's, so that may happen on an I/O thread or under a lock.
///  - Calling an empty one throws std::bad_function_call.
template <class Result, class... Args>
class unique_handler<Result(Args...)> {
public:
    unique_handler() noexcept = default;
    unique_handler(std::nullptr_t) noexcept {}  // NOLINT(google-explicit-constructor)

    template <class F, class Callable = std::decay_t<F>>
        requires(!std::is_same_v<Callable, unique_handler>
                 && std::is_invocable_r_v<Result, Callable&, Args...>)
    unique_handler(F&& f)  // NOLINT(google-explicit-constructor): as in std::function
    {
        using returned = std::remove_cvref_t<std::invoke_result_t<Callable&, Args...>>;
        constexpr bool is_never_awaited =
            std::is_void_v<Result> && is_instance_of<returned, boost::asio::awaitable>;
        static_assert(!is_never_awaited,
                      "this handler cannot be a coroutine: use connection::consume(), or call "
                      "asio::co_spawn() in a plain handler");
        if constexpr (is_instance_of<Callable, std::move_only_function>) {
            if (!f)
                return;
        }
        if constexpr (is_instance_of<Callable, std::function>)
            function_ = std::forward<F>(f);
        else if constexpr (std::is_trivially_copyable_v<Callable>
                           && sizeof(Callable) <= 2 * sizeof(void*))
            callable_ = holder{std::forward<F>(f)};
        else
            callable_ = holder{std::in_place_type<pinned<Callable>>, std::forward<F>(f)};
    }

    explicit operator bool() const noexcept { return callable_ || function_; }

    Result operator()(Args&&... args) const
    {
        if (callable_) [[likely]]
            return callable_(std::forward<Args>(args)...);
        return function_(std::forward<Args>(args)...);
    }

private:
    using holder = std::move_only_function<Result(Args&&...) &>;

    /// Cannot be moved, so the holder keeps it on the heap.
    template <class Callable>
    struct pinned {
        explicit pinned(Callable const& f) : target(f) {}
        explicit pinned(Callable&& f) : target(std::move(f)) {}
        pinned(pinned&&) = delete;

        Result operator()(Args&&... args)
        {
            return std::invoke_r<Result>(target, std::forward<Args>(args)...);
        }

        Callable target;
    };

    mutable holder callable_;
    std::function<Result(Args...)> function_;
};

}  // namespace sluice::client::detail
