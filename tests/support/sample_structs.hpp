// Structs with a member of every kind, for the tests of structs as bodies.
#pragma once

#include <sluice/client/structs.hpp>

#include <array>
#include <chrono>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

namespace sluice::test::samples {

enum class size : std::uint8_t { small, large };
BOOST_DESCRIBE_ENUM(size, small, large)

struct item {
    std::string name{};
    std::uint8_t count = 0;
    friend bool operator==(item const&, item const&) = default;
};
BOOST_DESCRIBE_STRUCT(item, (), (name, count))

struct order {
    std::int64_t id = 0;
    std::vector<item> items{};
    std::optional<std::string> note{};
    friend bool operator==(order const&, order const&) = default;
};
BOOST_DESCRIBE_STRUCT(order, (), (id, items, note))

struct tree {
    std::vector<tree> children{};
    friend bool operator==(tree const&, tree const&) = default;
};
BOOST_DESCRIBE_STRUCT(tree, (), (children))

struct everything : order {
    bool flag = false;
    std::int8_t tiny = 0;
    std::uint16_t port = 0;
    std::int32_t whole = 0;
    std::uint32_t natural = 0;
    std::uint64_t huge = 0;
    float single = 0;
    double real = 0;
    size cup = size::small;
    std::chrono::sys_time<std::chrono::nanoseconds> placed{};
    std::chrono::sys_days day{};
    timestamp stamp{};
    uuid token{};
    bytes blob{};
    std::vector<bool> bits{};
    std::map<std::string, std::optional<item>> by_name{};
    std::map<int, size> by_number{};
    std::set<std::string> tags{};
    std::array<std::int16_t, 2> pair{};
    std::tuple<int, std::string> row{};
    tree branches{};
    friend bool operator==(everything const&, everything const&) = default;
};
BOOST_DESCRIBE_STRUCT(everything, (order),
                      (flag, tiny, port, whole, natural, huge, single, real, cup, placed, day,
                       stamp, token, blob, bits, by_name, by_number, tags, pair, row, branches))

}  // namespace sluice::test::samples
