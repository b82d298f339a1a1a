// One-shot replies: how the answer to a call finds its way back, whatever the completion token.
#pragma once

#include <sluice/client/detail/awaitable.hpp>
#include <sluice/client/detail/build_options.hpp>
#include <sluice/client/detail/context_watch.hpp>
#include <sluice/client/detail/recycle.hpp>
#include <sluice/client/error.hpp>
#include <sluice/client/options.hpp>
#include <sluice/export.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/associated_allocator.hpp>
#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/associated_executor.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/dispatch.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/prefer.hpp>
#include <boost/asio/strand.hpp>
#include <boost/asio/system_executor.hpp>

#include <atomic>
#include <concepts>
#include <cstdint>
#include <optional>
#include <stop_token>
#include <string_view>
#include <tuple>
#include <utility>

// These are slow to compile, but declarations would miss Asio's optional version namespace,
// and clash with the alias that it has for the Networking TS.
#if defined(BOOST_ASIO_VERSION_NAMESPACE) || defined(BOOST_ASIO_USE_TS_EXECUTOR_AS_DEFAULT)
#include <boost/asio/any_completion_handler.hpp>
#include <boost/asio/use_future.hpp>
#else
namespace boost::asio {
class any_completion_executor;
template <class T, class... Signatures>
class any_completion_handler_allocator;
template <class Allocator>
class use_future_t;
}  // namespace boost::asio
#endif

namespace sluice::client {

/// Where handlers run that have no executor of their own: one after the other.
using executor = boost::asio::strand<boost::asio::any_io_executor>;

/// The completion token of an asynchronous call that is given none.
using default_token = boost::asio::use_awaitable_t<>;

/// A completion token that makes an `async_` function block, and return its result or throw.
/// A stop request cancels the call. If the stop came first, the call does not start and throws
/// error::operation_aborted.
struct until_stopped {
    std::stop_token stop;
};

namespace detail {

/// Tells a completion token from the optional argument before it.
template <class T, class Plain = std::remove_cvref_t<T>>
concept token =
    !std::is_convertible_v<Plain, any_duration> && !std::is_same_v<Plain, amqp_error>
    && !std::is_same_v<Plain, send_options> && !std::is_same_v<Plain, sender_options>
    && !std::is_same_v<Plain, receiver_options> && !std::is_same_v<Plain, session_options>
    && !std::is_same_v<Plain, connection_options>;

/// The same before an argument of any other type. An overload with such a token gives it no
/// default, so that `{}` selects the overload that has the argument.
template <class T, class Argument>
concept token_in_place_of = token<T> && !std::is_convertible_v<T, Argument>;

/// A string. A parameter of this kind takes no braces, so those still select another overload.
template <class T>
concept string_like = std::is_convertible_v<T const&, std::string_view>;

/// A token that turns an error into an exception, which can carry the cause.
template <class Token>
inline constexpr bool throws_errors = false;
template <class Executor>
inline constexpr bool throws_errors<boost::asio::use_awaitable_t<Executor>> = true;
template <class Allocator>
inline constexpr bool throws_errors<boost::asio::use_future_t<Allocator>> = true;
template <class Binder>
    requires requires { typename Binder::target_type; }
inline constexpr bool throws_errors<Binder> = throws_errors<typename Binder::target_type>;

/// The exception that the blocking form of a call throws.
SLUICE_EXPORT std::exception_ptr exception_of(std::error_code code,
                                              failure_ptr const& why) noexcept;
/// Counts as work on the user's executor under `handlers`; null for the library's own.
SLUICE_EXPORT std::shared_ptr<void const> work_on(executor const& handlers);
/// A new strand for code that must run before a future is ready. It does not depend on `handlers`,
/// where the caller may be waiting, nor on Asio's system executor, which ends at exit.
SLUICE_EXPORT executor future_strand(executor const& handlers);
/// The executor inside `erased` if it has one of Asio's usual types; otherwise empty.
SLUICE_EXPORT boost::asio::any_io_executor unwrap_executor(
    boost::asio::any_completion_executor const& erased);
/// @throws boost::system::system_error with error::invalid_state on a container's io_executor
SLUICE_EXPORT void require_blocking_allowed();
/// While the result exists, a handler that runs on this thread counts as blocked in a Sluice call,
/// and a close waits only briefly for it. Null outside of handlers.
SLUICE_EXPORT std::shared_ptr<void const> mark_waiting() noexcept;

class connection_core;
class session_core;
class sender_core;
class receiver_core;
class requester_core;
class responder_core;
class consumer_core;
class link_core;
class delivery_core;
class stream_core;
class container_core;

/// Asks the strand to give a call up. The code that runs the call makes it, and the reply owns it.
class SLUICE_EXPORT canceller {
public:
    virtual ~canceller() = default;
    virtual void cancel() noexcept = 0;  ///< any thread, any number of times
    /// Asio's total cancellation: ignored once the call has had an effect.
    virtual void cancel_without_effect() noexcept { cancel(); }

