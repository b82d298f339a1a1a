// Turns the bytes of a text file into UTF-8.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace sluice::net::detail {

/// A byte order mark selects UTF-8, UTF-16 or UTF-32, and is removed. Input without a mark passes
/// through unchanged. Not thread-safe.
class text_decoder {
public:
    /// Appends the next part of the input to `out`. An empty part marks the end.
    /// @throws std::runtime_error that names the line and the encoding in which it is not valid
    void decode(std::string_view part, std::string& out);

private:
    bool read_mark(bool at_end);

    std::string pending_;
    bool has_begun_ = false;
    std::string_view encoding_;  // empty: no conversion
    std::uint64_t line_ = 1;
};

/// All of `content` at once. @throws as text_decoder::decode()
std::string decode_text(std::string_view content);

/// For a line, which starts with a mark where files were concatenated, and for pasted text.
constexpr std::string_view without_byte_order_mark(std::string_view text) noexcept
{
    return text.substr(text.starts_with("\xef\xbb\xbf") ? 3 : 0);
}

/// Why a decoded line is not text, with the likely cause; empty if it is text.
std::string_view text_fault(std::string_view line) noexcept;

}  // namespace sluice::net::detail
