// Claims-based security: a token is valid for one connection, and a link ends when it expires.
#include "azure/token_keeper.hpp"

#include "azure/values.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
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

/// @pre called in a catch block
std::string current_exception_text()
{
    try {
        throw;
    } catch (std::exception const& e) {
        return e.what();
    } catch (...) {
        return "an unknown exception";
    }
}

}  // namespace

std::shared_ptr<token_keeper> token_keeper::make(std::shared_ptr<service> on, std::string audience)
{
    auto made = std::make_shared<token_keeper>(std::move(on), std::move(audience));
    made->step_ = made->service_->amqp.on_reconnect(
        [weak = made->weak_from_this()](client::reconnect_step step) {
            if (auto const self = weak.lock())
                asio::co_spawn(self->strand_, restore(self, std::move(step)), asio::detached);
        });
    return made;
}

// A strand of its own, so that neither a handler nor a token callback that blocks delays others.
token_keeper::token_keeper(std::shared_ptr<service> on, std::string audience)
    : service_{std::move(on)},
      audience_{std::move(audience)},
      strand_{asio::make_strand(service_->amqp.get_executor().get_inner_executor())}
{
}

token_keeper::~token_keeper()
{
    if (timer_)
        asio::post(strand_, [timer = timer_] { timer->emit(asio::cancellation_type::terminal); });
}

access_token token_keeper::current()
{
    std::lock_guard const lock{mutex_};
    return token_;
}

access_token token_keeper::fetch() const
{
    auto token = service_->get_token(audience_);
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

void token_keeper::adopt(message const& reply, access_token token)
{
    require_success(reply, "authorizing '" + audience_ + "'", token.text);
    auto const delay = std::clamp(time_left(token) / 2, renewal_delay_min, renewal_delay_max);
    {
        std::lock_guard const lock{mutex_};
        token_ = std::move(token);
    }
    asio::dispatch(strand_, [weak = weak_from_this(), delay] {
        if (auto const self = weak.lock()) {
            self->backoff_ = {};
            self->renew_after(delay);
        }
    });
}

task<> token_keeper::refresh()
{
    co_await asio::post(
        asio::use_awaitable);  // The callback must not block an initiating function.
    auto token = fetch();
    auto const reply = co_await put(token);
    adopt(reply, std::move(token));
}

void token_keeper::renew_after(milliseconds delay)
{
    if (timer_)
        timer_->emit(asio::cancellation_type::terminal);
    timer_ = std::make_shared<asio::cancellation_signal>();
    auto due = [weak = weak_from_this(), timer = timer_](client::error_code code) {
        if (auto const self = weak.lock(); self && !code && timer == self->timer_)
            asio::co_spawn(self->strand_, renew(self), asio::detached);
    };
    service_->amqp.async_sleep(
        delay, asio::bind_executor(strand_, asio::bind_cancellation_slot(timer_->slot(), due)));
}

task<> token_keeper::renew(std::shared_ptr<token_keeper> self)
{
    auto const timer = self->timer_;
    try {
        co_await self->refresh();
    } catch (...) {
        if (timer == self->timer_
            && !self->service_->amqp.error()) {  // else a reconnect renewed it
            self->warn(current_exception_text());
            self->backoff_ = std::clamp(self->backoff_ * 2, renewal_delay_min, renewal_backoff_max);
            self->renew_after(self->backoff_);
        }
    }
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
            self->warn(current_exception_text());
        }
        auto const reply = co_await self->put(token);
        auto const status = status_of(reply);
        temporary = status / 100 != 4 || status == 408 || status == 429;
        self->adopt(reply, std::move(token));
    } catch (...) {
        if (temporary)
            step.fail(current_exception_text());
        else
            self->warn(current_exception_text());
    }
}

void token_keeper::warn(std::string const& text) const
{
    service_->amqp.default_session().log(client::log_level::warning, "azure-token",
                                         "the token for '" + audience_
                                             + "' was not renewed: " + text);
}

}  // namespace sluice::azure::detail
