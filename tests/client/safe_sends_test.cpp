// With default options, a send is durable, and succeeds only if the peer has accepted it.
#include "client/state/leading_header.hpp"
#include "client/state/send_verdict.hpp"
#include "support/client_rig.hpp"
#include "support/node_rig.hpp"
#include "support/seed.hpp"

#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>
#include <sluice/client/send_pipeline.hpp>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <random>

namespace sluice::test::safe_sends_test {
namespace {

using namespace std::chrono_literals;
using client::detail::durability;
using testing::HasSubstr;

bytes bytes_of(std::initializer_list<unsigned> values)
{
    bytes out;
    for (auto const v : values) out.push_back(static_cast<std::byte>(v));
    return out;
}

bytes operator+(bytes first, bytes const& second)
{
    first.insert(first.end(), second.begin(), second.end());
    return first;
}

/// A header section in any of the encodings that the standard allows, or none. [1.6, 3.2.1]
bytes draw_header(std::mt19937_64& random)
{
    auto const one_of = [&](std::vector<bytes> const& all) { return all[random() % all.size()]; };
    if (random() % 5 == 0)
        return {};
    auto const descriptor =
        one_of({bytes_of({0x00, 0x53, 0x70}), bytes_of({0x00, 0x80, 0, 0, 0, 0, 0, 0, 0, 0x70}),
                bytes_of({0x00, 0xa3, 16}) + octets("amqp:header:list")});
    auto const count = static_cast<unsigned>(random() % 3);
    bytes fields;
    if (count > 0)
        fields = one_of({bytes_of({0x40}), bytes_of({0x41}), bytes_of({0x42}), bytes_of({0x56, 0}),
                         bytes_of({0x56, 1})});
    if (count > 1)
        fields = fields + bytes_of({0x50, 7});
    if (count == 0 && random() % 2 == 0)
        return descriptor + bytes_of({0x45});
    auto const size = static_cast<unsigned>(fields.size());
    return descriptor
           + one_of({bytes_of({0xc0, size + 1, count}),
                     bytes_of({0xd0, 0, 0, 0, size + 4, 0, 0, 0, count})})
           + fields;
}

message decoded(bytes const& sections)
{
    message out;
    EXPECT_FALSE(decode(sections, out));
    return out;
}

TEST(LeadingHeader, ChangesNothingButDurableInAnyEncoding)
{
    std::mt19937_64 random{test_seed()};
    for (int run = 0; run < 2'000; ++run) {
        auto payload = draw_header(random) + data_message("body");
        auto const wanted = static_cast<durability>(random() % 3);
        auto expected = decoded(payload);
        if (wanted == durability::always
            || (wanted == durability::unless_refused && !expected.header.durable.has_value()))
            expected.header.durable = true;

        client::detail::leading_header header;
        ASSERT_EQ(make_durable(payload, wanted, header), client::detail::message_start::read);
        auto const added = header.added();
        payload.erase(payload.begin(), payload.begin() + header.skipped);
        ASSERT_EQ(decoded(bytes(added.begin(), added.end()) + payload), expected);
    }
}

TEST(SendVerdict, LetsNoSendStandWithoutAnOutcomeByDefaultOrAtAClose)
{
    using enum client::outcome_kind;
    using client::detail::send_verdict;
    for (auto const is_ending : {false, true})
        for (auto const requires_accepted : {false, true}) {
            auto const on = [&](client::outcome_kind kind) {
                return client::detail::verdict_on({kind, requires_accepted, is_ending});
            };
            for (auto const outcome : {accepted, rejected, released, modified})
                EXPECT_EQ(on(outcome), send_verdict::stands);
            for (auto const foreign : {declared, unknown})
                EXPECT_EQ(on(foreign) == send_verdict::stands, !requires_accepted);
            for (auto const no_outcome : {none, received})
                EXPECT_EQ(on(no_outcome) == send_verdict::stands, !requires_accepted && !is_ending);
        }
}

struct SafeSends : testing::Test, node_rig {
    message next() const
    {
        auto const d = from.receive(20s);
        d.accept();
        return d.message();
    }
    client::sender open_with(bool durable) const
    {
        client::sender_options options;
        options.durable = durable;
        return session.open_sender("q", options);
    }

