// JMS selectors, and the backlog that selective consumers search.
#include "node/queues/backlog.hpp"
#include "node/selectors/lexer.hpp"
#include "node/selectors/selector.hpp"

#include <sluice/codec/message.hpp>

#include <gtest/gtest.h>

#include <random>

namespace sluice::test::selector_test {
namespace {

using node::detail::backlog;
using node::detail::entry;

std::string verdict(std::string const& text)
{
    message m;
    m.header.priority = 7;
    m.properties.message_id = std::uint64_t{12};
    m.properties.correlation_id = "mine";
    m.application_properties["s"] = "it's 5% \xc3\xa9";
    m.application_properties["run"] = std::string(5'000, 'a');
    m.application_properties["i"] = 7;
    m.application_properties["f"] = 0.1F;
    m.application_properties["b"] = true;
    m.application_properties["u"] = uuid{};
    auto const sections = encoded(m);
    node::detail::message_fields fields{sections, 2};
    try {
        auto const truth = node::detail::selector::parse(text).evaluate(fields);
        return !truth ? "unknown" : *truth ? "true" : "false";
    } catch (node::detail::selector_error const& e) {
        return e.what();
    }
}

void expect_all(std::string const& expected, std::initializer_list<char const*> selectors)
{
    for (auto const* const text : selectors) EXPECT_EQ(verdict(text), expected) << text;
}

std::string repeated(std::string const& text, int times)
{
    std::string out;
    while (times-- > 0) out += text;
    return out;
}

TEST(Selector, UsesThreeValuedLogic)
{
    expect_all("unknown", {"x = 1", "x <> 1", "NOT x", "x AND TRUE", "x OR FALSE", "x + 1 > 0",
                           "x NOT IN ('a')", "x NOT LIKE 'a'", "i BETWEEN 1 AND x", "I = 7"});
    expect_all("true", {"x OR TRUE", "x is null", "u IS NOT NULL", "i NOT BETWEEN 8 AND x", " "});
    expect_all("false", {"x AND FALSE", "i = '7'", "i <> '7'", "u = u", "i LIKE '7'", "NOT i = 7"});
}

TEST(Selector, ComputesAsJavaDoes)
{
    expect_all("true",
               {"1 + 2 * 3 = i", "i - 2 - 1 = 4", "i / 2 = 3", "i / 2. = 3.5", "i % 4 = 3",
                "010 = 8L", "0x1E+1 = 31", "f = .1f", "f <> .1", "70E-1 = i", "b OR b AND FALSE",
                "-9223372036854775808 / -1 < 0", "9007199254740993 > 9007199254740992"});
    expect_all("true",
               {"1e-999 = 0", "1e-99999999999999999999 = 0", "4.9e-324 > 0", "1e+2d = 100"});
    expect_all("unknown", {"i / 0 = 0", "s + 1 = 0"});
}

TEST(Selector, MatchesStringsByCharacter)
{
    expect_all("true", {"s LIKE 'it''s%'", "s LIKE '%5!% _' ESCAPE '!'", "s NOT LIKE '% __'",
                        "JMSCorrelationID IN ('z', 'mine', 'a')", "\"s\" LIKE '%%'"});
    expect_all("false", {"s LIKE ''", "s LIKE 'IT%'", "s LIKE 'it!%' ESCAPE '!'", "s LIKE '.*'"});
}

TEST(Selector, SeesHeaderFieldsAsJmsDoes)
{
    expect_all("true", {"JMSPriority = 7", "JMSDeliveryMode = 'NON_PERSISTENT'", "JMSType IS NULL",
                        "JMSMessageID = 'ID:AMQP_ULONG:12'", "JMSXDeliveryCount = 3"});
}

TEST(Selector, FinishesAPatternThatWouldBacktrackExponentially)
{
    EXPECT_EQ(verdict("run LIKE '" + repeated("%a", 500) + "b'"), "false");
}

TEST(Selector, NamesThePositionOfAnError)
{
    std::pair<std::string, int> const cases[] = {{"a = = 1", 5},
                                                 {"a = 'x", 5},
                                                 {"(a = 1", 7},
                                                 {"a + 1", 1},
                                                 {"a IN (1)", 7},
                                                 {"a != 1", 3},
                                                 {"a = 09", 5},
                                                 {"a = 1e999", 5},
                                                 {"a = .001e+999", 5},
                                                 {"a = 1e", 5},
                                                 {"a = NULL", 5},
                                                 {"a = 9223372036854775808", 5},
                                                 {"'\xc3\xa9' = a b", 9},
                                                 {"a = \xe2\x80\x98x\xe2\x80\x99", 5},
                                                 {"a LIKE 'x' ESCAPE ''", 19},
                                                 {"a LIKE 'x' ESCAPE 'x'", 8},
                                                 {repeated("(", 5'000), 65},
                                                 {repeated("-", 5'000), 65},
                                                 {repeated("NOT ", 100), 257},
                                                 {repeated("a", 20'000), 16'385}};
    for (auto const& [text, position] : cases) {
        auto const error = verdict(text);
        EXPECT_EQ(error.substr(0, error.find(':')),
                  "invalid selector at position " + std::to_string(position))
            << text.substr(0, 40);
    }
    EXPECT_EQ(verdict(repeated("x OR ", 3'000) + repeated("(", 64) + "b" + repeated(")", 64)),
              "true");
}

/// Reader `n` selects the entries whose sequence is divisible by `n`.
struct selective_readers {
    void append(std::uint8_t priority)
    {
        message m{"x"};
        m.header.priority = priority;
        entry e{.sequence = ++last,
                .message = node::detail::message::make(encoded(m), 0, {}, 0).value()};
        ready.append(e);
    }
    entry take(std::uint64_t n)
    {
        entry out;
        ready.scan(cursors[n], [&](entry& e) {
            ++examined;
            if (e.sequence % n != 0)
                return backlog::verdict::pass;
            out = std::move(e);
            return backlog::verdict::taken;
        });
        return out;
    }
    void put_back(entry e)
    {
        for (auto& [n, cursor] : cursors)
            if (cursor.has_passed(e) && e.sequence % n == 0)
                cursor.revisit(e);
        ready.put_back(e);
    }

    backlog ready;
    std::map<std::uint64_t, node::detail::backlog_cursor> cursors;
    std::uint64_t last = 0;
    int examined = 0;
};

TEST(Backlog, IsNotRescannedForNewOrReturnedMessages)
{
    selective_readers readers;
    std::vector<entry> taken;
    for (int i = 0; i < 2'000; ++i) {
        readers.append(4);
        if (auto e = readers.take(100); e.message)
            taken.push_back(std::move(e));
    }
    for (auto& e : taken) {
        readers.put_back(std::move(e));
        EXPECT_TRUE(readers.take(100).message);
        EXPECT_FALSE(readers.take(100).message);
    }
    EXPECT_EQ(readers.examined, 2'020);
}

TEST(Backlog, KeepsTheOrderOfMoreReturnedMessagesThanACursorLists)
{
    selective_readers readers;
    std::vector<entry> taken(1'500);
    for (int i = 0; i < 3'000; ++i) readers.append(4);
    for (auto& e : taken) e = readers.take(2);
    for (auto& e : taken) readers.put_back(std::move(e));
    for (std::uint64_t i = 2; i <= 3'000; i += 2) ASSERT_EQ(readers.take(2).sequence, i);
}

TEST(Backlog, AlwaysYieldsTheFirstSelectedMessageByPriorityAndAge)
{
    selective_readers readers;
    std::set<std::pair<int, std::uint64_t>> model;
    std::vector<entry> taken;
    std::mt19937 random{1};
    for (int step = 0; step < 20'000; ++step) {
        auto const action = random() % 8;
        if (action < 2) {
            auto const priority = static_cast<std::uint8_t>(random() % 3);
            readers.append(priority);
            model.emplace(-priority, readers.last);
        } else if (action == 2 && !taken.empty()) {
            std::swap(taken[random() % taken.size()], taken.back());
            model.emplace(-taken.back().message->priority(), taken.back().sequence);
            readers.put_back(std::move(taken.back()));
            taken.pop_back();
        } else {
            auto const n = 1 + random() % 4;
            auto const first =
                std::ranges::find_if(model, [&](auto const& m) { return m.second % n == 0; });
            auto e = readers.take(n);
            ASSERT_EQ(e.sequence, first == model.end() ? 0 : first->second) << step;
            if (e.message) {
                model.erase(first);
                taken.push_back(std::move(e));
            }
        }
        ASSERT_EQ(readers.ready.size(), model.size());
    }
}

}  // namespace
}  // namespace sluice::test::selector_test
