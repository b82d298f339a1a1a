// The way of a message through a consumer.
#include "client/api/consumer_worker.hpp"

#include "client/driver/user_values.hpp"
#include "client/threads/library_reply.hpp"

#include <boost/asio/co_spawn.hpp>

namespace sluice::client::detail {
namespace {

constinit thread_local consumer_core const* consuming = nullptr;

/// Empty if the message is malformed, which the handler finds out for itself.
message_view view_of(delivery const& d) noexcept
try {
    return d.view();
} catch (std::exception const&) {
    return {};
}

/// The time to live counts from the delivery. [3.2.1]
bool has_expired(delivery const& d)
{
    auto const m = view_of(d);
    auto const waited = read_clock() - delivery_core::of(d).arrived;
    auto const& at = m.properties.absolute_expiry_time;
    return (m.header.ttl && *m.header.ttl != 0 && waited.count() >= *m.header.ttl)
           || (at && at->milliseconds != 0
               && *at <= timestamp::from(std::chrono::system_clock::now()));
}

}  // namespace

bool consumer_core::worker::runs_here(consumer_core const& of) noexcept
{
    return consuming == &of || of.link().handlers()->runs_a_coroutine_here();
}

/// Functions run side by side, so they go to the executor under the session's strand.
void consumer_core::worker::resume()
{
    auto const& queue = *of_->link().completions();
    auto next = [self = shared_from_this()] { self->run(); };
    if (std::holds_alternative<consumer_coroutine>(of_->handler_))
        queue.post(std::move(next));
    else
        boost::asio::post(queue.get_executor().get_inner_executor(), std::move(next));
}

/// It keeps a thread of the container's pool while there are messages, so that the pool grows.
void consumer_core::worker::run()
{
    constexpr int batch_max = 64;
    auto& link = of_->link();
    auto const shares_thread = link.core().container().handler_threads_max() == 0;
    gate::entry const running{*link.handlers()};
    connection_core::handling_scope const together{link.core()};
    for (int i = 0; !link.handlers()->is_closed(); ++i) {
        if (i >= batch_max && shares_thread)
            return resume();
        if (!current_) {
            auto next = link.try_receive();
            if (!next)
                return await_message();
            if (!take(std::move(next)))
                continue;
        }
        if (!attempt())
            return;
    }
    if (failures_ > 0 && current_)
        of_->give_back(current_, {.delivery_failed = true});
}

void consumer_core::worker::await_message()
{
    auto received = [self = shared_from_this()](std::error_code code, failure_ptr const&,
                                                delivery d) {
        if (code)
            return;
        self->take(std::move(d));
        self->resume();
    };
    of_->link().start_receive(no_timeout, continue_with<delivery>(std::move(received)));
}

bool consumer_core::worker::take(delivery d)
{
    if (of_->options_.skip_expired && has_expired(d)) {
        of_->give_back(d, {.delivery_failed = true, .undeliverable_here = true});
        return false;
    }
    current_ = std::move(d);
    failures_ = 0;
    return true;
}

bool consumer_core::worker::attempt()
{
    if (current_.stale() && !current_.settled()) {  // The broker redelivers it.
        current_ = {};
        return true;
    }
    if (auto const* const coroutine = std::get_if<consumer_coroutine>(&of_->handler_)) {
        auto const& on = of_->link().completions()->get_executor();
        auto held = gate::hold(of_->link().handlers(), on);
        boost::asio::co_spawn(
            held.executor, [coroutine, d = current_] { return (*coroutine)(d); },
            [self = shared_from_this(),
             running = std::move(held.running)](std::exception_ptr const& thrown) {
                if (self->on_result(thrown))
                    self->resume();
            });
        return false;
    }
    std::exception_ptr thrown;
    auto const* const before = std::exchange(consuming, of_.get());
    try {
        std::get<consumer_function>(of_->handler_)(current_);
    } catch (...) {
        thrown = std::current_exception();
    }
    consuming = before;
    return on_result(thrown);
}

bool consumer_core::worker::on_result(std::exception_ptr const& thrown)
{
    if (thrown)
        try {
            std::rethrow_exception(thrown);
        } catch (...) {
            return on_failure(what_was_thrown());
        }
    of_->succeeding_.store(true, std::memory_order_relaxed);
    std::ignore = std::exchange(current_, {}).try_accept();  // unless the handler has settled it
    return true;
}

/// While every message fails, a service that they need is probably down. Retrying here then spares
/// the broker's delivery limit. A message that fails again while others succeed is poison.
bool consumer_core::worker::on_failure(std::string const& cause)
{
    auto const& options = of_->options_;
    auto const now = read_clock();
    auto const earlier = view_of(current_).header.delivery_count.value_or(0);
    auto const is_poison = of_->succeeding_.exchange(false, std::memory_order_relaxed)
                           && earlier > 0 && failures_ == 0;
    if (failures_++ == 0) {
        first_failure_ = now;
        backoff_ = {.first = std::min(milliseconds{50}, options.backoff_max),
                    .max = options.backoff_max};
    }
    auto const attempts = std::uint64_t{earlier} + failures_;
    auto const is_settled = current_.answered() && !current_.settled();
    auto const gives_up = options.attempts_max != 0 && attempts >= options.attempts_max;
    auto const retries = !is_settled && !gives_up && !is_poison && !of_->link().core().ended()
                         && now - first_failure_ < options.retry_for;
    auto const* const consequence = retries              ? "; it is tried again"
                                    : is_settled         ? "; it had settled the message"
                                    : current_.settled() ? "; the presettled message is dropped"
                                    : gives_up           ? "; the message is rejected"
                                                         : "; the message goes back to the broker";
    of_->link().core().container().log()->write(log_level::warning, "consumer failures",
                                                "the handler of the " + of_->link().refers_to()
                                                    + " " + cause + consequence);
    if (retries) {
        of_->pause(backoff_.next(), [self = shared_from_this()] { self->resume(); });
        return false;
    }
    auto const d = std::exchange(current_, {});
    if (gives_up)
        std::ignore = d.try_reject({.condition = condition::internal_error,
                                    .description = as_utf8("attempt " + std::to_string(attempts)
                                                           + ": the handler " + cause)});
    else if (!d.answered())
        of_->set_aside(d);
    return true;
}

}  // namespace sluice::client::detail
