// A Redis URL and its options, merged and checked.
#pragma once

#include <sluice/redis/options.hpp>

#include <compare>
#include <cstdint>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

namespace sluice::redis::detail {

using clock = std::chrono::steady_clock;
using std::chrono::milliseconds;

/// An error with its explanation.
struct fault {
    std::error_code code{};
    std::string text{};
    bool in_doubt = false;  ///< Redis may have taken the value of a send
    explicit operator bool() const noexcept { return static_cast<bool>(code); }
};

struct endpoint {
    std::string host{};
    std::uint16_t port = 0;

    std::string to_string() const;
    friend auto operator<=>(endpoint const&, endpoint const&) = default;
};

struct settings : options {
    std::vector<endpoint> seeds{};
    bool encrypted = false;
    unsigned database = 0;
};

/// The text of a fault never repeats a part of the URL, which may hold a password.
fault read_settings(std::string_view url, options given, settings& out);

}  // namespace sluice::redis::detail
