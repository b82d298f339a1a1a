// Asks the operating system whether a thread of this process is blocked.
#pragma once

#include <cstdint>

namespace sluice::platform {

enum class thread_id : std::int64_t {};

enum class thread_state : std::uint8_t {
    awake,   ///< it runs, or waits for a CPU
    asleep,  ///< it waits for anything else
    unknown  ///< the system does not say, or the thread has ended
};

thread_id this_thread_id() noexcept;
/// Takes a few system calls.
thread_state state_of(thread_id thread) noexcept;

}  // namespace sluice::platform
