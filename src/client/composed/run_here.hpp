// The blocking form of a composed call.
#pragma once

#include <sluice/client/detail/spawn.hpp>

#include <boost/asio/io_context.hpp>

namespace sluice::client::detail {

/// Runs `work` on the calling thread, so that it does not depend on the handler threads.
template <class T>
T run_here(composed<T> work)
{
    require_blocking_allowed();
    auto const waiting = mark_waiting();
    boost::asio::io_context here;
    std::exception_ptr failure;
    std::optional<std::conditional_t<std::is_void_v<T>, std::tuple<>, T>> result;
    boost::asio::co_spawn(here, std::move(work), [&](std::exception_ptr e, auto... value) {
        failure = std::move(e);
        result.emplace(std::move(value)...);
    });
    here.run();
    if (failure)
        std::rethrow_exception(failure);
    if (!result)
        net::throw_error(make_error_code(error::operation_aborted), {});
    if constexpr (!std::is_void_v<T>)
        return std::move(*result);
}

}  // namespace sluice::client::detail
