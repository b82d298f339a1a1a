// The time that state machines receive as an argument.
#pragma once

#include <chrono>

namespace sluice::io {

using clock_time = std::chrono::milliseconds;  // of the steady clock

}  // namespace sluice::io