    /// Passes on a signal of the caller's, unless the call has completed.
    void on_signal(boost::asio::cancellation_type kind) noexcept
    {
        if (completed_.load(std::memory_order_acquire))
            return;
        if (kind == boost::asio::cancellation_type::total)
            cancel_without_effect();
        else if (kind != boost::asio::cancellation_type::none)
            cancel();
    }
    void on_completed() noexcept { completed_.store(true, std::memory_order_release); }

private:
    std::atomic<bool> completed_{false};
};

/// What waits for an answer. set() by the layer, then exactly one of run(), deliver() and
/// discard().
class SLUICE_EXPORT reply_base {
public:
    static constexpr std::size_t handed_size = 128;  // octets of a usual one
    /// The octets of a send go back with its answer: freed where the next message is made, they
    /// come from that thread's own cache of the heap.
    bytes spent;

    /// True: run() belongs on the call's default executor, so that answers may be gathered into one
    /// wake-up.
    bool batched() const noexcept { return batched_; }
    /// Calls the handler here. Frees this.
    virtual void run() = 0;
    /// Hands the answer to its own executor or waiting thread. Frees this. @pre !batched()
    virtual void deliver() noexcept = 0;
    /// Frees this without an answer: the executor is gone.
    virtual void discard() noexcept = 0;
    /// Whether a thread is blocked on this reply.
    virtual bool blocks() const noexcept { return false; }
    /// Whether the result is ignored, as with asio::detached.
    virtual bool is_detached() const noexcept { return false; }
    /// Whether the result goes to a std::future, which the caller may never look at.
    virtual bool is_future() const noexcept { return false; }
    /// Whether the caller may cancel.
    virtual bool cancellable() const noexcept { return false; }
    /// Lets the caller's signal reach `what`.
    /// @pre cancellable(); at most once, in the initiating function, before the call can complete
    virtual void connect(std::shared_ptr<canceller>) {}

protected:
    explicit reply_base(bool batched) noexcept : batched_{batched} {}
    ~reply_base() = default;
    bool const batched_;
};

template <class... Results>
class reply : public reply_base {
public:
    void set(std::error_code code, failure_ptr why, Results... results)
    {
        code_ = code;
        why_ = std::move(why);
        results_ = std::tuple<Results...>{std::move(results)...};
    }

protected:
    using reply_base::reply_base;
    ~reply() = default;
    std::error_code code_;
    failure_ptr why_;
    std::tuple<Results...> results_;
};

struct reply_deleter {
    void operator()(reply_base* r) const noexcept { r->discard(); }
};
template <class... Results>
using reply_ptr = std::unique_ptr<reply<Results...>, reply_deleter>;

/// A handler that is library code and never waits, so that it may be called anywhere: one that
/// fulfils a std::promise, say.
template <class Handler>
inline constexpr bool is_promise = false;

/// Whether Asio makes this handler from `Token`.
template <class Handler, class Token, class Signature>
concept made_from =
    std::same_as<Handler,
                 typename boost::asio::async_result<Token, Signature>::completion_handler_type>;

/// is_promise, or the handler of use_future, whose type may be incomplete.
template <class Handler, class Signature>
inline constexpr bool runs_anywhere = is_promise<Handler> || requires {
    sizeof(boost::asio::use_future_t<typename Handler::allocator_type>);
    requires made_from<Handler, boost::asio::use_future_t<typename Handler::allocator_type>,
                       Signature>;
};

/// Whether the handler that Asio makes from `Token` has this executor. `Token` may be incomplete.
template <class Executor, class Token>
concept executor_of_token =
    sizeof(Token) > 0
    && std::same_as<Executor, typename boost::asio::async_result<
                                  Token, void()>::completion_handler_type::executor_type>;

/// The executor of use_future's handler, and so of every adapter around that handler. A post to it
/// goes to Asio's system executor; execute() runs a function at once.
template <class Executor>
inline constexpr bool is_future_executor = false;
template <template <class, class> class Executor, class T,
          std::same_as<boost::asio::execution::blocking_t::possibly_t> Blocking>
inline constexpr bool is_future_executor<Executor<T, Blocking>> =
    executor_of_token<Executor<void, Blocking>,
                      boost::asio::use_future_t<std::allocator<Blocking>>>;

/// The allocator of any_completion_handler points into the handler, which
/// a context's shutdown destroys before the call ends.
template <class Allocator>
inline constexpr bool needs_its_handler = false;
template <class... T>
inline constexpr bool needs_its_handler<boost::asio::any_completion_handler_allocator<void, T...>> =
    true;

template <class Handler>
auto allocator_for(Handler const& handler) noexcept
{
    if constexpr (needs_its_handler<
                      boost::asio::associated_allocator_t<Handler, recycling_allocator<void>>>)
        return recycling_allocator<void>{};
    else
        return boost::asio::get_associated_allocator(handler, recycling_allocator<void>{});
}

/// @tparam Error what the handler takes first: error_code or std::exception_ptr
template <class Error, class Handler, class... Results>
class basic_handler_reply final : public reply<Results...>, private watched_handler {
#ifdef BOOST_ASIO_USE_TS_EXECUTOR_AS_DEFAULT
    static_assert(sizeof(Handler) == 0,
                  "Sluice's asynchronous calls need Asio's standard executors: "
                  "remove BOOST_ASIO_USE_TS_EXECUTOR_AS_DEFAULT");
#endif
    using handler_reply = basic_handler_reply;
    using signature = void(Error, Results...);
    /// Reads and writes, the calls with a size as their result, use the caller's buffer.
    static constexpr bool uses_buffer = (std::is_same_v<Results, std::size_t> || ...);
    using own_executor = boost::asio::associated_executor_t<Handler, executor>;
    static constexpr bool has_own = !std::is_same_v<own_executor, executor>;
    /// A future behind an adapter, which may run the application's code.
    static constexpr bool adapts_future =
        is_future_executor<own_executor> && !runs_anywhere<Handler, signature>;
    /// False for any_completion_executor and inline_executor, which may run a function at once.
    static constexpr bool takes_posts =
        !has_own
        || boost::asio::can_require_v<own_executor, boost::asio::execution::blocking_t::never_t>;
    static constexpr bool is_erased =
        std::is_same_v<own_executor, boost::asio::any_completion_executor>;
    using tracked_executor = std::conditional_t<
        adapts_future, executor,
        std::decay_t<decltype(boost::asio::prefer(
            std::declval<own_executor>(), boost::asio::execution::outstanding_work.tracked))>>;
    /// It takes whichever executor it is offered, as a plain lambda does.
    static constexpr bool has_none =
        !has_own
        && std::is_same_v<boost::asio::associated_executor_t<Handler, boost::asio::any_io_executor>,
                          boost::asio::any_io_executor>;
    using base_allocator = decltype(detail::allocator_for(std::declval<Handler const&>()));
    using allocator =
        typename std::allocator_traits<base_allocator>::template rebind_alloc<handler_reply>;

public:
    static reply_ptr<Results...> make(Handler&& handler, executor const& fallback)
    {
        allocator a{detail::allocator_for(handler)};
        auto* const place = std::allocator_traits<allocator>::allocate(a, 1);
        return reply_ptr<Results...>{new (place) handler_reply{std::move(handler), fallback}};
    }

