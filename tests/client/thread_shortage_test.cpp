// Handlers that have been idle since their start, once the process can start no thread.
#include "support/eventually.hpp"
#include "support/heap.hpp"

#include <sluice/client/client.hpp>
#include <sluice/node/node.hpp>

#include <gtest/gtest.h>

#include <atomic>
#include <cstdint>
#include <cstdio>
#include <optional>
#include <string>

// A sanitizer does not survive the impossible stack size.
#if defined(__GLIBC__) && !defined(SLUICE_SANITIZER_HEAP)
#include <pthread.h>
#include <unistd.h>

namespace sluice::test::thread_shortage_test {
namespace {

class no_new_threads {
public:
    no_new_threads()
    {
        pthread_attr_t impossible{};
        EXPECT_EQ(pthread_getattr_default_np(&usual_), 0);
        pthread_attr_init(&impossible);
        pthread_attr_setstacksize(&impossible, SIZE_MAX / 4 + 1);
        EXPECT_EQ(pthread_setattr_default_np(&impossible), 0);
    }
    no_new_threads(no_new_threads const&) = delete;
    no_new_threads& operator=(no_new_threads const&) = delete;
    ~no_new_threads() { pthread_setattr_default_np(&usual_); }

private:
    pthread_attr_t usual_{};
};

struct ThreadShortage : testing::Test {
    ThreadShortage()
    {
        node.listen("127.0.0.1", 0).value();
        auto const connection = container.connect(node.url());
        sender = connection.open_sender("q");
        receiver = connection.open_receiver("q");
    }
    bool is_handled()
    {
        return eventually([&] { return handled.load(); });
    }

    std::atomic<bool> handled{false};
    node::node node;
    client::container container;
    client::sender sender;
    client::receiver receiver;
};

TEST_F(ThreadShortage, AnIdleMessageHandlerStillRuns)
{
    receiver.on_message([this](client::delivery const& d) {
        d.accept();
        handled = true;
    });
    no_new_threads const shortage;
    sender.send("body");
    EXPECT_TRUE(is_handled());
}

TEST_F(ThreadShortage, AWaitingCallbackIsReportedAndRunsAfterwards)
{
    testing::internal::CaptureStderr();
    std::optional<no_new_threads> shortage{std::in_place};
    receiver.async_receive([this](client::error_code, client::delivery const&) { handled = true; });
    sender.send("body");
    EXPECT_TRUE(eventually([] { return ::lseek(STDERR_FILENO, 0, SEEK_CUR) > 0; }));
    auto const text = testing::internal::GetCapturedStderr();
    EXPECT_NE(text.find("cannot start a thread"), std::string::npos) << text;
    shortage.reset();
    EXPECT_TRUE(is_handled());
}

}  // namespace
}  // namespace sluice::test::thread_shortage_test
#endif
