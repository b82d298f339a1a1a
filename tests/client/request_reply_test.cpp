// The requester and the responder with the servers and callers of other protocols.
#include "support/client_rig.hpp"
#include "support/eventually.hpp"

#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace sluice::test::request_reply_test {
namespace {

using namespace std::chrono_literals;
using testing::AllOf;
using testing::HasSubstr;
using testing::Not;

message message_in(got<transfer> const& sent)
{
    message m;
    EXPECT_FALSE(decode(sent.payload, m));
    return m;
}

struct artemis_rig : client_rig {
    artemis_rig()
        : client_rig{{.next_outgoing_id = transfer_id{0}, .next_delivery_id = delivery_number{0}},
                     {.audit = client::audit_mode::off},
                     {.container_id = "peer",
                      .properties = {encoded(
                          value{value_map{{symbol{"product"}, "apache-activemq-artemis"}}})}}}
    {
    }
    void deliver(message const& m) { peer.deliver(delivered++, encoded(m), false, incoming); }

    handle incoming{};
    std::uint32_t delivered = 0;
};

struct requester_rig : artemis_rig {
    requester_rig()
    {
        client::requester_options options{.reply_to = "replies"};
        options.receiver.source.capabilities = options.sender.target.capabilities = {"queue"};
        auto opening =
            in_background([&] { return client::requester::open(session, "q", options); });
        incoming = peer.attach_link()->handle;
        peer.grant(100, 0, 2048, 0, peer.attach_link()->handle);
        service = get(opening).value.value();
    }
    auto ask(value id, client::milliseconds timeout) const
    {
        message m{"request"};
        m.properties.message_id = std::move(id);
        return in_background([this, m, timeout] { return service.request(m, timeout); });
    }
    void reply(value id)
    {
        message m{"reply"};
        m.properties.correlation_id = std::move(id);
        deliver(m);
    }
    /// Replies until the request has timed out. A slow machine gets further and longer tries.
    std::string timeout_after(value const& reply_id)
    {
        for (auto timeout = 100ms;; timeout *= 3) {
            auto asking = ask(std::uint64_t{42}, timeout);
            while (asking.wait_for(timeout / 4) != std::future_status::ready) reply(reply_id);
            auto what = get(asking).what;
            if (what.find("responder is running") == std::string::npos || timeout > 2s)
                return what;
        }
    }

