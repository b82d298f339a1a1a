// The structs of struct_bench.
#pragma once

#include <boost/describe.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace sluice::bench {

struct order {
    std::int64_t id = 0;
    std::string customer{};
    double total = 0;
    bool express = false;

    static order sample() { return {1'234'567, "Ada Lovelace", 19.95, true}; }
    friend bool operator==(order const&, order const&) = default;
};
BOOST_DESCRIBE_STRUCT(order, (), (id, customer, total, express))

struct series {
    std::string sensor{};
    std::vector<std::int32_t> readings{};

    static series sample()
    {
        series out{.sensor = "boiler"};
        for (std::int32_t i = 0; i != 10'000; ++i) out.readings.push_back(i * 7'919 % 20'011 - 500);
        return out;
    }
    friend bool operator==(series const&, series const&) = default;
};
BOOST_DESCRIBE_STRUCT(series, (), (sensor, readings))

}  // namespace sluice::bench
