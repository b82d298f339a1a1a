// Which lines `sluice channel send` may have in flight, and what became of them, without I/O.
#pragma once

#include "tools/common/number_ranges.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>

namespace sluice::tools {

/// Lines are numbered from 1. Promises, tested on generated cases in
/// tests/tools/line_account_test.cpp:
///  1. No line starts beyond the limits, or after a failure is known. A long line goes alone.
///  2. Every line before first_failed() was sent or found the channel full.
///  3. A line after it is in sent_later() or possibly_sent_later(), or was not sent.
///  4. all_sent() holds only if every line that started was sent.
class line_account {
public:
    enum class result : std::uint8_t { sent, full, not_sent, unknown };
    static constexpr std::size_t bytes_max = std::size_t{4} << 20;

    explicit line_account(std::size_t in_flight_max) noexcept : in_flight_max_{in_flight_max} {}

    bool may_start(std::size_t size) const noexcept
    {
        return first_failed_ == 0
               && (sizes_.empty()
                   || (sizes_.size() < in_flight_max_ && bytes_ + size <= bytes_max));
    }
    void on_started(std::size_t size)
    {
        sizes_.push_back(size);
        bytes_ += size;
    }
    /// Of the oldest line in flight.
    void on_result(result what)
    {
        bytes_ -= sizes_.front();
        sizes_.pop_front();
        ++finished_;
        sent_ += what == result::sent ? 1 : 0;
        if (first_failed_ == 0 && (what == result::not_sent || what == result::unknown))
            first_failed_ = finished_;
        else if (first_failed_ != 0 && what == result::sent)
            sent_later_.add(finished_, finished_);
        else if (first_failed_ != 0 && what == result::unknown)
            possibly_sent_later_.add(finished_, finished_);
    }

    std::uint64_t finished() const noexcept { return finished_; }
    std::uint64_t sent() const noexcept { return sent_; }
    bool all_sent() const noexcept { return sizes_.empty() && sent_ == finished_; }
    /// 0 if none has failed.
    std::uint64_t first_failed() const noexcept { return first_failed_; }
    number_ranges const& sent_later() const noexcept { return sent_later_; }
    number_ranges const& possibly_sent_later() const noexcept { return possibly_sent_later_; }

private:
    std::size_t in_flight_max_;
    std::deque<std::size_t> sizes_;  // of the lines in flight
    std::size_t bytes_ = 0;
    std::uint64_t finished_ = 0;
    std::uint64_t sent_ = 0;
    std::uint64_t first_failed_ = 0;
    number_ranges sent_later_;
    number_ranges possibly_sent_later_;
};

}  // namespace sluice::tools
