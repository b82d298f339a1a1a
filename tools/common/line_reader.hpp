// Lines of a pipe, a file or a terminal, with an ear for Ctrl-C.
#pragma once

#include "net/text_decoder.hpp"
#include "tools/common/interrupt.hpp"

#include <cstdint>
#include <string>
#include <string_view>

namespace sluice::tools {

struct line_options {
    /// Splits at line feeds and changes nothing. Otherwise UTF-16 and UTF-32 become UTF-8, and a
    /// line loses a leading byte order mark and a trailing carriage return.
    bool raw = false;
    std::size_t line_max = std::size_t{64} << 20;  ///< bytes
    bool must_be_text = true;  ///< UTF-8 without NUL or an inner carriage return; unless it is raw
    /// Ends an error about a line that is not text, such as ", or give --raw-lines".
    std::string_view remedy{};
};

/// Not thread-safe.
class line_reader {
public:
    enum class result : std::uint8_t { line, end, interrupted, nothing_yet };

    line_reader(int descriptor, interrupt const& stop, line_options options = {})
        : descriptor_{descriptor}, stop_{&stop}, options_{options}
    {
    }

    /// Waits for the next line, at most 200 ms. It comes without its end; a last line without one
    /// counts.
    /// @throws std::runtime_error if reading fails, or with the number of a line that is not
    ///     text or is longer than line_max
    result next(std::string& line);
    /// Whether it has read input that next() has not returned, such as the start of a line.
    bool has_buffered() const noexcept { return at_ < buffer_.size(); }

private:
    bool take(std::string& line);
    void read_more();
    [[noreturn]] void refuse(std::uint64_t number, std::string_view why) const;

    int descriptor_;
    interrupt const* stop_;
    line_options options_;
    net::detail::text_decoder decoder_;
    std::uint64_t number_ = 1;  // of the next line
    std::string buffer_;
    std::size_t at_ = 0;        // the next line begins here
    std::size_t searched_ = 0;  // no line's end before
    bool end_ = false;
};

}  // namespace sluice::tools
