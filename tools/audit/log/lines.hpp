// The lines of a log, as people save and paste them.
#pragma once

#include "net/text_decoder.hpp"

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

namespace sluice::tools::frame_log {

/// Splits text at LF, CRLF or CR. Converts UTF-16, removes colours, and replaces the no-break
/// spaces of web pages. Not thread-safe.
class line_splitter {
public:
    static constexpr std::size_t line_bytes_max = 65'536;  ///< the rest of a line is skipped

    /// Takes a line and its number, from 1.
    using handler = std::function<void(std::string_view, std::uint64_t)>;

    explicit line_splitter(handler on_line) : on_line_{std::move(on_line)} {}

    /// Takes bytes cut anywhere. An empty part marks the end.
    /// @throws std::runtime_error for damaged UTF-16
    void feed(std::string_view part);

private:
    void end_line();

    handler on_line_;
    net::detail::text_decoder decoder_;
    std::string decoded_;
    std::string line_;
    std::uint64_t number_ = 1;
    bool has_line_feeds_ = false;
    bool after_return_ = false;
};

/// Whether the line says that others were left out, as `...` and `[snip]` do.
bool marks_omission(std::string_view line) noexcept;

/// Whether the line has a number, and is like the start of a logger's `prefix` but for its numbers.
bool ends_inside_prefix(std::string_view line, std::string_view prefix) noexcept;

}  // namespace sluice::tools::frame_log
