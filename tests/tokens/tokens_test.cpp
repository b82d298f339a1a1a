// Each kind of completion token on a call of each component.
#include "support/eventually.hpp"
#include "tokens/calls.hpp"

#include <boost/asio/any_completion_handler.hpp>
#include <boost/asio/append.hpp>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/bind_allocator.hpp>
#include <boost/asio/consign.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/experimental/parallel_group.hpp>
#include <boost/asio/experimental/promise.hpp>
#include <boost/asio/experimental/use_promise.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/version.hpp>
#include <gtest/gtest.h>
#if BOOST_VERSION >= 108600
#include <boost/asio/cancel_after.hpp>
#include <boost/asio/cancel_at.hpp>
#endif

#include <chrono>
#include <functional>
#include <future>
#include <memory>
#include <thread>
#include <vector>

namespace sluice::test::tokens {
namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;

std::error_code aborted() { return make_error_code(error::operation_aborted); }

std::error_code thrown_by(std::function<void()> const& call)
{
    try {
        call();
        return {};
    } catch (boost::system::system_error const& e) {
        // Asio throws its own code if a signal comes between two steps of a coroutine.
        return e.code() == asio::error::operation_aborted ? aborted() : std::error_code{e.code()};
    }
}
std::error_code code_of(client::error_code code) { return code; }
std::error_code code_of(std::exception_ptr const& thrown)
{
    return thrown ? thrown_by([&] { std::rethrow_exception(thrown); }) : std::error_code{};
}

/// A handler for any of the calls. Copies share the result.
class recorder {
public:
    template <class Error, class... Rest>
    void operator()(Error const& failure, Rest const&...) const
    {
        promise_->set_value({code_of(failure), std::this_thread::get_id()});
    }
    std::error_code code() const { return result_.get().first; }
    bool ran_here() const { return result_.get().second == std::this_thread::get_id(); }
    bool is_called() const { return result_.wait_for(0s) == std::future_status::ready; }
    bool has_copies() const { return promise_.use_count() > 1; }

private:
    using result = std::pair<std::error_code, std::thread::id>;
    std::shared_ptr<std::promise<result>> promise_ = std::make_shared<std::promise<result>>();
    std::shared_future<result> result_ = promise_->get_future();
};

template <class Call>
using deferred_call = decltype(std::declval<Call&>()(peer::answers, asio::deferred));
template <class Call>
using erased = asio::any_completion_handler<asio::completion_signature_of_t<deferred_call<Call>>>;

std::error_code run(asio::awaitable<void> coroutine)
{
    asio::io_context io;
    recorder const done;
    asio::co_spawn(io, std::move(coroutine), done);
    io.run();
    return done.code();
}

template <class Call, class Token>
asio::awaitable<void> await(Call& call, peer how, Token token)
{
    co_await call(how, token);
}

template <class Call>
struct Token : testing::Test {
    asio::cancellation_signal signal;
    asio::io_context io;
    Call call;
    recorder done;
};
#ifdef SLUICE_TOKENS_WITH_REDIS
using calls = testing::Types<client_call, channel_call, rabbitmq_call, azure_call, redis_call>;
#else
using calls = testing::Types<client_call, channel_call, rabbitmq_call, azure_call>;
#endif
TYPED_TEST_SUITE(Token, calls, );

TYPED_TEST(Token, ACallbackNeverRunsInTheCall)
{
    this->call(peer::answers, this->done);
    EXPECT_EQ(this->done.code(), this->call.answer);
    EXPECT_FALSE(this->done.ran_here());
}

TYPED_TEST(Token, AdaptersKeepTheExecutorAndTheSlot)
{
    auto const bound = asio::bind_cancellation_slot(this->signal.slot(),
                                                    asio::bind_executor(this->io, this->done));
    this->call(peer::is_silent,
               asio::append(asio::bind_allocator(std::allocator<void>{}, bound), 1));
    this->signal.emit(asio::cancellation_type::terminal);
    this->io.run();
    EXPECT_EQ(this->done.code(), aborted());
    EXPECT_TRUE(this->done.ran_here());
}

TYPED_TEST(Token, ADetachedCallReleasesWhatIsConsigned)
{
    this->call(peer::answers, asio::consign(asio::detached, this->done));
    EXPECT_TRUE(eventually([&] { return !this->done.has_copies(); }));
}

TYPED_TEST(Token, AFutureGetsTheResult)
{
    EXPECT_EQ(thrown_by([&] { (void)this->call(peer::answers, asio::use_future).get(); }),
              this->call.answer);
}

TYPED_TEST(Token, ACoroutineGetsTheResult)
{
    EXPECT_EQ(run(await(this->call, peer::answers, asio::use_awaitable)), this->call.answer);
    EXPECT_FALSE(run(await(this->call, peer::answers, asio::as_tuple(asio::deferred))));
}

TYPED_TEST(Token, APromiseGetsTheResult)
{
    auto pending = this->call(peer::is_silent, asio::experimental::use_promise);
    pending.cancel();
    ASSERT_TRUE(eventually([&] { return pending.completed(); }));
    pending(recorder{this->done});
    EXPECT_EQ(this->done.code(), aborted());
}

TYPED_TEST(Token, AnErasedCallbackNeverRunsInTheCall)
{
    this->call(peer::answers, erased<TypeParam>{this->done});
    EXPECT_EQ(this->done.code(), this->call.answer);
    EXPECT_FALSE(this->done.ran_here());
}

TYPED_TEST(Token, AnErasedHandlerKeepsItsExecutor)
{
    auto const check = [&](auto const& executor) {
        recorder const result;
        asio::post(this->io, [&] {
            this->call(peer::answers, erased<TypeParam>{asio::bind_executor(executor, result)});
            EXPECT_FALSE(result.is_called());
        });
        this->io.restart();
        this->io.run();
        EXPECT_EQ(result.code(), this->call.answer);
        EXPECT_TRUE(result.ran_here());
    };
    check(asio::any_io_executor{this->io.get_executor()});
    check(asio::make_strand(asio::make_strand(this->io)));  // a type that Sluice cannot unwrap
}

TYPED_TEST(Token, AnErasedHandlerIsDestroyedWithItsContext)
{
    {
        asio::io_context brief;
        asio::any_io_executor const executor{brief.get_executor()};
        this->call(peer::is_silent, erased<TypeParam>{asio::bind_executor(executor, this->done)});
    }
    EXPECT_FALSE(this->done.has_copies());
    EXPECT_FALSE(this->done.is_called());
}

TYPED_TEST(Token, ASignalFromAnotherThreadCancelsAndALateOneDoesNothing)
{
    this->call(peer::is_silent,
               erased<TypeParam>{asio::bind_cancellation_slot(this->signal.slot(), this->done)});
    this->signal.emit(asio::cancellation_type::terminal);
    EXPECT_EQ(this->done.code(), aborted());
    recorder const next;
    this->call(peer::answers, next);
    this->signal.emit(asio::cancellation_type::terminal);
    EXPECT_EQ(next.code(), this->call.answer);
}

TYPED_TEST(Token, AGroupRacesTheCallWithATimer)
{
    for (int round = 0; round < 100; ++round) {
        auto raced = this->call(peer::answers, asio::deferred);
        asio::steady_timer timer{this->io, round * 10us};
        recorder const result;
        asio::experimental::make_parallel_group(timer.async_wait(asio::deferred), std::move(raced))
            .async_wait(
                asio::experimental::wait_for_one(),
                [result](auto, auto, auto const& failure, auto const&) { result(failure); });
        this->io.restart();
        this->io.run();
        ASSERT_TRUE(result.code() == this->call.answer || result.code() == aborted())
            << result.code().message();
    }
}

TYPED_TEST(Token, AGroupTakesAVectorOfCalls)
{
    std::vector<deferred_call<TypeParam>> all;
    all.push_back(this->call(peer::answers, asio::deferred));
    all.push_back(this->call(peer::is_silent, asio::deferred));
    recorder const loser;
    asio::experimental::make_parallel_group(std::move(all))
        .async_wait(asio::experimental::wait_for_one(),
                    [winner = this->done, loser](auto const&, auto const& failures, auto const&) {
                        winner(failures[0]);
                        loser(failures[1]);
                    });
    EXPECT_EQ(this->done.code(), this->call.answer);
    EXPECT_EQ(loser.code(), aborted());
}

#if BOOST_VERSION >= 108600
TYPED_TEST(Token, CancelAfterLimitsAnAwaitedCall)
{
    EXPECT_EQ(run(await(this->call, peer::answers, asio::cancel_after(60'000ms))),
              this->call.answer);
    EXPECT_EQ(run(await(this->call, peer::is_silent, asio::cancel_after(1ms))), aborted());
}

TYPED_TEST(Token, ATimedFutureGetsTheResult)
{
    auto const result_of = [&](peer how, auto const& token) {
        return thrown_by([&] { (void)this->call(how, token).get(); });
    };
    for (int round = 0; round < 50; ++round)
        ASSERT_EQ(result_of(peer::answers, asio::cancel_after(60s, asio::use_future)),
                  this->call.answer);
    auto const soon = std::chrono::steady_clock::now() + 1s;
    EXPECT_EQ(result_of(peer::is_silent, asio::cancel_at(soon, asio::use_future)), aborted());
}
#endif

}  // namespace
}  // namespace sluice::test::tokens
