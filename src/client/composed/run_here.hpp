// The blocking form of a composed call.
#pragma once

#include <sluice/client/detail/spawn.hpp>

#include <boost/asio/io_context.hpp>

namespace sluice::client::detail {

/// Runs `work` on the calling thread, so that it does not depend on the handler threads.
template <class T>
T run_here(composed<T> work)
{
    boost::asio::io_context here;
    return detail::run_to_completion(here, std::move(work), {});
}

}  // namespace sluice::client::detail
