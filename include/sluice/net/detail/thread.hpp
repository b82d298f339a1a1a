// Starts the threads of the library.
#pragma once

#include <sluice/export.hpp>

#include <functional>
#include <memory>
#include <thread>

namespace sluice::net::detail {

struct signal_set;
/// The signals that a thread blocks. Null stands for all asynchronous signals, so that the
/// application's own threads receive them.
using signal_mask = std::shared_ptr<signal_set const>;

/// The mask for an option `block_signals`: null if it is true, otherwise the calling thread's.
SLUICE_EXPORT signal_mask signal_mask_for(bool block_signals);

/// Starts a thread that runs `work` with `mask`. Use it for every thread that the library creates.
/// Throws `std::system_error` if the system cannot create a thread.
SLUICE_EXPORT std::thread start_thread(std::function<void()> work, signal_mask mask = {});

}  // namespace sluice::net::detail
