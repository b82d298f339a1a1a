// Reading what stands after options.
#include "tools/common/option_text.hpp"

#include "codec/text_encoding.hpp"
#include "tools/common/number_text.hpp"
#include "tools/json/scalar_text.hpp"
#include "tools/json/text.hpp"

#include <algorithm>
#include <charconv>
#include <format>
#include <stdexcept>

namespace sluice::tools {
namespace {

value typed(std::string_view text)
{
    if (text.size() >= 2 && text.front() == '"' && text.back() == '"')
        return value{text.substr(1, text.size() - 2)};
    if (text == "true" || text == "false")
        return value{text == "true"};
    if (auto const i = number<std::int64_t>(text); i && std::to_string(*i) == text)
        return value{*i};
    if (auto const u = number<std::uint64_t>(text); u && std::to_string(*u) == text)
        return value{*u};
    if (text.find_first_of(".eE") == text.npos)
        return value{text};
    // from_chars would read "inf" and "nan" too: words, to whoever typed them.
    auto const digits = text.find_first_of("0123456789");
    if (digits <= 2 && text.find_first_not_of("+-.0123456789eE") == text.npos)
        if (auto const d = number<double>(text)) {
            if (number_text(*d) != text)
                throw std::invalid_argument{
                    std::format("{0} would become the number {1}; state the type, as in "
                                "NAME:string={0} or NAME:double={0}",
                                text, number_text(*d))};
            return value{*d};
        }
    return value{text};
}

void set(node::queue_options& o, std::string_view name, std::string_view content,
         std::string_view all)
{
    auto const fail = [&](std::string_view what) {
        throw std::invalid_argument{std::format("queue '{}': {}", all, what)};
    };
    if (name == "length_max") {
        auto const n = number<std::uint64_t>(content);
        if (!n || *n == 0)
            fail("length_max must be at least 1, such as length_max=1000");
        o.length_max = *n;
    } else if (name == "bytes_max") {
        o.bytes_max = parse_size(content);
    } else if (name == "full") {
        if (content != "reject" && content != "withhold")
            fail("full must be reject or withhold");
        o.full = content == "reject" ? node::when_full::reject : node::when_full::withhold;
    } else if (name == "deliveries_max") {
        auto const n = number<std::uint32_t>(content);
        if (!n)
            fail("deliveries_max must be a whole number, such as deliveries_max=10");
        o.deliveries_max = *n;
    } else if (name == "dead_letter_expired") {
        if (content != "true" && content != "false")
            fail("dead_letter_expired must be true or false");
        o.dead_letter_expired = content == "true";
    } else if (name == "dead_letter") {
        o.dead_letter = percent_decode(content).text;
        if (o.dead_letter.starts_with('$'))
            fail("dead_letter must not begin with '$'");
    } else {
        fail(std::format("unknown setting '{}'; the settings are length_max, bytes_max, "
                         "deliveries_max, full, dead_letter and dead_letter_expired",
                         name));
    }
}

}  // namespace

std::pair<std::string, value> parse_property(std::string_view text)
{
    auto const equals = text.find('=');
    if (equals == text.npos || equals == 0)
        throw std::invalid_argument{
            std::format("'{}' is not a property; write NAME=VALUE, such as colour=red", text)};
    if (!is_utf8(text))
        throw std::invalid_argument{std::format(
            "property '{}' is not UTF-8, which AMQP strings must be", text.substr(0, equals))};
    auto const name = text.substr(0, equals);
    auto const colon = name.rfind(':');
    auto const type =
        colon == name.npos || colon == 0 ? std::nullopt : type_named(name.substr(colon + 1));
    auto const key = type ? name.substr(0, colon) : name;
    auto const content = text.substr(equals + 1);
    try {
        return {std::string{key}, type ? parse_scalar(*type, content) : typed(content)};
    } catch (std::invalid_argument const& e) {
        throw std::invalid_argument{std::format("property '{}': {}", key, e.what())};
    }
}

void check_string(std::string_view option, std::string_view text)
{
    if (!is_utf8(text))
        throw std::invalid_argument{
            std::format("{} is not UTF-8, which AMQP strings must be", option)};
}

void check_symbol(std::string_view option, std::string_view text)
{
    auto const is_ascii = [](char c) { return static_cast<unsigned char>(c) < 0x80; };
    if (!std::ranges::all_of(text, is_ascii))
        throw std::invalid_argument{
            std::format("{} is not ASCII, which AMQP symbols must be", option)};
}

std::pair<std::string, node::queue_options> parse_queue(std::string_view text,
                                                        node::queue_options const& defaults)
{
    auto const colon = std::min(text.find(':'), text.size());
    auto o = defaults;
    auto name = percent_decode(text.substr(0, colon)).text;
    if (name.empty() || name.front() == '$')
        throw std::invalid_argument{
            std::format("queue '{}': a queue needs a name that does not begin with '$'", text)};
    for (auto at = colon; at < text.size();) {
        auto const begin = at + 1;
        auto const end = std::min(text.find(',', begin), text.size());
        auto const part = text.substr(begin, end - begin);
        auto const equals = part.find('=');
        if (equals == part.npos)
            throw std::invalid_argument{std::format(
                "queue '{}': '{}' is not a setting; write NAME:setting=value,... with "
                "length_max, bytes_max, deliveries_max, full, dead_letter or dead_letter_expired",
                text, part)};
        set(o, part.substr(0, equals), part.substr(equals + 1), text);
        at = end;
    }
    return {std::move(name), std::move(o)};
}

std::uint64_t parse_size(std::string_view text)
{
    struct unit {
        std::string_view name;
        double octets;
    };
    static constexpr unit units[] = {
        {"", 1},    {"B", 1},    {"k", 1e3},      {"kB", 1e3},     {"M", 1e6},      {"MB", 1e6},
        {"G", 1e9}, {"GB", 1e9}, {"KiB", 0x1p10}, {"MiB", 0x1p20}, {"GiB", 0x1p30},
    };
    auto const end = std::min(text.find_first_not_of("0123456789."), text.size());
    auto const n = number<double>(text.substr(0, end));
    for (auto const& u : units)
        if (n && text.substr(end) == u.name && *n * u.octets < 0x1p63)
            return static_cast<std::uint64_t>(*n * u.octets);
    throw std::invalid_argument{
        std::format("'{}' is not a size; write bytes, such as 100, 64k or 20MiB", text)};
}

std::string number_fault(std::string& text, bool whole)
{
    auto const first = text.find_first_not_of('0');
    if (first != 0 && first != text.npos && text[first] >= '1' && text[first] <= '9')
        text.erase(0, first);
    else if (first == text.npos && text.size() > 1)
        text = "0";
    if (whole) {
        if (number<std::uint64_t>(text))
            return {};
        auto const digits = !text.empty() && text.find_first_not_of("0123456789") == text.npos;
        return std::format("'{}' {}", text,
                           digits ? "is too large" : "is not a non-negative integer, such as 100");
    }
    constexpr double largest = 1e9;  // of seconds, some 30 years
    auto const n = number<double>(text);
    if (n && *n >= 0 && *n <= largest && text.front() != '-')
        return {};
    return std::format("'{}' is not a number from 0 to 1e9, such as 2.5", text);
}

void convert_duration(std::string& text, double unit_ms)
{
    static constexpr std::pair<std::string_view, double> units[] = {
        {"ms", 1}, {"s", 1e3}, {"m", 60e3}, {"min", 60e3}, {"h", 3600e3}, {"d", 86400e3}};
    for (auto const& [name, ms] : units)
        if (text.ends_with(name))
            if (auto const n = number<double>(text.substr(0, text.size() - name.size())))
                text = std::format("{:.15g}", *n * ms / unit_ms);
}

}  // namespace sluice::tools