    client::sender to = session.open_sender("q");
    client::receiver from = session.open_receiver("q");
};

TEST_F(SafeSends, AreDurableInEveryWayOfSending)
{
    message urgent{"x"};
    urgent.header.priority = 7;
    to.send("x");
    to.send(urgent);
    to.send(client::encoded_message{data_message("x")});
    to.try_send("x");
    get(to.async_send("x", asio::use_future));
    client::send_pipeline const pipeline{to};
    pipeline.push("x");
    pipeline.flush().or_throw();
    auto const stream = to.stream();
    stream.write_data(octets("x"));
    stream.finish();
    auto tx = session.begin_transaction();
    to.send("x", tx.posting());
    tx.commit();
    for (int i = 0; i < 8; ++i) {
        auto const m = next();
        EXPECT_TRUE(m.header.is_durable()) << i;
        EXPECT_EQ(m.body_text(), "x") << i;
    }
}

TEST_F(SafeSends, AStreamIsDurableHoweverItsHeaderIsEncodedAndCut)
{
    std::mt19937_64 random{test_seed()};
    for (int run = 0; run < 60; ++run) {
        auto const payload = draw_header(random) + data_message("body");
        auto const stream = to.stream();
        for (bytes_view rest{payload}; !rest.empty();) {
            rest = rest.subspan(stream.write(rest.first(1 + random() % rest.size())));
            get(connection.async_sleep(0ms, asio::use_future));  // The engine pulls what is there.
        }
        stream.finish();
        auto expected = decoded(payload);
        auto const m = next();
        EXPECT_EQ(m.header.is_durable(), expected.header.durable.value_or(true));
        EXPECT_EQ(m.header.effective_priority(), expected.header.effective_priority());
        EXPECT_EQ(m.body_text(), "body");
    }
}

TEST_F(SafeSends, AMessageOrItsSenderCanOptOut)
{
    message transient{"x"};
    transient.header.durable = false;
    to.send(transient);
    EXPECT_FALSE(next().header.is_durable());
    to.send("x", {.settled = true});
    EXPECT_FALSE(next().header.is_durable());
    open_with(false).send("x");
    EXPECT_FALSE(next().header.is_durable());
    open_with(true).send(transient);
    EXPECT_TRUE(next().header.is_durable());
}

TEST_F(SafeSends, RequestsAndRepliesStayAsTheyAre)
{
    auto const server = client::responder::open(session, "service", [](message const& request) {
        return message{request.header.is_durable() ? "durable" : "transient"};
    });
    auto const reply = client::requester::open(session, "service").request(message{"x"}, 20s);
    EXPECT_EQ(reply.body_text(), "transient");
    EXPECT_FALSE(reply.header.is_durable());
}

TEST_F(SafeSends, ARejectionFailsEveryWayOfSending)
{
    ASSERT_FALSE(broker.declare("full", {.length_max = 1}));
    fill("full", 1);
    auto const full = session.open_sender("full");
    auto const expect_rejected = [](auto call) {
        auto const result = get(in_background(call));
        EXPECT_EQ(result.code, error::rejected);
        EXPECT_THAT(result.what, HasSubstr("is full"));
    };
    expect_rejected([&] { full.send("x"); });
    expect_rejected([&] { full.try_send("x"); });
    expect_rejected([&] { full.async_send("x", asio::use_future).get(); });
    expect_rejected([&] {
        auto const stream = full.stream();
        stream.write_data(octets("x"));
        stream.finish();
    });
}

/// The peer has one unsettled message, which it settles without a state.
struct SettledWithoutOutcome : testing::Test, client_rig {
    void start(client::sender_options options = {})
    {
        to = sender(10, std::move(options));
        sending = in_background([link = to] { return link.send("x"); });
        peer.skip_to<transfer>();
    }
    ended<client::outcome> result()
    {
        peer.send(
            disposition{.role = role::receiver, .first = delivery_number{0}, .settled = true});
        return get(sending);
    }

    client::sender to;
    std::future<ended<client::outcome>> sending;
};

TEST_F(SettledWithoutOutcome, FailsTheSendAndNamesTheOption)
{
    start();
    auto const sent = result();
    EXPECT_EQ(sent.code, error::outcome_unknown);
    EXPECT_THAT(sent.what, HasSubstr("require_accepted"));
}

TEST_F(SettledWithoutOutcome, EndsASendThatTakesAnyOutcome)
{
    start(any_outcome());
    EXPECT_EQ(result().value.value().kind(), client::outcome_kind::none);
}

TEST_F(SettledWithoutOutcome, ProvesNothingOnceTheSenderIsClosing)
{
    start(any_outcome());
    to.async_close(asio::detached);
    peer.skip_to<detach>();
    EXPECT_EQ(result().code, error::outcome_unknown);
}

TEST_F(SettledWithoutOutcome, ProvesNothingOnceTheSessionIsEnding)
{
    start(any_outcome());
    session.async_end(asio::detached);
    peer.skip_to<sluice::end>();
    EXPECT_EQ(result().code, error::outcome_unknown);
}

}  // namespace
}  // namespace sluice::test::safe_sends_test