    void run() override
    {
        if constexpr (!takes_posts) {
            if (executor_) {
                auto const own = std::move(*executor_);
                return boost::asio::dispatch(own, release());
            }
        }
        auto handler = release();
        handler();
    }

    void deliver() noexcept override
    {
        if constexpr (runs_anywhere<Handler, signature>) {
            run();
        } else if constexpr (adapts_future) {
            auto const strand = std::move(*executor_);
            own_executor const own = boost::asio::get_associated_executor(*handler_, strand);
            boost::asio::post(strand, [own, call = release()]() mutable {
                own.execute(std::move(call));  // stores an exception in the future
            });
        } else if constexpr (!has_none) {
            claim const context{*this};
            if (!handler_)
                return destroy();
            auto ex = std::move(*executor_);
            if constexpr (takes_posts) {
                boost::asio::post(ex, release());
            } else {
                auto const inner = unwrapped(*handler_, ex);
                boost::asio::post(inner, release());
            }
        }
    }

    void discard() noexcept override
    {
        std::optional<Handler> handler;  // destroyed last: it may own the allocator's memory
        claim const context{*this};
        if (handler_)
            handler.emplace(std::move(*handler_));
        destroy();
    }

    bool is_detached() const noexcept override
    {
        return made_from<Handler, boost::asio::detached_t, signature>;
    }
    bool is_future() const noexcept override { return runs_anywhere<Handler, signature>; }
    bool cancellable() const noexcept override
    {
        return (uses_buffer && !this->batched())
               || boost::asio::get_associated_cancellation_slot(*handler_).is_connected();
    }
    /// The slot is never cleared, because its owner may be emitting on another thread. It therefore
    /// gets a weak pointer, which keeps no connection alive.
    void connect(std::shared_ptr<canceller> what) override
    {
        canceller_ = std::move(what);
        auto slot = boost::asio::get_associated_cancellation_slot(*handler_);
        if (!slot.is_connected())
            return;
        slot.assign(
            [weak = std::weak_ptr<canceller>{canceller_}](boost::asio::cancellation_type kind) {
                if (auto const live = weak.lock())
                    live->on_signal(kind);
            });
    }

private:
    /// The handler and its arguments, moved out before this is freed, so that it may start the next
    /// call in its place.
    struct bound {
        Handler handler;
        Error code;
        std::tuple<Results...> results;
        failure_ptr why;  // A transaction counts a failure as reported when this is released.

