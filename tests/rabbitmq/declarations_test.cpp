// The record of a topology, against a list that is searched from its start.
#include "rabbitmq/declarations.hpp"
#include "support/seed.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>

namespace sluice::rabbitmq::declarations_test {
namespace {

/// Such as "q:a", or "b e:a q:b key 1". The same name means the same entity.
std::string name_of(declaration const& d)
{
    if (auto const* const q = std::get_if<queue>(&d))
        return "q:" + q->name;
    if (auto const* const e = std::get_if<exchange>(&d))
        return "e:" + e->name;
    auto const& b = std::get<binding>(d);
    return "b e:" + b.source + (b.to_queue.empty() ? " e:" + b.to_exchange : " q:" + b.to_queue)
           + " " + b.key + " " + std::to_string(b.arguments.size());
}

declaration any_declaration(std::mt19937& random)
{
    auto const name = [&] { return std::string(1 + random() % 3, 'a'); };
    auto const kind = random() % 5;
    if (kind == 0)
        return exchange{.name = name()};
    if (kind == 1)
        return queue{.name = name()};
    binding b{.source = name(), .key = name()};
    (kind == 2 ? b.to_exchange : b.to_queue) = name();
    if (random() % 2 == 0)
        b.arguments["x"] = 1;
    return b;
}

TEST(Declarations, KeepEachEntityOnceInOrderAndLoseBindingsWithTheirEnds)
{
    std::mt19937 random{test::test_seed()};
    declarations record;
    std::vector<std::string> expected;
    auto const remove = [&](std::string const& name) {
        return std::erase_if(expected, [&](std::string const& each) {
            return each == name || each.find(" " + name + " ") != each.npos;
        });
    };
    for (auto step = 0; step != 2000; ++step) {
        auto const d = any_declaration(random);
        auto const name = name_of(d);
        ASSERT_EQ(record.contains(d), std::ranges::count(expected, name) == 1);
        if (auto const action = random() % 20; action == 0) {
            record.remove(d);
            remove(name);
        } else if (action == 1) {
            declarations other;
            record.move_to(other, d);
            ASSERT_EQ(other.size(), remove(name));
        } else if (action == 2) {
            record.limit_to(15);
            while (expected.size() > 15) remove(std::string{expected.front()});
        } else {
            record.add(d);
            std::erase(expected, name);
            expected.push_back(name);
        }
        auto ordered = expected;
        std::ranges::stable_sort(ordered, {}, [](std::string const& each) {
            return std::string_view{"eqb"}.find(each[0]);
        });
        std::vector<std::string> found;
        for (auto const& each : record.in_dependency_order()) found.push_back(name_of(each));
        ASSERT_EQ(found, ordered);
    }
}

}  // namespace
}  // namespace sluice::rabbitmq::declarations_test
