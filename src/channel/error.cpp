// The texts of the errors of channels: what was wrong, and what to do.
#include "codec/never_destroyed.hpp"

#include <sluice/channel/error.hpp>

namespace sluice::channels {
namespace {

char const* text(errc e) noexcept
{
    switch (e) {
    case errc::channel_closed:
        return "the channel is closed; buffered values can still be received, but none can be sent";
    case errc::channel_destroyed:
        return "the channel was destroyed with its values; open it again to create a new one";
    case errc::channel_stopped: return "this channel handle was stopped; open a new one";
    case errc::expired:
        return "the value was requeued before it was acknowledged (visibility timeout or lost "
               "connection); acknowledge sooner, set renews or increase visibility_timeout";
    case errc::mismatch:
        return "the channel exists with different options; use the same options or another name";
    case errc::not_found:
        return "there is no channel of that name; set `create`, or create the channel first";
    case errc::not_allowed:
        return "permission denied; check the user's credentials and permissions on the server";
    case errc::limit: return "a server limit was reached; send less or raise the limit";
    case errc::malformed: return "the server rejected the request as invalid";
    case errc::undecodable:
        return "a value could not be decoded; it becomes a dead letter unless the channel is "
               "at_most_once (see take_undecodable)";
    case errc::other_connection:
        return "the channels of a select must be in one place; open all of them on the same "
               "connection and, on Redis Cluster, give their names the same {tag}";
    case errc::at_most_once_refused:
        return "an at_most_once channel has no acknowledgements; use at_least_once for recv_ack, "
               "async_ack or capacity 0";
    case errc::not_a_node:
        return "this peer has no channels; connect to a Sluice node (`sluice node`, 1.6 or later) "
               "or to Redis";
    case errc::protocol_broken:
        return "the server sent an invalid reply; check its address and version";
    case errc::handler_failed: return "the handler of the selected case threw an exception";
    case errc::incompatible_data:
        return "the stored data is not a channel that this version can use, and was left "
               "unchanged; upgrade Sluice or use another name";
    case errc::server_error:
        return "the server refused the command; check its configuration and log";
    }
    return "unknown channel error";
}

class channel_category final : public std::error_category {
public:
    char const* name() const noexcept override { return "sluice.channel"; }
    std::string message(int value) const override { return text(static_cast<errc>(value)); }
};

}  // namespace

std::error_category const& category() noexcept
{
    static never_destroyed<channel_category const> const instance;
    return *instance;
}

undecodable_value::undecodable_value(bytes octets, std::string const& what)
    : boost::system::system_error{net::error_code{make_error_code(errc::undecodable)}, what},
      octets_{std::move(octets)}
{
}

undecodable_value::~undecodable_value() = default;

}  // namespace sluice::channels
