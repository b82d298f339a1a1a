// Messages from other clients, and the conveniences of values and messages.
#include "../../src/codec/lenient_decoding.hpp"
#include "support/codec_hex.hpp"

#include <sluice/codec/encoded_map.hpp>
#include <sluice/codec/validation.hpp>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <sstream>

namespace sluice::test::foreign_messages_test {
namespace {

using namespace std::chrono_literals;

message tea() { return message{codec_from_hex("746561")}; }

TEST(ForeignMessage, InvalidTextOutsideTheBodyIsPercentEncodedAndCanBeSentAgain)
{
    auto m = tea();
    m.properties.content_type = "text/plain; name=gr\xc3\xb6";
    m.properties.reply_to = "r\xff";
    m.properties.subject = "gr\xc3\xb6";
    m.application_properties["k\xfe"] = "v\xfd";
    m.message_annotations[symbol{"x-\xc3\xb6"}] =
        value_array{value_type::string, {}, {"\x80", "b"}};
    auto const wire = encoded(m);
    message read;
    EXPECT_TRUE(decode(wire, read));
    ASSERT_FALSE(decode_leniently(wire, read));
    EXPECT_EQ(read.body_text(), "tea");
    EXPECT_EQ(read.properties.content_type, "text/plain; name=gr%C3%B6");
    EXPECT_EQ(read.properties.reply_to, "r%FF");
    EXPECT_EQ(read.properties.subject, m.properties.subject);
    EXPECT_EQ(read.application_properties, (value_map{{"k%FE", "v%FD"}}));
    EXPECT_EQ(to_string(read.message_annotations), R"({:x-%C3%B6: string["%80", "b"]})");
    EXPECT_EQ(find_violation(read), std::nullopt);
}

TEST(ForeignMessage, AViewLeavesOnlyTheInvalidPropertiesUnset)
{
    auto m = tea();
    m.header.durable = true;
    m.properties = {.message_id = "id",
                    .subject = "\xff",
                    .content_type = symbol_string{"\xc3\xb6"},
                    .content_encoding = symbol_string{"gzip"},
                    .group_sequence = 7};
    auto const wire = encoded(m);
    message_view view;
    ASSERT_FALSE(decode_leniently(wire, view));
    EXPECT_TRUE(view.header.is_durable());
    EXPECT_EQ(as<std::string_view>(view.properties.message_id), "id");
    EXPECT_TRUE(view.properties.to.empty());
    EXPECT_FALSE(view.properties.subject);
    EXPECT_EQ(view.properties.content_type.text, "");
    EXPECT_EQ(view.properties.content_encoding.text, "gzip");
    EXPECT_EQ(view.properties.group_sequence, 7U);
    EXPECT_EQ(codec_to_hex(view.data()), "746561");
}

TEST(ForeignMessage, AnInvalidBodyOrStructureStaysAnError)
{
    message m{"\xff"};
    m.properties.subject = "\xff";
    message read;
    decode_fault fault;
    EXPECT_EQ(decode_leniently(encoded(m), read, &fault), error::invalid_utf8);
    EXPECT_EQ(fault.composite, "body");
    m.body = value{};
    auto wire = encoded(m);
    auto const once = wire;
    message_view view;
    wire.insert(wire.end(), once.begin(), once.end());
    EXPECT_TRUE(decode_leniently(wire, read));
    EXPECT_TRUE(decode_leniently(wire, view));
    for (std::size_t size = 1; size < once.size() - 4; ++size) {
        EXPECT_TRUE(decode_leniently(bytes_view{once}.first(size), read)) << size;
        EXPECT_TRUE(decode_leniently(bytes_view{once}.first(size), view)) << size;
    }
}

TEST(ForeignMessage, TheIdentityEncodingIsLeftOut)
{
    for (auto plain : {tea(), message{"text"}}) {
        plain.properties.content_type = "identity";
        auto marked = plain;
        marked.properties.content_encoding = "Identity";
        EXPECT_EQ(find_violation(marked), std::nullopt);
        message read;
        ASSERT_FALSE(decode(encoded(marked), read));
        EXPECT_EQ(read, plain);
    }
}

TEST(MessageId, HasItsOwnTextWithoutQuotes)
{
    EXPECT_EQ(id_text("order \"1\""), "order \"1\"");
    EXPECT_EQ(id_text(std::uint64_t{42}), "42");
    EXPECT_EQ(id_text(uuid{}), "00000000-0000-0000-0000-000000000000");
    EXPECT_EQ(id_text(codec_from_hex("00ff")), "00ff");
    EXPECT_EQ(id_text({}), "");
}

TEST(ValueConvenience, StreamsAndGoogleTestPrintAsToStringDoes)
{
    value_map const map{{"a", 1}};
    std::ostringstream out;
    out << value{"x"} << map << tea();
    EXPECT_EQ(out.str(), R"("x"{"a": 1})" + to_string(tea()));
    EXPECT_EQ(testing::PrintToString(tea()), to_string(tea()));
    EXPECT_EQ(testing::PrintToString(value{map}), R"({"a": 1})");
}

TEST(ValueConvenience, ASymbolPrintsAsItsText)
{
    std::ostringstream out;
    out << symbol_string{"application/json"};
    EXPECT_EQ(out.str(), "application/json");
}

TEST(ValueConvenience, ASymbolComparesWithText)
{
    message m;
    EXPECT_FALSE(m.properties.content_type == "application/json");
    m.properties.content_type = "application/json";
    EXPECT_TRUE(m.properties.content_type == "application/json");
    EXPECT_TRUE(std::string{"text/plain"} != m.properties.content_type);
    EXPECT_TRUE(m.properties.content_type == symbol{"application/json"});
}

TEST(ValueConvenience, ADurationIsALongInMilliseconds)
{
    value_map map{{"x-message-ttl", 5s}};
    EXPECT_EQ(map.at("x-message-ttl"), value{std::int64_t{5000}});
    map.at("x-message-ttl") = 2min;
    EXPECT_EQ(map.at("x-message-ttl").integer(), 120'000);
    static_assert(!std::is_convertible_v<std::chrono::microseconds, value>);
}

TEST(ValueConvenience, AtNamesAMissingKey)
{
    EXPECT_THAT([] { return value_map{}.at("x-key").is_null(); },
                testing::ThrowsMessage<std::out_of_range>(testing::HasSubstr("'x-key'")));
}

TEST(ValueConvenience, AnEncodedMapTakesAMapWithSymbolKeysOrBytes)
{
    value_map const map{{"a", 1}};
    encoded_map option = map;
    EXPECT_EQ(option, encoded(value_map{{symbol{"a"}, 1}}));
    option = value_map{};
    EXPECT_TRUE(option.empty());
    option = encoded(map);
    EXPECT_EQ(option, encoded(map));
    option = {};
    EXPECT_TRUE(option.empty());
    option = {std::byte{0x40}};
    EXPECT_EQ(bytes{option}, bytes{std::byte{0x40}});
}

TEST(ValueConvenience, AMapChoosesTheOverloadForAValueAndNotTheOneForBytes)
{
    struct overloads {
        static bool is_value(value const&) { return true; }
        static bool is_value(bytes const&) { return false; }
    };
    value_map const map{{"a", 1}};
    EXPECT_TRUE(overloads::is_value(map));
    EXPECT_FALSE(overloads::is_value(encoded_map{map}));
    EXPECT_EQ(*message{map}.body_value(), value{map});
}

}  // namespace
}  // namespace sluice::test::foreign_messages_test
