// Floating-point numbers as the command prints them.
#pragma once

#include <array>
#include <charconv>
#include <cmath>
#include <concepts>
#include <string>

namespace sluice::tools {

/// The shortest digits that read back as `number`, with an exponent only below 0.0001 and from 1e16
/// on. std::format would print 100000 as 1e+05, which scripts that expect an integer cannot read.
template <std::floating_point Number>
std::string number_text(Number number)
{
    std::array<char, 32> text{};
    auto const write = [&](auto value, std::chars_format format) {
        return std::to_chars(text.data(), text.data() + text.size(), value, format).ptr;
    };
    auto* end = write(number, std::chars_format::scientific);
    // The fixed form of a large float has its exact digits, such as 99999997952 for 1e11.
    double shortest = number;
    if constexpr (std::same_as<Number, float>)
        std::from_chars(text.data(), end, shortest);
    if (auto const size = std::abs(shortest); size == 0 || (size >= 1e-4 && size < 1e16))
        end = write(shortest, std::chars_format::fixed);
    return {text.data(), end};
}

}  // namespace sluice::tools
