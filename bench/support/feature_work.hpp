// One run of feature_bench, and what its messages hold.
#pragma once

#include "process_usage.hpp"

#include <cstdint>
#include <stdexcept>
#include <string>
#include <vector>

namespace sluice::bench {

struct feature_work {
    std::string url;  ///< of a node, without an address
    std::string queue = "bench";
    std::uint64_t count = 1'000;  ///< messages, values or connections
    std::uint64_t size = 64;      ///< bytes of a body, or keys of a map
    std::string content;          ///< "properties", "map", "ascii", "russian" or "binary"
    std::string ca_file;
};

inline constexpr std::uint32_t feature_prefetch = 100;

template <class Work>
double cpu_seconds_of(Work work)
{
    auto const before = usage_so_far().cpu_seconds;
    work();
    return usage_so_far().cpu_seconds - before;
}

inline void require(bool is_true, char const* what)
{
    if (!is_true)
        throw std::runtime_error{what};
}

/// The value of each key is its position.
inline std::vector<std::string> feature_keys(feature_work const& w)
{
    std::vector<std::string> keys;
    if (w.content == "properties" || w.content == "map")
        for (std::uint64_t n = 0; n != w.size; ++n) keys.push_back("key-" + std::to_string(n));
    return keys;
}

/// Words with spaces, of exactly `size` bytes.
inline std::string feature_text(feature_work const& w)
{
    std::string const words = w.content == "russian"
                                  ? "Съешь же ещё этих мягких французских булок, да выпей чаю. "
                                  : "The quick brown fox jumps over the lazy dog. ";
    std::string text;
    while (text.size() + words.size() <= w.size) text += words;
    text.resize(w.size, '.');
    return text;
}

}  // namespace sluice::bench
