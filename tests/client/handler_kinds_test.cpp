// The client recognises Asio's own handlers and tokens through public names only.
#include <sluice/client/detail/reply.hpp>

#include <boost/asio/any_completion_handler.hpp>
#include <boost/asio/bind_allocator.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/use_future.hpp>
#include <gtest/gtest.h>

namespace sluice::test::handler_kinds_test {

/// A token that is its own handler, and whose initiating function waits in get().
struct waiting_token {
    void operator()(client::error_code /*code*/, int /*result*/) const {}
};

}  // namespace sluice::test::handler_kinds_test

template <>
class boost::asio::async_result<sluice::test::handler_kinds_test::waiting_token,
                                void(boost::system::error_code, int)> {
public:
    using completion_handler_type = sluice::test::handler_kinds_test::waiting_token;
    using return_type = void;
    explicit async_result(completion_handler_type& /*handler*/) {}
    void get() {}
};

namespace sluice::test::handler_kinds_test {
namespace {

namespace asio = boost::asio;
namespace inner = client::detail;

constexpr auto callback = [](client::error_code /*code*/, int /*result*/) {};

template <class Token>
std::string kind_of(Token token)
{
    std::string kind;
    client::executor const fallback{asio::any_io_executor{asio::system_executor{}}};
    auto const start = [&](inner::reply_ptr<int> r) {
        kind = std::string{r->is_future() ? "future" : ""} + (r->is_detached() ? "detached" : "");
    };
    inner::initiate<int>(fallback, token, start);
    inner::initiate<int>(fallback, asio::deferred, start)(token);
    return kind;
}

TEST(HandlerKinds, FuturesAndDetachedCallsAreRecognisedAlsoWhenDeferred)
{
    EXPECT_EQ(kind_of(asio::use_future), "future");
    EXPECT_EQ(kind_of(asio::use_future.rebind(std::allocator<int>{})), "future");
    EXPECT_EQ(kind_of(asio::detached), "detached");
    EXPECT_EQ(kind_of(callback), "");
    EXPECT_EQ(kind_of(asio::bind_allocator(std::allocator<int>{}, callback)), "");
    EXPECT_FALSE((inner::runs_anywhere<asio::any_completion_handler<void(client::error_code)>,
                                       void(client::error_code)>));
}

TEST(HandlerKinds, OnlyAPlainCallbackBypassesAsyncResult)
{
    EXPECT_TRUE((inner::is_callback<std::decay_t<decltype(callback)>, int>));
    EXPECT_TRUE((inner::is_callback<std::function<void(client::error_code, int)>, int>));
    EXPECT_FALSE((inner::is_callback<waiting_token, int>));
    EXPECT_FALSE((inner::is_callback<asio::detached_t, int>));
    EXPECT_FALSE((inner::is_callback<asio::deferred_t, int>));
    EXPECT_FALSE((inner::is_callback<asio::use_future_t<>, int>));
    EXPECT_FALSE((inner::is_callback<asio::use_awaitable_t<>, int>));
}

}  // namespace
}  // namespace sluice::test::handler_kinds_test
