// A dumped message reads back as the same message.
#include "dump_text.hpp"
#include "tools/json/dump_reader.hpp"

#include <gtest/gtest.h>

#include <bit>
#include <limits>
#include <random>

namespace sluice::tools::dump_reader_test {
namespace {

message restored(std::string const& line) { return dump_reader{}.add_line(line).value().content; }
void expect_round_trip(message const& m)
{
    EXPECT_TRUE(restored(test::dump_text(m)) == m) << test::dump_text(m);
}

std::string refusal(std::string const& line)
{
    try {
        dump_reader reader;
        reader.add_line(line);
        reader.finish();
    } catch (std::invalid_argument const& e) {
        return e.what();
    }
    return "accepted";
}

template <class... T>
value_list extremes()
{
    return {std::numeric_limits<T>::lowest()...,     std::numeric_limits<T>::max()...,
            std::numeric_limits<T>::denorm_min()..., std::numeric_limits<T>::infinity()...,
            std::numeric_limits<T>::quiet_NaN()...,  T{1}...};
}

/// `v` in every position of every compound type.
value_list containers_of(value const& v)
{
    value_list out{value_list(2, v),
                   value_map{{"@binary", v}},
                   value_map{{symbol{"a"}, v}, {"", v}},
                   value_map{{v, v}},
                   value_map{{"a", 1}, {symbol{"a"}, v}},
                   described_value{std::uint64_t{7}, v}};
    if (v.type() != value_type::described) {
        out.emplace_back(value_array{v.type(), {}, {v, v}});
        out.emplace_back(value_array{v.type(), {std::uint64_t{1}, symbol{"d"}}, {v, v}});
        out.emplace_back(value_array{v.type(), {std::uint64_t{1}, symbol{"d"}}, {}});
    }
    return out;
}

TEST(Dump, KeepsEveryTypeInEveryContainer)
{
    auto all = extremes<std::uint8_t, std::uint16_t, std::uint32_t, std::uint64_t, std::int8_t,
                        std::int16_t, std::int32_t, std::int64_t, float, double>();
    all.insert(all.end(), {nullptr,
                           true,
                           -0.0,
                           -0.0F,
                           "NaN",
                           "5",
                           "\"\\\n\xc2\x9b",
                           symbol{"s"},
                           U'\0',
                           U'\u00e9',
                           U'\U0001f600',
                           timestamp{-1},
                           uuid{{std::byte{0xab}}},
                           decimal32{{std::byte{1}}},
                           decimal64{},
                           decimal128{},
                           bytes{},
                           bytes(4, std::byte{0xff}),
                           value_list{},
                           value_map{},
                           std::bit_cast<double>(~std::uint64_t{0})});
    for (auto const& v : all) {
        expect_round_trip(message{v});
        for (auto const& inner : containers_of(v))
            expect_round_trip(message{value{containers_of(inner)}});
    }
}

TEST(Dump, KeepsEveryBitOfFloatingPointNumbers)
{
    std::mt19937_64 random{1};
    for (int i = 0; i != 2000; ++i) {
        expect_round_trip(message{value{std::bit_cast<double>(random())}});
        expect_round_trip(
            message{value{std::bit_cast<float>(static_cast<std::uint32_t>(random()))}});
    }
}

TEST(Dump, KeepsEverySection)
{
    message m;
    m.header = {true, std::uint8_t{9}, 1000U, false, 2U};
    m.delivery_annotations[symbol{"x-a"}] = 1;
    m.message_annotations[symbol{"x-opt-jms-msg-type"}] = std::int8_t{5};
    m.properties = {std::uint64_t{7},
                    bytes(2),
                    "to",
                    "subject",
                    "reply",
                    uuid{},
                    symbol_string{"a/b"},
                    symbol_string{"gzip"},
                    timestamp{2},
                    timestamp{1},
                    "group",
                    3U,
                    "other"};
    m.application_properties["@uuid"] = "text";
    m.footer.add(std::uint64_t{1}, 2.0);
    m.body = value{};
    expect_round_trip(m);
    m.body = data_body{{bytes(1), bytes{}, bytes(3)}};
    expect_round_trip(m);
    m.body = sequence_body{{{}, {1, "x"}}};
    expect_round_trip(m);
}

TEST(Dump, AcceptsValuesAsOtherToolsRewriteThem)
{
    EXPECT_TRUE(restored(R"({"value":[5.0,null,"7"],"types":{"value":["int","int","int"]}})")
                == (message{value{value_list{5, nullptr, 7}}}));
}

TEST(Dump, TakesAPlainStringInABinaryFieldAsItsOwnBytes)
{
    bytes const john{std::byte{'j'}, std::byte{'o'}, std::byte{'h'}, std::byte{'n'}};
    EXPECT_EQ(restored(R"({"properties":{"user_id":"john"}})").properties.user_id, john);
    EXPECT_EQ(restored(R"({"properties":{"user_id":{"@binary":"am9obg=="}}})").properties.user_id,
              john);
    EXPECT_TRUE(restored(R"({"value":"john","types":{"value":"binary"}})") == message{value{john}});
}

TEST(Dump, RefusesWhatItCannotRestoreAndNamesTheCause)
{
    for (auto const& [line, cause] : std::initializer_list<std::pair<std::string, char const*>>{
             {R"({"order":1})", "order: unknown key"},
             {R"({"summary":"text"})", "summary: unknown key"},
             {R"({"header":{"priority":256}})", "header: priority: '256'"},
             {R"({"properties":{"colour":1}})", "colour: unknown property"},
             {R"({"value":1,"data":""})", "only one of"},
             {R"({"value":1,"types":{"value":"huge"}})", "unknown type"},
             {R"({"value":99999999999999999999})", "not a valid ulong"},
             {R"({"properties":{"user_id":1234}})", "user_id: expected a string, found a number"},
             {R"({"value":{"@binary":true}})", "expected a string, found a boolean"},
             {R"({"data":"AA"})", "base64"},
             {R"({"data":"AAAA","types":{"data":[1,1]}})", "section sizes"},
             {R"({"data":"e30=","json":{"edited":1}})", "differs"},
             {R"({"value":1}{"value":2})", "extra text"},
             {R"({"value":1)", "ends inside"},
             {R"({"value":)" + std::string(1000, '['), "too deep"},
             {"[]", "found an array"},
             {"{\"value\":\"caf\xe9\"}", "not UTF-8"}})
        EXPECT_NE(refusal(line).find(cause), std::string::npos) << refusal(line);
}

}  // namespace
}  // namespace sluice::tools::dump_reader_test
