// Case folding for names in protocols, which must not depend on the locale.
#pragma once

#include <string>
#include <string_view>

namespace sluice {

constexpr char lower_case(char c) noexcept
{
    return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
}

inline std::string lower_case(std::string_view text)
{
    std::string out{text};
    for (auto& c : out) c = lower_case(c);
    return out;
}

}  // namespace sluice
