// The management handle and its calls.
#include "client/composed/run_here.hpp"
#include "rabbitmq/http.hpp"
#include "rabbitmq/management_state.hpp"
#include "rabbitmq/names.hpp"
#include "rabbitmq/restoration.hpp"

namespace sluice::rabbitmq {

management::management(client::connection const& on, management_options const& options)
    : state_{std::make_shared<state>(on, options)}
{
    if (options.restore_topology)
        state_->registration =
            on.on_reconnect([weak = std::weak_ptr{state_}](client::reconnect_step step) {
                if (auto live = weak.lock())
                    std::make_shared<restoration>(live, std::move(step))->start();
            });
}

client::executor management::get_executor() const { return state_->connection.get_executor(); }

management management::open(client::connection const& on, management_options const& options)
{
    return client::detail::run_here(open_task(on, options));
}

queue_info management::run(request r) const
{
    return client::detail::run_here(query_task(*this, std::move(r)));
}

management::task<management> management::open_task(client::connection on,
                                                   management_options options)
{
    require_supported(on.remote());
    management const opened{on, options};
    co_await opened.state_->open();
    co_return opened;
}

management::task<queue_info> management::query_task(management self, request r)
{
    auto const body = co_await self.state_->carry_out(std::move(r));
    co_return http::queue_info_of(body);
}

management::task<std::uint64_t> management::count_task(management self, request r)
{
    auto const info = co_await query_task(std::move(self), std::move(r));
    co_return info.message_count;
}

management::task<> management::change_task(management self, request r)
{
    co_await self.state_->carry_out(std::move(r));
}

}  // namespace sluice::rabbitmq
