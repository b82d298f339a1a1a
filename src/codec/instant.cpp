// Reads and writes the text of a time. [RFC 3339, 5.6]
#include "codec/instant.hpp"

#include <algorithm>
#include <chrono>
#include <format>

namespace sluice {
namespace {

bool is_decimal_digit(char c) noexcept { return c >= '0' && c <= '9'; }

/// In `form`, 0 stands for any digit.
bool matches_form(std::string_view text, std::string_view form) noexcept
{
    return std::ranges::equal(text, form, [](char c, char wanted) {
        return wanted == '0' ? is_decimal_digit(c) : c == wanted;
    });
}

int decimal_value(std::string_view digits) noexcept
{
    return std::ranges::fold_left(digits, 0, [](int n, char c) { return 10 * n + (c - '0'); });
}

/// The seconds east of UTC in "Z", "+01:00" or "-05:30".
std::optional<int> zone_seconds(std::string_view zone) noexcept
{
    if (zone == "Z" || zone == "z")
        return 0;
    if (!matches_form(zone, "+00:00") && !matches_form(zone, "-00:00"))
        return std::nullopt;
    auto const hours = decimal_value(zone.substr(1, 2));
    auto const minutes = decimal_value(zone.substr(4));
    if (hours > 23 || minutes > 59)
        return std::nullopt;
    return (zone.front() == '-' ? -60 : 60) * (60 * hours + minutes);
}

}  // namespace

std::optional<instant> instant::from_text(std::string_view text) noexcept
{
    namespace chrono = std::chrono;
    constexpr std::size_t seconds_end = 19;
    constexpr std::size_t decimals_max = 9;
    if (text.size() <= seconds_end || !matches_form(text.substr(0, 10), "0000-00-00")
        || !std::string_view{"Tt "}.contains(text[10])
        || !matches_form(text.substr(11, 8), "00:00:00"))
        return std::nullopt;
    instant out;
    auto zone = text.substr(seconds_end);
    if (matches_form(zone.substr(0, 2), ".0") || matches_form(zone.substr(0, 2), ",0")) {
        auto const decimals = zone.substr(1, zone.find_first_not_of("0123456789", 1) - 1);
        zone.remove_prefix(1 + decimals.size());
        out.nanoseconds = decimal_value(decimals.substr(0, decimals_max));
        for (auto i = decimals.size(); i < decimals_max; ++i) out.nanoseconds *= 10;
        out.is_exact = decimals.find_first_not_of('0', decimals_max) == std::string_view::npos;
    }
    auto const offset = zone_seconds(zone);
    auto const field = [&](std::size_t at) { return decimal_value(text.substr(at, 2)); };
    auto const date = chrono::year{decimal_value(text.substr(0, 4))} / field(5) / field(8);
    if (!offset || !date.ok() || field(11) > 23 || field(14) > 59 || field(17) > 60)
        return std::nullopt;
    out.seconds = chrono::sys_seconds{chrono::sys_days{date}}.time_since_epoch().count()
                  + (field(11) * 3600 + field(14) * 60 + field(17) - *offset);
    return out;
}

std::optional<std::string> instant::text() const
{
    namespace chrono = std::chrono;
    chrono::sys_seconds const when{chrono::seconds{seconds}};
    if (when < chrono::sys_days{chrono::year{0} / 1 / 1}
        || when >= chrono::sys_days{chrono::year{10'000} / 1 / 1})
        return std::nullopt;
    auto const day = chrono::floor<chrono::days>(when);
    chrono::year_month_day const date{day};
    auto const time = (when - day).count();
    auto out = std::format("{:04}-{:02}-{:02}T{:02}:{:02}:{:02}.{:09}", int{date.year()},
                           unsigned{date.month()}, unsigned{date.day()}, time / 3600,
                           time / 60 % 60, time % 60, nanoseconds);
    for (int groups = 3; groups != 0 && out.ends_with("000"); --groups) out.resize(out.size() - 3);
    if (out.ends_with('.'))
        out.pop_back();
    out += 'Z';
    return out;
}

}  // namespace sluice
