// The file or pipe whose content `sluice send --file` sends.
#pragma once

#include "net/platform/platform.hpp"
#include "tools/common/interrupt.hpp"

#include <sluice/codec/types.hpp>

#include <string>

namespace sluice::tools {

/// @returns a descriptor @throws std::system_error that names the file
int open_to_read(std::string const& name);

/// A body that is read in parts. Some clients keep only one data section of a message, and a
/// section starts with its size, so a pipe is spooled to learn that size. Not thread-safe.
class body_file {
public:
    static constexpr std::uint64_t section_max = 0xffff'ffff;  ///< bytes of a binary [1.6.19]

    /// @param name "-" is standard input
    /// @throws std::exception that names the file
    explicit body_file(std::string name);

    /// Lets Ctrl-C end a read. Call it before reading.
    void watch(interrupt const& stop) noexcept { stop_ = &stop; }

    /// Finds the size, reading ahead into memory and then into a temporary file if necessary.
    /// @returns nullopt if the body cannot be one section. `why` gives the reason, and read() still
    ///     returns all of the body.
    /// @throws as read()
    std::optional<std::uint64_t> measure(std::string& why);

    /// @returns the number of bytes read; 0 at the end
    /// @throws std::runtime_error if reading fails or is interrupted
    std::size_t read(std::span<std::byte> into);

private:
    std::size_t read_source(std::span<std::byte> into);
    void fill_buffer();
    void spool_buffer();

    std::string name_;
    interrupt const* stop_ = nullptr;
    platform::file_guard opened_;
    int source_ = 0;
    bool source_ended_ = false;
    // The body is the spool file, then the buffer, then the rest of the source.
    platform::file_guard spool_;
    std::uint64_t spooled_ = 0;
    std::uint64_t spool_offset_ = 0;
    bytes buffer_;
    std::size_t buffer_offset_ = 0;
};

}  // namespace sluice::tools
