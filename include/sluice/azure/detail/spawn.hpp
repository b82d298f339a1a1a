// Each operation is one coroutine. This starts it for any completion token.
#pragma once

#include <sluice/client/lean.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/use_future.hpp>

namespace sluice::azure::detail {

class entity;
class service;

template <class T = void>
using task = boost::asio::awaitable<T>;

template <class T>
struct completion {
    using signature = void(std::exception_ptr, T);
};
template <>
struct completion<void> {
    using signature = void(std::exception_ptr);
};

/// Runs `work` on the handler's executor, so that cancellation never crosses threads.
template <class T, class Token>
auto spawn(client::executor fallback, task<T> work, Token&& token)
{
    namespace asio = boost::asio;
    return asio::async_initiate<Token, typename completion<T>::signature>(
        []<class Handler>(Handler&& handler, client::executor const& other, task<T> run) {
            asio::any_io_executor on = other;
            using own = asio::associated_executor_t<std::decay_t<Handler>, client::executor>;
            if constexpr (std::is_convertible_v<own, asio::any_io_executor>)
                on = asio::get_associated_executor(handler, other);
            asio::co_spawn(on, std::move(run), std::forward<Handler>(handler));
        },
        token, std::move(fallback), std::move(work));
}

}  // namespace sluice::azure::detail
