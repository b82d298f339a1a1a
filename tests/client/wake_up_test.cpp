// The objects that one thread waits on and another wakes: blocking replies.
#include <sluice/client/detail/reply.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <csignal>
#include <ctime>
#include <memory>
#include <thread>
#include <vector>

namespace sluice::test::wake_up_test {
namespace {

using namespace std::chrono_literals;
using number_reply = client::detail::sync_reply<std::size_t>;

TEST(BlockingReply, WakesACallerThatHasGoneToSleep)
{
    number_reply reply;
    std::thread answering{[&] {
        std::this_thread::sleep_for(50ms);
        reply.set({}, nullptr, 7);
        reply.deliver();
    }};
    EXPECT_EQ(reply.get(), 7u);
    answering.join();
}

#ifndef _WIN32
/// Suspends a thread at an arbitrary instruction, as the scheduler may.
class preemption {
public:
    preemption()
    {
        struct sigaction action{};
        action.sa_handler = [](int) {
            timespec const pause{.tv_sec = 0, .tv_nsec = 500'000};
            ::nanosleep(&pause, nullptr);
        };
        ::sigaction(SIGUSR2, &action, &before_);
    }
    preemption(preemption const&) = delete;
    preemption& operator=(preemption const&) = delete;
    ~preemption() { ::sigaction(SIGUSR2, &before_, nullptr); }

    static void suspend(std::thread& thread) { ::pthread_kill(thread.native_handle(), SIGUSR2); }

private:
    struct sigaction before_{};
};

// The sanitizers report an access to a reply that its caller has destroyed.
TEST(BlockingReply, MayBeDestroyedBeforeTheAnsweringThreadRunsAgain)
{
    preemption const signals;
    for (auto round = 0; round < 20; ++round) {
        std::vector<std::unique_ptr<number_reply>> replies(50'000);
        std::vector<number_reply*> pending;
        for (auto& reply : replies) {
            reply = std::make_unique<number_reply>();
            pending.push_back(reply.get());
        }
        std::thread answering{[&] {
            for (std::size_t i = 0; i < pending.size(); ++i) {
                pending[i]->set({}, nullptr, i);
                pending[i]->deliver();
            }
        }};
        for (std::size_t i = 0; i < replies.size(); ++i) {
            EXPECT_EQ(replies[i]->get(), i);
            replies[i].reset();
            if (i % 200 == 0)
                preemption::suspend(answering);
        }
        answering.join();
    }
}

TEST(BlockingReply, ASignalDoesNotEndTheWait)
{
    preemption const signals;
    number_reply reply;
    std::thread waiting{[&] { EXPECT_EQ(reply.get(), 7u); }};
    for (auto i = 0; i < 10; ++i) {
        std::this_thread::sleep_for(5ms);
        preemption::suspend(waiting);
    }
    reply.set({}, nullptr, 7);
    reply.deliver();
    waiting.join();
}
#endif

}  // namespace
}  // namespace sluice::test::wake_up_test
