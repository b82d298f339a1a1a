// An accept on the link, and after a refusal at the entity's management node.
#include "tools/common/service_bus_source.hpp"

#include "azure/lock_keeper.hpp"
#include "azure/locks.hpp"
#include "azure/service.hpp"
#include "client/composed/timed_locks.hpp"
#include "client/state/source_profile.hpp"
#include "tools/common/plain_text.hpp"

#include <boost/asio/co_spawn.hpp>

#include <chrono>
#include <exception>
#include <utility>

namespace sluice::tools {

struct service_bus_source::entity {
    static constexpr std::chrono::seconds request_timeout{30};
    static constexpr std::chrono::seconds retry_delay{1};
    static constexpr std::chrono::seconds retry_for{60};  // the default duration of a lock
    static constexpr std::int64_t status_lock_lost = 410;

    entity(client::connection const& on, client::receiver const& link)
        : connection{on}, link_name{link.name()}, node{on, link.address() + "/$management"}
    {
    }

    message completion_of(uuid token) const
    {
        value_map arguments;
        arguments["disposition-status"] = "completed";
        arguments["lock-tokens"] = azure::detail::lock_tokens(token);
        return azure::detail::entity_request("update-disposition", std::move(arguments), link_name,
                                             request_timeout);
    }

    /// A delivery takes only one outcome, so the further tries name its lock.
    static azure::detail::task<> accept(std::shared_ptr<entity> self, client::delivery d)
    {
        using clock = std::chrono::steady_clock;
        auto const token = azure::detail::lock_token_of(d.tag());
        try {
            co_await d.async_settle(client::delivery::accepted_state());
            co_return;
        } catch (boost::system::system_error const&) {
            if (!token)
                throw;
        }
        for (auto const deadline = clock::now() + retry_for;;) {
            co_await self->connection.async_sleep(retry_delay);
            auto is_lost = false;
            try {
                auto request = self->completion_of(*token);
                auto const reply = co_await self->node.request(std::move(request));
                is_lost = azure::detail::status_of(reply) == status_lock_lost;
                azure::detail::require_success(reply, "accepting a message");
                co_return;
            } catch (boost::system::system_error const&) {
                if (is_lost || clock::now() > deadline)
                    throw;
            }
        }
    }

    client::connection connection;
    std::string link_name;
    azure::detail::management_node node;
};

receiver_settle_mode service_bus_source::settle_mode(client::connection const& on,
                                                     std::string const& address)
{
    return client::detail::has_azure_login(on) && !client::detail::is_event_hub(address)
               ? receiver_settle_mode::second
               : receiver_settle_mode::first;
}

bool service_bus_source::is_locked(client::delivery const& d, bytes_view start)
{
    return !d.settled() && azure::detail::is_locked(d.tag(), start);
}

service_bus_source::service_bus_source(client::connection const& on, client::receiver const& link)
    : entity_{std::make_shared<entity>(on, link)},
      locks_{azure::detail::keep_locks(on, link, entity::request_timeout)}
{
}

void service_bus_source::accept(client::delivery d, completion done) const
{
    auto report = [done = std::move(done)](std::exception_ptr const& failure) {
        if (!failure)
            return done({});
        try {
            std::rethrow_exception(failure);
        } catch (std::exception const& e) {
            done("the service did not confirm an accept, so it may deliver that message again: "
                 + plain_text(e));
        }
    };
    boost::asio::co_spawn(entity_->connection.get_executor(), entity::accept(entity_, std::move(d)),
                          std::move(report));
}

}  // namespace sluice::tools
