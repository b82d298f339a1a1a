// A consumer from its opening to its end.
#include "client/api/consumer_core.hpp"
#include "client/api/gated_close.hpp"
#include "client/driver/user_values.hpp"
#include "client/threads/library_reply.hpp"
#include "net/memory_shortage.hpp"

namespace sluice::client {
namespace detail {
namespace {

constexpr std::size_t concurrency_max = 10'000;

std::string fault_in_consumer(consumer_handler const& handler, consumer_options const& o,
                              unsigned threads_max)
{
    if (std::visit([](auto const& f) { return !f; }, handler))
        return "consume needs a handler";
    if (o.concurrency == 0 || o.concurrency > concurrency_max)
        return "consumer_options::concurrency must be from 1 to " + std::to_string(concurrency_max);
    if (o.retry_for.count() < 0 || o.backoff_max.count() <= 0)
        return "consumer_options::retry_for must not be negative, and backoff_max must be positive";
    if (o.probe_interval.count() <= 0)
        return "consumer_options::probe_interval must be positive";
    if (!o.adaptive_prefetch && o.receiver.credit_window == 0U)
        return "consumer_options::receiver.credit_window is 0, so no message would come";
    if (std::holds_alternative<consumer_function>(handler) && threads_max != 0
        && o.concurrency >= threads_max)
        return "consumer_options::concurrency would leave no thread for other handlers; raise "
               "container_options::handler_threads_max, or use a coroutine";
    return {};
}

}  // namespace

std::stop_token const& stop_token_of(delivery const& d)
{
    return delivery_core::of(d).link->handlers()->stop_token();
}

void consumer_core::open(connection const& on, consumer_handler handler, consumer_options options,
                         reply_ptr<consumer> r)
{
    auto const core = on.core_->shared_from_this();
    if (auto const why =
            refusal(fault_in_consumer(handler, options, core->container().handler_threads_max())))
        return refuse(*core->completions(), std::move(r), why);
    options.receiver.adaptive_prefetch = options.adaptive_prefetch;
    auto link_options = options.receiver;
    if (options.adaptive_prefetch && options.receiver.release_surplus == surplus_release::automatic)
        link_options.release_surplus =
            options.concurrency == 1 ? surplus_release::in_order : surplus_release::any_order;
    auto const cancelling = step_canceller::of(r.get(), true);
    auto finish = [core, hooked = core->consumer_hook ? on : connection{},
                   handler = std::move(handler), options = std::move(options),
                   r = std::move(r)](std::error_code code, failure_ptr why, receiver from) mutable {
        consumer out;
        if (code) {
            core->completions()->let_go(net::detail::retry_allocation(
                [&] { return std::make_shared<consumer_handler>(std::move(handler)); }));
        } else {
            auto made =
                std::make_shared<consumer_core>(std::move(from), std::move(handler), options);
            if (options.receiver.release_surplus == surplus_release::automatic)
                made->link().source().share_only_if_safe();
            if (hooked)
                made->hooked_ = core->consumer_hook(hooked, made->from_);
            made->start();
            out = consumer{make_user_pointer(std::move(made))};
        }
        core->answer(*core->completions(), std::move(r), code, std::move(why), std::move(out));
    };
    auto begun = [o = std::move(link_options), finish = std::move(finish),
                  cancelling](std::error_code code, failure_ptr why, session const& own) mutable {
        if (code)
            return finish(code, std::move(why), {});
        own.start_receiver(std::move(o), continue_with<receiver>(std::move(finish), cancelling));
    };
    on.start_begin({}, continue_with<session>(std::move(begun), cancelling));
}

consumer_core::consumer_core(receiver from, consumer_handler handler,
                             consumer_options const& options)
    : from_{std::move(from)}, workers_{link(), std::move(handler), options}
{
}

/// The workers' weak pointer keeps the deleter, so the deleter has to let go of this object.
void consumer_core::start()
{
    workers_.start({this, [self = shared_from_this()](void*) mutable {
                        std::exchange(self, nullptr)->on_workers_gone();
                    }});
}

void consumer_core::start_stop(milliseconds timeout, reply_ptr<> r)
{
    auto const by_handler = workers_.runs_here();
    // The detach waits for settlements, which the caller's own thread may have to give.
    auto const awaits_detach =
        !by_handler
        && !(r->blocks() && link().core().container().application_loop()
             && link().handlers()->inspect(gate::code::handler, std::this_thread::get_id()).here
                    > 0);
    auto end = [self = shared_from_this(), timeout, awaits_detach](reply_ptr<> done) {
        self->workers_.stop();
        auto& from = self->link();
        from.start_stop(timeout, awaits_detach ? std::exchange(done, nullptr) : nullptr);
        self->is_stopping_ = true;
        if (done)
            from.complete(std::move(done), {}, nullptr);
    };
    close_through_gate(link().core().container(), link().core().io(),
                       {.handlers = link().handlers(),
                        .completions = link().completions(),
                        .connection = link().connection(),
                        .what = link().refers_to(),
                        .timeout = timeout,
                        .waits_first = false,
                        .fails_if_outlasted = !by_handler,
                        .end = std::move(end)},
                       std::move(r));
}

void consumer_core::abandon(std::shared_ptr<consumer_core>)
{
    if (is_stopping_)  // A second stop would cut a longer timeout short.
        return;
    link().handlers()->close();
    workers_.stop();
    link().start_stop(default_timeout, nullptr);
}

failure_ptr consumer_core::failure() const
{
    auto const own = workers_.failure();
    return own ? own : link().failure();
}

void consumer_core::on_workers_gone()
{
    workers_.on_ended();
    hooked_.reset();
    auto why = failure();
    if (!why)  // Its session or connection is closing.
        why = net::detail::retry_allocation([this] {
            return make_failure(error::closed_locally, link().refers_to() + " closed by this side");
        });
    {
        std::lock_guard const lock{mutex_};
        ended_ = why;
    }
    ends_.publish(why);
    ends_.close(why);
}

std::shared_ptr<notice_channel<failure_ptr>> consumer_core::ends()
{
    auto made = ends_.subscribe(link().completions(), 1);
    std::lock_guard const lock{mutex_};
    return ended_ ? ended_channel(link().completions(), ended_) : made;
}

}  // namespace detail

void connection::start_consume(detail::consumer_handler handler, consumer_options options,
                               detail::reply_ptr<consumer> r) const
{
    detail::consumer_core::open(*this, std::move(handler), std::move(options), std::move(r));
}

void consumer::start_stop(milliseconds timeout, detail::reply_ptr<> r) const
{
    core_->start_stop(timeout, std::move(r));
}
void consumer::stop(any_duration timeout) const
{
    detail::wait_for<>([&](detail::reply_ptr<> r) { start_stop(timeout, std::move(r)); });
}

notifications<failure_ptr> consumer::ended() const
{
    return notifications<failure_ptr>{core_->ends()};
}
void consumer::start_wait(detail::reply_ptr<> r) const
{
    auto const cancelling = detail::step_canceller::of(r.get(), true);
    auto ended = [link = core_->link().self(), r = std::move(r)](
                     std::error_code code, failure_ptr why, failure_ptr const& cause) mutable {
        if (!code && cause->code != sluice::error::closed_locally)
            return link->complete(std::move(r), cause->code, cause);
        link->complete(std::move(r), code, std::move(why));
    };
    auto const ends = core_->ends();
    ends->start_next(detail::continue_with<failure_ptr>(std::move(ended), cancelling), ends);
}
void consumer::wait() const
{
    if (auto const why = ended().next().value(); why->code != sluice::error::closed_locally)
        net::throw_error(why->code, why->text);
}
void consumer::wait(std::stop_token const& stop_request, any_duration timeout) const
{
    try {
        return async_wait(until_stopped{stop_request});
    } catch (boost::system::system_error const&) {
        if (!stop_request.stop_requested())
            throw;
    }
    try {
        stop(timeout);
    } catch (boost::system::system_error const&) {
        if (!core_->workers().runs_coroutines())  // Those have returned, or will never resume.
            wait();
        throw;
    }
    wait();
}
failure_ptr consumer::error() const { return core_->failure(); }
consumer_counters consumer::status() const noexcept { return core_->workers().counters(); }
void consumer::pause() const { core_->workers().set_paused(true); }
void consumer::resume() const { core_->workers().set_paused(false); }
executor const& consumer::get_executor() const noexcept
{
    return core_->link().completions()->get_executor();
}

}  // namespace sluice::client
