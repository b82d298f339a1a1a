// A message that the standard forbids is found, and the text names the field.
#include <sluice/codec/validation.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <functional>
#include <string>
#include <vector>

namespace sluice::validation_test {
namespace {

constexpr char latin1[] = "caf\xe9";

/// The violation without its advice and its reference to the standard.
std::string verdict(message const& m)
{
    auto const text = find_violation(m).value_or("valid");
    return text.substr(0, std::min(text.find_first_of(";,"), text.find(" [")));
}

std::string of_body(value body) { return verdict(message{std::move(body)}); }

std::string of_properties(message_properties properties)
{
    message m{bytes{}};
    m.properties = std::move(properties);
    return verdict(m);
}

std::string of_section(value_map message::* section, value_map content)
{
    message m;
    m.*section = std::move(content);
    return verdict(m);
}

TEST(Validation, NamesEachPropertyWithInvalidText)
{
    auto const invalid = [](std::string const& field) {
        return "properties." + field + " is not valid UTF-8";
    };
    EXPECT_EQ(of_properties({.message_id = latin1}), invalid("message_id"));
    EXPECT_EQ(of_properties({.to = latin1}), invalid("to"));
    EXPECT_EQ(of_properties({.subject = latin1}), invalid("subject"));
    EXPECT_EQ(of_properties({.reply_to = latin1}), invalid("reply_to"));
    EXPECT_EQ(of_properties({.correlation_id = latin1}), invalid("correlation_id"));
    EXPECT_EQ(of_properties({.group_id = latin1}), invalid("group_id"));
    EXPECT_EQ(of_properties({.reply_to_group_id = latin1}), invalid("reply_to_group_id"));
    EXPECT_EQ(of_properties({.content_type = symbol_string{"café"}}),
              "properties.content_type is not ASCII");
    EXPECT_EQ(of_properties({.content_encoding = symbol_string{"café"}}),
              "properties.content_encoding is not ASCII");
}

TEST(Validation, FindsAnInvalidByteAtEveryPosition)
{
    for (std::size_t size = 1; size != 50; ++size)
        for (std::size_t at = 0; at != size; ++at) {
            std::string text(size, 'a');
            ASSERT_EQ(of_body("é" + text), "valid");
            text[at] = '\xe9';
            ASSERT_EQ(of_body(text), "body is not valid UTF-8");
            ASSERT_EQ(of_body("é" + text), "body is not valid UTF-8");
            ASSERT_EQ(of_body(symbol_string{text}), "body is not ASCII");
        }
}

TEST(Validation, GivesThePathToANestedValue)
{
    EXPECT_EQ(of_body(value_map{{"a\n", value_list{1, latin1}}}),
              R"(body["a\n"][1] is not valid UTF-8)");
    EXPECT_EQ(of_body(value_map{{latin1, 1}}), "body has an invalid key: key is not valid UTF-8");
    EXPECT_EQ(of_body(described_value{symbol{"é"}, 1}), "body.descriptor is not ASCII");
    EXPECT_EQ(of_body(described_value{symbol{"d"}, latin1}), "body is not valid UTF-8");
    EXPECT_EQ(of_body(value_array{value_type::string, {}, {"a", latin1}}),
              "body[1] is not valid UTF-8");
    message m;
    m.body = sequence_body{{value_list{}, value_list{1, 2, char32_t{0xd800}}}};
    EXPECT_EQ(verdict(m), "body.sections[1][2] is a char that is not a Unicode scalar value");
    EXPECT_TRUE(find_violation(value_list{1, latin1}, "filter")->starts_with("filter[1] is not"));
}

TEST(Validation, RefusesArrayItemsThatWouldBeSentAsZero)
{
    EXPECT_EQ(of_body(value_array{value_type::int_, {}, {1, 2}}), "valid");
    EXPECT_EQ(of_body(value_array{value_type::int_, {}, {1, "2"}}), "body[1] has type string");
    EXPECT_EQ(of_body(value_array{.element = value_type::described}),
              "body is an array without a primitive element type");
}

TEST(Validation, FindsDuplicateKeysInShortAndLongMaps)
{
    for (auto const size : {1, 5, 1000}) {
        value_map map;
        for (auto i = 0; i != size; ++i) map.add("x-" + std::to_string(i), i);
        EXPECT_EQ(of_section(&message::application_properties, map), "valid");
        auto with_symbol = map;
        with_symbol.add(symbol{"x-0"}, 1);
        EXPECT_EQ(of_body(with_symbol), "valid");
        EXPECT_EQ(of_section(&message::footer, with_symbol), "footer[:x-0] is a duplicate key");
        map.add("x-0", 1);
        EXPECT_EQ(of_body(map), R"(body["x-0"] is a duplicate key)");
        EXPECT_EQ(of_section(&message::application_properties, map),
                  R"(application_properties["x-0"] is a duplicate key)");
    }
}

TEST(Validation, AllowsOnlyStringKeysAndSimpleValuesInApplicationProperties)
{
    auto const of = [](value const& key, value const& content) {
        return of_section(&message::application_properties, {{key, content}});
    };
    EXPECT_EQ(of("", nullptr), "valid");
    EXPECT_EQ(of("k", described_value{symbol{"d"}, 1}), "valid");
    EXPECT_EQ(of("k", value_list{}), R"(application_properties["k"] has type list)");
    EXPECT_EQ(of("k", value_array{}), R"(application_properties["k"] has type array)");
    EXPECT_EQ(of("k", described_value{symbol{"d"}, value_map{}}),
              R"(application_properties["k"] has type map)");
    EXPECT_EQ(of("k", latin1), R"(application_properties["k"] is not valid UTF-8)");
    EXPECT_EQ(of(1, 1), "application_properties has a key that has type int");
    EXPECT_EQ(of(symbol{"k"}, 1), "application_properties[:k] has a key that has type symbol");
    EXPECT_EQ(of(latin1, 1),
              R"(application_properties["caf\xe9"] has a key that is not valid UTF-8)");
}

TEST(Validation, RefusesReservedAnnotationKeys)
{
    for (auto const& [section, name] :
         {std::pair{&message::delivery_annotations, std::string{"delivery_annotations"}},
          {&message::message_annotations, "message_annotations"},
          {&message::footer, "footer"}}) {
        EXPECT_EQ(of_section(section, {{"x-a", 1}, {symbol{"x-opt-b"}, value_list{}}}), "valid");
        EXPECT_EQ(of_section(section, {{symbol{"a"}, 1}}), name + "[:a] has a reserved key");
        EXPECT_EQ(of_section(section, {{1ULL, 1}}), name + " has a key that has type ulong");
        EXPECT_EQ(of_section(section, {{"x-é", 1}}),
                  name + "[\"x-é\"] has a key that is not ASCII");
        EXPECT_EQ(of_section(section, {{"x-a", latin1}}), name + "[\"x-a\"] is not valid UTF-8");
    }
}

TEST(Validation, AllowsAnErrorAsTheDeliveryAnnotationRejected)
{
    value_map const map{
        {symbol{"rejected"}, described_value{0x1dULL, value_list{symbol{"a:b"}, "why"}}}};
    EXPECT_EQ(of_section(&message::delivery_annotations, map), "valid");
    EXPECT_EQ(of_section(&message::footer, map), "footer[:rejected] has a reserved key");
    EXPECT_EQ(of_section(&message::delivery_annotations, {{symbol{"rejected"}, 1}}),
              "delivery_annotations[:rejected] must be an AMQP error");
}

TEST(Validation, AllowsAContentEncodingForDataOnly)
{
    EXPECT_EQ(of_properties({.content_encoding = symbol_string{"gzip"}}), "valid");
    EXPECT_EQ(of_properties({.content_encoding = symbol_string{"Identity"}}), "valid");
    message m{"text"};
    m.properties.content_encoding = "gzip";
    EXPECT_EQ(verdict(m), "properties.content_encoding needs a data body");
}

TEST(Validation, AllowsOnlyTheStandardsIdTypes)
{
    for (auto const& id : value_list{0, ~0ULL, uuid{}, bytes{}, ""})
        EXPECT_EQ(of_properties({.message_id = id, .correlation_id = id}), "valid");
    EXPECT_EQ(of_properties({.message_id = -1}), "properties.message_id is negative");
    EXPECT_EQ(of_properties({.message_id = true}), "properties.message_id has type boolean");
    EXPECT_EQ(of_properties({.correlation_id = symbol{"a"}}),
              "properties.correlation_id has type symbol");
}

TEST(Validation, AllowsExactlyTheDepthThatTheDecoderReads)
{
    std::vector<std::function<value(value const&)>> const wrappers{
        [](value const& v) { return value_list{1, v}; },
        [](value const& v) { return value_map{{"k", v}}; },
        [](value const& v) { return described_value{1ULL, v}; },
        [](value const& v) {
            return value_array{v.type(), value_list(1, 1ULL), value_list(1, v)};
        }};
    for (auto const& wrap : wrappers) {
        value nested = value_list{};
        for (unsigned depth = 0; depth != decode_depth_max + 3; ++depth, nested = wrap(nested)) {
            message annotated;
            annotated.footer["x-a"] = nested;
            for (auto const& m : {message{nested}, annotated}) {
                message back;
                EXPECT_EQ(!find_violation(m), !decode(encoded(m), back)) << depth;
            }
        }
    }
}

TEST(MessageBuilding, SendsANonNegativeIntegerIdAsUlong)
{
    message m;
    m.properties.message_id = 42;
    m.properties.correlation_id = std::uint16_t{65535};
    message back;
    ASSERT_FALSE(decode(encoded(m), back));
    EXPECT_EQ(back.properties.message_id, value{std::uint64_t{42}});
    EXPECT_EQ(back.properties.correlation_id, value{std::uint64_t{65535}});
}

TEST(MessageBuilding, TakesTheTypesThatProgramsHave)
{
    using namespace std::chrono_literals;
    message m;
    m.properties.content_type = std::string{"text/plain"};
    m.properties.content_type = "application/json";
    EXPECT_EQ(m.properties.content_type, symbol_string{.text = "application/json"});
    EXPECT_EQ(timestamp::from(std::chrono::system_clock::time_point{2999us}), timestamp{2});
    m.header.set_ttl(5s);
    EXPECT_THROW(m.header.set_ttl(-1s), std::out_of_range);
    EXPECT_THROW(m.header.set_ttl(std::chrono::days{50}), std::out_of_range);
    EXPECT_EQ(m.header.ttl, 5000U);
    m.application_properties["n"] = 5LL;
    EXPECT_EQ(m.application_properties["n"], value{std::int64_t{5}});
}

TEST(MessageBuilding, ErasesAKeyAndKeepsTheOrderOfTheOthers)
{
    value_map map{{"n", 1}, {"a", 2}, {symbol{"n"}, 3}, {7, 4}};
    EXPECT_EQ(map.erase(*map.begin()->first.text()), 2U);
    EXPECT_EQ(map.erase("n"), 0U);
    EXPECT_EQ(to_string(map), R"({"a": 2, 7: 4})");
}

TEST(Validation, FindsTheFirstDuplicateAmongManyPropertiesAfterDecoding)
{
    message m;
    for (auto n = 0; n != 500; ++n) m.application_properties["p" + std::to_string(n)] = n;
    message back;
    ASSERT_FALSE(decode(encoded(m), back));
    EXPECT_EQ(verdict(back), "valid");
    EXPECT_EQ(back.application_properties.at("p499"), value{499});

    m.application_properties.add("p7", 0);
    m.application_properties.add("p3", 0);
    ASSERT_FALSE(decode(encoded(m), back));
    EXPECT_EQ(verdict(back), R"(application_properties["p7"] is a duplicate key)");
    EXPECT_EQ(back.application_properties.at("p7"), value{7});
}

}  // namespace
}  // namespace sluice::validation_test
