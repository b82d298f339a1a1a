// The write queue alone, without a session, links or an encoder.
#include <sluice/engine/write_queue.hpp>

#include <gtest/gtest.h>

#include <array>
#include <functional>
#include <string>

namespace sluice::engine::write_queue_test {
namespace {

using detail::transfer_result;
using detail::write_slot;

struct named_slot : write_slot {
    std::string name;
    int frames = 0;
};

/// Records frames as text.
class WriteQueue : public ::testing::Test, public detail::frame_sink {
protected:
    detail::session_status status() const noexcept override { return session; }
    write_result write_control(std::span<std::byte> /*out*/) override
    {
        session = {};
        text += "control ";
        return {.status = write_status::wrote};
    }
    write_result write_flow(write_slot* slot, transfer_id id, bool echo,
                            std::span<std::byte> /*out*/) override
    {
        if (!flow_fits)
            return {.status = write_status::no_room};
        std::exchange(during_next_flow, [] {})();
        text += (echo ? "echo(" : "flow(") + (slot ? static_cast<named_slot*>(slot)->name : "")
                + std::to_string(id.value()) + ") ";
        return {.status = write_status::wrote};
    }
    transfer_result write_transfer(write_slot& slot, delivery_number /*id*/,
                                   std::span<std::byte> /*out*/) override
    {
        auto& link = static_cast<named_slot&>(slot);
        text += link.name + " ";
        during_transfer();
        return {.status = write_status::wrote, .has_more = --link.frames > 0};
    }
    transfer_result write_abort(write_slot& /*slot*/, std::span<std::byte> /*out*/) override
    {
        session.unfinished = nullptr;
        text += "abort ";
        return {.status = write_status::wrote};
    }

    void open_window(std::uint32_t frames)
    {
        EXPECT_FALSE(queue.on_peer_window(queue.next_outgoing_id(), frames));
    }
    void send(named_slot& link, int frames)
    {
        link.frames = frames;
        queue.add_turn(link);
    }
    bool write_one() { return queue.write_next(*this, room).status == write_status::wrote; }
    std::string written()
    {
        while (write_one()) {}
        return std::exchange(text, {});
    }

    write_queue queue{session_options{.next_outgoing_id = transfer_id{0xffff'ffff}}};
    detail::session_status session;
    named_slot a{{}, "a"};
    named_slot b{{}, "b"};
    std::function<void()> during_transfer = [] {};
    std::function<void()> during_next_flow = [] {};
    bool flow_fits = true;
    std::array<std::byte, 8> room{};
    std::string text;
};

TEST_F(WriteQueue, CountsTheTransferBeingWrittenInAFlowRequestedMeanwhile)
{
    open_window(10);
    during_transfer = [&] { queue.add_flow(&b, false); };
    send(a, 2);
    EXPECT_EQ(written(), "a flow(b0) a flow(b1) ");
}

TEST_F(WriteQueue, LetsLinksTakeTurns)
{
    open_window(10);
    send(a, 3);
    send(b, 1);
    EXPECT_EQ(written(), "a b a a ");
}

TEST_F(WriteQueue, AsksOnceForAClosedWindowAndStillWritesFlows)
{
    open_window(1);
    send(a, 2);
    EXPECT_EQ(written(), "a echo(0) ");
    queue.add_flow(&b, false);
    EXPECT_EQ(written(), "flow(b0) ");
    open_window(1);
    EXPECT_EQ(written(), "a ");
}

TEST_F(WriteQueue, WritesATransferBetweenTwoRoundsOfFlows)
{
    open_window(10);
    send(a, 1);
    queue.add_flow(&a, false);
    queue.add_flow(&b, false);
    ASSERT_TRUE(write_one());
    queue.add_flow(&a, false);
    EXPECT_EQ(written(), "flow(a4294967295) flow(b4294967295) a flow(a0) ");
}

TEST_F(WriteQueue, WritesATransferAlthoughAFlowIsRequestedBeforeEachWrite)
{
    open_window(10);
    send(a, 2);
    for (int i = 0; i < 4; ++i) {
        queue.add_flow(&b, false);
        ASSERT_TRUE(write_one());
    }
    EXPECT_EQ(text, "flow(b4294967295) a flow(b0) a ");
}

TEST_F(WriteQueue, AsksForAWindowForASenderThatWaitedForItsFlow)
{
    during_next_flow = [&] { send(a, 1); };
    queue.add_flow(&a, false);
    EXPECT_EQ(written(), "flow(a4294967295) echo(4294967295) ");
}

TEST_F(WriteQueue, KeepsTheSessionFlowUntilALinkFlowHasReplacedIt)
{
    queue.add_flow(nullptr, false);
    queue.add_flow(&a, false);
    flow_fits = false;
    ASSERT_FALSE(write_one());
    queue.separate_session_flows();
    flow_fits = true;
    EXPECT_EQ(written(), "flow(a4294967295) flow(4294967295) ");
}

TEST_F(WriteQueue, HoldsAFlowUntilItIsReleased)
{
    queue.add_flow(&a, false, true);
    EXPECT_EQ(written(), "");
    queue.release_flow(a);
    EXPECT_EQ(written(), "flow(a4294967295) ");
}

TEST_F(WriteQueue, CountsAnAbortBeforeADetachOnlyIfTheWindowAdmitsIt)
{
    session = {.unfinished = &a, .control_due = true};
    EXPECT_EQ(written(), "control ");
    open_window(1);
    session = {.unfinished = &a, .control_due = true};
    queue.add_flow(nullptr, false);
    EXPECT_EQ(written(), "abort control flow(0) ");
}

}  // namespace
}  // namespace sluice::engine::write_queue_test
