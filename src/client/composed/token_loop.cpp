// Renews a token before it expires. No pending operation keeps the loop alive.
#include "client/composed/token_loop.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>

namespace sluice::client::detail {

namespace asio = boost::asio;

token_loop::token_loop(connection on, io::backoff retries, callbacks calls)
    : connection_{std::move(on)},
      calls_{std::move(calls)},
      strand_{asio::make_strand(connection_.get_executor().get_inner_executor())},
      retries_{retries}
{
}

token_loop::~token_loop()
{
    if (timer_)
        asio::post(strand_,
                   [pending = timer_] { pending->emit(asio::cancellation_type::terminal); });
}

void token_loop::renew_after(milliseconds delay)
{
    asio::dispatch(strand_, [weak = weak_from_this(), delay] {
        if (auto const self = weak.lock()) {
            self->retries_.reset();
            self->schedule(delay);
        }
    });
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
    if (connection_.error())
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
    if (connection_.error())
        return;
    calls_.on_failure(text_of_exception(failure));
    schedule(retries_.next());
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