        using allocator_type = base_allocator;
        allocator_type get_allocator() const noexcept { return detail::allocator_for(handler); }
        void operator()()
        {
            why.reset();
            std::apply([&](Results&... r) { std::move(handler)(code, std::move(r)...); }, results);
        }
    };

    basic_handler_reply(Handler&& handler, executor const& fallback)
        : reply<Results...>{has_none || runs_on(handler, fallback)},
          allocator_{detail::allocator_for(handler)},
          handler_{std::in_place, std::move(handler)}
    {
        namespace execution = boost::asio::execution;
        if constexpr (!takes_posts) {
            track_without_posts(fallback);
        } else if (this->batched()) {
            work_ = work_on(fallback);
        } else if constexpr (runs_anywhere<Handler, signature>) {
            work_ = mark_waiting();
        } else if constexpr (adapts_future) {
            executor_.emplace(future_strand(fallback));
        } else if constexpr (!has_none) {
            executor_.emplace(
                boost::asio::prefer(boost::asio::get_associated_executor(*handler_, fallback),
                                    execution::outstanding_work.tracked));
            if constexpr (requires(tracked_executor const& e) {
                              {
                                  boost::asio::query(e, execution::context)
                              } -> std::convertible_to<boost::asio::execution_context&>;
                          })
                watch(boost::asio::query(*executor_, execution::context));
        }
    }
    ~basic_handler_reply() override
    {
        if (canceller_)
            canceller_->on_completed();
    }

    /// The answer is posted to the executor inside an erased one. If there is none, it is
    /// dispatched from `fallback`.
    void track_without_posts(executor const& fallback)
    {
        namespace execution = boost::asio::execution;
        auto const inner = unwrapped(*handler_, fallback);
        if (!inner || !this->batched())
            executor_.emplace(
                boost::asio::prefer(boost::asio::get_associated_executor(*handler_, fallback),
                                    execution::outstanding_work.tracked));
        if (this->batched())
            work_ = work_on(fallback);
        else
            watch(boost::asio::query(inner, execution::context));
    }
    template <class Executor>
    static boost::asio::any_io_executor unwrapped(Handler const& handler, Executor const& fallback)
    {
        if constexpr (is_erased)
            return unwrap_executor(boost::asio::get_associated_executor(handler, fallback));
        else
            return {};
    }

    taken_handler take_handler() override
    {
        taken_handler taken{new Handler(std::move(*handler_)),
                            [](void* h) { delete static_cast<Handler*>(h); }};
        handler_.reset();
        if constexpr (!has_none)
            executor_.reset();
        return taken;
    }
    std::function<void()> buffer_canceller() const override
    {
        if constexpr (uses_buffer)
            if (canceller_)
                return [what = canceller_] { what->cancel(); };
        return {};
    }

