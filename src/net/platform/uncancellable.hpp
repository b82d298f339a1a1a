// Defers pthread_cancel() while an application's thread makes the library's system calls.
#pragma once

#ifndef _WIN32
#include <pthread.h>
#endif

namespace sluice::platform {

/// Socket calls are cancellation points, and a cancellation must not unwind a turn.
class [[maybe_unused]] uncancellable {
#if !defined(_WIN32) && defined(PTHREAD_CANCEL_DISABLE)
public:
    uncancellable() noexcept { ::pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &before_); }
    uncancellable(uncancellable const&) = delete;
    uncancellable& operator=(uncancellable const&) = delete;
    ~uncancellable() { ::pthread_setcancelstate(before_, &before_); }

private:
    int before_ = PTHREAD_CANCEL_ENABLE;
#endif
};

}  // namespace sluice::platform
