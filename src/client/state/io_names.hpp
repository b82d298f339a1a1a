// The client uses the names of the I/O layer without their prefix.
#pragma once

#include "io/clock_time.hpp"

namespace sluice::client::detail {

using namespace io;

}  // namespace sluice::client::detail
