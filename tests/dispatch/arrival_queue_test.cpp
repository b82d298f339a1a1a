// The queue in which messages wait until the dispatcher's core takes them in.
#include "dispatch/arrival_queue.hpp"

#include <gtest/gtest.h>

#include <memory>
#include <numeric>
#include <thread>
#include <vector>

namespace sluice::test::arrival_queue_test {
namespace {

using dispatch::detail::arrival_queue;
using numbers = std::vector<int>;

numbers take(arrival_queue<int>& queue)
{
    numbers taken;
    queue.take_all([&](numbers const& batch) { taken = batch; });
    return taken;
}

TEST(ArrivalQueue, HandsOverEachItemOnceAndInOrder)
{
    arrival_queue<int> queue;
    queue.push(1);
    queue.push(2);
    EXPECT_EQ(take(queue), (numbers{1, 2}));
    queue.push(3);
    EXPECT_EQ(take(queue), numbers{3});
    EXPECT_FALSE(queue.take_all([](numbers const&) { ADD_FAILURE() << "it is empty"; }));
}

TEST(ArrivalQueue, KeepsWhatIsAddedDuringABatchForTheNextOne)
{
    arrival_queue<int> queue;
    queue.push(1);
    EXPECT_TRUE(queue.take_all([&](numbers const& batch) {
        queue.push(2);
        EXPECT_EQ(batch, numbers{1});
    }));
    EXPECT_EQ(take(queue), numbers{2});
}

TEST(ArrivalQueue, DestroysWhatWasLeftInABatch)
{
    arrival_queue<std::shared_ptr<int>> queue;
    auto const item = std::make_shared<int>();
    queue.push(std::shared_ptr{item});
    queue.take_all([](auto const&) {});
    EXPECT_EQ(item.use_count(), 1);
}

TEST(ArrivalQueue, LosesNothingThatAnotherThreadAdds)
{
    numbers sent(1'000);
    std::iota(sent.begin(), sent.end(), 0);
    arrival_queue<int> queue;
    std::thread adder{[&] {
        for (auto const n : sent) queue.push(int{n});
    }};
    numbers taken;
    while (taken.size() < sent.size()) {
        auto const batch = take(queue);
        taken.insert(taken.end(), batch.begin(), batch.end());
        std::this_thread::yield();
    }
    adder.join();
    EXPECT_EQ(taken, sent);
}

}  // namespace
}  // namespace sluice::test::arrival_queue_test
