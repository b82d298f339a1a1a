// The Asio service that holds the pool for futures.
#include "client/threads/future_pool.hpp"

#include <sluice/client/detail/reply.hpp>

#include <mutex>

namespace sluice::client::detail {
namespace {

class future_service final : public boost::asio::execution_context::service {
public:
    using key_type = future_service;
    static inline boost::asio::execution_context::id id;

    explicit future_service(boost::asio::execution_context& owner) : service{owner} {}

    static future_service& of(boost::asio::any_io_executor const& handlers)
    {
        return boost::asio::use_service<future_service>(
            boost::asio::query(handlers, boost::asio::execution::context));
    }
    std::shared_ptr<handler_pool> pool() const
    {
        std::lock_guard const lock{mutex_};
        return pool_;
    }
    void swap_pool(std::shared_ptr<handler_pool>& other)
    {
        std::lock_guard const lock{mutex_};
        pool_.swap(other);
    }

private:
    /// Keeps the pool: a future must get its error also after the container has stopped.
    void shutdown() override {}

    mutable std::mutex mutex_;
    std::shared_ptr<handler_pool> pool_;
};

}  // namespace

void set_future_pool(boost::asio::any_io_executor const& handlers,
                     std::shared_ptr<handler_pool> pool)
{
    future_service::of(handlers).swap_pool(pool);
}

executor future_strand(executor const& handlers)
{
    auto const pool = future_service::of(handlers.get_inner_executor()).pool();
    return pool ? executor{boost::asio::any_io_executor{pool->get_executor()}} : handlers;
}

}  // namespace sluice::client::detail
