// The messages whose output has not arrived yet, as a state machine without I/O.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <utility>

namespace sluice::tools {

/// Promises, tested on generated cases in tests/tools/unconfirmed_output_test.cpp:
///  1. A message is handed on once, in order, and only when its last byte has arrived.
///  2. confirmed_end() is where the last message that was handed on ends.
template <class Message>
class unconfirmed_output {
public:
    using time_point = std::chrono::steady_clock::time_point;

    /// @param end the output's position after the message
    /// @param size the memory that the message occupies
    void add(Message m, std::uint64_t end, std::size_t size, time_point now)
    {
        if (entries_.empty())
            batch_began_ = now;
        entries_.push_back({std::move(m), end, size});
        bytes_ += size;
    }

    /// Calls `confirm` with each message that ends at or before `position`.
    template <class Confirm>
    void on_arrived(std::uint64_t position, time_point now, Confirm confirm)
    {
        for (; !entries_.empty() && entries_.front().end <= position; entries_.pop_front()) {
            bytes_ -= entries_.front().size;
            confirmed_end_ = entries_.front().end;
            confirm(std::move(entries_.front().message));
        }
        batch_began_ = now;
        left_over_ = entries_.size();
    }

    /// Whether it is time to find out what has arrived.
    bool is_due(std::size_t batch_size, time_point now) const noexcept
    {
        return entries_.size() - left_over_ >= batch_size || is_full()
               || (!empty() && now - batch_began_ >= batch_time_max);
    }
    /// No message may be added until some have arrived.
    bool is_full() const noexcept { return bytes_ >= bytes_max; }
    bool empty() const noexcept { return entries_.empty(); }
    std::size_t size() const noexcept { return entries_.size(); }
    std::uint64_t confirmed_end() const noexcept { return confirmed_end_; }

private:
    static constexpr std::size_t bytes_max = std::size_t{8} << 20;
    static constexpr std::chrono::milliseconds batch_time_max{100};

    struct entry {
        Message message;
        std::uint64_t end;
        std::size_t size;
    };

    std::deque<entry> entries_;
    std::size_t bytes_ = 0;
    std::size_t left_over_ = 0;  // by the last on_arrived()
    std::uint64_t confirmed_end_ = 0;
    time_point batch_began_;
};

}  // namespace sluice::tools
