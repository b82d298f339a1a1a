// The std::formatter of all public types. The header of a type specialises `format_traits` for it.
#pragma once

#include <sluice/codec/detail/toolchain.hpp>
#include <sluice/codec/printable.hpp>

#include <array>
#include <concepts>
#include <cstddef>
#include <format>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace sluice::detail {

/// A specialisation has `static text(T const&)`, which returns a string or a view, not yet escaped.
template <class T>
struct format_traits {};

template <class T>
concept has_format_traits = requires(T const& v) { format_traits<T>::text(v); };

struct by_to_string {
    template <class T>
    static std::string text(T const& v)
    {
        if constexpr (requires { v.to_string(); })
            return v.to_string();
        else
            return std::string{to_string(v)};
    }
};

struct by_error_message {
    template <class Enum>
    static std::string text(Enum e)
    {
        return make_error_code(e).message();
    }
};

/// The name of an enumerator, or the number if there is none below `names_max`.
///
/// C++23 has no reflection. The names come from the compiler's signature of a function template,
/// so that there is no list to keep in step with an enumeration.
class by_enumerator {
public:
    template <class Enum>
    static std::string text(Enum e)
    {
        constexpr auto count = std::same_as<std::underlying_type_t<Enum>, bool> ? 2 : names_max;
        static constexpr auto names = names_of<Enum>(std::make_index_sequence<count>{});
        auto const number = static_cast<std::size_t>(e);
        if (number < names.size() && !names[number].empty())
            return std::string{names[number]};
        return std::to_string(+std::to_underlying(e));
    }

private:
    static constexpr std::size_t names_max = 64;

    /// Ends in "sluice::role::sender]", or for a value without a name in "(sluice::sasl_code)9]".
    template <auto Enumerator>
    static constexpr char const* signature() noexcept
    {
        return __PRETTY_FUNCTION__;
    }

    static constexpr std::string_view last_name(std::string_view text) noexcept
    {
        text = text.substr(0, text.find_last_not_of("]>()") + 1);
        auto const before = text.find_last_of(":)");
        return text[before] == ':' ? text.substr(before + 1) : std::string_view{};
    }

    template <class Enum, std::size_t... Numbers>
    static constexpr auto names_of(std::index_sequence<Numbers...>) noexcept
    {
        return std::array{last_name(signature<static_cast<Enum>(Numbers)>())...};
    }
};

}  // namespace sluice::detail

/// Formats the text of a `T`, escaped by sluice::printable(), with the options of a string.
///
/// As a partial specialisation, it costs nothing until it is used, and yields to a program's own
/// formatter for one of the types.
template <sluice::detail::has_format_traits T, std::same_as<char> Char>
struct std::formatter<T, Char> {
    constexpr auto parse(std::basic_format_parse_context<Char>& context)
    {
        return string_.parse(context);
    }

    template <class Context>
    typename Context::iterator format(T const& v, Context& context) const
    {
        return string_.format(
            sluice::printable(sluice::detail::format_traits<T>::text(v), std::string::npos),
            context);
    }

private:
    // Not a base class: a range would find its set_debug_format() and quote every element.
    std::formatter<std::basic_string_view<Char>, Char> string_;
};
