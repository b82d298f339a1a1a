// Associates the context of a container's handlers with the pool that completes its futures.
#pragma once

#include "client/threads/handler_pool.hpp"

namespace sluice::client::detail {

/// Makes future_strand() use `pool` for every executor with the context of `handlers`. If
/// containers share a context, the newest pool serves them all.
void set_future_pool(boost::asio::any_io_executor const& handlers,
                     std::shared_ptr<handler_pool> pool);

}  // namespace sluice::client::detail
