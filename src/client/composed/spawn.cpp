// What composed calls need from the inside of the client.
#include "client/threads/handler_pool.hpp"

#include <sluice/client/detail/spawn.hpp>

namespace sluice::client::detail {

void unless_container_stopped(boost::asio::any_io_executor const& on,
                              std::function<void()> const& post)
{
    auto const* const strand = on.target<executor>();
    if (!strand || strand->running_in_this_thread())
        return post();
    auto const inner = strand->get_inner_executor();
    auto const* const pool = inner.target<handler_pool::executor_type>();
    if (!pool)
        return post();
    static_cast<handler_pool&>(pool->query(boost::asio::execution::context)).unless_stopped(post);
}

void signal_relay::emit(std::weak_ptr<signal_relay> const& to, boost::asio::cancellation_type kind)
{
    auto const relay = to.lock();
    if (!relay)
        return;
    auto const emit_there = [to, kind] {
        if (auto const live = to.lock())
            live->signal_.emit(kind);
    };
    unless_container_stopped(relay->on_, [&] { boost::asio::dispatch(relay->on_, emit_there); });
}

}  // namespace sluice::client::detail
