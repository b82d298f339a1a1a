// Splitting a field list, and reading its values.
#include "tools/audit/log/fields.hpp"

#include "tools/audit/log/scan.hpp"
#include "tools/json/text.hpp"

#include <sluice/codec/frame.hpp>

#include <algorithm>
#include <utility>

namespace sluice::tools::frame_log {
namespace {

std::string_view standard_field_name(std::string_view logged) noexcept
{
    constexpr std::array<std::array<std::string_view, 2>, 5> abbreviations{{
        {"next-in-id", "next-incoming-id"},
        {"in-window", "incoming-window"},
        {"next-out-id", "next-outgoing-id"},
        {"out-window", "outgoing-window"},
        {"tag", "delivery-tag"},
    }};
    for (auto const& [abbreviation, name] : abbreviations)
        if (logged == abbreviation)
            return name;
    return logged;
}

/// Removes `name=` or `"name":` from `text`. @returns the name; empty if there is none.
std::string_view take_field_name(std::string_view& text, char assignment) noexcept
{
    take(text, " ");
    bool const quoted = take(text, "\"");
    auto const name = take_while(text, is_name_part);
    if ((quoted && !take(text, "\"")) || !take(text, {&assignment, 1}))
        return {};
    // AMQP.Net Lite calls the info of an error `fields`.
    return assignment == ':' && name == "fields" ? "info" : standard_field_name(name);
}

bool opens_string(log_format const& format, std::string_view before) noexcept
{
    if (format.quote == '"')
        return before.empty() || before.ends_with("=b")
               || std::string_view{"=:[{(, @"}.find(before.back()) != npos;
    // Proton-J quotes these fields, but not the binaries and filters that may contain quotes.
    return before == "name=" || before == "address=" || before.ends_with("{name=")
           || before.ends_with("{address=") || before.ends_with(", description=");
}

/// Proton-J and old versions of Proton-C do not escape a quote, so only one that is followed by
/// punctuation ends a string.
/// @returns the position of the last character of the string that starts at `at`, npos if it has no
/// end, and `at` if none starts there.
std::size_t skip_string(log_format const& format, std::string_view text, std::size_t at) noexcept
{
    if (format.quote == 0 || text[at] != format.quote || !opens_string(format, text.substr(0, at)))
        return at;
    std::string_view const punctuation = format.quote == '"' ? ",]}=:. " : ",}";
    for (++at; at < text.size(); ++at) {
        if (text[at] == '\\' && format.binary != binary_style::escaped)
            ++at;
        else if (text[at] == format.quote
                 && (at + 1 == text.size() || punctuation.find(text[at + 1]) != npos))
            return at;
    }
    return npos;
}

std::size_t find_separator(log_format const& format, std::string_view text, std::size_t at) noexcept
{
    for (; at < text.size(); ++at) {
        if (text[at] == format.separator)
            return at;
        at = skip_string(format, text, at);
        if (at == npos)
            break;
    }
    return npos;
}

std::string unescaped(std::string_view text, bool only_hex)
{
    std::string out;
    while (!text.empty()) {
        out += take_while(text, [](char c) { return c != '\\'; });
        if (!take(text, "\\"))
            break;
        auto const digits = text.starts_with('x') ? 2U : text.starts_with("u00") ? 4U : 0U;
        if (auto const code = digits != 0 && text.size() > digits
                                  ? to_number(text.substr(1, digits), 16)
                                  : std::nullopt) {
            out += static_cast<char>(*code);
            text.remove_prefix(digits + 1);
        } else if (auto const known = text.empty() || only_hex
                                          ? npos
                                          : std::string_view{"nrt\"\\"}.find(text.front());
                   known != npos) {
            out += std::string_view{"\n\r\t\"\\"}[known];
            text.remove_prefix(1);
        } else {
            out += '\\';
        }
    }
    return out;
}

/// Java and .NET write a Windows code page unless configured otherwise.
std::string as_utf8(std::string text)
{
    if (is_utf8(text))
        return text;
    std::string out;
    for (char const c : text) {
        auto const latin1 = static_cast<unsigned char>(c);
        if (latin1 < 0x80)
            out += c;
        else
            out.append({static_cast<char>(0xc0 | latin1 >> 6), static_cast<char>(latin1 & 0xbf)});
    }
    return out;
}

}  // namespace

composite_text::composite_text(log_format const& format, std::string_view text) noexcept
{
    take(text, format.name_prefix);
    name = take_while(text, is_name_part);
    positional = format.positional && text.starts_with('[');
    auto const start = positional ? 0 : text.find(format.opener);
    if (start == npos)
        return;
    fields = text.substr(start + 1);
    if (fields.ends_with(positional ? ']' : format.closer))
        fields.remove_suffix(1);
}

field_list::field_list(log_format const& format, composite_text const& text,
                       std::span<std::string_view const> names, bool& failed) noexcept
    : names_{names}, failed_{failed}
{
    if (text.positional)
        split_by_position(text.fields);
    else if (auto const fields = trimmed(text.fields); !fields.empty())
        split_by_name(format, fields);
}

void field_list::split_by_name(log_format const& format, std::string_view text) noexcept
{
    std::string_view* current = nullptr;
    auto later = names_.begin();
    for (std::size_t at = 0; at != npos; at = find_separator(format, text, at + 1)) {
        auto value = text.substr(at == 0 ? 0 : at + 1);
        auto const logged = take_field_name(value, format.assignment);
        auto const known =
            logged.empty() ? names_.end()
                           : std::find_if(later, names_.end(),
                                          [&](std::string_view n) { return spells(logged, n); });
        if (known == names_.end()) {
            if (current != nullptr)
                continue;
            failed_ = true;
            return;
        }
        if (current != nullptr)
            current->remove_suffix(text.size() - at);
        current = &values_[static_cast<std::size_t>(known - names_.begin())];
        *current = value;
        later = known + 1;
    }
}

/// The elements of a JSON array.
void field_list::split_by_position(std::string_view text) noexcept
{
    std::size_t count = 0;
    std::size_t start = 0;
    int depth = 0;
    bool quoted = false;
    for (std::size_t at = 0; at <= text.size() && count != names_.size(); ++at) {
        if (at == text.size() || (text[at] == ',' && depth == 0 && !quoted)) {
            if (at != start)
                values_[count] = text.substr(start, at - start);
            ++count;
            start = at + 1;
        } else if (text[at] == '\\' && at + 1 != text.size()) {
            ++at;
        } else if (text[at] == '"') {
            quoted = !quoted;
        } else if (!quoted) {
            depth += text[at] == '[' || text[at] == '{' ? 1 : 0;
            depth -= text[at] == ']' || text[at] == '}' ? 1 : 0;
        }
    }
}

std::string_view field_list::operator[](std::string_view name) const noexcept
{
    auto const position = std::find(names_.begin(), names_.end(), name) - names_.begin();
    auto const value = values_[static_cast<std::size_t>(position)];
    return value == "null" || value == "'null'" ? std::string_view{} : value;
}

std::optional<std::uint64_t> field_list::number(std::string_view name,
                                                std::uint64_t max) const noexcept
{
    auto const text = (*this)[name];
    if (text.data() == nullptr)
        return std::nullopt;
    if (auto const value = to_number(trimmed(text)); value && *value <= max)
        return value;
    failed_ = true;
    return std::nullopt;
}

std::optional<std::uint8_t> field_list::choice(
    std::string_view name, std::initializer_list<std::string_view> words) const noexcept
{
    auto const text = trimmed((*this)[name]);
    for (std::uint8_t position = 0; auto const word : words) {
        if (spells(text, word))
            return position;
        ++position;
    }
    auto const value = number(name, words.size() - 1);
    return value ? std::optional{static_cast<std::uint8_t>(*value)} : std::nullopt;
}

std::optional<bool> field_list::flag(std::string_view name) const noexcept
{
    auto const value = choice(name, {"false", "true"});
    return value ? std::optional{*value != 0} : std::nullopt;
}

std::string logged_text(log_format const& format, std::string_view value)
{
    if (format.quote == '"')
        take(value, ":");  // a symbol
    if (format.quote == 0 || !take(value, {&format.quote, 1}))
        return as_utf8(std::string{value});
    if (value.ends_with(format.quote))
        value.remove_suffix(1);
    return as_utf8(format.quote == '"' ? unescaped(value, false) : std::string{value});
}

bytes logged_binary(log_format const& format, std::string_view value)
{
    constexpr std::size_t size_max = 32;  // [2.8.7]
    std::string out;
    if (format.binary == binary_style::escaped) {
        if (format.quote == '"' && take(value, "b\"") && value.ends_with('"'))
            value.remove_suffix(1);
        out = unescaped(value, true);
    } else if (format.binary == binary_style::hex) {
        for (; value.size() >= 2; value.remove_prefix(2))
            out += static_cast<char>(to_number(value.substr(0, 2), 16).value_or(0));
    } else {
        while (take_while(value, [](char c) { return !is_digit(c); }), !value.empty())
            out += static_cast<char>(to_number(take_while(value, is_digit)).value_or(0));
    }
    auto const kept = std::as_bytes(std::span{out}).first(std::min(out.size(), size_max));
    return {kept.begin(), kept.end()};
}

std::size_t closing_bracket(log_format const& format, std::string_view text) noexcept
{
    std::size_t depth = 0;
    for (std::size_t at = 0; at != text.size(); ++at) {
        at = skip_string(format, text, at);
        if (at == npos)
            break;
        if (text[at] == format.opener)
            ++depth;
        else if (text[at] == format.closer && --depth == 0)
            return at;
    }
    return npos;
}

bool ends_inside_field(log_format const& format, std::string_view text) noexcept
{
    text = trimmed(text);
    int depth = 0;
    std::size_t last_word = 0;
    for (std::size_t at = 0; at != text.size(); ++at) {
        at = skip_string(format, text, at);
        if (at == npos)
            return true;
        if (text[at] == '{' || text[at] == '[')
            ++depth;
        else if (text[at] == '}' || text[at] == ']')
            --depth;
        else if (text[at] == format.separator && depth == 0)
            last_word = at + 1;
    }
    auto word = text.substr(last_word);
    bool const named = !take_while(word, is_name_part).empty();
    return depth > 0 || (named && word.size() <= 1);
}

bool starts_with_field(log_format const& format, std::string_view line) noexcept
{
    take_while(line, [](char c) { return c == '>' || is_blank(c) || is_digit(c); });
    auto const name = take_field_name(line, format.assignment);
    auto const is_in = [&](auto const& names) {
        return std::find(names.begin(), names.end(), name) != names.end();
    };
    return is_in(field_names<open>) || is_in(field_names<begin>) || is_in(field_names<attach>)
           || is_in(field_names<flow>) || is_in(field_names<transfer>)
           || is_in(field_names<disposition>) || is_in(field_names<detach>);
}

}  // namespace sluice::tools::frame_log
