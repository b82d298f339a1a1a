// A file, pipe or terminal that tells how much of what was written to it has arrived.
#pragma once

#include "net/platform/platform.hpp"
#include "tools/messages/pipe_progress.hpp"
#include "tools/messages/reader_watch.hpp"

#include <sluice/codec/types.hpp>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <thread>

namespace sluice::tools {

/// Positions count the bytes that were appended. A byte has *arrived* when it is on the disk, has
/// left the pipe, or was written to any other kind of output. Not thread-safe.
class output_stream {
public:
    static constexpr std::size_t buffered_max = std::size_t{64} << 10;

    /// @param file empty: standard output
    /// @throws std::system_error if it cannot be created
    output_stream(std::string const& file, bool overwrite);

    /// From now on a wait for the reader, also one in a write, fails as reader_watch decides.
    /// Call it on the thread that writes. @param timeout in seconds
    /// @param can_end is asked before giving up without a signal: whether that would lose nothing
    void limit_waits(std::stop_token signal, std::optional<double> timeout,
                     std::function<bool()> can_end);
    /// Whether a call has failed because the reader paused after the signal.
    bool has_given_up() const noexcept { return has_given_up_; }

    /// These write when the buffer is full. @throws std::system_error
    void append(std::string_view text);
    /// Ends a line or a body. One of up to 4 KiB stays whole in a pipe that has other writers.
    void end_record();
    void flush();

    std::uint64_t position() const noexcept { return written_ + buffer_.size(); }
    /// Whether arrived() is slow, and should therefore be called once for a batch.
    bool needs_sync() const noexcept { return type_ == platform::file_type::regular; }
    /// The position up to which the bytes have arrived. It does not flush.
    /// @throws std::system_error if a file cannot be synced; so does every later call
    std::uint64_t arrived();
    /// Gives the reader of a pipe time. @throws std::system_error if it has left bytes unread
    void await_reader(std::chrono::milliseconds pause);
    /// Removes what follows `position` from a file, unless another process has written to it too.
    void truncate(std::uint64_t position) noexcept;

private:
    void write(std::string_view text);
    std::size_t write_some(std::string_view text);
    void check_patience();
    [[noreturn]] void give_up();
    void interrupt_blocked_writes(std::stop_token const& end,
                                  std::function<void()> const& interrupt);
    [[noreturn]] void fail(int error) const;

    std::string name_;
    platform::file_guard opened_;
    int descriptor_;
    platform::file_type type_ = platform::file_type::other;
    bool is_terminal_ = false;
    bool is_new_ = false;  // its name has not been synced
    int sync_error_ = 0;
    std::uint64_t initial_size_ = 0;
    std::uint64_t written_ = 0;
    std::uint64_t arrived_ = 0;
    pipe_progress pipe_;
    std::string buffer_;
    std::size_t whole_ = 0;  // the bytes of buffer_ up to the latest end_record()
    bool has_given_up_ = false;
    bool is_behind_ = false;    // the latest write was incomplete
    std::uint64_t handed_ = 0;  // to the system; on a terminal, after escaping
    std::uint64_t writes_ = 0;
    reader_watch watch_;
    std::function<bool()> can_end_;
    std::stop_token signal_;
    std::atomic<bool> may_be_unread_{false};       // the reader has not been seen to read
    std::atomic<std::uint64_t> running_write_{0};  // its number, or 0
    std::jthread interrupter_;
};

/// Writes all of it. @throws std::system_error that names `name`
void write_all(int descriptor, bytes_view octets, std::string const& name);

/// The directory that has the file `name`.
std::string directory_of(std::string const& name);

}  // namespace sluice::tools
