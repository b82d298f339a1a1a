// The size of the transactions of `sluice move`, and when to give up on one.
#pragma once

#include "tools/move/move_plan.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace sluice::tools {

/// A state machine without I/O. A failed batch is halved, so that every message before the one
/// that the target refuses is moved. A message is `stored` only by a commit, and is never `refused`
/// if a commit that went unanswered may have stored it.
class commit_plan {
public:
    static constexpr std::size_t messages_max = 1024;
    static constexpr std::size_t bytes_max = std::size_t{4} << 20;
    static constexpr unsigned attempts_max = 3;

    enum class ending : std::uint8_t { committed, rolled_back, in_doubt };

    std::size_t batch_max() const noexcept { return batch_max_; }

    /// @returns whether to go on, with the same messages unless they were committed
    bool on_end(std::size_t messages, ending how) noexcept
    {
        if (how == ending::committed) {
            in_doubt_ -= std::min(in_doubt_, messages);
            attempts_ = 0;
            batch_max_ = std::min(2 * batch_max_, messages_max);
            return true;
        }
        if (how == ending::in_doubt)
            in_doubt_ = std::max(in_doubt_, messages);
        batch_max_ = std::max<std::size_t>(messages / 2, 1);
        return messages > 1 || ++attempts_ < attempts_max;
    }

    /// After giving up: the result for the waiting message at `index`.
    send_result result_of(std::size_t index) const noexcept
    {
        return index < in_doubt_ ? send_result::unknown : send_result::refused;
    }

private:
    std::size_t batch_max_ = messages_max;
    std::size_t in_doubt_ = 0;  // the first waiting messages
    unsigned attempts_ = 0;     // of the first message alone
};

}  // namespace sluice::tools
