// How much of a writer's output has left a pipe that others may write to as well.
#pragma once

#include <algorithm>
#include <cstdint>

namespace sluice::tools {

/// A pipe tells only how many bytes wait in it. It keeps their order, so the bytes that waited at
/// one time are gone once as many have been read. Each fall of that number proves a read.
/// It does no I/O.
///
/// Promises, tested on generated cases in tests/tools/unconfirmed_output_test.cpp:
///  1. No byte counts as read while it is in the pipe, whatever other writers do.
///  2. Without another writer, it is exact.
///  3. If no other write hides a read from the next sample, it never stays behind for good.
///  4. It is untouched only while every sample has shown exactly this writer's bytes.
class pipe_progress {
public:
    /// @param written the bytes that this writer has written so far
    /// @param unread the bytes of all writers that are in the pipe after that
    /// @returns how many bytes of this writer are known to have been read
    std::uint64_t on_sample(std::uint64_t written, std::uint64_t unread) noexcept
    {
        auto const without_reads = latest_.ahead + (written - latest_.written);
        auto const read = without_reads - std::min(without_reads, unread);
        latest_ = {written, unread};
        taken_ += read;
        is_untouched_ = is_untouched_ && unread == written;
        awaited_.ahead -= std::min(awaited_.ahead, read);
        known_ = std::max({known_, awaited_.known(), latest_.known()});
        if (known_ >= awaited_.written)
            awaited_ = latest_;
        return known_;
    }
    /// The bytes of all writers that are known to have been read.
    std::uint64_t taken() const noexcept { return taken_; }
    /// Whether nothing has been read. Equal samples alone can hide reads behind another's writes.
    bool is_untouched() const noexcept { return is_untouched_; }

private:
    /// The first `written` bytes are gone after at most `ahead` more bytes have been read.
    struct mark {
        std::uint64_t written = 0;
        std::uint64_t ahead = 0;

        std::uint64_t known() const noexcept { return written - std::min(written, ahead); }
    };

    mark latest_;
    mark awaited_;
    std::uint64_t known_ = 0;
    std::uint64_t taken_ = 0;
    bool is_untouched_ = true;
};

}  // namespace sluice::tools
