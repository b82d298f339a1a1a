// Sends a new token before the previous one expires.
#include "client/composed/token_loop.hpp"
#include "rabbitmq/names.hpp"

#include <sluice/codec/printable.hpp>
#include <sluice/rabbitmq/management.hpp>
#include <sluice/rabbitmq/token_renewal.hpp>

#include <algorithm>
#include <atomic>

namespace sluice::rabbitmq {

using namespace std::chrono_literals;
using std::chrono::milliseconds;

struct token_renewal::state {
    /// Holds the state only between its steps, so that renewal ends with the last handle.
    static client::detail::composed<milliseconds> put(std::weak_ptr<state> weak,
                                                      client::connection on);

    client::detail::unique_handler<access_token()> fetch;
    std::shared_ptr<client::detail::token_loop> loop;
    management links;  // empty after a failure
    std::atomic<std::uint64_t> renewals{0};
};

client::detail::composed<milliseconds> token_renewal::state::put(std::weak_ptr<state> weak,
                                                                 client::connection on)
{
    management links;
    if (auto const self = weak.lock())
        links = std::exchange(self->links, {});
    // Opening waits for a reconnect. The token is fetched afterwards, so that it is still valid.
    if (management_options const options{.restore_topology = false}; !links)
        links = co_await management::async_open(on, options);
    access_token token;
    if (auto const self = weak.lock())
        client::detail::call_token_provider(on, [&] { token = self->fetch(); });
    else
        co_return 0ms;
    if (token.expires_in <= 0ms)
        refuse("the token provider returned an expired token; set access_token::expires_in");
    auto const lifetime = std::min<milliseconds>(token.expires_in, 48h);
    auto const due = std::chrono::steady_clock::now() + lifetime / 2;
    // The broker closes the connection over a token that expired while it waited for a reconnect.
    auto const timeout = std::clamp(lifetime / 4, 100ms, client::default_timeout);
    co_await links.async_set_token(std::move(token.text), timeout);
    if (auto const self = weak.lock()) {
        self->links = links;
        ++self->renewals;
    }
    co_return std::chrono::ceil<milliseconds>(due - std::chrono::steady_clock::now());
}

token_renewal::token_renewal(client::connection const& connection,
                             client::detail::unique_handler<access_token()> fetch)
{
    require_supported(connection.remote());
    if (!fetch)
        refuse("the token provider is empty; pass a function that returns a token");
    state_ = std::make_shared<state>();
    state_->fetch = std::move(fetch);
    client::detail::token_loop::callbacks calls;
    calls.put = [weak = std::weak_ptr{state_}, connection] { return state::put(weak, connection); };
    calls.on_failure = [connection](std::string const& why) {
        connection.default_session().log(client::log_level::warning, "token",
                                         "token renewal failed and is retried: " + printable(why));
    };
    state_->loop = std::make_shared<client::detail::token_loop>(
        connection, io::backoff{.first = 100ms, .max = 5s}, std::move(calls));
    state_->loop->renew_after(0ms);
}

std::uint64_t token_renewal::renewals() const noexcept
{
    return state_ ? state_->renewals.load() : 0;
}

}  // namespace sluice::rabbitmq
