// A list of words in a sentence.
#pragma once

#include <ranges>
#include <string>
#include <string_view>
#include <vector>

namespace sluice::tools {

/// The items, separated by a comma and a space.
inline std::string comma_list(std::vector<std::string> const& items)
{
    return items | std::views::join_with(std::string_view{", "}) | std::ranges::to<std::string>();
}

}  // namespace sluice::tools
