// Replies on their way to the application's side, and the payloads that go back with them.
#include "client/threads/completion_queue.hpp"

#include <boost/asio/io_context.hpp>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <functional>
#include <stdexcept>
#include <string>

namespace sluice::client::detail::completion_queue_test {
namespace {

struct kept_reply final : reply_base {
    kept_reply() noexcept : reply_base{true} {}
    void run() override { spent = bytes{}; }
    void deliver() noexcept override {}
    void discard() noexcept override {}
};

TEST(CompletionQueue, FewLargePayloadsWaitForTheHandlers)
{
    std::array<kept_reply, 20> replies;
    boost::asio::io_context handlers;
    auto const queue =
        std::make_shared<completion_queue>(executor{handlers.get_executor()}, nullptr);
    auto const kept_of = [&](std::size_t size) {
        for (auto& r : replies) {
            r.spent.reserve(size);
            queue->defer(owned_reply{&r});
            queue->flush();
        }
        auto const kept =
            std::ranges::count_if(replies, [](auto const& r) { return r.spent.capacity() > 0; });
        handlers.restart();
        handlers.run();
        return kept;
    };
    EXPECT_EQ(kept_of(std::size_t{1} << 20), 8);
    EXPECT_EQ(kept_of(std::size_t{2} << 20), 4);
    EXPECT_EQ(kept_of(std::size_t{9} << 20), 0);
    EXPECT_EQ(kept_of(64), 20);
}

struct calling_reply final : reply_base {
    explicit calling_reply(std::function<void()> f) : reply_base{true}, handler{std::move(f)} {}
    void run() override { handler(); }
    void deliver() noexcept override {}
    void discard() noexcept override {}
    std::function<void()> handler;
};

TEST(CompletionQueue, KeepsTheRepliesBehindAnOnExceptionThatThrows)
{
    std::string ran;
    std::shared_ptr<completion_queue> queue;
    calling_reply late{[&] { ran += "late "; }};
    calling_reply failing{[&] {
        queue->push(owned_reply{&late});
        throw std::runtime_error{"the handler fails"};
    }};
    calling_reply second{[&] { ran += "second "; }};
    calling_reply third{[&] { ran += "third "; }};
    boost::asio::io_context handlers;
    auto const on_exception = std::make_shared<exception_sink::element_type>(
        [](std::exception_ptr const& e) { std::rethrow_exception(e); });
    queue = std::make_shared<completion_queue>(executor{handlers.get_executor()}, on_exception);
    for (auto* const r : {&failing, &second, &third}) queue->push(owned_reply{r});
    EXPECT_THROW(handlers.run(), std::runtime_error);
    handlers.run();
    EXPECT_EQ(ran, "second third late ");
    queue.reset();  // before its executor
}

}  // namespace
}  // namespace sluice::client::detail::completion_queue_test
