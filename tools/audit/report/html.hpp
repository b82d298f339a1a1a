// HTML that is safe by construction, and the parts that sections of the report share.
#pragma once

#include "tools/audit/report/history.hpp"

#include <format>
#include <string>
#include <string_view>
#include <type_traits>

namespace sluice::tools {

/// A fragment of a page. Tags can come only from a format string, which is a compile-time
/// constant. Every argument is escaped unless it is a number or another fragment.
class markup {
    template <class T>
    using inserted = std::conditional_t<std::is_arithmetic_v<T>, T, std::string>;

public:
    template <class... T>
    markup& add(std::format_string<inserted<T>...> pattern, T const&... arguments)
    {
        html_ += std::format(pattern, insert(arguments)...);
        return *this;
    }

    std::string const& html() const noexcept { return html_; }
    bool empty() const noexcept { return html_.empty(); }

private:
    static std::string escape(std::string_view text);

    template <class T>
    static inserted<T> insert(T const& argument)
    {
        if constexpr (std::is_arithmetic_v<T>)
            return argument;
        else if constexpr (std::is_same_v<T, markup>)
            return argument.html_;
        else
            return escape(argument);
    }

    std::string html_;
};

markup diagram_markup(sequence_diagram const& rows);

/// A complete page with its style sheet. It has no script and may load nothing.
std::string html_document(markup const& body, std::string_view title = "Sluice audit report");

}  // namespace sluice::tools
