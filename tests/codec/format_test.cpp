// std::format of messages, values, ids and enumerations.
#include <sluice/codec/frame.hpp>
#include <sluice/codec/message.hpp>

#include <gtest/gtest.h>

#include <format>

// A program may have its own formatter for a type. No other test formats this one.
template <>
struct std::formatter<sluice::serial<struct format_test_tag>> : std::formatter<std::string_view> {
    auto format(sluice::serial<format_test_tag> /*number*/, std::format_context& context) const
    {
        return std::formatter<std::string_view>::format("own", context);
    }
};

namespace sluice::test::format_test {
namespace {

static_assert(!std::formattable<std::error_code, char>);
static_assert(!std::formattable<bytes, char>);
static_assert(!std::formattable<value, wchar_t>);

TEST(Format, Values)
{
    EXPECT_EQ(std::format("{}", value{}), "null");
    EXPECT_EQ(std::format("{}", value{7}), "7");
    EXPECT_EQ(std::format("{}", value{"a"}), R"("a")");
    EXPECT_EQ(std::format("{}", value{symbol{"a"}}), ":a");
    EXPECT_EQ(std::format("{}", value{bytes{std::byte{0}, std::byte{0xff}}}), "0x00ff");
}

TEST(Format, CollectionsLookAsTheyDoInAValue)
{
    EXPECT_EQ(std::format("{}", value_map{{"id", 7}, {symbol{"b"}, true}}),
              R"({"id": 7, :b: true})");
    EXPECT_EQ(std::format("{}", value_map{}), "{}");
    EXPECT_EQ(std::format("{}", value_list{1, "a"}), R"([1, "a"])");
    EXPECT_EQ(std::format("{}", value_array{.element = value_type::boolean, .items = {true}}),
              "boolean[true]");
    EXPECT_EQ(std::format("{}", described_value{.descriptor = symbol{"d"}, .content = 1}), "@:d 1");
}

TEST(Format, Scalars)
{
    EXPECT_EQ(std::format("{}", symbol{"text/plain"}), "text/plain");
    EXPECT_EQ(std::format("{}", symbol_string{"text/plain"}), "text/plain");
    EXPECT_EQ(std::format("{}", timestamp{1500}), "t1500");
    EXPECT_EQ(std::format("{}", uuid{{std::byte{0xab}}}), "ab000000-0000-0000-0000-000000000000");
    EXPECT_EQ(std::format("{}", decimal32{{std::byte{0x22}}}), "decimal:22000000");
}

TEST(Format, EncodedValues)
{
    bytes const encoded_true{std::byte{0x41}};
    EXPECT_EQ(std::format("{}", raw_value{encoded_true}), "true");
    EXPECT_EQ(std::format("{}", raw_value{}), "absent");
}

TEST(Format, MessagesAndIds)
{
    message m;
    m.properties.message_id = "order-1";
    m.application_properties["table"] = 4;
    EXPECT_EQ(std::format("{}", m),
              R"(properties {:message-id: "order-1"} application-properties {"table": 4})");
    EXPECT_EQ(std::format("{}", m.properties.message_id), R"("order-1")");
    EXPECT_EQ(std::format("{} {} {}", transfer_id{4'294'967'295}, delivery_number{2}, handle{3}),
              "4294967295 2 3");
}

TEST(Format, Enumerations)
{
    EXPECT_EQ(std::format("{} {}", frame_type::sasl, protocol_id::tls), "sasl tls");
    EXPECT_EQ(std::format("{} {}", role::sender, role::receiver), "sender receiver");
    EXPECT_EQ(std::format("{}", terminus_durability::unsettled_state), "unsettled_state");
    EXPECT_EQ(std::format("{}", body_kind::data), "data");
    EXPECT_EQ(std::format("{}", value_type::timestamp), "timestamp");
    EXPECT_EQ(std::format("{}", error::invalid_url), make_error_code(error::invalid_url).message());
}

TEST(Format, AnEnumerationWithoutANameIsItsNumber)
{
    EXPECT_EQ(std::format("{} {}", sasl_code{9}, sasl_code{255}), "9 255");
}

TEST(Format, EscapesControlCharacters)
{
    EXPECT_EQ(std::format("{}", value{"a\x1b[2J\n"}), R"("a\x1b[2J\n")");
    EXPECT_EQ(std::format("{}", symbol{"a\x1b[2J\x9b"}), R"(a\x1b[2J\x9b)");
    EXPECT_EQ(std::format("{}", symbol_string{"a\xc2\x9b"}), "a\\u009b");
    EXPECT_EQ(std::format("{}", value_list{symbol{"\r"}}), R"([:\r])");
    message m;
    m.properties.reply_to = "q\a";
    EXPECT_EQ(std::format("{}", m), R"(properties {:reply-to: "q\x07"})");
}

TEST(Format, DoesNotCutLongText)
{
    std::string const text(1000, 'x');
    EXPECT_EQ(std::format("{}", symbol_string{text}), text);
}

TEST(Format, TakesTheOptionsOfAString)
{
    EXPECT_EQ(std::format("{:4}|", handle{7}), "7   |");
    EXPECT_EQ(std::format("{:*^10}", role::sender), "**sender**");
    EXPECT_EQ(std::format("{:>{}}", value_map{{"a", 1}}, 10), R"(  {"a": 1})");
    EXPECT_EQ(std::format("{:>4}", symbol{"\n"}), R"(  \n)");
    EXPECT_EQ(std::format("{:.8}", uuid{}), "00000000");
    value const number{7};
    EXPECT_THROW(static_cast<void>(std::vformat("{:x}", std::make_format_args(number))),
                 std::format_error);
}

TEST(Format, YieldsToTheFormatterOfAProgram)
{
    EXPECT_EQ(std::format("{}", serial<format_test_tag>{1}), "own");
}

}  // namespace
}  // namespace sluice::test::format_test
