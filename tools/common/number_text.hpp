// Floating-point numbers as the command prints them.
#pragma once

#include <array>
#include <charconv>
#include <cmath>
#include <concepts>
#include <string>

namespace sluice::tools {

/// Digits that read back as `number`, with an exponent only below 0.0001 and from 1e16 on.
/// std::format would print 100000 as 1e+05, which scripts that expect an integer cannot read.
template <std::floating_point Number>
std::string number_text(Number number)
{
    auto const size = std::abs(number);
    auto const plain =
        size == 0 || (size >= static_cast<Number>(1e-4) && size < static_cast<Number>(1e16));
    std::array<char, 48> text{};
    auto const written =
        std::to_chars(text.data(), text.data() + text.size(), number,
                      plain ? std::chars_format::fixed : std::chars_format::scientific);
    return {text.data(), written.ptr};
}

}  // namespace sluice::tools
