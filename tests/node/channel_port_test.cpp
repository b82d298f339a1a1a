// The two links of a port of remote channels, frame by frame: how it begins, what ends it.
#include "support/channel_rig.hpp"
#include "support/linear_time.hpp"
#include "support/node_rig.hpp"

namespace sluice::test::channel_port_test {
namespace {

bytes opening()
{
    bytes out;
    protocol::encode(
        out, protocol::request{protocol::open{
                 .id = 1, .name = "x", .handle = {std::byte{1}}, .options = {.capacity = 4}}});
    return out;
}

/// A client with a session, and with links named "p" to and from $channels once they are attached.
struct NodeChannelPort : testing::Test {
    node_rig n;
    std::unique_ptr<raw_client> c = n.client();

    void requests() { c->sender("p", "$channels"); }
    void replies(std::string const& name = "p")
    {
        c->receiver(name, "$channels");
        c->credit(name, 10);
    }
    /// @param on the handle of the link for requests
    void ask(bytes const& request, std::uint32_t on = 0)
    {
        c->deliver("p", request, [on](transfer& t) {
            t.handle = handle{on};
            t.settled = true;
        });
    }
    void bye()
    {
        c->bye();
        n.expect_serves_others();
    }
};

TEST_F(NodeChannelPort, IsTwoLinksOfOneName)
{
    requests();
    replies();
    std::ignore = c->wire();
    ask(opening());
    EXPECT_EQ(c->wire_without_flows().find("transfer(h1 id=0 settled "), 0u);
    EXPECT_TRUE(n.comes_to([&] { return n.node.stats().channels == 1; }));
    bye();
}

TEST_F(NodeChannelPort, MayBeginWithTheLinkForReplies)
{
    replies();
    requests();
    std::ignore = c->wire();
    ask(opening(), 1);
    EXPECT_EQ(c->wire_without_flows().find("transfer(h0 id=0 settled "), 0u);
    bye();
}

TEST_F(NodeChannelPort, ReadsTheCapabilitiesOfItsAttachInLinearTime)
{
    auto links = 0;
    EXPECT_TRUE(takes_linear_time([&](std::size_t count) {
        std::vector<symbol> const names(count, "x");
        c->attach_link(
            role::receiver, std::to_string(++links), "$channels",
            [&](attach& a, source&, target&) { a.offered_capabilities = std::span{names}; });
        auto const answer = c->wire();
        EXPECT_TRUE(answer.contains("attach(") && !answer.contains("detach(")) << answer;
    }));
    bye();
}

TEST_F(NodeChannelPort, OfOneLinkTakesNoRequest)
{
    requests();
    replies("another");
    std::ignore = c->wire();
    ask(opening());
    EXPECT_EQ(c->wire_without_flows(), "detach(h0 closed amqp:precondition-failed)");
    EXPECT_NE(c->description<detach>().find("no link 'p' from $channels"), std::string::npos);
    EXPECT_EQ(n.node.stats().channels, 0u);
    bye();
}

TEST_F(NodeChannelPort, OfOneConnectionAreLimited)
{
    for (int i = 0; i < 64; ++i) {
        c->sender("p" + std::to_string(i), std::string{protocol::address});
        std::ignore = c->wire();
    }
    c->sender("more", std::string{protocol::address});
    EXPECT_EQ(c->wire_without_flows(), "attach(more h64 receiver source= target=null) "
                                       "detach(h64 closed amqp:resource-limit-exceeded)");
    c->receiver("p0", std::string{protocol::address});
    EXPECT_EQ(c->wire_without_flows().find("null"), std::string::npos);
    bye();
}

TEST_F(NodeChannelPort, EndsWithARequestThatIsNone)
{
    requests();
    replies();
    std::ignore = c->wire();
    ask(text_message("no list"));
    EXPECT_EQ(c->wire_without_flows(), "detach(h0 closed amqp:decode-error)");
    c->send(detach{.handle = handle{0}, .closed = true});
    EXPECT_EQ(c->wire_without_flows(), "detach(h1 closed amqp:resource-deleted)");
    bye();
}

TEST_F(NodeChannelPort, EndsWithOneOfItsLinks)
{
    requests();
    replies();
    std::ignore = c->wire();
    ask(opening());
    std::ignore = c->wire();
    EXPECT_TRUE(n.comes_to([&] { return n.node.stats().channels == 1; }));
    c->detach_link("p");
    auto const text = c->wire_without_flows();
    EXPECT_NE(text.find("detach(h0 closed amqp:resource-deleted)"), std::string::npos) << text;
    bye();
}

// The name is that of one link, whatever it leads to: no two share a port.
TEST_F(NodeChannelPort, IsNobodysWhoTakesItsNameOverByALinkToTheCoordinator)
{
    auto const to = encoded(coordinator{});
    requests();
    c->sender("p", "", [&](attach& a, source&, target&) { a.target = {to}; });
    requests();
    replies();
    std::ignore = c->wire();
    c->detach_link("p");
    std::ignore = c->wire();
    c->reset();
    EXPECT_TRUE(n.comes_to([&] { return n.node.stats().connections == 0; }));
    n.expect_serves_others();
}

// ---- a whole port

/// A client with a port and one handle on the channel "x".
struct port_user {
    std::unique_ptr<raw_client> c;
    channel_client heard;
    protocol::handle_id id;

