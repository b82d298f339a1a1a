// Every call that sends takes a struct, and a delivery gives it back.
#include "support/node_rig.hpp"
#include "support/sample_structs.hpp"

#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <stop_token>

namespace sluice::test::struct_calls_test {
struct packed {
    std::uint8_t number = 0;
};
struct job {
    int id = 0;
    int effort = 5;
};
BOOST_DESCRIBE_STRUCT(job, (), (id, effort))
}  // namespace sluice::test::struct_calls_test

/// Gives missing members their defaults, by way of the codec of boost::json::value.
template <>
struct sluice::channels::codec<sluice::test::struct_calls_test::job> {
    using job = test::struct_calls_test::job;
    using any_json = codec<boost::json::value>;
    static constexpr std::string_view name = "json";
    static void encode(job const& j, bytes& out)
    {
        any_json::encode(boost::json::value_from(j), out);
    }
    static job decode(bytes_view encoded)
    {
        auto const sent = any_json::decode(encoded);
        auto known = boost::json::value_from(job{});
        for (auto& member : known.as_object())
            if (auto const* const found = sent.as_object().if_contains(member.key()))
                member.value() = *found;
        return boost::json::value_to<job>(known);
    }
};

/// Like Protobuf's serializers, it overwrites the buffer.
template <>
struct sluice::channels::codec<sluice::test::struct_calls_test::packed> {
    using packed = test::struct_calls_test::packed;
    static constexpr std::string_view name = "packed";
    static constexpr std::string_view content_type = "application/x-packed";
    static void encode(packed const& p, bytes& out) { out = {std::byte{p.number}}; }
    static packed decode(bytes_view encoded)
    {
        if (encoded.size() != 1)
            throw std::length_error{"not one byte"};
        return {std::to_integer<std::uint8_t>(encoded.front())};
    }
};

namespace sluice::test::struct_calls_test {
namespace {

using namespace std::chrono_literals;
using boost::asio::use_future;
using samples::item;
using samples::order;

struct StructCalls : node_rig, testing::Test {  // NOLINT(readability-identifier-naming)
    client::delivery next() const { return from.receive(60s); }

    client::sender const to = session.open_sender("q");
    client::receiver const from = session.open_receiver("q");
};

TEST_F(StructCalls, EveryFormOfSendTakesAStructOrItsMap)
{
    std::int64_t sent = 0;
    auto const another = [&] { return order{.id = sent++, .items = {{"tea", 2}}}; };
    std::stop_source stop;
    auto named = another();
    to.send(named);
    to.send(another(), {.timeout = 60s});
    to.send(another(), stop.get_token());
    to.try_send(another());
    to.async_send(another(), use_future).get();
    to.async_send(another(), client::send_options{}, use_future).get();
    to.async_try_send(another(), {}, use_future).get();
    to.send(client::as_map(another()));
    to.send(client::to_message(another()));
    client::send_pipeline const pipeline{to};
    pipeline.push(another());
    pipeline.push(client::as_map(another()));
    pipeline.async_push(another(), use_future).get();
    pipeline.flush().or_throw();

    for (std::int64_t id = 0; id != sent; ++id) {
        auto const d = next();
        EXPECT_TRUE((d.as<order>() == order{.id = id, .items = {{"tea", 2}}})) << d.message();
        EXPECT_EQ(d.view().header.durable, true);
        d.accept();
    }
}

TEST_F(StructCalls, ASendHasTheContentOfToMessage)
{
    item const large{.name = std::string(100'000, 'x')};
    to.send(large);
    auto const expected = client::to_message(large);
    auto const received = next().message();
    EXPECT_TRUE(received.body == expected.body && received.properties == expected.properties);
}

TEST_F(StructCalls, ARequestAndItsReplyAreStructs)
{
    auto const serving = client::responder::open(connection.begin(), "r", [](message const& m) {
        return client::to_message(m.as<order>().items.at(0));
    });
    auto const service = client::requester::open(session, "r");
    item const tea{"tea", 2};
    order const wanted{.items = {tea}};
    EXPECT_TRUE(service.request(wanted).as<item>() == tea);
    EXPECT_TRUE(service.request(client::as_map(wanted), 60s).as<item>() == tea);
    EXPECT_TRUE(service.request(wanted, std::stop_token{}).as<item>() == tea);
    EXPECT_TRUE(service.async_request(wanted, use_future).get().as<item>() == tea);
}

TEST_F(StructCalls, ADeliveryIsReadFromEveryKindOfBody)
{
    message in_parts;
    in_parts.body = data_body{{{std::byte{'['}, std::byte{'1'}}, {std::byte{']'}}}};
    message stream;
    stream.body = sequence_body{{{1}}};
    for (auto const& m : {in_parts, stream, message{"[1]"}, message{value_list{1}}}) {
        to.send(m);
        auto const d = next();
        EXPECT_EQ(d.as<std::vector<int>>(), std::vector{1}) << m;
        d.accept();
    }
}

TEST_F(StructCalls, ABodyThatDoesNotFitStaysUnsettled)
{
    to.send(item{});
    auto const d = next();
    EXPECT_THROW(d.as<order>(), boost::system::system_error);
    EXPECT_FALSE(d.answered());
    EXPECT_TRUE(d.as<item>() == item{});
}

TEST_F(StructCalls, AValueThatCannotBeEncodedThrowsFromTheCallAndIsNotSent)
{
    item const invalid{"caf\xe9"};
    EXPECT_THROW(to.send(invalid), boost::system::system_error);
    EXPECT_THROW(to.async_send(invalid, use_future), boost::system::system_error);
    to.send(item{"next"});
    EXPECT_EQ(next().as<item>().name, "next");
}

TEST_F(StructCalls, ASpecialisedCodecServesMessages)
{
    to.send(packed{7});
    auto const d = next();
    EXPECT_EQ(d.message().properties.content_type, "application/x-packed");
    EXPECT_EQ(d.as<bytes>(), bytes{std::byte{7}});
    EXPECT_EQ(d.as<packed>().number, 7);
    EXPECT_THROW(message{"too long"}.as<packed>(), std::length_error);
    EXPECT_THAT([] { message{value_map{}}.as<packed>(); },
                testing::ThrowsMessage<boost::system::system_error>(
                    testing::HasSubstr("codec 'packed', found map")));
}

TEST_F(StructCalls, ASpecialisedJsonCodecReplacesTheDescription)
{
    EXPECT_EQ(client::to_message(job{}).properties.content_type, "application/json");
    to.send(R"({"id":1})");
    EXPECT_EQ(next().as<job>().effort, 5);
}

TEST_F(StructCalls, AStringStaysAString)
{
    to.send(std::string{"text"});
    auto const text = next();
    EXPECT_EQ(text.view().body, body_kind::value);
    EXPECT_EQ(text.as<std::string>(), "text");
}

template <class T>
constexpr bool is_sendable = requires(client::sender s, T body) { s.send(body); };
static_assert(is_sendable<std::vector<int>>);
static_assert(!is_sendable<std::vector<std::uint8_t>>, "bytes must not become a JSON array");

}  // namespace
}  // namespace sluice::test::struct_calls_test
