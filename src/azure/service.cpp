// The state of one connection, and of an entity on it.
#include "azure/service.hpp"

#include "azure/lock_keeper.hpp"
#include "azure/token_keeper.hpp"
#include "azure/values.hpp"
#include "client/composed/timed_locks.hpp"
#include "codec/ascii_case.hpp"

namespace sluice::azure::detail {
namespace {

template <class T, class Make>
std::shared_ptr<T> share_by_path(std::map<std::string, std::weak_ptr<T>>& all,
                                 std::string const& path, Make make)
{
    std::erase_if(all, [](auto const& kept) { return kept.second.expired(); });
    auto found = all[path].lock();
    if (!found)
        all[path] = found = make();
    return found;
}

}  // namespace

service::service(client::connection connection, connection_string const& target,
                 token_source source, milliseconds request_timeout,
                 std::shared_ptr<link_retries> policy)
    : amqp{std::move(connection)},
      get_token{std::move(source)},
      renewable{target.signature.empty()},
      timeout{request_timeout.count() == 0 ? client::default_timeout : request_timeout},
      retries{std::move(policy)},
      cbs{amqp, "$cbs"},
      endpoint_{target.endpoint},
      entity_path_{target.entity_path}
{
    client::detail::expect_azure(amqp);
    keep_consumer_locks(amqp, timeout);
}

std::string service::entity_name(std::string name) const
{
    if (name.empty())
        name = entity_path_;
    if (name.empty())
        fail(error::invalid_argument,
             "the entity name is empty; pass one, or add EntityPath to the connection string");
    // The name is not quoted, because it may be a connection string passed by mistake.
    if (name.starts_with('/') || name.ends_with('/') || name.find("//") != name.npos
        || std::ranges::any_of(name, [](unsigned char c) { return c <= ' ' || c == '='; }))
        fail(error::invalid_argument,
             "the entity name has a space, an '=' or a stray '/'; write a name such as 'orders' or "
             "'events/Subscriptions/audit'");
    if (!entity_path_.empty()
        && !lower_case(name + '/').starts_with(lower_case(entity_path_ + '/')))
        fail(error::invalid_argument, "'" + name
                                          + "' is outside the connection string's EntityPath '"
                                          + entity_path_ + "'; use a string for the namespace");
    return name;
}

std::shared_ptr<token_keeper> service::keeper_for(std::string const& path)
{
    std::lock_guard const lock{mutex_};
    return share_by_path(keepers_, path,
                         [&] { return token_keeper::make(shared_from_this(), endpoint_, path); });
}

std::shared_ptr<management_node> service::management_for(std::string const& path)
{
    std::lock_guard const lock{mutex_};
    return share_by_path(nodes_, path, [&] {
        return std::make_shared<management_node>(amqp, path + "/$management");
    });
}

task<std::shared_ptr<token_keeper>> service::authorize(std::string path)
{
    auto keeper = keeper_for(path);
    if (keeper->current().expiry <= time_point::clock::now())
        co_await keeper->refresh();
    co_return keeper;
}

entity::entity(std::shared_ptr<service> on, std::shared_ptr<token_keeper> token,
               std::string const& path, std::string link_name)
    : owner_{std::move(on)},
      token_{std::move(token)},
      link_name_{std::move(link_name)},
      management_{owner_->management_for(path)}
{
}

message entity_request(std::string const& operation, value_map arguments,
                       std::string const& link_name, milliseconds timeout)
{
    // The service gives up first, so that its error arrives before our timeout.
    auto const limit = std::min<milliseconds>(timeout, std::chrono::hours{24}).count();
    message request{value{std::move(arguments)}};
    auto& properties = request.application_properties;
    properties["operation"] = "com.microsoft:" + operation;
    properties["type"] = "entity-mgmt";
    properties["associated-link-name"] = link_name;
    properties["com.microsoft:server-timeout"] = static_cast<std::uint32_t>(limit - limit / 10);
    return request;
}

task<message> entity::call(std::string operation, value_map arguments)
{
    auto request = entity_request(operation, std::move(arguments), link_name_, owner_->timeout);
    auto reply = co_await management_->request(std::move(request));
    require_success(reply, operation);
    co_return reply;
}

}  // namespace sluice::azure::detail
