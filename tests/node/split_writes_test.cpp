// What the node stores and reports does not depend on how frames are split into writes.
#include "support/conversation.hpp"

#include <array>
#include <random>
#include <set>

namespace sluice::test::split_writes_test {
namespace {

using testing::HasSubstr;

void mark_settled(transfer& t) { t.settled = true; }

TEST(NodeRefusal, IsReportedWhenTheDetachOrEndArrivesWithIt)
{
    for (auto const ends_session : {false, true}) {
        conversation t{{.queue = {.length_max = 1}}};
        t.sender("s");
        for (auto const* const body : {"a", "b", "c"}) t.c->deliver("s", body, mark_settled);
        if (ends_session)
            t.c->send(sluice::end{});
        else
            t.c->detach_link("s");
        EXPECT_THAT(t.said(), HasSubstr("detach(h0 closed amqp:resource-limit-exceeded"));
        EXPECT_EQ(t.node.stats().messages, 1U);
    }
}

TEST(NodeRefusal, OfASessionIsReportedWhenTheCloseArrivesWithIt)
{
    conversation t;
    t.sender("s");
    auto const stale = t.c->exact_flow();
    t.c->deliver("s", "a", mark_settled);
    t.c->send(stale);
    t.c->deliver("s", "b", mark_settled);
    t.c->send(sluice::close{});
    auto const text = t.c->until("close");
    EXPECT_THAT(text, HasSubstr("end(amqp:session:window-violation"));
    EXPECT_THAT(text, HasSubstr("close(amqp:session:window-violation"));
    EXPECT_EQ(t.node.stats().messages, 1U);
}

/// Frames of a client that reads nothing: three senders, transfers and mistakes, and a close.
class script {
public:
    explicit script(unsigned seed) : random_{seed}
    {
        for (std::uint32_t link = 0; link < addresses.size(); ++link) add_attach(link);
        for (auto steps = 3 + below(10); steps > 0; --steps) add_step();
        if (below(2) == 0)
            frames.push_back(raw_frame(sluice::end{}));
        frames.push_back(raw_frame(sluice::close{}));
    }

    std::vector<bytes> frames;

private:
    static constexpr std::array<std::string_view, 3> addresses{"small", "q", ""};

    std::uint32_t below(std::uint32_t limit)
    {
        return static_cast<std::uint32_t>(random_() % limit);
    }

    void add_attach(std::uint32_t link)
    {
        auto const name = "s" + std::to_string(link);
        auto const address = encoded(addresses.at(link));
        auto const from = encoded(source{});
        auto const to = encoded(target{.address = {address}});
        attach a{.name = name, .handle = handle{link}, .role = role::sender};
        a.source = {from};
        a.target = {to};
        a.initial_delivery_count = sequence_number{0};
        frames.push_back(raw_frame(a));
    }

    void add_step()
    {
        auto const link = below(3);
        switch (below(24)) {
        case 0: return add_flow(transfers_ - 1);
        case 1: return add_flow(transfers_);
        case 2: return add_delivery(link, next_delivery_ - 1, good_message());
        case 3:
        case 4: return frames.push_back(raw_frame(detach{.handle = handle{link}, .closed = true}));
        case 5:
        case 6:
        case 7: return add_delivery(link, next_delivery_++, octets_of("not a message"));
        default: return add_delivery(link, next_delivery_++, good_message());
        }
    }

    bytes good_message()
    {
        message m{"m" + std::to_string(frames.size())};
        m.properties.to = below(4) == 0 ? "missing" : "q";
        return encoded(m);
    }

    void add_flow(std::uint32_t next_outgoing_id)
    {
        frames.push_back(raw_frame(flow{.incoming_window = 2048,
                                        .next_outgoing_id = transfer_id{next_outgoing_id},
                                        .outgoing_window = 2048}));
    }

    void add_delivery(std::uint32_t link, std::uint32_t id, bytes const& payload)
    {
        auto const tag = octets_of(std::to_string(frames.size()));
        transfer t{.handle = handle{link},
                   .delivery_id = delivery_number{id},
                   .delivery_tag = bytes_view{tag},
                   .message_format = 0};
        t.settled = below(2) == 0;
        t.more = below(4) == 0;
        auto const first = t.more ? payload.size() / 2 : payload.size();
        frames.push_back(raw_frame(t, bytes_view{payload}.first(first)));
        transfers_ += t.more ? 2 : 1;
        if (t.more)
            frames.push_back(
                raw_frame(transfer{.handle = handle{link}}, bytes_view{payload}.subspan(first)));
    }

    std::mt19937 random_;
    std::uint32_t transfers_ = 0;
    std::uint32_t next_delivery_ = 0;
};

struct observed {
    std::string stored;
    std::vector<std::string> errors;  ///< the dispositions, detaches and ends that carry one
    std::uint64_t refused = 0;
};

/// @param write_size of the next write, given the size of what is left of the current frame
observed play(script const& s, std::function<std::size_t(std::size_t)> const& write_size)
{
    conversation t{{.auto_create = false}};
    EXPECT_FALSE(t.node.declare("small", {.length_max = 1}));
    EXPECT_FALSE(t.node.declare("q"));
    auto const sender = t.client("sender");
    bytes all;
    std::set<std::size_t> frame_ends;
    for (auto const& frame : s.frames) {
        all.insert(all.end(), frame.begin(), frame.end());
        frame_ends.insert(all.size());
    }
    for (std::size_t at = 0; at < all.size();) {
        auto const size = std::min(write_size(*frame_ends.upper_bound(at) - at), all.size() - at);
        EXPECT_TRUE(sender->try_send(bytes_view{all}.subspan(at, size), sender->patience_ms));
        at += size;
        t.said();  // A round trip through the node's thread lets it read this write alone.
    }
    observed out;
    for (auto frame = sender->next(); !frame.starts_with("close"); frame = sender->next())
        if (frame.find("amqp:") != std::string::npos)
            out.errors.push_back(frame);
    for (auto const* const queue : {"small", "q"}) {
        t.receiver(queue, queue);
        out.stored += t.take(queue) + ";";
    }
    out.refused = t.node.stats().refused;
    return out;
}

TEST(NodeSplitWrites, StoreTheSameMessagesAndReportTheSameErrors)
{
    std::string all_errors;
    for (unsigned seed = 1; seed <= 40; ++seed) {
        SCOPED_TRACE("seed " + std::to_string(seed));
        script const frames{seed};
        std::mt19937 random{seed};
        auto const by_frame = play(frames, [](std::size_t rest) { return rest; });
        auto const at_once = play(frames, [](std::size_t) { return SIZE_MAX; });
        auto const anywhere = play(frames, [&](std::size_t) { return 1 + random() % 120; });
        for (auto const& other : {at_once, anywhere}) {
            EXPECT_EQ(other.stored, by_frame.stored);
            EXPECT_EQ(other.errors, by_frame.errors);
            EXPECT_EQ(other.refused, by_frame.refused);
        }
        for (auto const& frame : by_frame.errors) all_errors += frame;
    }
    for (auto const* const kind :
         {"rejected:amqp:decode-error", "rejected:amqp:not-found", "closed amqp:decode-error",
          "closed amqp:resource-limit-exceeded", "closed amqp:not-found",
          "end(amqp:session:window-violation", "end(amqp:invalid-field"})
        EXPECT_THAT(all_errors, HasSubstr(kind));
}

}  // namespace
}  // namespace sluice::test::split_writes_test