    port_user(node_rig& n, std::uint8_t handle, protocol::channel_options const& options)
        : c{n.client("user " + std::to_string(handle))}, id{std::byte{handle}}
    {
        c->sender("p", std::string{protocol::address});
        c->receiver("p", std::string{protocol::address});
        c->credit("p", 100);
        std::ignore = c->wire();
        ask({protocol::open{.id = 1, .name = "x", .handle = id, .options = options}});
        EXPECT_EQ(told(1), "1:opened");
    }
    /// All of them in one message.
    void ask(std::vector<protocol::request> const& requests)
    {
        bytes body;
        for (auto const& r : requests) protocol::encode_together(body, r);
        c->deliver("p", body, [](transfer& t) {
            t.handle = handle{0};
            t.settled = true;
        });
        c->flush();
    }
    protocol::request send(protocol::request_id request, std::string_view value,
                           std::uint64_t sequence) const
    {
        return protocol::select{.id = request,
                                .cases = {protocol::send_case{.channel = heard.opened,
                                                              .handle = id,
                                                              .sequence = sequence,
                                                              .octets = channel_octets(value)}}};
    }
    protocol::request recv(protocol::request_id request, std::uint32_t max) const
    {
        return protocol::select{
            .id = request,
            .cases = {protocol::recv_case{.channel = heard.opened, .max = max, .handle = id}}};
    }
    /// The next replies, as many as that.
    std::string told(int count)
    {
        while (count > 0) {
            auto const f = c->next_frame().value();
            if (f.descriptor() != 0x14)
                continue;
            transfer t;
            auto in = f.body();
            EXPECT_FALSE(decode(in, t));
            protocol::reply r;
            std::string fault;
            EXPECT_FALSE(protocol::decode(in, r, fault)) << fault;
            heard.send(r);
            --count;
        }
        return heard.take();
    }
};

TEST(NodeChannels, GiveAWaitingReceiveAllThatOneMessageBrings)
{
    node_rig n;
    port_user a{n, 1, {.capacity = 4}};
    port_user b{n, 2, {.capacity = 4}};
    b.ask({b.recv(2, 3)});
    std::ignore = b.c->wire();
    a.ask({a.send(2, "v", 1), a.send(3, "w", 2), a.send(4, "x", 3)});
    EXPECT_EQ(b.told(3), "2=v#1+ 2=w#2+ 2=x#3");
}

// The room that a dead letter needs is the room that the value had.
TEST(NodeChannels, HaveADeadLetterAlsoWhereTheNodeIsFull)
{
    node::node_options o;
    o.stored_max = 2'000;
    node_rig n{o};
    port_user a{n, 1, {.capacity = 4, .dead_letter = "dead"}};
    std::string const value(1'000, 'v');
    a.ask({a.send(2, value, 1)});
    EXPECT_EQ(a.told(1), "2:accepted");
    a.ask({a.recv(3, 1)});
    EXPECT_EQ(a.told(1), "3=" + value + "#1");
    a.ask({protocol::settle{
        .id = 4, .token = 1, .verdict = protocol::verdict::rejected, .reason = "no good"}});
    EXPECT_EQ(a.told(1), "4:ok");
    auto const dead = n.node.read("dead");
    ASSERT_TRUE(dead);
    EXPECT_EQ(dead->length, 1u);
}

}  // namespace
}  // namespace sluice::test::channel_port_test