    static bool runs_on(Handler const& handler, executor const& fallback) noexcept
    {
        auto const& own = boost::asio::get_associated_executor(handler, fallback);
        if constexpr (!has_own) {
            return own == fallback;
        } else if constexpr (std::is_same_v<own_executor, boost::asio::any_io_executor>) {
            auto const* const target =
                own.template target<executor>();  // a coroutine on the session's executor
            return target && *target == fallback;
        } else if constexpr (!takes_posts) {
            auto const inner = unwrapped(handler, fallback);
            auto const* const target = inner.template target<executor>();
            return !inner || (target && *target == fallback);
        } else {
            return false;
        }
    }

    bound release() noexcept
    {
        bound out{std::move(*handler_), {}, std::move(this->results_), std::move(this->why_)};
        if (this->code_) {  // Converting looks at the category, however good the news.
            if constexpr (std::is_same_v<Error, error_code>)
                out.code = error_code{this->code_};
            else
                out.code = exception_of(this->code_, out.why);
        }
        destroy();
        return out;
    }
    void destroy() noexcept
    {
        auto a = allocator_;
        this->~basic_handler_reply();
        std::allocator_traits<allocator>::deallocate(a, this, 1);
    }

    [[no_unique_address]] allocator allocator_;
    std::optional<Handler> handler_;  // empty once its context has shut down
    std::shared_ptr<void const> work_;
    std::shared_ptr<canceller> canceller_;
    [[no_unique_address]] std::conditional_t<has_none, std::tuple<>,
                                             std::optional<tracked_executor>>
        executor_;
};

template <class Handler, class... Results>
using handler_reply = basic_handler_reply<error_code, Handler, Results...>;

/// Sets a flag that starts as 0. Its waiter may destroy it before this returns.
SLUICE_EXPORT void set_flag(std::atomic<std::uint32_t>& flag) noexcept;
/// Blocks until set_flag(). @pre no other thread waits
SLUICE_EXPORT void wait_for_flag(std::atomic<std::uint32_t>& flag) noexcept;

/// For the blocking forms: lives on the waiting thread's stack.
template <class... Results>
class blocking_reply : public reply<Results...> {
public:
    blocking_reply() noexcept : reply<Results...>{false} {}

    bool blocks() const noexcept override { return true; }
    void run() override { deliver(); }
    void deliver() noexcept override { set_flag(done_); }
    void discard() noexcept override
    {
        this->code_ = make_error_code(sluice::error::operation_aborted);
        deliver();
    }

    /// Waits. @throws boost::system::system_error
    auto get()
    {
        wait_for_flag(done_);
        if (this->code_)
            net::throw_error(this->code_, this->why_ ? this->why_->text : std::string{});
        if constexpr (sizeof...(Results) == 1)
            return std::move(std::get<0>(this->results_));
    }

protected:
    ~blocking_reply() = default;

private:
    /// No mutex: held while waking, it would send the woken thread to sleep again.
    std::atomic<std::uint32_t> done_{0};
};

template <class... Results>
class sync_reply final : public blocking_reply<Results...> {};

using client::until_stopped;

/// A specialisation of async_result declares its own get(); the primary template inherits it.
template <class Result>
concept inherits_get = std::is_void_v<typename Result::return_type>
                       && !std::same_as<decltype(&Result::get), void (Result::*)()>;

/// A token that is its own handler: Asio has no special async_result for it.
template <class Token, class... Results>
concept is_callback =
    !std::is_same_v<Token, until_stopped> && made_from<Token, Token, void(error_code, Results...)>
    && inherits_get<boost::asio::async_result<Token, void(error_code, Results...)>>;

/// @tparam Launch a function object without state; takes the handler, the executor and the
/// arguments
template <class Launch>
struct initiation {
    executor fallback;

    /// Adapters such as cancel_after make their timer on it.
    using executor_type = executor;
    executor const& get_executor() const noexcept { return fallback; }

