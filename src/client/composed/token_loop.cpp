// Renews a token before it expires. No pending operation keeps the loop alive.
#include "client/composed/token_loop.hpp"

#include "client/driver/connection_core.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>

namespace sluice::client::detail {

namespace asio = boost::asio;

namespace {

gate& gate_of(connection const& c)
{
    return *static_cast<connection_core const*>(c.identity())->completions()->handlers();
}

}  // namespace

token_loop::token_loop(connection on, io::backoff retries, callbacks calls)
    : connection_{std::move(on)},
      calls_{std::move(calls)},
      strand_{connection_core::of(connection_).container().make_library_strand()},
      retries_{retries}
{
}

token_loop::~token_loop()
{
    if (!timer_)
        return;
    auto const cancel = [pending = timer_] { pending->emit(asio::cancellation_type::terminal); };
    unless_container_stopped(strand_, [&] { asio::post(strand_, cancel); });
}

void token_loop::renew_after(milliseconds delay)
{
    auto const replace = [weak = weak_from_this(), delay] {
        if (auto const self = weak.lock()) {
            self->retries_.reset();
            self->schedule(delay);
        }
    };
    unless_container_stopped(strand_, [&] { asio::dispatch(strand_, replace); });
}

void token_loop::schedule(milliseconds delay)
{
    if (timer_)
        timer_->emit(asio::cancellation_type::terminal);
    timer_ = std::make_shared<asio::cancellation_signal>();
    auto due = [weak = weak_from_this(), mine = timer_](error_code code) {
        if (auto const self = weak.lock(); self && !code && mine == self->timer_)
            self->renew();
    };
    connection_.async_sleep(
        delay, asio::bind_executor(strand_, asio::bind_cancellation_slot(timer_->slot(), due)));
}

void token_loop::renew()
{
    if (gate_of(connection_).is_closed())
        return;
    auto done = [weak = weak_from_this(), mine = timer_](std::exception_ptr const& failure,
                                                         milliseconds delay) {
        if (auto const self = weak.lock(); self && mine == self->timer_)
            failure ? self->retry(failure)
                    : self->renew_after(std::max(delay, self->retries_.first));
    };
    asio::co_spawn(strand_, calls_.put(), std::move(done));
}

void token_loop::retry(std::exception_ptr const& failure)
{
    if (gate_of(connection_).is_closed())
        return;
    calls_.on_failure(text_of_exception(failure));
    schedule(retries_.next());
}

void call_token_provider(connection const& on, std::function<void()> const& provider)
{
    gate::entry const running{gate_of(on)};
    if (!gate_of(on).is_closed())
        return provider();
    if (auto const ended = on.error(); ended && ended->code)
        net::throw_error(ended->code, ended->text);
    net::throw_error(make_error_code(error::closed_locally), "the connection is closing");
}

std::string text_of_exception(std::exception_ptr const& thrown)
{
    try {
        std::rethrow_exception(thrown);
    } catch (std::exception const& e) {
        return e.what();
    } catch (...) {
        return "an unknown exception";
    }
}

}  // namespace sluice::client::detail
