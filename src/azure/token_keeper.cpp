// Claims-based security: a token is valid for one connection, and a link ends when it expires.
#include "azure/token_keeper.hpp"

#include "azure/values.hpp"

#include <boost/asio/detached.hpp>

namespace sluice::azure::detail {
namespace {

namespace asio = boost::asio;

constexpr milliseconds renewal_delay_min{250};
constexpr milliseconds renewal_delay_max = std::chrono::minutes{30};
constexpr milliseconds renewal_backoff_max = std::chrono::seconds{30};

milliseconds time_left(access_token const& token)
{
    return milliseconds{timestamp::from(token.expiry).milliseconds
                        - timestamp::from(time_point::clock::now()).milliseconds};
}

bool refuses_token(message const& reply)
{
    auto const status = status_of(reply);
    return status / 100 == 4 && status != 408 && status != 429;
}

}  // namespace

std::shared_ptr<token_keeper> token_keeper::make(std::shared_ptr<service> on,
                                                 std::string const& endpoint,
                                                 std::string const& path)
{
    auto made = std::make_shared<token_keeper>(std::move(on), endpoint, path);
    std::weak_ptr const weak{made};
    client::detail::token_loop::callbacks calls;
    calls.put = [weak] { return renew(weak); };
    calls.on_failure = [weak](std::string const& why) {
        if (auto const self = weak.lock())
            self->warn(why);
    };
    auto const& amqp = made->service_->amqp;
    made->loop_ = std::make_shared<client::detail::token_loop>(
        amqp, io::backoff{.first = renewal_delay_min, .max = renewal_backoff_max},
        std::move(calls));
    made->step_ = amqp.on_reconnect([weak](client::reconnect_step step) {
        if (auto const self = weak.lock())
            asio::co_spawn(self->loop_->get_executor(), restore(self, std::move(step)),
                           asio::detached);
    });
    return made;
}

token_keeper::token_keeper(std::shared_ptr<service> on, std::string const& endpoint,
                           std::string const& path)
    : service_{std::move(on)}, path_{path}, audience_{"sb://" + endpoint + '/' + path}
{
}

access_token token_keeper::current()
{
    std::lock_guard const lock{mutex_};
    return token_;
}

access_token token_keeper::fetch() const
{
    access_token token;
    client::detail::call_token_provider(service_->amqp,
                                        [&] { token = service_->get_token(audience_); });
    if (token.text.empty())
        fail(error::invalid_argument,
             "the token for '" + audience_ + "' is empty; check connection_options::token");
    if (time_left(token).count() <= 0)
        fail(error::invalid_argument,
             "the token for '" + audience_
                 + "' has expired; check its expiry and this machine's clock");
    return token;
}

task<message> token_keeper::put(access_token token)
{
    message request{token.text};
    auto& properties = request.application_properties;
    properties["operation"] = "put-token";
    properties["type"] = token.type;
    properties["name"] = audience_;
    properties["expiration"] = timestamp::from(token.expiry);
    return service_->cbs.request(std::move(request));
}

milliseconds token_keeper::adopt(message const& reply, access_token token)
{
    if (refuses_token(reply))
        service_->retries->end_renewal(path_, false);
    require_success(reply, "authorizing '" + audience_ + "'", token.text);
    service_->retries->end_renewal(path_, true);
    std::lock_guard const lock{mutex_};
    token_ = std::move(token);
    return std::clamp(time_left(token_) / 2, renewal_delay_min, renewal_delay_max);
}

task<> token_keeper::refresh()
{
    co_await asio::post(
        asio::use_awaitable);  // The callback must not block an initiating function.
    auto token = fetch();
    auto const reply = co_await put(token);
    loop_->renew_after(adopt(reply, std::move(token)));
}

task<milliseconds> token_keeper::renew(std::weak_ptr<token_keeper> weak)
{
    auto const self = weak.lock();
    if (!self)
        co_return milliseconds{0};
    if (self->service_->renewable)
        self->service_->retries->begin_renewal(self->path_);
    auto token = self->fetch();
    auto const reply = co_await self->put(token);
    co_return self->adopt(reply, std::move(token));
}

/// A temporary failure fails the reconnect, which is then retried. A token that is refused or has
/// expired for good ends only the links that need it, because the service refuses their attach.
task<> token_keeper::restore(std::shared_ptr<token_keeper> self, client::reconnect_step step)
{
    bool temporary = true;
    try {
        auto token = self->current();
        try {
            token = self->fetch();
        } catch (...) {
            if (time_left(token).count() <= 0) {
                temporary = self->service_->renewable;
                throw;
            }
            self->warn(client::detail::text_of_exception(std::current_exception()));
        }
        auto const reply = co_await self->put(token);
        temporary = !refuses_token(reply);
        self->loop_->renew_after(self->adopt(reply, std::move(token)));
    } catch (...) {
        if (temporary)
            step.fail(client::detail::text_of_exception(std::current_exception()));
        else
            self->warn(client::detail::text_of_exception(std::current_exception()));
    }
}

void token_keeper::warn(std::string const& text) const
{
    service_->amqp.default_session().log(client::log_level::warning, "azure-token",
                                         "the token for '" + audience_
                                             + "' was not renewed: " + text);
}

}  // namespace sluice::azure::detail
