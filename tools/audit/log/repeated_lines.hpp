// Removes the lines that a second appender or an overlapping paste has copied.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace sluice::tools::frame_log {

/// Finds blocks of lines that exactly repeat the lines directly before them. Passes on all lines
/// in order, except for the blocks that its owner discards. No I/O. Not thread-safe.
class repeated_lines {
public:
    static constexpr std::size_t block_max = 256;

    struct line {
        std::string text;
        std::uint64_t number;
        std::size_t hash;
    };
    using block = std::span<line const>;

    repeated_lines(std::function<void(std::string_view, std::uint64_t)> pass,
                   std::function<bool(block)> discards);

    /// The line is held while it may be part of such a block.
    void add(std::string_view text, std::uint64_t number);
    void finish() { release(true); }

private:
    std::size_t shortest_repetition() const;
    void release(bool all);

    std::function<void(std::string_view, std::uint64_t)> pass_;
    std::function<bool(block)> discards_;
    std::vector<std::size_t> passed_;  // hashes, oldest first
    std::vector<line> held_;
};

}  // namespace sluice::tools::frame_log
