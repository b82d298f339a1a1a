// The payloads that go back to the application's side with their replies.
#include "client/threads/completion_queue.hpp"

#include <boost/asio/io_context.hpp>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>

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

}  // namespace
}  // namespace sluice::client::detail::completion_queue_test