    template <class Handler, class... Arguments>
    void operator()(Handler&& handler, Arguments&&... arguments) const
    {
        Launch{}(std::forward<Handler>(handler), fallback, std::forward<Arguments>(arguments)...);
    }
};

template <class Token>
inline constexpr bool is_use_future = false;
template <class Allocator>
inline constexpr bool is_use_future<boost::asio::use_future_t<Allocator>> = true;

/// cancel_after or cancel_at around use_future.
template <class Token>
concept timed_future = requires(Token token) {
    requires is_use_future<decltype(token.token_)>;
    token.cancel_type_;
};

/// A future's handler runs on any thread, but such an adapter loses the result unless its timer and
/// the call complete in one strand.
template <timed_future Token>
auto in_strand(Token const& token, executor const& strand)
{
    auto const future = boost::asio::bind_executor(strand, token.token_);
    auto const remake = [&](auto&... timer) {
        if constexpr (requires { token.timeout_; })
            return cancel_after(timer..., token.timeout_, token.cancel_type_, future);
        else
            return cancel_at(timer..., token.expiry_, token.cancel_type_, future);
    };
    if constexpr (requires { token.timer_; })
        return remake(token.timer_);
    else
        return remake();
}

/// asio::async_initiate for the calls of all components.
template <class Signature, class Launch, class Token, class... Arguments>
auto launch(executor const& fallback, Token&& token, Arguments&&... arguments)
{
    if constexpr (timed_future<std::decay_t<Token>>)
        return detail::launch<Signature, Launch>(fallback,
                                                 detail::in_strand(token, future_strand(fallback)),
                                                 std::forward<Arguments>(arguments)...);
    else
        return boost::asio::async_initiate<Token, Signature>(
            initiation<Launch>{fallback}, token,
            std::forward<Arguments>(arguments)...);
}

template <class Error, class... Results>
struct launch_with_reply {
    template <class Handler, class Start>
    void operator()(Handler&& handler, executor const& fallback, Start&& given) const
    {
        // An lvalue is copied: a deferred operation may be started more than once.
        using plain = std::decay_t<Start>;
        std::conditional_t<std::is_same_v<Start, plain>, plain&&, plain> start =
            std::forward<Start>(given);
        using stored = std::decay_t<Handler>;
        start(basic_handler_reply<Error, stored, Results...>::make(
            stored(std::forward<Handler>(handler)), fallback));
    }
};

/// The body of every `async_x`: `start` gets the reply_ptr. Where it takes that as `auto`, it is
/// compiled only in programs that make the call.
template <class... Results, class Token, class Start>
auto initiate(executor const& fallback, Token&& token, Start start)
{
    using reported =
        std::conditional_t<throws_errors<std::decay_t<Token>>, std::exception_ptr, error_code>;
    using launcher = launch_with_reply<reported, Results...>;
    if constexpr (is_callback<std::decay_t<Token>, Results...>)  // saves a copy of the executor
        launcher{}(std::forward<Token>(token), fallback, std::move(start));
    else
        return detail::launch<void(reported, Results...), launcher>(
            fallback, std::forward<Token>(token), std::move(start));
}

/// The body of every blocking form.
template <class... Results, class Start>
auto wait_for(Start start)
{
    require_blocking_allowed();
    sync_reply<Results...> answer;
    start(reply_ptr<Results...>{&answer});
    return answer.get();
}

/// A parameter of this type does not match `{}`, which keeps calls like `send(m, {})` unambiguous.
template <class T>
concept stop_token = std::same_as<T, std::stop_token>;

/// The token for a blocking form that takes a stop token. A call that passes it depends on `Stop`,
/// so the asynchronous form is compiled only in programs that use it.
template <stop_token Stop>
until_stopped stopped_by(Stop stop) noexcept
{
    return {std::move(stop)};
}

template <class... Results>
class stoppable_reply final : public blocking_reply<Results...> {
public:
    bool cancellable() const noexcept override { return true; }
    void connect(std::shared_ptr<canceller> what) override { canceller_ = std::move(what); }
    void cancel() const noexcept
    {
        if (canceller_)
            canceller_->cancel();
    }

private:
    std::shared_ptr<canceller> canceller_;
};

template <class... Results, class Start>
auto initiate(executor const&, until_stopped token, Start start)
{
    require_blocking_allowed();
    if (token.stop.stop_requested())
        net::throw_error(make_error_code(sluice::error::operation_aborted), "a stop was requested");
    stoppable_reply<Results...> answer;
    start(reply_ptr<Results...>{&answer});
    std::stop_callback const on_stop{token.stop, [&] { answer.cancel(); }};
    return answer.get();
}

}  // namespace detail
}  // namespace sluice::client
