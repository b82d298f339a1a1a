// Reading and splitting the file.
#include "tools/common/entry_file.hpp"

#include "net/small_file.hpp"
#include "net/text_decoder.hpp"

#include <algorithm>
#include <format>
#include <stdexcept>

namespace sluice::tools {

std::string_view without_blanks(std::string_view text)
{
    text.remove_prefix(std::min(text.size(), text.find_first_not_of(" \t")));
    return text.substr(0, text.find_last_not_of(" \t") + 1);
}

void for_each_entry(std::string const& file,
                    std::function<void(std::string_view, std::string_view)> const& add)
{
    using namespace net::detail;
    std::string fault;
    auto const content = read_small_file(file, file_kinds::pipes_too, &fault, 1U << 20);
    if (!content)
        throw std::invalid_argument{fault};
    std::string_view rest = *content;
    for (int number = 1; !rest.empty(); ++number) {
        rest = without_byte_order_mark(rest);
        auto const line = rest.substr(0, rest.find_first_of("\r\n"));
        rest.remove_prefix(line.size());
        rest.remove_prefix(rest.starts_with("\r\n") ? 2 : rest.empty() ? 0 : 1);
        auto const text = without_blanks(line.substr(0, line.find('#')));
        auto const origin = std::format("{}, line {}", file, number);
        if (auto const why = text_fault(text); !why.empty())
            throw std::invalid_argument{std::format("{} {}", origin, why)};
        if (!text.empty())
            add(text, origin);
    }
}

}  // namespace sluice::tools
