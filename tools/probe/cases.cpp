#include "tools/probe/cases.hpp"

namespace sluice::tools::probe {

namespace {

constexpr numbered_case case_table[] = {
    // Transfer ids
    {"1.1", "2.5.6", "One message in each direction", "send:100"},
    {"1.2", "2.5.6", "Flows between transfers carry exact ids",
     "credit:9 send:100 flow send:100 echo receive send:100 echo"},
    {"1.3", "2.5.6", "Transfer ids wrap at 2^32", "id=4294967293 burst:6 flow sync echo"},
    {"1.4", "2.5.6", "Transfer ids pass 2^31", "id=2147483645 burst:6 flow sync echo"},
    {"1.5", "2.5.6", "Transfer ids wrap within a delivery",
     "id=4294967294 frame=512 send:3000 flow sync echo send:1"},
    {"1.6", "2.5.6", "Continuation frames are counted",
     "frame=512 send:3000 credit:1 receive drain:1"},
    {"1.7", "2.5.6", "Two sessions count separately",
     "sessions=2 id=4294967295 burst:5 credit:5 receive drain:1"},
    // Session windows
    {"2.1", "2.5.6", "Window of one frame", "window=1 burst:5 sync credit:5 receive"},
    {"2.2", "2.5.6", "Window smaller than the credit", "window=2 burst:12 sync credit:100 receive"},
    {"2.3", "2.5.6", "Window smaller than one message",
     "window=3 frame=1024 send:8000 sync credit:1 receive"},
    {"2.4", "2.5.6", "Window of one frame within a message",
     "window=1 frame=512 send:3000 sync credit:1 receive"},
    {"2.5", "2.5.6", "Window ends within the second message",
     "window=4 frame=1024 send:2500 send:2500 sync credit:2 receive"},
    {"2.6", "2.5.6", "Window of 2^31 - 1 frames", "window=2147483647 burst:5"},
    {"2.7", "2.5.6", "The broker renews its own window", "frame=512 send:600000 send:600000"},
    {"2.8", "2.5.6", "Window of 2^32 - 1 frames", "window=4294967295 burst:5"},
    {"2.9", "2.5.6", "No transfer while the window is shut",
     "window=2 burst:6 sync shut credit:6 pause"},
    {"2.10", "2.5.6", "The window shuts behind transfers in flight",
     "window=2 burst:6 sync credit:6 shut pause"},
    {"2.11", "2.5.6", "The broker renews its own window across the wrap",
     "id=4294965000 frame=512 send:600000 send:600000"},
    // Link credit
    {"3.1", "2.6.7", "No delivery without credit", "send:100 sync pause"},
    {"3.2", "2.6.7", "Credit of one at a time", "burst:3 credit:1 receive pause credit:1 receive"},
    {"3.3", "2.6.7", "Credit below the backlog", "burst:10 credit:4 receive pause"},
    {"3.4", "2.6.7", "Credit granted before the message", "credit:1 pause send:100 receive"},
    {"3.5", "2.6.7", "A repeated flow adds no credit",
     "credit:2 credit:2 credit:2 burst:6 receive pause"},
    {"3.6", "2.6.10", "Credit is cut to zero",
     "credit:5 pause credit:0 echo pause send:100 sync pause"},
    {"3.7", "2.6.7", "Credit is reduced",
     "credit:9 pause credit:2 echo pause burst:6 receive pause"},
    {"3.8", "2.6.10", "Credit is cut while messages flow",
     "burst:40 credit:30 credit:0 pause credit:3 receive"},
    {"3.9", "2.6.7", "The delivery-count wraps at 2^32", "count=4294967293 burst:6 sync burst:2"},
    {"3.10", "2.6.7", "Credit of 2^31 - 1", "credit:2147483647 burst:5 receive"},
    {"3.11", "2.6.7", "The broker renews credit", "burst:1200"},
    {"3.12", "2.6.7", "A flow crosses deliveries at the wrap of the delivery-count",
     "drain:2147483647 drain:2147483647 burst:6 sync credit:3 shut receive pause"},
    // Drain
    {"4.1", "2.6.7", "Drain of an empty queue", "drain:5"},
    {"4.2", "2.6.8", "Drain with fewer messages than credit", "burst:2 sync drain:5"},
    {"4.3", "2.6.8", "Drain with as many messages as credit", "burst:3 sync drain:3"},
    {"4.4", "2.6.8", "Drain with more messages than credit", "burst:6 sync drain:2 pause"},
    {"4.5", "2.6.7", "Credit works after a drain", "drain:5 send:100 sync pause credit:1 receive"},
    {"4.6", "2.6.7", "Three drains in a row", "drain:1 drain:10 send:100 sync drain:3"},
    {"4.7", "2.6.7", "Drain behind a small window", "window=2 frame=512 send:3000 sync drain:3"},
    {"4.8", "2.6.7", "Drain of large messages",
     "send:200000 send:200000 send:200000 sync drain:10"},
    {"4.9", "2.6.7", "Drains wrap the delivery-count",
     "drain:2147483647 drain:2147483647 drain:10 send:100"},
    // Echo
    {"5.1", "2.7.4", "Echo on a link", "link-echo"},
    {"5.2", "2.7.4", "Echo on a session", "session-echo"},
    {"5.3", "2.6.10", "Echo confirms that a link has stopped",
     "burst:3 credit:2 receive credit:0 link-echo"},
    {"5.4", "2.7.4", "Echo within a delivery",
     "window=2 frame=512 send:8000 sync credit:1 echo echo receive"},
    {"5.5", "2.7.4", "Echo while the window is shut", "shut session-echo"},
    {"5.6", "2.7.4", "Echoes on two links in one write", "two-echoes"},
    // Multi-frame and aborted deliveries
    {"6.1", "2.6.14", "Sizes around one frame",
     "frame=512 send:380 send:400 send:420 send:440 send:460 send:480 send:512"},
    {"6.2", "2.6.14", "A large message in large frames", "send:300000"},
    {"6.3", "2.6.14", "An empty last frame", "frame=512 stream:1000 send:1"},
    {"6.4", "2.6.14", "An empty body", "send:0"},
    {"6.5", "2.6.14", "An aborted delivery is discarded", "abort:100"},
    {"6.6", "2.6.14", "A large aborted delivery is discarded", "abort:300000"},
    {"6.7", "2.6.14", "A message follows an abort on its link", "abort:3000 send:100"},
    {"6.8", "2.5.6", "An abort frame is counted", "frame=512 abort:1000 flow other:100 sync echo"},
    // Interleaved links
    {"7.1", "2.6.14", "Two links alternate frames", "frame=512 other:1 sync send:3000 other:3000"},
    {"7.2", "2.6.14", "A message and a flow within another delivery", "frame=512 split:2000"},
    {"7.3", "2.6.14", "Each link keeps its order",
     "frame=1024 send:3000 other:1 send:1 other:3000 send:500 other:500"},
    {"7.4", "2.5.6", "Both directions at once on one session",
     "window=8 frame=512 credit:20 burst:10 other:3000 flow burst:5 receive"},
    // Settlement
    {"8.1", "2.7.6", "One disposition for a range",
     "late=1 burst:8 credit:8 receive accept credit:1 pause"},
    {"8.2", "2.7.6", "Delivery-ids wrap in a range", "id=4294967292 burst:10"},
    {"8.3", "2.6.12", "Settled and unsettled messages mixed",
     "settled:100 send:100 settled:3000 send:1"},
    {"8.4", "2.8.2", "Sender settle mode settled", "send-mode=1 burst:5"},
    {"8.5", "2.8.2", "Sender settle mode unsettled", "send-mode=0 burst:5"},
    {"8.6", "2.8.2", "The broker sends settled", "settled-in=1 frame=512 burst:3 send:2000"},
    {"8.7", "2.8.3", "Receiver settle mode second", "second=1 burst:3"},
    {"8.8", "3.4.4", "A released range is delivered again",
     "late=1 burst:3 credit:3 receive release"},
    // Pipelining, and ending in mid-delivery
    {"9.1", "2.4.2", "Begin, attach and flow in one write", "pipeline=3 burst:5 receive pause"},
    {"9.2", "2.7.4", "Pipelined credit is drained", "pipeline=3 drain:3 send:100"},
    {"9.3", "2.6.14", "Detach in mid-delivery", "frame=512 detach:2000 send:100"},
    {"9.4", "2.5.2", "End in mid-delivery", "frame=512 end:2000 send:100"},
};

}  // namespace

std::span<numbered_case const> numbered_cases() noexcept { return case_table; }

}  // namespace sluice::tools::probe
