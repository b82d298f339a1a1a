// Turns that application threads run, and turns of a session with many links.
#include "support/eventually.hpp"
#include "support/node_rig.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <thread>
#include <vector>

#ifdef __linux__
#include <pthread.h>
#endif

namespace sluice::test::turns_test {
namespace {

using namespace std::chrono_literals;

#ifdef __linux__
TEST(Turns, ABlockingCallLeavesAThreadsCancellationPending)
{
    node_rig const rig;
    auto const to = rig.session.open_sender("q");
    auto const from = rig.session.open_receiver("q");
    int state = PTHREAD_CANCEL_DISABLE;
    std::thread{[&] {
        ::pthread_cancel(::pthread_self());
        for (int i = 0; i < 20; ++i) {
            to.send("x");
            from.receive(60s).accept();
        }
        ::pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &state);
    }}.join();
    EXPECT_EQ(state, PTHREAD_CANCEL_ENABLE);
}
#endif

}  // namespace
}  // namespace sluice::test::turns_test
