// A point in time, and its text. [RFC 3339]
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace sluice {

struct instant {
    std::int64_t seconds = 0;      ///< since 1970, rounded down
    std::int64_t nanoseconds = 0;  ///< from 0 to 999,999,999
    bool is_exact = true;          ///< false if its text was more precise

    /// Reads a time such as "2026-01-31T12:00:00.5+01:00". It must have a zone.
    static std::optional<instant> from_text(std::string_view text) noexcept;
    /// In UTC, with 0, 3, 6 or 9 decimals. Nothing outside the years 0 to 9999.
    std::optional<std::string> text() const;
};

}  // namespace sluice
