// The library's log: warnings and events that no call can report.
#pragma once

#include <sluice/codec/detail/formatter.hpp>

#include <cstdint>
#include <functional>
#include <string_view>

namespace sluice::client {

/// The severity of a log line. `off` is a threshold only.
enum class log_level : std::uint8_t { debug, info, warning, error, off };

/// Receives one line, without a line break or control characters. Calls never overlap and never
/// run on an I/O thread. An exception from the function is ignored.
using log_function = std::function<void(log_level, std::string_view)>;

}  // namespace sluice::client

namespace sluice::detail {
template <>
struct format_traits<client::log_level> : by_enumerator {};
}  // namespace sluice::detail
