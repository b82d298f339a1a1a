// Chooses between a node and Redis.
#include "tools/channel/store.hpp"

#include <sluice/redis/connection.hpp>

#include <boost/beast/core/string.hpp>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <print>
#include <stdexcept>
#include <string_view>

namespace sluice::tools {

channels::store connect_store(client::container& container, peer_options const& peer)
{
    constexpr std::array redis_schemes{"redis://", "rediss://", "valkey://", "valkeys://"};
    if (std::ranges::none_of(redis_schemes, [&](std::string_view scheme) {
            return boost::beast::iequals(peer.url.substr(0, scheme.size()), scheme);
        })) {
        if (!peer.address.empty())
            std::print(stderr, "warning: --address has no effect; NAME selects the channel\n");
        if (!peer.link_name.empty())
            std::print(stderr, "warning: --link-name has no effect on a channel\n");
        return container.connect(peer.url, peer.connection());
    }
#ifdef SLUICE_HAVE_REDIS
    if (!peer.sasl.empty() || !peer.mechanisms.empty() || !peer.address.empty()
        || !peer.container_id.empty() || !peer.link_name.empty() || peer.trace
        || !peer.vhost.empty())
        throw std::invalid_argument{
            "--sasl, --sasl-mechanism, --address, --container-id, "
            "--link-name, --vhost and --trace apply to AMQP only, not to Redis"};
    redis::options o{.user = peer.user,
                     .password = peer.password,
                     .allow_plain_unencrypted = peer.allow_plain_unencrypted,
                     .tls = peer.tls};
    o.tls.verify = !peer.tls_insecure;
    // A key password in the environment is there for many commands, so it may go unused.
    if (o.tls.cert_file.empty()
        && std::getenv("SLUICE_TLS_KEY_PASSWORD"))  // NOLINT(concurrency-mt-unsafe)
        o.tls.key_password.clear();
    // NOLINTNEXTLINE(cppcoreguidelines-slicing): the store handle shares the connection.
    return redis::connect(container, peer.url, std::move(o));
#else
    throw std::invalid_argument{
        "this build has no Redis support; configure it with -DSLUICE_REDIS=ON"};
#endif
}

}  // namespace sluice::tools
