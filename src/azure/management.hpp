// Requests to the service's nodes: $cbs, $management and ENTITY/$management.
#pragma once

#include "client/composed/management_links.hpp"

#include <sluice/azure/link.hpp>

namespace sluice::azure::detail {

/// Opens its links at the first request, and again if they have ended. They have a session of their
/// own, because the service allows only 256 links on one. Thread-safe.
class management_node {
public:
    management_node(client::connection on, std::string const& address);

    /// @pre of both: this object outlives the task
    task<> open();
    task<message> request(message m);

private:
    client::detail::management_links links_;
};

/// The HTTP status of a reply; 0 if it has none.
std::int64_t status_of(message const& reply);
/// Throws unless the status is 2xx. `secret` is removed from the service's description.
void require_success(message const& reply, std::string const& what, std::string_view secret = {});

/// An entry of a reply's body, or a null value.
value const& reply_entry(message const& reply, std::string_view key);
/// The items of an entry that is a list or an array. @throws if it is neither
std::vector<value> const& reply_items(message const& reply, std::string_view key);
[[noreturn]] void fail_malformed_reply(std::string_view key);

}  // namespace sluice::azure::detail