    client::requester service;
};

TEST(Requester, TakesAReplyWhoseIdHasTheJmsPrefix)
{
    requester_rig rig;
    for (auto const& id : {value{}, value{"own"}, value{"ID:own"}}) {
        auto asking = rig.ask(id, 9s);
        std::string const sent{
            message_in(rig.peer.skip_to<transfer>()).properties.message_id.text().value()};
        rig.reply(sent.starts_with("ID:") ? sent : "ID:" + sent);
        ASSERT_EQ(get(asking).what, "");
    }
}

TEST(Requester, DoesNotTakeTheReplyToAPrefixedIdForThatOfAPlainOne)
{
    requester_rig rig;
    auto prefixed = rig.ask("ID:7", 9s);
    auto plain = rig.ask("7", 9s);
    for (auto i = 0; i < 2; ++i) rig.peer.skip_to<transfer>();
    for (auto i = 0; i < 2; ++i) rig.reply("ID:7");
    EXPECT_EQ(get(prefixed).what, "");
    ASSERT_TRUE(eventually([&] { return rig.service.counters().unrelated == 1; }));
    rig.reply("7");
    EXPECT_EQ(get(plain).what, "");
}

TEST(Requester, TakesOnlyTheExactTextAndTypeOfAGeneratedId)
{
    requester_rig rig;
    auto asking = rig.ask({}, 9s);
    auto const id = message_in(rig.peer.skip_to<transfer>()).properties.message_id;
    std::string const text{id.text().value()};
    auto const prefix = text.substr(0, text.rfind('-') + 1);
    for (auto const* const rest : {"00", "+0", "0 ", "", "18446744073709551616"})
        rig.reply(prefix + rest);
    rig.reply(std::uint64_t{0});
    ASSERT_TRUE(eventually([&] { return rig.service.counters().unrelated == 1; }));
    EXPECT_EQ(rig.service.counters().replies, 0u);
    EXPECT_EQ(get(rig.ask(id, 9s)).code, error::invalid_argument);
    rig.reply(id);
    EXPECT_EQ(get(asking).what, "");
    EXPECT_EQ(rig.connection.counters().sent.failed, 0u);
}

TEST(Requester, SaysAtATimeoutWhichReplyMatchedNoRequest)
{
    EXPECT_THAT(requester_rig{}.timeout_after("42"),
                AllOf(HasSubstr("matched no request"), HasSubstr("was \"42\""),
                      HasSubstr("message-id 42")));
    EXPECT_THAT(requester_rig{}.timeout_after({}), HasSubstr("match_uncorrelated"));
    EXPECT_THAT(requester_rig{}.timeout_after("\x1b[2J" + std::string(9'000, 'x')),
                AllOf(Not(HasSubstr("\x1b")), testing::SizeIs(testing::Lt(1'000u))));
}

TEST(Requester, DoesNotBlameAReplyThatCameBeforeTheRequest)
{
    requester_rig rig;
    rig.reply({});
    ASSERT_TRUE(eventually([&] { return rig.service.counters().unrelated == 1; }));
    EXPECT_THAT(get(rig.ask({}, 1ms)).what, AllOf(HasSubstr("has not accepted the request"),
                                                  HasSubstr("responder is running")));
}

struct ResponderReplies : testing::Test, artemis_rig {
    void open(std::uint32_t credit, client::responder_options options = {})
    {
        options.receiver.source.capabilities = options.sender.target.capabilities = {"queue"};
        auto opening = in_background([&] {
            return client::responder::open(
                session, "q", [](message const&) { return message{"reply"}; }, options);
        });
        peer.grant(credit, 0, 2048, 0, peer.attach_link()->handle);
        incoming = peer.attach_link()->handle;
        peer.skip_to<flow>();
        serving = get(opening).value.value();
        request.properties.reply_to = "replies";
    }

    client::responder serving;
    message request{"request"};
};

TEST_F(ResponderReplies, NameTheTypeOfTheirAddressUnlessItIsTemporary)
{
    open(10);
    for (std::int8_t type = 0; type < 4; ++type) {
        request.message_annotations[symbol{"x-opt-jms-reply-to"}] = type;
        deliver(request);
        EXPECT_EQ(
            message_in(peer.skip_to<transfer>()).message_annotations.contains("x-opt-jms-dest"),
            type < 2);
    }
}

TEST_F(ResponderReplies, HaveTheExactBytesOfAnIdThatIsNotUtf8)
{
    open(10);
    request.header.durable = true;
    for (auto* const field : {&request.properties.message_id, &request.properties.correlation_id}) {
        for (auto const& id :
             {std::string{"%FE\xff\x80"}, std::string{"%FF"}, std::string(300, '\xff')}) {
            *field = id;
            deliver(request);
            EXPECT_THAT(text_of(peer.skip_to<transfer>().payload),
                        HasSubstr(text_of(encoded(*field))));
        }
    }
}

TEST_F(ResponderReplies, MoveToANewLinkAfterAFullQueueAndAreSentOnce)
{
    open(2);
    for (auto const* const address : {"full", "written", "waiting"}) {
        request.properties.reply_to = address;
        deliver(request);
    }
    peer.skip_to<transfer>();
    auto const old = peer.skip_to<transfer>()->handle;
    ASSERT_TRUE(eventually([&] { return serving.served() == 3; }));
    peer.settle(0, 0,
                encoded(delivery_state{
                    rejected{.error = error_view{.condition = "amqp:resource-limit-exceeded"}}}));
    peer.grant(10, 2, 2048, 0, peer.attach_link()->handle);
    EXPECT_EQ(message_in(peer.skip_to<transfer>()).properties.to, "waiting");
    peer.settle(1, 2);
    EXPECT_EQ(peer.skip_to<detach>()->handle, old);
    EXPECT_TRUE(eventually([&] { return connection.counters().received.accepted == 3; }));
    EXPECT_EQ(serving.undelivered(), 1u);
}

TEST_F(ResponderReplies, DoNotReuseTheNameOfALinkThatStillAwaitsAnOutcome)
{
    client::responder_options options;
    options.sender.name = "fixed";
    open(2, options);
    for (auto i = 0; i < 2; ++i) deliver(request);
    for (auto i = 0; i < 2; ++i) peer.skip_to<transfer>();
    peer.settle(1, 1,
                encoded(delivery_state{
                    rejected{.error = error_view{.condition = "amqp:resource-limit-exceeded"}}}));
    ASSERT_TRUE(eventually([&] { return serving.undelivered() == 1; }));
    deliver(request);
    for (auto i = 0; i < 2; ++i)  // the replacement, and the reply's own link
        peer.send(detach{.handle = peer.attach_link()->handle,
                         .closed = true,
                         .error = error_view{.condition = "amqp:not-found"}});
    ASSERT_TRUE(eventually([&] { return serving.undelivered() == 2; }));
    deliver(request);
    EXPECT_NE(peer.attach_link()->name, "fixed");
    EXPECT_EQ(serving.error(), nullptr);
}

}  // namespace
}  // namespace sluice::test::request_reply_test
