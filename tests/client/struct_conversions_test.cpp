// What a struct becomes in JSON and in an AMQP map, and which bodies as<T>() reads or refuses.
#include "support/sample_structs.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cmath>
#include <limits>
#include <variant>

namespace sluice::test::struct_conversions_test {

using samples::item;
using samples::order;
using samples::size;
using samples::tree;

struct defaulted {
    std::vector<int> list{1, 2};
    std::optional<int> maybe = 3;
};
BOOST_DESCRIBE_STRUCT(defaulted, (), (list, maybe))

/// Has Boost.JSON's customisation instead of a description, and no default constructor.
struct money {
    explicit money(int c) : cents{c} {}
    int cents;
};
void tag_invoke(boost::json::value_from_tag /*tag*/, boost::json::value& to, money const& m)
{
    to = std::to_string(m.cents) + "c";
}
money tag_invoke(boost::json::value_to_tag<money> /*tag*/, boost::json::value const& from)
{
    return money{std::stoi(std::string{from.as_string()})};
}

struct bill {
    std::vector<money> parts{};
    std::variant<int, item> what{};
    boost::json::value extra{};
};
BOOST_DESCRIBE_STRUCT(bill, (), (parts, what, extra))

namespace {

using namespace std::chrono_literals;
using std::chrono::sys_days;
using std::chrono::sys_seconds;
using testing::HasSubstr;
using testing::StartsWith;
using nanosecond_time = std::chrono::sys_time<std::chrono::nanoseconds>;
using millisecond_time = std::chrono::sys_time<std::chrono::milliseconds>;

constexpr sys_seconds noon = sys_days{2026y / 1 / 31} + 12h;

template <class T>
std::string json_of(T const& v)
{
    bytes out;
    channels::codec<T>::encode(v, out);
    return channels::codec<std::string>::decode(out);
}

template <class T>
value map_of(T const& v)
{
    return *client::to_message(client::as_map(v)).body_value();
}

/// The AMQP value that a member of type T becomes.
template <class T>
value field_of(T const& v)
{
    return map_of(std::map<std::string, T>{{"f", v}}).template get_if<value_map>()->at("f");
}

template <class T>
T from_json(std::string_view text)
{
    return message{std::as_bytes(std::span{text})}.as<T>();
}

/// Reads `v` as a field, because a whole body that is a string would be JSON.
template <class T>
T from_field(value v)
{
    return message{value_map{{"f", std::move(v)}}}.as<std::map<std::string, T>>().at("f");
}

template <class Call>
std::string thrown(error expected, Call call)
{
    try {
        call();
        ADD_FAILURE() << "nothing was thrown";
    } catch (boost::system::system_error const& e) {
        EXPECT_EQ(e.code(), make_error_code(expected)) << e.what();
        return e.what();
    }
    return {};
}

template <class T>
std::string json_error(error expected, std::string_view text)
{
    SCOPED_TRACE(text.substr(0, 100));
    return thrown(expected, [&] { from_json<T>(text); });
}

template <class T>
std::string field_error(error expected, value const& v)
{
    SCOPED_TRACE(to_string(v));
    return thrown(expected, [&] { from_field<T>(v); });
}

/// A tree whose body has twice as many levels.
tree chain(int length)
{
    tree out;
    while (--length != 0) out = tree{{std::move(out)}};
    return out;
}

TEST(StructJson, IsAnObjectWithItsContentType)
{
    auto const m = client::to_message(order{.id = 7, .items = {{"tea", 2}, {"", 0}}});
    EXPECT_EQ(m.kind(), body_kind::data);
    EXPECT_EQ(m.properties.content_type, "application/json");
    EXPECT_EQ(m.body_text(),
              R"({"id":7,"items":[{"name":"tea","count":2},{"name":"","count":0}],"note":null})");
}

TEST(StructJson, WritesEachKindOfMemberInItsUsualForm)
{
    EXPECT_EQ(json_of(std::vector<std::string>{"a\"\\\n\x01\xc3\xa9"}), R"(["a\"\\\n\u0001é"])");
    EXPECT_EQ(json_of(std::tuple{0.1, 0.1F, 3.0, -0.0, 1e300}), "[0.1,0.1,3.0,-0.0,1e+300]");
    EXPECT_EQ(json_of(std::pair{INT64_MIN, UINT64_MAX}),
              "[-9223372036854775808,18446744073709551615]");
    EXPECT_EQ(json_of(size::large), R"("large")");
    EXPECT_EQ(json_of(noon), R"("2026-01-31T12:00:00Z")");
    EXPECT_EQ(json_of(noon + 120ms), R"("2026-01-31T12:00:00.120Z")");
    EXPECT_EQ(json_of(nanosecond_time{-1ns}), R"("1969-12-31T23:59:59.999999999Z")");
    EXPECT_EQ(json_of(std::vector<bytes>{bytes{std::byte{0xff}}}), R"(["/w=="])");
    EXPECT_EQ(json_of(uuid{{std::byte{0xab}}}), R"("ab000000-0000-0000-0000-000000000000")");
    EXPECT_EQ(json_of(std::map<std::string, int>{}), "{}");
    EXPECT_EQ(json_of(std::map<int, bool>{{1, true}}), "[[1,true]]");
}

TEST(StructJson, ReadsWhatBoostJsonWroteIntoStoredChannels)
{
    using stored = std::tuple<order, float, double, size, std::map<int, bool>, std::vector<char>>;
    stored const sent{
        {.id = -1, .items = {{"t\xc3\xa9", 2}}}, 0.1F, 632 / 7.0, size::large, {{1, true}}, {'a'}};
    EXPECT_TRUE(from_json<stored>(boost::json::serialize(boost::json::value_from(sent))) == sent);
    // A receiver of an earlier version still needs every member.
    EXPECT_TRUE(boost::json::value_to<order>(boost::json::parse(json_of(order{}))) == order{});
}

TEST(StructJson, UsesTheConversionsThatBoostJsonHas)
{
    bill const sent{.parts = {money{5}}, .what = item{"tea", 1}, .extra = {{"a", {1, 2.5}}}};
    EXPECT_EQ(json_of(sent),
              R"({"parts":["5c"],"what":{"name":"tea","count":1},"extra":{"a":[1,2.5]}})");
    for (auto const& m : {client::to_message(sent), client::to_message(client::as_map(sent))}) {
        auto const back = m.as<bill>();
        EXPECT_EQ(back.parts.at(0).cents, 5);
        EXPECT_TRUE(back.what == sent.what && back.extra == sent.extra);
    }
    EXPECT_THAT(json_error<bill>(error::field_wrong_type, R"({"parts":["1c","x"]})"),
                StartsWith("parts[1]: "));
}

TEST(StructJson, RefusesToWriteWhatNobodyCouldRead)
{
    auto const refusal = [](auto const& v) {
        return thrown(error::invalid_argument, [&] { json_of(v); });
    };
    EXPECT_THAT(refusal(order{.items = {{}, {"caf\xe9"}}}), StartsWith("items[1].name: "));
    EXPECT_THAT(refusal(std::map<std::string, int>{{"caf\xe9", 1}}), StartsWith("caf\\xe9: "));
    EXPECT_THAT(refusal(std::vector{1.0, std::nan("")}), StartsWith("[1]: "));
    EXPECT_THAT(refusal(std::numeric_limits<float>::infinity()), HasSubstr("infinite"));
    EXPECT_THAT(refusal(size{9}), HasSubstr("9 is not an enumerator"));
    EXPECT_THAT(refusal(sys_seconds::max()), HasSubstr("9999"));
    EXPECT_THAT(refusal(sys_days::min()), HasSubstr("9999"));
}

TEST(StructJson, TheCodecAppendsAndLeavesTheBufferUnchangedWhenItThrows)
{
    bytes out{std::byte{'x'}};
    channels::codec<int>::encode(12, out);
    thrown(error::invalid_argument,
           [&] { channels::codec<std::vector<double>>::encode({1, HUGE_VAL}, out); });
    EXPECT_EQ(channels::codec<std::string>::decode(out), "x12");
}

TEST(StructJson, InvalidTextIsMalformed)
{
    for (auto const* const text : {"", "{", R"({"id":1,"items":[]} x)", R"({"id":NaN})",
                                   "{\"x\":\"\xe9\"}", R"(["\ud800"])"})
        EXPECT_THAT(json_error<order>(error::body_malformed, text), HasSubstr("not valid JSON"));
}

TEST(StructMap, IsMarkedAsAMapMessageForJms)
{
    auto const m = client::to_message(client::as_map(order{.id = 7, .items = {{"tea", 2}}}));
    EXPECT_EQ(m.message_annotations, (value_map{{symbol{"x-opt-jms-msg-type"}, std::int8_t{2}}}));
    value const tea = value_map{{"name", "tea"}, {"count", std::int16_t{2}}};
    EXPECT_EQ(*m.body_value(),
              (value_map{{"id", std::int64_t{7}}, {"items", value_list{tea}}, {"note", nullptr}}));
}

TEST(StructMap, UsesSignedIntegersWhereverTheyFit)
{
    EXPECT_EQ(field_of(std::int8_t{-1}), value{std::int8_t{-1}});
    EXPECT_EQ(field_of(std::uint16_t{65'535}), value{std::int32_t{65'535}});
    EXPECT_EQ(field_of(UINT32_MAX), value{std::int64_t{UINT32_MAX}});
    EXPECT_EQ(field_of(std::uint64_t{INT64_MAX}), value{INT64_MAX});
    EXPECT_EQ(field_of(std::uint64_t{1} << 63), value{std::uint64_t{1} << 63});
}

TEST(StructMap, ATimeIsATimestampUnlessItsTypeIsMorePrecise)
{
    EXPECT_EQ(field_of(noon), value{timestamp::from(noon)});
    EXPECT_EQ(field_of(noon + 1us), value{"2026-01-31T12:00:00.000001Z"});
    thrown(error::invalid_argument, [] { field_of(sys_seconds::max()); });
}

TEST(StructMap, CarriesNumbersThatAreNotFinite)
{
    EXPECT_TRUE(std::isnan(from_field<float>(field_of(std::nan("")))));
    EXPECT_EQ(from_field<double>(field_of(-HUGE_VALF)), -HUGE_VAL);
    field_error<int>(error::field_out_of_range, std::nan(""));
}

TEST(StructMap, TextMustBeUtf8InBothDirections)
{
    EXPECT_THAT(thrown(error::invalid_argument, [] { map_of(item{"caf\xe9"}); }),
                StartsWith("name: "));
    EXPECT_THAT(field_error<std::string>(error::body_malformed, "caf\xe9"), StartsWith("f: "));
}

TEST(StructMap, TakesSymbolsArraysAndKeysOfOtherTypes)
{
    value const tea = value_map{{symbol{"name"}, symbol{"tea"}}, {"count", 2U}, {5, "unknown"}};
    value const items = value_array{.element = value_type::map, .items = {tea, tea}};
    EXPECT_TRUE((message{value_map{{"items", items}, {"id", 1}}}.as<order>()
                 == order{.id = 1, .items = {{"tea", 2}, {"tea", 2}}}));
    EXPECT_EQ(
        from_field<std::vector<int>>(value_array{.element = value_type::long_, .items = {1LL}}),
        std::vector{1});
    EXPECT_EQ((from_field<std::map<int, bool>>(value_map{{1LL, true}})),
              (std::map<int, bool>{{1, true}}));
    field_error<std::map<std::string, int>>(error::field_wrong_type, value_map{{1, 1}});
    field_error<int>(error::field_wrong_type, described_value{symbol{"d"}, 1});
    field_error<std::vector<int>>(
        error::field_wrong_type,
        value_array{.element = value_type::int_, .descriptors = {symbol{"d"}}, .items = {1}});
}

TEST(StructMap, AFewBytesCannotClaimManyElements)
{
    value const nulls = value_array{.items = value_list(zero_width_elements_max)};
    using list = std::vector<std::optional<int>>;
    EXPECT_EQ(from_field<list>(nulls).size(), zero_width_elements_max);
    field_error<std::vector<list>>(error::body_malformed, value_list{nulls, nulls});
}

TEST(StructFields, UnknownOnesAreIgnoredInAnyOrder)
{
    EXPECT_TRUE((from_json<item>(R"({"x":{"name":[1e999]},"count":1,"x":2,"n\u0061me":"a\tb"})")
                 == item{"a\tb", 1}));
}

TEST(StructFields, AMissingOneIsAnErrorWithItsPath)
{
    EXPECT_THAT(json_error<order>(error::field_missing,
                                  R"({"id":1,"items":[{"name":"","count":0},{"name":""}]})"),
                StartsWith("items[1].count: "));
    EXPECT_THAT(field_error<order>(error::field_missing, value_map{{"id", 1}}),
                StartsWith("f.items: "));
}

TEST(StructFields, DefaultMemberValuesAreNeverUsed)
{
    json_error<defaulted>(error::field_missing, "{}");
    auto const read = from_json<defaulted>(R"({"list":[5]})");
    EXPECT_EQ(read.list, std::vector{5});
    EXPECT_EQ(read.maybe, std::nullopt);
}

TEST(StructFields, AWrongTypeIsAnErrorThatNamesBothTypes)
{
    EXPECT_THAT(json_error<item>(error::field_wrong_type, R"({"name":"","count":"2"})"),
                StartsWith("count: expected an integer, found string"));
    EXPECT_THAT(json_error<item>(error::field_wrong_type, "[]"), StartsWith("the body: "));
    json_error<item>(error::field_wrong_type, R"({"name":null,"count":2})");
    json_error<bool>(error::field_wrong_type, "1");
    json_error<int>(error::field_wrong_type, "true");
    json_error<size>(error::field_wrong_type, "1");
    json_error<std::vector<int>>(error::field_wrong_type, "{}");
    json_error<std::map<std::string, int>>(error::field_wrong_type, "[]");
    json_error<std::vector<bytes>>(error::field_wrong_type, R"(["not base64"])");
    json_error<uuid>(error::field_wrong_type, R"("ab000000-0000-0000-0000-00000000000")");
    field_error<bytes>(error::field_wrong_type, "AAAA");
    field_error<std::string>(error::field_wrong_type, bytes{});
}

TEST(StructFields, ADuplicateIsAnError)
{
    EXPECT_THAT(json_error<item>(error::body_malformed, R"({"count":1,"name":"","count":1})"),
                StartsWith("count: "));
    json_error<std::map<std::string, int>>(error::body_malformed, R"({"a":1,"a":2})");
    json_error<std::map<int, int>>(error::body_malformed, "[[1,1],[1,2]]");
    field_error<item>(error::body_malformed, value_map{{"name", ""}, {symbol{"name"}, ""}});
}

TEST(StructFields, AnUnknownEnumeratorOrAnotherLengthIsOutOfRange)
{
    EXPECT_THAT(json_error<size>(error::field_out_of_range, R"("huge")"), HasSubstr("'huge'"));
    json_error<std::array<int, 2>>(error::field_out_of_range, "[1]");
    json_error<std::pair<int, int>>(error::field_out_of_range, "[1,2,3]");
}

TEST(StructFields, AnErrorShowsThePeersTextEscapedAndShort)
{
    auto const text = field_error<std::map<std::string, size>>(
        error::field_out_of_range,
        value_map{{"\x1b[2J" + std::string(9'000, 'k'), "\n" + std::string(9'000, 'v')}});
    EXPECT_THAT(text, StartsWith("f.\\x1b[2Jkk"));
    EXPECT_THAT(text, HasSubstr("'\\nvv"));
    EXPECT_LT(text.size(), 400U);
}

TEST(StructNumbers, AnIntegerTakesAnyTypeOfNumberThatFits)
{
    for (auto const& v : value_list{std::int8_t{7}, std::uint8_t{7}, std::int16_t{7},
                                    std::uint16_t{7}, 7, 7U, 7LL, 7ULL, 7.0F, 7.0})
        EXPECT_EQ(from_field<std::int8_t>(v), 7) << v;
    EXPECT_EQ(from_json<std::uint64_t>("18446744073709551615"), UINT64_MAX);
    EXPECT_EQ(from_json<std::int64_t>("-9223372036854775808"), INT64_MIN);
    EXPECT_EQ(from_json<int>("-3E2"), -300);
    EXPECT_EQ(from_field<std::int8_t>(std::int16_t{-128}), -128);
}

TEST(StructNumbers, AnIntegerIsNeverNarrowed)
{
    constexpr auto refused = error::field_out_of_range;
    EXPECT_THAT(json_error<std::uint8_t>(refused, "256"), HasSubstr("from 0 to 255, found 256"));
    json_error<std::int8_t>(refused, "-129");
    json_error<std::uint64_t>(refused, "-1");
    json_error<std::uint64_t>(refused, "18446744073709551616");
    json_error<std::int64_t>(refused, "9223372036854775808");
    json_error<std::int64_t>(refused, "-9223372036854775809");
    json_error<std::int64_t>(refused, "9007199254740993.0");
    json_error<int>(refused, "1.5");
    field_error<int>(refused, UINT32_MAX);
    field_error<unsigned>(refused, std::int8_t{-1});
}

TEST(StructNumbers, AFloatingPointMemberKeepsEveryDigitThatWasSent)
{
    EXPECT_EQ(from_field<float>(0.1), 0.1F);
    EXPECT_EQ(from_json<float>("0.100000001"), 0.1F);
    EXPECT_EQ(from_json<float>("7.038531e-26"), 7.038531e-26F);  // wrong if it is rounded twice
    EXPECT_EQ(from_json<float>("16777216"), 0x1p24F);
    EXPECT_EQ(from_json<double>("12345678901234567000"), 12345678901234567000.0);  // JavaScript
    constexpr auto refused = error::field_out_of_range;
    for (auto const* const text : {"0.123456789012", "16777217", "1e39", "1e-60"})
        json_error<float>(refused, text);
    for (auto const* const text : {"9007199254740993", "1e999", "1e-999"})
        json_error<double>(refused, text);
}

TEST(StructTimes, AreReadFromTextTimestampsAndMilliseconds)
{
    auto const stamp = timestamp::from(noon);
    for (auto const& v : value_list{stamp, stamp.milliseconds, "2026-01-31T12:00:00.000Z",
                                    "2026-01-31 13:30:00+01:30", "2026-01-31t07:00:00-05:00"})
        EXPECT_EQ(from_field<sys_seconds>(v), noon) << v;
    for (auto const& v : value_list{1.7e9, true, "2026-01-31T12:00:00", "2026-02-30T12:00:00Z"})
        field_error<sys_seconds>(error::field_wrong_type, v);
}

TEST(StructTimes, AreNeverRoundedOrWrapped)
{
    for (auto const when : {nanosecond_time::min(), nanosecond_time::max()})
        EXPECT_EQ(from_json<nanosecond_time>(json_of(when)), when);
    constexpr auto refused = error::field_out_of_range;
    field_error<sys_seconds>(refused, timestamp{1});
    field_error<sys_days>(refused, timestamp::from(noon));
    field_error<millisecond_time>(refused, "2026-01-31T12:00:00.0001Z");
    field_error<nanosecond_time>(refused, "2026-01-31T12:00:00.0000000001Z");
    field_error<nanosecond_time>(refused, "2263-01-01T00:00:00Z");
    field_error<std::chrono::sys_time<std::chrono::duration<int>>>(refused, "2039-01-01T00:00:00Z");
}

TEST(StructNesting, IsLimitedInBothDirections)
{
    EXPECT_TRUE(from_json<tree>(json_of(chain(128))) == chain(128));
    EXPECT_THAT(thrown(error::invalid_argument, [] { json_of(std::vector{chain(128)}); }),
                HasSubstr("256 levels"));
    json_error<std::vector<tree>>(error::nested_too_deep, "[" + json_of(chain(128)) + "]");
    json_error<item>(error::nested_too_deep, R"({"x":)" + std::string(100'000, '['));

    EXPECT_TRUE(message{map_of(chain(16))}.as<tree>() == chain(16));
    EXPECT_THAT(thrown(error::invalid_argument, [] { field_of(chain(16)); }),
                HasSubstr("32 levels"));
    field_error<std::vector<tree>>(error::nested_too_deep, value_list{map_of(chain(16))});
}

TEST(StructBodies, JsonIsReadFromDataAStringOrABinary)
{
    std::string const text = R"({"name":"tea","count":2})";
    auto const encoded = std::as_bytes(std::span{text});
    message in_parts;
    in_parts.body =
        data_body{{{encoded.begin(), encoded.begin() + 5}, {encoded.begin() + 5, encoded.end()}}};
    for (auto const& m :
         {message{text}, message{text + std::string(300, ' ')}, message{value{encoded}}, in_parts})
        EXPECT_TRUE((m.as<item>() == item{"tea", 2})) << m;
}

TEST(StructBodies, OtherValuesAreReadAsTheyAre)
{
    EXPECT_EQ(message{value{5}}.as<int>(), 5);
    EXPECT_EQ(message{}.as<std::optional<int>>(), std::nullopt);
    thrown(error::field_wrong_type, [] { message{}.as<item>(); });
    message stream;
    stream.body = sequence_body{{{"tea", 2}}};
    EXPECT_EQ((stream.as<std::pair<std::string, int>>()), (std::pair<std::string, int>{"tea", 2}));
    stream.body = sequence_body{{{1}, {2}}};
    thrown(error::field_wrong_type, [&] { stream.as<std::vector<int>>(); });
}

}  // namespace
}  // namespace sluice::test::struct_conversions_test
