// Finds the address that a link reads or writes, and the dynamic nodes of a connection.
#include "client/server/link_grants.hpp"

#include "client/driver/connection/peer_frames.hpp"
#include "client/server/server_requests.hpp"

namespace sluice::client::detail {
namespace {

/// The terminus at the server's end of `l`, as the attach `a` gives it.
terminus server_terminus(engine::link const& l, attach const& a)
{
    return l.role() == role::receiver ? target_of(a) : source_of(a);
}

/// A dynamic terminus with an address counts as that address, because a handler may use it.
bool asks_for_new_node(terminus const& t) { return t.dynamic && t.address.empty(); }

bool has_dynamic_node(engine::connection& on, std::string const& address)
{
    auto found = false;
    on.for_each_session([&](engine::session& s) {
        s.for_each_link([&](engine::link const& l) {
            attach const granted{.source = {l.options().source}, .target = {l.options().target}};
            found = found
                    || (l.state() == engine::link_state::attached
                        && asks_for_new_node(server_terminus(l, l.remote_attach()))
                        && server_terminus(l, granted).address == address);
        });
    });
    return found;
}

}  // namespace

amqp_error check_grants(net::sasl_user const& user, engine::connection& on,
                        engine::link const& asked)
{
    if (user.grants.empty())
        return {condition::unauthorized_access, "user '" + user.name + "' has no grants"};
    auto const& a = asked.remote_attach();
    auto const writes = asked.role() == role::receiver;
    if (writes && is_to_coordinator(a))
        return {};
    auto const node = server_terminus(asked, a);
    if (asks_for_new_node(node)
        || user.may(writes ? net::access::write : net::access::read, node.address)
        || (!node.address.empty() && has_dynamic_node(on, node.address)))
        return {};
    return {condition::unauthorized_access,
            "user '" + user.name + "' may not " + (writes ? "write to " : "read from ")
                + (node.address.empty() ? "every address, so the link needs an address"
                                        : "'" + node.address + "'")};
}

}  // namespace sluice::client::detail
